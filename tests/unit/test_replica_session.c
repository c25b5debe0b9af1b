/* Tests the session table: which appends are admitted, repeated or refused, the effect of a
 * truncated tail, and what the store keeps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "state/tables/session.h"

static const struct session_owner nobody, ann = {1, 2}, bob = {1, 3};

static void open_session(struct session_table *t, uint64_t seq) {
    struct session_record record = {.change = SESSION_OPENS};
    assert_int_equal(session_change(t, seq, &record), REPLOG_OK);
}

static void append(struct session_table *t, uint64_t session, uint64_t number, uint64_t first,
                   uint32_t count, uint64_t acked_below) {
    struct block_header h = {.first_seq = first,
                             .n_records = count,
                             .term = 3,
                             .session = session,
                             .session_seq = number,
                             .acked_below = acked_below};
    assert_int_equal(session_append(t, &h, NULL), REPLOG_OK);
}

static enum session_verdict check(struct session_table *t, uint64_t session, uint64_t number,
                                  struct session_answer *answer) {
    struct session_answer unused;
    uint64_t expected;
    return session_check(t, session, number, 0, answer ? answer : &unused, &expected);
}

static void only_the_next_number_is_admitted(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0);
    assert_int_equal(check(t, 5, 1, NULL), SESSION_UNKNOWN);
    open_session(t, 5);
    assert_int_equal(check(t, 5, 1, NULL), SESSION_ADMIT);
    assert_int_equal(check(t, 5, 2, NULL), SESSION_GAP);
    assert_int_equal(check(t, 5, 0, NULL), SESSION_GAP);
    append(t, 5, 1, 6, 3, 1);
    struct session_answer answer;
    assert_int_equal(check(t, 5, 1, &answer), SESSION_REPEAT);
    assert_int_equal(answer.first_seq, 6);
    assert_int_equal(answer.last_seq, 8);
    assert_int_equal(answer.term, 3);
    assert_int_equal(check(t, 5, 2, NULL), SESSION_ADMIT);
    session_table_free(t);
}

static void acknowledged_answers_are_forgotten(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0);
    open_session(t, 1);
    for (uint64_t i = 1; i <= 10; i++) append(t, 1, i, 1 + i, 1, 1);
    append(t, 1, 11, 12, 1, 8);
    assert_int_equal(check(t, 1, 7, NULL), SESSION_GONE);
    assert_int_equal(check(t, 1, 8, NULL), SESSION_REPEAT);
    assert_int_equal(check(t, 1, 12, NULL), SESSION_ADMIT);
    session_table_free(t);
}

static void the_window_is_bounded(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0);
    open_session(t, 1);
    for (uint64_t i = 1; i <= SESSION_WINDOW; i++) append(t, 1, i, 1 + i, 1, 1);
    struct session_answer answer;
    uint64_t expected;
    assert_int_equal(session_check(t, 1, SESSION_WINDOW + 1, 1, &answer, &expected), SESSION_FULL);
    assert_int_equal(session_check(t, 1, SESSION_WINDOW + 1, 2, &answer, &expected), SESSION_ADMIT);
    session_table_free(t);
}

static void a_cut_undoes_what_it_drops(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0);
    open_session(t, 1);
    append(t, 1, 1, 2, 1, 1);
    append(t, 1, 2, 3, 4, 1);
    open_session(t, 7);
    append(t, 1, 3, 8, 1, 1);
    session_truncate(t, 6);
    assert_int_equal(check(t, 7, 1, NULL), SESSION_UNKNOWN);
    assert_int_equal(check(t, 1, 3, NULL), SESSION_ADMIT);
    assert_int_equal(check(t, 1, 2, NULL), SESSION_REPEAT);
    session_truncate(t, 2);
    assert_int_equal(check(t, 1, 2, NULL), SESSION_ADMIT);
    session_table_free(t);
}

static void a_cut_restores_what_was_acknowledged_too_early(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0);
    session_commit(t, 3);
    open_session(t, 1);
    for (uint64_t i = 1; i <= 5; i++) append(t, 1, i, 1 + i, 1, i);
    assert_int_equal(check(t, 1, 1, NULL), SESSION_GONE);
    session_truncate(t, 4);
    assert_int_equal(check(t, 1, 3, NULL), SESSION_REPEAT);
    assert_int_equal(check(t, 1, 4, NULL), SESSION_ADMIT);
    assert_int_equal(check(t, 1, 6, NULL), SESSION_GAP);
    session_commit(t, 4);
    append(t, 1, 4, 5, 1, 4);
    assert_int_equal(check(t, 1, 3, NULL), SESSION_GONE);
    session_table_free(t);
}

static void replay_of_known_blocks_changes_nothing(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0);
    open_session(t, 1);
    append(t, 1, 1, 2, 1, 1);
    open_session(t, 1);
    append(t, 1, 1, 2, 1, 1);
    assert_int_equal(check(t, 1, 2, NULL), SESSION_ADMIT);
    assert_int_equal(session_table_count(t), 1);
    session_table_free(t);
}

static void count_evicted(uint64_t session, void *user) {
    *(uint64_t *)user += session;
}

static void the_longest_unused_is_evicted(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0);
    for (uint64_t i = 1; i <= SESSION_MAX; i++) open_session(t, i);
    append(t, 1, 1, SESSION_MAX + 1, 1, 1);
    assert_false(session_open_must_wait(t, nobody, 0)); /* not below level 3 */
    open_session(t, SESSION_MAX + 2);
    uint64_t gone = 0;
    session_remove_ended(t, SESSION_MAX + 2, count_evicted, &gone);
    assert_int_equal(gone, 2);
    assert_int_equal(session_table_count(t), SESSION_MAX);
    assert_int_equal(check(t, 1, 2, NULL), SESSION_ADMIT);
    session_table_free(t);
}

