/* Tests the shares of callers, with a leader that answers appends in their order. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/call/shares.h"

enum { ALL_BYTES = 8 << 20, SIZE_BYTES = 100000, N_STREAMS = 120, QUEUE = 4096, TICK_MS = 15 };

/* A connection that always has a next append. */
static struct stream {
    struct share_waiter waiter; /* must be the first field */
    struct share *share;
    bool waits, is_granted;
    uint64_t n_sent;
} streams[N_STREAMS];
static struct shares all;
static struct share callers[2], *queue[QUEUE];
static size_t head, tail, longest;

static void resume(struct share_waiter *waiter) {
    struct stream *s = (struct stream *)(void *)waiter;
    s->waits = false;
    s->is_granted = true;
}

/* The first n_of_first streams belong to one caller, and all others to a second one. */
static void begin(size_t n_of_first) {
    shares_init(&all);
    callers[0] = callers[1] = (struct share){0};
    head = tail = 0;
    for (size_t i = 0; i < N_STREAMS; i++)
        streams[i] = (struct stream){.waiter.resume = resume, .share = &callers[i >= n_of_first]};
}

static void send_all(struct stream *s) {
    while (!s->waits && tail - head < (all.limit_bytes ? QUEUE : ALL_BYTES / SIZE_BYTES)) {
        s->waits = !s->is_granted && !shares_admit(&all, s->share, SIZE_BYTES);
        s->is_granted = false;
        if (s->waits) {
            shares_wait(&all, s->share, &s->waiter, SIZE_BYTES);
            continue;
        }
        shares_enter(&all, queue[tail++ % QUEUE] = s->share, SIZE_BYTES);
        s->n_sent++;
    }
}

/* The leader answers two appends in a millisecond. Only the last 5 s count. */
static void run(uint64_t lone_ms) {
    for (uint64_t ms = 1; ms <= 10000; ms++) {
        if (ms % TICK_MS == 0) shares_tick(&all, ms, ALL_BYTES, lone_ms);
        for (size_t i = 0; i < N_STREAMS; i++) {
            send_all(&streams[(i + ms) % N_STREAMS]);
            if (ms == 5000) streams[i].n_sent = longest = 0;
        }
        if (tail - head > longest) longest = tail - head;
        for (int i = 0; i < 2 && head < tail; i++)
            shares_leave(&all, queue[head++ % QUEUE], SIZE_BYTES);
    }
}

static void callers_get_equal_shares_of_a_short_queue(void **state) {
    (void)state;
    begin(1);
    run(0);
    assert_in_range(streams[0].n_sent, 4500, 5500);
    for (size_t i = 1; i < N_STREAMS; i++) assert_in_range(streams[i].n_sent, 35, 50);
    assert_in_range(longest, 6, 20);
}

static void long_links_and_a_lone_caller_get_a_long_queue(void **state) {
    (void)state;
    begin(N_STREAMS);
    run(0);
    assert_int_equal(all.limit_bytes, 0);
    begin(1);
    run(80);
    assert_true(longest >= ALL_BYTES / 4 * 3 / SIZE_BYTES);
}

static void an_unused_grant_lapses_and_a_forgotten_waiter_is_not_resumed(void **state) {
    (void)state;
    begin(N_STREAMS);
    for (size_t i = 0; i < 2; i++) {
        shares_enter(&all, &callers[i], 1);
        shares_leave(&all, &callers[i], 1);
    }
    shares_tick(&all, TICK_MS, ALL_BYTES, 0);
    assert_true(shares_admit(&all, &callers[0], ALL_BYTES));
    assert_false(shares_admit(&all, &callers[0], 1));
    for (size_t i = 0; i < 2; i++) shares_wait(&all, &callers[0], &streams[i].waiter, 1);
    assert_true(shares_admit(&all, &callers[1], 1));
    shares_forget(&all, &streams[0].waiter);
    assert_false(streams[1].is_granted);
    shares_tick(&all, 2ULL * TICK_MS, ALL_BYTES, 0);
    assert_true(!streams[0].is_granted && streams[1].is_granted);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(callers_get_equal_shares_of_a_short_queue),
        cmocka_unit_test(long_links_and_a_lone_caller_get_a_long_queue),
        cmocka_unit_test(an_unused_grant_lapses_and_a_forgotten_waiter_is_not_resumed)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
