/* Tests what only the producer of the C library has: its backlog, threads and callbacks. */
#include "client_calls.h"
#include "replog/producer.h"

enum { N_THREADS = 4, N_RECORDS = 500 };

static int before_all(void **state) {
    (void)state;
    return fake_start(16);
}

static replog_producer *open_producer(replog_client *c, replog_producer_options options) {
    replog_producer *p = NULL;
    assert_int_equal(replog_producer_open(c, &options, &p, NULL), REPLOG_OK);
    return p;
}

static replog_error put(replog_producer *p, const char *value, replog_send_fn fn, void *user) {
    replog_error err = {0};
    err.status = replog_producer_send(p, NULL, 0, value, strlen(value), fn, user, &err);
    return err;
}

static void keep_error(void *user, replog_status status, const replog_send_result *result,
                       const replog_error *error) {
    (void)status;
    (void)result;
    *(replog_error *)user = *error;
}

static void a_flush_of_the_client_includes_the_backlog_of_all_producers(void **state) {
    (void)state;
    replog_client *c = open_client(fake.endpoints, (replog_client_options){.window = 1});
    replog_producer *p[2];
    for (int i = 0; i < 2; i++)
        p[i] = open_producer(c, (replog_producer_options){.batch_bytes = 1});
    fake_lock(); /* no reply arrives before the last send */
    for (int i = 0; i < 20; i++) (void)put(p[i % 2], i % 2 ? "b" : "a", NULL, NULL);
    fake_unlock();
    assert_int_equal(replog_flush(c, 0, NULL), REPLOG_OK);
    assert_int_equal(times("a") + times("b"), 20);
    for (int i = 0; i < 20; i++) assert_string_equal(fake.log[i].value, i % 2 ? "b" : "a");
    for (int i = 0; i < 2; i++) assert_int_equal(replog_producer_close(p[i], NULL), REPLOG_OK);
    replog_client_close(c);
}

static void records_outside_of_the_window_expire_or_end_with_their_client(void **state) {
    (void)state;
    replog_error err;
    replog_client *c = open_client(fake.endpoints, (replog_client_options){.window = 1});
    expect_appended(c, "first", NULL);
    fake_lock();
    fake.silent = true;
    fake_unlock();
    replog_producer *patient = open_producer(c, (replog_producer_options){.batch_bytes = 1});
    replog_producer *hasty = open_producer(c, (replog_producer_options){.timeout_ms = 20});
    for (int i = 0; i < 3; i++) assert_int_equal(put(patient, "x", NULL, NULL).status, REPLOG_OK);
    assert_int_equal(put(hasty, "y", keep_error, &err).status, REPLOG_OK);
    assert_int_equal(replog_producer_close(hasty, NULL), REPLOG_OK);
    expect_error(err, REPLOG_DEADLINE_EXCEEDED, REPLOG_OUTCOME_NOT_APPLIED, "within 20 ms");
    replog_client_close(c);
    expect_error(put(patient, "x", NULL, NULL), REPLOG_CANCELLED, REPLOG_OUTCOME_UNKNOWN,
                 "3 records");
    expect_error(put(patient, "x", NULL, NULL), REPLOG_CANCELLED, REPLOG_OUTCOME_NOT_APPLIED,
                 "closed");
    assert_int_equal(replog_producer_failures(patient), 3);
    assert_int_equal(replog_producer_close(patient, NULL), REPLOG_OK);
}

static void the_end_of_a_named_session_fails_the_backlog(void **state) {
    (void)state;
    replog_error errors[3];
    replog_client *c =
        open_client(fake.endpoints, (replog_client_options){.window = 1, .session_name = "s"});
    replog_producer *p = open_producer(c, (replog_producer_options){.batch_bytes = 1});
    expect_appended(c, "first", NULL);
    fake_lock();
    fake.known_session = fake.last_session + 1;
    for (int i = 0; i < 3; i++) (void)put(p, "x", keep_error, &errors[i]);
    fake_unlock();
    assert_int_equal(replog_producer_close(p, NULL), REPLOG_OK);
    for (int i = 0; i < 3; i++)
        assert_int_equal(replog_error_cause(&errors[i]), REPLOG_CAUSE_SESSION_ENDED);
    replog_client_close(c);
}

static replog_error in_callback[3];

static void use_producer(void *p, replog_status status, const replog_send_result *result,
                         const replog_error *error) {
    keep_error(&in_callback[0], status, result, error);
    while (!in_callback[0].status) in_callback[0] = put(p, "inner", NULL, NULL);
    (void)replog_producer_flush(p, &in_callback[1]);
    (void)replog_producer_close(p, &in_callback[2]);
}

