#include "runs/salvage.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "runs/files.h"

enum { BATCH_BYTES = 1 << 20 };
/* Of successive blocks. A disk that returns other bytes for each read would never let them end. */
enum { MOST_DAMAGED = 1 << 16 };
#define HAS_ORPHANS (UINT32_C(1) << 31)

/* The places that a damaged block of a table spans. */
struct hidden {
    struct run_place from, to;
};

struct salvage {
    struct store *old;
    struct store *intact; /* its intact tables, once there is damage; may stay NULL */
    struct hidden *hidden;
    size_t n_hidden, hidden_capacity;
    const struct runs_options *to;
    struct run_dir dir;
    struct runs_header header;
    uint32_t *counts; /* of the runs in each file, by its number; and HAS_ORPHANS */
    struct store_batch batch;
    bool has_lost, has_kept;
    struct run_place last_kept;
    unsigned n_damaged;       /* blocks since the last readable entry */
    replog_error probe_error; /* not OK: a probe has failed, but not at damage */
};

static void ignore(const char *name, void *user) {
    (void)name;
    (void)user;
}

bool runs_have_dir(const struct disk *disk, const char *dir) {
    return disk->list(disk->ctx, run_dir_of(disk, dir).path, ignore, NULL, NULL) == REPLOG_OK;
}

static replog_status open_range(struct store *index, struct run_key from, struct run_key to,
                                struct store_scan **scan, replog_error *err) {
    const struct store_range range = {
        .from = run_key_slice(&from), .to = run_key_slice(&to), .is_of_logs = true};
    return index->ops->scan_open(index, &range, scan, &(uint64_t){0}, err);
}

static replog_status write_batch(struct salvage *s, size_t least_bytes, replog_error *err) {
    if (s->batch.bytes.size_bytes < least_bytes && !s->batch.bytes.failed) return REPLOG_OK;
    replog_status status = store_batch_write(&s->batch, s->to->index, 0, err);
    store_batch_clear(&s->batch);
    return status;
}

/* ---- Passing damage. RocksDB does not name the keys of a damaged block, so seeks probe for its
 * end. A place counts as one number here.
 *
 * Readable entries may lie between two damaged blocks, so the probes pass one block at a time. The
 * text of an error has the block's file and offset. It is only compared, never interpreted. */

__extension__ typedef unsigned __int128 wide;

static struct run_place place_of(wide number) {
    return (struct run_place){(uint64_t)(number >> 64), (uint64_t)number};
}

/* Returns true if a seek fails at the same block as `damage`. */
static bool is_in(struct salvage *s, wide number, const replog_error *damage) {
    struct store_scan *scan = NULL;
    struct store_op op;
    replog_error err;
    replog_status status = open_range(s->old, run_block_key(place_of(number)),
                                      run_block_key(RUN_PLACE_END), &scan, &err);
    if (status == REPLOG_OK) status = s->old->ops->scan_next(scan, &op, &err);
    if (scan) s->old->ops->scan_close(scan);
    if (status && status != REPLOG_NOT_FOUND && status != REPLOG_DATA_LOSS) s->probe_error = err;
    return status == REPLOG_DATA_LOSS &&
           (s->n_damaged > MOST_DAMAGED || strcmp(err.text, damage->text) == 0);
}

/* Returns the first place after the damaged block at `at`, or RUN_PLACE_END. */
static struct run_place pass_damage(struct salvage *s, struct run_place at,
                                    const replog_error *damage) {
    wide bad = (wide)at.id << 64 | at.seq, step = 1;
    s->n_damaged++;
    for (; step < ~bad && is_in(s, bad + step, damage); step *= 2) bad += step;
    if (step >= ~bad) return RUN_PLACE_END;
    while (step /= 2)
        if (is_in(s, bad + step, damage)) bad += step;
    return place_of(bad + 1);
}

/* ---- Copying */

static bool is_well_formed(const struct salvage *s, const struct store_op *op, struct run *run) {
    *run = (struct run){.first_seq = run_place_of(op->type, op->key).seq};
    return op->seq != RUN_ENTRY_SEQ ||
           (!run_decode(op, run, NULL) && run->file <= s->header.last_file);
}

