#include "replica/repair/opening.h"

#include <inttypes.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/logger.h"
#include "replica/repair/disk_probe.h"
#include "replica/repair/plan.h"
#include "replica/replica_impl.h"
#include "runs/salvage.h"
#include "wal/offline/adopt.h"
#include "wal/repair.h"

/* A mark in the store: the heir plus 1, plus ORDER_KINDS times the highest base of the WAL. */
#define ORDER "REPLACE"
enum { ORDER_KINDS = 4 };
/* Each step may be followed by another one, but what has returned must not be set aside in a
 * circle. */
enum { MOST_STEPS = 6 };

static struct wal_path wal_path_of(const struct replica *r) {
    return disk_path(r->options.dir, "wal");
}

static const char *store_path_of(const struct replica *r) {
    return r->store_space.dir.text;
}

/* ---- Facts */

/* Uses the newest CONFIG that can be read: that of the store, which is never far behind the WAL, or
 * that of the WAL's manifest. Without one, uses --cluster and --join. */
static bool has_others(const struct replica *r) {
    const struct replica_io *io = r->io;
    struct store *store = NULL;
    struct apply_config applied = {0};
    struct wal_remains remains;
    if (io->open_store(io->ctx, store_path_of(r), STORE_TO_READ, &store, NULL) == REPLOG_OK) {
        apply_find_config(store, &applied);
        io->close_store(io->ctx, store);
    }
    wal_find_remains(io->disk, wal_path_of(r).text, &remains);
    bool has_members =
        remains.identity.bootstrap == WAL_BOOTSTRAPPED && remains.config.n_members > 0;
    bool is_newer = applied.config.n_members == 0 || remains.config_seq > applied.seq;
    uint32_t n_members = (has_members && is_newer ? remains.config : applied.config).n_members;
    if (n_members > 0) return n_members > 1;
    return r->options.core.cluster.n_members > 1 || r->options.core.join.n_members > 0;
}

/* Adds the facts that matter only if something does not open. */
static enum repair_action plan_failure(const struct replica *r, struct repair_facts *f) {
    f->is_patient = r->options.unreadable_ms < DAMAGE_PATIENCE_MS;
    f->disk_fails = (f->wal == CONDITION_UNREADABLE || f->store == CONDITION_UNREADABLE) &&
                    !f->is_patient &&
                    disk_probe_fails(&(struct disk_probe){0}, r->io->disk,
                                     f->wal ? wal_path_of(r).text : store_path_of(r));
    f->has_others = r->io->set_aside && has_others(r);
    f->wal_has_all = r->io->set_aside && !f->wal && wal_base(r->wal).seq == 0;
    return repair_plan(f);
}

static replog_status refuse(const replog_error *why, enum repair_action action, replog_error *err) {
    if (action != REPAIR_REFUSE) return error_copy(err, why);
    return error_set(err, why->status,
                     "%.380s. No other member has its data: 'replog recover' saves what is left",
                     why->text);
}

/* ---- The WAL */

static replog_status check_tail(struct replica *r, replog_error *err) {
    uint64_t may_recover;
    if (!disk_has_mark(r->io->disk, wal_dir(r->wal), WAL_DAMAGED, &may_recover)) return REPLOG_OK;
    replog_status status = REPLOG_OK;
    if (has_others(r))
        status = may_recover
                     ? wal_read_from(r->wal, wal_first_seq(r->wal), err)
                     : error_set(err, REPLOG_DATA_LOSS,
                                 "uncommitted records cannot be removed from a damaged segment");
    return status ? status : disk_remove_mark(r->io->disk, wal_dir(r->wal), WAL_DAMAGED, err);
}

