/* Tests the client library with members of version 0.1, which ignore the fields that they do not
 * know. */
#include "client/lib/calls/endpoints.h"
#include "client/lib/appends/features.h"
#include "client_calls.h"

enum { ALL_NODES = 7 };

static const replog_condition absent = {.key = "k", .key_bytes = 1};
static const replog_append_options if_absent = {.conditions = &absent, .n_conditions = 1};

static int before_all(void **state) {
    (void)state;
    return fake_start(6);
}

static void set_versions(unsigned old_nodes, bool low_level) {
    fake_lock();
    fake.old_nodes = old_nodes;
    fake.low_level = low_level;
    fake_unlock();
}

static void expect_refusal(replog_error err, const char *feature) {
    expect_error(err, REPLOG_FAILED_PRECONDITION, REPLOG_OUTCOME_NOT_APPLIED, feature);
    assert_non_null(strstr(err.text, "finish the upgrade"));
}

static const unsigned mixes[] = {ALL_NODES, 1}; /* old nodes: all, or only the leader */

static void conditions_are_refused_until_the_upgrade_is_finished(void **state) {
    (void)state;
    for (int i = 0; i < 6; i++) {
        replog_append_options o = if_absent;
        o.ack = i / 2 == 1 ? REPLOG_ACK_ALL : REPLOG_ACK_QUORUM;
        fake_reset();
        set_versions(mixes[i % 2], false);
        replog_client *c =
            open_client(fake.endpoints, (replog_client_options){.no_session = i / 2 == 2});
        expect_appended(c, "before", NULL);
        expect_refusal(append(c, "conditional", &o), "conditions");
        expect_appended(c, "after", NULL);
        assert_int_equal(times("conditional"), 0);
        set_versions(0, false);
        expect_appended(c, "conditional", &o);
        replog_client_close(c);
    }
}

static void a_session_name_is_refused_until_the_upgrade_is_finished(void **state) {
    (void)state;
    for (int i = 0; i < 2; i++) {
        replog_session session;
        replog_error err;
        fake_reset();
        set_versions(mixes[i], false);
        replog_client *c =
            open_client(fake.endpoints, (replog_client_options){.session_name = "n"});
        assert_int_equal(replog_get_session(c, 0, &session, &err), REPLOG_FAILED_PRECONDITION);
        assert_non_null(strstr(err.text, "a session name"));
        expect_refusal(append(c, "x", NULL), "a session name");
        assert_int_equal(times("x"), 0);
        set_versions(0, false);
        expect_appended(c, "x", &if_absent);
        assert_int_equal(fake.probes, 0); /* the name has proved the level */
        replog_client_close(c);
    }
}

/* The level is about to rise, and programs repeat such a status. */
static void conditions_wait_for_a_leader_that_has_older_members(void **state) {
    (void)state;
    replog_append_options o = if_absent;
    o.timeout_ms = 1500;
    set_versions(0, true);
    replog_client *c = open_client(fake.endpoints, (replog_client_options){0});
    expect_error(append(c, "x", &o), REPLOG_DEADLINE_EXCEEDED, REPLOG_OUTCOME_NOT_APPLIED,
                 "not every member");
    set_versions(0, false);
    expect_appended(c, "x", &if_absent);
    replog_client_close(c);
}

static void the_level_is_proved_once_and_only_for_conditions(void **state) {
    (void)state;
    replog_client *c = open_client(fake.endpoints, (replog_client_options){0});
    expect_appended(c, "a", NULL);
    assert_int_equal(fake.probes, 0);
    expect_appended(c, "b", &if_absent);
    expect_appended(c, "c", &if_absent);
    assert_int_equal(fake.probes, 1);
    replog_client_close(c);
}

static void an_old_endpoint_does_not_hide_a_new_cluster(void **state) {
    (void)state;
    set_versions(6, false);
    for (int i = 0; i < 12; i++) { /* each client begins at a random endpoint */
        replog_client *c = open_client(fake.endpoints, (replog_client_options){.no_session = true});
        assert_int_equal(append(c, "x", &if_absent).status, REPLOG_OK);
        replog_client_close(c);
    }
}

