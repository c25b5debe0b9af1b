/* Derives lost keys from their records again. Compaction would otherwise take those of named logs
 * for deleted, and drop the records. */
#include "recover/recover_impl.h"
#include "state/compaction/compaction.h"
#include "state/entries/visibility.h"

struct derivation {
    struct job *j;
    const struct log_state *log;
    struct kept_list list;
    struct buffer key;
    uint64_t seq; /* the highest one so far */
};

bool keys_note_lost(struct job *j, bool is_named, struct slice from, struct slice to) {
    if (!ARRAY_GROW(j->lost_keys, j->n_lost_keys, j->lost_keys_capacity)) return false;
    struct key_range *range = &j->lost_keys[j->n_lost_keys++];
    *range = (struct key_range){.is_named = is_named};
    buffer_append(&range->from, from.data, from.size_bytes);
    buffer_append(&range->to, to.data, to.size_bytes);
    return !range->from.failed && !range->to.failed;
}

void keys_free(struct job *j) {
    for (size_t i = 0; i < j->n_lost_keys; i++) {
        buffer_free(&j->lost_keys[i].from);
        buffer_free(&j->lost_keys[i].to);
    }
    free(j->lost_keys);
}

/* Returns true if a lost range has any key from `first` to `last`. */
static bool is_lost(const struct job *j, bool is_named, struct slice first, struct slice last) {
    for (size_t i = 0; i < j->n_lost_keys; i++) {
        const struct key_range *r = &j->lost_keys[i];
        if (r->is_named == is_named && slice_compare(last, slice_of(&r->from)) >= 0 &&
            (!r->to.size_bytes || slice_compare(first, slice_of(&r->to)) < 0))
            return true;
    }
    return false;
}