/* An uncommitted session may still be truncated, and must not evict another one (simulator seed
 * 2300001123). */
static void only_what_is_committed_counts(void **state) {
    (void)state;
    struct session_table *t = session_table_new(2);
    uint64_t gone = 0;
    for (uint64_t i = 1; i <= 3; i++) open_session(t, i);
    session_remove_ended(t, 2, count_evicted, &gone);
    assert_int_equal(gone, 0);
    session_truncate(t, 2);
    assert_int_equal(session_table_count(t), 2);
    append(t, 1, 1, 3, 1, 1);
    open_session(t, 4);
    session_remove_ended(t, 3, count_evicted, &gone);
    assert_int_equal(gone, 0);
    assert_int_equal(check(t, 2, 1, NULL), SESSION_UNKNOWN);
    session_remove_ended(t, 4, count_evicted, &gone);
    assert_int_equal(gone, 2);
    session_table_free(t);
}

static struct session_table *full_table(void) {
    struct session_table *t = session_table_new(0);
    session_set_level(t, LEVEL_PROOFS);
    for (uint64_t i = 1; i <= SESSION_MAX_LARGE; i++) open_session(t, i);
    return t;
}

/* Returns the table after a restart. */
static struct session_table *reload(const struct session_table *t, uint64_t end_seq) {
    struct session_table *loaded = session_table_new(0);
    for (uint64_t id = 1; id <= end_seq; id++) {
        struct buffer value = {0};
        replog_error err = {.text = ""};
        if (session_encode(t, id, &value))
            assert_int_equal(
                session_decode(loaded, id, (struct slice){value.data, value.size_bytes}, &err),
                REPLOG_OK);
        buffer_free(&value);
    }
    return loaded;
}

static void level_3_keeps_many_sessions_in_the_order_of_use(void **state) {
    (void)state;
    struct session_table *t = full_table();
    uint64_t seq = SESSION_MAX_LARGE, gone = 0;
    for (uint64_t id = SESSION_MAX_LARGE; id > 0; id--) append(t, id, 1, ++seq, 1, 1);
    assert_true(session_open_must_wait(t, nobody, SESSION_MAX_LARGE));
    assert_false(session_open_must_wait(t, nobody, SESSION_MAX_LARGE + 1));
    assert_int_equal(session_guess_idle_seq(t), SESSION_MAX_LARGE + SESSION_MAX_LARGE / 16);
    struct session_table *loaded = reload(t, SESSION_MAX_LARGE);
    session_set_level(loaded, LEVEL_PROOFS);
    for (uint64_t id = SESSION_MAX_LARGE; id > SESSION_MAX_LARGE - 1000; id--, gone = 0) {
        open_session(loaded, ++seq);
        session_remove_ended(loaded, seq, count_evicted, &gone);
        assert_int_equal(gone, id);
    }
    assert_int_equal(session_table_count(loaded), SESSION_MAX_LARGE);
    session_table_free(t);
    session_table_free(loaded);
}

