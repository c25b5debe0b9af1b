/* Tests the parts of the client that need no cluster: batches and their limits, JSON, the
 * histogram. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/json.h"
#include "client/cli/common/histogram.h"
#include "client/lib/calls/batch.h"
#include "client/lib/calls/endpoints.h"
#include "client/lib/calls/records.h"
#include "replog.pb-c.h"

static void test_batch_bytes(void **state) {
    (void)state;
    replog_batch *b = replog_batch_new();
    assert_int_equal(replog_batch_put(b, "k", 1, "value", 5, NULL), REPLOG_OK);
    assert_int_equal(replog_batch_delete(b, "gone", 4, NULL), REPLOG_OK);
    assert_int_equal(replog_batch_put(b, NULL, 0, NULL, 0, NULL), REPLOG_OK);
    assert_int_equal(replog_batch_count(b), 3);
    assert_int_equal(replog_batch_bytes(b), 10 + 3 * 8);
    struct blob *blob = client_batch_encode(b, "", NULL, NULL);
    Replog__V1__AppendRequest *m =
        replog__v1__append_request__unpack(NULL, blob->size_bytes, blob->data);
    assert_non_null(m);
    assert_int_equal(m->n_records, 3);
    assert_int_equal(m->records[0]->value.len, 5);
    assert_memory_equal(m->records[0]->key.data, "k", 1);
    assert_int_equal(m->records[1]->op, REPLOG__V1__OP__DELETE);
    assert_int_equal(m->records[1]->key.len, 4);
    assert_int_equal(m->records[2]->key.len + m->records[2]->value.len, 0);
    replog__v1__append_request__free_unpacked(m, NULL);
    blob_unref(blob);
    replog_batch_clear(b);
    assert_int_equal(replog_batch_count(b), 0);
    replog_batch_free(b);
}

static void test_batch_limits(void **state) {
    (void)state;
    replog_error err;
    replog_batch *b = replog_batch_new();
    char *big = calloc(1, REPLOG_MAX_VALUE_BYTES + 1);
    assert_int_equal(replog_batch_put(b, big, REPLOG_MAX_KEY_BYTES + 1, "", 0, &err),
                     REPLOG_INVALID_ARGUMENT);
    assert_non_null(strstr(err.text, "65536"));
    assert_int_equal(replog_batch_put(b, "", 0, big, REPLOG_MAX_VALUE_BYTES + 1, &err),
                     REPLOG_INVALID_ARGUMENT);
    assert_non_null(strstr(err.text, "1048576"));
    assert_int_equal(replog_batch_delete(b, "", 0, &err), REPLOG_INVALID_ARGUMENT);
    assert_int_equal(replog_batch_count(b), 0);
    assert_int_equal(
        replog_batch_put(b, big, REPLOG_MAX_KEY_BYTES, big, REPLOG_MAX_VALUE_BYTES, &err),
        REPLOG_OK);
    assert_int_equal(replog_batch_put(b, "", 0, big, REPLOG_MAX_VALUE_BYTES, &err), REPLOG_OK);
    size_t left = REPLOG_MAX_BATCH_BYTES - replog_batch_bytes(b) - 8;
    assert_int_equal(replog_batch_put(b, "", 0, big, left + 1, &err), REPLOG_INVALID_ARGUMENT);
    assert_non_null(strstr(err.text, "3145728"));
    assert_int_equal(replog_batch_put(b, "", 0, big, left, &err), REPLOG_OK);
    replog_batch_clear(b);
    for (unsigned i = 0; i < REPLOG_MAX_BATCH_RECORDS; i++) {
        assert_int_equal(replog_batch_put(b, "", 0, "", 0, &err), REPLOG_OK);
    }
    assert_int_equal(replog_batch_put(b, "", 0, "", 0, &err), REPLOG_INVALID_ARGUMENT);
    assert_non_null(strstr(err.text, "65535"));
    free(big);
    replog_batch_free(b);
}

static void check_string(const char *bytes, size_t n, const char *expected) {
    struct buffer b = {0};
    json_quoted(&b, bytes, n);
    buffer_u8(&b, 0);
    assert_string_equal((char *)b.data, expected);
    buffer_free(&b);
}

static void test_malformed_member(void **state) {
    (void)state;
    /* a CONFIG record at seq 5 with one member, whose id is encoded as bytes */
    static const uint8_t reply[] = "\x0a\x09\x08\x05\x18\x13\x42\x03\x0a\x01x";
    struct client_records r = {.has_all = true};
    replog_entry entry;
    replog_error err;
    client_records_begin(&r, reply, sizeof reply - 1);
    assert_int_equal(client_records_next(&r, &entry, &err), REPLOG_INTERNAL);
    client_records_free(&r);
}

