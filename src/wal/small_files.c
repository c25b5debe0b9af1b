#include "wal/small_files.h"

#include "base/error.h"
#include "wal/wal_impl.h"

static replog_status as_damage(replog_status status, const replog_error *why, replog_error *err) {
    if (status == REPLOG_NOT_FOUND) return error_set(err, REPLOG_DATA_LOSS, "%s", why->text);
    return status ? error_copy(err, why) : REPLOG_OK;
}

static replog_status check_vote(const struct wal *wal, replog_error *err) {
    const struct wal_path path = disk_path(wal->dir, "VOTE");
    struct vote_file vote;
    disk_uncache(wal->disk, path.text);
    replog_status status = vote_load(wal->disk, path.text, true, &vote, err);
    if (status || vote.has_both_slots) return status;
    return error_set(err, REPLOG_DATA_LOSS, "%s: one copy of the vote is damaged", path.text);
}

replog_status wal_check_identity(const struct wal *wal, replog_error *err) {
    struct manifest manifest;
    replog_error why;
    disk_uncache(wal->disk, disk_path(wal->dir, "MANIFEST").text);
    replog_status status = manifest_load(wal->disk, wal->dir, &manifest, &why);
    /* A read during a save can see half of a slot. */
    if (!status && check_vote(wal, &why)) status = check_vote(wal, &why);
    return as_damage(status, &why, err);
}

replog_status wal_check_end_file(const struct wal *wal, replog_error *err) {
    const struct wal_path path = disk_path(wal->dir, "END");
    struct end_file stored;
    disk_uncache(wal->disk, path.text);
    replog_status status = end_file_load(wal->disk, wal->dir, DISK_READ, &stored, err);
    if (status || stored.counter >= wal->end.counter) return status;
    return error_set(err, REPLOG_DATA_LOSS, "%s is damaged or missing", path.text);
}

/* An adopted log knows its VOTE file by the manifest. While that changes, it knows none. */
static replog_status name_vote(struct wal *wal, struct disk_file_id id, replog_error *err) {
    struct manifest manifest = wal->manifest;
    manifest.vote_id = id;
    return manifest.adopted_seq ? wal_store_manifest(wal, &manifest, err) : REPLOG_OK;
}

static replog_status renew_vote(struct wal *wal, replog_error *err) {
    struct disk_lock *lock = NULL;
    bool renamed;
    replog_status status = name_vote(wal, (struct disk_file_id){0}, err);
    if (status) return status;
    status = vote_replace(&wal->vote, wal->dir, &renamed, err);
    /* Later votes would go to a file whose name may not last. */
    if (status && renamed) return wal_break(wal, err);
    if (renamed &&
        !wal->disk->lock(wal->disk->ctx, disk_path(wal->dir, "VOTE").text, &lock, NULL)) {
        if (wal->vote_lock) wal->disk->unlock(wal->vote_lock);
        wal->vote_lock = lock;
    }
    return name_vote(wal, wal->vote.id, err);
}

replog_status wal_renew_identity(struct wal *wal, replog_error *err) {
    bool renamed;
    if (wal_check_writable(wal, err)) return REPLOG_OK;
    (void)manifest_store(wal->disk, wal->dir, &wal->manifest, &renamed, NULL);
    replog_status status = check_vote(wal, err) == REPLOG_OK ? REPLOG_OK : renew_vote(wal, err);
    return wal_broken(wal) ? status : REPLOG_OK;
}

void wal_renew_end_file(struct wal *wal) {
    (void)end_file_replace(wal->disk, wal->dir, &wal->end, NULL);
}
