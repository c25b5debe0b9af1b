/* copy_receipts.h: a verified partition has no session of its own. Instead, the TOPICS_COPY_MARK
 * gets a key with its id and its end, and one with its id and 0. */
#ifndef CLIENT_CLI_TOPICS_COPY_RECEIPTS_H
#define CLIENT_CLI_TOPICS_COPY_RECEIPTS_H

#include "client/cli/copy/copy_state.h"

/* Adds both keys to a batch. */
replog_status receipt_add(replog_batch *batch, uint64_t log_id, uint64_t end_offset,
                          replog_error *err);
/* Appends such a batch to the mark of the topic all->name, and clears it. */
replog_status receipts_append(const struct copy *all, replog_batch *batch, replog_error *err);
/* Returns OK if the mark has that key, and NOT_FOUND if it lacks it. */
replog_status receipt_find(const struct copy *all, uint64_t log_id, uint64_t end_offset);

#endif