static void test_json(void **state) {
    (void)state;
    check_string("plain", 5, "\"plain\"");
    check_string("", 0, "\"\"");
    check_string("a\"b\\c\n\t\x01\x7f\0z", 11, "\"a\\\"b\\\\c\\n\\t\\u0001\\u007f\\u0000z\"");
    check_string("\xc3\xa9\xe2\x82\xac", 5, "\"\xc3\xa9\xe2\x82\xac\"");
    struct buffer b = {0};
    json_open_object(&b, NULL);
    json_text_member(&b, "k", "ok");
    json_numbers_member(&b, "n", (uint64_t[]){UINT64_MAX, 0}, 2);
    json_open_array(&b, "a");
    json_object_of(&b, NULL, JSON_SIGNED("s", INT64_MIN), JSON_DECIMAL("d", 0.5, 3),
                   JSON_ID("x", 171));
    json_object_of(&b, NULL, JSON_TEXT("t", "\"\xff"), JSON_UTF8("u", "\"\xff"),
                   JSON_BOOL("b", true));
    json_null_member(&b, NULL);
    json_close_array(&b);
    json_bool_member(&b, "z", false);
    json_close_object(&b);
    buffer_u8(&b, '\0');
    assert_string_equal((char *)b.data,
                        "{\"k\":\"ok\",\"n\":[18446744073709551615,0],\"a\":["
                        "{\"s\":-9223372036854775808,\"d\":0.500,\"x\":\"00000000000000ab\"},"
                        "{\"t\":\"\\\"?\",\"u\":\"\",\"b\":true},null],\"z\":false}");
    buffer_free(&b);
}

static void test_utf8(void **state) {
    (void)state;
    const char *good[] = {"",
                          "a",
                          "\xc2\x80",
                          "\xdf\xbf",
                          "\xe0\xa0\x80",
                          "\xed\x9f\xbf",
                          "\xee\x80\x80",
                          "\xf0\x90\x80\x80",
                          "\xf4\x8f\xbf\xbf"};
    const char *bad[] = {"\x80",
                         "\xc0\x80",
                         "\xc1\xbf",
                         "\xc2",
                         "\xe0\x9f\xbf",
                         "\xed\xa0\x80",
                         "\xe2\x82",
                         "\xf0\x8f\xbf\xbf",
                         "\xf4\x90\x80\x80",
                         "\xf5\x80\x80\x80",
                         "\xff",
                         "\xc3(",
                         "\xf0\x90\x80"};
    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++) {
        assert_true(json_is_utf8(good[i], strlen(good[i])));
    }
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_false(json_is_utf8(bad[i], strlen(bad[i])));
    }
}

static void test_histogram(void **state) {
    (void)state;
    static struct histogram h;
    assert_int_equal(histogram_at(&h, 500), 0);
    const uint64_t edges[] = {0, 1, 63, 64, 65, 127, 128, 1000, 123456789, 1ull << 40, UINT64_MAX};
    for (size_t i = 0; i < sizeof edges / sizeof edges[0]; i++) {
        unsigned bucket = histogram_bucket(edges[i]);
        assert_true(bucket < HISTOGRAM_BUCKETS);
        assert_true(histogram_bucket_max(bucket) >= edges[i]);
        assert_true(bucket == 0 || histogram_bucket_max(bucket - 1) < edges[i]);
    }
    for (uint64_t v = 1; v <= 10000; v++) histogram_add(&h, v);
    assert_in_range(histogram_at(&h, 500), 5000, 5100);
    assert_in_range(histogram_at(&h, 999), 9990, 10000);
    assert_int_equal(histogram_at(&h, 1000), 10000);
}

