/* rocksdb_impl.h: what the files of the store in RocksDB share. */
#ifndef STORE_ROCKSDB_IMPL_H
#define STORE_ROCKSDB_IMPL_H

#include <rocksdb/c.h>
#include <stdatomic.h>

#include "base/thread.h"
#include "store/store.h"

enum { PREFIX_USER = 'd', PREFIX_LOG = 'l', PREFIX_META = 'm', KEY_OF_APPLIED = 'a' };
enum { SEQ_BYTES = 8 }; /* of the applied seq, and before each value */

enum {
    LEVEL0_MERGE_FILES = 4,   /* from this number of files in level 0 on, RocksDB merges them */
    LEVEL0_BEHIND_FILES = 16, /* the same while the next level is behind */
    LEVEL0_SLOW_FILES = 20,   /* from this one on, it delays writes */
    MERGE_BYTES = 768 << 20   /* limit for the input of a compaction below level 0 */
};

/* Ranges of keys with deleted entries that may still be in the files, in the order of the keys. */
enum { GARBAGE_RANGES = 64 };
struct garbage {
    struct garbage_range {
        struct range_key {
            uint8_t bytes[1 + STORE_RANGE_KEY_BYTES], size_bytes;
        } from, to;
        struct range_key one_from, one_to; /* the largest single deletion in it */
        uint64_t one_bytes;                /* 0: its tables were dropped */
        uint64_t bytes;                    /* of the deleted entries on disk */
        uint64_t all_bytes; /* as last measured, with the other entries that a merged range has */
    } ranges[GARBAGE_RANGES + 1];
    unsigned n;
};

/* Those whose intact blocks a second store has. */
struct damaged_tables {
    struct damaged_table {
        uint64_t number;      /* must be the first field */
        uint64_t applied_seq; /* 0: unknown */
        struct rocks_table *table;
    } * items;
    size_t n, capacity;
    uint64_t other_seq;    /* the highest applied seq of intact tables and those of compactions */
    uint64_t deleting_seq; /* the lowest one of intact tables with deletions; 0: unknown */
    bool has_lost_one;     /* of which nothing can be read */
};

struct store_rocksdb {
    struct store base;
    rocksdb_t *db;
    rocksdb_options_t *options;
    rocksdb_cache_t *cache;
    rocksdb_writeoptions_t *write_options;
    rocksdb_readoptions_t *read_options, *durable_options;
    rocksdb_flushoptions_t *flush_options, *start_options;
    bool is_damaged;   /* it was opened with the file STORE_DAMAGED */
    bool is_temporary; /* of rocks_open_intact: closing removes it */
    bool is_cleared;   /* the last write was a STORE_CLEAR, or may have been one */
    struct damaged_tables damaged;
    uint64_t memory_bytes;
    uint64_t behind_bytes; /* above this size, the level after level 0 is behind */
    _Atomic uint64_t applied;
    _Atomic uint64_t solved_errors; /* background errors before the last successful flush */
    int merge_files;                /* LEVEL0_MERGE_FILES, or what rocks_reclaim has set instead */
    /* For the writing thread: the ranges that wait, and those that are being compacted. */
    struct garbage garbage, sinking;
    struct thread sinker; /* compacts the latter; it exists while there are any */
    atomic_bool has_sunk; /* it has ended */
    struct purge {
        uint64_t since_s, stored_s; /* the time of the first deletion that waits for one, or 0 */
        uint64_t errors;            /* of RocksDB, when it began */
        uint64_t failed_s;          /* the time of the last failure */
        /* One is due, and waits for the snapshots below this sequence number of RocksDB; or 0. */
        uint64_t sequence;
        uint64_t round; /* of `erase`, which the due or running one completes */
        _Atomic uint64_t wanted_round, done_round;
        atomic_bool is_requested; /* by `erase` without a round */
        bool is_running;
        bool is_readable; /* set by the sinker */
        atomic_bool is_cancelled;
    } purge;
    char dir[];
};

static inline struct store_rocksdb *rocks_of(const struct store *s) {
    return (struct store_rocksdb *)s;
}

/* ---- rocksdb_error.c */

/* Converts an error message of RocksDB into a status. Frees `text`. May read a file. */
replog_status rocks_fail(replog_error *err, char *text, const char *what);

/* ---- rocksdb_iterator.c */

/* Sees the store as of its opening. */
struct rocks_iterator {
    const struct store_rocksdb *store;
    rocksdb_readoptions_t *options, *witness_options;
    rocksdb_iterator_t *main, *witness; /* the second one may be NULL */
    const rocksdb_snapshot_t *snapshot; /* of rocks_iterator_pin, or NULL */
    struct slice first;                 /* the lowest key of a reversed walk */
    bool is_reversed;
    replog_status status;    /* of the last move */
    struct slice key, value; /* after a move with OK, until the next one */
};
/* Borrows both keys; `end` is excluded. Without a witness, damage may cause wrong entries. */
void rocks_iterator_open(struct rocks_iterator *it, const struct store_rocksdb *r,
                         struct slice first, struct slice end, bool wants_witness,
                         bool fills_cache);
