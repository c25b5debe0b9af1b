/* unary.h: the small messages of Log's unary calls (proto/replog.proto): OpenSession, Get,
 * Checkpoint and Truncate. consumer.h has the request of OpenSession; that of Checkpoint has no
 * fields.
 *
 * Decoders accept any bytes and return false if the message is malformed. Slices point into the
 * message. truncate_decode_reply also fails if out of memory, with errno ENOMEM. */
#ifndef WIRE_UNARY_H
#define WIRE_UNARY_H

#include "base/protobuf.h"
#include "replog.pb-c.h"
#include "replog/client.h"

/* ---- OpenSession */

struct open_session_reply {
    uint64_t session, last_sequence, last_seq;
    uint64_t cluster_id;
};
void open_session_encode_reply(struct buffer *out, const struct open_session_reply *reply);
bool open_session_decode_reply(const uint8_t *bytes, size_t size_bytes,
                               struct open_session_reply *reply);

/* ---- Get */

struct get_request {
    struct slice key;
    bool stale; /* read this member's store, which may lag */
};
struct get_reply {
    struct slice key, value;
    uint64_t seq;        /* of the record that wrote the value */
    uint64_t expires_us; /* 0: none */
};
void get_encode_request(struct buffer *out, const struct get_request *request);
bool get_decode_request(const uint8_t *bytes, size_t size_bytes, struct get_request *request);
void get_encode_reply(struct buffer *out, const struct get_reply *reply);
bool get_decode_reply(const uint8_t *bytes, size_t size_bytes, struct get_reply *reply);

/* ---- Checkpoint */

struct checkpoint_reply {
    uint64_t seq;      /* of the CHECKPOINT record */
    uint64_t safe_seq; /* every member's store is durable up to here */
};
void checkpoint_encode_reply(struct buffer *out, const struct checkpoint_reply *reply);
bool checkpoint_decode_reply(const uint8_t *bytes, size_t size_bytes,
                             struct checkpoint_reply *reply);

/* ---- Truncate */

void truncate_encode_request(struct buffer *out, uint64_t upto);
bool truncate_decode_request(const uint8_t *bytes, size_t size_bytes, uint64_t *upto);
void truncate_encode_reply(struct buffer *out, const replog_truncate_result *reply);
bool truncate_decode_reply(const uint8_t *bytes, size_t size_bytes, replog_truncate_result *reply);

/* ---- Holder, also in StatusReply */

enum { HOLDERS_MAX = 32 };
struct holder_list {
    Replog__V1__Holder messages[HOLDERS_MAX], *pointers[HOLDERS_MAX];
};
/* Returns the value of a `repeated Holder` field. It points into `list` and `holders`. */
Replog__V1__Holder **holders_to_messages(struct holder_list *list, const replog_holder *holders,
                                         uint32_t n);
/* Copies the first HOLDERS_MAX of n holders, and returns how many it copied. */
uint32_t holders_from_messages(replog_holder *holders, Replog__V1__Holder *const *m, size_t n);

#endif