/* Returns the error that ends a read, and the number of records before it. */
static replog_error read_all(const char *endpoints, replog_read_options o, unsigned *n) {
    replog_client *c = open_client(endpoints, (replog_client_options){0});
    replog_reader *r = NULL;
    replog_entry entry;
    replog_error err = {0};
    assert_int_equal(replog_reader_open(c, &o, &r, NULL), REPLOG_OK);
    for (*n = 0; replog_reader_next(r, 0, &entry, &err) == REPLOG_OK;) ++*n;
    replog_reader_close(r);
    replog_client_close(c);
    return err;
}

static void filters_are_only_read_from_members_that_know_them(void **state) {
    (void)state;
    static const struct {
        replog_read_options options;
        const char *feature;
    } reads[] = {{{.key_prefix = "k", .key_prefix_bytes = 1}, "key prefix"},
                 {{.since_us = 1}, "since a time"},
                 {{.from_end = true}, "from the end"},
                 {{.consumer = "c"}, "consumer"},
                 {{.from_seq = 1, .cluster_id = 77}, "cluster id"}};
    char with_dead[100];
    sprintf(with_dead, "127.0.0.1:1,%s", fake_address(0));
    for (size_t i = 0; i < sizeof reads / sizeof reads[0]; i++) {
        unsigned n;
        set_versions(ALL_NODES, false);
        replog_error err = read_all(i % 2 ? with_dead : fake.endpoints, reads[i].options, &n);
        expect_error(err, REPLOG_FAILED_PRECONDITION, REPLOG_OUTCOME_UNKNOWN, reads[i].feature);
        assert_int_equal(n, 0);
        set_versions(3, false);
        assert_int_equal(read_all(fake.endpoints, reads[i].options, &n).status, REPLOG_NOT_FOUND);
        assert_int_equal(n, 900);
    }
}

static void each_call_of_a_read_is_checked(void **state) {
    (void)state;
    const replog_read_options prefix = {.key_prefix = "k", .key_prefix_bytes = 1};
    unsigned n;
    set_versions(3, false);
    fake.break_after = 300;
    assert_int_equal(read_all(fake.endpoints, (replog_read_options){0}, &n).status,
                     REPLOG_NOT_FOUND);
    assert_int_equal(n, 900);
    assert_int_equal(fake.reads, 4); /* without a filter, any member continues */
    assert_int_equal(read_all(fake.endpoints, prefix, &n).status, REPLOG_NOT_FOUND);
    assert_int_equal(n, 900);
    assert_in_range(fake.reads - 4, 10, 12); /* two old members between the calls of the new one */
}

/* Members of all versions send no reply then. */
static void a_filtered_read_after_the_last_record_is_empty(void **state) {
    (void)state;
    const replog_read_options o = {.from_seq = 1002, .key_prefix = "k", .key_prefix_bytes = 1};
    unsigned n;
    assert_int_equal(read_all(fake.endpoints, o, &n).status, REPLOG_NOT_FOUND);
    assert_int_equal(n, 0);
}

/* Concurrent calls of a client can make it ask other members while it waits for the level. */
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
    client_level_found_locked(&c->lanes[0]);
    client_note_failure_locked(c, 1, REPLOG_UNAVAILABLE, REPLOG_CAUSE_NONE, "connection refused");
    bool is_replaced = strstr(client_delay_text_locked(c), "connection refused") != NULL;
    mutex_unlock(&c->mu);
    replog_client_close(c);
    assert_true(is_redirected);
    assert_true(is_kept);
    assert_true(is_replaced);
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(conditions_are_refused_until_the_upgrade_is_finished),
        cmocka_unit_test(a_session_name_is_refused_until_the_upgrade_is_finished),
        cmocka_unit_test_setup(conditions_wait_for_a_leader_that_has_older_members, reset_fake),
        cmocka_unit_test_setup(failures_of_other_endpoints_do_not_hide_older_members, reset_fake),
        cmocka_unit_test_setup(the_level_is_proved_once_and_only_for_conditions, reset_fake),
        cmocka_unit_test_setup(an_old_endpoint_does_not_hide_a_new_cluster, reset_fake),
        cmocka_unit_test_setup(filters_are_only_read_from_members_that_know_them, reset_fake),
        cmocka_unit_test_setup(each_call_of_a_read_is_checked, reset_fake),
        cmocka_unit_test_setup(a_filtered_read_after_the_last_record_is_empty, reset_fake),
    };
    if (argc > 1) cmocka_set_test_filter(argv[1]);
    fake_finish(cmocka_run_group_tests(tests, before_all, NULL));
}
