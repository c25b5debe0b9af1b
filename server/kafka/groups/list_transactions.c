/* ListTransactions. Clients ask every member, and join the lists. */
#include <stdlib.h>

#include "base/array.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/groups/handlers.h"
#include "server/kafka/groups/transactions.h"
#include "server/kafka/topics/partitions.h"

struct txn_filter {
    unsigned states;   /* a bit for each enum txn_state */
    int64_t before_ms; /* the last transaction has begun earlier */
};

static void refuse(struct request *r, enum kafka_error error) {
    *(struct kafka_list_transactions_reply *)r->out = (struct kafka_list_transactions_reply){
        .error_code = error == KAFKA_NOT_COORDINATOR ? KAFKA_COORDINATOR_LOADING : error};
}

static bool passes(const struct request *r, const struct txn_id *x) {
    const struct kafka_list_transactions_request *in = r->in;
    const struct txn_filter *filter = r->state;
    return (filter->states >> txn_state_of(&x->stored) & 1) &&
           x->stored.began_ms < filter->before_ms &&
           (!in->producer_id_filters.n ||
            bsearch(&x->stored.producer_id, in->producer_id_filters.items,
                    in->producer_id_filters.n, sizeof(struct kafka_int64), array_compare_u64)) &&
           rights_have(r, ACL_TXN, x->name, ACL_DESCRIBE);
}

/* replog's own command takes any bytes, and needs them for DescribeTransactions. */
static struct slice copy_name(struct request *r, struct slice name) {
    return r->c->tunnel ? request_copy(r, name) : coordinator_copy_name(r, name);
}

static enum step serve(struct request *r, struct tables *all) {
    const struct txn_filter *filter = r->state;
    struct kafka_list_transactions_reply *out = r->out;
    const struct txn_table *t = &all->txns;
    bool needs_idle = filter->states & ~(1u << TXN_ONGOING);
    const struct txn_id *firsts[] = {TAILQ_FIRST(&t->open),
                                     needs_idle ? TAILQ_FIRST(&t->idle) : NULL};
    if (!KAFKA_FILL(&r->arena, out->transaction_states, needs_idle ? t->n : t->n_open))
        return STEP_DONE;
    out->transaction_states.n = 0;
    for (size_t i = 0; i < 2; i++)
        for (const struct txn_id *x = firsts[i]; x && r->arena.size_bytes <= TXN_REPLY_BYTES;
             x = TAILQ_NEXT(x, link))
            if (passes(r, x))
                out->transaction_states.items[out->transaction_states.n++] =
                    (struct kafka_listed_txn){copy_name(r, x->name), x->stored.producer_id,
                                              txn_state_name(txn_state_of(&x->stored))};
    if (r->arena.size_bytes > TXN_REPLY_BYTES) {
        request_log_refusal(
            r, NULL, "the list of transactional ids exceeds 32 MiB: filter by state or producer");
        refuse(r, KAFKA_POLICY_VIOLATION);
    }
    coordinator_await(r, journal_mark(t->journal));
    return STEP_DONE;
}

static enum step list_transactions(struct request *r) {
    static const struct group_handler handler = {serve, refuse, .wait = WAITS_FOR_MARKS};
    if (!r->refusal.status && !r->c->tunnel && !replica_topics(r->s->replica).leads)
        return STEP_DONE;
    return coordinator_serve(r, &handler);
}

enum step list_transactions_begin(struct request *r) {
    const struct kafka_list_transactions_request *in = r->in;
    struct kafka_list_transactions_reply *out = r->out;
    struct txn_filter *filter = r->state = REQUEST_NEW(r, struct txn_filter);
    if (!filter || !KAFKA_FILL(&r->arena, out->unknown_state_filters, in->state_filters.n))
        return STEP_DONE;
    r->arena.limit_bytes += TXN_REPLY_BYTES;
    out->unknown_state_filters.n = 0;
    filter->states = in->state_filters.n ? 0 : ~0u;
    for (size_t i = 0; i < in->state_filters.n; i++) {
        const struct kafka_name wanted = in->state_filters.items[i];
        enum txn_state s = TXN_EMPTY;
        while (s < TXN_STATES && !slice_equals(wanted.name, txn_state_name(s))) s++;
        filter->states |= 1u << s;
        if (s == TXN_STATES)
            out->unknown_state_filters.items[out->unknown_state_filters.n++] = wanted;
    }
    filter->before_ms = in->duration_filter < 0 ? INT64_MAX
                                                : (int64_t)(replica_time_us(r->s->replica) / 1000) -
                                                      in->duration_filter;
    if (in->producer_id_filters.n)
        qsort(in->producer_id_filters.items, in->producer_id_filters.n, sizeof(struct kafka_int64),
              array_compare_u64);
    return partitions_index(r, (struct partitions){0}, 0, list_transactions);
}
