#include "server/objects/s3_place.h"

#include <stdio.h>
#include <strings.h>

#include "base/error.h"
#include "server/objects/s3_profile.h"
#include "server/objects/s3_sign.h"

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

/* Services differ in how they sign and list other characters. */
static replog_status take_path(const char *text, struct s3_place *place, replog_error *err) {
    size_t n = strlen(text), bucket_bytes = strcspn(text, "/");
    char whole[sizeof place->prefix];
    while (n > bucket_bytes && text[n - 1] == '/') n--;
    (void)snprintf(whole, sizeof whole, "/%.*s/", (int)n, text);
    if (bucket_bytes == 0 || bucket_bytes >= sizeof place->bucket || n > S3_MAX_PATH_BYTES ||
        strspn(text, ALPHANUMERIC ".-_/=") < n || strcspn(text, "=") < bucket_bytes ||
        strstr(whole, "//") || strstr(whole, "/./") || strstr(whole, "/../"))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "archive: needs a bucket, and may have a prefix: up to %d letters, digits "
                         "and . - _ / = without an empty part",
                         S3_MAX_PATH_BYTES);
    (void)snprintf(place->bucket, sizeof place->bucket, "%.*s", (int)bucket_bytes, text);
    (void)snprintf(place->prefix, sizeof place->prefix, "%s", whole + bucket_bytes + 2);
    return REPLOG_OK;
}

replog_status s3_place_set_endpoint(struct s3_place *place, const char *name, const char *text,
                                    replog_error *err) {
    replog_status status = take_endpoint(&text, name, place, err);
    if (status != REPLOG_OK || !*text) return status;
    return error_set(err, REPLOG_INVALID_ARGUMENT, "%s must end after the host and the port", name);
}

static replog_status find_endpoint(struct s3_place *place, replog_error *err) {
    const char *name =
        s3_variable("AWS_ENDPOINT_URL_S3") ? "AWS_ENDPOINT_URL_S3" : "AWS_ENDPOINT_URL";
    const char *text = s3_variable(name);
    return text ? s3_place_set_endpoint(place, name, text, err) : REPLOG_OK;
}

replog_status s3_place_parse(const char *location, struct s3_place *place, replog_error *err) {
    const char *in_s3 = after(location, "s3://"), *path = in_s3 ? in_s3 : location;
    *place = (struct s3_place){.style = in_s3 ? S3_STYLE_AUTO : S3_STYLE_PATH};
    if (!in_s3 && !after(location, "http"))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "archive: must be " FORMS);
    replog_status status =
        in_s3 ? find_endpoint(place, err) : take_endpoint(&path, "archive:", place, err);
    return status ? status : take_path(path, place, err);
}

/* An IP address has no subdomains, and certificates do not cover a bucket that has dots. */
void s3_place_url(const struct s3_place *place, const char *region, const char *name,
                  struct buffer *url) {
    char aws[S3_ENDPOINT_BYTES];
    s3_aws_endpoint(region, place->variant, aws);
    const char *endpoint = place->endpoint[0] ? place->endpoint : aws;
    const char *host = endpoint + strcspn(endpoint, "/") + 2;
    bool can_be_virtual = *host != '[' && host[strspn(host, "0123456789.:")] &&
                          !(strchr(place->bucket, '.') && after(endpoint, "https"));
    if (can_be_virtual &&
        (place->style == S3_STYLE_VIRTUAL || (place->style == S3_STYLE_AUTO && endpoint == aws)))
        buffer_printf(url, "%.*s%s.%s/", (int)(host - endpoint), endpoint, place->bucket, host);
    else
        buffer_printf(url, "%s/%s/", endpoint, place->bucket);
    if (name) s3_escape(url, place->prefix, "/");
    if (name) s3_escape(url, name, "/");
}
