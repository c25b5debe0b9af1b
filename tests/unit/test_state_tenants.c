/* Tests how the session table shares its limits among the owners of sessions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "base/clock.h"
#include "state/tables/session.h"

enum { LIMIT = 32, SHARE = LIMIT / SESSION_SHARES, MEAN_RESULTS = 32 };
enum { NOBODY, ANN, BOB, EVE, N_OWNERS };
static const struct session_owner owners[N_OWNERS] = {{0, 0}, {1, 3}, {1, 2}, {2, 0}};
static const uint64_t ALL_IN_USE = 0; /* as an idle_seq */

static struct session_table *t;
static uint64_t seq; /* of the last record */

static struct session_table *new_table(size_t limit) {
    struct session_table *table = session_table_new(limit);
    session_set_level(table, LEVEL_LOGS);
    return table;
}

static int start(void **state) {
    (void)state;
    t = new_table(LIMIT);
    seq = 0;
    return 0;
}

static int finish(void **state) {
    (void)state;
    session_table_free(t);
    return 0;
}

static void note(uint64_t session, void *victim) {
    assert_int_equal(*(uint64_t *)victim, 0);
    *(uint64_t *)victim = session;
}

/* Returns the session that was evicted since the last call, or 0. */
static uint64_t victim(void) {
    uint64_t session = 0;
    session_remove_ended(t, seq, note, &session);
    return session;
}

/* Opens n sessions, and returns the first one. */
static uint64_t open_sessions(int owner, unsigned n) {
    struct session_record record = {.change = SESSION_OPENS, .owner = owners[owner]};
    for (unsigned i = 0; i < n; i++) assert_int_equal(session_change(t, ++seq, &record), REPLOG_OK);
    return seq + 1 - n;
}

/* Returns the next append of a session, which acknowledges no result. */
static struct block_header next_append(uint64_t session) {
    struct session_info info;
    assert_true(session_find(t, session, &info));
    return (struct block_header){.first_seq = ++seq,
                                 .n_records = 1,
                                 .session = session,
                                 .session_seq = info.last_number + 1,
                                 .acked_below = 1};
}

static void append(uint64_t session, unsigned n) {
    for (unsigned i = 0; i < n; i++) {
        struct block_header h = next_append(session);
        assert_int_equal(session_append(t, &h, NULL), REPLOG_OK);
    }
}

static void a_tenant_with_its_share_evicts_its_own_sessions(void **state) {
    (void)state;
    uint64_t others = open_sessions(NOBODY, LIMIT - 2);
    open_sessions(BOB, 2);
    uint64_t own = seq + 1;
    for (unsigned i = 0; i < SHARE; i++) {
        open_sessions(ANN, 1);
        assert_int_equal(victim(), others++);
    }
    assert_true(session_open_must_wait(t, owners[ANN], own - 1));
    assert_false(session_open_must_wait(t, owners[ANN], own));
    for (unsigned i = 0; i < 3 * LIMIT; i++) {
        open_sessions(ANN, 1);
        assert_int_equal(victim(), own++);
    }
    open_sessions(BOB, 1);
    assert_int_equal(victim(), others);
}

static void the_largest_tenant_makes_room_for_others(void **state) {
    (void)state;
    open_sessions(NOBODY, LIMIT - 2 * SHARE - 3);
    uint64_t bob = open_sessions(BOB, SHARE + 1), ann = open_sessions(ANN, SHARE + 2);
    append(ann, 1);
    assert_true(session_open_must_wait(t, owners[BOB], ALL_IN_USE));
    const uint64_t victims[] = {ann + 1, bob, ann + 2};
    for (unsigned i = 0; i < 3; i++) {
        int owner = i ? EVE : NOBODY;
        assert_false(session_open_must_wait(t, owners[owner], ALL_IN_USE));
        open_sessions(owner, 1);
        assert_int_equal(victim(), victims[i]);
    }
    /* Sessions in use are spared within a share, and if they have no owner. */
    assert_true(session_open_must_wait(t, owners[EVE], ALL_IN_USE));
    assert_true(session_open_must_wait(t, owners[NOBODY], ALL_IN_USE));
}

