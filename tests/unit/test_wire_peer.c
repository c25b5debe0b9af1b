/* Tests PeerMessage: round trips, compatibility with protobuf-c in both directions, hostile
 * bytes. */
#include "peer.pb-c.h"
#include "wire/peers/peer.h"
#include "wire_reference.h"

static replog_error err;
static char address[PEER_TEXT_BYTES];

/* Returns the whole message: the head, and the blocks after it. */
static struct buffer wire(const struct peer_msg *msg) {
    struct buffer out = {0};
    peer_encode(&out, msg);
    if (msg->blocks.blob) {
        buffer_append(&out, msg->blocks.blob->data + msg->blocks.offset, msg->blocks.size_bytes);
    }
    assert_false(out.failed);
    return out;
}

static struct peer_msg append_message(struct blob *blob) {
    struct peer_msg m = {.kind = PEER_RAFT};
    m.raft = (struct raft_msg){.type = RAFT_APPEND,
                               .term = 7,
                               .seq = UINT64_MAX,
                               .seq_term = 6,
                               .commit_seq = 1ull << 40,
                               .round = 300,
                               .ok = true,
                               .transfer = true};
    m.safe_seq = 11;
    m.drop_upto = 12;
    m.flush_seq = 13;
    m.checkpoint_seq = 14;
    m.applied_seq = 15;
    m.incarnation = 0xfedcba9876543210ull;
    m.context = 16;
    if (blob) m.blocks = (struct blob_slice){blob, 5, blob->size_bytes - 5};
    return m;
}

static void a_raft_message_comes_back_as_it_was(void **state) {
    (void)state;
    struct blob *blob = blob_new(5000);
    for (size_t i = 0; i < 5000; i++) blob->data[i] = (uint8_t)(i * 7);
    struct peer_msg m = append_message(blob), got;
    struct buffer b = wire(&m);
    assert_int_equal(peer_decode(b.data, b.size_bytes, address, &got, &err), REPLOG_OK);
    assert_int_equal(got.kind, PEER_RAFT);
    assert_int_equal(got.raft.type, RAFT_APPEND);
    assert_int_equal(got.raft.seq, UINT64_MAX);
    assert_int_equal(got.raft.commit_seq, 1ull << 40);
    assert_true(got.raft.ok && got.raft.transfer);
    assert_int_equal(got.incarnation, m.incarnation);
    assert_int_equal(got.context, 16);
    assert_int_equal(got.blocks.size_bytes, 4995);
    assert_memory_equal(got.blocks.blob->data + got.blocks.offset, blob->data + 5, 4995);
    blob_unref(got.blocks.blob);
    blob_unref(blob);
    buffer_free(&b);
}

static void protobuf_c_reads_the_same(void **state) {
    (void)state;
    struct blob *blob = blob_copy("12345blocks", 11);
    struct peer_msg m = append_message(blob);
    struct buffer b = wire(&m);
    Replog__V1__PeerMessage *p = reference_unpack(&replog__v1__peer_message__descriptor, &b);
    assert_int_equal(p->type, RAFT_APPEND + 1);
    assert_int_equal(p->term, 7);
    assert_int_equal(p->seq, UINT64_MAX);
    assert_int_equal(p->seq_term, 6);
    assert_int_equal(p->commit_seq, 1ull << 40);
    assert_int_equal(p->round, 300);
    assert_true(p->ok && p->transfer);
    assert_int_equal(p->safe_seq, 11);
    assert_int_equal(p->drop_upto, 12);
    assert_int_equal(p->flush_seq, 13);
    assert_int_equal(p->checkpoint_seq, 14);
    assert_int_equal(p->applied_seq, 15);
    assert_int_equal(p->incarnation, m.incarnation);
    assert_int_equal(p->context, 16);
    assert_int_equal(p->blocks.len, 6);
    assert_memory_equal(p->blocks.data, "blocks", 6);
    replog__v1__peer_message__free_unpacked(p, NULL);
    blob_unref(blob);
    buffer_free(&b);
}

static void protobuf_c_reads_the_same_hello(void **state) {
    (void)state;
    struct peer_msg m = {.kind = PEER_HELLO,
                         .hello = {.from = 1,
                                   .to = 2,
                                   .incarnation = 3,
                                   .cluster_id = 4,
                                   .map_id = 5,
                                   .bootstrap = 6,
                                   .version = 7,
                                   .to_incarnation = 8,
                                   .config_seq = 9,
                                   .level = 10,
                                   .address = "host:11",
                                   .client_address = "host:12",

                                   .level_needed = 15,
                                   .level_stored = 16}};
    struct buffer b = wire(&m);
    Replog__V1__PeerMessage *p = reference_unpack(&replog__v1__peer_message__descriptor, &b);
    assert_true(p->type == 0 && p->hello);
    assert_true(p->hello->from == 1 && p->hello->to == 2);
    assert_true(p->hello->incarnation == 3 && p->hello->cluster_id == 4);
    assert_true(p->hello->map_id == 5 && p->hello->bootstrap == 6 && p->hello->version == 7);
    assert_true(p->hello->to_incarnation == 8 && p->hello->config_seq == 9);
    assert_true(p->hello->level == 10 && strcmp(p->hello->address, "host:11") == 0);
    assert_string_equal(p->hello->client_address, "host:12");
    assert_true(p->hello->level_needed == 15 && p->hello->level_stored == 16);
    replog__v1__peer_message__free_unpacked(p, NULL);
    buffer_free(&b);
}

