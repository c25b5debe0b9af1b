/* Tests AppendRequest and AppendReply: compatibility with protobuf-c in both directions, limits,
 * hostile bytes. */
#include "base/protobuf.h"
#include "replog.pb-c.h"
#include "record/block.h"
#include "wire/append.h"
#include "wire_reference.h"

static replog_error err;

static struct slice text(const char *s) {
    return (struct slice){(const uint8_t *)s, strlen(s)};
}

/* ---- AppendRequest */

static struct buffer example(void) {
    struct buffer b = {0};
    struct append_request request = {.session = 300,
                                     .sequence = UINT64_MAX,
                                     .acked_below = 5,
                                     .ack = REPLOG_ACK_ALL,
                                     .batch = true};
    append_encode_request(&b, &request);
    append_encode_record(&b, REPLOG_OP_PUT, text("key"), text("value"));
    append_encode_record(&b, REPLOG_OP_DELETE, text("gone"), text(""));
    append_encode_record(&b, REPLOG_OP_PUT, text(""), text(""));
    return b;
}

static void protobuf_c_reads_the_same_request(void **state) {
    (void)state;
    struct buffer b = example();
    Replog__V1__AppendRequest *p = reference_unpack(&replog__v1__append_request__descriptor, &b);
    assert_true(p->session == 300 && p->sequence == UINT64_MAX && p->acked_below == 5);
    assert_true(p->ack == REPLOG__V1__ACK__ALL && p->batch && p->n_records == 3);
    assert_int_equal(p->records[0]->op, REPLOG__V1__OP__OP_UNSPECIFIED); /* which means PUT */
    assert_int_equal(p->records[0]->key.len, 3);
    assert_memory_equal(p->records[0]->key.data, "key", 3);
    assert_memory_equal(p->records[0]->value.data, "value", 5);
    assert_int_equal(p->records[1]->op, REPLOG__V1__OP__DELETE);
    assert_int_equal(p->records[2]->key.len + p->records[2]->value.len, 0);
    replog__v1__append_request__free_unpacked(p, NULL);
    buffer_free(&b);
}

static void expect_record(struct block_walk *at, const struct append_block *block,
                          const struct block_header *header, replog_op op, const char *key,
                          const char *value) {
    replog_record r;
    assert_true(block_next(block->blob->data, header, at, &r));
    assert_int_equal(r.op, op);
    assert_int_equal(r.key_bytes, strlen(key));
    assert_int_equal(r.value_bytes, strlen(value));
    if (*key) assert_memory_equal(r.key, key, strlen(key));
    if (*value) assert_memory_equal(r.value, value, strlen(value));
}

static void a_request_becomes_a_block(void **state) {
    (void)state;
    struct buffer b = example();
    struct append_request got;
    struct append_block block;
    assert_int_equal(
        append_decode_request(b.data, b.size_bytes, NULL, false, NULL, &got, &block, &err),
        REPLOG_OK);
    assert_true(got.session == 300 && got.sequence == UINT64_MAX && got.acked_below == 5);
    assert_true(got.ack == REPLOG_ACK_ALL && got.batch);
    assert_int_equal(block.n_records, 4);
    assert_int_equal(block.flags, BLOCK_BATCH | BLOCK_KEYED);
    struct block_header header = {.length = (uint32_t)block.blob->size_bytes,
                                  .n_records = block.n_records,
                                  .flags = block.flags,
                                  .first_seq = 1,
                                  .term = 1},
                        checked;
    block_seal(block.blob->data, &header);
    assert_int_equal(block_check(block.blob->data, block.blob->size_bytes, &checked, &err),
                     REPLOG_OK);
    struct block_walk at = {0};
    expect_record(&at, &block, &header, REPLOG_OP_PUT, "key", "value");
    expect_record(&at, &block, &header, REPLOG_OP_DELETE, "gone", "");
    expect_record(&at, &block, &header, REPLOG_OP_PUT, "", "");
    expect_record(&at, &block, &header, REPLOG_OP_COMMIT, "", "");
    blob_unref(block.blob);
    buffer_free(&b);
}

static void a_request_can_name_its_cluster(void **state) {
    (void)state;
    struct buffer b = {0};
    append_encode_request(&b, &(struct append_request){.session = 3, .cluster_id = UINT64_MAX});
    Replog__V1__AppendRequest *p = reference_unpack(&replog__v1__append_request__descriptor, &b);
    assert_true(p->session == 3 && p->cluster_id == UINT64_MAX);
    replog__v1__append_request__free_unpacked(p, NULL);
    buffer_free(&b);
    struct append_request got;
    struct append_block block;
    b = example();
    pb_put_varint(&b, 14, 7);
    assert_int_equal(
        append_decode_request(b.data, b.size_bytes, NULL, false, NULL, &got, &block, &err),
        REPLOG_OK);
    assert_true(got.session == 300 && got.cluster_id == 7);
    blob_unref(block.blob);
    buffer_free(&b);
}

/* ---- Conditions */

