/* bundle.h: an AppendRequest with the field `bundle`, which carries many appends, and the fields of
 * AppendReply that belong to it (proto/replog.proto). */
#ifndef WIRE_BUNDLE_H
#define WIRE_BUNDLE_H

#include "wire/append.h"

/* The size is the lowest value of the option max_message_bytes, so that no member refuses it. */
enum { BUNDLE_MAX_BYTES = 64 << 10, BUNDLE_MAX_APPENDS = REPLOG_MAX_INFLIGHT };

/* A position in a bundle. It has no pointers, so the message may move. */
struct bundle {
    struct append_request numbers; /* of the next append */
    size_t offset;
    uint32_t n_left;
};

/* Goes to the first append of an untrusted message. Returns false if that is no valid bundle. */
bool bundle_open(struct slice message, struct bundle *at);
/* Replaces *request by the next append with its numbers, as an unchecked AppendRequest. n_left must
 * not be 0. */
void bundle_take(struct slice message, struct bundle *at, struct buffer *request);

/* Adds the fields bundle_bytes and further_seqs to an encoded AppendReply. Omits empty ones. */
void bundle_encode_reply(struct buffer *out, uint32_t bundle_bytes, const uint64_t *further_seqs,
                         size_t n_seqs);

#endif
