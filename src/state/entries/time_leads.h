/* time_leads.h: a bound for the search by event times, which have no order. The lead of a record is
 * the amount by which its event time exceeds the timestamp of its block. So no block older than T
 * minus the greatest lead of its log has a record with the event time T or later.
 *
 *   'l' ID RANK (1)   without a value: a record had a lead above 4^RANK seconds, and at most four
 *                      times that. The last rank has no upper limit
 *
 * The entries do not depend on each other, so the applier never reads them. They cover only the
 * blocks before the index of times (time_index.h). */
#ifndef STATE_ENTRIES_TIME_LEADS_H
#define STATE_ENTRIES_TIME_LEADS_H

#include "state/tables/log_table.h"
#include "state/entries/store_batch.h"

/* Adds the entries for a block with that latest time that enters the log. */
void time_leads_note(struct store_batch *b, struct named_log *log, const struct block_header *h,
                     int64_t latest_ms);
/* Deletes all entries of a log. */
void time_leads_forget(struct store_batch *b, uint64_t log_id);
/* Finds a seq before which the log has no record with time_ms or a later time. Passes on the errors
 * of the store. */
replog_status time_leads_find(struct store *store, const struct log_state *log, int64_t time_ms,
                              uint64_t *seq, replog_error *err);

#endif
