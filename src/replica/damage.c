#include "replica/damage.h"

#include <stdio.h>

#include "base/error.h"
#include "base/logger.h"
#include "state/apply.h"
#include "wal/offline/adopt.h"

enum { PATH_BYTES = 4096 };

void damage_aside_path(char *out, size_t size_bytes, const char *path, unsigned n) {
    (void)snprintf(out, size_bytes, n > 1 ? "%s.damaged.%u" : "%s.damaged", path, n);
}

/* ---- Other members */

/* Finds the newest CONFIG in the store, which is never far behind the log, and in the log's
 * manifest. */
static void find_members(const struct replica_io *io, const char *dir, struct config *config) {
    char path[PATH_BYTES];
    struct store *store = NULL;
    struct apply_config applied = {0};
    struct wal_remains remains;
    replog_error ignored;
    (void)snprintf(path, sizeof path, "%s/store", dir);
    if (io->open_store(io->ctx, path, &store, &ignored) == REPLOG_OK) {
        apply_find_config(store, &applied);
        io->close_store(io->ctx, store);
    }
    (void)snprintf(path, sizeof path, "%s/wal", dir);
    wal_find_remains(io->disk, path, &remains);
    bool has_members =
        remains.identity.bootstrap == WAL_BOOTSTRAPPED && remains.config.n_members > 0;
    bool is_newer = applied.config.n_members == 0 || remains.config_seq > applied.seq;
    *config = has_members && is_newer ? remains.config : applied.config;
}

bool damage_is_repairable(const struct replica_io *io, const struct replica_options *options) {
    struct config config;
    find_members(io, options->dir, &config);
    if (config.n_members > 0) return config.n_members > 1;
    return options->core.cluster.n_members > 1 || options->core.join.n_members > 0;
}

enum damage_turn damage_store_turn(const struct replica_view *view, uint64_t own,
                                   uint64_t base_seq) {
    if (view->is_seeding) return DAMAGE_REPLACE_NOW;
    if (!view->leader_incarnation) return DAMAGE_KEEP;
    uint64_t last = 0;
    bool has_source = false;
    for (unsigned i = 0; i < view->n_peers; i++) {
        const struct replica_member *p = &view->peers[i];
        if (!config_votes(&view->config.members[i]) || !p->online || p->applied_seq < base_seq)
            continue;
        if (p->wholeness == WHOLENESS_GAP) continue;
        has_source |= p->incarnation != own;
        if (!last || p->incarnation == view->leader_incarnation) last = p->incarnation;
    }
    return !has_source ? DAMAGE_KEEP : last == own ? DAMAGE_REPLACE_LAST : DAMAGE_REPLACE_NOW;
}

bool damage_leader_is_whole(const struct replica_view *view) {
    for (const struct replica_member *p = view->peers; p < view->peers + view->n_peers; p++)
        if (p->incarnation == view->leader_incarnation && p->online && !view->has_diverged)
            return p->wholeness == WHOLENESS_PROVEN;
    return false;
}

/* ---- Setting aside */

replog_status damage_mark_log(const struct replica_io *io, const char *path) {
    return disk_replace(io->disk, path, "DAMAGED", &(struct buffer){0}, &(bool){false}, NULL);
}

bool damage_take_mark(const struct replica_io *io, const char *path) {
    char mark[PATH_BYTES + 16];
    (void)snprintf(mark, sizeof mark, "%s/DAMAGED", path);
    struct disk_file *file = NULL;
    if (io->disk->open(io->disk->ctx, mark, DISK_READ, &file, NULL) != REPLOG_OK) return false;
    io->disk->close(file);
    return io->disk->unlink(io->disk->ctx, mark, NULL) == REPLOG_OK;
}

static replog_status set_aside(const struct replica_io *io, const char *path, const char *cause,
                               bool is_store, replog_error *err) {
    if (!io->set_aside) return error_set(err, REPLOG_DATA_LOSS, "%s", cause);
    replog_status status = io->set_aside(io->ctx, path, err);
    if (status == REPLOG_OK)
        log_event(io->log, LOG_ERROR,
                  is_store ? "damaged_store_set_aside" : "damaged_log_set_aside",
                  log_text("dir", path), log_text("error", cause),
                  log_text("action", "everything is copied from the other members"));
    return status;
}

replog_status damage_set_log_aside(const struct replica_io *io, const char *path, const char *cause,
                                   replog_error *err) {
    return set_aside(io, path, cause, false, err);
}

replog_status damage_set_store_aside(const struct replica_io *io, const char *path,
                                     const char *cause, replog_error *err) {
    return set_aside(io, path, cause, true, err);
}

replog_status damage_mark_replacement(const struct replica_io *io, struct wal *wal,
                                      const char *path, replog_error *err) {
    char aside[PATH_BYTES + 16];
    struct wal_remains remains = {0};
    for (unsigned n = DAMAGE_MAX_ASIDE; n > 0 && remains.identity.incarnation == 0; n--) {
        damage_aside_path(aside, sizeof aside, path, n);
        wal_find_remains(io->disk, aside, &remains);
    }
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

/* ---- Cleaning up */

bool damage_clean(struct replica *r, const struct replica_io *io, const char *dir) {
    struct replica_view view;
    char path[PATH_BYTES];
    replica_view(r, &view);
    uint64_t own = wal_identity(replica_log(r)).incarnation;
    const struct config_member *self = config_find_directory(&view.config, own);
    bool is_complete = view.bootstrap == WAL_BOOTSTRAPPED && !view.is_seeding && self &&
                       self->needed_seq == 0 && !self->is_released && self->role <= MEMBER_LEARNER;
    if (!is_complete) return false;
    for (int i = 0; i < 2 && io->drop_aside; i++) {
        (void)snprintf(path, sizeof path, "%s/%s", dir, i ? "wal" : "store");
        io->drop_aside(io->ctx, path, false);
    }
    return true;
}
