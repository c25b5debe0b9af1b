/* Keeps the core's table of logs. Applies blocks and control records to it when they are committed,
 * and tracks the effect of this leader's uncommitted records. */
#include "core/log/catalog.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "record/given.h"
#include "record/topic_names.h"
#include "state/tables/transactions.h"

enum { SAMPLE_MS = 5000 };

static void free_begun(const struct named_block *b) {
    if (!b->begun) return;
    blob_unref(b->begun->name);
    free(b->begun);
}

void catalog_load(struct core *c, struct log_table *table) {
    struct catalog *k = &c->catalog;
    log_table_free(k->table);
    k->table = table;
    catalog_truncate_tail(c, 0);
    k->first = k->n = 0;
    k->version++;
}

void catalog_free(struct core *c) {
    log_table_free(c->catalog.table);
    catalog_truncate_tail(c, 0);
    free(c->catalog.blocks);
}

/* ---- Blocks */

static bool add_parts(struct catalog *k, const uint8_t *bytes, const struct block_header *h) {
    struct part part;
    for (struct part_walk at = {0}; parts_next(bytes, h, &at, &part);) {
        struct block_header own = part_header(h, &part);
        if (!ARRAY_GROW(k->blocks, k->n, k->capacity)) return false;
        k->blocks[k->n++] =
            (struct named_block){log_name_hash(part.log),
                                 own.first_seq,
                                 block_last_seq(&own),
                                 part_enters_log(&part) ? log_mark_of(&own) : (struct log_mark){0},
                                 timer_change_of(h, &part),
                                 part.kind,
                                 part.txn,
                                 NULL};
        if (part.kind != PART_BEGIN) continue;
        struct open_txn *begun = k->blocks[k->n - 1].begun = malloc(sizeof *begun);
        if (!begun) return false;
        *begun = txn_describe_begin(h, &part);
    }
    return true;
}

bool catalog_add(struct core *c, const uint8_t *bytes, const struct block_header *h) {
    struct catalog *k = &c->catalog;
    if (k->first > 0 && k->first >= k->n / 2) {
        k->n -= k->first;
        memmove(k->blocks, k->blocks + k->first, k->n * sizeof *k->blocks);
        k->first = 0;
    }
    if (h->flags & (BLOCK_PARTS | BLOCK_TTL)) return add_parts(k, bytes, h);
    if (!ARRAY_GROW(k->blocks, k->n, k->capacity)) return false;
    k->blocks[k->n++] =
        (struct named_block){.log_hash = log_name_hash(block_log_name(bytes, h->length)),
                             .first_seq = h->first_seq,
                             .last_seq = block_last_seq(h),
                             .part = log_mark_of(h)};
    return true;
}

void catalog_truncate_tail(struct core *c, uint64_t keep_seq) {
    struct catalog *k = &c->catalog;
    while (k->n > k->first && k->blocks[k->n - 1].last_seq > keep_seq)
        free_begun(&k->blocks[--k->n]);
}

static void commit_timers(struct catalog *k, struct named_log *log, const struct named_block *b) {
    timer_change_apply(&log->state.timers, &b->timers);
    if (b->timers.added.n == 0) return;
    catalog_wake_by(log, b->timers.added.bound.due_us);
    k->timers_seq = b->last_seq;
}

static void end_share(const struct txn_end *end, struct named_log *log, struct txn_share share) {
    (void)share;
    if (log->state.txns.settled_seq) ((struct catalog *)end->user)->unsettled_seq = end->seq;
}

static void commit_txn(struct catalog *k, struct named_log *log, const struct named_block *b) {
    if (b->kind == PART_BEGIN) CHECK_MEMORY(open_txns_begin(log_table_txns(k->table), b->begun));
    if (b->kind == PART_TXN_PRODUCED)
        CHECK_MEMORY(txn_add_batch(k->table, log, b->txn, b->first_seq, b->last_seq));
    if (b->kind >= PART_COMMIT)
        txn_apply_end(k->table,
                      &(struct txn_end){b->txn, b->last_seq, b->kind == PART_COMMIT, end_share, k});
}

void catalog_commit_blocks(struct core *c, uint64_t seq) {
    struct catalog *k = &c->catalog;
    for (; k->first < k->n && k->blocks[k->first].last_seq <= seq; k->first++) {
        const struct named_block *b = &k->blocks[k->first];
        struct named_log *log = log_table_find_hash(k->table, b->log_hash);
        if (log && b->txn) commit_txn(k, log, b);
        free_begun(b);
        if (log && b->part.bytes)
            log_state_add(&log->state, b->first_seq, b->last_seq, b->part, b->txn);
        if (log && log->state.txns.settled_seq) k->unsettled_seq = b->last_seq;
        if (log && (b->timers.added.n || b->timers.ended_bytes)) commit_timers(k, log, b);
        k->changed_seq = b->last_seq;
    }
}

/* ---- Control records */

enum log_verdict catalog_commit_change(struct core *c, const struct pending_record *r) {
    struct catalog *k = &c->catalog;
    struct slice name = slice_of_text(r->change->name);
    if (r->op == REPLOG_OP_ARCHIVE)
        return log_table_apply_archive(k->table, name, r->seq, r->change->archive,
                                       &(struct log_mark){0});
    if (r->op == REPLOG_OP_CARRY)
        return log_table_carry(k->table, r->seq, &r->change->carry) ? LOG_DONE : LOG_UNCHANGED;
    enum log_verdict verdict = log_table_apply(k->table, name, r->seq, &r->change->log);
    CHECK_MEMORY(verdict != LOG_NO_MEMORY);
    k->changed_seq = r->seq;
    if (r->change->log.flags & LOG_BEGINS_COMPACTION) k->unsettled_seq = r->seq;
    k->version += verdict == LOG_DONE && r->change->log.change <= LOG_DELETE;
    if (verdict == LOG_DONE && r->change->log.change == LOG_CREATE) {
        struct named_log *log = log_table_find(k->table, name);
        log->observed.samples[0].ms = log->observed.samples[1].ms = c->now_ms;
    }
    return verdict;
}

