/* scan.h: ScanRequest and ScanReply (proto/replog.proto).
 *
 * Decoders accept any bytes. Slices point into the message. */
#ifndef WIRE_SCAN_H
#define WIRE_SCAN_H

#include "wire/unary.h"

struct scan_request {
    struct slice prefix, from_key, to_key; /* to_key is excluded; empty: no end */
    bool stale;                            /* read this member's store, which may lag */
    uint64_t limit;                        /* number of pairs; 0: no limit */
    bool reverse;
};
void scan_encode_request(struct buffer *out, const struct scan_request *request);
/* Returns INVALID_ARGUMENT if a key is longer than REPLOG_MAX_KEY_BYTES, or if from_key lies after
 * to_key. */
replog_status scan_check_request(const struct scan_request *request, replog_error *err);
/* Decodes and checks a request. Returns INVALID_ARGUMENT also if it is malformed. */
replog_status scan_decode_request(const uint8_t *bytes, size_t size_bytes,
                                  struct scan_request *request, replog_error *err);

/* Appends one pair to a ScanReply. Its key must not be empty. */
void scan_encode_pair(struct buffer *out, const struct get_reply *pair);
/* Completes the message. */
void scan_encode_end(struct buffer *out, uint64_t as_of_seq, bool reverse);

/* A ScanReply that is being decoded in place. */
struct scan_reply {
    struct pb_reader at; /* `failed` is set if the message is malformed */
    uint64_t as_of_seq;
    bool reverse;
};
/* Begins to decode a message, and sets its fields. Returns false if the message is malformed. */
bool scan_decode_reply(const uint8_t *bytes, size_t size_bytes, struct scan_reply *reply);
/* Decodes the next pair. Returns false at the end of the message, or if it is malformed. */
bool scan_decode_pair(struct scan_reply *reply, struct get_reply *pair);

#endif
