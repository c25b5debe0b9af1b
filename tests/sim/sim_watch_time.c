/* sim_watch_time.c: notes when each block was first written, for rules about time. Only in runs
 * that have such rules. */
#include "base/array.h"
#include "base/check.h"
#include "sim_watch_impl.h"

struct sim_moment sim_moment_now(struct sim *sim) {
    struct sim_moment now = {{0}};
    for (uint64_t id = 1; id <= sim->n_nodes; id++)
        now.mono_ms[id] = sim_member_mono_ms(sim_member(sim, id));
    return now;
}

void watch_time_written(struct sim *sim, uint64_t seq) {
    struct sim_watch *w = sim->watch;
    if (!sim->max_sessions && !sim->has_jobs && !sim->keep_ms) return;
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
