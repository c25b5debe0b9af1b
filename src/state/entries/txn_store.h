/* txn_store.h: the entries of transactions (transactions.h) in the store.
 *
 *   'q' ID TXN   the transaction was aborted, and the log still has blocks of it. No value; the seq
 *                is the end of the last such block
 *   'v' 0 TXN    an open transaction: began_us (8) and its name, with the seq of its BEGIN
 *   'w' ID TXN   its share of a log: first_seq (8) and first_offset (8), with last_seq
 *
 * A committed transaction has no entry, so a lost entry would commit records. The state of a log
 * therefore counts its entries, and continuity.h checks these numbers. Only visibility.h looks up
 * the outcome of a transaction.
 *
 * The functions that read are thread-safe, and have the errors of history.h. */
#ifndef STATE_ENTRIES_TXN_STORE_H
#define STATE_ENTRIES_TXN_STORE_H

#include "state/entries/history.h"

enum { TXN_STORE_ABORTED = 'q', TXN_STORE_BEGUN = 'v', TXN_STORE_SHARES = 'w' };

/* ---- For the applier */

void txn_store_begin(struct store_batch *b, const struct open_txn *x);
void txn_store_put_share(struct store_batch *b, uint64_t log_id, const struct txn_share *share);
void txn_store_end_share(struct store_batch *b, uint64_t log_id, const struct txn_share *share,
                         bool commits);
void txn_store_end(struct store_batch *b, uint64_t txn);
/* Deletes the entries of the transactions in a TRIM. */
void txn_store_trim(struct store_batch *b, const struct log_record *trim);
/* Deletes all entries of a log. */
void txn_store_forget(struct store_batch *b, const struct named_log *log);

/* ---- Reading */

/* Adds the open transactions to a table from history_load. The store must not change. */
replog_status txn_store_load(struct store *store, struct log_table *table, replog_error *err);

/* Lists the aborted transactions that have no block from first_seq on, for a TRIM. Leaves some to
 * the next TRIM if they are very many. */
replog_status txn_store_list_trimmed(struct store *store, uint64_t log_id, uint64_t first_seq,
                                     struct buffer *txns, replog_error *err);

/* Compares the number of a log's 'q' entries with n_aborted. ABORTED: nothing was compared, because
 * an abort or a TRIM has changed the log since the state `log`, or its state cannot be read. */
replog_status txn_store_check(struct store *store, const struct log_state *log, replog_error *err);
/* Returns DATA_LOSS with CAUSE_STORE_GAP for a log whose entries and counts disagree. */
replog_status txn_store_miscount(const char *log, replog_error *err);

#endif
