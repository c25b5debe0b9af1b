#include "replica/repair/small_file_mender.h"

#include "base/clock.h"
#include "base/error.h"
#include "replica/replica_impl.h"
#include "replica/workers/write_worker.h"
#include "wal/small_files.h"

enum { FIRST_PAUSE_MS = 2000, LONGEST_PAUSE_MS = 10 * 60 * 1000 };

static struct lineage known_lineage(const struct scrub_worker_options *o, uint64_t *cluster_id) {
    struct lineage lineage = o->replica->options.core.lineage;
    struct replica_view view;
    replica_view(o->replica, &view);
    if (view.successor_id) lineage.successor = view.successor_id;
    *cluster_id = view.cluster_id;
    return lineage;
}

/* Keeps a cluster that was replaced stopped, also after a restart while its successor is away. */
static bool save_lineage(const struct scrub_worker_options *o) {
    uint64_t cluster_id;
    const struct lineage lineage = known_lineage(o, &cluster_id);
    return lineage_save(o->io->disk, disk_path(o->dir, "wal").text, cluster_id, &lineage, NULL) ==
           REPLOG_OK;
}

/* The file has no hash, so it is compared with memory. */
static replog_status check_lineage(const struct small_file_mender *m, replog_error *err) {
    const struct scrub_worker_options *o = m->options;
    const struct wal_path dir = disk_path(o->dir, "wal"), path = disk_path(dir.text, "LINEAGE");
    uint64_t cluster_id;
    struct lineage stored, known = known_lineage(o, &cluster_id);
    disk_uncache(o->io->disk, path.text);
    replog_status status = lineage_load(o->io->disk, dir.text, cluster_id, &stored, err);
    bool is_whole = !m->has_saved_successor || stored.successor == known.successor;
    for (unsigned i = 0; i < known.n_predecessors; i++)
        is_whole &= lineage_has(&stored, known.predecessors[i]);
    if (status || is_whole) return status;
    return error_set(err, REPLOG_DATA_LOSS, "%s is damaged or missing", path.text);
}

/* Returns true if it has found damage, and sets *err then. */
static bool mend(const struct small_file_mender *m, replog_error *err) {
    const struct scrub_worker_options *o = m->options;
    replog_error why[3];
    const bool is_damaged[] = {wal_check_identity(o->wal, &why[0]) == REPLOG_DATA_LOSS,
                               wal_check_end_file(o->wal, &why[1]) == REPLOG_DATA_LOSS,
                               check_lineage(m, &why[2]) == REPLOG_DATA_LOSS};
    if (is_damaged[0]) write_worker_renew_identity(o->writer);
    if (is_damaged[1]) wal_renew_end_file(o->wal);
    if (is_damaged[2]) (void)save_lineage(o);
    for (size_t i = 0; i < sizeof why / sizeof why[0]; i++)
        if (is_damaged[i]) return error_copy(err, &why[i]) != REPLOG_OK;
    return false;
}

replog_status small_file_mender_check(struct small_file_mender *m, replog_error *err) {
    if (m->pause_ms || !mend(m, err)) return REPLOG_OK;
    m->pause_ms = FIRST_PAUSE_MS;
    m->due_ms = clock_mono_ms() + m->pause_ms;
    return REPLOG_DATA_LOSS;
}

uint64_t small_file_mender_step(struct small_file_mender *m) {
    const struct scrub_worker_options *o = m->options;
    uint64_t cluster_id;
    if (!m->has_saved_successor && known_lineage(o, &cluster_id).successor)
        m->has_saved_successor = o->replica->options.core.lineage.successor || save_lineage(o);
    if (m->pause_ms && clock_mono_ms() >= m->due_ms) {
        bool is_damaged = mend(m, NULL);
        atomic_store(&o->replica->damage.in_small_file, is_damaged);
        m->pause_ms = is_damaged ? min_u64(2 * m->pause_ms, LONGEST_PAUSE_MS) : 0;
        m->due_ms = clock_mono_ms() + m->pause_ms;
    }
    return m->pause_ms ? m->due_ms - min_u64(m->due_ms, clock_mono_ms()) : WORKER_SLEEPS;
}
