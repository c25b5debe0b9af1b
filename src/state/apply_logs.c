/* Applies the blocks of named logs, and the LOG, CARRY and ARCHIVE records. log_table.c decides
 * what a record does to the state of its log. This file adds the matching changes of the store to
 * the batch: for a TRIM, the deletion of a range of blocks. */
#include "state/apply_logs.h"

#include "base/array.h"
#include "base/check.h"
#include "base/error.h"
#include "state/entries/archived.h"
#include "state/compaction/compaction.h"
#include "state/entries/job_store.h"
#include "state/entries/keys.h"
#include "state/entries/producer_table.h"
#include "state/entries/rights_store.h"
#include "state/entries/time_index.h"
#include "state/entries/time_leads.h"
#include "state/entries/timer_store.h"
#include "kafka/batches/packed.h"
#include "state/entries/txn_store.h"
#include "state/tables/transactions.h"

/* Remembers that apply_logs_finish has to store the state of the log. */
static void note(struct log_applier *a, struct named_log *log) {
    if (log->applier.is_touched) return;
    if (!ARRAY_GROW(a->touched, a->n_touched, a->capacity)) {
        a->batch->bytes.failed = true;
        return;
    }
    a->touched[a->n_touched++] = (struct touched_log){log->state.id, log};
    log->applier.is_touched = true;
}

/* Like `note`, for a change other than a new block. The store must not defer such a state. */
static void touch(struct log_applier *a, struct named_log *log) {
    a->has_change = true;
    note(a, log);
}

void apply_logs_finish(struct log_applier *a) {
    enum store_op_type type = a->has_change ? STORE_LOG_PUT : STORE_LOG_PUT_END;
    for (size_t i = 0; i < a->n_touched; i++) {
        const struct named_log *log = a->touched[i].log;
        if (!log) continue;
        history_put_name(store_batch_key(a->batch, type, log->state.time_bound),
                         slice_of_text(log->state.name), NULL);
        history_put_state(store_batch_value(a->batch), &log->state);
    }
}

void apply_logs_clear(struct log_applier *a) {
    for (size_t i = 0; i < a->n_touched; i++)
        if (a->touched[i].log) a->touched[i].log->applier.is_touched = false;
    a->n_touched = 0;
    a->has_change = false;
    buffer_free(&a->part_block);
    blob_unref(a->unpacked);
    a->unpacked = NULL;
    a->unpacked_bytes = 0;
}

/* ---- Blocks and keys */

/* If `bytes` is NULL, the caller appends the block to the batch. */
static void put_block(struct log_applier *a, uint64_t id, struct log_mark before,
                      const struct block_header *h, const uint8_t *bytes) {
    struct store_batch *b = a->batch;
    history_put_block_key(store_batch_key(b, STORE_LOG_PUT, before.data_seq), id,
                          block_last_seq(h));
    history_put_block(store_batch_value(b), before, (struct slice){0});
    if (bytes) store_batch_end_with(b, (struct slice){bytes, h->length}, a->memory);
}

static void delete_key(struct store_batch *b, uint64_t id, uint64_t seq, struct slice key) {
    const replog_record r = {
        .seq = seq, .op = REPLOG_OP_DELETE, .key = key.data, .key_bytes = key.size_bytes};
    history_put_key(b, id, &r);
}

static void put_keys(struct log_applier *a, uint64_t id, const struct block_header *h,
                     const uint8_t *bytes) {
    replog_record r;
    struct block_walk walk = {0};
    while (h->first_seq + walk.index < a->start_seq && block_next(bytes, h, &walk, &r))
        if (r.key_bytes) delete_key(a->batch, id, r.seq, (struct slice){r.key, r.key_bytes});
    for (struct store_batch *b = a->batch; block_next(bytes, h, &walk, &r);)
        if (r.key_bytes) history_put_key(b, id, &r);
}

static void add_keys(struct log_applier *a, const struct log_state *s, const struct block_header *h,
                     const uint8_t *bytes) {
    if (s->no_kv) return;
    if ((h->flags & BLOCK_TTL) && a->has_expiries)
        keys_put_expiring(a->batch, s->id, h, bytes);
    else if (h->flags & BLOCK_KEYED)
        put_keys(a, s->id, h, bytes);
    if ((h->flags & BLOCK_EXTRAS) && topic_has_kept(s->topic))
        compaction_note(a->batch, s->id, h, bytes);
}

