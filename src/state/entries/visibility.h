/* visibility.h: the rule for what a reader of a named log may see, and the only code that decides
 * whether a block is aborted.
 *
 * A block is *undecided* from the stable place on, even if it belongs to no transaction. An earlier
 * block is *aborted* if the store has the entry of an abort for its transaction (txn_store.h), or
 * if it has TXN_VOID. All others are *visible*.
 *
 *   reader                          undecided  aborted  kept records  gets its blocks from
 *   Read                            stops      omits    gets them     replica/read_source.h
 *   consumers, jobs, dead letters   stops      omits    (4)           likewise
 *   Kafka, read_committed           stops      omits    gets them     likewise
 *   Kafka, read_uncommitted         gets them  (1)      gets them     likewise
 *   SETTLE, and so gets and scans   stops      omits    (2)           a decided_cursor
 *   rekeying                        stops      omits    (2)           likewise
 *   KEEP                            stops      omits    makes them    likewise
 *   archive, backups, seeds, scrub  these pass all blocks, and judge none (3)
 *
 * (1) It gets them, except those with TXN_VOID. Kept records never include an aborted one.
 * (2) Their keys have entered the view before the trim, or with their IMPORT.
 * (3) Nor does a pass of compaction that only collects keys to look up in the view.
 * (4) A consumer must be created at a later seq, and is lost if a trim passes it.
 *
 * No reader gets a trimmed block (read_source_lacks), or a record below log_state_start_offset,
 * which DeleteRecords raises before the trim. It is refused while a hold needs those records. A
 * hold that version 0.8 has left there still gets them. The expiry of a key hides it in the view
 * (keys.h), and hides no record.
 *
 * A committed transaction has no entry, so a store that has lost an entry would commit records.
 * Before the first verdict on a transaction, the entries are therefore counted. A wrong number
 * fails with DATA_LOSS. SETTLE and KEEP would carry a wrong verdict to all members, so they count
 * even if no damage is known; with many aborts, SETTLE pauses between its counts (settler.c).
 * Readers count only after their member has found damage.
 *
 * Each struct belongs to one thread at a time. The functions wait for the disk, and have the errors
 * of history.h. */
#ifndef STATE_ENTRIES_VISIBILITY_H
#define STATE_ENTRIES_VISIBILITY_H

#include "state/entries/history.h"

enum block_verdict { VERDICT_VISIBLE, VERDICT_ABORTED, VERDICT_UNDECIDED };

/* One reader of one log. Begins as zeros. The caller may change the options between two blocks. */
struct visibility {
    bool takes_uncommitted; /* option: only blocks with TXN_VOID are not visible */
    bool trusts_store;      /* option: does not count the aborts */
    bool has_counted;       /* the number of the aborts was right */
    bool is_aborted;        /* the outcome of `txn` */
    uint64_t txn;           /* that was looked up last */
};

/* Judges a block from the store or the archive. `log` must be a state from this store. Blocks after
 * its end are undecided. ABORTED: the block was trimmed, or the log changes too fast: try again. */
replog_status visibility_judge(struct visibility *v, struct store *store,
                               const struct log_state *log, const struct block_header *h,
                               enum block_verdict *verdict, replog_error *err);

/* Returns the blocks of a log in the store, up to log_state_decided_seq of blocks.log. */
struct decided_cursor {
    struct history_cursor blocks;
    struct visibility visibility;
};
/* Opens a cursor like history_open. Close it also after an error. */
replog_status decided_open(struct decided_cursor *c, struct store *store,
                           const struct log_state *log, uint64_t seq, replog_error *err);
/* Returns the next block. NOT_FOUND: no decided block is left, without an error text. Also has the
 * errors of visibility_judge. */
replog_status decided_next(struct decided_cursor *c, struct history_block *block, bool *is_aborted,
                           replog_error *err);
void decided_close(struct decided_cursor *c);

#endif
