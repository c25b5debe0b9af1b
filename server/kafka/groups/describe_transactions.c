/* DescribeTransactions. The coordinator has the ids, and the core has their partitions. */
#include <stdlib.h>

#include "base/array.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/groups/handlers.h"
#include "server/kafka/groups/transactions.h"
#include "server/kafka/topics/partitions.h"

struct txn_description {
    struct described_id {
        uint64_t txn;
        size_t first_log, n_logs;
    } * ids; /* in the order of the reply */
    struct log_name *logs;
    size_t n, capacity;
    bool failed; /* out of memory, or repeated ids exceed TXNS_MAX_SHARES */
};

static void release(struct request *r) {
    free(((struct txn_description *)r->state)->logs);
}

static void refuse(struct request *r, enum kafka_error error) {
    const struct kafka_describe_transactions_reply *out = r->out;
    for (size_t i = 0; i < out->transaction_states.n; i++) {
        struct kafka_described_txn *d = &out->transaction_states.items[i];
        if (!d->error_code || d->error_code == KAFKA_TRANSACTIONAL_ID_NOT_FOUND)
            *d = (struct kafka_described_txn){error, .transactional_id = d->transactional_id};
    }
    r->on_index = NULL;
}

static void copy_logs(struct request *r, const struct log_table *table) {
    const struct kafka_describe_transactions_request *in = r->in;
    struct txn_description *x = r->state;
    for (struct described_id *id = x->ids; id < x->ids + in->transactional_ids.n; id++) {
        const struct open_txn *open = open_txns_find(log_table_txns(table), id->txn);
        id->first_log = x->n;
        for (size_t i = 0; open && i < open->n_logs; i++) {
            const struct named_log *log = log_table_find_hash(table, open->logs[i]);
            /* A younger log may have replaced the one with the share. */
            if (!log ||
                (log->state.id > open->begin_seq && !txn_shares_find(&log->shares, id->txn)))
                continue;
            x->failed = x->n == TXNS_MAX_SHARES || !ARRAY_GROW(x->logs, x->n, x->capacity);
            if (x->failed) return;
            memcpy(x->logs[x->n++].text, log->state.name, sizeof log->state.name);
            id->n_logs++;
        }
    }
}

static enum step serve(struct request *r, struct tables *all) {
    const struct kafka_describe_transactions_reply *out = r->out;
    const struct txn_description *x = r->state;
    for (size_t i = 0; i < out->transaction_states.n; i++) {
        struct kafka_described_txn *d = &out->transaction_states.items[i];
        const struct txn_id *id =
            d->error_code ? NULL : txn_table_find(&all->txns, d->transactional_id);
        if (!id && !d->error_code) d->error_code = KAFKA_TRANSACTIONAL_ID_NOT_FOUND;
        if (!id) continue;
        d->transaction_state = txn_state_name(txn_state_of(&id->stored));
        d->transaction_timeout_ms = id->stored.timeout_ms;
        d->transaction_start_time_ms = id->stored.began_ms;
        d->producer_id = id->stored.producer_id;
        d->producer_epoch = id->stored.epoch;
        x->ids[i].txn = (uint64_t)id->stored.txn;
        if (id->stored.txn) r->on_index = copy_logs;
    }
    coordinator_await(r, journal_mark(&all->journal));
    return STEP_DONE;
}

static int compare_logs(const void *a, const void *b) {
    return strcmp(((const struct log_name *)a)->text, ((const struct log_name *)b)->text);
}

/* Sorting brings the logs of a topic together, because '#' precedes all characters of its name. */
static void add_topics(struct request *r, struct kafka_described_txn *d, struct log_name *logs,
                       size_t n) {
    struct kafka_index *next = kafka_allocate(&r->arena, n, sizeof *next);
    struct kafka_numbered_topic *t = NULL;
    if (!next || !KAFKA_FILL(&r->arena, d->topics, n)) return;
    d->topics.n = 0;
    qsort(logs, n, sizeof *logs, compare_logs);
    for (size_t i = 0; i < n; i++) {
        struct slice topic;
        uint64_t index;
        if ((i && !compare_logs(&logs[i - 1], &logs[i])) ||
            !topics_split_name(logs[i].text, &topic, &index) ||
            !rights_have(r, ACL_TOPIC, slice_of_text(logs[i].text), ACL_DESCRIBE))
            continue;
        if (!t || !slice_equals(t->name, topic)) {
            t = &d->topics.items[d->topics.n++];
            *t = (struct kafka_numbered_topic){request_copy(r, topic), {next, 0}};
        }
        (next++)->partition_index = (int64_t)index;
        t->partitions.n++;
    }
}

static enum step answer(struct request *r) {
    const struct kafka_describe_transactions_reply *out = r->out;
    const struct txn_description *x = r->state;
    if (r->refusal.status) refuse(r, KAFKA_NOT_COORDINATOR);
    r->arena.failed |= x->failed;
    for (size_t i = 0; i < out->transaction_states.n && !r->arena.failed; i++)
        if (x->ids[i].n_logs)
            add_topics(r, &out->transaction_states.items[i], x->logs + x->ids[i].first_log,
                       x->ids[i].n_logs);
    return STEP_DONE;
}

static enum step find_logs(struct request *r) {
    return r->on_index ? partitions_index(r, (struct partitions){0}, 0, answer) : STEP_DONE;
}

enum step describe_transactions_begin(struct request *r) {
    static const struct group_handler handler = {serve, refuse, .wait = WAITS_FOR_MARKS,
                                                 .needs_index = true, .then = find_logs};
    const struct kafka_describe_transactions_request *in = r->in;
    struct kafka_describe_transactions_reply *out = r->out;
    struct txn_description *x = r->state = REQUEST_NEW(r, struct txn_description);
    size_t n = in->transactional_ids.n;
    r->arena.limit_bytes += TXN_REPLY_BYTES;
    if (!x || !KAFKA_FILL(&r->arena, out->transaction_states, n) ||
        !(x->ids = kafka_allocate(&r->arena, n, sizeof *x->ids)))
        return STEP_DONE;
    r->release = release;
    for (size_t i = 0; i < n; i++) {
        const struct slice name = in->transactional_ids.items[i].name;
        out->transaction_states.items[i] = (struct kafka_described_txn){
            txn_permit(r, name, ACL_DESCRIBE), .transactional_id = name};
    }
    return coordinator_serve(r, &handler);
}
