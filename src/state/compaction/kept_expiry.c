#include "state/compaction/kept_expiry.h"

#include "state/entries/visibility.h"

struct kept_expiry kept_expiry_begin(const struct log_state *log, uint64_t old_seq,
                                     uint64_t retain_bytes) {
    uint64_t end_offset = log->dropped.records, start_offset = log_state_start_offset(log);
    if (old_seq && old_seq >= log->dropped.data_seq)
        start_offset = max_u64(start_offset, end_offset);
    return (struct kept_expiry){.phase = retain_bytes ? KEPT_MEASURES : KEPT_FINDS,
                                .end_offset = end_offset,
                                .old_seq = old_seq,
                                .retain_bytes = retain_bytes,
                                .start_offset = start_offset,
                                .young_seq = log->dropped.data_seq + (start_offset >= end_offset)};
}

static uint64_t size_of(const struct kept_entry *e) {
    return e->rows.size_bytes + e->batches.size_bytes + e->single.bytes.size_bytes;
}

/* Moves the start offset past an entry, or past its old records. NOT_FOUND: a later one stays. */
static replog_status find_start(const struct log_state *log, struct kept_expiry *x,
                                const struct kept_entry *e, struct kept_list *list,
                                replog_error *err) {
    uint64_t later_bytes = x->kept_bytes - size_of(e) + log->end.bytes - log->dropped.bytes;
    if (e->last_offset < x->start_offset ||
        (x->retain_bytes && !x->fits && later_bytes >= x->retain_bytes)) {
        x->start_offset = max_u64(x->start_offset, e->last_offset + 1);
        x->kept_bytes -= min_u64(x->kept_bytes, size_of(e));
        return REPLOG_OK;
    }
    x->fits = true;
    replog_status status = kept_list_add_entry(list, e, err);
    for (size_t i = 0; !status && i < list->n; i++) {
        /* A DELETE without a seq is at least as old as its note, and as each later record. */
        const struct kept_item *k = &list->items[i];
        uint64_t seq = k->seq ? k->seq : k->noted_seq;
        if (seq <= x->old_seq) x->start_offset = max_u64(x->start_offset, k->offset + 1);
        if (k->offset < x->start_offset) continue;
        x->young_seq = min_u64(x->young_seq, seq);
        if (k->seq) return REPLOG_NOT_FOUND;
    }
    return status;
}

/* Removes an entry, or writes it again without the records before the start offset. */
static replog_status remove_entry(struct store *store, const struct log_state *log,
                                  uint64_t start_offset, const struct kept_entry *e,
                                  struct kept_list *list, struct buffer *kept, struct buffer *keys,
                                  replog_error *err) {
    bool is_cut = e->last_offset >= start_offset;
    replog_status status = is_cut || !log->no_kv ? kept_list_add_entry(list, e, err) : REPLOG_OK;
    if (!status && !log->no_kv) status = compaction_find_replacements(store, log, NULL, list, err);
    if (status) return status;
    struct kept_list rest = *list;
    for (; rest.n > 0 && rest.items->offset < start_offset; rest.items++, rest.n--)
        compaction_list_key(log, &rest, 0, keys);
    if (is_cut)
        kept_slab_encode(&rest, start_offset, e->last_offset,
                         (enum topic_compression)log->topic[TOPIC_COMPRESSION], kept);
    else
        kept_record_encode(&(struct kept_record){.offset = e->last_offset}, kept);
    return REPLOG_OK;
}

