/* store.h: the state built by applying committed records: keys with their latest values, the
 * applied seq, the entries of named logs, and meta entries (the replica's own state). README.md
 * gives an overview.
 *
 * One thread calls `write`. All other functions may be called by any thread, at any time between
 * open and close. Callbacks must not call the store. */
#ifndef STORE_STORE_H
#define STORE_STORE_H

#include "base/bytes.h"
#include "replog/status.h"
#include "store/trace.h"

struct history_outline;
struct store;
struct store_scan;

enum { STORE_RANGE_KEY_BYTES = 17 };
/* A file in the directory of a store that is being deleted. Any other file may be missing. */
#define STORE_DISCARDED "DISCARD"
/* With this file, a store opens without compactions: one that meets damage stops all writes. */
#define STORE_DAMAGED "DAMAGED"
/* With this file, a store may be behind the beginning of its WAL, because it awaits a copy. */
#define STORE_FILLING "FILLING"
/* The subdirectory for STORE_INTACT_TABLES. */
#define STORE_INTACT_DIR "intact"

/* One operation of a batch; `key` and `value` are borrowed until `write` returns. */
enum store_op_type {
    STORE_PUT,
    STORE_DELETE,
    STORE_META_PUT,
    STORE_META_DELETE,
    /* Deletes all entries of all kinds; only as the first operation. Spares the entries of named
     * logs from `key` up to `value`, which are given as for STORE_LOG_DELETE_RANGE, or empty. */
    STORE_CLEAR,
    /* The entries of named logs (state/entries/history.h). They have a seq, like user keys. */
    STORE_LOG_PUT,
    STORE_LOG_PUT_END, /* the same, for the state of a log that only its new blocks have changed */
    STORE_LOG_DELETE,
    /* Deletes those from `key` up to `value`, which is excluded. Both have at most
     * STORE_RANGE_KEY_BYTES. Large ranges must not overlap. No key of
     * the range is put again before a STORE_CLEAR. */
    STORE_LOG_DELETE_RANGE
};
struct store_op {
    enum store_op_type type;
    uint64_t seq; /* STORE_PUT: the record's seq, kept with the value */
    struct slice key, value;
    struct slice tail; /* only in a write, for the block of a log: the rest of the value */
};

/* A range of user keys, in the order of their bytes. */
struct store_range {
    struct slice from, to; /* `to` is excluded; empty: no end */
    bool is_reversed;      /* the last key comes first */
    bool is_of_logs;       /* entries of named logs instead of user keys */
    /* The caller notices missing entries. The scan may then be faster, but omit entries of a
     * damaged store without an error. */
    bool may_skip_damage;
    /* The scan serves a client with the blocks of one log, and the next scan probably continues it.
     * The store may keep what it has read, so the scan proves nothing about the disk. */
    bool is_for_client;
    bool fills_cache; /* the entries are small, and will be read again */
};

/* The keys of `get_logs`, and the receiver of their values. */
struct store_lookup {
    struct slice prefix; /* of each key in the store */
    /* Sets the next key, without the prefix. Returns false after the last one. */
    bool (*next)(void *user, struct slice *key);
    /* Receives the entry of that key; seq 0: there is none. An error ends the lookup. */
    replog_status (*take)(void *user, struct slice value, uint64_t seq, replog_error *err);
    void *user;
};

