/* Tests readers, scans and unary calls of the client library with a fake cluster. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "client_fake.h"

static replog_client *client;

static int before_all(void **state) {
    (void)state;
    return fake_start(10);
}

static int before_each(void **state) {
    (void)state;
    replog_client_options o = {.timeout_ms = 3000};
    fake_reset();
    return replog_client_open(fake.endpoints, &o, &client, NULL) ? -1 : 0;
}

static int after_each(void **state) {
    (void)state;
    replog_client_close(client);
    return 0;
}

static replog_reader *open_reader(replog_read_options o) {
    replog_reader *r = NULL;
    replog_error err;
    assert_int_equal(replog_reader_open(client, &o, &r, &err), REPLOG_OK);
    return r;
}

/* Reads to the end, and checks that every record arrives once with the right value. */
static void expect_range(replog_read_options o, uint64_t from, uint64_t to) {
    replog_reader *r = open_reader(o);
    replog_error err;
    replog_entry e;
    for (uint64_t seq = from; seq <= to; seq++) {
        char value[24];
        if (seq % 10 == 0 && !o.markers) continue;
        replog_status status = replog_reader_next(r, 0, &e, &err);
        if (status) fail_msg("seq %d: %s", (int)seq, err.text);
        assert_int_equal(e.seq, seq);
        assert_int_equal(e.term, 7);
        assert_int_equal(e.op, seq % 10 ? REPLOG_OP_PUT : REPLOG_OP_COMMIT);
        int n = sprintf(value, "v%d", (int)seq);
        assert_int_equal(e.value_bytes, n);
        assert_memory_equal(e.value, value, (size_t)n);
    }
    assert_int_equal(replog_reader_next(r, 0, &e, &err), REPLOG_NOT_FOUND);
    assert_int_equal(replog_reader_next(r, 0, &e, &err), REPLOG_NOT_FOUND);
    replog_reader_close(r);
}

static void test_ranges(void **state) {
    (void)state;
    expect_range((replog_read_options){0}, 1, 1000);
    expect_range((replog_read_options){.markers = true}, 1, 1000);
    expect_range((replog_read_options){.from_seq = 37, .to_seq = 59}, 37, 59);
    expect_range((replog_read_options){.from_seq = 40, .to_seq = 40}, 41, 40);
    expect_range((replog_read_options){.from_seq = 40, .to_seq = 40, .markers = true}, 40, 40);
    expect_range((replog_read_options){.only_endpoint = fake_address(2)}, 1, 1000);
}

/* Streams break all the time, and the reader continues at the same record. */
static void test_breaks(void **state) {
    (void)state;
    fake.break_after = 130;
    expect_range((replog_read_options){0}, 1, 1000);
    assert_true(fake.reads >= 7);
    expect_range((replog_read_options){.markers = true, .from_seq = 5}, 5, 1000);
    fake.break_after = 300;
    expect_range((replog_read_options){.only_endpoint = fake_address(1)}, 1, 1000);
}

static void test_follow(void **state) {
    (void)state;
    replog_reader *r = open_reader((replog_read_options){.follow = true, .from_seq = 991});
    replog_entry e;
    for (uint64_t seq = 991; seq < 1000; seq++) {
        assert_int_equal(replog_reader_next(r, 0, &e, NULL), REPLOG_OK);
        assert_int_equal(e.seq, seq);
    }
    replog_error err;
    uint64_t start = clock_mono_ms();
    assert_int_equal(replog_reader_next(r, 100, &e, &err), REPLOG_DEADLINE_EXCEEDED);
    assert_in_range(clock_mono_ms() - start, 95, 20000);
    assert_int_equal(replog_reader_next(r, 50, &e, &err), REPLOG_DEADLINE_EXCEEDED);
    replog_reader_close(r);
}

/* One node is isolated and returns UNAVAILABLE. The reader must continue with another node. */
static void test_follow_elsewhere(void **state) {
    (void)state;
    replog_entry e;
    fake.read_status = REPLOG_UNAVAILABLE;
    for (int i = 0; i < 3; i++) {
        replog_reader *r = open_reader((replog_read_options){.follow = true, .from_seq = 991});
        assert_int_equal(replog_reader_next(r, 0, &e, NULL), REPLOG_OK);
        assert_int_equal(e.seq, 991);
        replog_reader_close(r);
    }
}