void catalog_commit_config(struct core *c, const struct pending_record *r) {
    (void)log_table_configure(c->catalog.table, r->config);
    c->catalog.version++;
}

enum consumer_verdict catalog_commit_consumer(struct core *c, const struct pending_record *r,
                                              struct consumer *result) {
    struct named_log *log = log_table_find_any(c->catalog.table, slice_of_text(r->consumer_log));
    enum consumer_verdict verdict =
        log_table_apply_consumer(c->catalog.table, log, r->consumer, result);
    if (log && log->state.id) result->is_given_up = log_has_lost(&log->state, result);
    return verdict;
}

void catalog_tick(struct core *c) {
    struct catalog *k = &c->catalog;
    struct named_log *log;
    if (k->sampled_ms && c->now_ms - k->sampled_ms < SAMPLE_MS) return;
    k->sampled_ms = c->now_ms;
    for (size_t i = 0; (log = log_table_at(k->table, i)); i++) {
        struct log_sample *samples = log->observed.samples;
        struct log_sample now = {c->now_ms, log->state.end.bytes, log->state.end.records};
        samples[0] = samples[1].ms ? samples[1] : now;
        samples[1] = now;
    }
}

/* ---- For a leader */

const struct log_proposed *catalog_proposed(struct core *c, struct named_log *log) {
    uint64_t term = raft_term(c->raft);
    if (log->leader.proposed.term != term)
        log->leader.proposed = (struct log_proposed){.term = term};
    return &log->leader.proposed;
}

void catalog_propose_change(struct named_log *log, const struct log_record *record, uint64_t seq) {
    if (record->change == LOG_SET) log->leader.proposed.changed_seq = seq;
    if (record->change == LOG_SET && record->id == log->state.id)
        log->leader.proposed.start_offset =
            max_u64(log->leader.proposed.start_offset, record->topic[TOPIC_START_OFFSET]);
    if (record->change == LOG_SET && (record->topic_mask & 1u << TOPIC_POLICY) &&
        record->id == log->state.id)
        log->leader.proposed.policy = (uint8_t)(record->topic[TOPIC_POLICY] + 1);
    if (record->change == LOG_DELETE) log->leader.proposed.is_deleted = true;
    if (record->change != LOG_IMPORT || record->id != log->state.id ||
        !log_state_takes_import(&log->state, record))
        return;
    log->leader.proposed.end_offset = record->mark.records;
    log->leader.proposed.data_seq = seq;
}

struct named_log *catalog_find(struct core *c, struct slice name) {
    struct named_log *log = log_table_find(c->catalog.table, name);
    return log && !catalog_proposed(c, log)->is_deleted ? log : NULL;
}

struct slice catalog_topic_given(const struct core *c, const struct named_log *log) {
    struct slice topic;
    uint64_t index;
    if (topics_split_name(log->state.name, &topic, &index) && index > 0) {
        const struct named_log *first = log_table_find(c->catalog.table, topic);
        if (first && index <= first->state.topic[TOPIC_LAST_PARTITION]) log = first;
    }
    return given_list(log->given);
}

void catalog_propose_parts(struct core *c, const struct core_append *a, uint64_t last_seq) {
    struct block_header h = core_append_header(a);
    struct part part;
    h.first_seq = last_seq + 1 - h.n_records;
    for (struct part_walk at = {0}; parts_next(a->block->data, &h, &at, &part);) {
        struct named_log *log = part_enters_log(&part) ? catalog_find(c, part.log) : NULL;
        struct block_header own = part_header(&h, &part);
        if (log) catalog_propose_data(log, block_data_seq(&own), block_data_count(&own));
        if (log && part.kind == PART_TXN_PRODUCED) log->leader.proposed.has_txns = true;
        struct open_txn *ended = part.kind >= PART_COMMIT
                                     ? open_txns_find(log_table_txns(c->catalog.table), part.txn)
                                     : NULL;
        if (ended) ended->ending_term = raft_term(c->raft);
    }
}

uint64_t catalog_last_data_seq(struct core *c, struct named_log *log) {
    uint64_t own_seq = catalog_proposed(c, log)->data_seq;
    return own_seq ? own_seq : log->state.end.data_seq;
}

const struct open_txn *catalog_find_txn(const struct core *c, uint64_t txn) {
    const struct open_txn *x = open_txns_find(log_table_txns(c->catalog.table), txn);
    return x && x->ending_term != raft_term(c->raft) ? x : NULL;
}

bool catalog_has_open_txns(const struct core *c) {
    for (size_t i = c->catalog.first; i < c->catalog.n; i++)
        if (c->catalog.blocks[i].begun) return true;
    return log_table_txns(c->catalog.table)->n > 0;
}

bool catalog_has_timers(const struct core *c, const struct named_log *log) {
    uint64_t hash = log_name_hash(slice_of_text(log->state.name));
    for (size_t i = c->catalog.first; i < c->catalog.n; i++)
        if (c->catalog.blocks[i].timers.added.n && c->catalog.blocks[i].log_hash == hash)
            return true;
    return log->state.timers.n > 0;
}
