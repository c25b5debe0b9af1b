#include "wire/admin/verify.h"

#include "peer.fields.h"
#include "peer.pb-c.h"
#include "replog.fields.h"
#include "replog.pb-c.h"
#include "wire/message.h"

_Static_assert((int)PB_HASH_REQUEST_SEQ == (int)PB_VERIFY_REQUEST_SEQ, "the same message");

void hash_encode_request(struct buffer *out, uint64_t seq) {
    MESSAGE_PACK(out, hash_request, .seq = seq);
}

bool hash_decode_request(const uint8_t *bytes, size_t size_bytes, uint64_t *seq) {
    struct unpacked u = {0};
    const Replog__V1__HashRequest *m = MESSAGE_UNPACK(&u, hash_request, bytes, size_bytes);
    *seq = m->seq;
    return message_finish(&u);
}

void hash_encode_reply(struct buffer *out, const struct store_hash *hash) {
    MESSAGE_PACK(out, hash_reply, .seq = hash->seq, .chain = hash->chain, .store = hash->store);
}

bool hash_decode_reply(const uint8_t *bytes, size_t size_bytes, struct store_hash *hash) {
    struct unpacked u = {0};
    const Replog__V1__HashReply *m = MESSAGE_UNPACK(&u, hash_reply, bytes, size_bytes);
    *hash = (struct store_hash){m->seq, m->chain, m->store};
    return message_finish(&u);
}

/* ---- VerifyReply */

void verify_encode_reply(struct buffer *out, const replog_verify_result *result) {
    enum { MAX_MEMBERS = sizeof result->members / sizeof result->members[0] };
    Replog__V1__MemberHash hashes[MAX_MEMBERS], *list[MAX_MEMBERS];
    for (uint32_t i = 0; i < result->n_members; i++) {
        const replog_member_hash *v = &result->members[i];
        hashes[i] = MESSAGE(member_hash, .id = v->id, .chain = v->chain, .store = v->store,
                            .error = (char *)v->error);
        list[i] = &hashes[i];
    }
    MESSAGE_PACK(out, verify_reply, .seq = result->seq, .members = list,
                 .n_members = result->n_members);
}

bool verify_decode_reply(const uint8_t *bytes, size_t size_bytes, replog_verify_result *result) {
    struct unpacked u = {0};
    const Replog__V1__VerifyReply *m = MESSAGE_UNPACK(&u, verify_reply, bytes, size_bytes);
    *result = (replog_verify_result){.seq = m->seq,
                                     .n_members = MESSAGE_FIT(result->members, m->n_members)};
    for (uint32_t i = 0; i < result->n_members; i++) {
        const Replog__V1__MemberHash *h = m->members[i];
        result->members[i] =
            (replog_member_hash){.id = h->id, .chain = h->chain, .store = h->store};
        MESSAGE_TEXT(result->members[i].error, h->error);
    }
    return message_finish(&u);
}
