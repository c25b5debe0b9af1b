#include "replica/repair/table_check.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "replica/replica_impl.h"

enum { SLICE_BYTES = 1 << 20, FIRST_PAUSE_MS = 250, MOST_PAUSE_MS = 8000 };

void table_check_reset(struct table_check *c) {
    buffer_free(&c->names);
    buffer_free(&c->position);
    *c = (struct table_check){.replica = c->replica};
}

static void note_name(const char *name, void *names) {
    if (strcmp(name, RESERVE_FILE) != 0) buffer_append(names, name, strlen(name) + 1);
}

static replog_status begin(struct table_check *c, replog_error *err) {
    const struct replica *r = c->replica;
    buffer_free(&c->names);
    buffer_free(&c->position);
    c->name_at = c->offset = 0;
    c->began_ms = clock_mono_ms();
    c->n_errors = r->damage.n_table_errors;
    replog_status status =
        r->io->disk->list(r->io->disk->ctx, r->store_space.dir.text, note_name, &c->names, err);
    if (c->names.failed) return error_no_memory(err, "the files of the store");
    c->is_running = status == REPLOG_OK;
    return status;
}

/* A file that has gone meanwhile was replaced by a compaction, which has read it. */
static replog_status read_slice(struct table_check *c, replog_error *err) {
    const struct disk *disk = c->replica->io->disk;
    const char *name = (const char *)c->names.data + c->name_at;
    struct disk_file *file = NULL;
    size_t got = 0;
    uint8_t *bytes = malloc(SLICE_BYTES);
    if (!bytes) return error_no_memory(err, "a check of the store");
    replog_status status = disk->open(
        disk->ctx, disk_path(c->replica->store_space.dir.text, name).text, DISK_READ, &file, err);
    if (file && c->offset == 0 && disk->uncache) disk->uncache(file);
    if (file) status = disk->read(file, bytes, SLICE_BYTES, c->offset, &got, err);
    if (file) disk->close(file);
    free(bytes);
    if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) return status;
    c->offset = got == SLICE_BYTES ? c->offset + got : 0;
    if (c->offset == 0) c->name_at += strlen(name) + 1;
    return REPLOG_OK;
}

/* NOT_FOUND: that was the last slice. */
static replog_status check_slice(struct table_check *c, replog_error *err) {
    struct store *store = c->replica->store;
    replog_status status = store->ops->check
                               ? store->ops->check(store, &c->position, &(uint64_t){0}, err)
                               : REPLOG_NOT_FOUND;
    if (status != REPLOG_OK) c->is_running = false; /* the position has passed the error */
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(c->replica, err);
    return status;
}

uint64_t table_check_step(struct table_check *c) {
    uint64_t now_ms = clock_mono_ms();
    replog_error err;
    if (c->replica->damage.tables != CONDITION_UNREADABLE) {
        if (c->since_ms) table_check_reset(c);
        return WORKER_SLEEPS;
    }
    if (!c->since_ms) c->since_ms = now_ms | 1;
    c->has_passed &= c->n_errors == c->replica->damage.n_table_errors;
    if (c->has_passed) return WORKER_SLEEPS;
    if (now_ms < c->due_ms) return c->due_ms - now_ms;
    replog_status status = !c->is_running                     ? begin(c, &err)
                           : c->name_at < c->names.size_bytes ? read_slice(c, &err)
                                                              : check_slice(c, &err);
    bool has_news = c->n_errors != c->replica->damage.n_table_errors;
    c->has_passed = status == REPLOG_NOT_FOUND && !has_news;
    /* Only progress at the same place, or a whole round, shows that an error has passed. */
    if (status == REPLOG_OK ? c->offset || c->name_at : c->has_passed) c->is_lasting = false;
    if (status == REPLOG_OK || c->has_passed) return 0;
    uint64_t patient_until_ms = c->since_ms + DAMAGE_PATIENCE_MS;
    now_ms = clock_mono_ms();
    /* The error of another reader may be as old as the round. */
    uint64_t failed_ms = status == REPLOG_NOT_FOUND ? c->began_ms : now_ms;
    c->is_lasting = failed_ms >= patient_until_ms;
    c->pause_ms = min_u64(max_u64(2 * c->pause_ms, FIRST_PAUSE_MS), MOST_PAUSE_MS);
    c->due_ms = min_u64(now_ms + c->pause_ms, c->is_lasting ? UINT64_MAX : patient_until_ms);
    return max_u64(c->due_ms, now_ms) - now_ms;
}