static replog_status keep(struct salvage *s, const struct store_op *op, const struct run *run,
                          replog_error *err) {
    s->has_kept = true;
    s->last_kept = run_place_of(op->type, op->key);
    if (run->file) s->counts[run->file]++;
    s->header.raw_bytes += run->raw_bytes;
    store_batch_add(&s->batch, op->type, op->seq, op->key, op->value);
    return write_batch(s, BATCH_BYTES, err);
}

/* Copies entries from *at on, and moves *at past them. Skips malformed ones. */
static replog_status copy_blocks(struct salvage *s, struct run_place *at, replog_error *err) {
    struct store_scan *scan = NULL;
    struct store_op op;
    bool follows_loss = s->has_lost;
    replog_status status =
        open_range(s->old, run_block_key(*at), run_block_key(RUN_PLACE_END), &scan, err);
    while (!status && !(status = s->old->ops->scan_next(scan, &op, err))) {
        struct run run;
        const struct run_place last = run_place_of(op.type, op.key);
        *at = (struct run_place){last.id, last.seq + 1};
        s->n_damaged = 0;
        bool is_valid = is_well_formed(s, &op, &run);
        if (follows_loss && s->to->suspect)
            s->to->suspect(s->to->suspect_user, last.id, last.seq, 0);
        follows_loss = !is_valid;
        s->has_lost |= !is_valid;
        if (is_valid) status = keep(s, &op, &run, err);
    }
    if (scan) s->old->ops->scan_close(scan);
    return status;
}

/* Keeps an entry of an intact table, unless the damaged table has replaced or deleted it. A get
 * decides that, because it passes the damaged block by the table's filter. The filter errs for one
 * key in a hundred. Such an entry counts if its run is whole, and follows the last one. */
static replog_status keep_if_current(struct salvage *s, struct store_op op, struct buffer *value,
                                     replog_error *err) {
    struct run run;
    buffer_clear(value);
    replog_status status = s->old->ops->get_log(s->old, op.key, value, &op.seq, err);
    if (status == REPLOG_OK) op.value = (struct slice){value->data, value->size_bytes};
    if (status == REPLOG_NOT_FOUND || !is_well_formed(s, &op, &run)) return REPLOG_OK;
    if (status == REPLOG_DATA_LOSS) {
        const struct run_place first = {run_place_of(op.type, op.key).id, run.first_seq};
        struct blob *memory = NULL;
        if (run_place_is_before(s->last_kept, first))
            status = run_read(&s->dir, &run, &memory, err);
        blob_unref(memory);
    }
    if (status == REPLOG_OK) return keep(s, &op, &run, err);
    return status == REPLOG_DATA_LOSS ? REPLOG_OK : status;
}

/* A damaged block also hides the entries of other tables between its first and its last key. In a
 * new table, which has a few entries of each log, these are the whole histories of some logs. */
static replog_status copy_hidden(struct salvage *s, struct hidden hidden, replog_error *err) {
    const struct run_key from = run_block_key(hidden.from), end = run_block_key(RUN_PLACE_END);
    struct store_scan *scan = NULL;
    struct buffer value = {0};
    struct store_op op;
    replog_status status = REPLOG_OK;
    if (s->n_hidden == 0 && s->old->ops->open_intact)
        status = s->old->ops->open_intact(s->old, run_key_slice(&from), run_key_slice(&end),
                                          &s->intact, err);
    if (!ARRAY_GROW(s->hidden, s->n_hidden, s->hidden_capacity))
        return error_no_memory(err, "a list of damaged blocks");
    s->hidden[s->n_hidden++] = hidden;
    if (!s->intact) return status == REPLOG_RESOURCE_EXHAUSTED ? status : REPLOG_OK;
    status = open_range(s->intact, from, run_block_key(hidden.to), &scan, err);
    while (!status && !(status = s->intact->ops->scan_next(scan, &op, err)))
        status = keep_if_current(s, op, &value, err);
    if (scan) s->intact->ops->scan_close(scan);
    buffer_free(&value);
    return status == REPLOG_NOT_FOUND || status == REPLOG_DATA_LOSS ? REPLOG_OK : status;
}

