/* Tests the handles of named logs: their lifetime, and how their appends share a client. */
#include "client_calls.h"

enum { MANY = 1000 };

static const replog_append_options levels[] = {
    {.ack = REPLOG_ACK_QUORUM}, {.ack = REPLOG_ACK_LEADER}, {.ack = REPLOG_ACK_ALL}};

static int before_all(void **state) {
    (void)state;
    return fake_start(13);
}

static replog_client *log_of(replog_client *c, const char *name) {
    replog_client *handle = NULL;
    assert_int_equal(replog_client_log(c, name, &handle, NULL), REPLOG_OK);
    return handle;
}

static void keep_error(void *user, replog_status status, const replog_append_result *result,
                       const replog_error *error) {
    (void)status;
    (void)result;
    *(replog_error *)user = *error;
}

/* Starts an append of `value` to a log; "" is the default log. Closes the handle at once. */
static void submit(replog_client *c, const char *log, const char *value,
                   const replog_append_options *o, replog_error *outcome) {
    replog_client *handle = *log ? log_of(c, log) : NULL;
    replog_batch *b = replog_batch_new();
    assert_int_equal(replog_batch_put(b, "", 0, value, strlen(value), NULL), REPLOG_OK);
    assert_int_equal(replog_append_async(handle ? handle : c, b, o, keep_error, outcome, NULL), 0);
    replog_batch_free(b);
    replog_client_close(handle);
}

/* Appends to these logs without waiting in between. Expects that the appends fail for the log
 * `refused`, and that the others are added once and in order. */
static void expect_only_refused(replog_client *c, const char *const logs[5],
                                const replog_append_options *o, const char *refused,
                                replog_status status, const char *words) {
    replog_error outcomes[5];
    fake_lock(); /* no reply arrives before the last append is queued */
    uint64_t seq = fake.last_seq;
    for (int i = 0; i < 5; i++) submit(c, logs[i], "x", o, &outcomes[i]);
    fake_unlock();
    assert_int_equal(replog_flush(c, 0, NULL), REPLOG_OK);
    for (int i = 0; i < 5; i++) {
        if (strcmp(logs[i], refused) == 0) {
            expect_error(outcomes[i], status, REPLOG_OUTCOME_NOT_APPLIED, words);
            continue;
        }
        if (outcomes[i].status) fail_msg("append %d: %s", i, outcomes[i].text);
        assert_string_equal(fake.log[seq++].log, logs[i]);
    }
    assert_int_equal(fake.last_seq, seq);
}

static void a_name_is_checked(void **state) {
    (void)state;
    char longest[REPLOG_MAX_NAME_BYTES + 2] = "";
    memset(longest, 'a', REPLOG_MAX_NAME_BYTES + 1);
    replog_client *c = open_client(fake.endpoints, (replog_client_options){0}), *handle = NULL;
    const char *const wrong[] = {NULL, "", "a b", longest};
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        assert_int_equal(replog_client_log(c, wrong[i], &handle, NULL), REPLOG_INVALID_ARGUMENT);
        assert_int_equal(replog_create_log(c, wrong[i], NULL, 0, NULL, NULL, NULL),
                         REPLOG_INVALID_ARGUMENT);
        assert_int_equal(replog_delete_log(c, wrong[i], true, 0, NULL), REPLOG_INVALID_ARGUMENT);
    }
    assert_null(handle);
    replog_client_close(log_of(c, longest + 1));
    replog_client_close(c);
}

static void many_logs_share_a_session_and_keep_their_order_at_a_failover(void **state) {
    (void)state;
    static replog_error outcomes[MANY];
    replog_client *c = open_client(fake.endpoints, (replog_client_options){0});
    char name[FAKE_TEXT];
    fake.move_after = MANY / 2;
    for (int i = 0; i < MANY; i++) {
        sprintf(name, "log/%d", i);
        submit(c, i % 10 ? name : "", name, NULL, &outcomes[i]);
    }
    assert_int_equal(replog_flush(c, 0, NULL), REPLOG_OK);
    assert_int_equal(fake.last_seq, MANY);
    assert_int_equal(fake.opened, 1);
    for (int i = 0; i < MANY; i++) {
        sprintf(name, "log/%d", i);
        assert_int_equal(outcomes[i].status, REPLOG_OK);
        assert_string_equal(fake.log[i].value, name);
        assert_string_equal(fake.log[i].log, i % 10 ? name : "");
    }
    replog_client_close(c);
}

static void a_missing_right_fails_only_the_appends_to_its_log(void **state) {
    (void)state;
    static const char *const logs[] = {"foreign", "own", "foreign", "", "own"};
    for (int i = 0; i < 6; i++) {
        replog_client *c = open_client(fake.endpoints,
                                       (replog_client_options){.session_name = i / 3 ? "n" : NULL});
        for (int round = 0; round < 2; round++) /* in the second one, they share a stream */
            expect_only_refused(c, logs, &levels[i % 3], "foreign", REPLOG_PERMISSION_DENIED,
                                "no right");
        replog_client_close(c);
    }
}

