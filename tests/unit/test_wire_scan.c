/* Tests ScanRequest and ScanReply: compatibility with protobuf-c in both directions, limits,
 * hostile bytes. */
#include "replog.pb-c.h"
#include "wire/scan.h"
#include "wire_reference.h"

static struct slice text(const char *s) {
    return (struct slice){(const uint8_t *)s, strlen(s)};
}

static void assert_slice(struct slice got, const char *expected) {
    assert_int_equal(got.size_bytes, strlen(expected));
    if (*expected) assert_memory_equal(got.data, expected, got.size_bytes);
}

static void requests(void **state) {
    (void)state;
    struct buffer b = {0};
    struct scan_request got;
    replog_error err;
    scan_encode_request(&b,
                        &(struct scan_request){text("k"), text("ka"), text("kb"), true, 0, false});
    Replog__V1__ScanRequest *q = reference_unpack(&replog__v1__scan_request__descriptor, &b);
    assert_true(q->prefix.len == 1 && q->from_key.len == 2 && q->to_key.len == 2 && q->stale);
    replog__v1__scan_request__free_unpacked(q, NULL);
    assert_int_equal(scan_decode_request(b.data, b.size_bytes, &got, &err), REPLOG_OK);
    assert_slice(got.prefix, "k");
    assert_slice(got.from_key, "ka");
    assert_slice(got.to_key, "kb");
    assert_true(got.stale);
    assert_int_equal(scan_decode_request(b.data, b.size_bytes - 1, &got, &err),
                     REPLOG_INVALID_ARGUMENT);
    buffer_free(&b);
    assert_int_equal(scan_decode_request(NULL, 0, &got, &err), REPLOG_OK);
}

static void assert_refused(struct scan_request request, const char *word) {
    struct buffer b = {0};
    struct scan_request got;
    replog_error err = {.text = ""};
    scan_encode_request(&b, &request);
    replog_status status = scan_decode_request(b.data, b.size_bytes, &got, &err);
    assert_int_equal(status, *word ? REPLOG_INVALID_ARGUMENT : REPLOG_OK);
    assert_non_null(strstr(err.text, word));
    buffer_free(&b);
}

static void invalid_requests(void **state) {
    (void)state;
    static uint8_t bytes[REPLOG_MAX_KEY_BYTES + 1];
    struct slice longest = {bytes, REPLOG_MAX_KEY_BYTES}, too_long = {bytes, sizeof bytes};
    assert_refused((struct scan_request){.prefix = longest}, "");
    assert_refused((struct scan_request){.prefix = too_long}, "prefix has 65537 bytes");
    assert_refused((struct scan_request){.from_key = too_long}, "from_key has 65537 bytes");
    assert_refused((struct scan_request){.to_key = too_long}, "to_key has 65537 bytes");
    assert_refused((struct scan_request){.from_key = text("b"), .to_key = text("a")}, "after");
    assert_refused((struct scan_request){.from_key = text("ab"), .to_key = text("a")}, "after");
    assert_refused((struct scan_request){.from_key = text("a"), .to_key = text("a")}, "");
    assert_refused((struct scan_request){.from_key = text("b")}, "");
}

static void replies(void **state) {
    (void)state;
    struct buffer b = {0};
    struct scan_reply reply;
    struct get_reply pair;
    scan_encode_pair(&b, &(struct get_reply){text("a"), text("1"), 300, 0});
    scan_encode_pair(&b, &(struct get_reply){text("b"), text(""), 5, 0});
    scan_encode_end(&b, 400, false);
    Replog__V1__ScanReply *p = reference_unpack(&replog__v1__scan_reply__descriptor, &b);
    assert_true(p->n_pairs == 2 && p->as_of_seq == 400);
    assert_true(p->pairs[0]->key.len == 1 && p->pairs[0]->value.len == 1 &&
                p->pairs[0]->seq == 300);
    assert_true(p->pairs[1]->key.len == 1 && p->pairs[1]->value.len == 0 && p->pairs[1]->seq == 5);
    replog__v1__scan_reply__free_unpacked(p, NULL);
    assert_true(scan_decode_reply(b.data, b.size_bytes, &reply) && reply.as_of_seq == 400);
    assert_true(scan_decode_pair(&reply, &pair) && pair.seq == 300);
    assert_slice(pair.key, "a");
    assert_slice(pair.value, "1");
    assert_true(scan_decode_pair(&reply, &pair) && pair.seq == 5);
    assert_slice(pair.key, "b");
    assert_slice(pair.value, "");
    assert_false(scan_decode_pair(&reply, &pair));
    assert_false(reply.at.failed);
    buffer_free(&b);
}

static void decode_all(const uint8_t *bytes, size_t size_bytes) {
    struct scan_request request;
    struct scan_reply reply;
    struct get_reply pair;
    replog_error err;
    if (scan_decode_request(bytes, size_bytes, &request, &err) == REPLOG_OK)
        assert_true(request.prefix.size_bytes <= size_bytes);
    if (!scan_decode_reply(bytes, size_bytes, &reply)) return;
    while (scan_decode_pair(&reply, &pair))
        assert_true(pair.key.size_bytes + pair.value.size_bytes <= size_bytes);
}

static void damaged_messages_are_safe(void **state) {
    (void)state;
    struct buffer b = {0};
    scan_encode_request(&b,
                        &(struct scan_request){text("k"), text("ka"), text("kb"), true, 3, true});
    decode_damaged(&b, decode_all);
    buffer_clear(&b);
    scan_encode_pair(&b, &(struct get_reply){text("key"), text("value"), 300, 0});
    scan_encode_pair(&b, &(struct get_reply){text("other"), text("value"), 200, 0});
    scan_encode_end(&b, 400, false);
    decode_damaged(&b, decode_all);
    buffer_free(&b);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(requests),
        cmocka_unit_test(invalid_requests),
        cmocka_unit_test(replies),
        cmocka_unit_test(damaged_messages_are_safe),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
