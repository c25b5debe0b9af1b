/* Stores the kept records of compacted logs, and decides which records stay. */
#include "state/compaction.h"

#include "base/error.h"
#include "kafka/packed.h"

enum { KIND = 'i', LOOKUP_BYTES = 64 /* the cost of a key's lookup in the budget */ };

struct kept_key {
    uint8_t bytes[HISTORY_PREFIX_BYTES + 8];
};

static struct slice make_key(struct kept_key *key, uint64_t log_id, uint64_t offset) {
    key->bytes[0] = KIND;
    put_u64(key->bytes + 1, __builtin_bswap64(log_id));
    put_u64(key->bytes + HISTORY_PREFIX_BYTES, __builtin_bswap64(offset));
    return (struct slice){key->bytes, sizeof key->bytes};
}

void compaction_apply(struct store_batch *b, uint64_t log_id, uint64_t seq, struct slice kept) {
    struct kept_key key;
    struct slice stored;
    for (uint64_t offset; kept_record_next(&kept, &offset, &stored);)
        store_batch_add(b, stored.size_bytes ? STORE_LOG_PUT : STORE_LOG_DELETE, seq,
                        make_key(&key, log_id, offset), stored);
}

static bool has_empty_key(const replog_record *r) {
    return r->key_bytes == 0 && (block_extras_of(r).flags & EXTRA_EMPTY_KEY);
}

/* Returns false if the record has no key, not even the empty one. */
static bool find_key(const struct kept_record *kept, struct slice *key) {
    replog_record r;
    (void)block_read_record(kept->bytes.data, &r);
    *key = (struct slice){r.key, r.key_bytes};
    return r.key_bytes > 0 || has_empty_key(&r);
}