static replog_status try_wal(struct replica *r, replog_error *err) {
    const struct replica_options *o = &r->options;
    const struct disk *disk = r->io->disk;
    const struct wal_path path = wal_path_of(r);
    const struct wal_options options = {.disk = disk,
                                        .dir = path.text,
                                        .member_id = o->core.self,
                                        .new_incarnation = config_new_incarnation(random_u64()),
                                        .segment_bytes = o->segment_bytes,
                                        .pool_segments = o->pool_segments,
                                        .max_level = o->core.max_level,
                                        .create = true,
                                        .buffered = o->sync != REPLOG_SYNC_ALWAYS};
    uint64_t start_ms = clock_mono_ms();
    replog_status status = wal_open(&options, &r->wal, err);
    if (status == REPLOG_RESOURCE_EXHAUSTED && reserve_use(&r->log_reserve))
        status = wal_open(&options, &r->wal, err);
    if (status == REPLOG_OK)
        status =
            lineage_complete(disk, path.text, wal_identity(r->wal).cluster_id,
                             wal_promotion(r->wal).predecessor_id, &r->options.core.lineage, err);
    if (status == REPLOG_OK) status = check_tail(r, err);
    if (status != REPLOG_OK) return status;
    struct config members;
    wal_base_config(r->wal, &members);
    if (wal_identity(r->wal).bootstrap == WAL_EMPTY && members.n_members == 0)
        status = aside_name_predecessor(r->io, r->wal, err);
    if (status == REPLOG_OK)
        log_event(r->io->log, LOG_INFO, "log_opened", log_text("dir", path.text),
                  log_u64("first_seq", wal_first_seq(r->wal)),
                  log_u64("last_seq", wal_tail(r->wal).seq),
                  log_u64("torn_bytes", wal_torn_bytes(r->wal)),
                  log_u64("ms", clock_mono_ms() - start_ms));
    return status;
}

static void close_wal(struct replica *r) {
    wal_close(r->wal);
    r->wal = NULL;
}

/* The store is of no use without its WAL. */
static replog_status replace_directory(struct replica *r, const char *cause, replog_error *err) {
    close_wal(r);
    store_space_before_open(&r->store_space);
    replog_status status = aside_finish_store(r->io, store_path_of(r), err);
    if (status == REPLOG_OK)
        status = aside_store(r->io, store_path_of(r), HEIR_HAS_HISTORY,
                             "it belongs to a damaged log", err);
    return status ? status : aside_wal(r->io, wal_path_of(r).text, cause, err);
}

replog_status opening_wal(struct replica *r, replog_error *err) {
    const struct disk *disk = r->io->disk;
    replog_error why;
    replog_status status = disk->make_dir(disk->ctx, r->options.dir, err);
    if (status == REPLOG_OK) status = disk_sync_name(disk, r->options.dir, err);
    for (unsigned step = 1; status == REPLOG_OK; step++) {
        status = try_wal(r, &why);
        unsigned old = status || step > 1 ? 0 : aside_find_wal(r->io, &r->options, r->wal);
        struct repair_facts f = {.wal = condition_of(status, &why), .old_directory_opens = old};
        enum repair_action action = f.wal && step < 3 ? plan_failure(r, &f)
                                    : f.wal           ? REPAIR_WAIT
                                                      : repair_plan(&f);
        if (action == REPAIR_RETURN_DIRECTORY) {
            close_wal(r);
            status = aside_return_wal(r->io, wal_path_of(r).text, old, err);
        } else if (action == REPAIR_REPLACE_DIRECTORY) {
            status = replace_directory(r, why.text, err);
        } else {
            return status ? refuse(&why, action, err) : REPLOG_OK;
        }
    }
    return status;
}

/* ---- The store */

replog_status opening_order(struct replica *r, enum store_heir heir, uint64_t base_seq,
                            replog_error *err) {
    return disk_put_mark(r->io->disk, store_path_of(r), ORDER, heir + 1 + ORDER_KINDS * base_seq,
                         err);
}

/* The order is removed first, so a crash can lose a new state, but cannot use half of one. */
static replog_status follow_order(struct replica *r, replog_error *err) {
    const struct disk *disk = r->io->disk;
    const char *path = store_path_of(r);
    uint64_t order;
    replog_error why;
    if (!disk_has_mark(disk, path, ORDER, &order)) return REPLOG_OK;
    enum store_heir heir = (enum store_heir)(order % ORDER_KINDS - 1);
    bool is_valid = order % ORDER_KINDS && order / ORDER_KINDS >= wal_base(r->wal).seq;
    replog_status status = disk_remove_mark(disk, path, ORDER, err);
    if (status != REPLOG_OK || !is_valid) return status;
    status = disk_put_mark(disk, path, ASIDE_STAYS, 0, &why);
    if (status == REPLOG_OK) status = aside_store(r->io, path, heir, "it is damaged", &why);
    if (status != REPLOG_OK)
        log_event(r->io->log, LOG_WARN, "state_not_repaired", log_text("error", why.text));
    else if (heir == HEIR_HAS_STATE)
        log_event(r->io->log, LOG_INFO, "store_filled", log_text("dir", path));
    return REPLOG_OK;
}

