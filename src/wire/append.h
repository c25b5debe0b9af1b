/* append.h: AppendRequest and AppendReply (proto/replog.proto), for Append and AppendStream.
 *
 * Records are never copied one by one: the client encodes them once, when they are added to a
 * batch, and the server writes them from the received message into the block that goes to the
 * log. */
#ifndef WIRE_APPEND_H
#define WIRE_APPEND_H

#include "base/protobuf.h"
#include "replog/client.h"
#include "wire/write_record.h"

/* ---- AppendRequest. Its records and conditions are encoded and decoded separately. */

struct append_request {
    uint64_t session, sequence, acked_below; /* session 0: none */
    uint64_t cluster_id;                     /* 0: not given */
    replog_ack ack;
    bool batch;            /* add a COMMIT record even if there is a single record */
    uint32_t n_conditions; /* only set by the decoder, like the next ones */
    bool has_job, is_hidden;
    uint64_t producer_codec;
    bool has_later_field; /* it has an unknown field, or one that the default log lacks */
};

void append_encode_request(struct buffer *out, const struct append_request *request);
/* Appends one record, before or after the request's other fields. `op`: PUT or DELETE. */
static inline void append_encode_record(struct buffer *out, replog_op op, struct slice key,
                                        struct slice value) {
    write_record_encode(out, op, key, value, (struct slice){0});
}

/* Appends one condition: "the last record that wrote `key` has this seq". */
void append_encode_condition(struct buffer *out, struct slice key, uint64_t seq);
/* Does the same for a condition on another named log than that of the request. */
void append_encode_condition_of(struct buffer *out, struct slice log, struct slice key,
                                uint64_t seq);
struct append_condition {
    struct slice key; /* points into the request */
    uint64_t seq;
    struct slice log; /* likewise; empty: that of the request */
};
/* Decodes the conditions of a request that append_decode_request has accepted. Stores n_conditions
 * of them. */
void append_decode_conditions(const uint8_t *bytes, size_t size_bytes,
                              struct append_condition *conditions);

/* Finds the next log that a record or a condition of any request names. `at` begins with pb_read.
 * The name may be invalid. */
bool append_next_log(struct pb_reader *at, struct slice *log, bool *is_of_condition);

/* Makes the records of a request a PART_VOID. */
void append_encode_hidden(struct buffer *out);
/* Appends an enum kafka_codec, for the storage of the records. */
void append_encode_codec(struct buffer *out, unsigned codec);
/* Appends the job that the append finishes. */
void append_encode_job(struct buffer *out, const struct block_job *job);
/* Finds the job of any request, whose names point into it. NOT_FOUND: it has none, without an error
 * text. INVALID_ARGUMENT: it is malformed or incomplete. */
replog_status append_find_job(struct slice request, struct block_job *job, replog_error *err);

/* Decodes an untrusted message. `log` is the name that request_check has found in a request of the
 * service Logs. If it is NULL, a name, a job or a later field (frozen.h) is an error. may_be_large
 * permits BLOCK_LARGE. Takes over the caller's reference to `spare` (may be NULL), and builds the
 * block in its memory if that is large enough and has no other references.
 * INVALID_ARGUMENT: malformed, empty, or beyond a limit of replog/limits.h. RESOURCE_EXHAUSTED: out
 * of memory. After an error block->blob is NULL. `placement` may be NULL. */
replog_status append_decode_placed(const uint8_t *bytes, size_t size_bytes, const struct slice *log,
                                   struct placement *placement, bool may_be_large,
                                   struct blob *spare, struct append_request *request,
                                   struct append_block *block, replog_error *err);
static inline replog_status append_decode_request(const uint8_t *bytes, size_t size_bytes,
                                                  const struct slice *log, bool may_be_large,
                                                  struct blob *spare,
                                                  struct append_request *request,
                                                  struct append_block *block, replog_error *err) {
    return append_decode_placed(bytes, size_bytes, log, NULL, may_be_large, spare, request, block,
                                err);
}
/* Returns true if the request may be sent again after an unknown outcome, because its session and
 * sequence prevent a second append. */
bool append_is_repeatable(const uint8_t *bytes, size_t size_bytes);

/* ---- AppendReply */

struct append_reply {
    replog_append_result result;
    uint64_t sequence; /* of the request */
    /* The first condition that did not hold, from 1, and the seq that it would have needed. 0: the
     * batch was appended. REJECTED_NO_LOG and the other reasons of record/control_record.h stand
     * for the fields no_log, no_kv and no_lease, and the reply has no seqs then. */
    uint32_t failed_condition;
    uint64_t actual_seq;
};
/* Sets the error for a reply with failed_condition, and returns its status. */
replog_status append_describe_rejection(uint32_t condition, uint64_t actual_seq, replog_error *err);
void append_encode_reply(struct buffer *out, const struct append_reply *reply);
/* Encodes a reply that answers no append, but reports that a quota holds the stream. */
void append_encode_throttle(struct buffer *out, uint64_t wait_ms);
/* Returns wait_ms of such a reply; 0 for any other one. */
uint64_t append_find_throttle(struct slice reply);
/* Returns false if the message is malformed or has no valid seqs. */
bool append_decode_reply(const uint8_t *bytes, size_t size_bytes, struct append_reply *reply);

#endif