/* The client goes on after its members have moved several times. */
static void test_endpoints_that_are_gone(void **state) {
    (void)state;
    static replog_client c;
    assert_int_equal(client_endpoints_parse(&c, "stays:1", NULL), REPLOG_OK);
    for (int i = 0; i < 40; i++) {
        char address[32];
        snprintf(address, sizeof address, "moves%d:1", i);
        int endpoint = client_endpoint_find_locked(&c, address);
        assert_true(endpoint > 0);
        client_endpoint_noted_locked(&c.endpoints[endpoint], false);
    }
    for (int i = 0; i < 3; i++) assert_int_equal(client_endpoint_other_locked(&c, -1), 0);
    struct client_endpoint *gone = &c.endpoints[1];
    uint64_t first_ms = gone->avoid_until_ms;
    client_endpoint_noted_locked(gone, false);
    assert_true(gone->avoid_until_ms >= first_ms + CLIENT_AVOID_MS);
}

/* A full disk explains more than the members that were tried after it. */
static void test_a_full_disk_is_reported(void **state) {
    (void)state;
    static replog_client c;
    assert_int_equal(client_endpoints_parse(&c, "full:1,other:1", NULL), REPLOG_OK);
    client_note_failure_locked(&c, 0, REPLOG_RESOURCE_EXHAUSTED, REPLOG_CAUSE_NONE, "no space");
    client_note_failure_locked(&c, 1, REPLOG_UNAVAILABLE, REPLOG_CAUSE_NONE, "not the leader");
    assert_string_equal(c.last_failure, "full:1: RESOURCE_EXHAUSTED: no space");
    assert_int_equal(c.last_failure_status, REPLOG_RESOURCE_EXHAUSTED);
    c.last_failure_status = REPLOG_OK; /* an append was successful since */
    client_note_failure_locked(&c, 1, REPLOG_UNAVAILABLE, REPLOG_CAUSE_NONE, "not the leader");
    assert_string_equal(c.last_failure, "other:1: UNAVAILABLE: not the leader");
}

/* The member that was asked first has done nothing wrong. */
static void test_a_silent_leader_is_reported(void **state) {
    (void)state;
    static replog_client c;
    static struct client_call call = {.endpoint = 0,
                                      .status = REPLOG_UNAVAILABLE,
                                      .text = "not the leader",
                                      .leader = "2 lead:1"};
    assert_int_equal(client_endpoints_parse(&c, "other:1,lead:1", NULL), REPLOG_OK);
    assert_true(client_endpoint_failed_locked(&c, &call));
    assert_string_equal(c.last_failure, "lead:1, the leader according to other:1, does not answer");
    client_note_failure_locked(&c, 0, REPLOG_RESOURCE_EXHAUSTED, REPLOG_CAUSE_NONE, "no space");
    assert_true(client_endpoint_failed_locked(&c, &call));
    assert_string_equal(c.last_failure, "other:1: RESOURCE_EXHAUSTED: no space");
}

static replog_status end_call(replog_client *c, int endpoint, replog_status status,
                              bool is_unreached) {
    return client_call_status_locked(&(struct client_call){
        .client = c, .endpoint = endpoint, .status = status, .is_unreached = is_unreached});
}

/* Several calls may fail at a member whose certificate has expired, while the others are fine. */
static void test_one_member_refuses_the_client(void **state) {
    (void)state;
    static replog_client c;
    const replog_status status = REPLOG_UNAUTHENTICATED;
    assert_int_equal(client_endpoints_parse(&c, "a:1,b:1,c:1", NULL), REPLOG_OK);
    for (int i = 0; i < 5; i++) assert_int_equal(end_call(&c, 1, status, true), REPLOG_UNAVAILABLE);
    assert_int_equal(end_call(&c, 0, status, true), REPLOG_UNAVAILABLE);
    assert_int_equal(end_call(&c, 1, REPLOG_OK, false), REPLOG_OK);
    assert_int_equal(end_call(&c, 2, status, true), REPLOG_UNAVAILABLE);
    assert_int_equal(end_call(&c, 1, status, true), status); /* the last one */
    assert_int_equal(end_call(&c, 1, status, true), REPLOG_UNAVAILABLE);
    assert_int_equal(end_call(&c, 1, status, false), status); /* a wrong token */
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_batch_bytes),
        cmocka_unit_test(test_batch_limits),
        cmocka_unit_test(test_malformed_member),
        cmocka_unit_test(test_json),
        cmocka_unit_test(test_utf8),
        cmocka_unit_test(test_histogram),
        cmocka_unit_test(test_endpoints_that_are_gone),
        cmocka_unit_test(test_a_full_disk_is_reported),
        cmocka_unit_test(test_a_silent_leader_is_reported),
        cmocka_unit_test(test_one_member_refuses_the_client),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
