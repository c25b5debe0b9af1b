/* Frees the disk space of trimmed blocks: the runs below the floors (struct floor).
 *
 * A floor is ripe when it is durable in the index, and no scan is open that began before the floor
 * was raised. Only then may its runs go. They first leave their files, and then the index, so a
 * crash only repeats the work.
 *
 * A floor may lie within a run. If it stays there for SPLIT_AFTER_MS, the run is split: the blocks
 * from the floor on are copied into the index, and the run's old entry moves below the floor, where
 * a later step frees it. A floor is deleted when no run is left below it. */
#include <stdlib.h>

#include "base/array.h"
#include "base/clock.h"
#include "base/error.h"
#include "runs/runs_impl.h"
#include "state/entries/history.h"

enum {
    MAX_LOGS = 256, /* this and the next three limit one step */
    MAX_RUNS = 1024,
    MAX_FILES = 64,
    MAX_BATCH_BYTES = 1 << 20,
    RECENT_MS = 5000, /* for which the run of a reader stays in memory */
    SPLIT_AFTER_MS = 10 * 60 * 1000,
    /* Every few flushes rewrite a part of the index, so a larger index is flushed less often. */
    LEAST_FLUSH_WAIT_MS = 1000,
    MOST_FLUSH_WAIT_MS = 30000,
    INDEX_BYTES_PER_MS = 4096
};

/* The work on one floor within a step. */
struct floor_work {
    struct floor floor; /* a copy, in which from_seq and split_ms advance */
    bool is_buffered;   /* a buffer has blocks below the goal, which may still become runs */
    bool is_split;
    uint64_t clean_seq; /* no run has a block below it once the step is done; 0: unknown */
};

/* One call of runs_clean. `dead` lists the runs that it frees, and `files` their files. */
struct step {
    struct runs *runs;
    uint64_t now_ms, raw_bytes;
    struct store_batch batch;
    struct blob *memory;
    size_t n_works, n_dead, n_files;
    struct floor_work works[MAX_LOGS];
    struct run dead[MAX_RUNS];
    uint64_t files[MAX_FILES];
};

static bool is_full(const struct step *s) {
    return s->batch.n >= MAX_RUNS || s->n_files == MAX_FILES ||
           s->batch.bytes.size_bytes >= MAX_BATCH_BYTES;
}

/* ---- Choosing, with `lock` */

static bool is_ripe(const struct runs *r, uint64_t id, uint64_t version) {
    if (version > r->durable_version) return false;
    for (const struct pin *p = r->pins; p; p = p->next)
        if (p->version < version && p->first_id <= id && id < p->end_id) return false;
    return true;
}

static bool is_buffered(const struct runs *r, struct run_place end) {
    struct run_item unused;
    for (int i = 0; i < BUFFERS; i++)
        if (r->buffers[i] &&
            run_place_is_before(
                run_buffer_find(r->buffers[i], (struct run_place){end.id, 0}, &unused), end))
            return true;
    return false;
}

/* Finds the next floor with work. A floor's `goal` stays until the runs below the goal are freed,
 * because `now` of a floor that rises all the time would never be ripe. */
static bool choose(struct runs *r, uint64_t now_ms, struct floor_work *work) {
    for (size_t i = ARRAY_COUNT_BELOW(r->floors, r->n_floors, r->next_id); i < r->n_floors; i++) {
        struct floor *f = &r->floors[i];
        if (f->from_seq >= f->now.seq && now_ms < f->split_ms && !f->erase_seq) continue;
        if (f->from_seq >= f->goal.seq || is_ripe(r, f->id, f->now.version)) f->goal = f->now;
        if (!is_ripe(r, f->id, f->goal.version)) continue;
        *work = (struct floor_work){
            .floor = *f, .is_buffered = is_buffered(r, (struct run_place){f->id, f->goal.seq})};
        return true;
    }
    return false;
}

/* ---- Collecting */

static void add_dead(struct step *s, const struct store_op *entry, const struct run *run) {
    store_batch_add(&s->batch, STORE_LOG_DELETE, 0, entry->key, (struct slice){0});
    if (run->file == 0 || s->batch.bytes.failed) return;
    s->dead[s->n_dead++] = *run;
    s->raw_bytes += run->raw_bytes;
    for (size_t i = s->n_files; i-- > 0;)
        if (s->files[i] == run->file) return;
    s->files[s->n_files++] = run->file;
}

