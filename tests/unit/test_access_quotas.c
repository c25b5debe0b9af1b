/* Tests the entries, the precedence and the buckets of quotas against plain models. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "access/quota.h"
#include "base/clock.h"

#define PICK(rng, items) (items)[rng_between(rng, 0, sizeof(items) / sizeof *(items)-1)]

enum { SEEDS = 300, MOST_QUOTAS = 24, STEPS = 400 };
static const char *const NAMES[] = {"a", "ab", "b", "\1", "a\2b", "CN=a", "<default>"};

static struct quota_part draw_part(uint64_t *rng, enum quota_match least) {
    const enum quota_match match = (enum quota_match)min_u64(rng_between(rng, least, 4), 2);
    return (struct quota_part){match, match == QUOTA_NAMED ? slice_of_text(PICK(rng, NAMES))
                                                           : (struct slice){0}};
}

static struct quota draw_quota(uint64_t *rng) {
    struct quota q = {.user = draw_part(rng, QUOTA_ABSENT)};
    q.client = draw_part(rng, q.user.match ? QUOTA_ABSENT : QUOTA_DEFAULT);
    q.kind = (enum quota_kind)rng_between(rng, 0, 1);
    q.rate = rng_between(rng, 1, 1ULL << 63);
    q.is_applied = rng_between(rng, 0, 1);
    return q;
}

static bool is_same_part(struct quota_part a, struct quota_part b) {
    return a.match == b.match && slice_compare(a.name, b.name) == 0;
}

static bool has_same_key(const struct quota *a, const struct quota *b) {
    return is_same_part(a->user, b->user) && is_same_part(a->client, b->client) &&
           a->kind == b->kind;
}

static void entries_round_trip_and_their_keys_are_distinct(void **state) {
    char longest[QUOTA_MAX_NAME_BYTES + 1] = {0};
    memset(longest, 'n', QUOTA_MAX_NAME_BYTES);
    (void)state;
    for (uint64_t seed = 1; seed <= 30ULL * SEEDS; seed++) {
        uint64_t rng = seed;
        uint8_t key[QUOTA_KEY_BYTES], other_key[QUOTA_KEY_BYTES];
        struct quota q = draw_quota(&rng), other = draw_quota(&rng), got;
        struct buffer value = {0};
        if (seed == 1) q.user = q.client = (struct quota_part){QUOTA_NAMED, slice_of_text(longest)};
        quota_encode(&q, &value);
        struct right entry = {.key = quota_key(&q, key), .value = {value.data, value.size_bytes}};
        assert_true(quota_decode(&entry, &got) && has_same_key(&q, &got));
        assert_true(got.rate == q.rate && got.is_applied == q.is_applied);
        assert_int_equal(slice_compare(entry.key, quota_key(&other, other_key)) == 0,
                         has_same_key(&q, &other));
        while (--entry.key.size_bytes) assert_false(quota_decode(&entry, &got));
        buffer_free(&value);
    }
}

static int compare_keys(const void *a, const void *b) {
    uint8_t keys[2][QUOTA_KEY_BYTES];
    return slice_compare(quota_key(a, keys[0]), quota_key(b, keys[1]));
}

static struct rights *table_of(struct quota *all, size_t n) {
    struct rights *t = rights_new(n);
    qsort(all, n, sizeof *all, compare_keys);
    for (size_t i = 0; i < n; i++) {
        uint8_t key[QUOTA_KEY_BYTES];
        struct buffer value = {0};
        quota_encode(&all[i], &value);
        const struct right entry = {.key = quota_key(&all[i], key),
                                    .value = {value.data, value.size_bytes}};
        if (i == 0 || !has_same_key(&all[i - 1], &all[i])) assert_true(rights_add(t, &entry));
        buffer_free(&value);
    }
    return t;
}

/* The list in Kafka's manual. At each place, a caller's name precedes its subject. */
static struct quota_limit model(const struct quota *all, size_t n, struct principal user,
                                struct slice client, enum quota_kind kind) {
    static const struct {
        enum quota_match user, client;
        enum quota_scope scope;
    } order[] = {{QUOTA_NAMED, QUOTA_NAMED, QUOTA_OF_PAIR},
                 {QUOTA_NAMED, QUOTA_DEFAULT, QUOTA_OF_PAIR},
                 {QUOTA_NAMED, QUOTA_ABSENT, QUOTA_OF_USER},
                 {QUOTA_DEFAULT, QUOTA_NAMED, QUOTA_OF_PAIR},
                 {QUOTA_DEFAULT, QUOTA_DEFAULT, QUOTA_OF_PAIR},
                 {QUOTA_DEFAULT, QUOTA_ABSENT, QUOTA_OF_USER},
                 {QUOTA_ABSENT, QUOTA_NAMED, QUOTA_OF_CLIENT},
                 {QUOTA_ABSENT, QUOTA_DEFAULT, QUOTA_OF_CLIENT}};
    const char *const names[] = {user.name, user.subject, user.java_subject};
    for (size_t i = 0; i < sizeof order / sizeof *order; i++)
        for (size_t m = 0; m < 3; m++)
            for (const struct quota *q = all; q < all + n; q++)
                if (q->kind == kind && q->user.match == order[i].user &&
                    q->client.match == order[i].client &&
                    (q->user.match != QUOTA_NAMED || slice_is(q->user.name, names[m])) &&
                    (q->client.match != QUOTA_NAMED || slice_compare(q->client.name, client) == 0))
                    return (struct quota_limit){q->rate, order[i].scope};
    return (struct quota_limit){0};
}

