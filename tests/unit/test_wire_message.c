/* Tests the codecs that use protobuf-c: input that protobuf-c alone would accept, fields of later
 * versions, the limit on memory, and exact bytes, which released versions read and write. */
#include <errno.h>

#include "replog.pb-c.h"
#include "wire/admin/admin.h"
#include "wire/consumer.h"
#include "wire/message.h"
#include "wire/peers/repair.h"
#include "wire/peers/seed.h"
#include "wire/admin/status.h"
#include "wire/admin/verify.h"
#include "wire_reference.h"

#define BYTES(literal) (const uint8_t *)(literal), sizeof(literal) - 1

/* Fails unless the buffer has these bytes, and frees it. */
static void assert_bytes(struct buffer *b, const uint8_t *bytes, size_t size_bytes) {
    struct buffer expected = {0};
    buffer_append(&expected, bytes, size_bytes);
    assert_same_bytes(b, &expected);
    *b = (struct buffer){0};
}

static void a_name_with_a_nul_is_rejected(void **state) {
    (void)state;
    struct consumer_record record;
    struct close_session_request close;
    struct slice name;
    assert_true(delete_consumer_decode_request(BYTES("\12\3a.b"), &record));
    assert_false(delete_consumer_decode_request(BYTES("\12\3a\0b"), &record));
    assert_true(commit_position_decode_request(BYTES("\12\3a.b\20\1"), &record,
                                               &(struct position_origin){0}));
    assert_false(commit_position_decode_request(BYTES("\12\3a\0b\20\1"), &record,
                                                &(struct position_origin){0}));
    assert_true(create_consumer_decode_request(BYTES("\12\5\12\3a.b"), &record));
    assert_false(create_consumer_decode_request(BYTES("\12\5\12\3a\0b"), &record));
    assert_true(open_session_decode_request(BYTES("\12\3a.b"), &name));
    assert_false(open_session_decode_request(BYTES("\12\3a\0b"), &name));
    assert_true(close_session_decode_request(BYTES("\22\3a.b"), &close));
    assert_false(close_session_decode_request(BYTES("\22\3a\0b"), &close));
    /* A valid name does not hide an earlier invalid one. */
    assert_false(delete_consumer_decode_request(BYTES("\12\1 \12\1a"), &record));
}

static void values_are_not_reinterpreted(void **state) {
    (void)state;
    replog_change change;
    struct status_reply status;
    struct consumer_record record;
    assert_true(change_decode_request(BYTES("\10\5\50\1"), &change));
    assert_false(change_decode_request(BYTES("\10\12"), &change)); /* no such change */
    assert_false(change_decode_request(BYTES("\10\201\200\200\200\20"), &change)); /* 2^32 + 1 */
    assert_false(change_decode_request(BYTES("\52\1\1"), &change)); /* bytes as bool */
    assert_false(change_decode_request(BYTES("\22\1\1"), &change)); /* and as number */
    /* 65 bits, alone and in a list */
    assert_false(
        change_decode_request(BYTES("\20\200\200\200\200\200\200\200\200\200\2"), &change));
    assert_false(
        status_decode_reply(BYTES("\202\1\12\200\200\200\200\200\200\200\200\200\2"), &status));
    assert_false(status_decode_reply(BYTES("\162\6\50\201\200\200\200\20"), &status)); /* 33 bits */
    /* `hold` in the first part of a consumer, the name in the second */
    assert_false(create_consumer_decode_request(BYTES("\12\2\30\1\12\3\12\1a"), &record));
}

static void a_large_field_of_a_later_version_is_ignored(void **state) {
    (void)state;
    enum { LARGE_BYTES = 3 * MESSAGE_BUDGET_BYTES };
    struct buffer b = {0};
    uint64_t seq;
    pb_put_bytes_header(&b, 99, LARGE_BYTES);
    uint8_t *content = buffer_extend(&b, LARGE_BYTES);
    assert_non_null(content);
    memset(content, 0, LARGE_BYTES);
    hash_encode_request(&b, 7);
    assert_true(hash_decode_request(b.data, b.size_bytes, &seq) && seq == 7);
    buffer_free(&b);
}

static void memory_is_bounded(void **state) {
    (void)state;
    struct buffer b = {0};
    struct status_reply status;
    for (int i = 0; i < 100000; i++) buffer_append(&b, "\62\0", 2); /* an empty member */
    assert_true(status_decode_reply(b.data, 200, &status) && status.cluster.n_members == 16);
    assert_false(status_decode_reply(b.data, b.size_bytes, &status));
    assert_int_equal(errno, EBADMSG);
    buffer_free(&b);
}

