#include "replica/repair/leftovers.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/clock.h"
#include "base/logger.h"
#include "replica/repair/aside.h"
#include "replica/replica_impl.h"
#include "runs/orphans.h"
#include "runs/rescue.h"

enum { LOOK_MS = 100, FIRST_PAUSE_MS = 1000, MOST_PAUSE_MS = 16000, REST_TIMES = 4 };

void leftovers_free(struct leftovers *l) {
    buffer_free(&l->files);
}

static struct wal_path dir_of(const struct leftovers *l) {
    const struct wal_path *own = &l->replica->store_space.dir;
    return l->source ? aside_path(own->text, l->source) : *own;
}

/* An index that does not open in any way has nothing to give, unless that may pass. */
static replog_status search_index(struct leftovers *l, struct rescue *rescue,
                                  const struct run_dir *runs, replog_error *err) {
    const struct replica_io *io = l->replica->io;
    const struct wal_path dir = dir_of(l);
    struct store *index = NULL;
    replog_status opened = io->open_store(io->ctx, dir.text, STORE_TO_READ, &index, err);
    if (condition_of(opened, err) == CONDITION_UNREADABLE) {
        if (!l->failing_since_ms) l->failing_since_ms = clock_mono_ms() | 1;
        if (clock_mono_ms() < l->failing_since_ms + DAMAGE_PATIENCE_MS) return opened;
    }
    /* Only the first of these needs disk space. */
    if (opened && io->open_store(io->ctx, dir.text, STORE_INTACT_BLOCKS, &index, NULL) &&
        io->open_store(io->ctx, dir.text, STORE_INTACT_TABLES, &index, NULL))
        return REPLOG_OK;
    replog_status status = rescue_from_index(rescue, index, runs, err);
    io->close_store(io->ctx, index);
    return status;
}

static replog_status enter_source(struct leftovers *l, struct rescue *rescue, replog_error *err) {
    struct replica *r = l->replica;
    const struct run_dir runs = run_dir_of(r->io->disk, dir_of(l).text);
    buffer_free(&l->files);
    l->file_at = l->offset = 0;
    if (l->source == 0) return runs_list_orphans(r->store, &l->files, err);
    if (!aside_is_of_cluster(r->io, r->store_space.dir.text, l->source,
                             wal_identity(r->wal).cluster_id))
        return REPLOG_OK;
    replog_status status = run_dir_list(&runs, &l->files, err);
    if (l->files.size_bytes) qsort(l->files.data, l->files.size_bytes / 8, 8, array_compare_u64);
    return status ? status : search_index(l, rescue, &runs, err);
}

/* NOT_FOUND: the search has ended. */
static replog_status advance(struct leftovers *l, struct rescue *rescue, replog_error *err) {
    if (!l->is_running) {
        holes_advance(rescue->holes, HOLE_TRIED);
        l->is_running = true;
        l->began_ms = clock_mono_ms();
        l->source = 0;
        return enter_source(l, rescue, err);
    }
    if (l->file_at == l->files.size_bytes && ++l->source <= ASIDE_MAX)
        return enter_source(l, rescue, err);
    if (l->file_at == l->files.size_bytes)
        return disk_probe_fails(&l->probe, l->replica->io->disk, l->replica->store_space.dir.text)
                   ? error_set(err, REPLOG_UNAVAILABLE, "the disk reads nothing")
                   : REPLOG_NOT_FOUND;
    const struct run_dir runs = run_dir_of(l->replica->io->disk, dir_of(l).text);
    replog_status status =
        rescue_from_file(rescue, &runs, get_u64(l->files.data + l->file_at), &l->offset, err);
    if (status != REPLOG_NOT_FOUND) return status;
    l->file_at += 8;
    l->offset = 0;
    return REPLOG_OK;
}

static uint64_t end_search(struct leftovers *l, replog_status status, const replog_error *err) {
    struct replica *r = l->replica;
    uint64_t now_ms = clock_mono_ms(), took_ms = now_ms - l->began_ms;
    if (status == REPLOG_NOT_FOUND)
        holes_advance(replica_holes(r), HOLE_IN_SEARCH);
    else
        log_problem(r->io->log, LOG_WARN, "repair_failed", log_text("error", err->text));
    buffer_free(&l->files);
    l->is_running = false;
    l->pause_ms = min_u64(max_u64(2 * l->pause_ms, FIRST_PAUSE_MS), MOST_PAUSE_MS);
    l->new_due_ms = now_ms + max_u64(LOOK_MS, took_ms);
    l->due_ms = now_ms + max_u64(l->pause_ms, REST_TIMES * took_ms);
    return 0;
}

static bool is_due(struct leftovers *l, struct holes *holes) {
    uint64_t now_ms = clock_mono_ms();
    if (now_ms < l->new_due_ms) return false;
    l->new_due_ms = now_ms + LOOK_MS;
    if (holes_count(holes, HOLE_TRIED)) return true;
    return now_ms >= l->due_ms &&
           holes_count(holes, HOLE_IN_SEARCH) + holes_count(holes, HOLE_IS_SEARCHED) > 0;
}

uint64_t leftovers_step(struct leftovers *l) {
    struct replica *r = l->replica;
    struct rescue rescue = {.store = replica_store(r), .holes = replica_holes(r)};
    replog_error err;
    if (!rescue.store || !holes_exist(rescue.holes)) {
        leftovers_free(l);
        *l = (struct leftovers){.replica = r};
        return WORKER_SLEEPS;
    }
    if (!l->is_running && !is_due(l, rescue.holes)) return LOOK_MS;
    replog_status status = advance(l, &rescue, &err);
    if (rescue.filled_bytes) {
        stats_add(&r->stats.repairs, 1);
        stats_add(&r->stats.repaired_bytes, rescue.filled_bytes);
        log_event(r->io->log, LOG_INFO, "blocks_rescued", log_text("dir", dir_of(l).text),
                  log_u64("bytes", rescue.filled_bytes));
    }
    return status == REPLOG_OK ? 0 : end_search(l, status, &err);
}
