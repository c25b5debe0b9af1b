/* runs_impl.h: the state and the functions that the files of this folder share. */
#ifndef RUNS_RUNS_IMPL_H
#define RUNS_RUNS_IMPL_H

#include <stdatomic.h>

#include "base/thread.h"
#include "record/log_record.h"
#include "runs/buffer.h"
#include "runs/ends.h"
#include "runs/recent.h"
#include "runs/runs.h"

/* The floor of a log: its blocks below now.seq are trimmed or deleted, but some are still on the
 * disk. Scans hide these blocks at once, and clean.c frees them later. */
struct floor {
    uint64_t id;
    /* `now` is the present height of the floor, with the `version` of struct runs that set it.
     * `goal` is an earlier or equal height, up to which clean.c frees runs next. */
    struct floor_step {
        uint64_t seq, version;
    } now, goal;
    uint64_t from_seq; /* no run of the log ends below this seq any more */
    uint64_t split_ms; /* when to split the run in which the floor lies; 0: no run needs that */
    uint64_t
        erase_seq; /* runs_erase waits until no run has a block below this seq; 0: it does not */
};

/* Keeps clean.c from freeing the runs that an open scan may return: those of the logs from first_id
 * to before end_id, below floors that were raised after `version`. */
struct pin {
    struct pin *next, **link;
    uint64_t first_id, end_id, version;
};

/* The progress of writing the frozen buffer. It lasts through pauses. */
struct seal {
    const struct run_buffer *buffer; /* NULL: no seal is in progress */
    /* The next block to write: the index of its list, and its index in that list. */
    size_t list, at;
    struct run_writer writer;
    struct store_batch batch;
    struct buffer gathered;
    uint64_t began_ms;
    size_t active_bytes; /* used bytes of the active buffer, at the last set_pace */
    size_t raced_bytes;  /* the part of active_bytes that arrived while the seal was not paused */
    bool is_paused, has_outlines;
};

/* New blocks enter the active buffer. When that is full, or a flush needs it, it becomes the frozen
 * buffer, which no longer changes and waits for its seal. */
enum { FROZEN, ACTIVE, BUFFERS };

/* The mutexes are locked in the order of their declarations. */
struct runs {
    struct store base;
    struct store_ops ops;
    struct runs_options options;
    struct store *index;
    struct run_dir dir;
    struct recent_runs recent;
    atomic_bool is_short;              /* the disk is short of space */
    _Atomic uint64_t index_room_bytes; /* as last measured */
    _Atomic uint64_t n_clears;    /* of STORE_CLEAR, so that scans and seals detect a new store */
    _Atomic uint64_t writing_seq; /* the applied seq of the last `write` that has begun */

    /* For the thread that calls `write`. */
    struct store_op *passed; /* the operations for the index */
    size_t n_passed, passed_capacity;
    struct store_batch added; /* operations of this store itself: floors, header, plain ranges */
    uint64_t plain_upto;      /* the last seq of a plain block that this process has written */
    uint64_t prepare_ms;      /* when run_dir_prepare may be tried again */
    bool has_cleared_files;   /* files from before a STORE_CLEAR still exist */
    atomic_bool is_copy;      /* it may have blocks that no state names yet (copy.h) */

    struct mutex cleaning;
    atomic_bool lacks_orphans; /* runs_free_orphans has nothing to do */
    uint64_t next_id;          /* the log with whose floor the round over all floors continues */
    bool has_rest;             /* a step was full, so another round must follow at once */

    struct mutex sealing; /* the thread that has locked it may read the frozen buffer */
    struct seal seal;

    /* Locked for each write to the index, until the fields below match the index. */
    struct mutex order;
    struct mutex lock; /* never locked during I/O */
    /* Changed with both `order` and `lock`, and read with either of them. */
    struct runs_header header;
    struct run_buffer *buffers[BUFFERS]; /* each may be NULL */
    struct blob *ends;
    _Atomic uint64_t applied_seq;
    /* Rises before and after each write that changes runs or floors, or outdates `ends`; so it is
     * odd during such a write. */
    uint64_t version;
    struct floor *floors; /* in the order of their ids; `goal` needs only `lock` */
    size_t n_floors, floors_capacity;
    /* With `lock`. */
    struct pin *pins;
    struct run_buffer *spare;
    uint64_t floor_version; /* the highest now.version of any floor */
    uint64_t erase_round;   /* of the last runs_erase */
    /* A flush up to wanted_seq was requested. The last flush of the index began at flushed_ms. The
     * store is durable up to durable_seq, and so are the floors up to durable_version. */
    uint64_t wanted_seq, durable_seq, durable_version, flushed_ms;
    bool has_failed; /* a seal or flush has failed, and none has succeeded since */
};

static inline struct runs *runs_of(const struct store *s) {
    return (struct runs *)s;
}
static inline bool runs_have_level(const struct runs *r, uint32_t level) {
    return r->options.level >= level || wal_level(r->options.wal) >= level;
}
static inline bool runs_are_used(const struct runs_header *header) {
    return header->plain_seq != UINT64_MAX;
}

/* ---- state.c. Unless stated, the caller has locked `lock`. */

struct run_entry {
    struct run_place last;
    struct run run;
};

struct floor *runs_find_floor(const struct runs *r, uint64_t id); /* NULL: no floor */
/* Creates or raises the floor of the log from.id to `seq`. from.seq is where the deleted range
 * begins: if the log has no floor yet, it has no runs below that seq. */
struct floor *runs_raise_floor(struct runs *r, struct run_place from, uint64_t seq);
void runs_release_buffer(struct runs *r, struct run_buffer *b); /* NULL is ignored */
/* Writes operations that change runs or floors to the index. The caller has locked only `order`.
 * The function returns with `lock` locked, too, also after an error, so that the caller can update
 * the state in memory before a scan opens. */