/* A source's catalog raises the floors that cannot be read. */
static void copy_floors(struct salvage *s) {
    struct store_scan *scan = NULL;
    struct store_op op;
    if (open_range(s->old, index_meta_key(INDEX_META_FLOOR, 0),
                   index_meta_key(INDEX_META_FLOOR + 1, 0), &scan, NULL))
        return;
    while (s->old->ops->scan_next(scan, &op, NULL) == REPLOG_OK)
        store_batch_add(&s->batch, op.type, op.seq, op.key, op.value);
    s->old->ops->scan_close(scan);
}

static uint64_t old_meta(const struct salvage *s, enum index_meta kind, uint64_t number) {
    struct run_key key = index_meta_key((int)kind, number);
    uint64_t seq = 0;
    return s->old->ops->get_log(s->old, run_key_slice(&key), NULL, &seq, NULL) ? 0 : seq;
}

static replog_status copy_all(struct salvage *s, replog_error *err) {
    struct run_place at = {1, 0};
    replog_error why;
    replog_status status;
    store_batch_add(&s->batch, STORE_CLEAR, 0, (struct slice){0}, (struct slice){0});
    while ((status = copy_blocks(s, &at, &why)) == REPLOG_DATA_LOSS) {
        s->has_lost = true;
        const struct hidden hidden = {at, pass_damage(s, at, &why)};
        if (s->probe_error.status)
            return error_set(err, s->probe_error.status, "%s", s->probe_error.text);
        if ((status = copy_hidden(s, hidden, err))) return status;
        at = hidden.to;
        if (at.id == UINT64_MAX) break;
    }
    if (status != REPLOG_OK && status != REPLOG_NOT_FOUND)
        return error_set(err, status, "%s", why.text);
    /* The runs themselves are whole, so they stay. */
    if (s->has_lost && !s->has_kept)
        return error_set(err, REPLOG_DATA_LOSS, "no entry of the history can be read");
    copy_floors(s);
    index_meta_set(&s->batch, INDEX_META_COPY, 0,
                   max_u64(s->old->ops->applied(s->old), old_meta(s, INDEX_META_COPY, 0)));
    for (uint64_t file = 1; file <= s->header.last_file; file++)
        if (s->counts[file]) index_meta_set(&s->batch, INDEX_META_FILE, file, s->counts[file]);
    return write_batch(s, 0, err);
}

/* ---- Freeing the runs that no entry names, which no erasure would reach */

struct spans {
    struct run_span *items;
    size_t n, capacity;
};

static int by_place(const void *left, const void *right) {
    const struct run_span *a = left, *b = right;
    if (a->file != b->file) return a->file < b->file ? -1 : 1;
    return (a->offset > b->offset) - (a->offset < b->offset);
}

