/* Tests the budget for the requests of the Kafka port, with seeded crowds of clients. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "server/kafka/connections/budget.h"

enum { MIB = 1 << 20, CLIENTS = 60, SEEDS = 30, START_MS = 1000000 };

struct client {
    struct budget_share share; /* must be the first field */
    bool waits;
    unsigned n_done;
};

static void resume(struct budget_share *share) {
    struct client *c = (struct client *)(void *)share;
    assert_true(c->waits);
    c->waits = false;
}

static void begin(struct budget *b, struct client *c, size_t whole_bytes, uint64_t now_ms) {
    c->share.resume = resume;
    budget_begin(b, &c->share, whole_bytes, now_ms);
}

/* Sends up to size_bytes, as far as the budget allows. */
static void send_up_to(struct client *c, size_t size_bytes, uint64_t now_ms) {
    size_t end_bytes = min_u64(c->share.size_bytes + size_bytes, c->share.whole_bytes);
    while (!c->waits && c->share.size_bytes < end_bytes) {
        size_t allowed_bytes = budget_allowance(&c->share, now_ms);
        c->waits = allowed_bytes == 0;
        if (!c->waits)
            budget_add(&c->share, min_u64(allowed_bytes, end_bytes - c->share.size_bytes), now_ms);
    }
}

/* Each client sends one request after the other, and sometimes gives one up. */
static void run_crowd(unsigned seed) {
    static const size_t sizes[] = {BUDGET_FREE_BYTES + 1, MIB,
                                   BUDGET_ORDINARY_BYTES, BUDGET_ORDINARY_BYTES + 1,
                                   (size_t)24 * MIB,      BUDGET_LARGEST_BYTES};
    struct client all[CLIENTS] = {0};
    struct budget b;
    budget_init(&b);
    for (unsigned step = 0; step < 200000; step++) {
        size_t i = (size_t)rand_r(&seed) % CLIENTS;
        struct client *c = &all[i];
        if (!c->share.account) begin(&b, c, sizes[i % 6], START_MS);
        bool is_complete = c->share.size_bytes == c->share.whole_bytes;
        if (is_complete || rand_r(&seed) % 5000 == 0) {
            budget_end(&c->share);
            c->waits = false;
            c->n_done += is_complete;
        } else {
            send_up_to(c, 1 + (size_t)rand_r(&seed) % ((size_t)8 * MIB), START_MS);
        }
        assert_in_range(budget_used_bytes(&b), 0,
                        BUDGET_BYTES + 2 * BUDGET_STEP_BYTES + CLIENTS * BUDGET_FREE_BYTES);
    }
    for (struct client *c = all; c < all + CLIENTS; c++) {
        assert_true(c->n_done > 0);
        budget_end(&c->share);
        c->waits = false;
    }
    assert_int_equal(budget_used_bytes(&b), 0);
}

static void every_client_completes_within_the_bound(void **state) {
    (void)state;
    for (unsigned seed = 1; seed <= SEEDS; seed++) run_crowd(seed);
}

static void the_oldest_and_the_newest_alternate(void **state) {
    (void)state;
    struct client all[6] = {0}, ordinary = {0};
    struct budget b;
    budget_init(&b);
    for (size_t i = 0; i < 6; i++) {
        begin(&b, &all[i], BUDGET_LARGEST_BYTES, START_MS);
        send_up_to(&all[i], i ? BUDGET_LARGEST_BYTES : 80 * MIB, START_MS);
    }
    begin(&b, &ordinary, BUDGET_ORDINARY_BYTES, START_MS);
    send_up_to(&ordinary, BUDGET_ORDINARY_BYTES, START_MS);
    assert_false(ordinary.waits);
    static const size_t order[] = {1, 2, 5, 3, 4};
    for (size_t i = 0; i < 5; i++) {
        for (size_t k = i; k < 5; k++) assert_int_equal(all[order[k]].waits, k > i);
        budget_end(&all[order[i]].share);
    }
}

/* Returns the time after which a client with that rate is too slow; 0: it completes. */
static uint64_t late_after_ms(size_t bytes_per_ms, bool others_wait) {
    struct client slow = {0}, other = {0};
    struct budget b;
    budget_init(&b);
    begin(&b, &slow, BUDGET_LARGEST_BYTES, START_MS);
    send_up_to(&slow, (size_t)95 * MIB, START_MS);
    begin(&b, &other, BUDGET_LARGEST_BYTES, START_MS);
    send_up_to(&other, others_wait ? MIB : 1, START_MS);
    assert_int_equal(other.waits, others_wait);
    for (uint64_t ms = 1; slow.share.size_bytes < BUDGET_LARGEST_BYTES; ms++) {
        send_up_to(&slow, bytes_per_ms, START_MS + ms);
        assert_int_not_equal(budget_check_pace(&other.share, START_MS + ms), 0);
        if (budget_check_pace(&slow.share, START_MS + ms) == 0) return ms;
    }
    return 0;
}

static void a_slow_client_is_late_only_while_others_wait(void **state) {
    (void)state;
    assert_in_range(late_after_ms(0, true), 2000, 2001);
    assert_in_range(late_after_ms(500, true), 2000, 2500);
    assert_int_equal(late_after_ms(500, false), 0);
    assert_int_equal(late_after_ms(6000, true), 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_client_completes_within_the_bound),
        cmocka_unit_test(the_oldest_and_the_newest_alternate),
        cmocka_unit_test(a_slow_client_is_late_only_while_others_wait)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
