/* time_index.h: the index for Kafka's search by time, from LEVEL_PACKS on. The times of a log have
 * no order, so the index is a tree of their maxima.
 *
 * The bytes of a named log (log_mark.bytes) are divided into spans: 64 KiB at height 0, and 16
 * times more at each further height. A block belongs to the spans in which it begins. A span is
 * open until the log reaches its end. Its bound is its latest time in ms plus 2; 1 if it has no
 * time from 0 on, and UINT64_MAX if its times are unknown.
 *
 *   'm' ID 0             the place at which the index begins, if the log had blocks by then. For
 *                        these blocks, time_leads.h limits the search
 *   'm' ID 1             struct open_spans, with `number` as the entry's seq
 *   'm' ID END+HEIGHT    a closed span that ends at the byte END: its bound as the entry's seq, and
 *                        the place after its last block
 *
 * A place is a seq, and the bytes and records before that seq. The bound of the lowest open span
 * changes with each append, and so belongs to the log's state.
 *
 * A search skips only what an entry rules out, so a lost entry makes it slower, but never wrong.
 * The functions pass on the errors of the store. */
#ifndef STATE_ENTRIES_TIME_INDEX_H
#define STATE_ENTRIES_TIME_INDEX_H

#include "state/tables/log_table.h"
#include "state/entries/store_batch.h"

/* ---- Changes, for the applier */

/* Loads the open spans of all logs. */
replog_status time_index_load(struct store *store, struct log_table *table, replog_error *err);
/* Begins the index at the end of a log that has none. */
void time_index_begin(struct store_batch *b, struct log_state *log);
/* Enters a block with that latest time into a log's index. Call it before log_state_add. */
void time_index_add(struct store_batch *b, struct named_log *log, const struct block_header *h,
                    int64_t latest_ms);
/* Repeats the effect of time_index_add on the state alone. Ignores a log without an index. */
void time_index_advance(struct log_state *log, const struct block_header *h, int64_t latest_ms);
/* Deletes the spans that a trim up to dropped_bytes ends. `log` is the state before that trim. */
void time_index_trim(struct store_batch *b, const struct log_state *log, uint64_t dropped_bytes);
/* Deletes all entries of a log. */
void time_index_forget(struct store_batch *b, const struct log_state *log);

/* ---- Searches. Thread-safe. */

struct time_stretch {
    uint64_t seq;        /* its first block ends here, or later */
    uint64_t end_offset; /* UINT64_MAX: it reaches to the end of the log */
};
/* Finds the first blocks that may have a record from `offset` on with time_ms or a later time. If
 * they have no such record, search again from their end, which is above `offset`. */
replog_status time_index_find(struct store *store, const struct log_state *log, uint64_t offset,
                              int64_t time_ms, struct time_stretch *stretch, replog_error *err);

#endif
