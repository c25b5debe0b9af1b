/* verify.h: the messages of Peer.Hash and Admin.Verify (proto/peer.proto, proto/replog.proto).
 *
 * Decoders accept any bytes and return false if the message is malformed. verify_decode_reply also
 * fails if out of memory, with errno ENOMEM. */
#ifndef WIRE_ADMIN_VERIFY_H
#define WIRE_ADMIN_VERIFY_H

#include "base/bytes.h"
#include "replog/client.h"

void hash_encode_request(struct buffer *out, uint64_t seq);
bool hash_decode_request(const uint8_t *bytes, size_t size_bytes, uint64_t *seq);

/* The hashes of a member's log up to `seq`, and of its store as of there. */
struct store_hash {
    uint64_t seq, chain, store;
};
void hash_encode_reply(struct buffer *out, const struct store_hash *hash);
bool hash_decode_reply(const uint8_t *bytes, size_t size_bytes, struct store_hash *hash);

/* Encodes a reply. For VerifyRequest, which has the same field, use hash_encode_request. */
void verify_encode_reply(struct buffer *out, const replog_verify_result *result);
bool verify_decode_reply(const uint8_t *bytes, size_t size_bytes, replog_verify_result *result);

#endif
