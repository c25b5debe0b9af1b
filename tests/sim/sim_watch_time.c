/* sim_watch_time.c: notes when each block was first written, and under which retention. */
#include "base/array.h"
#include "base/check.h"
#include "sim_watch_impl.h"

struct sim_moment sim_moment_now(struct sim *sim) {
    struct sim_moment now = {.gained_us = sim->now_us};
    for (uint64_t id = 1; id <= sim->n_nodes; id++) {
        now.mono_ms[id] = sim_member_mono_ms(sim_member(sim, id));
        now.gained_us += sim_member_gained_us(sim_member(sim, id));
    }
    return now;
}

uint64_t sim_relayed_age_ms(struct sim *sim, uint64_t seq) {
    enum { ROUNDING_MS = 10 };
    return (sim_moment_now(sim).gained_us - sim_moment_written(sim, seq).gained_us) / 1000 +
           ROUNDING_MS;
}

static const struct reign *find_reign(const struct sim_watch *w, uint64_t term, uint64_t seq) {
    for (size_t i = w->n_reigns; i-- > 0;)
        if (w->reigns[i].term == term && w->reigns[i].first_seq <= seq) return &w->reigns[i];
    return NULL;
}

static void note_reign(struct sim_member *m, bool is_changed) {
    struct sim_watch *w = m->sim->watch;
    struct replica_view v;
    core_view(m->node, &v);
    if (v.role != RAFT_LEADER || (!is_changed && find_reign(w, v.term, 0))) return;
    CHECK(ARRAY_GROW(w->reigns, w->n_reigns, w->reigns_capacity));
    w->reigns[w->n_reigns++] =
        (struct reign){v.term, is_changed ? v.last_seq + 1 : 0, m->retention};
}

void sim_watch_limits(struct sim_member *m, const struct core_limits *limits) {
    if (m->sim->unchecked) return;
    note_reign(m, false);
    m->retention = (struct retention_settings){limits->retain_bytes, limits->retain_ms,
                                               limits->retention_needs_both};
    note_reign(m, true);
}

struct retention_settings sim_leader_retention(struct sim *sim, uint64_t term, uint64_t seq) {
    const struct reign *reign = find_reign(sim->watch, term, seq);
    CHECK(reign);
    return reign->retention;
}

void watch_time_written(struct sim_member *m, uint64_t seq) {
    struct sim *sim = m->sim;
    struct sim_watch *w = sim->watch;
    note_reign(m, false);
    if (w->n_reaches > 0 && w->reaches[w->n_reaches - 1].seq >= seq) return;
    CHECK(ARRAY_GROW(w->reaches, w->n_reaches, w->reaches_capacity));
    w->reaches[w->n_reaches++] = (struct reach){seq, sim_moment_now(sim)};
}

struct sim_moment sim_moment_written(struct sim *sim, uint64_t seq) {
    const struct sim_watch *w = sim->watch;
    size_t i = w->n_reaches;
    while (i > 0 && w->reaches[i - 1].seq >= seq) i--;
    CHECK(i < w->n_reaches);
    return w->reaches[i].moment;
}
