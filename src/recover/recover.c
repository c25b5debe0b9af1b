/* Decides whether the first directory can stay, and otherwise runs the steps that rebuild it. */
#include <stdarg.h>
#include <stdio.h>

#include "recover/recover_impl.h"
#include "runs/copy.h"
#include "state/entries/archived.h"
#include "state/entries/continuity.h"
#include "wal/offline/adopt.h"
#include "wal/repair.h"

void job_report(struct job *j, const char *format, ...) {
    char text[WAL_PATH_BYTES + 1024];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    j->n_missing++;
    j->r->report(text);
}

static void ignore(void *user) {
    (void)user;
}

replog_status job_open_runs(const struct job *j, struct store *index, struct wal *wal,
                            const char *dir, bool is_probe, struct store **store,
                            replog_error *err) {
    const struct runs_options options = {.index = index,
                                         .wal = wal,
                                         .disk = j->io->disk,
                                         .dir = dir,
                                         .log = j->io->log,
                                         .wake = ignore,
                                         .is_probe = is_probe};
    return runs_open(&options, store, err);
}

static bool passes(void *user, const struct missing_blocks *m) {
    (void)user;
    return m->log_id == 0;
}

/* Reads all entries of a store, and checks that they fit each other. */
static replog_status check_entries(struct store *store, bool reads_history, replog_error *err) {
    struct continuity c = {0};
    struct store_scan *scan = NULL;
    struct store_op op;
    replog_status status = store->ops->scan_open(store, NULL, &scan, &(uint64_t){0}, err);
    if (status == REPLOG_OK && !reads_history) {
        c = (struct continuity){.omitted = &prefixes_all, .passes_gap = passes};
        runs_scan_omit(scan, &prefixes_all);
    }
    for (uint64_t n = 1; !status; n++) status = continuity_scan_next(&c, n, store, scan, &op, err);
    if (scan) store->ops->scan_close(scan);
    continuity_clear(&c);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* Passes the result to the caller. A restored or recovered cluster has the archive of its
 * predecessor in its state, but writes nothing there until it enables it. */
static replog_status approve(const struct job *j, struct wal *wal, struct store *index,
                             replog_error *err) {
    struct archive_state state = {0};
    if (!j->r->approve) return REPLOG_OK;
    replog_status status = archived_get_state(index, &state, err);
    /* Without any WAL, only the state has the id of the old cluster. */
    uint64_t id =
        j->stand_in.n_members && state.cluster_id ? state.cluster_id : j->identity.cluster_id;
    const struct recovered result = {wal, id, state.cluster_id == id || j->archiving_id == id,
                                     j->n_missing > 0};
    return status ? status : j->r->approve(j->r->user, &result, err);
}

/* ---- A whole directory */

static bool is_best_log(const struct job *j, struct wal *wal) {
    const struct wal_pos tail = wal_tail(wal);
    if (wal_identity(wal).bootstrap != WAL_BOOTSTRAPPED || j->known_seq > tail.seq ||
        j->doubtful_seq || (j->end.chain != tail.chain && j->end.seq > wal_base(wal).seq))
        return false;
    for (const struct place *s = j->sources; s < j->sources + j->n_sources; s++)
        if (s->index && s->index->ops->applied(s->index) > tail.seq) return false;
    return wal_read_from(wal, wal_first_seq(wal), NULL) == REPLOG_OK;
}

static bool has_whole_store(const struct job *j, struct wal *wal) {
    const struct place *s = j->sources;
    struct store *store = NULL;
    struct applier *applier = NULL;
    replog_error err;
    if (!s->index || disk_has_mark(j->io->disk, s->store_dir.text, STORE_DAMAGED, NULL) ||
        disk_has_mark(j->io->disk, s->store_dir.text, STORE_DISCARDED, NULL) ||
        job_open_runs(j, s->index, wal, s->store_dir.text, true, &store, &err))
        return false;
    uint64_t seq = store->ops->whole_seq(store);
    bool is_whole =
        seq >= wal_base(wal).seq && (seq == 0 || (!apply_open(wal, store, 0, &applier, &err) &&
                                                  !check_entries(store, true, &err)));
    apply_close(applier);
    store_close(store);
    return is_whole;
}

/* Returns the WAL of the first directory if that can stay as it is, and otherwise NULL. */
static struct wal *open_whole(const struct job *j) {
    const struct wal_options options = {
        .disk = j->io->disk, .dir = j->sources->wal_dir.text, .read_only = true};
    struct wal *wal = NULL;
    if (!wal_open(&options, &wal, NULL) && is_best_log(j, wal) && has_whole_store(j, wal))
        return wal;
    wal_close(wal);
    return NULL;
}

/* ---- Rebuilding */

static replog_status replay(struct job *j, replog_error *err) {
    enum { STEP_BYTES = 1 << 20 };
    struct applier *applier = NULL;
    replog_error why;
    replog_status status =
        job_open_runs(j, j->index, j->wal, j->store_dir.text, false, &j->store, err);
    if (status == REPLOG_OK) status = apply_open(j->wal, j->store, 0, &applier, err);
    for (uint64_t seq = j->state_seq; status == REPLOG_OK && seq < j->tail_seq;)
        status = apply_step(applier, j->tail_seq, STEP_BYTES, &seq, err);
    if (status == REPLOG_OK) status = apply_flush(applier, &(uint64_t){0}, err);
    if (status == REPLOG_OK) status = history_complete(j, apply_logs(applier), err);
    if (status == REPLOG_OK) status = keys_derive(j, apply_logs(applier), err);
    if (status == REPLOG_OK && check_entries(j->store, false, &why)) {
        job_report(j, "entries of the state: %s", why.text);
        status = disk_put_mark(j->io->disk, j->store_dir.text, STORE_LACKS_ENTRIES, 1, err);
    }
    if (status == REPLOG_OK) status = apply_flush(applier, &(uint64_t){0}, err);
    if (status == REPLOG_OK) status = apply_reload(applier, err); /* as a start does */
    if (status == REPLOG_OK) status = new_log_finish(j, applier, err);
    apply_close(applier);
    return status;
}

static replog_status make_next(const struct job *j, const char *parent, struct wal_path *next,
                               replog_error *err) {
    const struct disk *disk = j->io->disk;
    *next = disk_path(parent, STORE_NEXT);
    j->io->remove_dir(j->io->ctx, next->text);
    return disk->make_dir(disk->ctx, parent, err);
}

static replog_status build(struct job *j, replog_error *err) {
    const struct replica_io *io = j->io;
    if (!j->identity.member_id)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "no file shows which member %s was: name another directory first",
                         j->r->dirs[0]);
    replog_status status = state_choose(j, err);
    if (!status) status = make_next(j, j->sources->wal_dir.text, &j->wal_dir, err);
    if (!status) status = make_next(j, j->sources->store_dir.text, &j->store_dir, err);
    if (!status) status = new_log_write(j, err);
    if (!status)
        status = io->open_store(io->ctx, j->store_dir.text, STORE_TO_WRITE, &j->index, err);
    if (!status) status = state_copy(j, err);
    state_close(j);
    if (!status) status = state_complete(j, err);
    if (!status) status = history_inherit(j, err);
    if (!status) status = replay(j, err);
    bool is_accepted = !j->n_missing || j->r->accepts_gaps;
    if (!status && is_accepted) status = approve(j, j->wal, j->index, err);
    store_close(j->store);
    if (j->index) io->close_store(io->ctx, j->index);
    wal_close(j->wal);
    if (status == REPLOG_DATA_LOSS && j->tail_seq) {
        const replog_error why = *err;
        return error_set(err, status,
                         "%s is unchanged, because too much is damaged: add the directory of "
                         "another member, or restore a backup (%.200s)",
                         j->r->dirs[0], why.text);
    }
    if (status || is_accepted) return status;
    return error_set(err, REPLOG_DATA_LOSS,
                     "%s is unchanged, because these parts are missing: add the directories of "
                     "other members, or give the parts up with --accept-gaps",
                     j->r->dirs[0]);
}

