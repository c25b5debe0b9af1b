/* link.h: one connection to a broker of Kafka, with or without TLS. All calls block. Its errors are
 * UNAVAILABLE, and begin with its address. Not thread-safe. */
#ifndef CLIENT_KAFKA_IMPORT_NET_LINK_H
#define CLIENT_KAFKA_IMPORT_NET_LINK_H

#include <openssl/types.h>

#include "access/credential.h"
#include "base/parsers/address.h"
#include "kafka/messages.h"

/* A *frame* is a request or a reply, with the four bytes of its length. */
enum { FRAME_LENGTH_BYTES = 4 };
/* For a connection, and for each pause in a reply. */
enum { SOURCE_TIMEOUT_MS = 15000 };

/* The same for all links of an import. */
struct link_rules {
    SSL_CTX *tls; /* NULL: none */
    bool checks_host;
    char client_id[256];
    enum mechanism scram; /* for login_with_scram; MECHANISM_PLAIN: none */
    bool is_token;
    char user[PASSWORD_MAX_BYTES + 1], password[PASSWORD_MAX_BYTES + 1];
};

/* The owner sets the first two fields, and leaves the rest zero. */
struct link {
    const struct link_rules *rules;
    char address[ADDRESS_MAX_BYTES + 1]; /* HOST:PORT or [IPV6]:PORT */
    BIO *stream;                         /* NULL: it is closed */
    int32_t correlation_id;
};

replog_status link_open(struct link *link, replog_error *err);
/* Ignores a closed link. */
void link_close(struct link *link);
/* Sends a frame, and replaces *reply with the next frame. Closes the link after an error. */
replog_status link_exchange(struct link *link, struct slice request, struct buffer *reply,
                            replog_error *err);

/* ---- The requests of kafka/messages.h */

struct broker_api {
    const char *name;
    int16_t key, first_version, last_version; /* those that the caller can use */
    const struct kafka_type *request, *reply;
};
#define BROKER_API(name, key, first_version, last_version)                                         \
    ((struct broker_api){#name, key, first_version, last_version, &kafka_##name##_request_type,    \
                         &kafka_##name##_reply_type})
#define BROKER_API_VERSIONS BROKER_API(api_versions, 18, 0, 0)

/* The memory of one reply. It begins as zeros, and the next call may use it again. */
struct broker_answer {
    struct buffer bytes;
    struct kafka_arena arena;
    int version;
};
void broker_answer_free(struct broker_answer *answer);

/* Sends a request in api.last_version, and decodes the reply. The caller checks its error codes. */
replog_status link_call(struct link *link, struct broker_api api, const void *request,
                        struct broker_answer *answer, void *reply, replog_error *err);

#endif
