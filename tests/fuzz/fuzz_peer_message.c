/* Tests the messages between members (src/wire/peer.c). An accepted message must stay the same when
 * it is encoded and decoded again. If protobuf-c accepts the bytes too, it must read the same
 * values. */
#include "base/protobuf.h"
#include "fuzz.h"
#include "peer.fields.h"
#include "peer.pb-c.h"
#include "wire/peers/peer.h"

static struct buffer encode(const struct peer_msg *m) {
    struct buffer out = {0};
    peer_encode(&out, m);
    if (m->blocks.blob)
        buffer_append(&out, m->blocks.blob->data + m->blocks.offset, m->blocks.size_bytes);
    CHECK(!out.failed);
    return out;
}

static void same_hello(struct peer_hello a, struct peer_hello b) {
    CHECK(strcmp(a.address ? a.address : "", b.address ? b.address : "") == 0);
    CHECK(strcmp(a.client_address ? a.client_address : "",
                 b.client_address ? b.client_address : "") == 0);
    CHECK(strcmp(a.kafka_address ? a.kafka_address : "", b.kafka_address ? b.kafka_address : "") ==
          0);
    CHECK(strcmp(a.rack ? a.rack : "", b.rack ? b.rack : "") == 0);
    CHECK(strcmp(a.kafka_listeners ? a.kafka_listeners : "",
                 b.kafka_listeners ? b.kafka_listeners : "") == 0);
    peer_hello_drop_addresses(&a);
    peer_hello_drop_addresses(&b);
    CHECK(memcmp(&a, &b, sizeof a) == 0);
}

static void same(const struct peer_msg *a, const struct peer_msg *b) {
    const struct raft_msg *x = &a->raft, *y = &b->raft;
    CHECK(a->kind == b->kind);
    if (a->kind == PEER_HELLO) same_hello(a->hello, b->hello);
    CHECK(memcmp(&a->base, &b->base, sizeof a->base) == 0);
    CHECK(x->type == y->type && x->term == y->term && x->seq == y->seq &&
          x->seq_term == y->seq_term);
    CHECK(x->durable_seq == y->durable_seq && x->match_seq == y->match_seq);
    CHECK(x->commit_seq == y->commit_seq && x->round == y->round && x->ok == y->ok &&
          x->transfer == y->transfer);
    CHECK(a->safe_seq == b->safe_seq && a->drop_upto == b->drop_upto &&
          a->flush_seq == b->flush_seq);
    CHECK(a->checkpoint_seq == b->checkpoint_seq && a->applied_seq == b->applied_seq);
    CHECK(a->space_low == b->space_low && a->takes_deletes == b->takes_deletes);
    CHECK(a->room.step == b->room.step && a->room.store_bytes == b->room.store_bytes);
    CHECK(a->wholeness == b->wholeness && (!a->wholeness || a->n_logs == b->n_logs));
    CHECK(a->is_stalled == b->is_stalled && a->misses_receiver == b->misses_receiver);
    CHECK(a->store_lag_ms == b->store_lag_ms && a->sent_ms == b->sent_ms);
    CHECK(a->read_offer == b->read_offer);
    CHECK(a->hold_seq == b->hold_seq && a->scan_seq == b->scan_seq);
    CHECK(!a->wall_ms || a->revoked_seq == b->revoked_seq);
    CHECK(!a->wall_ms ||
          (a->erasure.seq == b->erasure.seq && a->erased.seq == b->erased.seq &&
           a->erasure.base_seq == b->erasure.base_seq &&
           a->erasure.is_urgent == b->erasure.is_urgent && a->erased.delay == b->erased.delay));
    CHECK(a->incarnation == b->incarnation && a->context == b->context);
    CHECK(a->read_index.ok == b->read_index.ok && a->read_index.seq == b->read_index.seq);
    CHECK(a->blocks.size_bytes == b->blocks.size_bytes);
    if (a->blocks.size_bytes)
        CHECK(memcmp(a->blocks.blob->data, b->blocks.blob->data, a->blocks.size_bytes) == 0);
}

/* Returns true if there is exactly one hello. protobuf-c merges the fields of several. */
static bool one_hello(const uint8_t *bytes, size_t n) {
    struct pb_reader r = pb_read(bytes, n);
    struct pb_field f;
    unsigned hellos = 0;
    while (pb_next(&r, &f)) hellos += f.number == PB_PEER_MESSAGE_HELLO;
    return hellos == 1;
}

static void same_as_protobuf_c(const struct peer_msg *m, const uint8_t *bytes, size_t n) {
    Replog__V1__PeerMessage *p = replog__v1__peer_message__unpack(NULL, n, bytes);
    if (!p) return;
    const struct raft_msg *r = &m->raft;
    CHECK(p->term == r->term);
    if (m->kind == PEER_READ_ANSWER) {
        CHECK(m->read_index.seq == p->seq && m->read_index.ok == !!p->ok);
    } else {
        CHECK(p->seq == r->seq && p->seq_term == r->seq_term);
        CHECK(p->durable_seq == r->durable_seq && p->match_seq == r->match_seq);
    }
    CHECK(p->commit_seq == r->commit_seq && p->round == r->round);
    CHECK((m->kind == PEER_READ_ANSWER || !!p->ok == r->ok) && !!p->transfer == r->transfer);
    CHECK(p->safe_seq == m->safe_seq && p->drop_upto == m->drop_upto &&
          p->flush_seq == m->flush_seq);
    CHECK(p->checkpoint_seq == m->checkpoint_seq && p->applied_seq == m->applied_seq);
    CHECK(p->incarnation == m->incarnation && p->context == m->context);
    CHECK(p->blocks.len == m->blocks.size_bytes);
    if (m->kind == PEER_HELLO && one_hello(bytes, n)) {
        CHECK(p->hello && p->hello->from == m->hello.from && p->hello->to == m->hello.to);
        CHECK(p->hello->incarnation == m->hello.incarnation && p->hello->map_id == m->hello.map_id);
        CHECK(p->hello->bootstrap == m->hello.bootstrap && p->hello->version == m->hello.version);
    }
    replog__v1__peer_message__free_unpacked(p, NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    uint8_t *bytes = fuzz_exact(data, size_bytes);
    struct peer_msg msg = {0}, again = {0};
    char address[2][PEER_TEXT_BYTES];
    replog_error err;
    replog_status status = peer_decode(bytes, size_bytes, address[0], &msg, &err);
    CHECK(status == REPLOG_OK || (status == REPLOG_INVALID_ARGUMENT && err.text[0]));
    if (status == REPLOG_OK) {
        struct buffer out = encode(&msg);
        CHECK(peer_decode(out.data, out.size_bytes, address[1], &again, &err) == REPLOG_OK);
        same(&msg, &again);
        same_as_protobuf_c(&msg, bytes, size_bytes);
        buffer_free(&out);
        blob_unref(msg.blocks.blob);
        blob_unref(again.blocks.blob);
    }
    free(bytes);
    return 0;
}
