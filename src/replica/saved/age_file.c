#include "replica/saved/age_file.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/thread.h"

enum { PATH_BYTES = 4096, SAVE_EVERY_MS = 60000, RETRY_MS = 1000 };
enum { IDLE_SAVE_MS = 600000 };           /* records also grow older without new points */
enum { MAX_BYTES = sizeof(struct ages) }; /* the file is smaller */

struct age_file {
    const struct disk *disk;
    struct logger *log;
    char dir[PATH_BYTES];
    uint64_t incarnation;
    uint64_t due_ms, saved_ms; /* time of the next attempt, and of the last one */
    struct mutex lock;         /* guards the fields below */
    struct ages ages;
    bool is_changed;
};

struct age_file *age_file_new(const struct disk *disk, struct logger *log, const char *dir,
                              uint64_t incarnation) {
    struct age_file *f = calloc(1, sizeof *f);
    if (!f) return NULL;
    f->disk = disk;
    f->log = log;
    f->incarnation = incarnation;
    (void)snprintf(f->dir, sizeof f->dir, "%s", dir);
    f->due_ms = clock_mono_ms() + SAVE_EVERY_MS;
    f->is_changed = true;
    mutex_init(&f->lock);
    return f;
}

void age_file_free(struct age_file *f) {
    if (!f) return;
    mutex_destroy(&f->lock);
    free(f);
}

bool age_file_load(struct age_file *f, struct ages *ages, uint64_t now_ms) {
    char path[PATH_BYTES + 8];
    struct disk_file *file = NULL;
    uint8_t bytes[MAX_BYTES];
    size_t got = 0;
    replog_error ignored;
    (void)snprintf(path, sizeof path, "%s/" AGES_FILE, f->dir);
    if (f->disk->open(f->disk->ctx, path, DISK_READ, &file, &ignored)) return false;
    bool is_read = f->disk->read(file, bytes, sizeof bytes, 0, &got, &ignored) == REPLOG_OK;
    f->disk->close(file);
    if (!is_read || !ages_decode(ages, (struct slice){bytes, got}, now_ms)) return false;
    return ages->incarnation == f->incarnation || ages->incarnation == 0;
}

void age_file_set(struct age_file *f, const struct ages *ages) {
    mutex_lock(&f->lock);
    if (f->ages.n_changes != ages->n_changes) {
        f->ages = *ages;
        f->is_changed = true;
    }
    mutex_unlock(&f->lock);
}

static bool write_file(const struct age_file *f, const struct buffer *content) {
    replog_error err;
    bool renamed;
    if (disk_replace(f->disk, f->dir, AGES_FILE, content, &renamed, &err) == REPLOG_OK) return true;
    log_problem(f->log, LOG_WARN, "ages_not_saved", log_text("error", err.text));
    return false;
}

uint64_t age_file_save(struct age_file *f, bool at_once) {
    uint64_t now_ms = clock_mono_ms();
    if (!at_once && now_ms < f->due_ms) return f->due_ms - now_ms;
    f->due_ms = now_ms + SAVE_EVERY_MS;
    mutex_lock(&f->lock);
    struct ages ages = f->ages;
    bool is_changed = f->is_changed;
    f->is_changed = false;
    mutex_unlock(&f->lock);
    if (!is_changed && !at_once && now_ms - f->saved_ms < IDLE_SAVE_MS) return SAVE_EVERY_MS;
    f->saved_ms = now_ms;
    struct buffer content = {0};
    ages.incarnation = f->incarnation;
    ages_encode(&ages, now_ms, &content);
    if (content.failed || !write_file(f, &content)) {
        mutex_lock(&f->lock);
        f->is_changed = true;
        mutex_unlock(&f->lock);
        f->due_ms = now_ms + RETRY_MS;
    }
    buffer_free(&content);
    return f->due_ms - now_ms;
}
