/* s3_place.h: the endpoint, bucket and prefix of an archive, and their URLs. */
#ifndef SERVER_OBJECTS_S3_PLACE_H
#define SERVER_OBJECTS_S3_PLACE_H

#include "base/bytes.h"
#include "replog/status.h"
#include "server/objects/s3_aws.h"

enum { S3_MAX_PATH_BYTES = 500 };

struct s3_place {
    char endpoint[S3_ENDPOINT_BYTES];   /* "https://HOST:PORT"; empty: that of AWS for the region */
    char bucket[256];                   /* needs no escapes */
    char prefix[S3_MAX_PATH_BYTES + 3]; /* empty, or ends with '/' */
    enum { S3_STYLE_AUTO, S3_STYLE_PATH, S3_STYLE_VIRTUAL } style;
    struct s3_aws_variant variant; /* applies only without `endpoint` */
};

/* Parses a location with a scheme. s3:// takes the endpoint from the variables. Fails with
 * INVALID_ARGUMENT, like the next function. */
replog_status s3_place_parse(const char *location, struct s3_place *place, replog_error *err);
/* Parses the value of the setting `name`. */
replog_status s3_place_set_endpoint(struct s3_place *place, const char *name, const char *text,
                                    replog_error *err);
/* Appends the URL of an object, without a NUL; that of the bucket if `name` is NULL. */
void s3_place_url(const struct s3_place *place, const char *region, const char *name,
                  struct buffer *url);

#endif
