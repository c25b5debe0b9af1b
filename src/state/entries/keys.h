/* keys.h: the keys of named logs at a time of the cluster. A key ends at its expiry, although its
 * entry (history.h) stays until a leader has appended the DELETE.
 *
 * Below LEVEL_EXPIRIES, only the timer has the expiry. For such *undated* keys, a read passes over
 * the timers of the log that are due, and reports no expiry in advance.
 *
 *   'e'   no value. No key from its seq on is undated. Missing below LEVEL_EXPIRIES
 *
 * The functions that read are thread-safe, and have the errors of history.h. UNAVAILABLE: too many
 * undated keys wait for their DELETE. */
#ifndef STATE_ENTRIES_KEYS_H
#define STATE_ENTRIES_KEYS_H

#include "state/entries/history.h"

/* ---- For the applier */

/* Notes that the CONFIG at `seq` raises the cluster to LEVEL_EXPIRIES. */
void keys_begin_expiries(struct store_batch *b, const struct log_table *logs, uint64_t seq);
/* Adds the keys of a block with BLOCK_TTL, with their expiries. */
void keys_put_expiring(struct store_batch *b, uint64_t log_id, const struct block_header *h,
                       const uint8_t *bytes);

/* ---- Reading */

struct key_scope {
    uint64_t log_id;    /* 0: the default log */
    uint64_t timers_us; /* no timer of the log is due before this time */
    uint64_t now_us;
};
static inline struct key_scope key_scope_of(const struct log_state *log, uint64_t now_us) {
    return (struct key_scope){log->id, log->timers.n ? log->timers.bound.due_us : UINT64_MAX,
                              now_us};
}

/* Reads a key into the empty `value`, which may be NULL. A key that is missing or has expired gets
 * the seq 0. */
replog_status keys_find(struct store *store, struct key_scope scope, struct slice key,
                        struct buffer *value, struct key_version *found, replog_error *err);
/* Reads a key of the log with that name; of the default log if the name is empty. NOT_FOUND: the
 * log or the key does not exist. FAILED_PRECONDITION: the log keeps no keys. */
replog_status keys_get(struct store *store, struct slice log, uint64_t now_us, struct slice key,
                       struct buffer *value, struct key_version *found, replog_error *err);

/* Decides about the entries of one get of many keys, or of one scan. Set now_us, and leave the rest
 * zero. Free it also after an error. */
struct key_filter {
    uint64_t now_us;
    uint64_t *expired; /* the seqs of undated keys whose timers are due, ascending */
    size_t n, capacity;
};
void key_filter_free(struct key_filter *f);
/* Returns the version in an entry like keys_find, and cuts *value to the value of the key. */
struct key_version key_filter_apply(const struct key_filter *f, uint64_t entry_seq,
                                    struct slice *value);

/* Prepares the filter, and reads entries like `get_logs` of store.h, with the log's prefix instead
 * of lookup.prefix. Has the errors of keys_get, except that a key may be missing. In a log with
 * transactions, *applied_seq is the end of the view, and ABORTED means: begin again. */
replog_status keys_get_many(struct store *store, struct slice log, struct key_filter *filter,
                            struct store_lookup lookup, uint64_t *applied_seq, replog_error *err);
/* Prepares the filter, and opens a scan like `scan_open` of store.h, with those results and errors.
 * The key of each entry begins with HISTORY_PREFIX_BYTES that are not part of it. */
replog_status keys_scan(struct store *store, struct slice log, struct key_filter *filter,
                        struct store_range range, struct store_scan **scan, uint64_t *applied_seq,
                        replog_error *err);
/* Returns true if the store is known to have a timer of the log that is due at now_us. */
bool keys_await_timers(struct store *store, struct slice log, uint64_t now_us);

#endif
