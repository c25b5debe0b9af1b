#include "state/entries/txn_store.h"

#include "base/error.h"

enum { KEY_BYTES = HISTORY_PREFIX_BYTES + 8, SHARE_BYTES = 16, MAX_TRIM_BYTES = 1 << 20 };

#define KEY(kind, log_id, txn) history_number_key((uint8_t[KEY_BYTES]){0}, kind, log_id, txn)

/* ---- Writing */

static void remove_entry(struct store_batch *b, struct slice key) {
    store_batch_add(b, STORE_LOG_DELETE, 0, key, (struct slice){0});
}

void txn_store_begin(struct store_batch *b, const struct open_txn *x) {
    buffer_append(store_batch_key(b, STORE_LOG_PUT, x->begin_seq),
                  KEY(TXN_STORE_BEGUN, 0, x->txn).data, KEY_BYTES);
    struct buffer *value = store_batch_value(b);
    buffer_u64(value, x->began_us);
    buffer_append(value, x->name->data, x->name->size_bytes);
}

void txn_store_put_share(struct store_batch *b, uint64_t log_id, const struct txn_share *share) {
    uint8_t value[SHARE_BYTES];
    put_u64(value, share->first_seq);
    put_u64(value + 8, share->first_offset);
    store_batch_add(b, STORE_LOG_PUT, share->last_seq, KEY(TXN_STORE_SHARES, log_id, share->txn),
                    (struct slice){value, sizeof value});
}

void txn_store_end_share(struct store_batch *b, uint64_t log_id, const struct txn_share *share,
                         bool commits) {
    remove_entry(b, KEY(TXN_STORE_SHARES, log_id, share->txn));
    if (commits) return;
    store_batch_add(b, STORE_LOG_PUT, share->last_seq, KEY(TXN_STORE_ABORTED, log_id, share->txn),
                    (struct slice){0});
}

void txn_store_end(struct store_batch *b, uint64_t txn) {
    remove_entry(b, KEY(TXN_STORE_BEGUN, 0, txn));
}

void txn_store_trim(struct store_batch *b, const struct log_record *trim) {
    for (size_t i = 0; i < trim->n_forgotten; i++)
        remove_entry(b, KEY(TXN_STORE_ABORTED, trim->id, get_u64(trim->kept.data + 8 * i)));
}

void txn_store_forget(struct store_batch *b, const struct named_log *log) {
    uint64_t id = log->state.id;
    for (size_t i = 0; i < log->shares.n; i++)
        remove_entry(b, KEY(TXN_STORE_SHARES, id, log->shares.items[i].txn));
    if (log->state.txns.n_aborted == 0) return;
    store_batch_add(b, STORE_LOG_DELETE_RANGE, 0, KEY(TXN_STORE_ABORTED, id, 0),
                    KEY(TXN_STORE_ABORTED, id + 1, 0));
}

/* ---- Scans */

replog_status txn_store_miscount(const char *log, replog_error *err) {
    return error_caused(err, REPLOG_DATA_LOSS, CAUSE_STORE_GAP,
                        "the store has a wrong number of transactions for log %s", log);
}

struct entries {
    struct store *store;
    struct store_scan *scan;
    replog_status status;
    replog_error *err;
    struct store_op entry;
    uint64_t txn; /* of `entry` */
};

static struct entries open_entries(struct store *store, uint8_t kind, uint64_t log_id,
                                   uint64_t end_txn, replog_error *err) {
    const struct store_range range = {
        .from = KEY(kind, log_id, 0), .to = KEY(kind, log_id, end_txn), .is_of_logs = true};
    struct entries e = {store, .err = err};
    e.status = store->ops->scan_open(store, &range, &e.scan, &(uint64_t){0}, err);
    return e;
}

/* Returns false at the end, and after an error. */
static bool next_entry(struct entries *e, size_t least_value_bytes) {
    if (!e->status) e->status = e->store->ops->scan_next(e->scan, &e->entry, e->err);
    if (e->status) return false;
    if (e->entry.key.size_bytes == KEY_BYTES && e->entry.value.size_bytes >= least_value_bytes)
        e->txn = __builtin_bswap64(get_u64(e->entry.key.data + HISTORY_PREFIX_BYTES));
    else
        e->status = error_set(e->err, REPLOG_DATA_LOSS, "the store has a malformed transaction");
    return !e->status;
}

static replog_status close_entries(const struct entries *e) {
    if (e->scan) e->store->ops->scan_close(e->scan);
    return e->status == REPLOG_NOT_FOUND ? REPLOG_OK : e->status;
}

static replog_status load_shares(struct store *store, struct log_table *table,
                                 struct named_log *log, replog_error *err) {
    uint64_t hash = log_name_hash(slice_of_text(log->state.name));
    struct entries e = open_entries(store, TXN_STORE_SHARES, log->state.id, TXN_VOID, err);
    while (next_entry(&e, SHARE_BYTES)) {
        const uint8_t *value = e.entry.value.data;
        const struct txn_share share = {get_u64(value), get_u64(value + 8), e.entry.seq, e.txn};
        if (!open_txns_share(log_table_txns(table), hash, &log->shares, share))
            e.status = error_no_memory(err, "the open transactions");
    }
    replog_status status = close_entries(&e);
    if (status || log->shares.n == log->state.txns.n_open) return status;
    return txn_store_miscount(log->state.name, err);
}

replog_status txn_store_load(struct store *store, struct log_table *table, replog_error *err) {
    struct entries e = open_entries(store, TXN_STORE_BEGUN, 0, TXN_VOID, err);
    struct named_log *log;
    while (next_entry(&e, 8)) {
        const struct slice value = e.entry.value;
        const struct open_txn x = {e.txn, e.entry.seq, get_u64(value.data),
                                   .name = blob_copy(value.data + 8, value.size_bytes - 8)};
        if (!x.name || !open_txns_begin(log_table_txns(table), &x))
            e.status = error_no_memory(err, "the open transactions");
        blob_unref(x.name);
    }
    replog_status status = close_entries(&e);
    for (size_t i = 0; !status && (log = log_table_at(table, i)); i++)
        if (log->state.txns.n_open) status = load_shares(store, table, log, err);
    return status;
}

/* The number of a transaction is below the seqs of its blocks. */
replog_status txn_store_list_trimmed(struct store *store, uint64_t log_id, uint64_t first_seq,
                                     struct buffer *txns, replog_error *err) {
    struct entries e = open_entries(store, TXN_STORE_ABORTED, log_id, first_seq, err);
    while (txns->size_bytes < MAX_TRIM_BYTES && next_entry(&e, 0))
        if (e.entry.seq < first_seq) buffer_u64(txns, e.txn);
    if (txns->failed) e.status = error_no_memory(err, "a list of aborted transactions");
    return close_entries(&e);
}

replog_status txn_store_check(struct store *store, const struct log_state *log, replog_error *err) {
    struct log_state later = *log;
    uint64_t n = 0;
    if (log->txns.n_aborted == 0) return REPLOG_OK;
    struct entries e = open_entries(store, TXN_STORE_ABORTED, log->id, TXN_VOID, err);
    bool is_calm = history_refresh(store, &later, NULL) == REPLOG_OK &&
                   later.txns.n_aborted == log->txns.n_aborted && later.first_seq == log->first_seq;
    while (is_calm && next_entry(&e, 0)) n++;
    replog_status status = close_entries(&e);
    if (status) return status;
    if (!is_calm) return error_set(err, REPLOG_ABORTED, "the log has changed meanwhile");
    return n == log->txns.n_aborted ? REPLOG_OK : txn_store_miscount(log->name, err);
}
