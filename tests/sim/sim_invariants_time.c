/* Checks the pace of the cluster's time: apart from the named steps, it gains at most 0.05 % on
 * the true time, whatever the wall clocks do. The faults of monotonic clocks are taken off. */
#include "sim_invariants_impl.h"
#include "sim_node.h"

enum {
    CREEP_ONE_IN = 2000,
    ROUNDING_US = 3000,
    SLOW_LEAD_US = 100000 /* a follower runs at full speed between two messages */
};

static struct sim_leader_time *time_of_term(struct sim *sim, uint64_t term) {
    return &sim->leader_times[term % (sizeof sim->leader_times / sizeof *sim->leader_times)];
}

static void check_pace(const struct core *c, const struct core_before *b) {
    uint64_t passed_us = (c->now_ms - b->now_ms) * 1000, creep_us = passed_us / CREEP_ONE_IN + 1;
    uint64_t least_us = b->was_time_slow ? passed_us / 2 : passed_us - min_u64(creep_us, passed_us);
    ORDERED("a leader's time runs with its monotonic clock", b->time_us + least_us, core_time_us(c),
            b->time_us + passed_us + creep_us);
}

/* A follower may have the time from an earlier moment than the one that is noted here. So all
 * drift of the run counts, and the creep since its beginning. */
static void check_succession(struct sim *sim, const struct core *c, const struct core_before *b) {
    const struct sim_leader_time *last = time_of_term(sim, b->time_term);
    bool remembers = b->time_term && b->time_term >= b->last_term && last->term == b->time_term;
    if (b->last_term == 0) return; /* the first leader */
    if (sim_excuse(sim, EXCUSE_TIME_FORGOTTEN, !remembers)) return;
    uint64_t most_us = last->time_us + (sim->now_us - last->true_us);
    most_us += sim->now_us / CREEP_ONE_IN + ROUNDING_US;
    for (uint64_t id = 1; id <= sim->n_nodes; id++)
        most_us += sim_member_drift_us(sim_member(sim, id));
    if (b->was_time_slow) most_us += SLOW_LEAD_US;
    ORDERED("a new leader continues the time of the last one", b->time_us,
            core_time_us(c) + ROUNDING_US, most_us + ROUNDING_US);
}

void invariants_time(struct sim_member *m, const struct core *c, const struct core_before *before,
                     const struct core_event *event) {
    struct sim *sim = m->sim;
    if (!core_is_leader(c)) return;
    if (before->role != RAFT_LEADER || before->term != c->raft->term)
        check_succession(sim, c, before);
    else if (c->times.n_steps == before->n_time_steps)
        check_pace(c, before);
    else if (!event || event->type != CORE_EV_ALIGN_TIME)
        ALWAYS("an automatic step shortens no timer",
               !sim->has_timer || !sim->has_timer(sim, c->raft->commit));
    uint64_t ahead_us = (sim_member_mono_ms(m) - c->now_ms) * 1000; /* a turn takes time */
    *time_of_term(sim, c->raft->term) =
        (struct sim_leader_time){c->raft->term, core_time_us(c) + ahead_us, sim->now_us};
}