/* Visits entries within the budget. NOT_FOUND: the phase has ended. */
static replog_status run_phase(struct store *store, const struct log_state *log,
                               struct kept_expiry *x, struct compaction_budget *budget,
                               struct buffer *kept, struct buffer *keys, replog_error *err) {
    struct store_scan *scan;
    struct kept_entry e;
    struct kept_list list = {0};
    uint64_t end_offset =
        x->phase == KEPT_REMOVES ? min_u64(x->start_offset, x->end_offset) : x->end_offset;
    replog_status status = compaction_open(store, log->id, x->offset, &scan, err);
    if (status != REPLOG_OK) return status;
    while (!status && budget->read_bytes > 0 &&
           kept->size_bytes + keys->size_bytes < budget->kept_bytes &&
           !(status = compaction_next(store, scan, end_offset, &e, err))) {
        if (x->phase == KEPT_MEASURES) x->kept_bytes += size_of(&e);
        if (x->phase == KEPT_FINDS) status = find_start(log, x, &e, &list, err);
        if (x->phase == KEPT_REMOVES)
            status = remove_entry(store, log, x->start_offset, &e, &list, kept, keys, err);
        x->offset = e.last_offset + 1;
        uint64_t read_bytes = KEPT_ITEM_BYTES + max_u64(size_of(&e), kept_list_bytes(&list));
        budget->read_bytes -= min_u64(budget->read_bytes, read_bytes);
        kept_list_clear(&list);
    }
    store->ops->scan_close(scan);
    kept_list_free(&list);
    return kept->failed || keys->failed ? kept_no_memory(err) : status;
}

/* Lists the keys of a block whose newest records lie before the start offset. */
static replog_status hide_block(struct store *store, const struct log_state *log,
                                const struct history_block *b, struct kept_list *list,
                                struct buffer *keys, replog_error *err) {
    replog_status status = kept_list_add_block(list, b->bytes, b->header, b->before.records, err);
    if (status == REPLOG_DATA_LOSS && replog_error_cause(err) == CAUSE_UNDECODABLE)
        return REPLOG_OK;
    if (!status) status = compaction_find_replacements(store, log, NULL, list, err);
    for (size_t i = 0; !status && i < list->n; i++)
        if (list->items[i].offset < log_state_start_offset(log))
            compaction_list_key(log, list, i, keys);
    return status;
}

/* Visits the blocks before the start offset, of which a trim leaves the last one. Otherwise like
 * run_phase. */
static replog_status run_hiding(struct store *store, const struct log_state *log,
                                struct kept_expiry *x, struct compaction_budget *budget,
                                struct buffer *keys, replog_error *err) {
    struct history_place place;
    struct decided_cursor cursor;
    struct history_block b;
    struct kept_list list = {0};
    bool is_aborted;
    x->offset = max_u64(x->offset, log->dropped.records);
    if (log->no_kv || x->offset >= log_state_start_offset(log)) return REPLOG_NOT_FOUND;
    replog_status status = history_find(store, log, HISTORY_BY_COUNT, x->offset, &place, err);
    if (status) return status;
    status = decided_open(&cursor, store, log, place.seq, err);
    while (!status && budget->read_bytes > 0 && keys->size_bytes < budget->kept_bytes &&
           !(status = decided_next(&cursor, &b, &is_aborted, err))) {
        if (!is_aborted) status = hide_block(store, log, &b, &list, keys, err);
        x->offset = b.before.records + block_data_count(&b.header);
        budget->read_bytes -= min_u64(budget->read_bytes, b.header.length + kept_list_bytes(&list));
        kept_list_clear(&list);
        if (!status && x->offset >= log_state_start_offset(log)) status = REPLOG_NOT_FOUND;
    }
    decided_close(&cursor);
    kept_list_free(&list);
    return keys->failed ? kept_no_memory(err) : status;
}

replog_status kept_expiry_continue(struct store *store, const struct log_state *log,
                                   struct kept_expiry *x, struct compaction_budget budget,
                                   struct buffer *kept, struct buffer *keys, replog_error *err) {
    for (; x->phase != KEPT_DONE; x->phase++, x->offset = 0) {
        replog_status status = x->phase == KEPT_HIDES
                                   ? run_hiding(store, log, x, &budget, keys, err)
                                   : run_phase(store, log, x, &budget, kept, keys, err);
        if (status != REPLOG_NOT_FOUND) return status;
    }
    return REPLOG_OK;
}
