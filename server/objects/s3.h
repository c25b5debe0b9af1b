/* s3.h: an object store in a bucket of S3, or of a service with the same interface. It must show
 * each write at once. */
#ifndef SERVER_OBJECTS_S3_H
#define SERVER_OBJECTS_S3_H

#include "archive/objects.h"
#include "server/objects/s3_place.h"

/* Makes no request. Borrows `location`, and `credentials` for s3_settings_load. Not
 * thread-safe. */
replog_status s3_open(const char *location, const struct s3_place *place, const char *credentials,
                      struct objects **objects, replog_error *err);

#endif
