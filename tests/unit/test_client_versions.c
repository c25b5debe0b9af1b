/* Tests that the client library refuses members before version 0.8, and waits for a leader of 0.8
 * whose level is too low. */
#include "client/lib/calls/endpoints.h"
#include "client_calls.h"

static char old[FAKE_NODES][32], all_old[100]; /* addresses of the same nodes, as old members */

static int before_all(void **state) {
    (void)state;
    fake_start(6);
    for (int i = 0; i < FAKE_NODES; i++) {
        static struct rpc_server *servers[FAKE_NODES]; /* they run until the program ends */
        if (fake_listen(i, "127.0.0.1:0", true, &servers[i], NULL)) return 1;
        sprintf(old[i], "127.0.0.1:%u", (unsigned)rpc_server_port(servers[i]));
    }
    sprintf(all_old, "%s,%s,%s", old[0], old[1], old[2]);
    return 0;
}

static void expect_old(const replog_error *err) {
    assert_int_equal(err->status, REPLOG_FAILED_PRECONDITION);
    assert_int_equal(replog_error_cause(err), REPLOG_CAUSE_OLD_MEMBERS);
    assert_non_null(strstr(err->text, "runs a version before 0.8: upgrade the cluster"));
}

static void expect_old_append(replog_client *c, const replog_append_options *o) {
    replog_error err = append(c, "refused", o);
    expect_old(&err);
    assert_int_equal(err.outcome, REPLOG_OUTCOME_NOT_APPLIED);
    assert_int_equal(times("refused"), 0);
}

/* Returns the error that ends a read. */
static replog_error read_all(replog_client *c, const char *only_endpoint) {
    replog_reader *r = NULL;
    replog_error err = {0};
    assert_int_equal(
        replog_reader_open(c, &(replog_read_options){.only_endpoint = only_endpoint}, &r, NULL),
        REPLOG_OK);
    while (replog_reader_next(r, 0, &(replog_entry){0}, &err) == REPLOG_OK) continue;
    replog_reader_close(r);
    return err;
}

static void no_append_reaches_an_old_member(void **state) {
    (void)state;
    const replog_client_options clients[] = {{0},
                                             {.session_name = "n"},
                                             {.no_session = true},
                                             {.no_session = true, .fixed_endpoints = true}};
    for (size_t i = 0; i < sizeof clients / sizeof *clients; i++) {
        replog_client *c = open_client(all_old, clients[i]);
        expect_old_append(c, NULL);
        expect_old_append(c, &(replog_append_options){.ack = REPLOG_ACK_ALL});
        expect_old_append(c, &(replog_append_options){.ack = REPLOG_ACK_LEADER});
        replog_client_close(c);
    }
    assert_int_equal(fake.calls, 0);
}

static void no_other_call_reaches_an_old_member(void **state) {
    (void)state;
    replog_client *c = open_client(all_old, (replog_client_options){.session_name = "n"});
    replog_worker *worker;
    replog_scan *scan;
    replog_error err = read_all(c, NULL);
    expect_old(&err);
    err = read_all(c, old[1]);
    expect_old(&err);
    assert_non_null(strstr(err.text, old[1]));
    assert_true(replog_get_session(c, 0, &(replog_session){0}, &err));
    expect_old(&err);
    assert_true(replog_truncate(c, 5, 0, NULL, &err));
    expect_old(&err);
    assert_int_equal(replog_scan_open(c, NULL, &scan, NULL), REPLOG_OK);
    assert_true(replog_scan_next(scan, &(replog_pair){0}, &err));
    expect_old(&err);
    assert_int_equal(replog_worker_open(c, "w", &worker, NULL), REPLOG_OK);
    assert_true(replog_worker_next(worker, true, 0, &(replog_job){0}, &err));
    expect_old(&err);
    replog_worker_close(worker);
    replog_scan_close(scan);
    replog_client_close(c);
    assert_int_equal(fake.calls, 0);
}

static void old_endpoints_do_not_hide_a_new_one(void **state) {
    (void)state;
    char mixed[100];
    sprintf(mixed, "%s,%s,%s", old[1], old[2], fake_address(0));
    for (int i = 0; i < 12; i++) { /* each client begins at a random endpoint */
        replog_client *c = open_client(
            mixed, (replog_client_options){.no_session = i % 2, .fixed_endpoints = true});
        if (i % 3 == 0) assert_int_equal(read_all(c, NULL).status, REPLOG_NOT_FOUND);
        assert_int_equal(append(c, "x", NULL).status, REPLOG_OK);
        replog_client_close(c);
    }
    assert_int_equal(times("x"), 12);
}

static void an_endpoint_is_checked_once(void **state) {
    (void)state;
    replog_client *c = open_client(fake_address(0), (replog_client_options){0});
    expect_appended(c, "a", NULL);
    expect_appended(c, "b", &(replog_append_options){.ack = REPLOG_ACK_ALL});
    assert_int_equal(read_all(c, NULL).status, REPLOG_NOT_FOUND);
    assert_int_equal(fake.checks, 1);
    replog_client_close(c);
}

