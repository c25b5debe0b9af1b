/* job_store.h: the shared consumers in the store, among the entries of history.h. The id of a
 * consumer is its placed_seq, so a seek begins with new entries.
 *
 *   'j' ID       its struct job_tally (work_record.h)
 *   'j' ID SEQ   an open, parked or skipped job
 *   'j' ID 255 SEQ INDEX
 *                a piece of the letter of a returned job (record/job_letters.h)
 *   'n'          no value. Its seq is the number of PUT and DELETE records that the default log has
 *                got since LEVEL_WORK
 *
 * Only the leader keeps jobs in memory. The functions that read are thread-safe, pass on the errors
 * of the store, and return DATA_LOSS for a malformed entry. */
#ifndef STATE_ENTRIES_JOB_STORE_H
#define STATE_ENTRIES_JOB_STORE_H

#include "record/work_record.h"
#include "state/entries/store_batch.h"

/* ---- For the applier. The functions ignore consumers that are NULL or not shared. */

/* Adds the tally of a consumer that was just created or moved by a seek. `n_records` is the count
 * of the default log; NULL for a named log. */
void job_store_place(struct store_batch *b, const struct consumer *c, const uint64_t *n_records);
/* Deletes all entries of a consumer. */
void job_store_forget(struct store_batch *b, const struct consumer *c);
/* Applies a WORK record. `c` is the consumer before the record. */
void job_store_apply(struct store_batch *b, const struct consumer *c, const struct work_record *r);
void job_store_end_job(struct store_batch *b, const struct consumer *c, uint64_t seq);
void job_store_put_count(struct store_batch *b, uint64_t n_records);

/* ---- Reading */

replog_status job_store_get_count(struct store *store, uint64_t *n_records, replog_error *err);
/* Reads a tally. NOT_FOUND: the consumer was deleted or moved by a seek. */
replog_status job_store_get_tally(struct store *store, uint64_t id, struct job_tally *tally,
                                  replog_error *err);
/* Appends up to `limit` jobs from `seq` on to `jobs`, for job_state_next. */
replog_status job_store_get_jobs(struct store *store, uint64_t id, uint64_t seq, size_t limit,
                                 struct buffer *jobs, replog_error *err);
/* Reads the letter of a returned job. It points into `bytes`, which must be empty. NOT_FOUND: the
 * job has no letter. */
replog_status job_store_get_letter(struct store *store, uint64_t id, uint64_t seq,
                                   struct buffer *bytes, struct letter *letter, replog_error *err);

#endif