static void a_result_beyond_the_limit_evicts_a_session_with_results(void **state) {
    (void)state;
    struct session_table *t = full_table();
    uint64_t seq = SESSION_MAX_LARGE, gone = 0;
    assert_int_equal(session_table_limits(t).results, 1024 * SESSION_WINDOW);
    for (uint64_t id = 101; id <= 100 + 1024; id++)
        for (uint64_t number = 1; number <= SESSION_WINDOW; number++)
            append(t, id, number, ++seq, 1, 1);
    assert_true(session_append_must_wait(t, 1, 1, SESSION_MAX_LARGE));
    assert_false(session_append_must_wait(t, 500, 2, 0)); /* it replaces a result */
    assert_false(session_append_must_wait(t, 1, 1, SESSION_MAX_LARGE + SESSION_WINDOW));
    append(t, 1, 1, ++seq, 1, 1);
    session_remove_ended(t, seq, count_evicted, &gone);
    assert_int_equal(gone, 101);
    assert_false(session_append_must_wait(t, 2, 1, 0));
    session_table_free(t);
}

static void the_store_gets_back_what_it_kept(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0), *u = session_table_new(0);
    struct buffer stored = {0};
    replog_error err;
    open_session(t, 9);
    for (uint64_t i = 1; i <= 5; i++) append(t, 9, i, 10 + 2 * i, 2, i > 2 ? 3 : 1);
    assert_true(session_encode(t, 9, &stored));
    assert_false(session_encode(t, 8, &stored));
    struct slice value = {stored.data, stored.size_bytes};
    assert_int_equal(session_decode(u, 9, value, &err), REPLOG_OK);
    struct session_answer a, b;
    assert_int_equal(check(t, 9, 4, &a), SESSION_REPEAT);
    assert_int_equal(check(u, 9, 4, &b), SESSION_REPEAT);
    assert_int_equal(a.last_seq, b.last_seq);
    assert_int_equal(check(u, 9, 2, NULL), SESSION_GONE);
    assert_int_equal(check(u, 9, 6, NULL), SESSION_ADMIT);
    for (size_t n = 0; n < value.size_bytes; n++) {
        struct slice part = {stored.data, n};
        assert_int_equal(session_decode(u, 10 + n, part, &err), REPLOG_DATA_LOSS);
    }
    struct session_table *copy = session_table_copy(u);
    assert_int_equal(check(copy, 9, 4, &b), SESSION_REPEAT);
    assert_int_equal(a.first_seq, b.first_seq);
    buffer_free(&stored);
    session_table_free(t);
    session_table_free(u);
    session_table_free(copy);
}

/* ---- Sessions with a name */

static struct slice text(const char *s) {
    return (struct slice){(const uint8_t *)s, strlen(s)};
}

static void open_name(struct session_table *t, uint64_t seq, const char *name) {
    struct session_record record = {.change = SESSION_OPENS, .name = text(name)};
    assert_int_equal(session_change(t, seq, &record), REPLOG_OK);
}

static void close_session(struct session_table *t, uint64_t seq, uint64_t session) {
    struct session_record record = {.change = SESSION_CLOSES, .session = session};
    assert_int_equal(session_change(t, seq, &record), REPLOG_OK);
}

/* Checks who owns the name, and its last append. Session 0: it has no owner. */
static void assert_owner(struct session_table *t, const char *name, uint64_t session,
                         uint64_t last_number, uint64_t last_seq) {
    struct session_info info = {0};
    assert_int_equal(session_find_name(t, nobody, text(name), &info), session != 0);
    assert_int_equal(info.session, session);
    assert_int_equal(info.last_number, last_number);
    assert_int_equal(info.last_seq, last_seq);
}

/* Returns the seq at which the session has ended. */
static uint64_t fenced_at(struct session_table *t, uint64_t session, uint64_t number) {
    struct session_answer unused;
    uint64_t expected = 0;
    assert_int_equal(session_check(t, session, number, 0, &unused, &expected), SESSION_FENCED);
    return expected;
}

