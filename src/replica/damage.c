#include "replica/damage.h"

#include "base/clock.h"
#include "base/error.h"
#include "base/logger.h"
#include "replica/replica_impl.h"
#include "wal/repair.h"

enum {
    SETTLE_WAIT_MS = 15000, /* for which a scan of everything waits until no repair is under way */
    REPAIR_WAIT_MS = 30000, /* for which it waits at a damaged run */
    HOLES_PER_MS = 100      /* a long list is written less often */
};

/* The mark STORE_DAMAGED has the condition. That of version 0.8 is empty, and may stand for a read
 * error that has passed. */
#define WAL_SUSPECT "SUSPECT" /* has the seq near the damage */

enum condition condition_of(replog_status status, const replog_error *err) {
    if (status != REPLOG_DATA_LOSS) return CONDITION_WHOLE;
    return replog_error_cause(err) == CAUSE_UNREADABLE ? CONDITION_UNREADABLE : CONDITION_DAMAGED;
}

/* ---- Files */

void damage_load_store(struct damage *d, const struct disk *disk, const char *store_dir) {
    uint64_t condition;
    bool has_mark = disk_has_mark(disk, store_dir, STORE_DAMAGED, &condition);
    d->tables = d->saved.tables = !has_mark                        ? CONDITION_WHOLE
                                  : condition == CONDITION_DAMAGED ? CONDITION_DAMAGED
                                                                   : CONDITION_UNREADABLE;
    d->lacks_entries = d->saved.lacks_entries =
        disk_has_mark(disk, store_dir, STORE_LACKS_ENTRIES, NULL);
    holes_free(&d->holes);
    holes_init(&d->holes);
    holes_load(&d->holes, disk, store_dir);
}

void damage_load_wal(struct damage *d, const struct disk *disk, struct wal *wal) {
    if (!disk_has_mark(disk, wal_dir(wal), WAL_SUSPECT, &d->saved.wal_seq)) return;
    d->saved.wal_seq = max_u64(d->saved.wal_seq, 1);
    wal_note_damage(wal, d->saved.wal_seq);
    d->in_wal = true;
}

static bool set_mark(const struct disk *disk, const char *dir, const char *name, uint64_t number) {
    return (number ? disk_put_mark(disk, dir, name, number, NULL)
                   : disk_remove_mark(disk, dir, name, NULL)) == REPLOG_OK;
}

bool damage_save(struct damage *d, const struct disk *disk, struct wal *wal, const char *store_dir,
                 bool is_last) {
    uint64_t wal_seq = wal_damaged_seq(wal), now_ms = clock_mono_ms();
    enum condition tables = d->tables;
    bool lacks_entries = d->lacks_entries;
    if (wal_seq != d->saved.wal_seq && set_mark(disk, wal_dir(wal), WAL_SUSPECT, wal_seq))
        d->saved.wal_seq = wal_seq;
    if (tables != d->saved.tables && set_mark(disk, store_dir, STORE_DAMAGED, tables))
        d->saved.tables = tables;
    if (lacks_entries != d->saved.lacks_entries &&
        set_mark(disk, store_dir, STORE_LACKS_ENTRIES, lacks_entries))
        d->saved.lacks_entries = lacks_entries;
    size_t n_unsaved = holes_unsaved(&d->holes);
    if (n_unsaved && (is_last || now_ms >= d->saved.holes_ms)) {
        d->saved.holes_ms = now_ms + 200 + n_unsaved / HOLES_PER_MS;
        if (holes_save(&d->holes, disk, store_dir, NULL) == REPLOG_OK) n_unsaved = 0;
    }
    return !n_unsaved && wal_seq == d->saved.wal_seq && tables == d->saved.tables &&
           lacks_entries == d->saved.lacks_entries;
}

/* ---- Reports */

void damage_wake(void *replica) {
    struct replica *r = replica;
    struct worker *worker = atomic_load(&r->damage.worker);
    if (worker) r->io->wake(r->io->ctx, worker);
}

void damage_note_hole(void *replica, uint64_t log_id, uint64_t seq, uint64_t lost_file) {
    struct replica *r = replica;
    if (holes_add(&r->damage.holes, log_id, seq, lost_file)) damage_wake(r);
}

static void note_table(struct replica *r, const replog_error *err) {
    enum condition now = condition_of(REPLOG_DATA_LOSS, err), was = r->damage.tables;
    r->damage.n_table_errors++;
    while (was < now && !atomic_compare_exchange_weak(&r->damage.tables, &was, now)) continue;
    if (was >= now) return;
    log_event(r->io->log, LOG_ERROR, "store_damaged", log_text("error", err->text),
              log_text("action", now == CONDITION_UNREADABLE
                                     ? "the tables are read again, and replaced if that fails"
                                     : "it stays in use until a whole state is at hand"));
    damage_wake(r);
}

void damage_stops_writes(void *replica, const replog_error *err) {
    struct replica *r = replica;
    note_table(r, err);
    r->damage.stops_writes = true;
    damage_wake(r);
}

void replica_report_damage(struct replica *r, const char *text) {
    log_problem(r->io->log, LOG_ERROR, "read_found_damage", log_text("error", text));
    r->damage.in_wal = true;
}

void replica_report_store_damage(struct replica *r, const replog_error *err) {
    replog_cause cause = replog_error_cause(err);
    if (cause == CAUSE_UNDECODABLE) return; /* every copy of the store has that batch */
    if (cause_is_hole(cause))               /* the store has listed it */
        log_problem(r->io->log, LOG_ERROR,
                    cause == CAUSE_RUN_DAMAGED ? "store_damaged" : "store_has_gap",
                    log_text("error", err->text), log_text("action", DAMAGE_HOLE_ACTION));
    else if (cause != CAUSE_STORE_GAP)
        note_table(r, err);
    else if (!atomic_exchange(&r->damage.lacks_entries, true))
        log_event(r->io->log, LOG_ERROR, "store_has_gap", log_text("error", err->text),
                  log_text("action", "it is replaced if another voter has a whole store; otherwise "
                                     "see 'The state lacks entries' in recovery.md"));
}

/* ---- Questions */

bool replica_is_damaged(const struct replica *r) {
    const struct damage *d = &r->damage;
    return d->in_wal || d->in_small_file || d->tables != CONDITION_WHOLE || d->lacks_entries ||
           holes_exist(&d->holes);
}

struct holes *replica_holes(struct replica *r) {
    return &r->damage.holes;
}

bool replica_awaits_repair(struct replica *r, const replog_error *err, uint64_t *since_ms) {
    uint64_t now_ms = clock_mono_ms();
    bool is_first = *since_ms == 0;
    if (is_first) *since_ms = now_ms | 1;
    if (!err) return now_ms < *since_ms + SETTLE_WAIT_MS && !holes_are_searched(&r->damage.holes);
    bool is_run = replog_error_cause(err) == CAUSE_RUN_DAMAGED;
    if (is_first || !is_run) replica_report_store_damage(r, err);
    return is_run && now_ms < *since_ms + REPAIR_WAIT_MS;
}

bool replica_lacks_blocks(void *replica, const struct missing_blocks *m) {
    return holes_stage_in(replica_holes(replica), m->log_id, m->from_seq, m->to_seq, NULL) ==
           HOLE_IS_SEARCHED;
}