struct store_ops {
    /* Carries out the operations in order and sets the applied seq, all as one atomic change, which
     * is durable after the next flush. */
    replog_status (*write)(struct store *s, const struct store_op *ops, size_t n,
                           uint64_t applied_seq, replog_error *err);
    /* Appends the value of a user key to *value, which may be NULL, and stores the seq of the
     * record that wrote it in *seq. NOT_FOUND: no such key. */
    replog_status (*get)(struct store *s, struct slice key, struct buffer *value, uint64_t *seq,
                         replog_error *err);
    /* Does the same for an entry of the named logs. */
    replog_status (*get_log)(struct store *s, struct slice key, struct buffer *value, uint64_t *seq,
                             replog_error *err);
    /* Reads keys of named logs as of one moment, and sets *applied_seq to its applied seq. Not for
     * their blocks or states, which src/runs may keep elsewhere. */
    replog_status (*get_logs)(struct store *s, const struct store_lookup *lookup,
                              uint64_t *applied_seq, replog_error *err);
    /* Calls fn for each meta entry, in key order. */
    replog_status (*meta_each)(struct store *s,
                               void (*fn)(struct slice key, struct slice value, void *user),
                               void *user, replog_error *err);
    /* Makes all writes before this call durable, and stores the applied seq at the start of the
     * call in *durable_seq. RESOURCE_EXHAUSTED: the disk is full. The store keeps its state in
     * memory and recovers a few seconds after space is available. */
    replog_status (*flush)(struct store *s, uint64_t *durable_seq, replog_error *err);
    /* Stores the applied seq of the durable state in *durable_seq. If it is below `seq`, starts a
     * flush in the background, unless that would delay writes. Does not wait: call it again until
     * `seq` is reached. After an error, call `flush`, which reports the cause. May be NULL. */
    replog_status (*poll_flush)(struct store *s, uint64_t seq, uint64_t *durable_seq,
                                replog_error *err);
    /* Returns the seq of the last applied record. After opening, this is the last record in the
     * durable state. */
    uint64_t (*applied)(const struct store *s);
    /* Returns, after opening, the seq up to which it is durable without the WAL. NULL: that is the
     * applied seq. */
    uint64_t (*whole_seq)(const struct store *s);
    /* Calls fn for each user key, in key order. For tests that compare contents. */
    replog_status (*each)(struct store *s,
                          void (*fn)(struct slice key, uint64_t seq, struct slice value,
                                     void *user),
                          void *user, replog_error *err);
    /* Begins to read the user keys of a range as of one moment, in key order. If `range` is NULL,
     * reads all user keys, the entries of named logs, and all meta entries. Sets *applied_seq to
     * the applied seq of that moment. Writes do not disturb a scan, but a long one holds disk
     * space. Used by one thread at a time. */
    replog_status (*scan_open)(struct store *s, const struct store_range *range,
                               struct store_scan **scan, uint64_t *applied_seq, replog_error *err);
    /* Sets *entry to the next entry, as one of the three kinds of PUT, that is valid until the next
     * call. NOT_FOUND: there are no more, without an error text. */
    replog_status (*scan_next)(struct store_scan *scan, struct store_op *entry, replog_error *err);
    /* Makes a scan of everything continue after an entry that it has returned. Uses only its type
     * and its key. INVALID_ARGUMENT: the scan has no such entry, and continues after its place. */
    replog_status (*scan_rewind)(struct store_scan *scan, const struct store_op *last,
                                 replog_error *err);
    /* Returns a reference that keeps these bytes of a scan's last entry valid and unchanged; NULL:
     * it has none. The function may be NULL. */
    struct blob *(*scan_hold)(struct store_scan *scan, struct slice bytes);
    void (*scan_close)(struct store_scan *scan);
    /* Estimates the uncompressed size of all entries. Overwritten ones may be included. May read
     * from the disk. NULL: the store has no estimate. */
    uint64_t (*content_bytes)(const struct store *s);
    /* Estimates the disk space of the entries of named logs in a range, which is given as for
     * STORE_LOG_DELETE_RANGE. Omits runs and unflushed entries, and may include overwritten and
     * deleted ones. May read from the disk. NULL: the store has no estimate. */
    uint64_t (*range_bytes)(const struct store *s, struct slice from, struct slice to);
    /* Returns the maximum size of caches and write buffers, in bytes. */
    uint64_t (*memory_bytes)(const struct store *s);
    /* Returns the free disk space that the store needs to flush and compact what it holds. May be
     * NULL, and `reclaim` with it. */
    uint64_t (*room_bytes)(const struct store *s);
    /* Starts background work that frees the space of deleted ranges, and while space is short also
     * that of deleted and overwritten values. Starts none that needs more than free_bytes. Does
     * not wait: call it about once a second. For the writing thread. */
    replog_status (*reclaim)(struct store *s, bool is_short, uint64_t free_bytes,
                             replog_error *err);
    /* Has the bytes of all deleted and overwritten entries erased from the files. With round 0, the
     * store chooses the time. Otherwise it begins at once: repeat the call with that number until
     * it returns true. Rounds rise. For one thread. May be NULL. */
    bool (*erase)(struct store *s, uint64_t round);
    /* Reads about 1 MiB of the store from the disk, to find damage (DATA_LOSS), and sets *bytes to
     * the amount. Advances *position, which is empty at first. NOT_FOUND: that was the last part.
     * The caller then scans the blocks of named logs, which it may leave out. May be NULL. */
    replog_status (*check)(struct store *s, struct buffer *position, uint64_t *bytes,
                           replog_error *err);
    /* Takes a reader's report that a log lacks blocks at `seq`, or has wrong ones. May be NULL. */
    void (*suspect)(struct store *s, uint64_t log_id, uint64_t seq);
    /* Returns the seq from which a log can be read again after a read has failed at `seq`; 0: there
     * is none. NULL if `suspect` is. */
    uint64_t (*pass_hole)(struct store *s, uint64_t log_id, uint64_t seq);
    /* Describes the first stretch of a log's blocks that ends at `seq` or later, without reading
     * them. They may be trimmed or damaged. Returns false if it cannot. May be NULL. */
    bool (*find_outline)(struct store *s, uint64_t log_id, uint64_t seq,
                         struct history_outline *outline);
    /* For a store with STORE_TO_READ: opens it with STORE_INTACT_TABLES, but only for scans of the
     * named logs in a range. Reads all tables of that range. Close it first. May be NULL. */
    replog_status (*open_intact)(struct store *s, struct slice from, struct slice to,
                                 struct store **intact, replog_error *err);
    /* Passes the keys of a range that single tables have, which the damage of one table hides from
     * a scan. Some may be deleted, or occur twice. Returns false if out of memory. Is NULL if
     * open_intact is. */
    bool (*each_table_key)(struct store *s, const struct store_range *range,
                           void (*visit)(struct slice key, void *user), void *user);
    /* For a second store that has `lacks_tables`: looks for entry->key in the damaged tables, and
     * returns the worst trace. Sets entry->seq and *value to the entry with the highest seq; to 0
     * and nothing if there is none. */
    enum store_trace (*trace)(struct store *s, struct store_op *entry, struct buffer *value);
    void (*close)(struct store *s);
};