static void a_callback_may_send_but_never_waits(void **state) {
    (void)state;
    replog_client *c = open_client(fake.endpoints, (replog_client_options){0});
    replog_producer *p = open_producer(c, (replog_producer_options){.max_bytes = 1});
    assert_int_equal(put(p, "outer", use_producer, p).status, REPLOG_OK);
    assert_int_equal(replog_producer_flush(p, NULL), REPLOG_OK);
    expect_error(in_callback[0], REPLOG_RESOURCE_EXHAUSTED, REPLOG_OUTCOME_NOT_APPLIED,
                 "max_bytes");
    for (int i = 1; i < 3; i++) assert_int_equal(in_callback[i].status, REPLOG_FAILED_PRECONDITION);
    assert_int_equal(replog_producer_close(p, NULL), REPLOG_OK);
    assert_int_equal(times("inner"), 1);
    replog_client_close(c);
}

static void *send_many(void *p) {
    static const char value[3000];
    for (int i = 0; i < N_RECORDS; i++)
        (void)replog_producer_send(p, NULL, 0, value, i % 50 ? 1 : sizeof value, NULL, NULL, NULL);
    return NULL;
}

static void threads_share_a_full_producer(void **state) {
    (void)state;
    pthread_t threads[N_THREADS];
    size_t n = 0;
    replog_client *c = open_client(fake.endpoints, (replog_client_options){0});
    replog_producer *p = open_producer(c, (replog_producer_options){.max_bytes = 2000});
    for (int i = 0; i < N_THREADS; i++)
        assert_false(pthread_create(&threads[i], NULL, send_many, p));
    for (int i = 0; i < N_THREADS; i++) pthread_join(threads[i], NULL);
    assert_int_equal(replog_producer_close(p, NULL), REPLOG_OK);
    replog_client_close(c);
    fake_lock();
    for (uint64_t i = 0; i < fake.last_seq; i++) n += fake.log[i].n_records;
    fake_unlock();
    assert_int_equal(n, N_THREADS * N_RECORDS);
}

static _Atomic bool stops_sending;

static void *send_until_stopped(void *p) {
    for (int i = 0; i < FAKE_LOG / 2 - 100 && !stops_sending; i++) (void)put(p, "x", NULL, NULL);
    return stops_sending ? p : NULL;
}

/* The append needs the whole window, which the backlog could fill again after each reply. */
static void a_busy_producer_lets_a_large_append_pass(void **state) {
    (void)state;
    pthread_t thread;
    replog_client *c = open_client(fake.endpoints, (replog_client_options){.window_bytes = 32});
    replog_producer *p =
        open_producer(c, (replog_producer_options){.max_bytes = 4000, .batch_bytes = 1});
    for (int i = 0; i < 60; i++) assert_int_equal(put(p, "x", NULL, NULL).status, REPLOG_OK);
    assert_false(pthread_create(&thread, NULL, send_until_stopped, p));
    expect_appended(c, "larger than the rest of it", NULL);
    stops_sending = true;
    void *was_still_sending = NULL;
    pthread_join(thread, &was_still_sending);
    assert_non_null(was_still_sending);
    assert_int_equal(replog_producer_close(p, NULL), REPLOG_OK);
    replog_client_close(c);
}

static void options_are_checked(void **state) {
    (void)state;
    for (uint32_t i = 0; i < 2; i++) {
        const replog_producer_options options = {.batch_bytes = REPLOG_MAX_BATCH_BYTES + i};
        replog_client *c = open_client(fake.endpoints, (replog_client_options){.no_session = !i});
        replog_producer *p;
        assert_int_equal(replog_producer_open(c, &options, &p, NULL), REPLOG_INVALID_ARGUMENT);
        replog_client_close(c);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_flush_of_the_client_includes_the_backlog_of_all_producers,
                               reset_fake),
        cmocka_unit_test_setup(records_outside_of_the_window_expire_or_end_with_their_client,
                               reset_fake),
        cmocka_unit_test_setup(the_end_of_a_named_session_fails_the_backlog, reset_fake),
        cmocka_unit_test_setup(a_callback_may_send_but_never_waits, reset_fake),
        cmocka_unit_test_setup(threads_share_a_full_producer, reset_fake),
        cmocka_unit_test_setup(a_busy_producer_lets_a_large_append_pass, reset_fake),
        cmocka_unit_test_setup(options_are_checked, reset_fake),
    };
    fake_finish(cmocka_run_group_tests(tests, before_all, NULL));
}
