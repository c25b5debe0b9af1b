#include "wal/end_file.h"

#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/hash.h"
#include "wal/group.h"

enum { SLOT_BYTES = 4096, USED_BYTES = 64, FILE_BYTES = 2 * SLOT_BYTES, VERSION = 1 };

static const uint8_t magic[4] = {'R', 'L', 'E', '1'};

static void make_path(const char *dir, struct wal_path *path) {
    (void)snprintf(path->text, sizeof path->text, "%s/END", dir);
}

/* Takes the content of a slot if it is valid, and newer than that of *f. */
static void take_slot(const uint8_t *slot, struct end_file *f) {
    if (memcmp(slot + 8, magic, sizeof magic) != 0 || get_u32(slot + 12) != VERSION ||
        get_u64(slot) != hash64(slot + 8, USED_BYTES - 8) || get_u64(slot + 16) <= f->counter)
        return;
    f->counter = get_u64(slot + 16);
    f->incarnation = get_u64(slot + 24);
    f->end = (struct wal_end){get_u64(slot + 32), get_u64(slot + 40), get_u64(slot + 48),
                              get_u64(slot + 56) != 0};
}

replog_status end_file_load(const struct disk *disk, const char *dir, enum disk_open mode,
                            struct end_file *f, replog_error *err) {
    struct wal_path path;
    struct disk_file *file = NULL;
    uint8_t bytes[SLOT_BYTES + USED_BYTES] = {0};
    size_t got = 0;
    replog_error why;
    *f = (struct end_file){0};
    make_path(dir, &path);
    replog_status status = disk->open(disk->ctx, path.text, mode, &file, &why);
    if (status == REPLOG_NOT_FOUND) return REPLOG_OK;
    if (status) return error_copy(err, &why);
    status = disk->read(file, bytes, sizeof bytes, 0, &got, err);
    disk->close(file);
    if (status) return status;
    take_slot(bytes, f);
    take_slot(bytes + SLOT_BYTES, f);
    return REPLOG_OK;
}

void end_file_match(struct end_file *f, const struct manifest *manifest) {
    if (f->incarnation != manifest->identity.incarnation ||
        f->end.epoch < manifest->truncation.epoch || f->end.commit_seq > f->end.durable_seq)
        f->end = (struct wal_end){0};
    f->incarnation = manifest->identity.incarnation;
}

/* Opens the file with space for both slots, and makes its name durable. */
static replog_status open_file(const struct disk *disk, const char *dir, struct end_file *f,
                               replog_error *err) {
    struct wal_path path;
    struct disk_file *file = NULL;
    replog_error why;
    make_path(dir, &path);
    replog_status status = disk->open(disk->ctx, path.text, DISK_WRITE, &file, &why);
    if (status == REPLOG_NOT_FOUND)
        status = disk->open(disk->ctx, path.text, DISK_CREATE, &file, &why);
    /* Nothing was written, and the process may only lack a descriptor: a later save retries. */
    if (status) return error_set(err, REPLOG_RESOURCE_EXHAUSTED, "%s", why.text);
    status = disk->allocate(file, FILE_BYTES, err);
    if (!status) status = disk->sync_dir(disk->ctx, dir, err);
    if (status)
        disk->close(file);
    else
        f->file = file;
    return status;
}

static void encode(const struct end_file *f, uint64_t counter, struct wal_end end,
                   uint8_t slot[USED_BYTES]) {
    memcpy(slot + 8, magic, sizeof magic);
    put_u32(slot + 12, VERSION);
    put_u64(slot + 16, counter);
    put_u64(slot + 24, f->incarnation);
    put_u64(slot + 32, end.epoch);
    put_u64(slot + 40, end.durable_seq);
    put_u64(slot + 48, end.commit_seq);
    put_u64(slot + 56, end.has_diverged);
    put_u64(slot, hash64(slot + 8, USED_BYTES - 8));
}

replog_status end_file_save(const struct disk *disk, const char *dir, struct end_file *f,
                            struct wal_end end, replog_error *err) {
    uint8_t slot[USED_BYTES];
    uint64_t counter = f->counter + 1;
    encode(f, counter, end, slot);
    struct iovec piece = {slot, sizeof slot};
    replog_status status = f->file ? REPLOG_OK : open_file(disk, dir, f, err);
    if (!status) status = disk->write(f->file, &piece, 1, counter % 2 * SLOT_BYTES, err);
    if (!status) status = disk->sync(f->file, err);
    if (status) return status;
    f->counter = counter;
    f->end = end;
    return REPLOG_OK;
}

replog_status end_file_replace(const struct disk *disk, const char *dir, struct end_file *f,
                               replog_error *err) {
    uint8_t bytes[FILE_BYTES] = {0};
    const struct buffer content = {.data = bytes, .size_bytes = sizeof bytes};
    bool renamed;
    encode(f, f->counter, f->end, bytes + f->counter % 2 * SLOT_BYTES);
    replog_status status = disk_replace(disk, dir, "END", &content, &renamed, err);
    if (renamed && f->file) disk->close(f->file);
    if (renamed) f->file = NULL;
    return status;
}
