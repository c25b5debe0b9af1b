/* DescribeProducers. The leader's core has the producers and the shares of open transactions. The
 * coordinator knows the producer of each transaction. */
#include <stdlib.h>

#include "base/array.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/groups/handlers.h"
#include "server/kafka/groups/transactions.h"
#include "server/kafka/topics/partitions.h"
#include "state/entries/producer_table.h"

struct producer_description {
    struct partitions list;
    uint64_t *log_ids; /* of the list, sorted */
    struct found_producer {
        uint64_t log_id;
        struct kafka_active_producer state;
    } * producers;
    struct found_share {
        uint64_t txn; /* must be the first field */
        uint64_t log_id, first_offset;
    } * shares;
    size_t n, capacity, n_shares, shares_capacity;
    bool failed; /* out of memory, or repeated partitions exceed TXNS_MAX_SHARES */
};

static void release(struct request *r) {
    const struct producer_description *x = r->state;
    free(x->producers);
    free(x->shares);
}

static bool copy_shares(struct producer_description *x, const struct log_table *logs) {
    for (size_t i = 0; i < x->list.n; i++) {
        const struct partition *p = &x->list.items[i];
        const struct named_log *log = p->error ? NULL : log_table_find(logs, slice_of_text(p->log));
        x->log_ids[i] = p->log_id;
        for (size_t k = 0; log && k < log->shares.n; k++) {
            const struct txn_share *s = &log->shares.items[k];
            if (x->n_shares == TXNS_MAX_SHARES ||
                !ARRAY_GROW(x->shares, x->n_shares, x->shares_capacity))
                return false;
            x->shares[x->n_shares++] = (struct found_share){s->txn, p->log_id, s->first_offset};
        }
    }
    return true;
}

static bool copy_producers(struct producer_description *x, const struct producer_table *table) {
    qsort(x->log_ids, x->list.n, sizeof *x->log_ids, array_compare_u64);
    for (size_t i = 0, n = producer_table_count(table); i < n; i++) {
        const struct producer *p = &producer_table_at(table, i)->state;
        if (!bsearch(&p->log_id, x->log_ids, x->list.n, sizeof *x->log_ids, array_compare_u64))
            continue;
        if (!ARRAY_GROW(x->producers, x->n, x->capacity)) return false;
        x->producers[x->n++] =
            (struct found_producer){p->log_id,
                                    {(int64_t)p->id, p->epoch, (p->next_sequence - 1) & INT32_MAX,
                                     (int64_t)(p->used_us / 1000), -1, -1}};
    }
    return true;
}

static void copy_state(struct request *r, const struct log_table *logs) {
    struct producer_description *x = r->state;
    const struct producer_table *table;
    if (!replica_find_producers(r->s->replica, &table)) partitions_fail(x->list, KAFKA_NOT_LEADER);
    x->failed = table && !(copy_shares(x, logs) && copy_producers(x, table));
}

static int compare_producers(const void *left, const void *right) {
    const struct found_producer *a = left, *b = right;
    int order = array_compare_u64(&a->log_id, &b->log_id);
    return order ? order : array_compare_u64(&a->state.producer_id, &b->state.producer_id);
}

static enum step find_owners(struct request *r, struct tables *all) {
    const struct producer_description *x = r->state;
    const struct txn_id *id = TAILQ_FIRST(&all->txns.open);
    for (const struct found_share *s = x->shares; s < x->shares + x->n_shares; s++) {
        while (id && (uint64_t)id->stored.txn < s->txn) id = TAILQ_NEXT(id, link);
        if (!id || (uint64_t)id->stored.txn != s->txn) continue;
        const struct found_producer key = {s->log_id, {.producer_id = id->stored.producer_id}};
        struct found_producer *p = bsearch(&key, x->producers, x->n, sizeof key, compare_producers);
        if (p) p->state.current_txn_start_offset = (int64_t)s->first_offset;
    }
    coordinator_await(r, journal_mark(&all->journal));
    return STEP_DONE;
}

static void refuse(struct request *r, enum kafka_error error) {
    (void)error; /* clients expect no error of a coordinator */
    partitions_fail(((struct producer_description *)r->state)->list, KAFKA_NOT_LEADER);
}

static enum step answer(struct request *r) {
    const struct producer_description *x = r->state;
    r->arena.failed |= x->failed;
    for (const struct partition *p = x->list.items; p < x->list.items + x->list.n; p++) {
        struct kafka_partition_producers *out = p->out;
        size_t first = 0, end = 0;
        ARRAY_SKIP_WHILE(first, x->n, x->producers[first].log_id < p->log_id);
        ARRAY_SKIP_WHILE(end, x->n, x->producers[end].log_id <= p->log_id);
        out->error_code = p->error;
        if (p->error || !KAFKA_FILL(&r->arena, out->active_producers, end - first)) continue;
        for (size_t i = first; i < end; i++)
            out->active_producers.items[i - first] = x->producers[i].state;
    }
    return STEP_DONE;
}

static enum step sort_state(struct request *r) {
    static const struct group_handler handler = {find_owners, refuse, .wait = WAITS_FOR_MARKS,
                                                 .then = answer};
    const struct producer_description *x = r->state;
    r->own_bytes = x->capacity * sizeof *x->producers + x->shares_capacity * sizeof *x->shares;
    if (x->n) qsort(x->producers, x->n, sizeof *x->producers, compare_producers);
    if (!x->n || !x->n_shares) return answer(r);
    qsort(x->shares, x->n_shares, sizeof *x->shares, array_compare_u64);
    return coordinator_serve(r, &handler);
}

enum step describe_producers_begin(struct request *r) {
    const struct kafka_describe_producers_request *in = r->in;
    struct kafka_describe_producers_reply *out = r->out;
    struct producer_description *x = r->state = REQUEST_NEW(r, struct producer_description);
    if (!x || !PARTITIONS_LIST(r, in->topics, out->topics, ACL_READ, &x->list) ||
        !(x->log_ids = kafka_allocate(&r->arena, x->list.n, sizeof *x->log_ids)))
        return STEP_DONE;
    r->arena.limit_bytes += TXN_REPLY_BYTES;
    r->release = release;
    r->on_index = copy_state;
    return partitions_index(r, x->list, 0, sort_state);
}
