/* s3_request.h: signed requests to S3, with libcurl. Repeats those that may succeed later, follows
 * temporary redirects, and explains errors. Thread-safe. */
#ifndef SERVER_OBJECTS_S3_REQUEST_H
#define SERVER_OBJECTS_S3_REQUEST_H

#include "archive/objects.h"
#include "server/objects/s3_credentials.h"
#include "server/objects/s3_reply.h"

enum { S3_MAX_IDLE = 16 };

struct s3 {
    struct objects objects; /* must be the first field */
    struct s3_place place;
    const char *file; /* of credentials; empty: none */
    struct s3_credentials credentials;
    atomic_bool needs_md5, needs_sorting; /* as earlier replies have shown */
    struct mutex lock;                    /* guards the rest */
    void *idle[S3_MAX_IDLE];              /* handles of libcurl, with their connections */
    unsigned n_idle;
};

struct s3_request {
    const char *method;
    const char *name;       /* of an object, without the prefix; NULL: the bucket */
    const char *query;      /* escaped; NULL: none */
    const char *range;      /* "FIRST-LAST"; NULL: all */
    struct slice content;   /* for PUT */
    const atomic_int *hold; /* as in put_held; may be NULL */
    struct buffer *reply;   /* receives the body */
    /* Returns false for a body that came with a success, but is invalid. May be NULL. */
    bool (*accepts)(void *user, struct slice body);
    void *user;

    /* Results */
    long http_status;
    enum s3_fault fault; /* after an error */
    char content_range[80];
};

/* Fails with UNAVAILABLE. The status 416, for a range after the end, is no error. */
replog_status s3_request(struct s3 *s3, struct s3_request *request, replog_error *err);
/* Closes the idle connections. */
void s3_request_close(struct s3 *s3);

#endif
