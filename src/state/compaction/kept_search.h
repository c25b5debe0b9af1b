/* kept_search.h: finds a reader's position among the kept records (compaction.h). Thread-safe. */
#ifndef STATE_COMPACTION_KEPT_SEARCH_H
#define STATE_COMPACTION_KEPT_SEARCH_H

#include "state/compaction/compaction.h"

/* Finds an offset before which all records have a lower seq than `seq`. A few such records may
 * follow, because an old DELETE has lost its seq. NOT_FOUND, without an error text: records from
 * that seq on may lie before the start offset. Waits for the disk, and has the errors of
 * history.h. */
replog_status kept_search(struct store *store, const struct log_state *log, uint64_t seq,
                          uint64_t *offset, replog_error *err);

#endif
