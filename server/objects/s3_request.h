/* s3_request.h: signed requests to S3, with libcurl. Repeats those that may succeed later, follows
 * temporary redirects, and explains errors. Thread-safe. */
#ifndef SERVER_OBJECTS_S3_REQUEST_H
#define SERVER_OBJECTS_S3_REQUEST_H

#include "archive/objects.h"
#include "base/thread.h"

enum { S3_MAX_PATH_BYTES = 500, S3_MAX_IDLE = 16 };

struct s3_place {
    char endpoint[300];                 /* "https://HOST:PORT"; empty: that of AWS for the region */
    char bucket[256];                   /* needs no escapes, like the prefix */
    char prefix[S3_MAX_PATH_BYTES + 3]; /* empty, or ends with '/' */
};

struct s3 {
    struct objects objects; /* must be the first field */
    struct s3_place place;
    const char *credentials; /* the file; empty: none */
    struct mutex lock;       /* guards the rest */
    void *idle[S3_MAX_IDLE]; /* handles of libcurl, with their connections */
    unsigned n_idle;
};

struct s3_request {
    const char *method;
    const char *name;     /* of an object, without the prefix; NULL: the bucket */
    const char *query;    /* escaped, and in the order of its names; NULL: none */
    const char *range;    /* "FIRST-LAST"; NULL: all */
    struct slice content; /* for PUT */
    struct buffer *reply; /* receives the body */
    /* Returns false for a body that came with a success, but is invalid. May be NULL. */
    bool (*accepts)(void *user, struct slice body);
    void *user;
};

/* Sets *http_status. NOT_FOUND: there is no such object. Other errors are UNAVAILABLE. The status
 * 416, for a range after the end, is no error. */
replog_status s3_request(struct s3 *s3, const struct s3_request *request, long *http_status,
                         replog_error *err);
/* Closes the idle connections. */
void s3_request_close(struct s3 *s3);

#endif
