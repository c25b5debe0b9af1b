/* timer_store.h: the timers in the store, with the conventions of history.h. DUE and SEQ are a
 * struct timer_place. The seq of each entry is that of the timer's first record.
 *
 *   't' ID DUE SEQ   the part that ends the timer: kind (1), its flags (1), and its records
 *   'u' ID SEQ       DUE (8) and timer_bytes (4). Only for records, which can be cancelled
 *
 * The functions that read are thread-safe, except that a cursor belongs to one thread at a time.
 * They pass on the errors of the store, and return DATA_LOSS for a malformed entry. */
#ifndef STATE_ENTRIES_TIMER_STORE_H
#define STATE_ENTRIES_TIMER_STORE_H

#include "state/tables/log_table.h"
#include "state/entries/store_batch.h"

enum { TIMER_STORE_TIMERS = 't', TIMER_STORE_SEQS = 'u' };

/* ---- For the applier */

/* Sets and ends the timers of a part of the block `h`. */
void timer_store_apply(struct store_batch *b, uint64_t log_id, const struct block_header *h,
                       const struct part *part);
/* Deletes all timers of a log. */
void timer_store_forget(struct store_batch *b, uint64_t log_id);

/* ---- Reading. A timer is returned as the part that would end it, without the name of its log.
 * first_seq is the seq that the timer's first record got in its append. */

struct timer_cursor {
    struct store *store;
    struct store_scan *scan;
    uint64_t log_id;
};
/* Opens a cursor at a place, for the timers that are due before end_us. Close it also after an
 * error. */
replog_status timer_cursor_open(struct timer_cursor *c, struct store *store, uint64_t log_id,
                                struct timer_place from, uint64_t end_us, replog_error *err);
/* Returns the next timer, as PART_FIRED, PART_EXPIRED or PART_OUTDATED. Its records are valid until
 * the next call; an expiry has one record, the DELETE of its key. NOT_FOUND: no timer is left,
 * without an error text. */
replog_status timer_cursor_next(struct timer_cursor *c, struct part *timer, replog_error *err);
/* Finds the seq of the PUT that has set the next expiry, without reading the key. NOT_FOUND: as
 * above. */
replog_status timer_cursor_next_put(struct timer_cursor *c, uint64_t *seq, replog_error *err);
void timer_cursor_close(struct timer_cursor *c);
/* Returns the key of the first record of such a timer. */
struct slice timer_key(const struct part *timer);

/* Finds the timer whose records for later include `seq`, as PART_CANCELLED without records.
 * NOT_FOUND: no such timer waits, without an error text. */
replog_status timer_store_find(struct store *store, uint64_t log_id, uint64_t seq,
                               struct part *timer, replog_error *err);
/* Finds for how long the first timer of a log has been due at the cluster's time now_us. */
replog_status timer_store_late_ms(struct store *store, const struct log_state *log, uint64_t now_us,
                                  uint64_t *late_ms, replog_error *err);

#endif
