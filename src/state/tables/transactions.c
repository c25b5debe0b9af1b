#include "state/tables/transactions.h"

#include <string.h>

struct open_txn txn_describe_begin(const struct block_header *h, const struct part *part) {
    replog_record r;
    (void)block_read_record(part->records.data, &r);
    size_t at = min_u64(TXN_NAME_AT, r.key_bytes);
    return (struct open_txn){part->txn, part->first_seq, h->timestamp_us,
                             .name = blob_copy(r.key + at, r.key_bytes - at)};
}

static void find_stable_place(struct named_log *log) {
    struct log_txns *x = &log->state.txns;
    x->n_open = log->shares.n;
    x->stable_seq = x->n_open ? log->shares.items[0].first_seq : 0;
    x->stable_offset = x->n_open ? log->shares.items[0].first_offset : 0;
}

const struct txn_share *txn_add_batch(struct log_table *t, struct named_log *log, uint64_t txn,
                                      uint64_t first_seq, uint64_t last_seq) {
    struct log_state *s = &log->state;
    struct txn_share *share = txn_shares_find(&log->shares, txn);
    if (share) {
        share->last_seq = last_seq;
        return share;
    }
    if (!open_txns_share(log_table_txns(t), log_name_hash(slice_of_text(s->name)), &log->shares,
                         (struct txn_share){first_seq, s->end.records, last_seq, txn}))
        return NULL;
    if (!s->no_kv && log_state_final_seq(s) == s->last_seq) s->txns.settled_seq = first_seq - 1;
    if (!s->txns.owed_seq) s->txns.owed_seq = s->last_seq;
    s->txns.is_building = false;
    find_stable_place(log);
    return &log->shares.items[log->shares.n - 1];
}

static void end_share(const struct txn_end *end, struct named_log *log, struct txn_share *at) {
    const struct txn_share share = *at;
    struct log_txns *x = &log->state.txns;
    memmove(at, at + 1, (--log->shares.n - (size_t)(at - log->shares.items)) * sizeof *at);
    if (end->commits) x->owed_seq = max_u64(x->owed_seq, share.last_seq);
    x->n_aborted += !end->commits;
    log->observed.released_seq = end->seq;
    find_stable_place(log);
    end->on_share(end, log, share);
}

void txn_apply_end(struct log_table *t, const struct txn_end *end) {
    struct open_txn *x = open_txns_find(log_table_txns(t), end->txn);
    if (!x) return;
    for (size_t i = 0; i < x->n_logs; i++) {
        struct named_log *log = log_table_find_hash(t, x->logs[i]);
        struct txn_share *share = log ? txn_shares_find(&log->shares, end->txn) : NULL;
        if (share) end_share(end, log, share);
    }
    open_txns_remove(log_table_txns(t), x);
}

const struct open_txn *txn_find_oldest(const struct log_table *t, const struct named_log *log) {
    return log->shares.n ? open_txns_find(log_table_txns(t), log->shares.items[0].txn) : NULL;
}