/* Splits the run in which the floor's goal lies. `last` is the place of the run's entry. */
static replog_status split(struct step *s, struct floor_work *work, struct run_place last,
                           struct run *run, replog_error *err) {
    struct floor *f = &work->floor;
    struct run_item item = {0};
    f->split_ms = s->now_ms + SPLIT_AFTER_MS;
    replog_status status = run_read(&s->runs->dir, run, &s->memory, err);
    if (status != REPLOG_OK) return runs_checked(s->runs, last, run, status);
    struct run later = {.data_seq = run->data_seq, .bytes = run->bytes};
    for (struct slice rest = run->bytes; run_item_take(&rest, &item) && item.key_seq < f->goal.seq;)
        later.bytes = rest;
    later.first_seq = item.key_seq;
    f->from_seq = f->goal.seq - 1;
    run->outline = (struct history_outline){0}; /* it would reach beyond the new key */
    run_put(&s->batch, (struct run_place){f->id, f->from_seq}, run);
    run_put(&s->batch, last, &later);
    work->is_split = true;
    return REPLOG_OK;
}

/* Collects the runs that end below the floor's goal, and splits the next run if that is due. */
static replog_status walk(struct step *s, struct floor_work *work, struct store_scan *scan,
                          replog_error *err) {
    struct floor *f = &work->floor;
    while (!is_full(s)) {
        struct store_op entry;
        struct run run = {.first_seq = UINT64_MAX};
        replog_status status = s->runs->index->ops->scan_next(scan, &entry, err);
        if (status == REPLOG_OK) status = run_decode(&entry, &run, err);
        if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) return status;
        struct run_place last = status ? RUN_PLACE_END : run_place_of(entry.type, entry.key);
        if (last.seq < f->goal.seq) {
            add_dead(s, &entry, &run);
            f->from_seq = last.seq; /* below the goal, so that the next run is looked at */
            f->split_ms = 0;
            continue;
        }
        if (work->is_buffered) break;
        f->from_seq = f->goal.seq;
        work->clean_seq = min_u64(run.first_seq, f->goal.seq);
        if (run.first_seq >= f->goal.seq)
            f->split_ms = 0;
        else if (run.first_seq < f->erase_seq)
            return split(s, work, last, &run, err);
        else if (f->split_ms == 0)
            f->split_ms = s->now_ms + SPLIT_AFTER_MS;
        else if (f->split_ms <= s->now_ms)
            return split(s, work, last, &run, err);
        break;
    }
    return REPLOG_OK;
}

static replog_status collect(struct step *s, struct floor_work *work, replog_error *err) {
    const struct floor *f = &work->floor;
    struct store_scan *scan = NULL;
    if (work->is_buffered) runs_want_flush(s->runs, f->goal.seq);
    replog_status status =
        runs_scan_index(s->runs, run_block_key((struct run_place){f->id, f->from_seq}),
                        run_block_key((struct run_place){f->id + 1, 0}), false, &scan, err);
    if (status != REPLOG_OK) return status;
    status = walk(s, work, scan, err);
    s->runs->index->ops->scan_close(scan);
    return status;
}

/* ---- Freeing */

static int by_place(const void *left, const void *right) {
    const struct run *a = left, *b = right;
    if (a->file != b->file) return a->file < b->file ? -1 : 1;
    return (a->offset > b->offset) - (a->offset < b->offset);
}

/* Goes on after an error: a hole may need the space that a deleted file frees. */
static replog_status free_dead(struct step *s, replog_error *err) {
    replog_status status = REPLOG_OK;
    qsort(s->dead, s->n_dead, sizeof *s->dead, by_place);
    for (size_t first = 0, end = 0; first < s->n_dead; first = end) {
        while (end < s->n_dead && s->dead[end].file == s->dead[first].file) end++;
        replog_status freed = runs_release(s->runs, &s->dead[first], end - first, false, &s->batch,
                                           status ? NULL : err);
        if (status == REPLOG_OK) status = freed;
    }
    return status;
}

static bool is_done(const struct runs *r, const struct floor *copy) {
    return !copy->split_ms && copy->from_seq >= runs_find_floor(r, copy->id)->now.seq;
}

