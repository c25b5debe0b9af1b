#include "state/entries/visibility.h"

#include "base/error.h"
#include "state/entries/txn_store.h"

enum { COUNT_ATTEMPTS = 3 };

/* A count needs the present state, which each abort and each TRIM replaces. */
static replog_status count_aborts(struct store *store, struct log_state log, replog_error *err) {
    replog_status status = txn_store_check(store, &log, err);
    for (int i = 1; i < COUNT_ATTEMPTS && status == REPLOG_ABORTED; i++) {
        status = history_refresh(store, &log, err);
        if (status == REPLOG_OK) status = txn_store_check(store, &log, err);
    }
    return status;
}

/* A TRIM deletes the entries of aborts. So a missing entry means "committed" only if the log still
 * has the block after the lookup. */
static replog_status look_up(struct store *store, struct log_state log,
                             const struct block_header *h, bool *is_aborted, replog_error *err) {
    if (log.txns.n_aborted > 0) {
        uint8_t key[HISTORY_PREFIX_BYTES + 8];
        replog_status status = store->ops->get_log(
            store, history_number_key(key, TXN_STORE_ABORTED, log.id, block_txn(h)), NULL,
            &(uint64_t){0}, err);
        *is_aborted = status == REPLOG_OK;
        if (status == REPLOG_NOT_FOUND) status = history_refresh(store, &log, err);
        if (status || *is_aborted) return status;
    }
    if (h->first_seq >= log.first_seq) return REPLOG_OK;
    return error_set(err, REPLOG_ABORTED, "the log was trimmed meanwhile");
}

/* Sets v->is_aborted for a decided block of a real transaction. */
static replog_status find_outcome(struct visibility *v, struct store *store,
                                  const struct log_state *log, const struct block_header *h,
                                  replog_error *err) {
    replog_status status = REPLOG_OK;
    bool is_aborted = false;
    if (!v->trusts_store && !v->has_counted) {
        status = count_aborts(store, *log, err);
        v->has_counted = status == REPLOG_OK;
    }
    if (status != REPLOG_OK || v->txn == block_txn(h)) return status;
    status = look_up(store, *log, h, &is_aborted, err);
    v->txn = status == REPLOG_OK ? block_txn(h) : 0;
    v->is_aborted = is_aborted;
    return status;
}

replog_status visibility_judge(struct visibility *v, struct store *store,
                               const struct log_state *log, const struct block_header *h,
                               enum block_verdict *verdict, replog_error *err) {
    uint64_t txn = block_txn(h), decided_seq = log_state_decided_seq(log);
    *verdict = txn == TXN_VOID ? VERDICT_ABORTED : VERDICT_VISIBLE;
    if (v->takes_uncommitted) return REPLOG_OK;
    if (h->first_seq > decided_seq) *verdict = VERDICT_UNDECIDED;
    if (*verdict != VERDICT_VISIBLE || !txn) return REPLOG_OK;
    replog_status status = find_outcome(v, store, log, h, err);
    if (v->is_aborted) *verdict = VERDICT_ABORTED;
    return status;
}

/* ---- The cursor */

replog_status decided_open(struct decided_cursor *c, struct store *store,
                           const struct log_state *log, uint64_t seq, replog_error *err) {
    c->visibility = (struct visibility){0};
    return history_open(&c->blocks, store, log, seq, err);
}

replog_status decided_next(struct decided_cursor *c, struct history_block *block, bool *is_aborted,
                           replog_error *err) {
    enum block_verdict verdict;
    replog_status status = history_next(&c->blocks, block, err);
    if (status != REPLOG_OK) return status;
    status = visibility_judge(&c->visibility, c->blocks.store, &c->blocks.log, &block->header,
                              &verdict, err);
    if (status == REPLOG_NOT_FOUND)
        return error_set(err, REPLOG_ABORTED, "the log was deleted meanwhile");
    *is_aborted = verdict == VERDICT_ABORTED;
    return status == REPLOG_OK && verdict == VERDICT_UNDECIDED ? REPLOG_NOT_FOUND : status;
}

void decided_close(struct decided_cursor *c) {
    history_close(&c->blocks);
}