static void the_next_owner_of_a_name_continues_its_numbers(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0);
    open_name(t, 10, "pay");
    assert_owner(t, "pay", 10, 0, 0);
    append(t, 10, 1, 11, 1, 1);
    append(t, 10, 2, 12, 3, 2);
    open_name(t, 20, "pay");
    assert_owner(t, "pay", 20, 2, 14);
    assert_int_equal(fenced_at(t, 10, 3), 20);
    assert_int_equal(fenced_at(t, 10, 2), 20); /* it must not get answers any more, either */
    assert_int_equal(check(t, 20, 2, NULL), SESSION_GONE);
    assert_int_equal(check(t, 20, 3, NULL), SESSION_ADMIT);
    open_name(t, 30, "pay"); /* the second owner has appended nothing */
    assert_owner(t, "pay", 30, 2, 14);
    assert_int_equal(session_count_names(t), 1);
    session_table_free(t);
}

static void a_fenced_session_stays_fenced_after_its_removal(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0);
    uint64_t gone = 0;
    open_name(t, 10, "pay");
    open_name(t, 20, "pay");
    session_remove_ended(t, 19, count_evicted, &gone);
    assert_int_equal(gone, 0); /* the second owner may still be truncated */
    session_remove_ended(t, 20, count_evicted, &gone);
    assert_int_equal(gone, 10);
    assert_int_equal(fenced_at(t, 10, 1), 20);
    session_table_free(t);
}

static void a_closed_name_begins_again(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0);
    open_name(t, 10, "pay");
    append(t, 10, 1, 11, 1, 1);
    close_session(t, 12, 10);
    assert_int_equal(fenced_at(t, 10, 2), 12);
    assert_owner(t, "pay", 0, 0, 0);
    assert_int_equal(session_count_names(t), 0);
    open_name(t, 13, "pay");
    assert_owner(t, "pay", 13, 0, 0);
    close_session(t, 14, 99); /* an unknown session */
    assert_owner(t, "pay", 13, 0, 0);
    session_table_free(t);
}

static void a_cut_gives_a_name_back(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0);
    session_commit(t, 11);
    open_name(t, 10, "pay");
    append(t, 10, 1, 11, 1, 1);
    open_name(t, 20, "pay");
    append(t, 20, 2, 21, 1, 2);
    close_session(t, 22, 20);
    session_truncate(t, 21);
    assert_owner(t, "pay", 20, 2, 21);
    session_truncate(t, 19);
    assert_owner(t, "pay", 10, 1, 11);
    assert_int_equal(check(t, 10, 2, NULL), SESSION_ADMIT);
    assert_int_equal(check(t, 20, 2, NULL), SESSION_UNKNOWN);
    session_table_free(t);
}

static void names_are_never_evicted(void **state) {
    (void)state;
    struct session_table *t = session_table_new(2);
    uint64_t gone = 0, seq = 0;
    while (seq < 4) {
        char name[] = {(char)('a' + seq), '\0'};
        open_name(t, ++seq, name);
    }
    while (seq < 7) open_session(t, ++seq);
    session_remove_ended(t, seq, count_evicted, &gone);
    assert_int_equal(gone, 5);
    assert_int_equal(session_table_count(t), 6);
    struct session_info info;
    size_t at = 0, n = 0;
    while (session_next_name(t, 3, &at, &info)) assert_int_equal(info.session, ++n);
    assert_int_equal(n, 3); /* the fourth one is not committed */
    session_table_free(t);
}

/* The next owner needs the end of the last append, even if the client has received its result. */
static void the_last_append_of_a_name_is_kept(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0);
    open_name(t, 1, "pay");
    for (uint64_t i = 1; i <= 50; i++) append(t, 1, i, 1 + i, 1, i);
    assert_owner(t, "pay", 1, 50, 51);
    open_name(t, 60, "pay");
    assert_owner(t, "pay", 60, 50, 51);
    session_table_free(t);
}

static void an_adopted_log_keeps_only_the_names(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0);
    uint64_t gone = 0;
    open_session(t, 1);
    open_name(t, 2, "pay");
    append(t, 2, 1, 3, 1, 1);
    session_clear(t, count_evicted, &gone);
    assert_int_equal(gone, 1);
    assert_int_equal(check(t, 2, 2, NULL), SESSION_UNKNOWN); /* it is from another cluster */
    open_name(t, 9, "pay");
    assert_owner(t, "pay", 9, 1, 3);
    assert_int_equal(check(t, 9, 2, NULL), SESSION_ADMIT);
    session_table_free(t);
}