/* DATA_LOSS is final only if every node has returned it, not if one node returns it repeatedly. */
static void test_damage_everywhere(void **state) {
    (void)state;
    replog_error err;
    replog_entry e;
    fake.read_status = REPLOG_DATA_LOSS;
    fake.other_read_status = REPLOG_UNAVAILABLE;
    replog_reader *r = open_reader((replog_read_options){.follow = true});
    for (int i = 0; i < 6; i++) {
        replog_status st = replog_reader_next(r, 100, &e, &err);
        assert_true(st == REPLOG_UNAVAILABLE || st == REPLOG_DEADLINE_EXCEEDED);
    }
    fake.other_read_status = REPLOG_DATA_LOSS;
    assert_int_equal(replog_reader_next(r, 60000, &e, &err), REPLOG_DATA_LOSS);
    replog_reader_close(r);
}

static void test_refused(void **state) {
    (void)state;
    replog_reader *r = NULL;
    replog_error err;
    replog_entry e;
    replog_read_options o = {.from_seq = 5, .to_seq = 4};
    assert_int_equal(replog_reader_open(client, &o, &r, &err), REPLOG_INVALID_ARGUMENT);
    o = (replog_read_options){.only_endpoint = "nowhere"};
    assert_int_equal(replog_reader_open(client, &o, &r, &err), REPLOG_INVALID_ARGUMENT);
    fake.read_status = REPLOG_OUT_OF_RANGE;
    r = open_reader((replog_read_options){.only_endpoint = fake_address(0)});
    for (int i = 0; i < 2; i++) {
        assert_int_equal(replog_reader_next(r, 0, &e, &err), REPLOG_OUT_OF_RANGE);
        assert_string_equal(err.text, "below the first seq, which is 12");
    }
    replog_reader_close(r);
    /* if only one node is damaged, another one has the records */
    fake.read_status = REPLOG_DATA_LOSS;
    for (int i = 0; i < 3; i++) expect_range((replog_read_options){.to_seq = 30}, 1, 30);
    r = open_reader((replog_read_options){.only_endpoint = fake_address(0)});
    assert_int_equal(replog_reader_next(r, 0, &e, &err), REPLOG_DATA_LOSS);
    replog_reader_close(r);
    r = open_reader((replog_read_options){.only_endpoint = "127.0.0.1:1"});
    assert_int_equal(replog_reader_next(r, 150, &e, &err), REPLOG_UNAVAILABLE);
    assert_non_null(strstr(err.text, "127.0.0.1:1"));
    replog_reader_close(r);
}

static void test_close_early(void **state) {
    (void)state;
    replog_entry e;
    for (int i = 0; i < 20; i++) {
        replog_reader *r = open_reader((replog_read_options){0});
        if (i % 2) assert_int_equal(replog_reader_next(r, 0, &e, NULL), REPLOG_OK);
        replog_reader_close(r);
    }
}

/* The reader has received much more than it has returned. A position within the first reply must
 * name its cluster: a restored one has other records there. */
static void a_consumer_stays_before_the_records_that_were_not_returned(void **state) {
    (void)state;
    for (uint64_t n = 1; n <= 16; n++) {
        replog_entry e;
        fake_reset();
        replog_reader *r = open_reader((replog_read_options){.consumer = "c"});
        for (uint64_t i = 0; i < n; i++) {
            assert_int_equal(replog_reader_next(r, 0, &e, NULL), REPLOG_OK);
            replog_reader_commit(r, e.seq + 1);
        }
        uint64_t next_seq = e.seq + 1;
        replog_reader_wake(r);
        assert_int_equal(replog_reader_next(r, 0, &e, NULL), REPLOG_CANCELLED);
        assert_int_equal(replog_reader_position(r).next_seq, next_seq);
        /* This record is returned, but never committed. */
        if (n % 2 == 0) assert_int_equal(replog_reader_next(r, 0, &e, NULL), REPLOG_OK);
        replog_reader_close(r);
        fake_lock();
        uint64_t committed_seq = fake.committed_seq, cluster_id = fake.committed_cluster;
        fake_unlock();
        assert_int_equal(committed_seq, next_seq);
        assert_int_equal(cluster_id, 77);
    }
}

