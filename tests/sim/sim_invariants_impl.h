/* sim_invariants_impl.h: how an invariant is written. Included only by sim_invariants*.c. */
#ifndef SIM_INVARIANTS_IMPL_H
#define SIM_INVARIANTS_IMPL_H

#include "core/common/queries.h"
#include "core/core.h"
#include "raft/raft_impl.h"
#include "state/tables/session_impl.h"

/* ---- Assertions. `rule` is a sentence of the design, and the name of the failure. */

_Noreturn void invariant_fail(const char *rule, const char *code, const uint64_t *values, size_t n)
    __attribute__((cold));

static inline bool invariant_ascends(const uint64_t *values, size_t n) {
#pragma GCC unroll 8
    for (size_t i = 1; i < n; i++)
        if (values[i - 1] > values[i]) return false;
    return true;
}

#define VALUES(...)                                                                                \
    (const uint64_t[]){__VA_ARGS__}, sizeof((const uint64_t[]){__VA_ARGS__}) / sizeof(uint64_t)
#define ALWAYS(rule, condition) ((condition) ? (void)0 : invariant_fail(rule, #condition, NULL, 0))
#define EQUAL(rule, a, b)       ((a) == (b) ? (void)0 : invariant_fail(rule, #a " == " #b, VALUES(a, b)))
/* Asserts that no value is greater than the next one. */
#define ORDERED(rule, ...)                                                                         \
    (invariant_ascends(VALUES(__VA_ARGS__))                                                        \
         ? (void)0                                                                                 \
         : invariant_fail(rule, "the order " #__VA_ARGS__, VALUES(__VA_ARGS__)))

/* ---- What the checks remember of a process */

/* Values of the core before the step. All are 0 until the bootstrap. */
struct core_before {
    uint64_t term, vote, saved_term, leader, round, epoch;
    uint64_t base_seq, commit_seq, persisted_seq, last_seq, write_next;
    uint64_t checkpoint_seq, applied_seq, ordered_seq, dropped_seq;
    uint64_t timestamp_us, cluster_id;
    uint64_t now_ms, time_us, time_term, last_term, n_time_steps;
    struct checkpoint_record committed;
    struct session_limits allowed; /* each limit, or the use if that is higher */
    uint32_t stored_level, config_level;
    enum raft_role role;
    bool was_seeding, was_time_slow;
};

static inline size_t count_unnamed(const struct session_table *t) {
    return t->lists[SESSIONS_EMPTY].n + t->lists[SESSIONS_WITH_RESULTS].n;
}

/* Unfinished work, counted from the events and effects alone. */
struct outstanding {
    uint64_t n_requests;
    bool flush, trim, seed, search[SEARCH_KINDS], fetch[JOB_FETCHES];
};

/* ---- The checks. All but invariants_effects need a core that has its raft core. */

void invariants_raft(const struct raft *r, const struct core_before *before);
void invariants_log(const struct core *c, const struct core_before *before);
void invariants_session_limits(const struct core *c, const struct core_before *before);
struct sim_member;
/* Checks the pace of a leader's time. `event` is NULL for core_pump. */
void invariants_time(struct sim_member *m, const struct core *c, const struct core_before *before,
                     const struct core_event *event);
/* Checks that core_pump has left no work undone. */
void invariants_pumped(const struct core *c);
void invariants_requests(const struct core *c, uint64_t n_unanswered);
/* Checks the effects from index `first` on, and updates *open. `event` is NULL for core_pump. */
void invariants_effects(const struct core *c, const struct core_before *before,
                        const struct core_event *event, const struct core_effects *fx, size_t first,
                        struct outstanding *open);

/* Visits all entries of some tables, and returns their number. */
typedef size_t invariants_walk(const struct core *c);
invariants_walk invariants_members, invariants_tail, invariants_windows, invariants_sessions,
    invariants_catalog, invariants_waits, invariants_jobs, invariants_producers,
    invariants_compactor, invariants_epochs;

#endif
