/* sim_watch_end.c: checks that the file END follows the log, and that a restart uses it. */
#include <inttypes.h>

#include "sim_watch_impl.h"
#include "wal/wal_impl.h"

enum { MOST_AGE_US = 1500000 };

void watch_check_knows_commit(struct sim_member *m) {
    struct replica_view view;
    core_view(m->node, &view);
    uint64_t saved_seq = sim_disk_end(&m->disk, NULL).commit_seq;
    if (view.commit_seq < saved_seq)
        sim_fail(m->sim,
                 "[end] member %" PRIu64 " restarts with commit seq %" PRIu64 ", but had saved "
                 "%" PRIu64 ": a leader could truncate committed records",
                 m->id, view.commit_seq, saved_seq);
}

void watch_check_end_is_true(struct sim_member *m) {
    struct record *r = watch_record(m);
    uint64_t n_changes = m->wal->end.counter + m->wal->manifest.epoch;
    if (n_changes == r->n_end_changes) return;
    r->n_end_changes = n_changes;
    uint64_t saved_seq = sim_disk_end(&m->disk, NULL).durable_seq;
    uint64_t durable_seq = wal_durable(m->wal).seq;
    if (saved_seq > durable_seq)
        sim_fail(m->sim,
                 "[end] member %" PRIu64 " has evidence of seq %" PRIu64 ", but its log is durable "
                 "up to %" PRIu64 ": a power cut would look like damage",
                 m->id, saved_seq, durable_seq);
}

void watch_check_end_is_current(struct sim_member *m) {
    const struct sim_watch *w = m->sim->watch;
    size_t n = w->n_truth;
    while (n > 0 && w->truth[n - 1].reported_us + MOST_AGE_US > m->sim->now_us) n--;
    uint64_t seq = n ? w->truth[n - 1].end.seq : 0;
    struct wal_end end = sim_disk_end(&m->disk, &m->wal->manifest);
    if (end.durable_seq < seq || (m->sim->sync != SIM_SYNC_NONE && end.commit_seq < seq))
        sim_fail(m->sim,
                 "[end] seq %" PRIu64 " has been committed for some time, but member %" PRIu64
                 " has evidence only of seq %" PRIu64 ", committed %" PRIu64,
                 seq, m->id, end.durable_seq, end.commit_seq);
}