static void a_position_does_not_pass_the_end_of_a_range(void **state) {
    (void)state;
    replog_entry e;
    fake.passes_to_seq = true;
    replog_reader *r = open_reader((replog_read_options){.consumer = "c", .to_seq = 3});
    while (replog_reader_next(r, 0, &e, NULL) == REPLOG_OK) replog_reader_commit(r, e.seq + 1);
    assert_int_equal(replog_reader_position(r).next_seq, 4);
    replog_reader_close(r);
    assert_int_equal(fake.committed_seq, 4);
}

/* Scans the keys of the fake cluster. Returns the status after the last one. */
static replog_status scan_keys(unsigned *n, uint64_t *as_of_seq, replog_error *err) {
    replog_scan *scan = NULL;
    replog_pair pair;
    replog_status status;
    assert_int_equal(replog_scan_open(client, NULL, &scan, err), REPLOG_OK);
    for (*n = 0; (status = replog_scan_next(scan, &pair, err)) == REPLOG_OK; ++*n) {
        char key[8];
        sprintf(key, "k%02u", *n);
        assert_int_equal(pair.key_bytes, 3);
        assert_memory_equal(pair.key, key, 3);
        assert_true(pair.value && pair.value_bytes == 0 && pair.seq == *n + 1);
    }
    assert_int_equal(replog_scan_next(scan, &pair, err), status); /* an end is final */
    *as_of_seq = replog_scan_as_of(scan);
    replog_scan_close(scan);
    return status;
}

static void test_scan(void **state) {
    (void)state;
    unsigned n;
    uint64_t as_of_seq;
    replog_error err;
    assert_int_equal(scan_keys(&n, &as_of_seq, &err), REPLOG_NOT_FOUND);
    assert_int_equal(n, 20);
    assert_in_range(as_of_seq, 100, 102);
    /* before the first reply, another member can take over */
    fake.read_status = REPLOG_UNAVAILABLE;
    for (int i = 0; i < 3; i++) {
        assert_int_equal(scan_keys(&n, &as_of_seq, &err), REPLOG_NOT_FOUND);
        assert_int_equal(n, 20);
        assert_in_range(as_of_seq, 101, 102);
    }
    fake.read_status = REPLOG_OK;
    fake.break_after = 1;
    assert_int_equal(scan_keys(&n, &as_of_seq, &err), REPLOG_UNAVAILABLE);
    assert_int_equal(n, 7);
    assert_non_null(strstr(err.text, "start again"));
}

static void test_scans_that_are_refused(void **state) {
    (void)state;
    replog_scan *scan = NULL;
    replog_pair pair;
    replog_error err;
    replog_scan_options o = {
        .from_key = "b", .from_key_bytes = 1, .to_key = "a", .to_key_bytes = 1};
    assert_int_equal(replog_scan_open(client, &o, &scan, &err), REPLOG_INVALID_ARGUMENT);
    fake.read_status = fake.other_read_status = REPLOG_UNAVAILABLE;
    o = (replog_scan_options){.timeout_ms = 1500};
    assert_int_equal(replog_scan_open(client, &o, &scan, &err), REPLOG_OK);
    assert_int_equal(replog_scan_next(scan, &pair, &err), REPLOG_UNAVAILABLE);
    assert_non_null(strstr(err.text, "broken"));
    fake.read_status = fake.other_read_status = REPLOG_OK;
    replog_status status = REPLOG_UNAVAILABLE; /* it can be called again */
    for (int i = 0; i < 100 && status; i++) status = replog_scan_next(scan, &pair, &err);
    assert_int_equal(status, REPLOG_OK);
    replog_scan_close(scan);
}