/* A batch that cannot be decoded has no keys, on every member. */
static void add_packed_keys(struct log_applier *a, const struct log_state *s, struct block_header h,
                            const uint8_t *bytes) {
    /* Without a view, the leader does not look for keys. Compaction may have brought one since. */
    bool may_hide_keys = topic_has_kept(s->topic) || (a->has_policies && s->txns.settled_seq);
    if (!(h.flags & BLOCK_KEYED) && (s->no_kv || !may_hide_keys)) return;
    a->unpacked_bytes += block_packing(bytes).plain_bytes;
    enum kafka_flaw flaw;
    replog_status status = kafka_unpack_judging(&bytes, &h, &a->unpacked, &flaw, NULL);
    if (status == REPLOG_OK) add_keys(a, s, &h, bytes);
    if (status == REPLOG_RESOURCE_EXHAUSTED) a->batch->bytes.failed = true;
    if (flaw >= KAFKA_INVALID && a->on_invalid) a->on_invalid(a->user, s->id, h.first_seq);
}

static inline void update_view(struct log_applier *a, const struct log_state *s,
                               const struct block_header *h, const uint8_t *bytes) {
    if (h->flags & BLOCK_PACKED)
        add_packed_keys(a, s, *h, bytes);
    else
        add_keys(a, s, h, bytes);
}

static void settle(struct log_applier *a, const struct log_state *s, const struct log_record *r) {
    const struct slice blocks = r->kept;
    struct block_header h;
    a->start_seq = r->mark.records;
    for (size_t at = 0; at < blocks.size_bytes; at += h.length) {
        CHECK(block_peek(blocks.data + at, blocks.size_bytes - at, &h, NULL) == REPLOG_OK);
        update_view(a, s, &h, blocks.data + at);
    }
    a->start_seq = 0;
}

static void expire(struct store_batch *b, uint64_t seq, const struct log_record *r) {
    struct slice keys = r->kept, key;
    while (kept_record_next(&keys, &(uint64_t){0}, &key)) delete_key(b, r->id, seq, key);
}

/* Moves the end of the log past a block with that latest time. */
static void advance(struct log_applier *a, struct named_log *log, const struct block_header *h,
                    int64_t latest_ms) {
    if (a->indexes_times && !log->state.time_bound) {
        time_index_begin(a->batch, &log->state);
        touch(a, log); /* runs/recover.c only continues an index */
    }
    (a->indexes_times ? time_index_add : time_leads_note)(a->batch, log, h, latest_ms);
    log_state_add(&log->state, h->first_seq, block_last_seq(h), log_mark_of(h), block_txn(h));
    note(a, log);
}

static void add_data(struct log_applier *a, struct named_log *log, const struct block_header *h,
                     const uint8_t *bytes) {
    struct log_state *s = &log->state;
    put_block(a, s->id, s->end, h, bytes);
    if (!s->txns.settled_seq) update_view(a, s, h, bytes);
    advance(a, log, h, kafka_latest_ms(bytes, h));
}

/* Saves one copy of the records, by cutting the part directly into the batch. */
static void add_keyless_part(struct log_applier *a, struct named_log *log,
                             const struct block_header *h, const struct part *part) {
    const struct block_header own = part_header(h, part);
    struct buffer *out = &a->batch->bytes;
    put_block(a, log->state.id, log->state.end, &own, NULL);
    part_cut(h, part, out);
    if (out->failed) return;
    advance(a, log, &own, kafka_latest_ms(out->data + out->size_bytes - own.length, &own));
}

static void end_share(const struct txn_end *end, struct named_log *log, struct txn_share share) {
    struct log_applier *a = end->user;
    txn_store_end_share(a->batch, log->state.id, &share, end->commits);
    touch(a, log);
}