replog_status runs_change(struct runs *r, const struct store_op *ops, size_t n,
                          uint64_t applied_seq, replog_error *err);
replog_status runs_change_batch(struct runs *r, struct store_batch *batch, uint64_t applied_seq,
                                replog_error *err);
/* Like runs_change_batch, and adds a new header to the batch. */
replog_status runs_change_header(struct runs *r, struct store_batch *batch,
                                 const struct runs_header *header, replog_error *err);
/* Opens a scan of the index. Needs no mutex. */
replog_status runs_scan_index(const struct runs *r, struct run_key from, struct run_key to,
                              bool is_reversed, struct store_scan **scan, replog_error *err);
/* Finds the first entry of a log with a key from from_seq to before end_seq, or the last one.
 * Presents a plain block as a run. Unless `bytes` is NULL, run->bytes then lies in that buffer.
 * Needs no mutex. NOT_FOUND: there is no such entry, without an error text. */
replog_status runs_find_entry(const struct runs *r, struct run_place from, uint64_t end_seq,
                              bool takes_last, struct run_entry *entry, struct buffer *bytes,
                              replog_error *err);
/* Implements `find_outline` of store_ops. Needs no mutex. */
bool runs_find_outline(struct store *store, uint64_t id, uint64_t seq,
                       struct history_outline *outline);
/* Passes on the status of a read of the run at `last`, and reports damage. Needs no mutex. */
replog_status runs_checked(const struct runs *r, struct run_place last, const struct run *run,
                           replog_status status);
/* Implements `whole_seq` of store_ops. The caller has not locked `lock`. */
uint64_t runs_whole_seq(const struct store *store);

/* ---- seal.c. The caller has locked neither `order` nor `lock`. */

/* Makes the active buffer the frozen buffer. If a frozen buffer exists, first seals that, or waits
 * for its seal. */
replog_status runs_freeze(struct runs *r, replog_error *err);
/* Frees the state of a seal, if one has begun. The caller has locked `sealing`, or is the only
 * thread. */
void runs_end_seal(struct runs *r, bool keeps_file);
/* Writes blocks of one log to a new file, and adds their entries to a batch. The caller has
 * locked `sealing`. Before it unlocks that, it calls runs_count_file, and closes `writer`. */
replog_status runs_seal_apart(struct runs *r, uint64_t id, struct slice items,
                              struct store_batch *batch, struct run_writer *writer,
                              replog_error *err);
/* Enters the file of a writer that has runs into a header and a batch. */
void runs_count_file(struct runs_header *header, struct store_batch *batch,
                     const struct run_writer *w);
/* Flushes the index alone. */
replog_status runs_flush_index(struct runs *r, replog_error *err);
/* Makes runs_seal flush the store up to `seq`. */
void runs_want_flush(struct runs *r, uint64_t seq);
/* Implements `flush` of store_ops. Each function below with the name of such an operation
 * implements it, too. */
replog_status runs_flush(struct store *s, uint64_t *durable_seq, replog_error *err);
replog_status runs_poll_flush(struct store *s, uint64_t seq, uint64_t *durable_seq,
                              replog_error *err);

/* ---- write.c */

replog_status runs_write(struct store *s, const struct store_op *ops, size_t n,
                         uint64_t applied_seq, replog_error *err);
/* Deletes everything but the runs, their floors and plain blocks of named logs. */
replog_status runs_clear_state(struct runs *r, replog_error *err);

/* ---- clean.c */

bool runs_erase(struct store *store, uint64_t round);

/* ---- mend.c */

uint64_t runs_pass_hole(struct store *store, uint64_t id, uint64_t seq);
/* Reads an entry of runs_find_entry, and checks its blocks. Sets *first to the mark before them,
 * and *last to the last one, without its bytes. DATA_LOSS: it is damaged. */
replog_status runs_check_entry(const struct runs *r, struct run_entry *entry,
                               struct log_mark *first, struct history_block *last,
                               replog_error *err);
/* Replaces an entry with `items`, and frees its place. If these are empty, deletes the entry, and
 * its run becomes an orphan. The caller has locked `cleaning`. */
replog_status runs_replace_entry(struct runs *r, const struct run_entry *entry, struct slice items,
                                 replog_error *err);

/* ---- orphans.c. The caller has locked `cleaning`. */

/* Frees runs of one file, in the order of their offsets, and adds the file's new count to a batch
 * that deletes their entries. They become orphans with keeps_bytes, or if the disk refuses. */
replog_status runs_release(struct runs *r, const struct run *runs, size_t n, bool keeps_bytes,
                           struct store_batch *batch, replog_error *err);

/* ---- scan.c */

replog_status runs_scan_open(struct store *s, const struct store_range *range,
                             struct store_scan **scan, uint64_t *applied_seq, replog_error *err);
replog_status runs_scan_next(struct store_scan *scan, struct store_op *entry, replog_error *err);
struct blob *runs_scan_hold(struct store_scan *scan, struct slice bytes);
replog_status runs_scan_rewind(struct store_scan *scan, const struct store_op *last,
                               replog_error *err);
void runs_scan_close(struct store_scan *scan);
replog_status runs_get_log(struct store *s, struct slice key, struct buffer *value, uint64_t *seq,
                           replog_error *err);

/* ---- ahead.c */

/* Prefetches the next runs of a log after the run that ends at `last`. Returns their number. */
unsigned runs_read_ahead(const struct runs *r, struct run_place last);

/* ---- recover.c */

/* Loads header and floors, deletes what a crash has left, and fills a buffer from the WAL. */
replog_status runs_recover(struct runs *r, replog_error *err);

#endif
