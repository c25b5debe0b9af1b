/* format.h: the entries that describe runs in the index, and the bytes of a run. All entries are of
 * the kind STORE_LOG_PUT. The meta entries, whose keys begin with 'R', are hidden from users of the
 * store. Numbers have 8 bytes unless stated; those in keys are big-endian.
 *
 *   'R' 'f' ID       a floor, as the entry's seq: the blocks of that log below it are deleted
 *   'R' 'h' 0        struct runs_header
 *   'R' 'k' 0        of a copy: the applied seq that its blocks and floors need (copy.h)
 *   'R' 'l' FILE     the number of runs in that file, as the entry's seq
 *   'R' 'o' FILE     the file has orphans (orphans.h), which count as one of its runs
 *   'r' ID LAST_SEQ  with the seq RUN_ENTRY_SEQ: struct run, in the place of its last block
 *
 * A run has successive blocks of one log. For each block, it has the entry that
 * state/entries/history.h describes: the seq in the key, the seq of the entry, the size of the
 * value (4), and the value. A file has nothing but runs, each padded to whole pages. */
#ifndef RUNS_FORMAT_H
#define RUNS_FORMAT_H

#include "state/entries/history.h"
#include "store/store.h"

/* The seq that distinguishes the entry of a run from that of a plain block. */
#define RUN_ENTRY_SEQ UINT64_MAX
enum { RUN_PAGE_BYTES = 4096, RUN_ITEM_HEAD_BYTES = 20 };
enum { RUN_FULL_BYTES = 128 << 10 }; /* a larger block is a run of its own */

/* ---- Keys */

struct run_key {
    uint8_t bytes[STORE_RANGE_KEY_BYTES];
    uint8_t size_bytes;
};
static inline struct slice run_key_slice(const struct run_key *key) {
    return (struct slice){key->bytes, key->size_bytes};
}

enum index_meta {
    INDEX_META_FLOOR = 'f',
    INDEX_META_HEADER = 'h',
    INDEX_META_COPY = 'k',
    INDEX_META_FILE = 'l',
    INDEX_META_ORPHANS = 'o'
};
struct run_key index_meta_key(int kind, uint64_t number);
bool index_meta_is_entry(const struct store_op *entry);
uint64_t index_meta_number(const struct store_op *entry);
/* Adds a meta entry without a value to the batch. A `seq` of 0 deletes the entry. */
void index_meta_set(struct store_batch *b, enum index_meta kind, uint64_t number, uint64_t seq);

/* A place among the blocks of all logs: the id of a log, and the last seq of a block. */
struct run_place {
    uint64_t id, seq;
};
#define RUN_PLACE_END ((struct run_place){UINT64_MAX, UINT64_MAX})
static inline bool run_place_is_before(struct run_place a, struct run_place b) {
    return a.id != b.id ? a.id < b.id : a.seq < b.seq;
}
struct run_key run_block_key(struct run_place place);
/* Returns the place of any key: {0, 0} before the blocks, and RUN_PLACE_END after them. */
struct run_place run_place_of(enum store_op_type type, struct slice key);
static inline bool run_place_is_named(struct run_place place) {
    return place.id != 0 && place.id != UINT64_MAX;
}

/* ---- The header */

struct runs_header {
    /* Blocks up to here are plain entries of the index; UINT64_MAX: all blocks are. */
    uint64_t plain_seq;
    /* Blocks after this seq are only in buffers and in the WAL; UINT64_MAX: no block is. */
    uint64_t whole_seq;
    uint64_t last_file; /* files with higher numbers are left from a crash */
    uint64_t raw_bytes; /* of the runs in files */
};
#define RUNS_NO_HEADER ((struct runs_header){UINT64_MAX, UINT64_MAX, 0, 0})
void runs_header_put(struct store_batch *b, const struct runs_header *header);
/* Reads the header. An index without runs has RUNS_NO_HEADER. */
replog_status runs_header_get(struct store *index, struct runs_header *header, replog_error *err);

/* ---- Runs */

struct run {
    uint64_t first_seq;    /* the seq in the key of its first block: that block's last seq */
    uint64_t data_seq;     /* of the last PUT or DELETE in its last block */
    uint64_t file;         /* 0: the index has `bytes` instead of the next four numbers */
    uint64_t offset;       /* a multiple of RUN_PAGE_BYTES */
    uint64_t raw_bytes;    /* of its blocks with their heads */
    uint64_t stored_bytes; /* if fewer than raw_bytes, the run is stored as one LZ4 block */
    uint64_t hash;         /* of the stored bytes */
    /* Seven numbers may follow the hash, so that a search need not read the run: first_seq,
     * last_us, the mark `before`, and the bytes and records of `after`. */
    struct history_outline outline; /* first_seq 0: the entry has none */
    struct slice bytes;
    bool missed_cache;   /* not stored: run_read has missed the page cache */
    bool is_cut_off;     /* not stored: run_read has found its file missing or too short */
    bool is_unreadable;  /* not stored: run_read has met CAUSE_UNREADABLE */
    bool follows_recent; /* not stored: a reader has just finished the run before it (recent.h) */
};
void run_put(struct store_batch *b, struct run_place last, const struct run *run);
/* Decodes an entry with RUN_ENTRY_SEQ. run->bytes points into the entry. */
replog_status run_decode(const struct store_op *entry, struct run *run, replog_error *err);
static inline uint64_t run_padded(uint64_t bytes) {
    return (bytes + RUN_PAGE_BYTES - 1) / RUN_PAGE_BYTES * RUN_PAGE_BYTES;
}

/* One block in a run or in a buffer. */
struct run_item {
    uint64_t key_seq, entry_seq;
    struct slice value;
};
/* Writes a block, whose value `tail` continues. */
void run_item_write(uint8_t *to, const struct run_item *item, struct slice tail);
void run_item_append(struct buffer *out, const struct run_item *item);
struct run_item run_item_at(const uint8_t *from);
/* Returns the outline of the blocks from `first` to `last`; none if one of these is no block. */
struct history_outline run_outline_of(const struct run_item *first, const struct run_item *last);
/* Takes the first block from the rest of a run. Returns false if no whole block is left. */
bool run_item_take(struct slice *rest, struct run_item *item);
/* Decodes and checks the block of an item, for the log with that id. */
replog_status run_item_decode(uint64_t id, const struct run_item *item, struct history_block *b,
                              replog_error *err);

#endif