/* Applies a part to its transaction. Returns false if out of memory. */
static bool change_txn(struct log_applier *a, struct named_log *log, const struct block_header *h,
                       const struct part *part) {
    uint64_t last_seq = part->first_seq + part->n_records - 1;
    if (part->kind == PART_BEGIN) {
        const struct open_txn begun = txn_describe_begin(h, part);
        bool ok = begun.name && open_txns_begin(log_table_txns(a->table), &begun);
        if (ok) txn_store_begin(a->batch, &begun);
        blob_unref(begun.name);
        return ok;
    }
    if (part->kind == PART_TXN_PRODUCED) {
        const struct txn_share *share =
            txn_add_batch(a->table, log, part->txn, part->first_seq, last_seq);
        if (!share) return false;
        txn_store_put_share(a->batch, log->state.id, share);
        if (share->first_seq == part->first_seq) touch(a, log);
    } else if (part->kind != PART_VOID) {
        txn_apply_end(a->table, &(struct txn_end){part->txn, last_seq, part->kind == PART_COMMIT,
                                                  end_share, a});
        txn_store_end(a->batch, part->txn);
    }
    return true;
}

static void add_part(struct log_applier *a, struct named_log *log, const struct block_header *h,
                     const struct part *part) {
    if (timer_is_changed_by(part)) {
        struct timer_change change = timer_change_of(h, part);
        timer_change_apply(&log->state.timers, &change);
        timer_store_apply(a->batch, log->state.id, h, part);
        touch(a, log); /* not `note`: runs/recover.c would not restore the count of the timers */
    }
    if (part->txn && !change_txn(a, log, h, part)) a->batch->bytes.failed = true;
    if (!part_enters_log(part)) return;
    if (part_data_txn(part) || log->state.no_kv) {
        add_keyless_part(a, log, h, part);
        return;
    }
    struct block_header own = part_header(h, part);
    buffer_clear(&a->part_block);
    part_cut(h, part, &a->part_block);
    if (a->part_block.failed)
        a->batch->bytes.failed = true;
    else
        add_data(a, log, &own, a->part_block.data);
}

static void add_parts(struct log_applier *a, const struct block_header *h, const uint8_t *bytes) {
    struct part part;
    for (struct part_walk at = {0}; parts_next(bytes, h, &at, &part);) {
        struct named_log *log = log_table_find(a->table, part.log);
        if (part.producer) producer_table_store(a->batch, part.producer, block_last_seq(h));
        if (log) add_part(a, log, h, &part);
    }
}

/* Deletes the blocks of a log below first_seq from the store. `before` is the log's state before
 * the change, and dropped_bytes is the log's byte count at first_seq. The range begins at the first
 * block that the store still had, so no two deleted ranges overlap. The log's keys stay. */
static void delete_blocks(struct store_batch *b, const struct log_state *before, uint64_t first_seq,
                          uint64_t dropped_bytes) {
    uint64_t local_seq = log_state_local_seq(before);
    if (dropped_bytes <= log_state_local_mark(before).bytes || first_seq <= local_seq) return;
    history_put_block_key(store_batch_key(b, STORE_LOG_DELETE_RANGE, 0), before->id, local_seq);
    history_put_block_key(store_batch_value(b), before->id, first_seq);
}

/* ---- Control records */

replog_status apply_logs_carry(struct log_applier *a, uint64_t seq, const struct carry_record *r) {
    struct named_log *log = log_table_default(a->table);
    const struct log_state before = log->state;
    if (!log_table_carry(a->table, seq, r)) return REPLOG_OK;
    delete_blocks(a->batch, &before, log->state.first_seq, log->state.dropped.bytes);
    struct log_mark mark = r->after_seq > before.last_seq ? log->state.dropped : before.end;
    struct block_header h;
    for (size_t at = 0; at < r->blocks.size_bytes; at += h.length) {
        CHECK(block_peek(r->blocks.data + at, r->blocks.size_bytes - at, &h, NULL) == REPLOG_OK);
        put_block(a, 0, mark, &h, r->blocks.data + at);
        log_mark_add(&mark, log_mark_of(&h));
    }
    touch(a, log);
    return REPLOG_OK;
}