/* ---- Rejected appends */

static void reject(struct session_table *t, uint64_t session, uint64_t number, uint64_t seq,
                   uint64_t actual_seq) {
    struct block_header h = {
        .first_seq = seq, .n_records = 1, .term = 3, .session = session, .session_seq = number};
    struct rejected_record why = {.condition = 2, .actual_seq = actual_seq};
    assert_int_equal(session_append(t, &h, &why), REPLOG_OK);
}

static void a_repeated_append_is_rejected_again(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0);
    struct rejected_record why = {0};
    open_session(t, 1);
    append(t, 1, 1, 2, 1, 1);
    reject(t, 1, 2, 3, 77);
    append(t, 1, 3, 4, 1, 1);
    assert_int_equal(check(t, 1, 2, NULL), SESSION_REPEAT);
    assert_true(session_was_rejected(t, 1, 2, &why));
    assert_true(why.condition == 2 && why.actual_seq == 77);
    assert_false(session_was_rejected(t, 1, 1, &why));
    assert_false(session_was_rejected(t, 1, 3, &why));
    assert_false(session_was_rejected(t, 5, 2, &why));
    struct session_table *copy = session_table_copy(t);
    assert_true(session_was_rejected(copy, 1, 2, &why));
    session_table_free(copy);
    append(t, 1, 4, 5, 1, 3); /* the client has received the result */
    assert_false(session_was_rejected(t, 1, 2, &why));
    session_table_free(t);
}

static void a_truncated_rejection_can_become_an_append(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0);
    struct rejected_record why;
    session_commit(t, 1);
    open_session(t, 1);
    reject(t, 1, 1, 2, 7);
    session_truncate(t, 1);
    assert_int_equal(check(t, 1, 1, NULL), SESSION_ADMIT);
    append(t, 1, 1, 2, 1, 1);
    assert_int_equal(check(t, 1, 1, NULL), SESSION_REPEAT);
    assert_false(session_was_rejected(t, 1, 1, &why));
    session_table_free(t);
}

static void the_store_keeps_names_and_rejections(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0), *u = session_table_new(0);
    struct buffer stored = {0};
    struct rejected_record why;
    replog_error err;
    open_name(t, 3, "pay");
    append(t, 3, 1, 4, 1, 1);
    open_name(t, 9, "pay");
    append(t, 9, 2, 10, 1, 1);
    reject(t, 9, 3, 11, 77);
    assert_true(session_encode(t, 9, &stored));
    struct slice value = {stored.data, stored.size_bytes};
    assert_int_equal(session_decode(u, 9, value, &err), REPLOG_OK);
    assert_owner(u, "pay", 9, 3, 11);
    assert_int_equal(fenced_at(u, 3, 2), 9);
    assert_true(session_was_rejected(u, 9, 3, &why) && why.condition == 2 && why.actual_seq == 77);
    /* The parts after the results, and after the name, may be missing: earlier versions wrote
     * neither, and not every session has rejections. */
    size_t n_valid = 0;
    for (size_t n = 0; n < value.size_bytes; n++)
        n_valid += session_decode(u, 100 + n, (struct slice){stored.data, n}, &err) == REPLOG_OK;
    assert_int_equal(n_valid, 2);
    buffer_free(&stored);
    session_table_free(t);
    session_table_free(u);
}

/* ---- Any sequence of records, with truncations */

enum { MOST_RECORDS = 200 };
struct log {
    struct {
        struct block_header header; /* of an append, unless `session` is 0 */
        struct session_record change;
        struct rejected_record rejected;
    } at[MOST_RECORDS + 1]; /* by seq */
    uint64_t end_seq, commit_seq;
};

static const char *const names[] = {"", "a", "b"};

