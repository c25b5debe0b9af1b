#include "replica/repair/aside.h"

#include <stdio.h>

#include "base/error.h"
#include "base/logger.h"
#include "runs/salvage.h"
#include "state/apply.h"
#include "wal/offline/adopt.h"
#include "wal/repair.h"

#define WHOLE   "WHOLE"   /* in a successor: it only has to take the place of the old store */
#define CLUSTER "CLUSTER" /* in a store that was set aside: the id */

struct wal_path aside_path(const char *path, unsigned n) {
    struct wal_path out;
    (void)snprintf(out.text, sizeof out.text, n > 1 ? "%.*s.damaged.%u" : "%.*s.damaged",
                   (int)(sizeof out.text - sizeof ".damaged.4294967295"), path, n);
    return out;
}

static void note_file(const char *name, void *has_files) {
    (void)name;
    *(bool *)has_files = true;
}

bool aside_has_files(const struct disk *disk, const char *dir) {
    bool has = false;
    (void)disk->list(disk->ctx, dir, note_file, &has, NULL);
    return has;
}

bool aside_exists(const struct replica_io *io, const char *path, unsigned n) {
    const struct wal_path aside = aside_path(path, n);
    return aside_has_files(io->disk, aside.text) || runs_have_dir(io->disk, aside.text);
}

bool aside_has_any(const struct replica_io *io, const char *path) {
    for (unsigned n = 1; n <= ASIDE_MAX; n++)
        if (aside_exists(io, path, n)) return true;
    return false;
}

bool aside_awaits_wal(const struct replica_io *io, const struct wal *wal) {
    return wal_identity(wal).bootstrap == WAL_EMPTY && aside_has_any(io, wal_dir(wal));
}

bool aside_is_kept(const struct replica_io *io, const char *path) {
    for (unsigned n = 1; n <= ASIDE_MAX; n++)
        if (disk_has_mark(io->disk, aside_path(path, n).text, ASIDE_KEPT, NULL)) return true;
    return false;
}

/* ---- Setting aside */

static void log_aside(const struct replica_io *io, bool is_store, const char *path,
                      const char *cause) {
    log_event(io->log, LOG_ERROR, is_store ? "damaged_store_set_aside" : "damaged_log_set_aside",
              log_text("dir", path), log_text("error", cause),
              log_text("action", "its files stay until this member is complete"));
}

replog_status aside_wal(const struct replica_io *io, const char *path, const char *cause,
                        replog_error *err) {
    replog_status status = io->set_aside(io->ctx, path, err);
    if (status == REPLOG_OK) log_aside(io, false, path, cause);
    return status;
}

replog_status aside_name_predecessor(const struct replica_io *io, struct wal *wal,
                                     replog_error *err) {
    struct wal_remains remains = {0};
    for (unsigned n = ASIDE_MAX; n > 0 && remains.identity.incarnation == 0; n--)
        wal_find_remains(io->disk, aside_path(wal_dir(wal), n).text, &remains);
    const struct wal_identity *old = &remains.identity;
    if (old->incarnation == 0) return REPLOG_OK;
    /* The cluster may not have taken in the last directory, which was itself a replacement. */
    if (old->bootstrap != WAL_EMPTY || remains.config.n_members != 1)
        remains.config = (struct config){
            .n_members = 1,
            .members = {{.id = wal_identity(wal).member_id, .incarnation = old->incarnation}}};
    return wal_save_bootstrap(wal, WAL_EMPTY, old->cluster_id, &remains.config, (struct wal_pos){0},
                              0, err);
}

/* Enters the history of the store in `path` into the one in `next`. */
static replog_status hand_down_history(const struct replica_io *io, const char *path,
                                       const char *next, replog_error *err) {
    struct holes holes;
    struct salvage_job job = {.disk = io->disk, .old_dir = path, .holes = &holes};
    holes_init(&holes);
    holes_load(&holes, io->disk, path);
    replog_status status = io->open_store(io->ctx, path, STORE_TO_READ, &job.old, err);
    job.may_lack_tables = status == REPLOG_DATA_LOSS || (job.old && job.old->has_unlisted_tables &&
                                                         job.old->ops->applied(job.old) == 0);
    if (job.may_lack_tables && job.old) io->close_store(io->ctx, job.old);
    if (job.may_lack_tables) {
        job.old = NULL;
        status = io->open_store(io->ctx, path, STORE_INTACT_TABLES, &job.old, err);
    }
    if (status == REPLOG_OK)
        status = io->open_store(io->ctx, next, STORE_TO_WRITE, &job.index, err);
    if (status == REPLOG_OK) status = runs_salvage(&job, err);
    if (job.index) io->close_store(io->ctx, job.index);
    if (job.old) io->close_store(io->ctx, job.old);
    if (status == REPLOG_OK) status = holes_save(&holes, io->disk, next, err);
    holes_free(&holes);
    if (status == REPLOG_OK)
        log_event(io->log, LOG_INFO, "history_kept", log_u64("mib", job.kept_bytes >> 20));
    return status;
}

