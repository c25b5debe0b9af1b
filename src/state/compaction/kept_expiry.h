/* kept_expiry.h: applies the retention to kept records (compaction.h), and removes those below
 * the start offset.
 *
 * An expiry first finds the new start offset: by size in whole entries, and by age in single
 * records. Its steps then list the removals of the entries before that offset, and the keys whose
 * newest records these have. The leader appends an EXPIRE record with the offset and the keys
 * before each KEEP. So a reader gets an error, and passes no removed record. The last phase lists
 * the keys of the records that DeleteRecords has hidden in the blocks. Thread-safe. */
#ifndef STATE_COMPACTION_KEPT_EXPIRY_H
#define STATE_COMPACTION_KEPT_EXPIRY_H

#include "state/compaction/compaction.h"

struct kept_expiry {
    enum { KEPT_NONE, KEPT_MEASURES, KEPT_FINDS, KEPT_REMOVES, KEPT_HIDES, KEPT_DONE } phase;
    uint64_t offset;     /* at which the phase continues */
    uint64_t end_offset; /* of the log's first block when the expiry began */
    uint64_t old_seq;    /* the records up to here exceed the age */
    uint64_t retain_bytes;
    uint64_t kept_bytes; /* of the entries that stay, as stored; only with retain_bytes */
    bool fits;           /* the entries from `offset` on are within retain_bytes */
    uint64_t start_offset;
    uint64_t young_seq; /* no further record expires while old_seq is below this */
};

/* Begins an expiry with these limits. retain_bytes 0: the size has none. */
struct kept_expiry kept_expiry_begin(const struct log_state *log, uint64_t old_seq,
                                     uint64_t retain_bytes);
/* Continues within the budget. Appends the changed entries to `kept`, and the keys to `keys`. Waits
 * for the disk, and has the errors of history.h. */
replog_status kept_expiry_continue(struct store *store, const struct log_state *log,
                                   struct kept_expiry *x, struct compaction_budget budget,
                                   struct buffer *kept, struct buffer *keys, replog_error *err);

#endif