/* Records from before a gap in the WAL could replace newer values. */
replog_status keys_replay(struct job *j, replog_error *err) {
    uint64_t from_seq = max_u64(wal_first_seq(j->wal), best_log_reach_back(j, j->state_seq) + 1);
    struct store_batch batch = {0};
    struct wal_reader *reader = NULL;
    struct block_header h;
    const uint8_t *bytes;
    replog_record r;
    if (!j->n_lost_keys || from_seq > j->state_seq) return REPLOG_OK;
    replog_status status = wal_reader_open(j->wal, from_seq, &reader, err);
    while (!status && !(status = wal_reader_next(reader, j->state_seq, &h, &bytes, err))) {
        if ((h.flags & (BLOCK_KEYED | BLOCK_LOG)) != BLOCK_KEYED) continue;
        for (struct block_walk walk = {0}; block_next(bytes, &h, &walk, &r);) {
            const struct slice key = {r.key, r.key_bytes};
            if ((r.op == REPLOG_OP_PUT || r.op == REPLOG_OP_DELETE) && key.size_bytes &&
                is_lost(j, false, key, key))
                store_batch_add(&batch, r.op == REPLOG_OP_PUT ? STORE_PUT : STORE_DELETE, r.seq,
                                key, (struct slice){r.value, r.value_bytes});
        }
        if (batch.n) status = store_batch_write(&batch, j->index, j->state_seq, err);
        store_batch_clear(&batch);
    }
    wal_reader_close(reader);
    store_batch_free(&batch);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* Applies the records of the list to the lost keys, unless the store has a later one. A key with a
 * TTL stays lost, because its timer may have gone with it. */
static replog_status derive(struct derivation *d, bool expires, replog_error *err) {
    struct store *store = d->j->store;
    struct store_batch batch = {0};
    replog_status status = d->list.bytes.failed ? kept_no_memory(err) : REPLOG_OK;
    for (size_t i = 0; status == REPLOG_OK && i < d->list.n; i++) {
        const struct kept_record kept = kept_list_at(&d->list, i);
        replog_record r;
        uint64_t seq = 0;
        (void)block_read_record(kept.bytes.data, &r);
        r.seq = kept.seq;
        d->seq = max_u64(d->seq, r.seq);
        buffer_clear(&d->key);
        history_put_prefix(&d->key, HISTORY_KEYS, d->log->id);
        buffer_append(&d->key, r.key, r.key_bytes);
        if (topic_has_kept(d->log->topic) && kept.offset < log_state_start_offset(d->log)) continue;
        if (!r.key_bytes || !is_lost(d->j, true, slice_of(&d->key), slice_of(&d->key))) continue;
        status = store->ops->get_log(store, slice_of(&d->key), NULL, &seq, err);
        if (status == REPLOG_NOT_FOUND) status = REPLOG_OK;
        if (expires) r.op = REPLOG_OP_DELETE;
        if (seq < d->seq || (seq == d->seq && !expires)) history_put_key(&batch, d->log->id, &r);
    }
    if (!status && batch.n) status = store_batch_write(&batch, store, d->j->tail_seq, err);
    store_batch_free(&batch);
    kept_list_clear(&d->list);
    return status;
}

static replog_status read_kept(struct derivation *d, replog_error *err) {
    struct store *store = d->j->store;
    struct store_scan *scan = NULL;
    struct kept_entry entry;
    replog_status status = compaction_open(store, d->log->id, 0, &scan, err);
    while (!status &&
           !(status = compaction_next(store, scan, d->log->dropped.records, &entry, err))) {
        status = kept_list_add_entry(&d->list, &entry, err);
        if (status == REPLOG_OK) status = derive(d, false, err);
    }
    if (scan) store->ops->scan_close(scan);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* Moves *seq past the blocks that it has read. */
static replog_status read_blocks(struct derivation *d, uint64_t *seq, replog_error *err) {
    struct decided_cursor c;
    struct history_block b;
    bool is_aborted;
    replog_status status = decided_open(&c, d->j->store, d->log, *seq, err);
    while (!status && !(status = decided_next(&c, &b, &is_aborted, err))) {
        if (block_last_seq(&b.header) > log_state_final_seq(d->log)) break;
        *seq = block_last_seq(&b.header) + 1;
        if (is_aborted || kept_list_add_block(&d->list, b.bytes, b.header, b.before.records, NULL))
            kept_list_clear(&d->list);
        status = derive(d, b.header.flags & BLOCK_TTL, err);
    }
    decided_close(&c);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

static replog_status read_log(struct derivation *d, replog_error *err) {
    uint64_t seq = log_state_local_seq(d->log);
    struct hole gap;
    replog_status status = read_kept(d, err);
    while (status == REPLOG_OK && (status = read_blocks(d, &seq, err)) == REPLOG_DATA_LOSS) {
        /* Without a gap, the log has lost an abort. Then no reader and no compaction passes it. */
        if (hole_find(d->j->store, d->log, seq, &gap, NULL)) return REPLOG_OK;
        seq = gap.to_seq + 1;
        status = seq > d->log->last_seq ? REPLOG_NOT_FOUND : REPLOG_OK;
    }
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

replog_status keys_derive(struct job *j, const struct log_table *logs, replog_error *err) {
    struct derivation d = {.j = j};
    struct buffer first = {0}, last = {0};
    replog_status status = REPLOG_OK;
    const struct named_log *log;
    for (size_t i = 0; !status && j->n_lost_keys && (log = log_table_at(logs, i)); i++) {
        buffer_clear(&first);
        buffer_clear(&last);
        history_put_prefix(&first, HISTORY_KEYS, log->state.id);
        history_put_prefix(&last, HISTORY_KEYS, log->state.id + 1);
        d.log = &log->state;
        d.seq = 0;
        if (!log->state.no_kv && is_lost(j, true, slice_of(&first), slice_of(&last)))
            status = read_log(&d, err);
    }
    kept_list_free(&d.list);
    buffer_free(&d.key);
    buffer_free(&first);
    buffer_free(&last);
    return status;
}