static void conditions_make_the_round_trip(void **state) {
    (void)state;
    struct buffer b = example();
    append_encode_condition(&b, text("key"), 300);
    append_encode_condition(&b, text("gone"), 0);
    append_encode_condition(&b, text(""), UINT64_MAX);
    Replog__V1__AppendRequest *p = reference_unpack(&replog__v1__append_request__descriptor, &b);
    assert_int_equal(p->n_conditions, 3);
    assert_int_equal(p->conditions[0]->key.len, 3);
    assert_int_equal(p->conditions[0]->seq, 300);
    assert_true(p->conditions[2]->key.len == 0 && p->conditions[2]->seq == UINT64_MAX);
    replog__v1__append_request__free_unpacked(p, NULL);
    struct append_request got;
    struct append_block block;
    struct append_condition conditions[3];
    assert_int_equal(
        append_decode_request(b.data, b.size_bytes, NULL, false, NULL, &got, &block, &err),
        REPLOG_OK);
    assert_true(got.n_conditions == 3 && block.n_records == 4);
    append_decode_conditions(b.data, b.size_bytes, conditions);
    assert_int_equal(slice_compare(conditions[0].key, text("key")), 0);
    assert_int_equal(slice_compare(conditions[1].key, text("gone")), 0);
    assert_true(conditions[0].seq == 300 && conditions[1].seq == 0);
    assert_true(conditions[2].key.size_bytes == 0 && conditions[2].seq == UINT64_MAX);
    blob_unref(block.blob);
    buffer_free(&b);
}

static void assert_refused(struct buffer *b, const char *words) {
    struct append_request got;
    struct append_block block;
    assert_int_equal(
        append_decode_request(b->data, b->size_bytes, NULL, false, NULL, &got, &block, &err),
        REPLOG_INVALID_ARGUMENT);
    assert_null(block.blob);
    assert_non_null(strstr(err.text, words));
    buffer_free(b);
}

static void invalid_conditions_are_refused(void **state) {
    (void)state;
    static uint8_t key[REPLOG_MAX_KEY_BYTES + 1];
    struct buffer b = example();
    for (unsigned i = 0; i <= REPLOG_MAX_CONDITIONS; i++) append_encode_condition(&b, text("k"), 1);
    assert_refused(&b, "more than 64 conditions");
    b = example();
    append_encode_condition(&b, (struct slice){key, sizeof key}, 1);
    assert_refused(&b, "65537 bytes");
    b = example();
    append_encode_condition(&b, text("k"), 1);
    append_encode_request(&b, &(struct append_request){.ack = REPLOG_ACK_LEADER});
    assert_refused(&b, "conditions need ack QUORUM or ALL");
    b = example();
    pb_put_bytes(&b, 7, "\x0a\x05k", 3);
    assert_refused(&b, "malformed condition");
    b = example();
    pb_put_varint(&b, 7, 1);
    assert_refused(&b, "field 7 has the wrong type");
}

/* ---- Requests of other clients */

/* protobuf-c writes fields in the order of their numbers, and includes the op of a PUT. */
static void requests_of_protobuf_c_are_read(void **state) {
    (void)state;
    Replog__V1__WriteRecord record = REPLOG__V1__WRITE_RECORD__INIT, *records[] = {&record};
    Replog__V1__AppendRequest request = REPLOG__V1__APPEND_REQUEST__INIT;
    record.op = REPLOG__V1__OP__PUT;
    record.value = (ProtobufCBinaryData){5, (uint8_t *)"entry"};
    request.ack = REPLOG__V1__ACK__LEADER;
    request.n_records = 1;
    request.records = records;
    struct buffer b = reference_pack(&request);
    struct append_request got;
    struct append_block block;
    assert_int_equal(
        append_decode_request(b.data, b.size_bytes, NULL, false, NULL, &got, &block, &err),
        REPLOG_OK);
    assert_true(got.session == 0 && got.ack == REPLOG_ACK_LEADER && !got.batch);
    assert_true(block.n_records == 1 && block.flags == 0); /* a single record has no COMMIT */
    blob_unref(block.blob);
    buffer_free(&b);
}

static void a_spare_blob_is_used_again(void **state) {
    (void)state;
    struct buffer b = example();
    struct append_request got;
    struct append_block block;
    struct blob *spare = blob_new(1000);
    assert_int_equal(
        append_decode_request(b.data, b.size_bytes, NULL, false, spare, &got, &block, &err),
        REPLOG_OK);
    assert_ptr_equal(block.blob, spare);
    blob_ref(spare); /* another user of the block */
    assert_int_equal(
        append_decode_request(b.data, b.size_bytes, NULL, false, spare, &got, &block, &err),
        REPLOG_OK);
    assert_ptr_not_equal(block.blob, spare);
    blob_unref(spare);
    blob_unref(block.blob);
    buffer_free(&b);
}