static replog_status rebuild(struct job *j, replog_error *err) {
    replog_status status = build(j, err);
    sources_close(j);
    if (status != REPLOG_OK) {
        j->io->remove_dir(j->io->ctx, j->wal_dir.text);
        j->io->remove_dir(j->io->ctx, j->store_dir.text);
        return status;
    }
    status = swap_begin(j, err);
    return status ? status : swap_finish(j->r, err);
}

static replog_status run(struct job *j, replog_error *err) {
    const struct recovery *r = j->r;
    replog_status status = sources_lock(j, err);
    if (status == REPLOG_OK) status = r->finish_move(j->sources->wal_dir.text, err);
    if (status == REPLOG_OK) status = r->finish_move(j->sources->store_dir.text, err);
    if (status != REPLOG_OK) return status;
    if (disk_has_mark(j->io->disk, r->dirs[0], RECOVER_MARK, NULL)) return swap_finish(r, err);
    /* These also delete the result of a run that has ended before its mark. */
    j->io->remove_dir(j->io->ctx, disk_path(j->sources->wal_dir.text, STORE_NEXT).text);
    status = aside_finish_store(j->io, j->sources->store_dir.text, err);
    if (status == REPLOG_OK) status = sources_open(j, err);
    if (status == REPLOG_OK) status = best_log_find(j, err);
    if (status != REPLOG_OK) return status;
    struct wal *wal = open_whole(j);
    status = wal ? approve(j, wal, j->sources->index, err) : rebuild(j, err);
    wal_close(wal);
    return status;
}

replog_status recover_run(const struct recovery *r, replog_error *err) {
    struct job j = {.r = r, .io = r->io};
    replog_status status = run(&j, err);
    sources_close(&j);
    for (size_t i = 0; i < 2 * j.n_sources; i++)
        if (j.sources[i / 2].locks[i % 2]) r->io->disk->unlock(j.sources[i / 2].locks[i % 2]);
    free(j.sources);
    free(j.spans);
    free(j.lost);
    keys_free(&j);
    return status;
}