struct store {
    const struct store_ops *ops;
    /* Only with STORE_TO_READ: its directory has tables that it does not use. A crash leaves those,
     * and so does a list of tables that has lost its end. STORE_TO_WRITE deletes them. */
    bool has_unlisted_tables;
    bool lacks_tables; /* only in such a second store: some tables are damaged */
};

enum store_access {
    STORE_TO_WRITE, /* creates a missing store */
    STORE_TO_READ,  /* changes no file. NOT_FOUND: there is no store */
    /* For one that does not open: reads a second store that has its intact tables. Entries may be
     * missing there, or back after their deletion. */
    STORE_INTACT_TABLES,
    /* Likewise, with the intact blocks of the damaged tables, too. Unless such a table is the
     * newest one, its entries count as older than those of any other table. */
    STORE_INTACT_BLOCKS,
    /* Likewise, but only with the tables from before the first damaged one, which are an earlier
     * state. Failing that, it is STORE_INTACT_BLOCKS without the newest tables, if these are
     * damaged. Open it second. NOT_FOUND: neither exists. */
    STORE_EARLY_TABLES
};

struct store_rocksdb_options {
    const char *dir;
    uint64_t write_buffer_bytes; /* size of one of up to two write buffers; 0 means 16 MiB */
    uint64_t block_cache_bytes;  /* 0 means 16 MiB */
    enum store_access access;
};
/* Opens a store in RocksDB. RESOURCE_EXHAUSTED: the disk is full. FAILED_PRECONDITION: this RocksDB
 * does not know the format. The error text of UNAVAILABLE and DATA_LOSS contains the message of
 * RocksDB. */
replog_status store_rocksdb_open(const struct store_rocksdb_options *options, struct store **store,
                                 replog_error *err);

static inline void store_close(struct store *s) {
    if (s) s->ops->close(s);
}

#endif