/* Adds a record that a leader would accept, or one of a session that has ended. */
static void add_record(struct log *log, struct session_table *t, uint64_t *rng) {
    uint64_t seq = ++log->end_seq, session = rng_between(rng, 1, seq);
    struct session_answer unused;
    uint64_t next = 0;
    enum session_verdict verdict = session_check(t, session, UINT64_MAX, 0, &unused, &next);
    memset(&log->at[seq], 0, sizeof log->at[seq]);
    if (verdict != SESSION_GAP || rng_next(rng) % 8 == 0) {
        bool closes = rng_next(rng) % 4 == 0;
        log->at[seq].change =
            (struct session_record){.change = closes ? SESSION_CLOSES : SESSION_OPENS,
                                    .name = text(closes ? "" : names[rng_next(rng) % 3]),
                                    .session = closes ? session : 0};
        return;
    }
    log->at[seq].header = (struct block_header){.first_seq = seq,
                                                .n_records = 1,
                                                .session = session,
                                                .session_seq = next,
                                                .acked_below = rng_between(rng, 1, next)};
    if (rng_next(rng) % 4 == 0)
        log->at[seq].rejected = (struct rejected_record){1, rng_between(rng, 0, seq), seq};
}

static void fold(struct session_table *t, const struct log *log, uint64_t seq) {
    const struct rejected_record *rejected = &log->at[seq].rejected;
    replog_status status =
        log->at[seq].header.session
            ? session_append(t, &log->at[seq].header, rejected->condition ? rejected : NULL)
            : session_change(t, seq, &log->at[seq].change);
    assert_int_equal(status, REPLOG_OK);
}

/* Checks that both tables treat the next append of every session alike, and all results that both
 * still have. */
static void assert_same(struct session_table *a, struct session_table *b, uint64_t end_seq) {
    for (uint64_t id = 1; id <= end_seq; id++) {
        struct session_info x = {0}, y = {0};
        assert_int_equal(session_find(a, id, &x), session_find(b, id, &y));
        assert_int_equal(x.last_number, y.last_number);
        if (x.name.size_bytes || y.name.size_bytes) assert_int_equal(x.last_seq, y.last_seq);
        for (uint64_t number = 1; x.session && number <= x.last_number; number++) {
            struct session_answer p, q;
            struct rejected_record v = {0}, w = {0};
            if (check(a, id, number, &p) != SESSION_REPEAT ||
                check(b, id, number, &q) != SESSION_REPEAT)
                continue;
            assert_int_equal(p.first_seq, q.first_seq);
            assert_int_equal(session_was_rejected(a, id, number, &v),
                             session_was_rejected(b, id, number, &w));
            assert_int_equal(v.actual_seq, w.actual_seq);
        }
    }
    for (int i = 1; i < 3; i++) {
        struct session_info x = {0}, y = {0};
        assert_int_equal(session_find_name(a, nobody, text(names[i]), &x),
                         session_find_name(b, nobody, text(names[i]), &y));
        assert_int_equal(x.session, y.session);
    }
}

/* Returns the table after a restart. The store's table has no session that has ended. */
static struct session_table *stored(const struct log *log) {
    struct session_table *t = session_table_new(0);
    for (uint64_t seq = 1; seq <= log->end_seq; seq++) {
        fold(t, log, seq);
        if (!log->at[seq].header.session) session_remove_ended(t, seq, NULL, NULL);
    }
    struct session_table *loaded = reload(t, log->end_seq);
    session_table_free(t);
    return loaded;
}

static void truncations_leave_no_trace(void **state) {
    (void)state;
    static struct log log;
    for (uint64_t seed = 1; seed <= 300; seed++) {
        uint64_t rng = seed;
        struct session_table *t = session_table_new(0), *fresh = session_table_new(0);
        log.end_seq = log.commit_seq = 0;
        session_commit(t, 0);
        while (log.end_seq < MOST_RECORDS) {
            add_record(&log, t, &rng);
            fold(t, &log, log.end_seq);
            if (rng_next(&rng) % 4 == 0) {
                log.commit_seq = rng_between(&rng, log.commit_seq, log.end_seq);
                session_commit(t, log.commit_seq);
                session_remove_ended(t, log.commit_seq, NULL, NULL);
            }
            if (rng_next(&rng) % 16 == 0) {
                log.end_seq = rng_between(&rng, log.commit_seq, log.end_seq);
                session_truncate(t, log.end_seq);
            }
        }
        session_commit(fresh, 0); /* keeps all results */
        for (uint64_t seq = 1; seq <= log.end_seq; seq++) fold(fresh, &log, seq);
        struct session_table *loaded = stored(&log);
        assert_same(t, fresh, log.end_seq);
        assert_same(loaded, fresh, log.end_seq);
        session_table_free(t);
        session_table_free(fresh);
        session_table_free(loaded);
    }
}

