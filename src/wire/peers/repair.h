/* repair.h: the messages of Peer.Log and Peer.Blocks (proto/peer.proto).
 *
 * Decoders accept any bytes and return false if the message is malformed. */
#ifndef WIRE_PEERS_REPAIR_H
#define WIRE_PEERS_REPAIR_H

#include "base/bytes.h"

/* Requests the blocks from the one that begins at from_seq to the one that ends at to_seq. */
void log_encode_request(struct buffer *out, uint64_t from_seq, uint64_t to_seq);
bool log_decode_request(const uint8_t *bytes, size_t size_bytes, uint64_t *from_seq,
                        uint64_t *to_seq);

struct blocks_request {
    uint64_t cluster_id, log_id, from_seq, to_seq;
};
void blocks_encode_request(struct buffer *out, const struct blocks_request *request);
bool blocks_decode_request(const uint8_t *bytes, size_t size_bytes, struct blocks_request *request);

/* Encodes the reply of both methods. */
void log_encode_reply(struct buffer *out, struct slice blocks);
bool log_decode_reply(const uint8_t *bytes, size_t size_bytes, struct slice *blocks);

#endif
