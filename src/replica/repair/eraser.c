#include "replica/repair/eraser.h"

#include "base/logger.h"
#include "replica/repair/aside.h"
#include "replica/replica_impl.h"
#include "runs/orphans.h"
#include "wal/repair.h"

enum { WORKS_MS = 20, WAITS_MS = 500 };

static uint64_t report(struct eraser *e, uint64_t seq, enum erase_delay delay, uint64_t wait_ms) {
    if (e->report.seq == seq && e->report.delay == delay) return wait_ms;
    e->report = (struct erase_report){seq, delay};
    inbox_post(&e->replica->inbox,
               &(struct core_event){.type = CORE_EV_ERASED, .erased = e->report});
    return wait_ms;
}

/* Such bytes may be the last copy of a record, so only their repair removes them. */
static bool keeps_old_files(struct replica *r, struct store *store) {
    struct buffer orphans = {0};
    bool keeps = aside_has_any(r->io, wal_dir(r->wal)) ||
                 aside_has_any(r->io, r->store_space.dir.text) ||
                 runs_list_orphans(store, &orphans, NULL) || orphans.size_bytes;
    buffer_free(&orphans);
    return keeps;
}

/* The store notices the deletions in named logs by itself, but not a drop of the default log, after
 * which the old values of its keys have to go. */
static uint64_t purge(struct eraser *e, const struct replica_view *view) {
    struct replica *r = e->replica;
    struct store *store = replica_store(r);
    if (!store || (e->round.is_urgent && (r->damage.tables || keeps_old_files(r, store))))
        return report(e, e->report.seq, ERASE_IS_DAMAGED, WAITS_MS);
    uint64_t seq = e->round.is_urgent ? e->round.seq : 0;
    if ((seq || view->drop_upto > e->dropped_seq) && !store->ops->erase(store, seq))
        return report(e, e->report.seq, ERASE_COMPACTS_STORE, UINT64_C(5) * WORKS_MS);
    e->dropped_seq = view->drop_upto;
    e->step = ERASER_RESTS;
    log_event(r->io->log, LOG_INFO, "dropped_data_erased", log_u64("seq", e->round.seq),
              log_text("scope", seq ? "all" : "wal"));
    return report(e, max_u64(seq, e->report.seq), ERASE_TRIMS_WAL, 0);
}

static uint64_t cut_files(struct eraser *e) {
    e->step = ERASER_CUTS;
    atomic_store(&e->outcome.is_known, false);
    write_worker_erase(e->writer, &e->outcome);
    return WORKS_MS;
}

uint64_t eraser_step(struct eraser *e) {
    struct replica_view view;
    if (e->step == ERASER_CUTS) {
        if (!atomic_load(&e->outcome.is_known)) return WORKS_MS;
        if (e->outcome.error.status) return cut_files(e);
        e->step = ERASER_PURGES;
    }
    replica_view(e->replica, &view);
    if (view.erasure.seq != e->round.seq || view.erasure.is_urgent != e->round.is_urgent) {
        e->round = view.erasure;
        e->base_seq = wal_base(e->replica->wal).seq;
        e->step = ERASER_REWRITES;
    }
    if (e->step == ERASER_RESTS) return WAITS_MS;
    if (e->step == ERASER_PURGES) return purge(e, &view);
    if (wal_mender_erase_trimmed(e->mender, e->base_seq)) return cut_files(e);
    return report(e, e->report.seq,
                  wal_damaged_seq(e->replica->wal) ? ERASE_IS_DAMAGED : ERASE_REWRITES_WAL,
                  WORKS_MS);
}