/* Adds a record to a log of few sessions, which seldom acknowledge their results. */
static void add_crowded(struct log *log, struct session_table *t, uint64_t *rng) {
    uint64_t seq = ++log->end_seq, open[MOST_RECORDS], n = 0;
    struct session_info info;
    memset(&log->at[seq], 0, sizeof log->at[seq]);
    log->at[seq].change.change = SESSION_OPENS;
    for (uint64_t id = 1; id < seq; id++)
        if (session_find(t, id, &info)) open[n++] = id;
    if (n == 0 || rng_next(rng) % (n < 3 ? 4 : 100) == 0) return;
    assert_true(session_find(t, open[rng_next(rng) % n], &info));
    uint64_t number = info.last_number + 1;
    log->at[seq].header = (struct block_header){.first_seq = seq,
                                                .n_records = 1,
                                                .session = info.session,
                                                .session_seq = number,
                                                .acked_below = rng_next(rng) % 80 ? 1 : number};
}

static void both_tables_evict_the_same_sessions(void **state) {
    (void)state;
    static struct log log;
    for (uint64_t seed = 1; seed <= 300; seed++) {
        uint64_t rng = seed;
        struct session_table *t = session_table_new(3), *applied = session_table_new(3);
        session_set_level(t, LEVEL_PROOFS);
        session_set_level(applied, LEVEL_PROOFS);
        log.end_seq = log.commit_seq = 0;
        session_commit(t, 0);
        while (log.end_seq < MOST_RECORDS) {
            add_crowded(&log, t, &rng);
            fold(t, &log, log.end_seq);
            if (rng_next(&rng) % 4 == 0) {
                log.commit_seq = rng_between(&rng, log.commit_seq, log.end_seq);
                session_commit(t, log.commit_seq);
                session_remove_ended(t, log.commit_seq, NULL, NULL);
            }
            if (rng_next(&rng) % 16 == 0) {
                log.end_seq = rng_between(&rng, log.commit_seq, log.end_seq);
                session_truncate(t, log.end_seq);
            }
        }
        for (uint64_t seq = 1; seq <= log.end_seq; seq++) {
            fold(applied, &log, seq);
            session_remove_ended(applied, seq, NULL, NULL);
        }
        assert_same(t, applied, log.end_seq);
        session_table_free(t);
        session_table_free(applied);
    }
}

/* ---- Owners */

/* Opens a session with a record that was encoded and decoded. */
static void open_owned(struct session_table *t, uint64_t seq, struct session_owner owner,
                       const char *name) {
    struct session_record record = {.change = SESSION_OPENS, .name = text(name), .owner = owner};
    struct buffer value = {0};
    session_record_encode(&record, &value);
    assert_int_equal(
        session_record_decode((struct slice){value.data, value.size_bytes}, &record, NULL),
        REPLOG_OK);
    assert_int_equal(session_change(t, seq, &record), REPLOG_OK);
    buffer_free(&value);
}

static void a_record_with_an_owner_is_checked(void **state) {
    (void)state;
    struct session_record record;
    uint8_t value[18] = {3, [17] = ' '};
    assert_int_equal(session_record_decode((struct slice){value, 17}, &record, NULL),
                     REPLOG_DATA_LOSS);
    value[1] = 7;
    for (size_t n = 1; n <= sizeof value; n++)
        assert_int_equal(session_record_decode((struct slice){value, n}, &record, NULL),
                         n == 17 ? REPLOG_OK : REPLOG_DATA_LOSS);
}

static void a_session_is_foreign_to_all_but_its_owner(void **state) {
    (void)state;
    const struct session_owner owners[] = {nobody, ann, bob};
    struct session_table *t = session_table_new(0);
    open_session(t, 1);
    assert_true(session_is_foreign(t, 1, ann)); /* before the first owned session */
    for (uint64_t i = 0; i < 3; i++) {
        open_owned(t, 10 + 3 * i, owners[i], "");
        open_owned(t, 11 + 3 * i, owners[i], "pay");
        open_owned(t, 12 + 3 * i, owners[i], "pay");
    }
    session_remove_ended(t, 99, NULL, NULL); /* only their successors know the fenced ones */
    for (uint64_t i = 0; i < 3; i++) {
        for (uint64_t id = 10; id < 19; id++)
            assert_int_equal(session_is_foreign(t, id, owners[i]), (id - 10) / 3 != i);
        assert_false(session_is_foreign(t, 99, owners[i]));
    }
    session_table_free(t);
}

