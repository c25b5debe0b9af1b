/* The changes of the manifest by which a standby enters a new cluster. */
#include "wal/wal_impl.h"

/* The log is synced first, because a promise counts for the records that the standby has. */
replog_status wal_promise(struct wal *wal, uint64_t founder, replog_error *err) {
    replog_status status = wal_sync(wal, err);
    struct manifest manifest = wal->manifest;
    manifest.promotion.founder = founder;
    return status ? status : wal_store_manifest(wal, &manifest, err);
}

replog_status wal_promote(struct wal *wal, uint64_t cluster_id, const struct config *config,
                          replog_error *err) {
    replog_status status = wal_sync(wal, err);
    if (status) return status;
    struct manifest manifest = wal->manifest;
    manifest.identity.cluster_id = cluster_id;
    manifest.adopted_seq = 0;
    if (config) manifest_adopt(&manifest, cluster_id, config, wal->tail.seq, wal->vote.id);
    manifest.promotion =
        (struct wal_promotion){.predecessor_id = wal->manifest.identity.cluster_id};
    manifest.foreign_segment = wal->next_number - 1;
    return wal_store_last_manifest(wal, &manifest, "belongs to a new cluster", err);
}
