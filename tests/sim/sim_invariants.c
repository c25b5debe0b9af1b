/* sim_invariants.c: runs the checks after each step, and reports a broken invariant. */
#include "sim_invariants.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"
#include "sim_invariants_impl.h"
#include "sim_node.h"

/* A walk rests for one step for each ENTRIES_PER_STEP entries that it has visited. So small tables
 * are checked after every step, and large ones do not take quadratic time. */
enum { ENTRIES_PER_STEP = 16 };

static const struct {
    invariants_walk *walk;
    bool follows_log; /* it is due only after the log or the commit seq has changed */
} walks[] = {
    {invariants_members, true}, {invariants_tail, true},      {invariants_sessions, true},
    {invariants_catalog, true}, {invariants_windows, false},  {invariants_waits, false},
    {invariants_jobs, false},   {invariants_producers, true}, {invariants_compactor, true},
    {invariants_epochs, true},
};
enum { N_WALKS = sizeof walks / sizeof *walks };

struct process {
    struct sim_member *member;
    const struct core *core;
    struct core_before before;
    struct outstanding open;
    size_t rests[N_WALKS];
    bool is_due[N_WALKS];
};

static struct process processes[SIM_MAX_NODES + 1]; /* by id */
static struct {
    const struct sim_member *member;
    const struct core_event *event; /* NULL: core_pump */
} checked;

void invariant_fail(const char *rule, const char *code, const uint64_t *values, size_t n) {
    char step[32] = "core_pump", list[256] = "";
    if (checked.event) (void)snprintf(step, sizeof step, "event type %d", (int)checked.event->type);
    for (size_t i = 0, at = 0; i < n && at < sizeof list; i++)
        at +=
            (size_t)snprintf(list + at, sizeof list - at, "%s %" PRIu64, i ? "," : ":", values[i]);
    sim_fail(checked.member->sim, "[invariant: %s] after %s, member %" PRIu64 " violates %s%s",
             rule, step, checked.member->id, code, list);
}

static void remember(const struct core *c, struct core_before *b) {
    const struct raft *r = c->raft;
    const struct session_table *sessions = c->log.sessions;
    if (!r) return;
    b->term = r->term;
    b->vote = r->vote;
    b->saved_term = r->saved_term;
    b->leader = r->leader;
    b->round = r->round;
    b->epoch = r->epoch;
    b->role = r->role;
    b->base_seq = r->log.base_seq;
    b->commit_seq = r->commit;
    b->persisted_seq = r->persisted;
    b->last_seq = r->log.last_seq;
    b->write_next = c->log.write_next;
    b->checkpoint_seq = c->checkpoints.durable_seq;
    b->applied_seq = c->replay.applied_seq;
    b->ordered_seq = c->replay.ordered_seq;
    b->dropped_seq = consumer_table_dropped_seq(core_default_consumers(c));
    b->timestamp_us = c->times.last_us;
    b->now_ms = c->now_ms;
    b->time_us = core_time_us(c);
    b->time_term = c->times.term;
    b->last_term = tail_end(&c->log.tail).term;
    b->n_time_steps = c->times.n_steps;
    b->was_time_slow = c->times.is_slow;
    b->cluster_id = c->bootstrap.cluster_id;
    b->committed = c->log.committed;
    b->allowed.sessions = max_u64(sessions->limits.sessions, count_unnamed(sessions));
    b->allowed.results = max_u64(sessions->limits.results, sessions->n_results);
    b->stored_level = c->upgrade.stored;
    b->config_level = c->members.current.config.level;
    b->was_seeding = c->seeding.is_needed;
}

void sim_invariants_begin(struct sim_member *m) {
    processes[m->id] = (struct process){.member = m, .core = m->node};
    remember(m->node, &processes[m->id].before);
}

static void walk_tables(const struct core *c, struct process *p) {
    const struct core_before *b = &p->before;
    const struct raft *r = c->raft;
    bool has_log_changed = r->log.last_seq != b->last_seq || r->commit != b->commit_seq ||
                           r->epoch != b->epoch || c->seeding.is_needed != b->was_seeding;
    for (size_t i = 0; i < N_WALKS; i++) {
        p->is_due[i] |= has_log_changed || !walks[i].follows_log;
        if (p->rests[i] > 0) {
            p->rests[i]--;
        } else if (p->is_due[i]) {
            p->is_due[i] = false;
            p->rests[i] = walks[i].walk(c) / ENTRIES_PER_STEP;
        }
    }
}

static void check(const struct core *c, const struct core_event *event,
                  const struct core_effects *fx, size_t first) {
    struct process *p = &processes[c->options.self];
    CHECK(p->core == c);
    if (c->fatal || p->member->sim->unchecked) return; /* a FATAL effect ends a step halfway */
    checked.member = p->member;
    checked.event = event;
    invariants_effects(c, &p->before, event, fx, first, &p->open);
    if (!c->raft) return;
    invariants_raft(c->raft, &p->before);
    invariants_log(c, &p->before);
    invariants_time(p->member, c, &p->before, event);
    invariants_session_limits(c, &p->before);
    invariants_requests(c, p->open.n_requests);
    if (!event) invariants_pumped(c);
    walk_tables(c, p);
    remember(c, &p->before);
}

__typeof__(core_step) __real_core_step, __wrap_core_step;
__typeof__(core_pump) __real_core_pump, __wrap_core_pump;

void __wrap_core_step(struct core *c, const struct core_event *event, struct core_effects *fx) {
    size_t first = fx->n;
    __real_core_step(c, event, fx);
    check(c, event, fx, first);
}

void __wrap_core_pump(struct core *c, struct core_effects *fx) {
    size_t first = fx->n;
    __real_core_pump(c, fx);
    check(c, NULL, fx, first);
}