static replog_status finish_discard(struct replica *r, replog_error *err) {
    const char *dir = store_path_of(r);
    if (!r->io->finish_discard) return REPLOG_OK;
    replog_status status = r->io->finish_discard(r->io->ctx, dir, err);
    if (status != REPLOG_OK) return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
    r->options.core.was_store_discarded = true;
    log_event(r->io->log, LOG_WARN, "store_discarded", log_text("dir", dir),
              log_text("action", "it is copied from the leader"));
    return REPLOG_OK;
}

/* Looks at the store without changing it, and sets *is_behind if it cannot continue with this WAL.
 * If its list of tables has lost its end, it would open with an old state, and delete the newer
 * files. So a store that is behind without a reason must have none of those. */
static replog_status examine_store(struct replica *r, bool *is_behind, replog_error *err) {
    const struct replica_io *io = r->io;
    const char *path = store_path_of(r);
    struct store *index = NULL;
    struct runs_header header = RUNS_NO_HEADER;
    uint64_t durable_seq = 0, base_seq = wal_base(r->wal).seq;
    bool has_newer_files = false;
    replog_status status = io->open_store(io->ctx, path, STORE_TO_READ, &index, err);
    if (status == REPLOG_OK) {
        status = runs_header_get(index, &header, err);
        durable_seq = min_u64(index->ops->applied(index), header.whole_seq);
        has_newer_files = index->has_unlisted_tables;
        io->close_store(io->ctx, index);
    }
    *is_behind = durable_seq < max_u64(base_seq, 1);
    if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) return status;
    bool has_begun_again = base_seq == wal_tail(r->wal).seq;
    if (durable_seq >= base_seq || has_begun_again ||
        disk_has_mark(io->disk, path, STORE_FILLING, NULL) ||
        !(has_newer_files || runs_last_file(io->disk, path) > header.last_file))
        return REPLOG_OK;
    return error_set(err, REPLOG_DATA_LOSS,
                     "store: %s ends with seq %" PRIu64
                     ", before the log begins, and has files that "
                     "it does not list: its MANIFEST is cut off, or tables are missing",
                     path, durable_seq);
}

static replog_status try_store(struct replica *r, bool is_behind, replog_error *err) {
    const struct replica_io *io = r->io;
    const char *path = store_path_of(r);
    damage_load_store(&r->damage, io->disk, path);
    r->skips_compactions = r->damage.tables != CONDITION_WHOLE;
    replog_status status = io->open_store(io->ctx, path, STORE_TO_WRITE, &r->index, err);
    bool may_be_filled = wal_base(r->wal).seq > 0 || wal_identity(r->wal).bootstrap == WAL_EMPTY;
    if (status == REPLOG_OK) status = io->disk->make_dir(io->disk->ctx, path, err);
    if (status == REPLOG_OK && is_behind && may_be_filled &&
        !disk_has_mark(io->disk, path, STORE_FILLING, NULL))
        status = disk_put_mark(io->disk, path, STORE_FILLING, 0, err);
    const struct runs_options runs = {.index = r->index,
                                      .wal = r->wal,
                                      .disk = io->disk,
                                      .dir = path,
                                      .log = io->log,
                                      .buffer_bytes = r->options.run_buffer_bytes,
                                      .wake = run_workers_wake,
                                      .user = &r->run_workers,
                                      .suspect = damage_note_hole,
                                      .suspect_user = r};
    if (status == REPLOG_OK) status = runs_open(&runs, &r->store, err);
    if (status == REPLOG_OK) store_space_worked(&r->store_space);
    if (status == REPLOG_OK)
        status = apply_open(r->wal, r->store, r->options.max_sessions, &r->applier, err);
    if (status == REPLOG_OK)
        log_event(io->log, LOG_INFO, "store_opened", log_u64("applied_seq", apply_seq(r->applier)));
    return status;
}

void opening_close_store(struct replica *r) {
    apply_close(r->applier);
    r->applier = NULL;
    store_close(r->store);
    if (r->index) r->io->close_store(r->io->ctx, r->index);
    r->store = r->index = NULL;
}

