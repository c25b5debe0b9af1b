/* login_messages.h: the server's side of SASL PLAIN (RFC 4616), and both sides of SCRAM (RFC 5802)
 * without channel binding. Errors never quote a message, which may have a password. Not
 * thread-safe. */
#ifndef ACCESS_LOGIN_MESSAGES_H
#define ACCESS_LOGIN_MESSAGES_H

#include "access/credential.h"

/* Points *user and *password into IDENTITY NUL USER NUL PASSWORD. Ignores the identity. Returns
 * false if the message is malformed. */
bool plain_parse(struct slice message, struct slice *user, struct slice *password);

enum { SCRAM_MAX_MESSAGE_BYTES = 4096 };
/* One login. It begins as zeros, and takes the three steps in their order. */
struct scram {
    char user[USER_MAX_NAME_BYTES + 1];
    struct credential credential;
    struct buffer text; /* the messages so far, joined by commas */
    size_t header_bytes, client_nonce_at, client_nonce_bytes, nonce_at, nonce_bytes;
};
/* Takes the client's first message, and sets `user`. UNAUTHENTICATED: it is malformed. */
replog_status scram_begin(struct scram *s, struct slice message, replog_error *err);
/* Appends the server's first message, for the caller's choice of `credential`. */
void scram_challenge(struct scram *s, struct buffer *out);
/* Takes the client's last message, and appends that of the server. UNAUTHENTICATED: the message is
 * malformed, or its proof is wrong. */
replog_status scram_finish(struct scram *s, struct slice message, struct buffer *out,
                           replog_error *err);
void scram_free(struct scram *s);

/* Appends the first message of a client. With is_token, the user is a delegation token of Kafka. */
void scram_ask(const char *user, bool is_token, struct buffer *first);
/* Appends the client's last message, and the only valid answer to it. UNAUTHENTICATED: the server's
 * challenge is malformed, or does not continue `first`. */
replog_status scram_prove(enum mechanism mechanism, const char *password, struct slice first,
                          struct slice challenge, struct buffer *last, struct buffer *answer,
                          replog_error *err);

#define LOGIN_REFUSAL "the user name or the password is wrong"

#endif