static void each_owner_has_its_own_names(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0);
    struct session_info info;
    open_name(t, 10, "pay");
    open_owned(t, 11, ann, "pay");
    append(t, 11, 1, 12, 1, 1);
    open_owned(t, 13, bob, "pay");
    open_owned(t, 14, ann, "pay");
    open_owned(t, 15, ann, "mail");
    assert_owner(t, "pay", 10, 0, 0);
    assert_owner(t, "mail", 0, 0, 0);
    assert_true(session_find_name(t, ann, text("pay"), &info));
    assert_true(info.session == 14 && info.last_number == 1);
    assert_true(session_find_name(t, bob, text("pay"), &info));
    assert_true(info.session == 13 && info.last_number == 0);
    assert_int_equal(session_count_names_of(t, ann), 2);
    assert_int_equal(session_count_names_of(t, nobody), 1);
    session_table_free(t);
}

static void the_store_keeps_the_owner(void **state) {
    (void)state;
    struct session_table *t = session_table_new(0), *loaded = session_table_new(0);
    struct buffer value = {0};
    open_session(t, 10);
    open_owned(t, 11, ann, "");
    open_owned(t, 12, bob, "pay");
    for (uint64_t id = 10; id <= 12; id++) {
        buffer_clear(&value);
        assert_true(session_encode(t, id, &value));
        if (id == 10) assert_int_equal(value.size_bytes, 24); /* as in version 0.1 */
        assert_int_equal(
            session_decode(loaded, id, (struct slice){value.data, value.size_bytes}, NULL),
            REPLOG_OK);
    }
    struct session_table *copy = session_table_copy(loaded);
    assert_true(session_is_foreign(copy, 11, nobody) && session_is_foreign(copy, 12, nobody));
    assert_false(session_is_foreign(copy, 11, ann) || session_is_foreign(copy, 12, bob));
    buffer_free(&value);
    session_table_free(copy);
    session_table_free(loaded);
    session_table_free(t);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_next_number_is_admitted),
        cmocka_unit_test(acknowledged_answers_are_forgotten),
        cmocka_unit_test(the_window_is_bounded),
        cmocka_unit_test(a_cut_undoes_what_it_drops),
        cmocka_unit_test(a_cut_restores_what_was_acknowledged_too_early),
        cmocka_unit_test(replay_of_known_blocks_changes_nothing),
        cmocka_unit_test(the_longest_unused_is_evicted),
        cmocka_unit_test(only_what_is_committed_counts),
        cmocka_unit_test(the_store_gets_back_what_it_kept),
        cmocka_unit_test(the_next_owner_of_a_name_continues_its_numbers),
        cmocka_unit_test(a_fenced_session_stays_fenced_after_its_removal),
        cmocka_unit_test(a_closed_name_begins_again),
        cmocka_unit_test(a_cut_gives_a_name_back),
        cmocka_unit_test(names_are_never_evicted),
        cmocka_unit_test(the_last_append_of_a_name_is_kept),
        cmocka_unit_test(an_adopted_log_keeps_only_the_names),
        cmocka_unit_test(a_repeated_append_is_rejected_again),
        cmocka_unit_test(a_truncated_rejection_can_become_an_append),
        cmocka_unit_test(the_store_keeps_names_and_rejections),
        cmocka_unit_test(truncations_leave_no_trace),
        cmocka_unit_test(level_3_keeps_many_sessions_in_the_order_of_use),
        cmocka_unit_test(a_result_beyond_the_limit_evicts_a_session_with_results),
        cmocka_unit_test(both_tables_evict_the_same_sessions),
        cmocka_unit_test(a_record_with_an_owner_is_checked),
        cmocka_unit_test(a_session_is_foreign_to_all_but_its_owner),
        cmocka_unit_test(each_owner_has_its_own_names),
        cmocka_unit_test(the_store_keeps_the_owner),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
