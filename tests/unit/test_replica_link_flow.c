/* Tests the limit of bytes in flight on a model of a link that the leader keeps full. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "core/common/link_flow.h"

enum { MOST_BYTES = 64 << 20, ROUNDS = 40 };

struct link {
    uint64_t bytes_a_ms, round_trip_ms;
    struct link_flow flow;
    uint64_t now_ms, round;
};

/* Sends `bytes` and a round. Returns the time until the answer. */
static uint64_t exchange(struct link *l, uint64_t bytes) {
    uint64_t took_ms = bytes / l->bytes_a_ms;
    if (took_ms < l->round_trip_ms) took_ms = l->round_trip_ms;
    l->round++;
    link_flow_sent(&l->flow, l->round, bytes, l->now_ms);
    link_flow_asked(&l->flow, l->round, bytes, l->now_ms);
    l->now_ms += took_ms;
    link_flow_answered(&l->flow, l->round, l->round, MOST_BYTES, l->now_ms);
    return took_ms;
}

static struct link link_of(uint64_t mbit, uint64_t round_trip_ms) {
    struct link l = {.bytes_a_ms = 125 * mbit, .round_trip_ms = round_trip_ms};
    link_flow_start(&l.flow);
    (void)exchange(&l, 0);
    return l;
}

static void check_settles(struct link *l) {
    for (int i = 0; i < 2 * ROUNDS; i++) {
        uint64_t bytes = link_flow_window(&l->flow, l->now_ms), took_ms = exchange(l, bytes);
        if (i < ROUNDS) continue;
        assert_true(bytes >= l->bytes_a_ms * l->round_trip_ms); /* the link is full */
        assert_true(took_ms <= l->round_trip_ms + 250);
    }
}

static void links_stay_full_with_short_queues(void **state) {
    (void)state;
    static const uint64_t mbit[] = {2, 10, 100, 1000}, round_trip_ms[] = {1, 20, 200};
    for (size_t i = 0; i < sizeof mbit / sizeof *mbit; i++) {
        for (size_t k = 0; k < sizeof round_trip_ms / sizeof *round_trip_ms; k++) {
            struct link l = link_of(mbit[i], round_trip_ms[k]);
            check_settles(&l);
        }
    }
}

static void the_limit_follows_a_link_that_changes(void **state) {
    (void)state;
    struct link l = link_of(1000, 2);
    check_settles(&l);
    l.bytes_a_ms /= 100;
    check_settles(&l);
    l.bytes_a_ms *= 10;
    l.round_trip_ms = 300;
    check_settles(&l);
}

static void an_overdue_answer_closes_the_window(void **state) {
    (void)state;
    struct link l = link_of(1000, 20);
    check_settles(&l);
    uint64_t bytes = link_flow_window(&l.flow, l.now_ms);
    link_flow_asked(&l.flow, l.round + 1, bytes, l.now_ms);
    assert_int_equal(link_flow_window(&l.flow, l.now_ms + 100), bytes);
    assert_true(link_flow_window(&l.flow, l.now_ms + 300) < bytes / 100);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(links_stay_full_with_short_queues),
                                       cmocka_unit_test(the_limit_follows_a_link_that_changes),
                                       cmocka_unit_test(an_overdue_answer_closes_the_window)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