/* The core reads all records that the store lacks, and a repair of the WAL needs the core. So
 * damage among these records counts against the WAL, and so does a store that is ahead of it. An
 * empty WAL next to a store is left to a person, because its disk may not be mounted. */
static struct repair_facts blame(struct replica *r, bool is_ahead, replog_status status,
                                 const replog_error *why) {
    enum condition condition = condition_of(status, why);
    if (is_ahead && wal_identity(r->wal).bootstrap == WAL_EMPTY) return (struct repair_facts){0};
    if (is_ahead || wal_damaged_seq(r->wal)) return (struct repair_facts){.wal = condition};
    return (struct repair_facts){.store = condition};
}

static replog_status carry_out(struct replica *r, enum repair_action action, unsigned old,
                               const char *cause, replog_error *err) {
    const char *path = store_path_of(r);
    if (action == REPAIR_RETURN_STORE) {
        r->has_store_returned = true;
        /* A search only reads, so the store may still fail. It must not return for ever then. */
        replog_status status = aside_return_store(r->io, path, old, err);
        return status ? status : disk_put_mark(r->io->disk, path, ASIDE_STAYS, 0, err);
    }
    if (action == REPAIR_REPLACE_STORE)
        return aside_store(r->io, path, wal_base(r->wal).seq ? HEIR_HAS_HISTORY : HEIR_IS_EMPTY,
                           cause, err);
    replog_status status = replace_directory(r, cause, err);
    return status ? status : try_wal(r, err);
}

static void note_opened(struct replica *r) {
    r->stats.has_wal_aside = aside_awaits_wal(r->io, r->wal); /* before anyone can call init */
    damage_load_wal(&r->damage, r->io->disk, r->wal);
    aside_note_cluster(r->io, store_path_of(r), r->wal);
    (void)disk_remove_mark(r->io->disk, store_path_of(r), ASIDE_STAYS, NULL);
    if (r->has_store_returned) holes_note_missing_files(&r->damage.holes, r->store);
    if (r->skips_compactions)
        log_event(r->io->log, LOG_ERROR, "store_damaged",
                  log_text("error", "a table could not be read before this start"));
}

replog_status opening_state(struct replica *r,
                            replog_status (*open_core)(struct replica *r, replog_error *err),
                            replog_error *err) {
    replog_error why;
    store_space_before_open(&r->store_space);
    replog_status status = finish_discard(r, err);
    if (status == REPLOG_OK) status = follow_order(r, err);
    if (status == REPLOG_OK) status = aside_finish_store(r->io, store_path_of(r), err);
    for (unsigned step = 1; status == REPLOG_OK; step++) {
        bool is_behind = false;
        uint64_t seq;
        status = examine_store(r, &is_behind, &why);
        bool may_return = is_behind && !r->has_store_returned;
        unsigned old = may_return && step == 1 && status == REPLOG_OK
                           ? aside_find_store(r->io, &r->options, r->wal, false, &seq)
                           : 0;
        if (!old && status == REPLOG_OK) status = try_store(r, is_behind, &why);
        if (!old && status == REPLOG_OK) status = open_core(r, &why);
        if (!old && status == REPLOG_OK) break;
        bool is_ahead = r->index && r->index->ops->applied(r->index) > wal_tail(r->wal).seq;
        struct repair_facts f = blame(r, is_ahead, status, &why);
        opening_close_store(r);
        if (f.wal && may_return) old = aside_find_store(r->io, &r->options, r->wal, true, &seq);
        f.old_store_opens = old;
        bool has_plan = (old || f.wal || f.store) && step < MOST_STEPS;
        enum repair_action action = has_plan ? plan_failure(r, &f) : REPAIR_WAIT;
        if (action == REPAIR_WAIT || action == REPAIR_REFUSE) return refuse(&why, action, err);
        store_space_before_open(&r->store_space);
        /* Without that store, nothing would show that this WAL has lost records. */
        status =
            is_ahead ? disk_put_mark(r->io->disk, wal_dir(r->wal), ASIDE_STAYS, 0, err) : REPLOG_OK;
        if (status == REPLOG_OK) status = carry_out(r, action, old, why.text, err);
    }
    if (status == REPLOG_OK) note_opened(r);
    return status;
}