static void every_kind_makes_the_round_trip(void **state) {
    (void)state;
    struct peer_msg got, hello = {.kind = PEER_HELLO};
    hello.hello = (struct peer_hello){.from = 1,
                                      .to = 2,
                                      .incarnation = 3,
                                      .to_incarnation = 4,
                                      .cluster_id = 5,
                                      .map_id = 6,
                                      .config_seq = 7,
                                      .bootstrap = 3,
                                      .version = PEER_VERSION,
                                      .level = 8,
                                      .level_needed = 9,
                                      .level_stored = 10,

                                      .address = "a:1",
                                      .client_address = "b:2",
                                      .rack = "east",
                                      .spreads_reads = 1};
    struct buffer b = wire(&hello);
    assert_int_equal(peer_decode(b.data, b.size_bytes, address, &got, &err), REPLOG_OK);
    assert_int_equal(got.kind, PEER_HELLO);
    assert_string_equal(got.hello.address, "a:1");
    assert_string_equal(got.hello.client_address, "b:2");
    assert_string_equal(got.hello.rack, "east");
    got.hello.rack = hello.hello.rack;
    got.hello.address = hello.hello.address;
    got.hello.client_address = hello.hello.client_address;
    assert_memory_equal(&got.hello, &hello.hello, sizeof hello.hello);
    buffer_free(&b);
    for (int type = RAFT_PREVOTE; type <= RAFT_TIMEOUT_NOW; type++) {
        struct peer_msg m = {.kind = PEER_RAFT, .raft.type = (enum raft_msg_type)type};
        b = wire(&m);
        assert_int_equal(peer_decode(b.data, b.size_bytes, address, &got, &err), REPLOG_OK);
        assert_int_equal(got.kind, PEER_RAFT);
        assert_int_equal(got.raft.type, type);
        buffer_free(&b);
    }
    struct peer_msg admit = {.kind = PEER_ADMIT, .base = {70, 2, UINT64_MAX}, .data_seq = 66};
    b = wire(&admit);
    assert_int_equal(peer_decode(b.data, b.size_bytes, address, &got, &err), REPLOG_OK);
    assert_int_equal(got.kind, PEER_ADMIT);
    assert_memory_equal(&got.base, &admit.base, sizeof admit.base);
    assert_int_equal(got.data_seq, 66);
    buffer_free(&b);
    for (int kind = PEER_READ_ASK; kind <= PEER_READ_ANSWER; kind++) {
        struct peer_msg m = {.kind = (enum peer_kind)kind, .context = 9, .space_low = true};
        if (kind == PEER_READ_ANSWER) m.read_index = (struct peer_read_index){true, 300};
        b = wire(&m);
        assert_int_equal(peer_decode(b.data, b.size_bytes, address, &got, &err), REPLOG_OK);
        assert_int_equal(got.kind, kind);
        assert_int_equal(got.context, 9);
        assert_true(got.space_low);
        assert_true(got.read_index.ok == m.read_index.ok);
        assert_true(got.read_index.seq == m.read_index.seq && got.raft.seq == 0);
        buffer_free(&b);
    }
}

static void what_is_no_message_is_refused(void **state) {
    (void)state;
    struct peer_msg got;
    const struct {
        const char *bytes;
        size_t size_bytes;
    } cases[] = {
        {"", 0},                       /* neither hello nor type */
        {"\x10\x08", 2},               /* type 8 */
        {"\x10\x63", 2},               /* type 99 */
        {"\x12\x01x", 3},              /* field 2 as bytes */
        {"\x10\x01\xa2\x01\x02zz", 7}, /* a prevote with blocks */
        {"\x10\x05\xa2\x01\x09zz", 7}, /* blocks longer than the message */
        {"\x10\x05\xa0\x01\x02", 5},   /* blocks as a number */
        {"\x0a\x02\x08", 3},           /* a hello that is cut off */
        {"\x0a\x02\x09\x01", 4},       /* a fixed64 that is cut off */
        {"\x10\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", 12},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        replog_status st =
            peer_decode((const uint8_t *)cases[i].bytes, cases[i].size_bytes, address, &got, &err);
        if (st != REPLOG_INVALID_ARGUMENT) fail_msg("case %zu: %d", i, (int)st);
    }
}

static void decode(const uint8_t *bytes, size_t size_bytes) {
    struct peer_msg got;
    if (peer_decode(bytes, size_bytes, address, &got, &err) != REPLOG_OK) return;
    assert_true(got.blocks.size_bytes <= size_bytes);
    blob_unref(got.blocks.blob);
}

static void damaged_messages_are_safe(void **state) {
    (void)state;
    struct blob *blob = blob_copy("12345some bytes of blocks", 25);
    struct peer_msg m = append_message(blob), hello = {.kind = PEER_HELLO, .hello = {.from = 1}};
    struct buffer b = wire(&m), h = wire(&hello);
    decode_damaged(&b, decode);
    decode_damaged(&h, decode);
    blob_unref(blob);
    buffer_free(&b);
    buffer_free(&h);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_raft_message_comes_back_as_it_was),
        cmocka_unit_test(protobuf_c_reads_the_same),
        cmocka_unit_test(protobuf_c_reads_the_same_hello),
        cmocka_unit_test(every_kind_makes_the_round_trip),
        cmocka_unit_test(what_is_no_message_is_refused),
        cmocka_unit_test(damaged_messages_are_safe),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
