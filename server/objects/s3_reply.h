/* s3_reply.h: the meaning of replies: errors and ranges. Safe for any input. */
#ifndef SERVER_OBJECTS_S3_REPLY_H
#define SERVER_OBJECTS_S3_REPLY_H

#include "base/bytes.h"

enum s3_fault {
    S3_UNKNOWN,   /* any other error; the object may be missing */
    S3_MISSING,   /* there is no such key */
    S3_DENIED,    /* the object is refused or missing, or the credentials are bad */
    S3_REFUSED,   /* the object exists, but is lastingly unreadable */
    S3_BUSY,      /* a later try may succeed */
    S3_BAD_KEYS,  /* the credentials are wrong or have expired */
    S3_NO_SERVICE /* the error does not concern the object */
};

enum { S3_WORD_BYTES = 64 };

#define S3_ADVICE_ON_STYLE                                                                         \
    "a bucket in the host name needs s3://BUCKET, endpoint_url and addressing_style = virtual"

/* The message of the service is not kept, because it may repeat credentials. */
struct s3_error {
    enum s3_fault fault;
    char code[S3_WORD_BYTES], region[S3_WORD_BYTES]; /* may be empty */
    const char *advice;                              /* may be NULL */
};

/* Copies a word of the service, with '?' for each unusual byte. */
void s3_reply_word(char word[S3_WORD_BYTES], const char *text);
/* Reads an error in XML or JSON. */
struct s3_error s3_reply_error(long http_status, struct slice body);
/* Cuts a body down to the wanted range. It is the part that `content_range` names, or the whole
 * object if that is empty. Returns false if it may lack some of the wanted bytes. */
bool s3_reply_cut(struct buffer *body, const char *content_range, uint64_t offset,
                  size_t size_bytes);

#endif
