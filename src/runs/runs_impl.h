/* runs_impl.h: what the files of this folder share. */
#ifndef RUNS_RUNS_IMPL_H
#define RUNS_RUNS_IMPL_H

#include <stdatomic.h>

#include "base/thread.h"
#include "runs/buffer.h"
#include "runs/ends.h"
#include "runs/files.h"
#include "runs/runs.h"

/* The blocks of a log below `seq` are deleted, but some of them are still on the disk. */
struct floor {
    uint64_t id;
    struct floor_step {
        uint64_t seq, version;
    } now, goal;       /* the second one is an earlier state, for which clean.c waits */
    uint64_t from_seq; /* no run ends below it */
    uint64_t split_ms; /* when to split the run that `seq` cuts; 0: there is none */
};

/* Keeps the runs that a scan may return. */
struct pin {
    struct pin *next, **link;
    uint64_t first_id, end_id, version;
};

/* The progress of writing the frozen buffer. It lasts through pauses. */
struct seal {
    const struct run_buffer *buffer; /* NULL: it has not begun */
    size_t list, at;                 /* the next block */
    struct run_writer writer;
    struct store_batch batch;
    struct buffer gathered;
    uint64_t began_ms;
    size_t active_bytes; /* of the active buffer, at the last look */
    size_t raced_bytes;  /* those of them that arrived while runs were written */
    bool is_paused;
};

enum { FROZEN, ACTIVE, BUFFERS };

/* The mutexes are locked in the order in which they stand here. */
struct runs {
    struct store base;
    struct store_ops ops;
    struct runs_options options;
    struct store *index;
    struct run_dir dir;
    atomic_bool is_short;              /* of disk space */
    _Atomic uint64_t index_room_bytes; /* as last measured */
    _Atomic uint64_t n_clears;

    /* For the thread that calls `write`. */
    struct store_op *passed; /* the operations for the index */
    size_t n_passed, passed_capacity;
    struct store_batch added; /* those that it adds */
    uint64_t plain_upto;      /* the last block that went to the index since it was opened */
    uint64_t prepare_ms;      /* when run_dir_prepare may be tried again */
    bool has_cleared_files;   /* those from before a STORE_CLEAR still exist */

    struct mutex cleaning;
    uint64_t next_id; /* the floor with which the round continues */
    bool has_rest;    /* the round has left work for the next one */

    struct mutex sealing; /* its holder may read the frozen buffer */
    struct seal seal;

    struct mutex order; /* held for each write to the index, until the members below match it */
    struct mutex lock;  /* never held during I/O */
    /* Changed with both, read with either. */
    struct runs_header header;
    struct run_buffer *buffers[BUFFERS]; /* each may be NULL */
    struct blob *ends;
    _Atomic uint64_t applied_seq;
    uint64_t version;     /* odd during a write that changes runs or floors, or outdates ends */
    struct floor *floors; /* in the order of their ids; `goal` needs only `lock` */
    size_t n_floors, floors_capacity;
    /* With `lock`. */
    struct pin *pins;
    struct run_buffer *spare;
    uint64_t floor_version; /* the highest one of any floor */
    uint64_t wanted_seq, durable_seq, durable_version, flushed_ms;
    bool has_failed; /* runs_seal has, and nothing has succeeded since */
};

static inline struct runs *runs_of(const struct store *s) {
    return (struct runs *)s;
}
static inline bool runs_are_used(const struct runs_header *header) {
    return header->plain_seq != UINT64_MAX;
}

/* ---- state.c. Unless stated, the caller holds `lock`. */

struct floor *runs_find_floor(const struct runs *r, uint64_t id); /* NULL: there is none */
/* Creates or raises a floor. The log has no blocks below from.seq that an earlier one left. */
struct floor *runs_raise_floor(struct runs *r, struct run_place from, uint64_t seq);
void runs_release_buffer(struct runs *r, struct run_buffer *b); /* NULL is ignored */
/* Writes operations that change runs or floors. The caller holds only `order`, and afterwards also
 * `lock`, with which it completes the change. */
replog_status runs_change(struct runs *r, const struct store_op *ops, size_t n,
                          uint64_t applied_seq, replog_error *err);
/* Does the same for a batch, to which it adds a new header. */
replog_status runs_change_header(struct runs *r, struct store_batch *batch,
                                 const struct runs_header *header, replog_error *err);
/* Opens a scan of the index. Needs no mutex. */
replog_status runs_scan_index(const struct runs *r, struct run_key from, struct run_key to,
                              bool is_reversed, struct store_scan **scan, replog_error *err);
/* Implements `whole_seq` of store_ops. The caller does not hold `lock`. */
uint64_t runs_whole_seq(const struct store *store);

/* ---- seal.c. The caller holds neither `order` nor `lock`. */

/* Ends the active buffer. First seals the frozen one, or waits for that. */
replog_status runs_freeze(struct runs *r, replog_error *err);
/* Frees the state of a seal, if one has begun. The caller holds `sealing`, or is alone. */
void runs_end_seal(struct runs *r, bool keeps_file);
/* Flushes the index alone. */
replog_status runs_flush_index(struct runs *r, replog_error *err);
/* Makes runs_seal flush the store up to `seq`. */
void runs_want_flush(struct runs *r, uint64_t seq);
/* Implements the function of store_ops, as all further ones with such a name do. */
replog_status runs_flush(struct store *s, uint64_t *durable_seq, replog_error *err);
replog_status runs_poll_flush(struct store *s, uint64_t seq, uint64_t *durable_seq,
                              replog_error *err);

/* ---- write.c */

replog_status runs_write(struct store *s, const struct store_op *ops, size_t n,
                         uint64_t applied_seq, replog_error *err);

/* ---- scan.c */

replog_status runs_scan_open(struct store *s, const struct store_range *range,
                             struct store_scan **scan, uint64_t *applied_seq, replog_error *err);
replog_status runs_scan_next(struct store_scan *scan, struct store_op *entry, replog_error *err);
replog_status runs_scan_rewind(struct store_scan *scan, const struct store_op *last,
                               replog_error *err);
void runs_scan_close(struct store_scan *scan);
replog_status runs_get_log(struct store *s, struct slice key, struct buffer *value, uint64_t *seq,
                           replog_error *err);

/* ---- ahead.c */

/* Prefetches the next runs of a log after the one that ends at `last`. Returns their number. */
unsigned runs_read_ahead(const struct runs *r, struct run_place last);

/* ---- recover.c */

/* Loads header and floors, deletes what a crash has left, and fills a buffer from the WAL. */
replog_status runs_recover(struct runs *r, replog_error *err);

#endif