/* Opens the iterator again at a new snapshot. Gets with it->options then see the same moment. */
void rocks_iterator_pin(struct rocks_iterator *it);
void rocks_iterator_close(struct rocks_iterator *it);
/* Moves to `key`, or to the next one. NOT_FOUND: there is none, without an error text. */
replog_status rocks_iterator_seek(struct rocks_iterator *it, struct slice key, replog_error *err);
/* Moves to the last key, and reverses the direction. */
replog_status rocks_iterator_seek_last(struct rocks_iterator *it, replog_error *err);
replog_status rocks_iterator_next(struct rocks_iterator *it, replog_error *err);
/* Returns options for an iterator that reads each block of entries, also in deleted ranges, and
 * reports all errors. They borrow `end`; empty: there is none. */
rocksdb_readoptions_t *rocks_witness_options(struct slice end);

/* ---- rocksdb_files.c */

/* Returns a numeric property, or 0 if this version of RocksDB lacks it. */
uint64_t rocks_property(const struct store_rocksdb *r, const char *name);
/* Returns true for the name of a table's file. */
bool rocks_is_table(const char *name);
/* Starts a flush, unless that would block. */
replog_status rocks_start_flush(struct store_rocksdb *r, replog_error *err);
/* Implements the function of store_ops, as the next two do. */
uint64_t rocks_room_bytes(const struct store *s);
replog_status rocks_reclaim(struct store *s, bool is_short, uint64_t free_bytes, replog_error *err);
replog_status rocks_check(struct store *s, struct buffer *position, uint64_t *bytes,
                          replog_error *err);
/* Returns DATA_LOSS if a directory has tables, but no file CURRENT. RocksDB would create an empty
 * store there, and delete them. NOT_FOUND: it has neither, and may not be new. */
replog_status rocks_check_current(const char *path, bool may_be_new, replog_error *err);
bool rocks_has_unlisted_tables(const struct store_rocksdb *r);

/* ---- rocksdb_intact.c */

/* Both implement the functions of store_ops. */
bool rocks_each_table_key(struct store *s, const struct store_range *range,
                          void (*visit)(struct slice key, void *user), void *user);
replog_status rocks_open_intact(struct store *s, struct slice from, struct slice to,
                                struct store **intact, replog_error *err);
/* Opens the store in `dir` with STORE_INTACT_TABLES or a later access. */
replog_status rocks_open_tables(const char *dir, enum store_access access, struct store **intact,
                                replog_error *err);
/* Returns the options of a store, which the caller destroys. Also sets *cache. */
rocksdb_options_t *rocks_default_options(rocksdb_cache_t **cache);
void rocks_remove_intact(const char *dir);
/* Builds a store from the tables in `dir`. Returns it if it `opens`, and otherwise NULL. */
rocksdb_t *rocks_repair(const char *dir, bool opens, char **text);

/* ---- rocksdb_damaged.c */

/* Replaces the links to the damaged tables in `dir` with copies of their intact blocks. With
 * omits_newest, those that are newer than all other tables get none; NOT_FOUND: there are none. */
replog_status rocks_copy_damaged(const char *dir, bool omits_newest, struct damaged_tables *d,
                                 replog_error *err);
/* Finds the entries of compactions that older ones hide, in the repaired store in `dir`. */
replog_status rocks_copy_later(const char *dir, const struct damaged_tables *d, replog_error *err);
/* Adds the entries that are newer than all others, whose copies are no tables of `db` yet. */
void rocks_add_newest(rocksdb_t *db, const char *dir, const struct damaged_tables *d, char **text);
void rocks_close_damaged(struct damaged_tables *d);
/* Implements the function of store_ops. */
enum store_trace rocks_trace(struct store *s, struct store_op *entry, struct buffer *value);

/* ---- rocksdb_garbage.c */

/* Notes a range that was deleted. `prefix` precedes both of its keys. */
void rocks_note_garbage(struct store_rocksdb *r, char prefix, struct slice from, struct slice to);
/* Notes the large ones from before a restart. */
void rocks_load_garbage(struct store_rocksdb *r);
/* Starts to free the space of such ranges, if that is worth it and no earlier ones are still
 * `sinking`. All files have total_bytes. With room for any compaction, also starts a purge. */
replog_status rocks_sink_garbage(struct store_rocksdb *r, uint64_t total_bytes, bool has_room,
                                 replog_error *err);
/* Deletes the tables that lie within such ranges, which needs no room for a compaction. Sets *bytes
 * to the size of the ranges in the other tables. */
replog_status rocks_drop_garbage(struct store_rocksdb *r, uint64_t *bytes, replog_error *err);
/* Compacts the deleted ranges of a STORE_CLEAR away, and waits for that. */
replog_status rocks_sink_cleared(struct store_rocksdb *r, replog_error *err);
/* Ends that work. The store can only be closed afterwards. */
void rocks_end_sinking(struct store_rocksdb *r);

/* ---- rocksdb_purge.c */

replog_status rocks_purge_load(struct store_rocksdb *r, replog_error *err);
replog_status rocks_purge_before_deletion(struct store_rocksdb *r, replog_error *err);
/* Implements the function of store_ops. */
bool rocks_erase(struct store *s, uint64_t round);
/* Returns true if the caller has to compact all keys and named logs. All tables have `bytes`. */
bool rocks_purge_begin(struct store_rocksdb *r, uint64_t bytes);
/* Reads the whole store. Returns false if the purge has to be left out. For the sinker. */
bool rocks_purge_check(struct store_rocksdb *r);
/* Notes the end of a purge if one has run, and otherwise a request for the next one. */
replog_status rocks_purge_end(struct store_rocksdb *r, replog_error *err);

#endif