static void put_epochs(struct store_batch *b, const struct named_log *log) {
    if (!log->epochs.base) return;
    history_put_prefix(store_batch_key(b, STORE_LOG_PUT, 0), HISTORY_EPOCHS, log->state.id);
    epochs_encode(&log->epochs, store_batch_value(b));
}

void apply_logs_configure(struct log_applier *a, struct epoch_config config) {
    struct named_log *log;
    for (size_t i = 0; (log = log_table_at(a->table, i)); i++)
        if (log_state_is_upgraded(&log->state, config)) touch(a, log);
    if (!log_table_configure(a->table, config)) return;
    log = log_table_default(a->table);
    for (size_t i = 0; log; log = log_table_at(a->table, i++)) put_epochs(a->batch, log);
}

static void put_given(struct store_batch *b, uint64_t id, const struct blob *given) {
    history_put_prefix(store_batch_key(b, given ? STORE_LOG_PUT : STORE_LOG_DELETE, 0),
                       HISTORY_GIVEN, id);
    if (given) buffer_append(store_batch_value(b), given->data, given->size_bytes);
}

/* Deletes all entries of a log that is about to leave the table. */
static void delete_log(struct log_applier *a, struct named_log *log, struct slice name) {
    const struct log_state *s = &log->state;
    const struct consumer *consumer;
    history_put_name(store_batch_key(a->batch, STORE_LOG_DELETE, 0), name, NULL);
    for (size_t i = 0; (consumer = consumer_table_at(log->consumers, i)); i++) {
        history_put_name(store_batch_key(a->batch, STORE_LOG_DELETE, 0), name, consumer->name);
        job_store_forget(a->batch, consumer);
    }
    delete_blocks(a->batch, s, s->last_seq + 1, s->end.bytes);
    if (s->timers.n > 0) timer_store_forget(a->batch, s->id);
    if (s->end.records > 0) time_leads_forget(a->batch, s->id);
    time_index_forget(a->batch, s);
    txn_store_forget(a->batch, log);
    if (log->given) put_given(a->batch, s->id, NULL);
    if (log->epochs.base)
        history_put_prefix(store_batch_key(a->batch, STORE_LOG_DELETE, 0), HISTORY_EPOCHS, s->id);
    if (topic_has_kept(s->topic) && s->end.records > 0) compaction_forget(a->batch, s->id);
    if (!s->no_kv && s->end.records > 0) {
        history_put_prefix(store_batch_key(a->batch, STORE_LOG_DELETE_RANGE, 0), HISTORY_KEYS,
                           s->id);
        history_put_prefix(store_batch_value(a->batch), HISTORY_KEYS, s->id + 1);
    }
    touch(a, log);
    for (size_t i = 0; i < a->n_touched; i++)
        if (a->touched[i].log == log) a->touched[i].log = NULL;
}

replog_status apply_logs_change(struct log_applier *a, struct slice name, uint64_t seq,
                                const struct log_record *r, replog_error *err) {
    struct named_log *log = log_table_find_any(a->table, name);
    const struct log_state before = log ? log->state : (struct log_state){0};
    if (r->change == LOG_DELETE && name.size_bytes && log && r->id == before.id)
        delete_log(a, log, name);
    enum log_verdict verdict = log_table_apply(a->table, name, seq, r);
    if (verdict == LOG_NO_MEMORY) return error_no_memory(err, "the table of logs");
    if (r->change == LOG_DELETE) put_epochs(a->batch, log_table_default(a->table));
    if (verdict != LOG_DONE || r->change == LOG_DELETE) return REPLOG_OK;
    if (r->change == LOG_ACCESS) {
        rights_store_apply(a->batch, log_table_rights(a->table), r->kept);
        a->has_change = true;
        return REPLOG_OK;
    }
    if (!log) log = log_table_find(a->table, name);
    if (r->change == LOG_CREATE) put_epochs(a->batch, log);
    if (r->given.size_bytes) put_given(a->batch, log->state.id, log->given);
    if (r->change == LOG_KEEP) compaction_apply(a->batch, seq, r);
    if (r->change == LOG_IMPORT) compaction_import(a->batch, &log->state, seq, r->kept);
    if (r->change == LOG_TRIM) delete_blocks(a->batch, &before, r->seq, r->mark.bytes);
    if (r->change == LOG_TRIM) time_index_trim(a->batch, &before, r->mark.bytes);
    if (r->change == LOG_TRIM && log_state_forgets(&before, r)) txn_store_trim(a->batch, r);
    if (r->change == LOG_SETTLE) settle(a, &before, r);
    if (r->change == LOG_EXPIRE) expire(a->batch, seq, r);
    if (r->change == LOG_TRIM && topic_has_kept(before.topic) && !topic_has_kept(log->state.topic))
        compaction_forget(a->batch, before.id);
    touch(a, log);
    return REPLOG_OK;
}

