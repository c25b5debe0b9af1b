/* The file has three numbers of 8 bytes: distance_us, time_us, and the hash of both. */
#include "replica/saved/time_file.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/thread.h"

#define TIME_FILE "time"

enum { PATH_BYTES = 4096, CONTENT_BYTES = 16, FILE_BYTES = 24 };
enum { CHANGE_US = 50000 }; /* a smaller change of the distance is not worth a write */

struct time_file {
    const struct disk *disk;
    struct logger *log;
    const char *dir;
    struct mutex lock; /* guards the fields below */
    struct saved_time now;
    int64_t saved_us; /* the distance in the file */
    bool is_due;
};

static struct saved_time load(const struct disk *disk, const char *dir) {
    char path[PATH_BYTES];
    struct disk_file *file = NULL;
    uint8_t bytes[FILE_BYTES];
    size_t got = 0;
    replog_error ignored;
    (void)snprintf(path, sizeof path, "%s/" TIME_FILE, dir);
    if (disk->open(disk->ctx, path, DISK_READ, &file, &ignored)) return (struct saved_time){0};
    bool is_read = disk->read(file, bytes, sizeof bytes, 0, &got, &ignored) == REPLOG_OK;
    disk->close(file);
    if (!is_read || got != FILE_BYTES ||
        get_u64(bytes + CONTENT_BYTES) != hash64(bytes, CONTENT_BYTES))
        return (struct saved_time){0};
    return (struct saved_time){(int64_t)get_u64(bytes), get_u64(bytes + 8)};
}

struct time_file *time_file_open(const struct disk *disk, struct logger *log, const char *dir,
                                 struct saved_time *saved) {
    struct time_file *f = calloc(1, sizeof *f);
    if (!f) return NULL;
    *saved = load(disk, dir);
    *f = (struct time_file){
        .disk = disk, .log = log, .dir = dir, .now = *saved, .saved_us = saved->distance_us};
    mutex_init(&f->lock);
    return f;
}

void time_file_free(struct time_file *f) {
    if (!f) return;
    mutex_destroy(&f->lock);
    free(f);
}

bool time_file_set(struct time_file *f, struct saved_time now) {
    mutex_lock(&f->lock);
    f->now = now;
    bool is_due = f->is_due = llabs(now.distance_us - f->saved_us) > CHANGE_US;
    mutex_unlock(&f->lock);
    return is_due;
}

static bool write_file(const struct time_file *f, struct saved_time saved) {
    uint8_t bytes[FILE_BYTES];
    replog_error err;
    bool renamed;
    put_u64(bytes, (uint64_t)saved.distance_us);
    put_u64(bytes + 8, saved.time_us);
    put_u64(bytes + CONTENT_BYTES, hash64(bytes, CONTENT_BYTES));
    const struct buffer content = {.data = bytes, .size_bytes = sizeof bytes};
    if (disk_replace(f->disk, f->dir, TIME_FILE, &content, &renamed, &err) == REPLOG_OK)
        return true;
    log_problem(f->log, LOG_WARN, "time_not_saved", log_text("error", err.text));
    return false;
}

void time_file_save(struct time_file *f, bool is_last) {
    mutex_lock(&f->lock);
    struct saved_time now = f->now;
    bool is_due = f->is_due || (is_last && llabs(now.distance_us) > CHANGE_US);
    f->is_due = false;
    mutex_unlock(&f->lock);
    if (!is_due || !write_file(f, now)) return;
    mutex_lock(&f->lock);
    f->saved_us = now.distance_us;
    mutex_unlock(&f->lock);
}
