/* Stores the kept records of compacted logs, and decides which records stay. */
#include "state/compaction/compaction.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "state/entries/visibility.h"

enum {
    KEY_BYTES = HISTORY_PREFIX_BYTES + 8,
    SUMMARY_BYTES = 16,
    MAX_SKIPPED_SLABS = 16384, /* in one call */
    AHEAD_TIMES = 4,           /* a lookahead reads this multiple of what a trim reads */
    SORTED_BYTES = 4 << 20     /* of the records whose keys are looked up together */
};

struct kept_key {
    uint8_t bytes[KEY_BYTES + 8];
};

static struct slice make_key(struct kept_key *key, uint64_t log_id, uint64_t offset) {
    return history_number_key(key->bytes, COMPACTION_KEPT, log_id, offset);
}

static struct slice make_summary_key(struct kept_key *key, uint64_t log_id, uint64_t offset) {
    (void)make_key(key, log_id, UINT64_MAX);
    put_u64(key->bytes + KEY_BYTES, __builtin_bswap64(offset));
    return (struct slice){key->bytes, sizeof key->bytes};
}

static void put_entries(struct store_batch *b, uint64_t log_id, uint64_t seq, struct slice kept) {
    struct kept_key key;
    struct kept_entry entry;
    struct slice stored;
    for (uint64_t offset; kept_record_next(&kept, &offset, &stored);) {
        enum store_op_type type = stored.size_bytes ? STORE_LOG_PUT : STORE_LOG_DELETE;
        uint8_t summary[SUMMARY_BYTES];
        store_batch_add(b, type, seq, make_key(&key, log_id, offset), stored);
        if (kept_entry_decode(offset, stored, &entry) && !entry.is_slab) continue;
        put_u64(summary, entry.first_offset);
        put_u64(summary + 8, (uint64_t)entry.latest_ms);
        store_batch_add(b, type, seq, make_summary_key(&key, log_id, offset),
                        (struct slice){summary, entry.is_slab ? sizeof summary : 0});
    }
}

void compaction_apply(struct store_batch *b, uint64_t seq, const struct log_record *keep) {
    struct kept_key key;
    uint8_t clean_offset[8];
    put_entries(b, keep->id, seq, keep->kept);
    put_u64(clean_offset, keep->mark.records);
    if (keep->mark.records)
        store_batch_add(b, STORE_LOG_PUT, seq, make_key(&key, keep->id, UINT64_MAX),
                        (struct slice){clean_offset, sizeof clean_offset});
}

static bool has_empty_key(const replog_record *r) {
    return r->key_bytes == 0 && record_has_key(r);
}

/* Returns false if the record has no key, not even the empty one. */
static bool find_key(const struct kept_record *kept, struct slice *key) {
    replog_record r;
    (void)block_read_record(kept->bytes.data, &r);
    *key = (struct slice){r.key, r.key_bytes};
    return record_has_key(&r);
}

/* Maps each key of a list to its last record. Returns false if out of memory. */
static bool map_keys(struct slice kept, struct key_offsets *map) {
    struct slice key;
    for (struct kept_record r; kept_record_take(&kept, &r);)
        if (find_key(&r, &key) && !key_offsets_set(map, key, r.offset)) return false;
    return true;
}

static bool has_later(const struct key_offsets *map, const struct kept_record *record) {
    struct slice key;
    const uint64_t *offset = find_key(record, &key) ? key_offsets_find(map, key) : NULL;
    return offset && *offset > record->offset;
}

void compaction_note(struct store_batch *b, uint64_t log_id, const struct block_header *h,
                     const uint8_t *bytes) {
    struct kept_key key;
    replog_record r;
    for (struct block_walk at = {0}; block_next(bytes, h, &at, &r);)
        if (has_empty_key(&r))
            store_batch_add(b, STORE_LOG_PUT, r.seq, make_key(&key, log_id, UINT64_MAX),
                            (struct slice){0});
}

void compaction_forget(struct store_batch *b, uint64_t log_id) {
    struct kept_key from, to;
    store_batch_add(b, STORE_LOG_DELETE_RANGE, 0, make_key(&from, log_id, 0),
                    make_key(&to, log_id + 1, 0));
}

/* ---- Reading */

static replog_status malformed(replog_error *err) {
    (void)error_set(err, REPLOG_DATA_LOSS, "the store has a malformed kept record");
    return REPLOG_DATA_LOSS;
}

static replog_status open_range(struct store *store, struct slice from, struct slice to,
                                struct store_scan **scan, replog_error *err) {
    const struct store_range range = {.from = from, .to = to, .is_of_logs = true};
    return store->ops->scan_open(store, &range, scan, &(uint64_t){0}, err);
}