/* Turns an object into garbage, unless its log still has blocks in it. The leader has listed the
 * object according to a store that may not have known the log yet. */
static void retire(struct log_applier *a, uint64_t seq, const struct archive_range *range) {
    const struct named_log *log = log_table_find_id(a->table, range->log_id);
    if (log && log->state.first_seq <= range->last_seq) return;
    archived_delete_pieces(a->batch, range);
    archived_put_garbage(a->batch, range->object, seq);
}

/* Replaces an object with its rewritten copy. The new pieces overwrite the entries of the old
 * pieces that the log still has; the other old pieces are deleted. */
static void rewrite(struct log_applier *a, uint64_t seq, const struct archive_record *r) {
    const struct archive_range dropped = {r->add.replaced.object, r->add.log_id,
                                          r->add.replaced.first_seq, r->add.after_seq};
    if (dropped.first_seq <= dropped.last_seq) archived_delete_pieces(a->batch, &dropped);
    archived_add(a->batch, r, r->add.before);
    archived_put_garbage(a->batch, dropped.object, seq);
}

replog_status apply_logs_archive(struct log_applier *a, struct slice name, uint64_t seq,
                                 const struct archive_record *r) {
    struct log_mark mark;
    struct named_log *log = log_table_find_any(a->table, name);
    const struct log_state before = log ? log->state : (struct log_state){0};
    enum log_verdict verdict = log_table_apply_archive(a->table, name, seq, r, &mark);
    archived_put_state(a->batch, log_table_archive(a->table));
    if (r->change == ARCHIVE_PLAN)
        archived_put_garbage(a->batch, (struct archive_object){seq, r->plan.hash}, seq);
    for (size_t i = 0; i < r->n; i++) {
        if (r->change == ARCHIVE_RETIRE) retire(a, seq, &r->retired[i]);
        if (r->change == ARCHIVE_FORGET) archived_delete_garbage(a->batch, r->forgotten[i]);
    }
    if (r->change == ARCHIVE_REWRITE && verdict == LOG_DONE) rewrite(a, seq, r);
    if (r->change != ARCHIVE_ADD || verdict != LOG_DONE || !log) return REPLOG_OK;
    archived_add(a->batch, r, mark);
    delete_blocks(a->batch, &before, log_state_local_seq(&log->state),
                  min_u64(log_state_local_mark(&log->state).bytes, before.end.bytes));
    touch(a, log);
    return REPLOG_OK;
}

enum consumer_verdict apply_logs_consumer(struct log_applier *a, struct slice name,
                                          const struct consumer_record *r,
                                          struct consumer *result) {
    enum consumer_verdict verdict =
        log_table_apply_consumer(a->table, log_table_find(a->table, name), r, result);
    if (verdict != CONSUMER_DONE) return verdict;
    bool is_deleted = r->change == CONSUMER_DELETE;
    history_put_name(store_batch_key(a->batch, is_deleted ? STORE_LOG_DELETE : STORE_LOG_PUT, 0),
                     name, result->name);
    if (!is_deleted) consumer_encode_stored(result, store_batch_value(a->batch));
    return verdict;
}

void apply_logs_block(struct log_applier *a, const struct block_header *h, const uint8_t *bytes) {
    if (h->flags & (BLOCK_PARTS | BLOCK_TTL)) {
        add_parts(a, h, bytes);
        return;
    }
    struct named_log *log = log_table_find(a->table, block_log_name(bytes, h->length));
    if (log) add_data(a, log, h, bytes);
}
