/* get_many.h: GetManyRequest and GetManyReply (proto/replog.proto). Decoded slices point into the
 * message. */
#ifndef WIRE_GET_MANY_H
#define WIRE_GET_MANY_H

#include "base/protobuf.h"
#include "replog/status.h"

/* ---- The request. request.h has the name of its log. */

void get_many_encode_key(struct buffer *out, struct slice key);
void get_many_encode_stale(struct buffer *out, bool is_stale);

struct get_many_request {
    size_t n_keys;
    bool is_stale;
};
/* Decodes an untrusted message. INVALID_ARGUMENT: it is malformed, has an empty key, or exceeds a
 * limit of replog/limits.h. */
replog_status get_many_decode_request(struct slice message, struct get_many_request *request,
                                      replog_error *err);
/* Reads the next key of a valid request. Returns false after the last one. */
bool get_many_next_key(struct pb_reader *at, struct slice *key);

/* ---- The reply */

/* Adds the answer for the next key. seq 0: it does not exist. */
void get_many_encode_value(struct buffer *out, struct slice value, uint64_t seq);
/* Adds the next element of the list of expiries. */
void get_many_encode_expiry(struct buffer *out, uint64_t expires_us);
void get_many_encode_end(struct buffer *out, uint64_t as_of_seq);
/* Fills n values, seqs and expiries. Returns false if the reply is malformed, or has not n
 * values. */
bool get_many_decode_reply(struct slice message, size_t n, struct slice *values, uint64_t *seqs,
                           uint64_t *expires_us, uint64_t *as_of_seq);

#endif