static void update_floors(struct runs *r, const struct step *s) {
    size_t n = 0;
    for (const struct floor_work *work = s->works; work < s->works + s->n_works; work++) {
        struct floor *f = runs_find_floor(r, work->floor.id);
        if (is_done(r, &work->floor)) f->now.seq = 0;
        f->from_seq = work->floor.from_seq;
        f->split_ms = work->floor.split_ms;
        if (work->clean_seq >= f->erase_seq) f->erase_seq = 0;
        if (work->is_split) f->now.version = f->goal.version = r->floor_version = r->version;
    }
    for (size_t i = 0; i < r->n_floors; i++)
        if (r->floors[i].now.seq) r->floors[n++] = r->floors[i];
    r->n_floors = n;
}

/* Writes the batch to the index, and deletes the floors that have no runs left. */
static replog_status commit(struct runs *r, struct step *s, replog_error *err) {
    mutex_lock(&r->order);
    struct runs_header header = r->header;
    header.raw_bytes -= s->raw_bytes;
    for (const struct floor_work *work = s->works; work < s->works + s->n_works; work++)
        if (is_done(r, &work->floor))
            index_meta_set(&s->batch, INDEX_META_FLOOR, work->floor.id, 0);
    replog_status status = runs_change_header(r, &s->batch, &header, err);
    if (status == REPLOG_OK) update_floors(r, s);
    mutex_unlock(&r->lock);
    mutex_unlock(&r->order);
    return status;
}

/* ---- Steps */

/* A log that cannot be read does not keep the others from being cleaned. */
static replog_status clean_step(struct runs *r, struct step *s, replog_error *err) {
    replog_error why;
    replog_status found = REPLOG_OK;
    while (found == REPLOG_OK && s->n_works < MAX_LOGS && !is_full(s)) {
        struct floor_work *work = &s->works[s->n_works];
        mutex_lock(&r->lock);
        bool has_work = choose(r, s->now_ms, work);
        mutex_unlock(&r->lock);
        r->next_id = has_work ? work->floor.id + 1 : 0;
        if (!has_work) break;
        s->n_works++;
        found = collect(s, work, &why);
    }
    r->has_rest |= is_full(s);
    replog_status status = free_dead(s, err);
    if (status == REPLOG_OK && s->n_works) status = commit(r, s, err);
    return status || !found ? status : error_copy(err, &why);
}

/* Returns true if a floor waits to become durable, and the last flush was long enough ago. */
static bool needs_flush(struct runs *r, uint64_t now_ms) {
    uint64_t wait_ms =
        min_u64(LEAST_FLUSH_WAIT_MS + r->index_room_bytes / INDEX_BYTES_PER_MS, MOST_FLUSH_WAIT_MS);
    if (r->floor_version <= r->durable_version) return false;
    return now_ms >= r->flushed_ms + (r->is_short ? LEAST_FLUSH_WAIT_MS : wait_ms);
}

replog_status runs_clean(struct store *store, bool *has_more, replog_error *err) {
    struct runs *r = runs_of(store);
    uint64_t now_ms = clock_mono_ms();
    mutex_lock(&r->lock);
    bool has_floors = r->n_floors > 0, flushes = needs_flush(r, now_ms);
    mutex_unlock(&r->lock);
    *has_more = false;
    recent_runs_forget(&r->recent, RECENT_MS);
    if (!has_floors) return REPLOG_OK;
    replog_status flushed = flushes ? runs_flush_index(r, err) : REPLOG_OK;
    struct step *s = calloc(1, sizeof *s);
    if (!s) return error_no_memory(err, "freeing runs");
    s->runs = r;
    s->now_ms = now_ms;
    mutex_lock(&r->cleaning);
    if (r->next_id == 0) r->has_rest = false;
    replog_status status = clean_step(r, s, flushed ? NULL : err);
    *has_more = status == REPLOG_OK && (r->next_id || r->has_rest);
    mutex_unlock(&r->cleaning);
    store_batch_free(&s->batch);
    blob_unref(s->memory);
    free(s);
    return flushed ? flushed : status;
}

/* The index follows the floors, because they delete its entries. */
bool runs_erase(struct store *store, uint64_t round) {
    struct runs *r = runs_of(store);
    bool has_floors = false;
    mutex_lock(&r->lock);
    for (struct floor *f = r->floors; round && f < r->floors + r->n_floors; f++) {
        if (round > r->erase_round) f->erase_seq = f->now.seq;
        has_floors |= f->erase_seq != 0;
    }
    r->erase_round = max_u64(r->erase_round, round);
    mutex_unlock(&r->lock);
    return !has_floors && (!r->index->ops->erase || r->index->ops->erase(r->index, round));
}
