/* Tests the extras of records without a cluster: their accessors, and the requests of batches. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "client/lib/calls/batch.h"
#include "client/lib/calls/handle.h"
#include "client/lib/calls/records.h"
#include "replog.pb-c.h"

#define OK(call) assert_int_equal(call, REPLOG_OK)

static replog_error err;
static replog_batch *batch;
static replog_extras *x;

static void expect_refusal(replog_status status, const char *words) {
    if (status != REPLOG_INVALID_ARGUMENT || !strstr(err.text, words))
        fail_msg("expected \"%s\"; got %s, \"%s\"", words, replog_status_name(status), err.text);
}

static int set_up(void **state) {
    (void)state;
    batch = replog_batch_new();
    x = replog_extras_new();
    return 0;
}

static int tear_down(void **state) {
    (void)state;
    replog_batch_free(batch);
    replog_extras_free(x);
    return 0;
}

static replog_status put(const replog_extras *extras) {
    return replog_batch_put_with(batch, "k", 1, "v", 1, extras, &err);
}

static Replog__V1__AppendRequest *unpack(void) {
    struct blob *blob = client_batch_encode(batch, "a", NULL, NULL);
    Replog__V1__AppendRequest *m =
        replog__v1__append_request__unpack(NULL, blob->size_bytes, blob->data);
    assert_non_null(m);
    blob_unref(blob);
    return m;
}

static void test_setters_work_in_any_order_and_refusals_change_nothing(void **state) {
    (void)state;
    OK(replog_extras_set_log(x, "b", &err));
    OK(replog_extras_add_header(x, "h", 1, "1", 1, &err));
    OK(replog_extras_set_due(x, -5, &err));
    OK(replog_extras_set_ttl(x, 7, &err));
    OK(replog_extras_add_header(x, "h", 1, NULL, 0, &err));
    expect_refusal(replog_extras_add_header(x, "\xff", 1, "", 0, &err), "UTF-8");
    expect_refusal(replog_extras_add_header(x, "h", 1, "", SIZE_MAX, &err), "limit");
    expect_refusal(replog_extras_set_delay(x, 1, &err), "both");
    expect_refusal(replog_extras_set_ttl(x, 0, &err), "TTL is 0");
    expect_refusal(replog_extras_set_log(x, "", &err), "invalid name");
    expect_refusal(replog_batch_delete_with(batch, "k", 1, x, &err), "needs a PUT");
    assert_false(client_batch_has_extras(batch) || replog_batch_bytes(batch));
    replog_extras *copy = replog_extras_new();
    OK(replog_extras_copy(copy, x, &err));
    replog_extras_clear(x);
    OK(put(copy));
    replog_extras_free(copy);
    Replog__V1__AppendRequest *m = unpack();
    const Replog__V1__WriteRecord *r = m->records[0];
    assert_true(m->n_records == 1 && r->n_headers == 2 && r->headers[1]->null_value);
    assert_true(r->ttl_ms == 7 && r->at_ms == 1 && r->delay_ms == 0);
    assert_string_equal(r->log, "b");
    replog__v1__append_request__free_unpacked(m, NULL);
}

static void test_received_extras_are_appended_unchanged(void **state) {
    (void)state;
    OK(replog_extras_add_header(x, "", 0, NULL, 0, &err));
    OK(replog_extras_add_header(x, "", 0, "", 0, &err));
    replog_extras_set_event_time(x, 0);
    replog_extras_set_empty_key(x, true);
    replog_extras_set_null_value(x, true);
    struct buffer reply = {0};
    struct client_records records = {0};
    replog_header h;
    read_encode_record(&reply, &(replog_record){.seq = 1, .term = 1, .op = REPLOG_OP_PUT},
                       &(struct read_more){.extras = x->draft->fields}, 1, true);
    client_records_begin(&records, reply.data, reply.size_bytes);
    OK(client_records_next(&records, &(replog_entry){0}, &err));
    assert_true(replog_extras_find_header(&records.extras, "", 0, &h) && h.value);
    assert_true(replog_extras_empty_key(&records.extras) &&
                replog_extras_null_value(&records.extras));
    assert_int_equal(replog_extras_bytes(&records.extras), 8 + 4 + 2 * 6);
    OK(replog_batch_put_with(batch, "", 0, "", 0, x, &err));
    OK(replog_batch_put_with(batch, "", 0, "", 0, &records.extras, &err));
    struct blob *both = client_batch_encode(batch, "", NULL, NULL);
    assert_memory_equal(both->data, both->data + both->size_bytes / 2, both->size_bytes / 2);
    blob_unref(both);
    buffer_free(&reply);
}

/* Fills the batch until it refuses with these words. A member must accept its request. */
static void fill(const char *log, uint64_t n_delays, size_t value_bytes, const char *words) {
    static const char value[1024];
    replog_status status = REPLOG_OK;
    replog_batch_clear(batch);
    OK(put(NULL));
    for (uint64_t i = 0; !status; i++) {
        OK(replog_extras_set_delay(x, REPLOG_MAX_DELAY_MS - i % n_delays, &err));
        size_t most = replog_batch_bytes(batch) + 8 + value_bytes + replog_extras_bytes(x);
        status = replog_batch_put_with(batch, "", 0, value, value_bytes, x, &err);
        assert_true(replog_batch_bytes(batch) <= most);
    }
    expect_refusal(status, words);
    struct blob *request = client_batch_encode(batch, log, NULL, NULL);
    const struct slice name = slice_of_text(log);
    struct append_block block;
    assert_true(request->size_bytes < 4000000);
    OK(append_decode_request(request->data, request->size_bytes, &name, false, NULL,
                             &(struct append_request){0}, &block, &err));
    blob_unref(block.blob);
    blob_unref(request);
}

