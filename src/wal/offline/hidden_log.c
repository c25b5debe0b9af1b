#include "wal/offline/hidden_log.h"

#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "wal/wal_impl.h"

/* Name of the manifest until the log is complete. */
static const char hidden_manifest[] = "MANIFEST.incomplete";

static void note_name(const char *name, void *names) {
    buffer_append(names, name, strlen(name) + 1);
}

/* Sets `names` to the names of all files in the directory, each with a NUL. */
static replog_status list_dir(const struct disk *disk, const char *dir, struct buffer *names,
                              replog_error *err) {
    *names = (struct buffer){0};
    replog_status status = disk->list(disk->ctx, dir, note_name, names, err);
    if (!status && names->failed) status = error_no_memory(err, "listing %s", dir);
    return status;
}

replog_status hidden_log_check_dir(const struct disk *disk, const char *dir, const char *except,
                                   replog_error *err) {
    struct buffer names;
    replog_error why;
    replog_status status = list_dir(disk, dir, &names, &why);
    size_t at =
        names.size_bytes && strcmp((const char *)names.data, except) == 0 ? strlen(except) + 1 : 0;
    if (status == REPLOG_NOT_FOUND)
        status = REPLOG_OK;
    else if (status)
        error_set(err, status, "%s", why.text);
    else if (names.size_bytes > at)
        status = error_set(err, REPLOG_FAILED_PRECONDITION,
                           "%s is not empty, it contains %s: put it aside, or choose another "
                           "directory",
                           dir, (const char *)names.data + at);
    buffer_free(&names);
    return status;
}

void hidden_log_remove_files(const struct disk *disk, const char *dir) {
    struct buffer names;
    replog_error ignored;
    if (!list_dir(disk, dir, &names, &ignored)) {
        const char *name = (const char *)names.data;
        for (size_t at = 0; at < names.size_bytes; at += strlen(name + at) + 1) {
            struct wal_path path;
            snprintf(path.text, sizeof path.text, "%s/%s", dir, name + at);
            disk->unlink(disk->ctx, path.text, &ignored);
        }
    }
    buffer_free(&names);
}

static replog_status rename_manifest(const struct wal *wal, const char *from, const char *to,
                                     replog_error *err) {
    const struct disk *disk = wal->disk;
    struct wal_path old, new;
    wal_file_path(wal, from, &old);
    wal_file_path(wal, to, &new);
    replog_status status = disk->rename(disk->ctx, old.text, new.text, err);
    return status ? status : disk->sync_dir(disk->ctx, wal->dir, err);
}

replog_status hidden_log_create(const struct wal_options *options, struct wal_pos base,
                                struct wal **wal, replog_error *err) {
    replog_status status = wal_open(options, wal, err);
    if (status) return status;
    struct wal_identity identity = wal_identity(*wal);
    status = wal_save_bootstrap(*wal, identity.bootstrap, identity.cluster_id, NULL, base, base.seq,
                                err);
    return status ? status : rename_manifest(*wal, "MANIFEST", hidden_manifest, err);
}

static replog_status make_durable(struct wal *wal, replog_error *err) {
    replog_status status = wal_sync(wal, err);
    if (!status) status = wal_write_mark(wal, err);
    if (!status) status = wal_sync(wal, err);
    return status ? status : wal_save_end(wal, 0, NULL, err);
}

replog_status hidden_log_reveal(struct wal *wal, replog_error *err) {
    replog_status status = make_durable(wal, err);
    return status ? status : rename_manifest(wal, hidden_manifest, "MANIFEST", err);
}

replog_status hidden_log_reveal_adopted(struct wal *wal, uint64_t cluster_id,
                                        const struct config *config, replog_error *err) {
    struct wal_path path;
    wal_file_path(wal, hidden_manifest, &path);
    replog_status status = make_durable(wal, err);
    if (!status) status = wal->disk->unlink(wal->disk->ctx, path.text, err);
    return status ? status : wal_adopt(wal, cluster_id, config, err); /* writes MANIFEST */
}