static void invalid_requests_are_refused(void **state) {
    (void)state;
    const struct {
        const char *bytes;
        size_t size_bytes;
        const char *text;
    } cases[] = {
        {"", 0, "empty"},
        {"\x32\x00\x08\x01", 4, "session 1 with sequence 0"},
        {"\x32\x00\x10\x01", 4, "session 0 with sequence 1"},
        {"\x32\x00\x20\x03", 4, "unknown ack 3"},
        {"\x32\x00\x0a\x01x", 5, "field 1 has the wrong type"},
        {"\x32\x00\x30\x01", 4, "field 6 has the wrong type"},
        {"\x32\x03\x0a\x01x", 5, "malformed record: field 1"},
        {"\x32\x02\x10\x01", 4, "malformed record: field 2"},
        {"\x32\x02\x08\x10", 4, "op 16 cannot be appended"},
        {"\x32\x02\x08\x02", 4, "a DELETE needs a key"},
        {"\x32\x01\x08", 3, "malformed record"},
        {"\x32\x05\x08", 3, "malformed append"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct append_request got;
        struct append_block block;
        replog_status status =
            append_decode_request((const uint8_t *)cases[i].bytes, cases[i].size_bytes, NULL, false,
                                  NULL, &got, &block, &err);
        if (status != REPLOG_INVALID_ARGUMENT || block.blob || !strstr(err.text, cases[i].text))
            fail_msg("case %zu: %d, %s", i, (int)status, err.text);
    }
}

static void decode_request(const uint8_t *bytes, size_t size_bytes) {
    struct append_request got;
    struct append_block block;
    replog_status status =
        append_decode_request(bytes, size_bytes, NULL, false, NULL, &got, &block, &err);
    assert_int_equal(status == REPLOG_OK, block.blob != NULL);
    struct append_condition conditions[REPLOG_MAX_CONDITIONS];
    if (status == REPLOG_OK) append_decode_conditions(bytes, size_bytes, conditions);
    blob_unref(block.blob);
}

static void damaged_requests_are_safe(void **state) {
    (void)state;
    struct buffer b = example();
    append_encode_condition(&b, text("key"), 300);
    decode_damaged(&b, decode_request);
    buffer_free(&b);
}

/* ---- AppendReply */

static void replies_make_the_round_trip(void **state) {
    (void)state;
    struct append_reply got, reply = {{7, 300, 2, {1, 300, 3}, 3}, 9, 2, 400};
    struct buffer b = {0}, again = {0};
    append_encode_reply(&b, &reply);
    Replog__V1__AppendReply *p = reference_unpack(&replog__v1__append_reply__descriptor, &b);
    assert_true(p->first_seq == 7 && p->last_seq == 300 && p->term == 2 && p->sequence == 9);
    assert_int_equal(p->n_durable_on, 3);
    assert_true(p->failed_condition == 2 && p->actual_seq == 400);
    assert_memory_equal(p->durable_on, reply.result.durable_on, 3 * sizeof(uint64_t));
    replog__v1__append_reply__free_unpacked(p, NULL);
    assert_true(append_decode_reply(b.data, b.size_bytes, &got));
    append_encode_reply(&again, &got);
    assert_same_bytes(&again, &b);
}

static void invalid_replies_are_refused(void **state) {
    (void)state;
    static const struct append_reply cases[] = {
        {{0, 5, 1, {0}, 0}, 1, 0, 0}, {{5, 4, 1, {0}, 0}, 1, 0, 0}, {{0}, 0, 0, 0}};
    for (size_t i = 0; i < 3; i++) {
        struct append_reply got;
        struct buffer b = {0};
        append_encode_reply(&b, &cases[i]);
        assert_false(append_decode_reply(b.data, b.size_bytes, &got));
        buffer_free(&b);
    }
}

static void decode_reply(const uint8_t *bytes, size_t size_bytes) {
    struct append_reply got;
    if (append_decode_reply(bytes, size_bytes, &got)) assert_true(got.result.n_durable_on <= 16);
}

static void damaged_replies_are_safe(void **state) {
    (void)state;
    struct append_reply reply = {{7, 300, 2, {0}, 16}, 9, 0, 0};
    struct buffer b = {0};
    append_encode_reply(&b, &reply);
    pb_put_varint(&b, 4, 5); /* one more than the limit */
    decode_damaged(&b, decode_reply);
    buffer_free(&b);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(protobuf_c_reads_the_same_request),
        cmocka_unit_test(a_request_becomes_a_block),
        cmocka_unit_test(a_request_can_name_its_cluster),
        cmocka_unit_test(conditions_make_the_round_trip),
        cmocka_unit_test(invalid_conditions_are_refused),
        cmocka_unit_test(requests_of_protobuf_c_are_read),
        cmocka_unit_test(a_spare_blob_is_used_again),
        cmocka_unit_test(invalid_requests_are_refused),
        cmocka_unit_test(damaged_requests_are_safe),
        cmocka_unit_test(replies_make_the_round_trip),
        cmocka_unit_test(invalid_replies_are_refused),
        cmocka_unit_test(damaged_replies_are_safe),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