/* With a pause after each refusal, the last append would pass its deadline. */
static void many_refusals_do_not_hold_back_another_log(void **state) {
    (void)state;
    replog_error refused, last;
    replog_client *c = open_client(fake.endpoints, (replog_client_options){0});
    for (int i = 0; i < 200; i++) submit(c, "foreign", "x", NULL, &refused);
    submit(c, "own", "x", NULL, &last);
    assert_int_equal(replog_flush(c, 0, NULL), REPLOG_OK);
    assert_int_equal(refused.status, REPLOG_PERMISSION_DENIED);
    assert_int_equal(last.status, REPLOG_OK);
    replog_client_close(c);
}

static void a_reader_outlives_its_handle_and_stays_with_its_log(void **state) {
    (void)state;
    replog_client *c = open_client(fake.endpoints, (replog_client_options){0});
    replog_client *log = log_of(c, "orders");
    replog_reader *reader;
    replog_entry entry;
    fake.break_after = 100;
    assert_int_equal(
        replog_reader_open(log, &(replog_read_options){.consumer = "mailer"}, &reader, NULL), 0);
    replog_client_close(log);
    assert_int_equal(replog_reader_next(reader, 0, &entry, NULL), REPLOG_OK);
    replog_reader_commit(reader, entry.seq + 1);
    bool is_sent = false; /* by the worker */
    for (int i = 0; i < 30000 && !is_sent; i++) {
        fake_pause_ms(1);
        fake_lock();
        is_sent = strcmp(fake.committed_log, "orders") == 0;
        fake.committed_log[0] = '\0';
        fake_unlock();
    }
    assert_true(is_sent);
    while (replog_reader_next(reader, 0, &entry, NULL) == REPLOG_OK) continue;
    assert_int_equal(entry.seq, 999);
    assert_true(fake.reads > 1);
    replog_reader_commit(reader, 1000);
    replog_reader_close(reader);
    assert_string_equal(fake.committed_log, "orders");
    replog_client_close(c);
}

static void close_handle(void *user, replog_status status, const replog_append_result *result,
                         const replog_error *error) {
    (void)status;
    (void)result;
    (void)error;
    replog_client_close(user);
}

static void handles_may_be_closed_before_or_after_their_client(void **state) {
    (void)state;
    replog_client *c = open_client(fake.endpoints, (replog_client_options){.session_name = "n"});
    replog_client *first = log_of(c, "first"), *second = log_of(first, "second");
    replog_batch *b = replog_batch_new();
    assert_int_equal(replog_batch_put(b, "", 0, "x", 1, NULL), REPLOG_OK);
    assert_int_equal(replog_append_async(first, b, NULL, close_handle, first, NULL), REPLOG_OK);
    assert_int_equal(replog_flush(second, 0, NULL), REPLOG_OK);
    expect_appended(second, "y", NULL);
    assert_string_equal(fake.log[0].log, "first");
    assert_string_equal(fake.log[1].log, "second");
    assert_int_equal(replog_client_cluster_id(second), fake.cluster_id);
    replog_client_close(c);
    expect_error(append(second, "z", NULL), REPLOG_CANCELLED, REPLOG_OUTCOME_NOT_APPLIED, "clos");
    assert_int_equal(replog_truncate(second, 1, 0, NULL, NULL), REPLOG_CANCELLED);
    assert_int_equal(replog_get_session(second, 0, &(replog_session){0}, NULL), REPLOG_CANCELLED);
    assert_int_equal(replog_reader_open(second, NULL, &(replog_reader *){0}, NULL),
                     REPLOG_CANCELLED);
    assert_int_equal(replog_scan_open(second, NULL, &(replog_scan *){0}, NULL), REPLOG_CANCELLED);
    assert_int_equal(replog_client_log(second, "third", &first, NULL), REPLOG_CANCELLED);
    replog_client_close(second);
    replog_batch_free(b);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_name_is_checked, reset_fake),
        cmocka_unit_test_setup(many_logs_share_a_session_and_keep_their_order_at_a_failover,
                               reset_fake),
        cmocka_unit_test_setup(a_missing_right_fails_only_the_appends_to_its_log, reset_fake),
        cmocka_unit_test_setup(many_refusals_do_not_hold_back_another_log, reset_fake),
        cmocka_unit_test_setup(a_reader_outlives_its_handle_and_stays_with_its_log, reset_fake),
        cmocka_unit_test_setup(handles_may_be_closed_before_or_after_their_client, reset_fake),
    };
    fake_finish(cmocka_run_group_tests(tests, before_all, NULL));
}