static void the_precedence_is_that_of_kafka(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        uint64_t rng = seed;
        struct quota all[MOST_QUOTAS];
        const size_t n = rng_between(&rng, 0, MOST_QUOTAS);
        for (size_t i = 0; i < n; i++) all[i] = draw_quota(&rng);
        struct rights *t = table_of(all, n);
        for (int i = 0; i < STEPS; i++) {
            struct principal user = {PICK(&rng, NAMES), "", "", ""};
            if (i % 3 == 0) user.subject = PICK(&rng, NAMES);
            if (i % 6 == 0) user.java_subject = PICK(&rng, NAMES);
            const struct slice client = slice_of_text(i % 5 ? PICK(&rng, NAMES) : "");
            const enum quota_kind kind = (enum quota_kind)rng_between(&rng, 0, 1);
            const struct quota_limit got = quota_find(t, user, client, kind),
                                     wanted = model(all, n, user, client, kind);
            if (got.rate != wanted.rate || got.scope != wanted.scope)
                fail_msg("seed %llu, step %d", (unsigned long long)seed, i);
        }
        rights_unref(t);
    }
}

/* Each size is charged at its turn. So in any span, only the last one exceeds the allowance. A
 * caller that never pauses gets its whole rate. */
static void a_bucket_keeps_to_its_rate_and_burst(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        uint64_t rng = seed, now_ns = rng_between(&rng, 0, 1ULL << 50), at_ns[STEPS];
        const uint64_t rate = rng_between(&rng, 1, 1ULL << rng_between(&rng, 1, 34));
        const bool pauses = seed % 2;
        const double per_ns = (double)rate / 1e9, rounding = STEPS * per_ns + 0.01;
        double before[STEPS + 1] = {0}; /* the bytes before each step */
        struct quota_bucket b = {0};
        for (int i = 0; i < STEPS; i++) {
            if (pauses) now_ns += rng_between(&rng, 0, 1ULL << rng_between(&rng, 0, 33));
            at_ns[i] = now_ns = quota_next_ns(&b, rate, now_ns);
            const uint64_t size_bytes = rng_between(&rng, 0, 2 * rate >> rng_between(&rng, 0, 12));
            assert_true(quota_charge(&b, rate, size_bytes, now_ns) >= now_ns);
            before[i + 1] = before[i] + (double)size_bytes;
            for (int first = 0; first < i; first++)
                if (before[i] - before[first] >
                    per_ns * ((double)(now_ns - at_ns[first]) + QUOTA_BURST_MS * 1e6) + rounding)
                    fail_msg("seed %llu, steps %d to %d", (unsigned long long)seed, first, i);
        }
        assert_true(pauses || before[STEPS - 1] + rounding >= per_ns * (double)(now_ns - at_ns[0]));
    }
}

static void a_debt_is_bounded_and_follows_the_rate(void **state) {
    const uint64_t s = 1000000000, now_ns = 100 * s;
    struct quota_bucket b = {0};
    (void)state;
    assert_int_equal(quota_charge(&b, 1000, 8000 + QUOTA_BURST_MS, now_ns), now_ns + 8 * s);
    assert_int_equal(quota_next_ns(&b, 4000, now_ns), now_ns + 2 * s);
    assert_int_equal(quota_charge(&b, 1, UINT64_MAX, now_ns),
                     now_ns + QUOTA_MOST_DEBT_MS * (s / 1000));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(entries_round_trip_and_their_keys_are_distinct),
        cmocka_unit_test(the_precedence_is_that_of_kafka),
        cmocka_unit_test(a_bucket_keeps_to_its_rate_and_burst),
        cmocka_unit_test(a_debt_is_bounded_and_follows_the_rate)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
