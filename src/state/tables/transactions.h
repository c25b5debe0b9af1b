/* transactions.h: the effect of transactions on a table of logs, for the core and the applier.
 *
 * A transaction is a BEGIN, batches in any logs, and one COMMIT or ABORT (record/part.h). Batches
 * enter their logs at once, and take offsets. The single COMMIT or ABORT decides all batches. So
 * readers stop at the stable place of a log, and omit the aborted blocks before it
 * (state/entries/visibility.h).
 *
 * From its first transactional batch on, the blocks of a log write no keys. SETTLE records do that
 * later, for the decided blocks (settling.h). */
#ifndef STATE_TABLES_TRANSACTIONS_H
#define STATE_TABLES_TRANSACTIONS_H

#include "record/block_parts.h"
#include "state/tables/log_table.h"

/* Describes a PART_BEGIN for open_txns_begin. The caller releases the name, which is NULL if out of
 * memory. */
struct open_txn txn_describe_begin(const struct block_header *h, const struct part *part);

/* Applies a batch, before log_state_add does. Returns its share, or NULL if out of memory. */
const struct txn_share *txn_add_batch(struct log_table *t, struct named_log *log, uint64_t txn,
                                      uint64_t first_seq, uint64_t last_seq);

struct txn_end {
    uint64_t txn, seq;
    bool commits;
    /* Is called for each log of the transaction, after the change of its state. */
    void (*on_share)(const struct txn_end *end, struct named_log *log, struct txn_share share);
    void *user;
};
void txn_apply_end(struct log_table *t, const struct txn_end *end);

/* Returns the transaction at the stable place of a log, or NULL. */
const struct open_txn *txn_find_oldest(const struct log_table *t, const struct named_log *log);

#endif