/* The scan has no end offset, because a pass may just have merged the entries on both sides. */
replog_status compaction_open(struct store *store, uint64_t log_id, uint64_t offset,
                              struct store_scan **scan, replog_error *err) {
    struct kept_key from, to;
    return open_range(store, make_key(&from, log_id, offset), make_key(&to, log_id, UINT64_MAX),
                      scan, err);
}

static uint64_t offset_in(struct slice key) {
    return __builtin_bswap64(get_u64(key.data + key.size_bytes - 8));
}

replog_status compaction_next(struct store *store, struct store_scan *scan, uint64_t end_offset,
                              struct kept_entry *entry, replog_error *err) {
    struct store_op op;
    replog_status status = store->ops->scan_next(scan, &op, err);
    if (status != REPLOG_OK) return status;
    if (op.key.size_bytes != KEY_BYTES || !kept_entry_decode(offset_in(op.key), op.value, entry))
        return malformed(err);
    entry->keep_seq = op.seq;
    return entry->first_offset < end_offset ? REPLOG_OK : REPLOG_NOT_FOUND;
}

/* Reads about max_bytes of the records from `offset` on, and some before it. Lowers *end_offset if
 * further records may be left. */
static replog_status read_page(struct store *store, uint64_t log_id, uint64_t offset,
                               uint64_t *end_offset, size_t max_bytes, struct kept_list *list,
                               replog_error *err) {
    struct store_scan *scan;
    struct kept_entry entry;
    replog_status status = compaction_open(store, log_id, offset, &scan, err);
    if (status != REPLOG_OK) return status;
    while (!status && !(status = compaction_next(store, scan, *end_offset, &entry, err))) {
        status = kept_list_add_entry(list, &entry, err);
        if (kept_list_bytes(list) >= max_bytes)
            *end_offset = min_u64(*end_offset, entry.last_offset + 1);
    }
    store->ops->scan_close(scan);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

replog_status compaction_skip_earlier(struct store *store, const struct log_state *log,
                                      int64_t time_ms, uint64_t *offset, replog_error *err) {
    struct kept_key from, to;
    struct store_scan *scan;
    struct store_op op;
    if (*offset >= log->dropped.records) return REPLOG_OK;
    replog_status status =
        open_range(store, make_summary_key(&from, log->id, *offset),
                   make_summary_key(&to, log->id, log->dropped.records), &scan, err);
    if (status != REPLOG_OK) return status;
    for (int n = 0; n < MAX_SKIPPED_SLABS && !(status = store->ops->scan_next(scan, &op, err));
         n++) {
        if (op.value.size_bytes != SUMMARY_BYTES) status = malformed(err);
        if (status || (int64_t)get_u64(op.value.data + 8) >= time_ms) break;
        if (get_u64(op.value.data) > *offset) break; /* single records may precede the slab */
        *offset = offset_in(op.key) + 1;
    }
    store->ops->scan_close(scan);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* ---- Deciding */

static bool is_delete(const struct kept_list *list, size_t i) {
    return list->bytes.data[list->items[i].at] == REPLOG_OP_DELETE;
}

static bool must_stay(uint64_t by_seq, uint64_t cleanable_seq) {
    return by_seq == 0 || by_seq > cleanable_seq;
}

struct sorted_key {
    struct slice key;
    size_t index;
};

/* The newest record of a key comes first. */
static int by_key(const void *left, const void *right) {
    const struct sorted_key *a = left, *b = right;
    int order = slice_compare(a->key, b->key);
    return order ? order : (a->index < b->index) - (a->index > b->index);
}

/* Sets *seq to that of a key's newest record; UINT64_MAX for a DELETE, whose seq the view lacks;
 * 0 for an empty key that was last written before the log began to compact. */
static replog_status find_newest(struct store *store, uint64_t log_id, struct slice key,
                                 uint64_t *seq, replog_error *err) {
    struct kept_key marker;
    replog_status status =
        key.size_bytes
            ? history_key_seq(store, log_id, key, seq, err)
            : store->ops->get_log(store, make_key(&marker, log_id, UINT64_MAX), NULL, seq, err);
    if (status == REPLOG_NOT_FOUND) *seq = key.size_bytes ? UINT64_MAX : 0;
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* A reader must arrive at the end of the log. */
static void spare_last(const struct log_state *log, struct kept_list *list) {
    bool has_end = list->n > 0 && list->items[list->n - 1].offset + 1 == log->end.records;
    if (has_end) list->items[list->n - 1].by_seq = 0;
}

replog_status compaction_find_replacements(struct store *store, const struct log_state *log,
                                           const struct key_offsets *only, struct kept_list *list,
                                           replog_error *err) {
    struct sorted_key *keys = malloc((list->n + 1) * sizeof *keys);
    replog_status status = REPLOG_OK;
    size_t n = 0;
    if (!keys) return kept_no_memory(err);
    for (size_t i = 0; i < list->n; i++) {
        const struct kept_record record = kept_list_at(list, i);
        bool has_key = find_key(&record, &keys[n].key);
        list->items[i].by_seq = has_key ? 0 : record.seq;
        if (has_key && (!only || key_offsets_find(only, keys[n].key))) keys[n++].index = i;
    }
    qsort(keys, n, sizeof *keys, by_key);
    for (size_t i = 0; i < n && status == REPLOG_OK; i++) {
        struct kept_item *k = &list->items[keys[i].index];
        if (i > 0 && slice_compare(keys[i].key, keys[i - 1].key) == 0) {
            k->by_seq = max_u64(list->items[keys[i - 1].index].seq, 1);
            continue;
        }
        status = find_newest(store, log->id, keys[i].key, &k->by_seq, err);
        if (k->by_seq == (is_delete(list, keys[i].index) ? UINT64_MAX : k->seq)) k->by_seq = 0;
    }
    spare_last(log, list);
    free(keys);
    return status;
}

void compaction_list_key(const struct log_state *log, const struct kept_list *list, size_t i,
                         struct buffer *keys) {
    const struct kept_record record = kept_list_at(list, i);
    struct slice key;
    if (log->no_kv || list->items[i].by_seq || is_delete(list, i)) return;
    if (find_key(&record, &key) && key.size_bytes) expired_key_encode(record.offset, key, keys);
}

/* Sets each by_seq from a table. Its records are all cleanable, so exact seqs do not matter. */
static void find_in_table(const struct newest_keys *keys, const struct log_state *log,
                          struct kept_list *list) {
    struct slice key;
    for (size_t i = 0; i < list->n; i++) {
        const struct kept_record record = kept_list_at(list, i);
        if (!find_key(&record, &key))
            list->items[i].by_seq = record.seq;
        else
            list->items[i].by_seq = newest_keys_replace(keys, key, record.offset) ? 1 : 0;
    }
    spare_last(log, list);
}

/* ---- Steps. A step reads some records, decides about them, and lists the entries that change. */

struct step {
    struct store *store;
    const struct log_state *log;
    struct compaction_budget *budget;
    struct buffer *kept, *expired_keys;
    struct kept_list read;
    const struct newest_keys *keys; /* in the place of the view; NULL: the log has a view */
    /* The next entry: its records, its offsets, and the removals of the entries that it merges. */
    struct kept_list staying;
    uint64_t first_offset, end_offset;
    struct buffer removals;
    bool is_changed;
};

static void spend(uint64_t *left_bytes, uint64_t size_bytes) {
    *left_bytes -= min_u64(*left_bytes, size_bytes);
}

/* Returns true if the budget has room for more records than those in s->read, even if all stay. */
static bool may_read(const struct step *s) {
    uint64_t left_bytes = min_u64(s->budget->read_bytes, s->budget->kept_bytes);
    return kept_list_bytes(&s->read) < min_u64(left_bytes, SORTED_BYTES);
}

static replog_status judge_read(struct step *s, const struct key_offsets *only, replog_error *err) {
    if (!s->keys) return compaction_find_replacements(s->store, s->log, only, &s->read, err);
    find_in_table(s->keys, s->log, &s->read);
    return REPLOG_OK;
}

static void forget_read(struct step *s) {
    spend(&s->budget->read_bytes, kept_list_bytes(&s->read));
    kept_list_clear(&s->read);
}

static void count(const struct step *s, size_t i, bool stays, struct compaction_tally *tally) {
    *(stays ? &tally->stayed_bytes : &tally->removed_bytes) += s->read.items[i].size_bytes;
    tally->has_deletes |= stays && is_delete(&s->read, i);
}

/* Lists the next entry if it has changed, and begins another one. */
static void finish_entry(struct step *s) {
    size_t before_bytes = s->kept->size_bytes;
    if (s->is_changed && s->budget->slab_bytes) {
        kept_slab_encode(&s->staying, s->first_offset, s->end_offset - 1,
                         (enum topic_compression)s->log->topic[TOPIC_COMPRESSION], s->kept);
        buffer_append(s->kept, s->removals.data, s->removals.size_bytes);
    } else if (s->is_changed) {
        struct kept_record single = {.offset = s->end_offset - 1};
        if (s->staying.n) single = kept_list_at(&s->staying, 0);
        kept_record_encode(&single, s->kept);
    }
    spend(&s->budget->kept_bytes, s->kept->size_bytes - before_bytes);
    kept_list_clear(&s->staying);
    buffer_clear(&s->removals);
    s->first_offset = s->end_offset;
    s->is_changed = false;
}

static replog_status finish_step(struct step *s, replog_status status, replog_error *err) {
    finish_entry(s);
    bool has_failed = s->kept->failed || s->staying.bytes.failed || s->removals.failed;
    kept_list_free(&s->read);
    kept_list_free(&s->staying);
    buffer_free(&s->removals);
    return has_failed ? kept_no_memory(err) : status;
}

/* ---- Trims */

/* Removes the entries whose TRIM has not followed. The new entries may end at other offsets. */
static replog_status remove_invalid(struct step *s, replog_error *err) {
    struct store_scan *scan;
    struct kept_entry entry;
    replog_status status = compaction_open(s->store, s->log->id, s->first_offset, &scan, err);
    if (status != REPLOG_OK) return status;
    while (!(status = compaction_next(s->store, scan, UINT64_MAX, &entry, err)))
        kept_record_encode(&(struct kept_record){.offset = entry.last_offset}, s->kept);
    s->store->ops->scan_close(scan);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

static replog_status keep_read(struct step *s, uint64_t cleanable_seq,
                               struct compaction_tally *tally, replog_error *err) {
    replog_status status = judge_read(s, NULL, err);
    for (size_t i = 0; i < s->read.n && status == REPLOG_OK; i++) {
        const struct kept_item *k = &s->read.items[i];
        bool has_expired = k->offset < log_state_start_offset(s->log);
        bool stays = !has_expired && must_stay(k->by_seq, cleanable_seq);
        if (has_expired) compaction_list_key(s->log, &s->read, i, s->expired_keys);
        count(s, i, stays, tally);
        if (stays) kept_list_add(&s->staying, *k, kept_list_at(&s->read, i).bytes);
        s->end_offset = k->offset + 1;
        /* Even an empty slab is listed: a search by time stops at a gap between slabs. */
        s->is_changed = stays || s->budget->slab_bytes;
        if (kept_list_bytes(&s->staying) > s->budget->slab_bytes) finish_entry(s);
    }
    forget_read(s);
    return status;
}

static bool is_undecodable(replog_status status, const replog_error *err) {
    return status == REPLOG_DATA_LOSS && replog_error_cause(err) == CAUSE_UNDECODABLE;
}

/* A table gains on the trims, at a cost in proportion to them. It takes at most half of the budget.
 * Even a small trim reads a little, so that a table reaches the end of a quiet log. */
static void look_ahead(struct step *s, uint64_t cleanable_seq, uint64_t trimmed_bytes) {
    uint64_t max_bytes = AHEAD_TIMES * s->budget->read_bytes;
    struct lookahead_limit limit = {AHEAD_TIMES * trimmed_bytes + max_bytes / 64, max_bytes};
    s->keys = lookahead_advance(s->budget->lookaheads, s->store, s->log, cleanable_seq, &limit);
    spend(&s->budget->read_bytes, (max_bytes - limit.plain_bytes) / AHEAD_TIMES / 2);
}

/* Only a client's truncation drops a block that cannot be decoded. Other trims end before it, and
 * all end before a hole. */
replog_status compaction_keep(struct store *store, const struct log_state *log,
                              uint64_t cleanable_seq, struct history_place *place,
                              struct compaction_budget *budget, struct compaction_tally *tally,
                              struct buffer *kept, struct buffer *keys, replog_error *err) {
    struct step s = {store, log, budget, kept, keys, .first_offset = log->dropped.records};
    struct history_place done = {log->first_seq, log->dropped};
    struct decided_cursor cursor;
    struct history_block block;
    bool is_aborted = false, is_omitted = false;
    if (log->no_kv) look_ahead(&s, cleanable_seq, place->before.bytes - log->dropped.bytes);
    replog_status status = decided_open(&cursor, store, log, log->first_seq, err);
    if (status == REPLOG_OK && may_read(&s)) status = remove_invalid(&s, err);
    while (status == REPLOG_OK && done.before.records < place->before.records && may_read(&s)) {
        status = decided_next(&cursor, &block, &is_aborted, err);
        if (status == REPLOG_OK && block.before.records != done.before.records)
            status = error_set(err, REPLOG_ABORTED, "the log was trimmed meanwhile");
        if (status == REPLOG_OK && !is_aborted)
            status =
                kept_list_add_block(&s.read, block.bytes, block.header, done.before.records, err);
        bool is_dropped =
            is_undecodable(status, err) &&
            block.header.first_seq + block_data_count(&block.header) <= log->drop_upto + 1;
        if (status != REPLOG_OK && !is_dropped) break;
        status = REPLOG_OK;
        is_omitted = is_dropped || is_aborted;
        if (is_omitted) spend(&budget->read_bytes, block.header.length);
        done.seq = block_last_seq(&block.header) + 1;
        log_mark_add(&done.before, log_mark_of(&block.header));
        if (!may_read(&s)) status = keep_read(&s, cleanable_seq, tally, err);
    }
    decided_close(&cursor);
    bool is_hole = status == REPLOG_DATA_LOSS && cause_is_hole(replog_error_cause(err));
    if ((is_hole || is_undecodable(status, err)) && done.seq > log->first_seq) status = REPLOG_OK;
    if (status == REPLOG_OK) status = keep_read(&s, cleanable_seq, tally, err);
    if (done.before.records < place->before.records) *place = done;
    kept->failed |= keys->failed;
    if (is_omitted && budget->slab_bytes) { /* the last slab covers these offsets */
        s.end_offset = done.before.records;
        s.is_changed = true;
    }
    return finish_step(&s, status, err);
}

replog_status compaction_keep_none(struct store *store, const struct log_state *log,
                                   uint64_t end_offset, struct compaction_budget *budget,
                                   struct buffer *kept, replog_error *err) {
    struct step s = {store,
                     log,
                     budget,
                     kept,
                     .first_offset = log->dropped.records,
                     .end_offset = end_offset,
                     .is_changed = budget->slab_bytes > 0};
    return finish_step(&s, remove_invalid(&s, err), err);
}

/* ---- Passes */

static uint64_t limit_of(const struct compaction_pass *pass) {
    if (pass->is_sweeping) return pass->sweep_end;
    uint64_t limit = pass->end_offset - pass->young_offsets;
    return pass->lap.phase == LAP_VISITS ? min_u64(limit, pass->lap.end_offset) : limit;
}

/* Returns false if a DELETE has outlived its lifetime. A reader may have got a PUT just before a
 * pass removed that PUT, and still needs the DELETE. So the lifetime begins only when a pass has
 * removed all earlier PUTs. That pass keeps the DELETE again, with its seq set to 0. */
static bool age_delete(const struct step *s, const struct compaction_pass *pass,
                       struct kept_item *k) {
    if (k->seq == 0) return k->noted_seq > pass->old_seq || k->offset + 1 == s->log->end.records;
    if (!pass->has_omitted) k->seq = k->noted_seq = 0;
    return true;
}

static void begin_waiting(struct step *s, struct compaction_pass *pass, struct slice key,
                          uint64_t offset) {
    if (pass->waiting.size_bytes == 0) pass->sweep_offset = offset;
    s->kept->failed |= !key_offsets_set(&pass->waiting, key, offset);
    if (pass->waiting.size_bytes >= pass->max_waiting_bytes) pass->lap_offset = offset + 1;
}

/* Decides about a record of s->read. Returns true if it stays. */
static bool visit(struct step *s, struct compaction_pass *pass, size_t i) {
    struct kept_item *k = &s->read.items[i];
    const struct kept_record record = kept_list_at(&s->read, i);
    struct slice key;
    if (k->offset < pass->offset || k->offset >= limit_of(pass)) return true;
    bool has_key = find_key(&record, &key), deletes = is_delete(&s->read, i);
    uint64_t *last = has_key && !pass->has_new_keys ? key_offsets_find(&pass->waiting, key) : NULL;
    if (pass->is_sweeping && last && *last > k->offset) count(s, i, false, &pass->tally);
    if (pass->is_sweeping)
        return !last || (*last <= k->offset && (!deletes || age_delete(s, pass, k)));
    if (k->seq > pass->cleanable_seq) {
        pass->young_offsets = pass->end_offset - k->offset;
        return true;
    }
    if (last) {
        *last = k->offset;
        pass->sweep_end = k->offset + 1;
    }
    if (pass->lap_offset) return true;
    bool stays = must_stay(k->by_seq, pass->cleanable_seq);
    if (stays && deletes && !last) stays = age_delete(s, pass, k);
    if (has_key && !last && k->by_seq > pass->cleanable_seq) begin_waiting(s, pass, key, k->offset);
    count(s, i, stays, &pass->tally);
    return stays;
}

/* An entry whose records are in step.read, from index `first` up to `end`. */
struct read_entry {
    uint64_t first_offset, last_offset;
    size_t first, end;
    bool needs_slab; /* it is a single record with a codec */
};

/* Decides about the records of an entry, and merges it with the entry before it if both fit. */
static void visit_entry(struct step *s, struct compaction_pass *pass, const struct read_entry *e) {
    uint64_t size_bytes = kept_list_bytes(&s->staying) + s->removals.size_bytes;
    size_t end = e->first;
    bool is_changed = e->needs_slab;
    for (size_t i = e->first; i < e->end; i++) {
        uint64_t seq = s->read.items[i].seq;
        bool stays = visit(s, pass, i);
        is_changed |= !stays || s->read.items[i].seq != seq;
        if (!stays) continue;
        size_bytes += KEPT_ITEM_BYTES + s->read.items[i].size_bytes;
        s->read.items[end++] = s->read.items[i];
    }
    if (size_bytes >= s->budget->slab_bytes) finish_entry(s);
    bool merges = s->first_offset < s->end_offset;
    if (merges)
        kept_record_encode(&(struct kept_record){.offset = s->end_offset - 1}, &s->removals);
    for (size_t i = e->first; i < end; i++)
        kept_list_add(&s->staying, s->read.items[i], kept_list_at(&s->read, i).bytes);
    s->is_changed = is_changed || merges;
    s->first_offset = min_u64(s->first_offset, e->first_offset);
    s->end_offset = pass->offset = e->last_offset + 1;
}

/* Reads and visits the next entries. NOT_FOUND: no entry was left. */
static replog_status visit_some(struct step *s, struct compaction_pass *pass,
                                struct store_scan *scan, replog_error *err) {
    struct read_entry *entries = NULL;
    struct kept_entry e;
    size_t n = 0, capacity = 0;
    replog_status status = REPLOG_OK;
    while (!status && may_read(s) &&
           !(status = compaction_next(s->store, scan, limit_of(pass), &e, err))) {
        size_t first = s->read.n;
        status = kept_list_add_entry(&s->read, &e, err);
        spend(&s->budget->read_bytes, sizeof *entries);
        if (e.is_slab && !s->budget->slab_bytes) s->budget->slab_bytes = 1; /* stays a slab */
        if (ARRAY_GROW(entries, n, capacity))
            entries[n++] = (struct read_entry){e.first_offset, e.last_offset, first, s->read.n,
                                               e.single.codec != 0};
        else
            status = kept_no_memory(err);
    }
    bool has_ended = status == REPLOG_NOT_FOUND;
    if (has_ended) status = REPLOG_OK;
    if (!status && !pass->is_sweeping && !pass->lap_offset)
        status = judge_read(s, pass->has_new_keys ? &pass->waiting : NULL, err);
    for (size_t i = 0; i < n && !status; i++) visit_entry(s, pass, &entries[i]);
    forget_read(s);
    free(entries);
    return has_ended && !status ? REPLOG_NOT_FOUND : status;
}

/* Collects the keys from new_offset on, unless their records are too large. If a trim has dropped a
 * record, a later one has its key. */
static replog_status find_new_keys(struct step *s, struct compaction_pass *pass,
                                   replog_error *err) {
    const struct log_state *log = s->log;
    uint64_t max_bytes = min_u64(pass->max_new_bytes, s->budget->read_bytes);
    struct history_cursor cursor;
    struct history_block b;
    struct slice key;
    if (log->end.bytes - log->dropped.bytes >= max_bytes) return REPLOG_OK;
    replog_status status = history_open(&cursor, s->store, log, log->first_seq, err);
    if (status == REPLOG_OK)
        status = read_page(s->store, log->id, pass->new_offset, &(uint64_t){UINT64_MAX}, max_bytes,
                           &s->read, err);
    while (!status && kept_list_bytes(&s->read) < max_bytes &&
           !(status = history_next(&cursor, &b, err)))
        status = kept_list_add_block(&s->read, b.bytes, b.header, b.before.records, err);
    history_close(&cursor);
    pass->has_new_keys = status == REPLOG_NOT_FOUND;
    for (size_t i = 0; pass->has_new_keys && i < s->read.n; i++) {
        const struct kept_record record = kept_list_at(&s->read, i);
        if (find_key(&record, &key)) s->kept->failed |= !key_offsets_set(&pass->waiting, key, 0);
    }
    forget_read(s);
    return pass->has_new_keys || is_undecodable(status, err) ? REPLOG_OK : status;
}

/* Moves a pass from its limit to its sweep, to its next lap, or to its end. */
static void turn(struct compaction_pass *pass) {
    pass->is_sweeping = !pass->is_sweeping && pass->sweep_end;
    pass->offset = pass->sweep_offset;
    if (pass->is_sweeping) return;
    key_offsets_clear(&pass->waiting);
    pass->offset = pass->lap_offset ? pass->lap_offset : pass->end_offset;
    pass->lap_offset = pass->sweep_end = 0;
}

/* Visits entries within the budget. NOT_FOUND: the pass has reached its limit. */
static replog_status visit_all(struct step *s, struct compaction_pass *pass, replog_error *err) {
    struct store_scan *scan;
    s->first_offset = s->end_offset = pass->offset;
    replog_status status = compaction_open(s->store, s->log->id, pass->offset, &scan, err);
    if (status != REPLOG_OK) return status;
    while (status == REPLOG_OK && may_read(s)) status = visit_some(s, pass, scan, err);
    s->store->ops->scan_close(scan);
    return !status && pass->offset >= limit_of(pass) ? REPLOG_NOT_FOUND : status;
}

static replog_status continue_with_view(struct step *s, struct compaction_pass *pass,
                                        replog_error *err) {
    replog_status status = REPLOG_OK;
    bool has_lag = pass->cleanable_seq != UINT64_MAX;
    if (has_lag && pass->has_new_keys) key_offsets_clear(&pass->waiting);
    pass->has_new_keys &= !has_lag;
    if (!has_lag && pass->new_offset) status = find_new_keys(s, pass, err);
    pass->new_offset = 0;
    if (status == REPLOG_OK) status = visit_all(s, pass, err);
    if (status == REPLOG_NOT_FOUND) turn(pass);
    return status;
}

/* ---- Laps without a view */

/* Begins at the end of the last lap of this pass, or else at the store's clean offset. */
static replog_status begin_lap(struct step *s, struct compaction_pass *pass, replog_error *err) {
    struct compaction_lap *lap = &pass->lap;
    struct kept_key key;
    struct buffer value = {0};
    replog_status status = s->store->ops->get_log(s->store, make_key(&key, s->log->id, UINT64_MAX),
                                                  &value, &(uint64_t){0}, err);
    if (!status && value.size_bytes != 8) status = malformed(err);
    if (!status) lap->first_offset = max_u64(lap->first_offset, get_u64(value.data));
    buffer_free(&value);
    if (status && status != REPLOG_NOT_FOUND) return status;
    lap->end_offset = lap->first_offset = min_u64(lap->first_offset, pass->end_offset);
    lap->phase = LAP_READS;
    pass->offset = pass->tally.stayed_bytes = 0;
    uint64_t n_keys = pass->end_offset - lap->first_offset;
    return newest_keys_resize(&lap->keys, 0, n_keys, s->budget->lap_bytes) ? REPLOG_OK
                                                                           : kept_no_memory(err);
}

/* Takes the records of s->read into the table, until one is too young, or finds no room. */
static void note_read(struct step *s, struct compaction_pass *pass) {
    struct compaction_lap *lap = &pass->lap;
    for (size_t i = 0; i < s->read.n && lap->phase == LAP_READS; i++) {
        const struct kept_item *k = &s->read.items[i];
        replog_record r;
        if (k->offset < lap->end_offset || k->offset >= pass->end_offset) continue;
        (void)block_read_record(s->read.bytes.data + k->at, &r);
        r.seq = k->seq;
        if (k->seq > pass->cleanable_seq)
            pass->young_offsets = pass->end_offset - k->offset;
        else
            lap->is_full = !newest_keys_note(&lap->keys, &r, k->offset);
        if (k->seq > pass->cleanable_seq || lap->is_full) lap->phase = LAP_VISITS;
        lap->end_offset = k->offset + (lap->phase == LAP_READS);
        lap->read_bytes += k->size_bytes;
    }
}

static replog_status read_keys(struct step *s, struct compaction_pass *pass, replog_error *err) {
    struct compaction_lap *lap = &pass->lap;
    struct store_scan *scan;
    struct kept_entry e;
    replog_status status = compaction_open(s->store, s->log->id, lap->end_offset, &scan, err);
    if (status != REPLOG_OK) return status;
    while (!status && lap->phase == LAP_READS && may_read(s) &&
           !(status = compaction_next(s->store, scan, pass->end_offset, &e, err))) {
        status = kept_list_add_entry(&s->read, &e, err);
        if (!status) note_read(s, pass);
        if (lap->phase == LAP_READS) lap->end_offset = e.last_offset + 1;
        spend(&s->budget->read_bytes, sizeof e);
        forget_read(s);
    }
    s->store->ops->scan_close(scan);
    if (status != REPLOG_NOT_FOUND) return status;
    lap->end_offset = pass->end_offset;
    lap->phase = LAP_VISITS;
    return REPLOG_OK;
}

static void end_lap(struct compaction_pass *pass) {
    struct compaction_lap *lap = &pass->lap;
    uint64_t end_offset = limit_of(pass);
    bool has_next = lap->is_full && end_offset == lap->end_offset;
    if (end_offset > lap->first_offset && !pass->has_omitted) pass->clean_offset = end_offset;
    if (has_next) pass->trim_divisor = 1 + 2 * pass->tally.stayed_bytes / lap->read_bytes;
    pass->offset = has_next ? 0 : pass->end_offset;
    newest_keys_free(&lap->keys);
    *lap = (struct compaction_lap){.first_offset = end_offset};
}

static replog_status continue_lap(struct step *s, struct compaction_pass *pass, replog_error *err) {
    struct compaction_lap *lap = &pass->lap;
    /* The minimum lag has risen, or the limit has fallen. */
    if (lap->keys.last_seq > pass->cleanable_seq ||
        newest_keys_bytes(&lap->keys) > s->budget->lap_bytes) {
        newest_keys_free(&lap->keys);
        *lap = (struct compaction_lap){.first_offset = lap->first_offset};
    }
    replog_status status = lap->phase == LAP_BEGINS ? begin_lap(s, pass, err) : REPLOG_OK;
    if (!status && lap->phase == LAP_READS) status = read_keys(s, pass, err);
    s->keys = &lap->keys;
    if (!status && lap->phase == LAP_VISITS) status = visit_all(s, pass, err);
    if (status == REPLOG_NOT_FOUND) end_lap(pass);
    return status;
}

replog_status compaction_continue(struct store *store, const struct log_state *log,
                                  struct compaction_pass *pass, struct compaction_budget *budget,
                                  struct buffer *kept, replog_error *err) {
    struct step s = {store, log, budget, kept, .keys = NULL};
    pass->clean_offset = 0;
    replog_status status = (log->no_kv ? continue_lap : continue_with_view)(&s, pass, err);
    return finish_step(&s, status == REPLOG_NOT_FOUND ? REPLOG_OK : status, err);
}

void compaction_free_tables(struct compaction_pass *pass) {
    key_offsets_clear(&pass->waiting);
    newest_keys_free(&pass->lap.keys);
}

/* ---- Copies */

replog_status compaction_export(struct store *store, const struct log_state *log, uint64_t *offset,
                                size_t max_bytes, bool marks_replaced, struct buffer *kept,
                                replog_error *err) {
    struct kept_list list = {0};
    uint64_t end_offset = log->dropped.records;
    *offset = max_u64(*offset, log_state_start_offset(log));
    if (*offset >= end_offset) return REPLOG_OK;
    replog_status status = read_page(store, log->id, *offset, &end_offset, max_bytes, &list, err);
    if (status == REPLOG_OK && marks_replaced && !log->no_kv)
        status = compaction_find_replacements(store, log, NULL, &list, err);
    for (size_t i = 0; !status && i < list.n && list.items[i].offset < end_offset; i++) {
        struct kept_record record = kept_list_at(&list, i);
        if (list.items[i].by_seq) record.seq = 0;
        if (kept->size_bytes && kept->size_bytes + record.bytes.size_bytes >= max_bytes) {
            end_offset = *offset;
        } else if (record.offset >= *offset) {
            kept_record_encode(&record, kept);
            *offset = record.offset + 1;
        }
    }
    kept_list_free(&list);
    if (kept->size_bytes == 0 || end_offset == log->dropped.records) *offset = end_offset;
    return kept->failed ? kept_no_memory(err) : status;
}

static void import_key(struct store_batch *b, uint64_t log_id, uint64_t seq,
                       const struct kept_record *kept) {
    struct kept_key marker;
    replog_record r;
    (void)block_read_record(kept->bytes.data, &r);
    r.seq = seq;
    if (r.key_bytes) history_put_key(b, log_id, &r);
    if (has_empty_key(&r))
        store_batch_add(b, STORE_LOG_PUT, seq, make_key(&marker, log_id, UINT64_MAX),
                        (struct slice){0});
}

/* A kept record is the last of its key if the view has its seq. So a record that the same IMPORT
 * replaces gets a lower seq than the others. */
void compaction_import(struct store_batch *b, const struct log_state *log, uint64_t seq,
                       struct slice kept) {
    struct key_offsets map = {0};
    struct buffer stored = {0};
    bool is_mapped = log->no_kv || map_keys(kept, &map);
    for (struct kept_record record; kept_record_take(&kept, &record);) {
        record.seq = has_later(&map, &record) ? seq - 1 : seq;
        if (record.seq == seq && !log->no_kv) import_key(b, log->id, seq, &record);
        kept_record_encode(&record, &stored);
    }
    put_entries(b, log->id, seq, (struct slice){stored.data, stored.size_bytes});
    b->bytes.failed |= !is_mapped || stored.failed;
    buffer_free(&stored);
    key_offsets_clear(&map);
}
