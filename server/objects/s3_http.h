/* s3_http.h: one HTTP request with libcurl, without retries or redirects. */
#ifndef SERVER_OBJECTS_S3_HTTP_H
#define SERVER_OBJECTS_S3_HTTP_H

#include <curl/curl.h>
#include <stdatomic.h>

#include "base/bytes.h"

struct s3_http {
    CURL *curl;
    const atomic_bool *is_stopping; /* ends the request within about a second */
    const char *method, *url;
    struct buffer headers;   /* lines that end with a NUL each */
    struct slice content;    /* without data: none */
    const atomic_int *hold;  /* enum put_hold, for the last byte of the content; may be NULL */
    const char *authorities; /* a file, or NULL */
    bool avoids_proxy;
    unsigned stall_s; /* the request fails if hardly any bytes move for this time */
    size_t max_bytes; /* of the reply */
    struct buffer *reply;

    size_t sent_bytes; /* of held content */
    long status;       /* 0: there is no whole reply */
    bool is_untrusted; /* that is because of a certificate */
    char problem[300]; /* explains the status 0 */
};

/* Sends the request, and frees its headers. Returns false if the status is 0. */
bool s3_http_send(struct s3_http *h);
/* Returns a header of the reply, or "". */
const char *s3_http_header(const struct s3_http *h, const char *name);
/* Appends a hint to the text if a variable names a proxy for such a request. */
void s3_http_mention_proxy(const struct s3_http *h, char *text, size_t size);

#endif
