#include "runs/readable.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"

/* Of successive blocks. A disk that returns other bytes for each read would never let them end. */
enum { MOST_DAMAGED = 1 << 16 };

static replog_status open_scan(struct store *index, struct run_key from, struct run_key to,
                               bool is_reversed, struct store_scan **scan, replog_error *err) {
    const struct store_range range = {.from = run_key_slice(&from),
                                      .to = run_key_slice(&to),
                                      .is_reversed = is_reversed,
                                      .is_of_logs = true};
    return index->ops->scan_open(index, &range, scan, &(uint64_t){0}, err);
}

replog_status readable_scan(struct store *index, struct run_key from, struct run_key to,
                            struct store_scan **scan, replog_error *err) {
    return open_scan(index, from, to, false, scan, err);
}

static replog_status hide(struct readable *w, struct hidden hidden, replog_error *err) {
    if (!ARRAY_GROW(w->hidden, w->n_hidden, w->hidden_capacity))
        return error_no_memory(err, "a list of damaged blocks");
    w->hidden[w->n_hidden++] = hidden;
    return REPLOG_OK;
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
static bool is_in(struct readable *w, wide number, const replog_error *damage) {
    struct store_scan *scan = NULL;
    struct store_op op;
    replog_error err;
    replog_status status = readable_scan(w->index, run_block_key(place_of(number)),
                                         run_block_key(RUN_PLACE_END), &scan, &err);
    if (status == REPLOG_OK) status = w->index->ops->scan_next(scan, &op, &err);
    if (scan) w->index->ops->scan_close(scan);
    if (status && status != REPLOG_NOT_FOUND && status != REPLOG_DATA_LOSS) w->probe_error = err;
    return status == REPLOG_DATA_LOSS &&
           (w->n_damaged > MOST_DAMAGED || strcmp(err.text, damage->text) == 0);
}

/* Returns the first place after the damaged block at `at`, or RUN_PLACE_END. */
static struct run_place pass_damage(struct readable *w, struct run_place at,
                                    const replog_error *damage) {
    wide bad = (wide)at.id << 64 | at.seq, step = 1;
    w->n_damaged++;
    for (; step < ~bad && is_in(w, bad + step, damage); step *= 2) bad += step;
    if (step >= ~bad) return RUN_PLACE_END;
    while (step /= 2)
        if (is_in(w, bad + step, damage)) bad += step;
    return place_of(bad + 1);
}

/* Returns the first place from which all entries can be read, or RUN_PLACE_END. This reads a bad
 * sector once, where probes would need hundreds of reads that may each take seconds. */
static struct run_place pass_bad_sectors(const struct readable *w, struct run_place at) {
    struct store_scan *scan = NULL;
    struct store_op op;
    struct run_place first = RUN_PLACE_END;
    if (open_scan(w->index, run_block_key((struct run_place){at.id, at.seq + 1}),
                  run_block_key(RUN_PLACE_END), true, &scan, NULL))
        return first;
    while (w->index->ops->scan_next(scan, &op, NULL) == REPLOG_OK)
        first = run_place_of(op.type, op.key);
    w->index->ops->scan_close(scan);
    return first;
}

/* ---- Walking */

static bool is_well_formed(const struct store_op *op, struct run *run) {
    *run = (struct run){.first_seq = run_place_of(op->type, op->key).seq};
    return op->seq != RUN_ENTRY_SEQ || run_decode(op, run, NULL) == REPLOG_OK;
}

static replog_status take(struct readable *w, const struct store_op *op, const struct run *run,
                          replog_error *err) {
    w->last_taken = run_place_of(op->type, op->key);
    return w->take(w->user, op, run, err);
}

/* Takes entries from *at on, and moves *at past them. Sets *is_damage if the scan has failed. */
static replog_status walk_from(struct readable *w, struct run_place *at, bool *is_damage,
                               replog_error *err) {
    struct store_scan *scan = NULL;
    struct store_op op;
    replog_status taken = REPLOG_OK;
    replog_status status =
        readable_scan(w->index, run_block_key(*at), run_block_key(RUN_PLACE_END), &scan, err);
    while (!taken && !status && !(status = w->index->ops->scan_next(scan, &op, err))) {
        struct run run;
        const struct run_place last = run_place_of(op.type, op.key);
        *at = (struct run_place){last.id, last.seq + 1};
        w->n_damaged = 0;
        taken = is_well_formed(&op, &run) ? take(w, &op, &run, err)
                                          : hide(w, (struct hidden){last, *at}, err);
    }
    if (scan) w->index->ops->scan_close(scan);
    *is_damage = status == REPLOG_DATA_LOSS;
    return taken || *is_damage || status == REPLOG_NOT_FOUND ? taken : status;
}

/* Takes an entry of an intact table, unless the damaged table has replaced or deleted it. A get
 * decides that, because it passes the damaged block by the table's filter. The filter errs for one
 * key in a hundred. Such an entry counts if its run is whole, and follows the last one. */
static replog_status take_if_current(struct readable *w, struct store_op op, struct buffer *value,
                                     replog_error *err) {
    struct run run;
    buffer_clear(value);
    replog_status status = w->index->ops->get_log(w->index, op.key, value, &op.seq, err);
    if (status == REPLOG_OK) op.value = (struct slice){value->data, value->size_bytes};
    if (status == REPLOG_NOT_FOUND || !is_well_formed(&op, &run)) return REPLOG_OK;
    if (status == REPLOG_DATA_LOSS) {
        const struct run_place first = {run_place_of(op.type, op.key).id, run.first_seq};
        struct blob *memory = NULL;
        if (run_place_is_before(w->last_taken, first))
            status = run_read(&w->dir, &run, &memory, err);
        blob_unref(memory);
    }
    if (status == REPLOG_OK) return take(w, &op, &run, err);
    return status == REPLOG_DATA_LOSS ? REPLOG_OK : status;
}

/* The places that single tables have in a hidden range. They include those of the intact blocks of
 * damaged tables, which w->intact lacks. */
struct places {
    struct run_place *items;
    size_t n, capacity, n_passed;
    bool failed;
};

static void add_place(struct slice key, void *user) {
    struct places *all = user;
    all->failed |= !ARRAY_GROW(all->items, all->n, all->capacity);
    if (!all->failed) all->items[all->n++] = run_place_of(STORE_LOG_PUT, key);
}

static int compare_places(const void *left, const void *right) {
    const struct run_place *a = left, *b = right;
    return run_place_is_before(*b, *a) - run_place_is_before(*a, *b);
}

static replog_status list_places(const struct readable *w, struct hidden hidden, struct places *all,
                                 replog_error *err) {
    const struct run_key from = run_block_key(hidden.from), to = run_block_key(hidden.to);
    const struct store_range range = {
        .from = run_key_slice(&from), .to = run_key_slice(&to), .is_of_logs = true};
    if (!w->index->ops->each_table_key(w->index, &range, add_place, all) || all->failed)
        return error_no_memory(err, "the places of hidden blocks");
    if (all->n) qsort(all->items, all->n, sizeof *all->items, compare_places);
    return REPLOG_OK;
}

/* Takes the entries before `end` that a get finds, and passes `end` itself. */
static replog_status take_places(struct readable *w, struct places *all, struct run_place end,
                                 struct buffer *value, replog_error *err) {
    replog_status status = REPLOG_OK;
    for (;
         !status && all->n_passed < all->n && !run_place_is_before(end, all->items[all->n_passed]);
         all->n_passed++) {
        const struct run_place *place = &all->items[all->n_passed];
        if (!compare_places(place, &end) || (all->n_passed && !compare_places(place, place - 1)))
            continue;
        const struct run_key key = run_block_key(*place);
        struct store_op op = {.type = STORE_LOG_PUT, .key = run_key_slice(&key)};
        struct run run;
        buffer_clear(value);
        status = w->index->ops->get_log(w->index, op.key, value, &op.seq, err);
        op.value = (struct slice){value->data, value->size_bytes};
        if (status == REPLOG_NOT_FOUND || status == REPLOG_DATA_LOSS)
            status = REPLOG_OK;
        else if (!status && is_well_formed(&op, &run))
            status = take(w, &op, &run, err);
    }
    return status;
}

/* A damaged block also hides the entries of other tables between its first and its last key. In a
 * new table, which has a few entries of each log, these are the whole histories of some logs. With
 * a bad sector, they are all taken: an outdated one is at worst a hole, or below a floor. */
static replog_status walk_hidden(struct readable *w, struct hidden hidden, bool is_first,
                                 bool has_bad_sector, replog_error *err) {
    const struct run_key from = run_block_key(hidden.from), end = run_block_key(RUN_PLACE_END);
    struct store_scan *scan = NULL;
    struct buffer value = {0};
    struct places places = {0};
    struct store_op op;
    struct run run;
    replog_status status = REPLOG_OK;
    if (is_first && w->index->ops->open_intact)
        status = w->index->ops->open_intact(w->index, run_key_slice(&from), run_key_slice(&end),
                                            &w->intact, err);
    if (!w->intact) return status == REPLOG_RESOURCE_EXHAUSTED ? status : REPLOG_OK;
    status = list_places(w, hidden, &places, err);
    if (!status) status = readable_scan(w->intact, from, run_block_key(hidden.to), &scan, err);
    while (!status && !(status = w->intact->ops->scan_next(scan, &op, err))) {
        if ((status = take_places(w, &places, run_place_of(op.type, op.key), &value, err))) break;
        if (!has_bad_sector)
            status = take_if_current(w, op, &value, err);
        else if (is_well_formed(&op, &run))
            status = take(w, &op, &run, err);
    }
    if (scan) w->intact->ops->scan_close(scan);
    if (status == REPLOG_NOT_FOUND) status = take_places(w, &places, hidden.to, &value, err);
    free(places.items);
    buffer_free(&value);
    return status == REPLOG_NOT_FOUND || status == REPLOG_DATA_LOSS ? REPLOG_OK : status;
}

replog_status readable_walk(struct readable *w, replog_error *err) {
    struct run_place at = {1, 0};
    replog_error why;
    replog_status status = REPLOG_OK;
    for (bool is_first = true, is_damage; status == REPLOG_OK && at.id != UINT64_MAX;
         is_first = false) {
        status = walk_from(w, &at, &is_damage, &why);
        if (status != REPLOG_OK || !is_damage) break;
        bool has_bad_sector = replog_error_cause(&why) == CAUSE_UNREADABLE;
        const struct hidden hidden = {at, has_bad_sector ? pass_bad_sectors(w, at)
                                                         : pass_damage(w, at, &why)};
        status = w->probe_error.status ? error_copy(&why, &w->probe_error) : hide(w, hidden, &why);
        if (status == REPLOG_OK) status = walk_hidden(w, hidden, is_first, has_bad_sector, &why);
        at = hidden.to;
    }
    store_close(w->intact);
    w->intact = NULL;
    return status ? error_copy(err, &why) : REPLOG_OK;
}