static void test_unary(void **state) {
    (void)state;
    replog_error err;
    replog_cluster_status s;
    fake.unavailable = 5; /* calls succeed after five refusals */
    fake.leader = 1;
    assert_int_equal(replog_get_status(client, 0, &s, &err), REPLOG_OK);
    assert_int_equal(s.leader, 2);
    assert_int_equal(s.n_members, 3);
    assert_string_equal(s.members[2].address, fake_address(2));
    assert_int_equal(s.members[2].chain, 0x0123456789abcdefull);
    assert_int_equal(s.n_held_by, 1);
    assert_int_equal(s.held_by[0].id, 3);
    replog_truncate_result t;
    assert_int_equal(replog_truncate(client, 5, 0, &t, &err), REPLOG_OK);
    assert_int_equal(t.first_seq, 3);
    assert_int_equal(t.n_held_by, 0);
    void *value = NULL;
    size_t value_bytes;
    uint64_t seq;
    assert_int_equal(replog_get(client, "k", 1, false, 0, &value, &value_bytes, &seq, &err),
                     REPLOG_OK);
    assert_int_equal(value_bytes, 5);
    assert_memory_equal(value, "found", 5);
    assert_int_equal(seq, 9);
    free(value);
    assert_int_equal(replog_get(client, "", 0, false, 0, &value, &value_bytes, &seq, &err),
                     REPLOG_INVALID_ARGUMENT);
    /* the fake does not implement it: UNIMPLEMENTED must not be retried */
    assert_int_equal(replog_checkpoint(client, 0, &seq, &seq, &err), REPLOG_UNIMPLEMENTED);
}

static void test_unary_deadline(void **state) {
    (void)state;
    replog_error err;
    replog_truncate_result t;
    fake.leader = -1;
    uint64_t start = clock_mono_ms();
    assert_int_equal(replog_truncate(client, 5, 500, &t, &err), REPLOG_UNAVAILABLE);
    assert_non_null(strstr(err.text, "not the leader"));
    assert_in_range(clock_mono_ms() - start, 495, 20000);
    fake.silent = true;
    assert_int_equal(replog_truncate(client, 5, 500, &t, &err), REPLOG_DEADLINE_EXCEEDED);
}

struct thread {
    replog_client *client;
    replog_status status;
};

static void *get_in_thread(void *arg) {
    struct thread *t = arg;
    void *value;
    size_t n;
    t->status = replog_get(t->client, "k", 1, false, 20000, &value, &n, NULL, NULL);
    return NULL;
}

static void test_close_in_flight(void **state) {
    (void)state;
    pthread_t id;
    fake.silent = true;
    replog_client *c = NULL;
    assert_int_equal(replog_client_open(fake.endpoints, NULL, &c, NULL), REPLOG_OK);
    struct thread thread = {.client = c};
    pthread_create(&id, NULL, get_in_thread, &thread);
    fake_pause_ms(100);
    uint64_t start = clock_mono_ms();
    replog_client_close(c);
    assert_true(clock_mono_ms() - start < 10000);
    pthread_join(id, NULL);
    assert_int_equal(thread.status, REPLOG_CANCELLED);
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_ranges, before_each, after_each),
        cmocka_unit_test_setup_teardown(test_breaks, before_each, after_each),
        cmocka_unit_test_setup_teardown(test_follow, before_each, after_each),
        cmocka_unit_test_setup_teardown(test_follow_elsewhere, before_each, after_each),
        cmocka_unit_test_setup_teardown(test_damage_everywhere, before_each, after_each),
        cmocka_unit_test_setup_teardown(test_refused, before_each, after_each),
        cmocka_unit_test_setup_teardown(test_close_early, before_each, after_each),
        cmocka_unit_test_setup_teardown(a_consumer_stays_before_the_records_that_were_not_returned,
                                        before_each, after_each),
        cmocka_unit_test_setup_teardown(a_position_does_not_pass_the_end_of_a_range, before_each,
                                        after_each),
        cmocka_unit_test_setup_teardown(test_scan, before_each, after_each),
        cmocka_unit_test_setup_teardown(test_scans_that_are_refused, before_each, after_each),
        cmocka_unit_test_setup_teardown(test_unary, before_each, after_each),
        cmocka_unit_test_setup_teardown(test_unary_deadline, before_each, after_each),
        cmocka_unit_test_setup_teardown(test_close_in_flight, before_each, after_each),
    };
    if (argc > 1) cmocka_set_test_filter(argv[1]);
    fake_finish(cmocka_run_group_tests(tests, before_all, NULL));
}