/* Maps each key of a list to its last record up to a seq. Returns false if out of memory. */
static bool map_keys(struct slice kept, uint64_t upto_seq, struct key_offsets *map) {
    struct slice key;
    for (struct kept_record r; kept_record_take(&kept, &r) && r.seq <= upto_seq;)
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

replog_status compaction_open(struct store *store, uint64_t log_id, uint64_t offset,
                              uint64_t end_offset, struct store_scan **scan, replog_error *err) {
    struct kept_key from, to;
    const struct store_range range = {.from = make_key(&from, log_id, offset),
                                      .to = make_key(&to, log_id, end_offset),
                                      .is_of_logs = true};
    return store->ops->scan_open(store, &range, scan, &(uint64_t){0}, err);
}

replog_status compaction_next(struct store *store, struct store_scan *scan,
                              struct kept_record *record, uint64_t *keep_seq, replog_error *err) {
    struct store_op entry;
    replog_status status = store->ops->scan_next(scan, &entry, err);
    if (status != REPLOG_OK) return status;
    if (entry.key.size_bytes != sizeof(struct kept_key) ||
        !kept_record_decode(entry.value, record)) {
        (void)error_set(err, REPLOG_DATA_LOSS, "the store has a malformed kept record");
        return REPLOG_DATA_LOSS;
    }
    record->offset = __builtin_bswap64(get_u64(entry.key.data + HISTORY_PREFIX_BYTES));
    *keep_seq = entry.seq;
    return REPLOG_OK;
}

/* ---- Deciding */

static void spend(uint64_t *left_bytes, uint64_t size_bytes) {
    *left_bytes -= min_u64(*left_bytes, size_bytes);
}

static bool is_left(const struct compaction_budget *budget) {
    return budget->read_bytes && budget->kept_bytes;
}

static void list(const struct kept_record *record, struct compaction_budget *budget,
                 struct buffer *kept) {
    kept_record_encode(record, kept);
    spend(&budget->kept_bytes, KEPT_HEAD_BYTES + record->bytes.size_bytes);
}

/* Sets *by_seq to the seq of the newest record that replaces this one: 0 if none does, and
 * UINT64_MAX for a DELETE, whose seq the view lacks. A record without a key replaces itself. A
 * DELETE that is followed by another DELETE counts as last, which does no harm. */
static replog_status find_replacement(struct store *store, const struct log_state *log,
                                      const struct kept_record *kept, uint64_t *by_seq,
                                      replog_error *err) {
    struct kept_key marker;
    struct slice key;
    uint64_t seq;
    bool is_end = kept->offset + 1 == log->end.records;
    *by_seq = is_end ? 0 : kept->seq;
    if (is_end || !find_key(kept, &key)) return REPLOG_OK;
    replog_status status =
        key.size_bytes
            ? history_key_seq(store, log->id, key, &seq, err)
            : store->ops->get_log(store, make_key(&marker, log->id, UINT64_MAX), NULL, &seq, err);
    bool is_last = status == REPLOG_OK ? seq == kept->seq : kept->bytes.data[0] == REPLOG_OP_DELETE;
    *by_seq = is_last ? 0 : status == REPLOG_OK ? seq : UINT64_MAX;
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

static bool must_stay(uint64_t by_seq, uint64_t cleanable_seq) {
    return by_seq == 0 || by_seq > cleanable_seq;
}

/* ---- Trims */

static replog_status keep_block(struct store *store, const struct log_state *log,
                                uint64_t cleanable_seq, const struct history_block *block,
                                struct compaction_budget *budget, struct buffer *kept,
                                replog_error *err) {
    struct block_header header = block->header, *h = &header;
    const uint8_t *at = block->bytes;
    struct blob *plain = NULL;
    replog_status status = kafka_unpack(&at, h, &plain, err);
    at += BLOCK_HEADER_BYTES;
    for (uint32_t i = 0; i < block_data_count(h) && status == REPLOG_OK; i++) {
        const struct kept_record record = {block->before.records + i,
                                           h->first_seq + i,
                                           h->timestamp_us,
                                           {at, block_read_record(at, &(replog_record){0})}};
        uint64_t by_seq;
        status = find_replacement(store, log, &record, &by_seq, err);
        if (status == REPLOG_OK && must_stay(by_seq, cleanable_seq)) list(&record, budget, kept);
        spend(&budget->read_bytes, LOOKUP_BYTES + record.bytes.size_bytes);
        at += record.bytes.size_bytes;
    }
    blob_unref(plain);
    return status;
}

/* Removes the records that a cleanable record of the same list replaces. That only saves a pass
 * some work, so a lack of memory is no error. */
static void thin_out(struct buffer *kept, uint64_t cleanable_seq) {
    struct slice rest = {kept->data, kept->size_bytes};
    struct key_offsets map = {0};
    struct kept_record record;
    (void)map_keys(rest, cleanable_seq, &map);
    kept->size_bytes = 0;
    for (const uint8_t *begin = rest.data; kept_record_take(&rest, &record); begin = rest.data) {
        if (has_later(&map, &record)) continue;
        memmove(kept->data + kept->size_bytes, begin, (size_t)(rest.data - begin));
        kept->size_bytes += (size_t)(rest.data - begin);
    }
    key_offsets_clear(&map);
}

replog_status compaction_keep(struct store *store, const struct log_state *log,
                              uint64_t cleanable_seq, struct history_place *place,
                              struct compaction_budget *budget, struct buffer *kept,
                              replog_error *err) {
    struct history_place done = {log->first_seq, log->dropped};
    struct history_cursor cursor;
    struct history_block block;
    replog_status status = history_open(&cursor, store, log, log->first_seq, err);
    while (status == REPLOG_OK && done.before.records < place->before.records && is_left(budget)) {
        status = history_next(&cursor, &block, err);
        if (status == REPLOG_OK && block.before.records != done.before.records)
            status = error_set(err, REPLOG_ABORTED, "the log was trimmed meanwhile");
        if (status != REPLOG_OK) break;
        status = keep_block(store, log, cleanable_seq, &block, budget, kept, err);
        done.seq = block_last_seq(&block.header) + 1;
        log_mark_add(&done.before, log_mark_of(&block.header));
    }
    history_close(&cursor);
    if (done.before.records < place->before.records) *place = done;
    if (cleanable_seq != UINT64_MAX && !kept->failed) thin_out(kept, cleanable_seq);
    return kept->failed ? error_no_memory(err, "the records of a compacted log") : status;
}

/* ---- Passes */

/* Decides about one kept record, and lists it if its entry changes. A reader may have got a PUT
 * just before a pass removed that PUT, and still needs the DELETE. So the lifetime of a DELETE
 * begins only with the first pass that meets it. That pass keeps the DELETE again, with the
 * record's seq set to 0. */
static void decide(const struct log_state *log, struct compaction_pass *pass,
                   struct kept_record record, uint64_t keep_seq, bool stays,
                   struct compaction_budget *budget, struct buffer *kept) {
    bool is_delete = record.bytes.data[0] == REPLOG_OP_DELETE;
    bool is_new_delete = is_delete && record.seq != 0,
         is_end = record.offset + 1 == log->end.records;
    if (is_delete && !is_new_delete && keep_seq <= pass->old_seq && !is_end) stays = false;
    if (stays) pass->size_bytes += record.bytes.size_bytes;
    pass->has_deletes |= stays && is_delete;
    record.seq = 0;
    if (!stays) record.bytes.size_bytes = 0;
    if (!stays || is_new_delete) list(&record, budget, kept);
}

/* Removes the record that waits for this later record of its key, which then waits in its place.
 * Returns false if no record has waited. */
static bool replace_waiting(struct compaction_pass *pass, const struct kept_record *record,
                            struct compaction_budget *budget, struct buffer *kept) {
    struct slice key;
    uint64_t *offset = find_key(record, &key) ? key_offsets_find(&pass->waiting, key) : NULL;
    if (!offset) return false;
    list(&(struct kept_record){.offset = *offset}, budget, kept);
    *offset = record->offset;
    return true;
}

static replog_status visit(struct store *store, const struct log_state *log,
                           struct compaction_pass *pass, const struct kept_record *record,
                           uint64_t keep_seq, struct compaction_budget *budget, struct buffer *kept,
                           replog_error *err) {
    struct slice key;
    uint64_t by_seq;
    bool waits = replace_waiting(pass, record, budget, kept);
    spend(&budget->read_bytes, LOOKUP_BYTES + record->bytes.size_bytes);
    pass->offset = record->offset + 1;
    if (pass->lap_offset) return REPLOG_OK;
    replog_status status = find_replacement(store, log, record, &by_seq, err);
    if (status != REPLOG_OK) return status;
    decide(log, pass, *record, keep_seq, must_stay(by_seq, pass->cleanable_seq), budget, kept);
    if (waits || by_seq <= pass->cleanable_seq || !find_key(record, &key)) return REPLOG_OK;
    if (!key_offsets_set(&pass->waiting, key, record->offset))
        return error_no_memory(err, "the keys of a compacted log");
    if (pass->waiting.size_bytes >= pass->max_waiting_bytes) pass->lap_offset = pass->offset;
    return REPLOG_OK;
}

replog_status compaction_continue(struct store *store, const struct log_state *log,
                                  struct compaction_pass *pass, struct compaction_budget *budget,
                                  struct buffer *kept, replog_error *err) {
    struct store_scan *scan;
    struct kept_record record = {0};
    uint64_t keep_seq = 0;
    replog_status status = compaction_open(store, log->id, pass->offset,
                                           pass->end_offset - pass->young_offsets, &scan, err);
    if (status != REPLOG_OK) return status;
    while (!status && is_left(budget) &&
           !(status = compaction_next(store, scan, &record, &keep_seq, err))) {
        if (record.seq > pass->cleanable_seq) {
            pass->young_offsets = pass->end_offset - record.offset;
            break;
        }
        status = visit(store, log, pass, &record, keep_seq, budget, kept, err);
    }
    store->ops->scan_close(scan);
    if (status == REPLOG_NOT_FOUND || pass->offset >= pass->end_offset - pass->young_offsets) {
        key_offsets_clear(&pass->waiting);
        pass->offset = pass->lap_offset ? pass->lap_offset : pass->end_offset;
        pass->lap_offset = 0;
    }
    if (kept->failed) return error_no_memory(err, "the records of a compacted log");
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* ---- Copies */

replog_status compaction_export(struct store *store, const struct log_state *log, uint64_t *offset,
                                size_t max_bytes, struct buffer *kept, replog_error *err) {
    struct store_scan *scan;
    struct kept_record record;
    uint64_t by_seq;
    if (*offset >= log->dropped.records) return REPLOG_OK;
    replog_status status =
        compaction_open(store, log->id, *offset, log->dropped.records, &scan, err);
    if (status != REPLOG_OK) return status;
    while (!(status = compaction_next(store, scan, &record, &(uint64_t){0}, err)) &&
           (kept->size_bytes == 0 || kept->size_bytes + record.bytes.size_bytes < max_bytes) &&
           !(status = find_replacement(store, log, &record, &by_seq, err)) && !kept->failed) {
        if (by_seq) record.seq = 0;
        kept_record_encode(&record, kept);
        *offset = record.offset + 1;
    }
    store->ops->scan_close(scan);
    if (status == REPLOG_NOT_FOUND) *offset = log->dropped.records;
    if (kept->failed) return error_no_memory(err, "the records of a compacted log");
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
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
void compaction_import(struct store_batch *b, uint64_t log_id, uint64_t seq, struct slice kept) {
    struct key_offsets map = {0};
    struct buffer stored = {0};
    bool is_mapped = map_keys(kept, UINT64_MAX, &map);
    for (struct kept_record record; kept_record_take(&kept, &record);) {
        record.seq = has_later(&map, &record) ? seq - 1 : seq;
        if (record.seq == seq) import_key(b, log_id, seq, &record);
        kept_record_encode(&record, &stored);
    }
    compaction_apply(b, log_id, seq, (struct slice){stored.data, stored.size_bytes});
    b->bytes.failed |= !is_mapped || stored.failed;
    buffer_free(&stored);
    key_offsets_clear(&map);
}
