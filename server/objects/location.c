#include "server/objects/location.h"

#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "base/error.h"
#include "server/objects/directory.h"
#include "server/objects/s3.h"

#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define FORMS        "DIR, s3://BUCKET/PREFIX or https://HOST/BUCKET/PREFIX"

/* Returns the text after a scheme, or NULL. */
static const char *after(const char *text, const char *scheme) {
    return strncasecmp(text, scheme, strlen(scheme)) == 0 ? text + strlen(scheme) : NULL;
}

/* Takes "http://HOST" or "https://HOST" from the front of *text. Errors do not repeat the text,
 * because it may have a password. */
static replog_status take_endpoint(const char **text, const char *what, struct s3_place *place,
                                   replog_error *err) {
    const char *host = after(*text, "https://");
    if (!host) host = after(*text, "http://");
    size_t n = host ? strspn(host, ALPHANUMERIC ".-_:[]") : 0;
    if (n == 0 || n > 255 || (host[n] && host[n] != '/'))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "%s needs http:// or https:// and a host, without a user or a password",
                         what);
    (void)snprintf(place->endpoint, sizeof place->endpoint, "%s://%.*s",
                   after(*text, "https") ? "https" : "http", (int)n, host);
    *text = host + n + (host[n] == '/');
    return REPLOG_OK;
}

/* Other characters would have to be escaped, and services differ in how they sign those. */
static replog_status take_path(const char *text, struct s3_place *place, replog_error *err) {
    size_t n = strlen(text), bucket_bytes = strcspn(text, "/");
    char whole[sizeof place->prefix];
    while (n > bucket_bytes && text[n - 1] == '/') n--;
    (void)snprintf(whole, sizeof whole, "/%.*s/", (int)n, text);
    if (bucket_bytes == 0 || bucket_bytes >= sizeof place->bucket || n > S3_MAX_PATH_BYTES ||
        strspn(text, ALPHANUMERIC ".-_/") < n || strstr(whole, "//") || strstr(whole, "/./") ||
        strstr(whole, "/../"))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "archive: needs a bucket, and may have a prefix: up to %d letters, digits "
                         "and . - _ / without an empty part",
                         S3_MAX_PATH_BYTES);
    (void)snprintf(place->bucket, sizeof place->bucket, "%.*s", (int)bucket_bytes, text);
    (void)snprintf(place->prefix, sizeof place->prefix, "%s", whole + bucket_bytes + 2);
    return REPLOG_OK;
}

static replog_status find_endpoint(struct s3_place *place, replog_error *err) {
    const char *name =
        s3_variable("AWS_ENDPOINT_URL_S3") ? "AWS_ENDPOINT_URL_S3" : "AWS_ENDPOINT_URL";
    const char *text = s3_variable(name);
    replog_status status = text ? take_endpoint(&text, name, place, err) : REPLOG_OK;
    if (status != REPLOG_OK || !text || !*text) return status;
    return error_set(err, REPLOG_INVALID_ARGUMENT, "%s must end after the host and the port", name);
}

replog_status location_open(const char *location, const char *credentials, struct objects **objects,
                            replog_error *err) {
    struct s3_place place = {0};
    const char *in_s3 = after(location, "s3://"), *path = in_s3 ? in_s3 : location;
    size_t scheme_bytes = strspn(location, ALPHANUMERIC "+");
    if (strncmp(location + scheme_bytes, ":/", 2) != 0)
        return directory_open(location, objects, err);
    if (!in_s3 && !after(location, "http"))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "archive: must be " FORMS);
    replog_status status =
        in_s3 ? find_endpoint(&place, err) : take_endpoint(&path, "archive:", &place, err);
    if (status == REPLOG_OK) status = take_path(path, &place, err);
    return status ? status : s3_open(location, &place, credentials, objects, err);
}