static replog_status list_named(const struct salvage *s, struct spans *named, replog_error *err) {
    struct store *index = s->to->index;
    struct store_scan *scan = NULL;
    struct store_op op;
    struct run run;
    replog_status status = open_range(index, run_block_key((struct run_place){1, 0}),
                                      run_block_key(RUN_PLACE_END), &scan, err);
    while (!status && !(status = index->ops->scan_next(scan, &op, err))) {
        if (run_decode(&op, &run, NULL) || !(s->counts[run.file] & HAS_ORPHANS)) continue;
        if (ARRAY_GROW(named->items, named->n, named->capacity))
            named->items[named->n++] =
                (struct run_span){run.file, run.offset, run_padded(run.stored_bytes)};
        else
            status = error_no_memory(err, "a list of runs");
    }
    if (scan) index->ops->scan_close(scan);
    if (named->n) qsort(named->items, named->n, sizeof *named->items, by_place);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

static replog_status free_orphans(struct salvage *s, replog_error *err) {
    struct buffer files = {0};
    struct spans named = {0};
    replog_status status = run_dir_list(&s->dir, &files, err);
    for (size_t at = 0; at < files.size_bytes; at += 8) {
        uint64_t file = get_u64(files.data + at);
        if (file && file <= s->header.last_file &&
            (!s->counts[file] || s->counts[file] != old_meta(s, INDEX_META_FILE, file)))
            s->counts[file] |= HAS_ORPHANS;
    }
    if (status == REPLOG_OK) status = list_named(s, &named, err);
    for (uint64_t file = 1, i = 0; status == REPLOG_OK && file <= s->header.last_file; file++) {
        if (!(s->counts[file] & HAS_ORPHANS)) continue;
        size_t n = s->counts[file] & ~HAS_ORPHANS;
        status = run_free_others(&s->dir, file, n ? named.items + i : NULL, n, err);
        i += n;
    }
    buffer_free(&files);
    free(named.items);
    return status;
}

/* ---- Reporting where the entries of a damaged block were */

static bool has_orphans(const struct salvage *s, uint64_t first_file, uint64_t last_file) {
    for (uint64_t file = first_file; file <= last_file; file++)
        if (s->counts[file] & HAS_ORPHANS) return true;
    return false;
}

/* Reads no file. So a lost entry with its own bytes, between two runs in files, is left to readers
 * and to the scrub. */
static replog_status report_gaps(const struct salvage *s, struct hidden hidden, replog_error *err) {
    struct store *index = s->to->index;
    struct store_scan *scan = NULL;
    struct store_op op;
    struct run run;
    uint64_t id = 0, file = 0, data_seq = 0; /* of the entries before */
    replog_status status =
        open_range(index, run_block_key(hidden.from), run_block_key(hidden.to), &scan, err);
    while (!status && !(status = index->ops->scan_next(scan, &op, err))) {
        const struct run_place last = run_place_of(op.type, op.key);
        struct run_item first;
        if (run_decode(&op, &run, NULL)) continue;
        bool may_follow_gap = last.id != id || (run.file ? has_orphans(s, file, run.file)
                                                         : run_item_take(&run.bytes, &first) &&
                                                               first.entry_seq != data_seq);
        if (may_follow_gap) s->to->suspect(s->to->suspect_user, last.id, last.seq, 0);
        if (run.file || last.id != id) file = run.file;
        id = last.id;
        data_seq = run.data_seq;
    }
    if (scan) index->ops->scan_close(scan);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

replog_status runs_salvage(struct store *old, const char *old_dir,
                           const struct runs_options *new_store, uint64_t *kept_bytes,
                           replog_error *err) {
    struct salvage s = {.old = old, .to = new_store, .dir = run_dir_of(new_store->disk, old_dir)};
    const struct run_dir new_dir = run_dir_of(new_store->disk, new_store->dir);
    replog_status status = runs_header_get(old, &s.header, err);
    if (status != REPLOG_OK) return status;
    if (s.header.plain_seq == UINT64_MAX)
        return error_set(err, REPLOG_NOT_FOUND, "the store has no runs");
    s.header.whole_seq = UINT64_MAX;
    s.header.raw_bytes = 0;
    s.counts = calloc(s.header.last_file + 1, sizeof *s.counts);
    if (!s.counts) return error_no_memory(err, "the files of runs");
    status = copy_all(&s, err);
    if (status == REPLOG_OK && s.has_lost) status = free_orphans(&s, err);
    for (size_t i = 0; status == REPLOG_OK && new_store->suspect && i < s.n_hidden; i++)
        status = report_gaps(&s, s.hidden[i], err);
    runs_header_put(&s.batch, &s.header);
    if (status == REPLOG_OK) status = write_batch(&s, 0, err);
    if (status == REPLOG_OK)
        status = new_store->index->ops->flush(new_store->index, &(uint64_t){0}, err);
    if (status == REPLOG_OK) status = run_dir_delete_after(&new_dir, 0, err);
    *kept_bytes = s.header.raw_bytes;
    store_batch_free(&s.batch);
    store_close(s.intact);
    free(s.hidden);
    free(s.counts);
    return status;
}
