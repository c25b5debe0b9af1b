#include "disk/disk.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/error.h"

uint8_t *disk_buffer_new(size_t size_bytes) {
    enum { HUGE_PAGE_BYTES = 2 << 20 };
    size_t whole = (size_bytes + HUGE_PAGE_BYTES - 1) / HUGE_PAGE_BYTES * HUGE_PAGE_BYTES;
    uint8_t *buffer = aligned_alloc(HUGE_PAGE_BYTES, whole);
    if (buffer) (void)madvise(buffer, whole, MADV_HUGEPAGE);
    return buffer;
}

void disk_buffer_free(uint8_t *buffer) {
    free(buffer);
}

replog_status disk_sync_name(const struct disk *disk, const char *dir, replog_error *err) {
    size_t length = strlen(dir);
    char *parent = malloc(length + sizeof "/..");
    if (!parent) return error_no_memory(err, "syncing %s", dir);
    snprintf(parent, length + sizeof "/..", "%s/..", dir);
    replog_error why;
    replog_status status = disk->sync_dir(disk->ctx, parent, &why);
    free(parent);
    if (status == REPLOG_OK || status == REPLOG_PERMISSION_DENIED) return REPLOG_OK;
    return error_set(err, status, "%s", why.text);
}

static replog_status write_new(const struct disk *disk, const char *path,
                               const struct buffer *content, replog_error *err) {
    replog_error gone;
    replog_status status = disk->unlink(disk->ctx, path, &gone);
    if (status && status != REPLOG_NOT_FOUND) return error_set(err, status, "%s", gone.text);
    struct disk_file *file = NULL;
    status = disk->open(disk->ctx, path, DISK_CREATE, &file, err);
    if (status) return status;
    struct iovec piece = {content->data, content->size_bytes};
    status = disk->write(file, &piece, 1, 0, err);
    if (!status) status = disk->sync(file, err);
    disk->close(file);
    return status;
}

replog_status disk_replace(const struct disk *disk, const char *dir, const char *name,
                           const struct buffer *content, bool *renamed, replog_error *err) {
    struct wal_path path, temporary;
    snprintf(path.text, sizeof path.text, "%s/%s", dir, name);
    snprintf(temporary.text, sizeof temporary.text, "%s/%s.tmp", dir, name);
    *renamed = false;
    replog_status status = write_new(disk, temporary.text, content, err);
    if (status) return status;
    status = disk->rename(disk->ctx, temporary.text, path.text, err);
    /* After other errors, either version may be on disk. */
    *renamed = status != REPLOG_RESOURCE_EXHAUSTED;
    if (!status) status = disk->sync_dir(disk->ctx, dir, err);
    return status;
}

void disk_uncache(const struct disk *disk, const char *path) {
    struct disk_file *file = NULL;
    if (!disk->uncache || disk->open(disk->ctx, path, DISK_READ, &file, NULL)) return;
    disk->uncache(file);
    disk->close(file);
}

struct wal_path disk_path(const char *dir, const char *name) {
    struct wal_path path;
    (void)snprintf(path.text, sizeof path.text, "%s/%s", dir, name);
    return path;
}

replog_status disk_load(const struct disk *disk, const char *dir, const char *name,
                        uint64_t most_bytes, struct buffer *content, replog_error *err) {
    const struct wal_path path = disk_path(dir, name);
    struct disk_file *file = NULL;
    uint64_t size_bytes = 0;
    size_t got = 0;
    replog_status status = disk->open(disk->ctx, path.text, DISK_READ, &file, err);
    if (status) return status;
    status = disk->size(file, &size_bytes, err);
    if (!status && size_bytes > most_bytes)
        status = error_set(err, REPLOG_DATA_LOSS, "%s is too large", path.text);
    uint8_t *to = status || !size_bytes ? NULL : buffer_extend(content, size_bytes);
    if (to) status = disk->read(file, to, size_bytes, 0, &got, err);
    if (to) content->size_bytes -= size_bytes - got;
    disk->close(file);
    return content->failed ? error_no_memory(err, "%s", path.text) : status;
}

/* ---- Marks. The number is followed by its complement. */

enum { MARK_BYTES = 16 };

replog_status disk_put_mark(const struct disk *disk, const char *dir, const char *name,
                            uint64_t number, replog_error *err) {
    uint8_t bytes[MARK_BYTES];
    put_u64(bytes, number);
    put_u64(bytes + 8, ~number);
    const struct buffer content = {.data = bytes, .size_bytes = number ? sizeof bytes : 0};
    return disk_replace(disk, dir, name, &content, &(bool){false}, err);
}

bool disk_has_mark(const struct disk *disk, const char *dir, const char *name, uint64_t *number) {
    struct buffer b = {0};
    replog_status status = disk_load(disk, dir, name, MARK_BYTES, &b, NULL);
    bool is_valid =
        !status && b.size_bytes == MARK_BYTES && get_u64(b.data) == ~get_u64(b.data + 8);
    if (number) *number = is_valid ? get_u64(b.data) : 0;
    buffer_free(&b);
    return status == REPLOG_OK || status == REPLOG_DATA_LOSS;
}

replog_status disk_remove_mark(const struct disk *disk, const char *dir, const char *name,
                               replog_error *err) {
    replog_status status = disk->unlink(disk->ctx, disk_path(dir, name).text, err);
    if (status == REPLOG_NOT_FOUND) return REPLOG_OK;
    return status ? status : disk->sync_dir(disk->ctx, dir, err);
}