replog_status aside_finish_store(const struct replica_io *io, const char *path, replog_error *err) {
    const struct disk *disk = io->disk;
    const struct wal_path next = disk_path(path, STORE_NEXT);
    replog_status status = REPLOG_OK;
    if (disk_has_mark(disk, next.text, WHOLE, NULL)) {
        if (runs_have_dir(disk, path))
            status = io->move_dir(io->ctx, disk_path(path, RUNS_DIR).text,
                                  disk_path(next.text, RUNS_DIR).text, err);
        if (status == REPLOG_OK) status = io->set_aside(io->ctx, path, err);
    } else if (aside_has_files(disk, next.text)) {
        io->remove_dir(io->ctx, next.text);
    }
    for (unsigned n = 1; status == REPLOG_OK && n <= ASIDE_MAX; n++) {
        const struct wal_path heir = disk_path(aside_path(path, n).text, STORE_NEXT);
        if (disk_has_mark(disk, heir.text, WHOLE, NULL))
            status = io->bring_back(io->ctx, heir.text, path, err);
    }
    bool has_mark = status == REPLOG_OK && disk_has_mark(disk, path, WHOLE, NULL);
    return has_mark ? disk_remove_mark(disk, path, WHOLE, err) : status;
}

replog_status aside_store(const struct replica_io *io, const char *path, enum store_heir heir,
                          const char *cause, replog_error *err) {
    const struct wal_path next = disk_path(path, STORE_NEXT);
    replog_error why;
    if (heir != HEIR_HAS_STATE) io->remove_dir(io->ctx, next.text);
    if (heir == HEIR_HAS_HISTORY && !runs_have_dir(io->disk, path)) heir = HEIR_IS_EMPTY;
    replog_status status = heir ? hand_down_history(io, path, next.text, &why) : REPLOG_NOT_FOUND;
    if (status == REPLOG_OK) status = disk_put_mark(io->disk, next.text, WHOLE, 0, &why);
    if (status != REPLOG_OK && heir) {
        io->remove_dir(io->ctx, next.text);
        if (heir == HEIR_HAS_STATE || status == REPLOG_RESOURCE_EXHAUSTED)
            return error_copy(err, &why);
        log_event(io->log, LOG_WARN, "history_not_kept", log_text("error", why.text));
    }
    status = status ? io->set_aside(io->ctx, path, err) : aside_finish_store(io, path, err);
    if (status == REPLOG_OK) log_aside(io, true, path, cause);
    return status;
}

/* A WAL that replaces an unreadable one learns its cluster only when it is taken in. */
void aside_note_cluster(const struct replica_io *io, const char *path, const struct wal *wal) {
    uint64_t cluster_id = wal_identity(wal).cluster_id;
    struct config predecessor;
    wal_base_config(wal, &predecessor);
    if (!cluster_id && predecessor.n_members) return;
    for (unsigned n = 1; n <= ASIDE_MAX; n++) {
        const struct wal_path aside = aside_path(path, n);
        if (aside_exists(io, path, n) && !disk_has_mark(io->disk, aside.text, CLUSTER, NULL))
            (void)disk_put_mark(io->disk, aside.text, CLUSTER, cluster_id ? cluster_id : 1, NULL);
    }
}

bool aside_is_of_cluster(const struct replica_io *io, const char *path, unsigned n,
                         uint64_t cluster_id) {
    uint64_t noted_id;
    (void)disk_has_mark(io->disk, aside_path(path, n).text, CLUSTER, &noted_id);
    return aside_exists(io, path, n) && (!noted_id || noted_id == cluster_id);
}

/* ---- Searching. Each search reads what a start would read. */

static void ignore(void *user) {
    (void)user;
}

/* Returns the applied seq of a store that would open with this WAL, or else 0. */
static uint64_t probe_store(const struct replica_io *io, const struct replica_options *options,
                            struct wal *wal, const char *dir) {
    struct runs_options runs = {
        .wal = wal, .disk = io->disk, .dir = dir, .wake = ignore, .is_probe = true};
    struct store *store = NULL;
    struct applier *applier = NULL;
    if (io->open_store(io->ctx, dir, STORE_TO_READ, &runs.index, NULL) != REPLOG_OK) return 0;
    bool opens =
        runs_open(&runs, &store, NULL) == REPLOG_OK &&
        store->ops->whole_seq(store) >= max_u64(wal_base(wal).seq, 1) &&
        apply_open(wal, store, options->max_sessions, &applier, &(replog_error){0}) == REPLOG_OK &&
        config_find_directory(&apply_config(applier)->config, wal_identity(wal).incarnation);
    uint64_t seq = opens ? apply_seq(applier) : 0;
    apply_close(applier);
    store_close(store);
    io->close_store(io->ctx, runs.index);
    return seq;
}