static void the_largest_request_needs_no_heap(void **state) {
    (void)state;
    struct buffer b = {0};
    struct unpacked u = {0};
    replog_consumer consumer = {.next_seq = 1, .hold = true, .hold_limit_bytes = 1};
    memset(consumer.name, 'n', REPLOG_MAX_NAME_BYTES);
    create_consumer_encode_request(&b, &consumer, &(struct job_policy){0});
    (void)MESSAGE_UNPACK(&u, create_consumer_request, b.data, b.size_bytes);
    assert_int_equal(u.budget.left_bytes, b.size_bytes + MESSAGE_BUDGET_BYTES);
    assert_true(message_finish(&u));
    buffer_free(&b);
}

static void messages_of_admin(void **state) {
    (void)state;
    struct buffer b = {0};
    replog_change change = {.change = REPLOG_MEMBER_REPLACE,
                            .id = 3,
                            .incarnation = 4,
                            .config_seq = 5,
                            .learner = true};
    struct backup_request backup = {.follow = true, .from_seq = 2, .cluster_id = 3};
    struct log_level_request level;
    uint64_t number;
    change_encode_request(&b, &change);
    assert_true(change_decode_request(b.data, b.size_bytes, &change));
    change_encode_request(&b, &change);
    assert_bytes(&b, BYTES("\10\2\20\3\30\4\40\5\50\1\10\2\20\3\30\4\40\5\50\1"));
    backup_encode_request(&b, &backup);
    assert_true(backup_decode_request(b.data, b.size_bytes, &backup));
    backup_encode_request(&b, &backup);
    assert_bytes(&b, BYTES("\10\1\20\2\160\3\10\1\20\2\160\3"));
    init_encode_reply(&b, 7);
    change_encode_reply(&b, 8);
    assert_bytes(&b, BYTES("\10\7\10\10"));
    assert_true(init_decode_reply(BYTES("\10\7"), &number) && number == 7);
    assert_true(change_decode_reply(BYTES("\10\10"), &number) && number == 8);
    assert_true(log_level_decode_request(BYTES("\12\4warn"), &level));
    assert_true(level.level == LOG_WARN && level.duration_s == LOG_LEVEL_DEFAULT_S);
    assert_false(log_level_decode_request(BYTES("\12\4loud"), &level));
    assert_false(log_level_decode_request(BYTES("\12\4warn\20\201\243\5"), &level)); /* 86,401 s */
}

static void messages_of_verify(void **state) {
    (void)state;
    struct buffer b = {0};
    struct store_hash hash;
    struct verify_reply decoded, reply = {.result = {.seq = 9,
                                                     .n_members = 2,
                                                     .members = {{.id = 1, .chain = 2, .store = 3},
                                                                 {.id = 4, .error = "no"}}}};
    hash_encode_reply(&b, &(struct store_hash){1, 2, 3});
    assert_true(hash_decode_reply(b.data, b.size_bytes, &hash));
    assert_true(hash.seq == 1 && hash.chain == 2 && hash.store == 3);
    assert_bytes(&b, BYTES("\10\1\21\2\0\0\0\0\0\0\0\31\3\0\0\0\0\0\0\0"));
    verify_encode_reply(&b, &reply);
    assert_true(verify_decode_reply(b.data, b.size_bytes, &decoded));
    const replog_verify_result got = decoded.result;
    assert_true(got.seq == 9 && got.n_members == 2 && got.members[1].id == 4);
    assert_true(got.members[0].chain == 2 && got.members[0].store == 3);
    assert_string_equal(got.members[1].error, "no");
    assert_bytes(&b,
                 BYTES("\10\11\22\24\10\1\21\2\0\0\0\0\0\0\0\31\3\0\0\0\0\0\0\0\22\6\10\4\42\2no"));
}

static void requests_for_copies(void **state) {
    (void)state;
    struct buffer b = {0};
    uint64_t from, to;
    struct seed_request seed = {
        .min_seq = 5, .id = 6, .n_entries = 7, .last_entry = {(const uint8_t *)"entry", 5}};
    seed_encode_request(&b, &seed);
    assert_true(seed_decode_request(b.data, b.size_bytes, &seed));
    assert_true(seed.min_seq == 5 && seed.id == 6 && seed.n_entries == 7);
    assert_memory_equal(seed.last_entry.data, "entry", 5);
    buffer_free(&b);
    seed_encode_request(&b, &(struct seed_request){.min_seq = 5});
    assert_bytes(&b, BYTES("\10\5"));
    log_encode_request(&b, 6, 7);
    assert_true(log_decode_request(b.data, b.size_bytes, &from, &to) && from == 6 && to == 7);
    assert_bytes(&b, BYTES("\10\6\20\7"));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_name_with_a_nul_is_rejected),
        cmocka_unit_test(values_are_not_reinterpreted),
        cmocka_unit_test(a_large_field_of_a_later_version_is_ignored),
        cmocka_unit_test(memory_is_bounded),
        cmocka_unit_test(the_largest_request_needs_no_heap),
        cmocka_unit_test(messages_of_admin),
        cmocka_unit_test(messages_of_verify),
        cmocka_unit_test(requests_for_copies),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
