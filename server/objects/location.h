/* location.h: opens the object store that the option `archive` names. */
#ifndef SERVER_OBJECTS_LOCATION_H
#define SERVER_OBJECTS_LOCATION_H

#include "archive/objects.h"

/* Makes no request. Borrows `location`. `credentials` is a file, or empty. INVALID_ARGUMENT: the
 * location is malformed. Not thread-safe. */
replog_status location_open(const char *location, const char *credentials, struct objects **objects,
                            replog_error *err);

#endif