unsigned aside_find_store(const struct replica_io *io, const struct replica_options *options,
                          struct wal *wal, bool takes_replaced, uint64_t *applied_seq) {
    const struct wal_path path = disk_path(options->dir, "store");
    unsigned found = 0;
    *applied_seq = 0;
    for (unsigned n = 1; n <= ASIDE_MAX; n++) {
        const struct wal_path aside = aside_path(path.text, n);
        if (!aside_exists(io, path.text, n) ||
            (!takes_replaced && disk_has_mark(io->disk, aside.text, ASIDE_STAYS, NULL)))
            continue;
        uint64_t seq = probe_store(io, options, wal, aside.text);
        if (seq > *applied_seq) found = n;
        *applied_seq = max_u64(*applied_seq, seq);
    }
    return found;
}

/* With the mark, damage has kept the tail from being truncated, so all of it must be readable. */
static bool probe_wal(const struct replica_io *io, const struct replica_options *options,
                      const char *dir) {
    const struct wal_options to_read = {.disk = io->disk,
                                        .dir = dir,
                                        .member_id = options->core.self,
                                        .max_level = options->core.max_level,
                                        .read_only = true};
    struct wal *wal = NULL;
    uint64_t applied_seq = 0;
    if (wal_open(&to_read, &wal, NULL) != REPLOG_OK) return false;
    if (!disk_has_mark(io->disk, dir, WAL_DAMAGED, NULL))
        (void)aside_find_store(io, options, wal, false, &applied_seq);
    bool opens = wal_identity(wal).bootstrap == WAL_BOOTSTRAPPED &&
                 !wal_read_from(wal, max_u64(applied_seq + 1, wal_first_seq(wal)), NULL);
    wal_close(wal);
    return opens;
}

unsigned aside_find_wal(const struct replica_io *io, const struct replica_options *options,
                        const struct wal *successor) {
    if (wal_identity(successor).bootstrap != WAL_EMPTY) return 0;
    for (unsigned n = ASIDE_MAX; n > 0; n--) {
        const struct wal_path aside = aside_path(wal_dir(successor), n);
        struct wal_remains remains;
        if (!aside_exists(io, wal_dir(successor), n)) continue;
        wal_find_remains(io->disk, aside.text, &remains);
        if (remains.identity.bootstrap == WAL_EMPTY) continue;
        bool stays = disk_has_mark(io->disk, aside.text, ASIDE_STAYS, NULL);
        return !stays && probe_wal(io, options, aside.text) ? n : 0;
    }
    return 0;
}

/* ---- Returning */

static replog_status bring_back(const struct replica_io *io, const char *aside, const char *path,
                                replog_error *err) {
    replog_status status = io->bring_back(io->ctx, aside, path, err);
    if (status == REPLOG_OK)
        log_event(io->log, LOG_INFO, "directory_returned", log_text("dir", path));
    return status;
}

replog_status aside_return_wal(const struct replica_io *io, const char *path, unsigned n,
                               replog_error *err) {
    const struct wal_path aside = aside_path(path, n);
    replog_status status = disk_remove_mark(io->disk, aside.text, WAL_DAMAGED, err);
    return status ? status : bring_back(io, aside.text, path, err);
}

/* Each successor has passed the runs on, unless it could not read its index. */
static replog_status take_runs_back(const struct replica_io *io, const char *path,
                                    const char *aside, replog_error *err) {
    const struct wal_path to = disk_path(aside, RUNS_DIR);
    if (runs_last_file(io->disk, aside)) return REPLOG_OK;
    for (unsigned n = 1; n <= ASIDE_MAX + 1; n++) {
        const struct wal_path other = aside_path(path, n);
        const char *dir = n <= ASIDE_MAX ? other.text : path;
        if (!runs_last_file(io->disk, dir)) continue;
        io->remove_dir(io->ctx, to.text);
        return io->move_dir(io->ctx, disk_path(dir, RUNS_DIR).text, to.text, err);
    }
    return REPLOG_OK;
}

replog_status aside_return_store(const struct replica_io *io, const char *path, unsigned n,
                                 replog_error *err) {
    const struct wal_path aside = aside_path(path, n);
    replog_status status = take_runs_back(io, path, aside.text, err);
    if (status == REPLOG_OK) status = disk_remove_mark(io->disk, aside.text, CLUSTER, err);
    if (status == REPLOG_OK) status = disk_remove_mark(io->disk, aside.text, ASIDE_KEPT, err);
    if (status == REPLOG_OK) status = disk_remove_mark(io->disk, aside.text, ASIDE_STAYS, err);
    return status ? status : bring_back(io, aside.text, path, err);
}