static void test_members_accept_each_full_batch(void **state) {
    (void)state;
    char longest[REPLOG_MAX_NAME_BYTES + 1] = "";
    memset(longest, 'n', REPLOG_MAX_NAME_BYTES);
    fill("a", REPLOG_MAX_PARTS, 0, "64 parts");
    assert_int_equal(replog_batch_count(batch), REPLOG_MAX_PARTS);
    fill("a", 2, 0, "each further part");
    assert_int_equal(replog_batch_count(batch), REPLOG_MAX_BATCH_RECORDS - 2);
    fill(longest, REPLOG_MAX_PARTS - 1, 1024, "3145728");
    OK(replog_extras_set_log(x, longest, &err));
    replog_extras_set_event_time(x, -1);
    fill("a", 1, 0, "3145728");
}

static void test_the_client_takes_a_batch_only_if_everything_names_its_log(void **state) {
    (void)state;
    const replog_condition condition = {"k", 1, 0};
    const replog_append_options options = {.conditions = &condition, .n_conditions = 1};
    const char *log = "";
    uint64_t n;
    OK(replog_batch_add_condition(batch, "c", &condition, &err));
    OK(replog_extras_set_log(x, "b", &err));
    OK(put(x));
    expect_refusal(client_batch_check(batch, &options, &log, &n, &err), "default log");
    OK(client_batch_check(batch, NULL, &log, &n, &err));
    assert_string_equal(log, "b");
    for (; n < REPLOG_MAX_CONDITIONS; n++)
        OK(replog_batch_add_condition(batch, "c", &condition, &err));
    expect_refusal(replog_batch_add_condition(batch, "c", &condition, &err), "conditions, limit");
    expect_refusal(client_batch_check(batch, &options, &log, &n, &err), "conditions, limit");
    log = "";
    OK(put(NULL));
    expect_refusal(client_batch_check(batch, NULL, &log, &n, &err), "default log");
    replog_batch_clear(batch);
    replog_extras_clear(x);
    OK(put(x));
    OK(client_batch_check(batch, NULL, &log, &n, &err));
    assert_true(!*log && n == 0);
}

static void test_an_error_names_the_logs_of_its_batch(void **state) {
    (void)state;
    char name[REPLOG_MAX_PARTS] = "";
    for (size_t i = 0; i + 1 < sizeof name; i++) {
        name[i] = 'a';
        OK(replog_extras_set_log(x, name, &err));
        OK(put(x));
    }
    struct blob *request = client_batch_encode(batch, "aa", NULL, NULL);
    (void)client_explain_append(&err, request, REPLOG_NOT_FOUND, REPLOG_CAUSE_NO_LOG, "");
    assert_true(strstr(err.text, "names aa, a, aaa, ") && strstr(err.text, "a, ...: create it"));
    blob_unref(request);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(test_setters_work_in_any_order_and_refusals_change_nothing),
        TEST(test_received_extras_are_appended_unchanged),
        TEST(test_members_accept_each_full_batch),
        TEST(test_the_client_takes_a_batch_only_if_everything_names_its_log),
        TEST(test_an_error_names_the_logs_of_its_batch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