static void a_refused_check_lets_calls_pass_even_after_a_failed_one(void **state) {
    (void)state;
    const replog_status refusals[] = {REPLOG_UNIMPLEMENTED, REPLOG_PERMISSION_DENIED,
                                      REPLOG_UNAUTHENTICATED};
    for (size_t i = 0; i < sizeof refusals / sizeof *refusals; i++) {
        fake_reset();
        replog_client *c = open_client(old[0], (replog_client_options){0});
        expect_old_append(c, NULL);
        fake.check_status = refusals[i];
        expect_appended(c, "passed", NULL);
        assert_int_equal(fake.checks, 2);
        replog_client_close(c);
    }
}

static void an_unanswered_check_is_repeated(void **state) {
    (void)state;
    replog_client *c =
        open_client(old[0], (replog_client_options){.no_session = true, .fixed_endpoints = true});
    fake.check_status = REPLOG_UNAVAILABLE;
    expect_error(append(c, "x", &(replog_append_options){.timeout_ms = 300}),
                 REPLOG_DEADLINE_EXCEEDED, REPLOG_OUTCOME_NOT_APPLIED, "nothing was appended");
    fake.check_status = REPLOG_OK;
    expect_old_append(c, NULL);
    assert_int_equal(fake.calls, 0);
    replog_client_close(c);
}

static void a_full_member_still_gets_a_call_for_its_status(void **state) {
    (void)state;
    static replog_cluster_status status;
    replog_client *c = open_client(old[0], (replog_client_options){0});
    fake.check_status = REPLOG_RESOURCE_EXHAUSTED;
    assert_int_equal(replog_get_status(c, 0, &status, NULL), REPLOG_OK);
    fake.check_status = REPLOG_OK;
    expect_old_append(c, NULL);
    replog_client_close(c);
}

static void a_session_without_a_cluster_id_is_refused(void **state) {
    (void)state;
    fake.cluster_id = 0;
    replog_client *c = open_client(fake_address(0), (replog_client_options){0});
    expect_old_append(c, NULL);
    replog_client_close(c);
}

static void a_session_name_waits_for_the_level_of_the_leader(void **state) {
    (void)state;
    fake.low_level = true;
    replog_client *c = open_client(fake_address(0), (replog_client_options){.session_name = "n"});
    replog_error err = append(c, "x", &(replog_append_options){.timeout_ms = 1500});
    expect_error(err, REPLOG_DEADLINE_EXCEEDED, REPLOG_OUTCOME_NOT_APPLIED, fake_low_level);
    assert_int_equal(replog_error_cause(&err), REPLOG_CAUSE_OLD_MEMBERS);
    fake_lock();
    fake.low_level = false;
    fake_unlock();
    expect_appended(c, "x", NULL);
    replog_client_close(c);
}

static void failures_of_other_endpoints_do_not_hide_older_members(void **state) {
    (void)state;
    replog_client *c = open_client(fake.endpoints, (replog_client_options){0});
    struct client_call redirect = {.endpoint = 2, .status = REPLOG_UNAVAILABLE};
    snprintf(redirect.leader, sizeof redirect.leader, "1 %s", fake_address(0));
    mutex_lock(&c->mu);
    client_note_failure_locked(c, 0, REPLOG_UNAVAILABLE, REPLOG_CAUSE_OLD_MEMBERS, fake_low_level);
    client_note_failure_locked(c, 1, REPLOG_UNAVAILABLE, REPLOG_CAUSE_NONE, "connection refused");
    bool is_redirected = client_endpoint_failed_locked(c, &redirect);
    bool is_kept = strstr(client_delay_text_locked(c), fake_low_level) != NULL;
    mutex_unlock(&c->mu);
    replog_client_close(c);
    assert_true(is_redirected);
    assert_true(is_kept);
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(no_append_reaches_an_old_member, reset_fake),
        cmocka_unit_test_setup(no_other_call_reaches_an_old_member, reset_fake),
        cmocka_unit_test_setup(old_endpoints_do_not_hide_a_new_one, reset_fake),
        cmocka_unit_test_setup(an_endpoint_is_checked_once, reset_fake),
        cmocka_unit_test_setup(a_refused_check_lets_calls_pass_even_after_a_failed_one, reset_fake),
        cmocka_unit_test_setup(an_unanswered_check_is_repeated, reset_fake),
        cmocka_unit_test_setup(a_full_member_still_gets_a_call_for_its_status, reset_fake),
        cmocka_unit_test_setup(a_session_without_a_cluster_id_is_refused, reset_fake),
        cmocka_unit_test_setup(a_session_name_waits_for_the_level_of_the_leader, reset_fake),
        cmocka_unit_test_setup(failures_of_other_endpoints_do_not_hide_older_members, reset_fake),
    };
    if (argc > 1) cmocka_set_test_filter(argv[1]);
    fake_finish(cmocka_run_group_tests(tests, before_all, NULL));
}