static void results_are_shared_like_sessions(void **state) {
    (void)state;
    uint64_t other = open_sessions(NOBODY, 2), bob = open_sessions(BOB, 1);
    uint64_t ann = open_sessions(ANN, 3);
    append(other, 1);
    uint64_t idle_seq = seq;
    append(ann, 1);
    append(ann + 1, 1);
    append(ann + 2, LIMIT * MEAN_RESULTS - 3);
    assert_int_equal(victim(), 0);
    assert_true(session_append_must_wait(t, ann, 1, idle_seq));
    append(ann, 1);
    assert_int_equal(victim(), ann + 1);
    assert_false(session_append_must_wait(t, other + 1, 1, ALL_IN_USE));
    assert_false(session_append_must_wait(t, bob, 1, ALL_IN_USE));
    append(bob, 1);
    assert_int_equal(victim(), ann + 2);
}

/* ---- Any sequence of records, with truncations and restarts */

enum { FEW = 9, MOST_RECORDS = 1200 };
static struct record {
    struct block_header header; /* of an append, unless `session` is 0 */
    struct session_record change;
} records[MOST_RECORDS + 1]; /* by seq */

static void fold(struct session_table *table, uint64_t at) {
    const struct record *r = &records[at];
    assert_int_equal(r->header.session ? session_append(table, &r->header, NULL)
                                       : session_change(table, at, &r->change),
                     REPLOG_OK);
}

/* Adds a record of a session that is open in `t`, or opens one in `open_every` records. */
static void add_record(uint64_t *rng, uint64_t open_every) {
    struct session_info info;
    uint64_t open[FEW], n = 0;
    for (uint64_t id = 1; id <= seq; id++)
        if (records[id].change.change == SESSION_OPENS && session_find(t, id, &info))
            open[n++] = id;
    struct record r = {0};
    if (n < FEW - 1 || rng_next(rng) % open_every == 0)
        r.change = (struct session_record){.change = SESSION_OPENS,
                                           .owner = owners[rng_next(rng) % N_OWNERS]};
    else if (rng_next(rng) % (4 * open_every) == 0)
        r.change =
            (struct session_record){.change = SESSION_CLOSES, .session = open[rng_next(rng) % n]};
    else
        r.header = next_append(open[rng_next(rng) % n]);
    if (!r.header.session) seq++;
    records[seq] = r;
    fold(t, seq);
}

/* Frees a table, and returns it as it is loaded from the store. */
static struct session_table *reload(struct session_table *table) {
    struct session_table *loaded = new_table(FEW);
    for (uint64_t id = 1; id <= seq; id++) {
        struct buffer value = {0};
        if (session_encode(table, id, &value))
            assert_int_equal(
                session_decode(loaded, id, (struct slice){value.data, value.size_bytes}, NULL),
                REPLOG_OK);
        buffer_free(&value);
    }
    session_table_free(table);
    return loaded;
}

static void assert_same_sessions(const struct session_table *applied) {
    struct session_info info;
    for (uint64_t id = 1; id <= seq; id++)
        assert_int_equal(session_find(t, id, &info), session_find(applied, id, &info));
}

static void run_both_tables(uint64_t rng, uint64_t open_every) {
    struct session_table *applied = new_table(FEW);
    uint64_t commit_seq = seq = 0;
    session_table_free(t);
    t = new_table(FEW);
    session_commit(t, 0);
    while (seq < MOST_RECORDS) {
        add_record(&rng, open_every);
        if (rng_next(&rng) % 32 == 0) session_truncate(t, seq = rng_between(&rng, commit_seq, seq));
        if (rng_next(&rng) % 8) continue;
        for (uint64_t upto = rng_between(&rng, commit_seq, seq); commit_seq < upto;) {
            fold(applied, ++commit_seq);
            session_remove_ended(applied, commit_seq, NULL, NULL);
        }
        session_commit(t, commit_seq);
        session_remove_ended(t, commit_seq, NULL, NULL);
        if (commit_seq == seq) assert_same_sessions(applied);
        if (rng_next(&rng) % 8) continue;
        applied = reload(applied);
        if (rng_next(&rng) % 2) continue;
        session_table_free(t);
        t = session_table_copy(applied);
        session_commit(t, commit_seq);
        for (uint64_t at = commit_seq + 1; at <= seq; at++) fold(t, at);
    }
    session_table_free(applied);
}

/* With few new sessions, the limit of results is reached, too. */
static void both_tables_evict_the_same_sessions_of_tenants(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= 40; seed++) run_both_tables(seed, seed % 2 ? 5 : 200);
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, finish)
    const struct CMUnitTest tests[] = {
        TEST(a_tenant_with_its_share_evicts_its_own_sessions),
        TEST(the_largest_tenant_makes_room_for_others),
        TEST(results_are_shared_like_sessions),
        TEST(both_tables_evict_the_same_sessions_of_tenants),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
