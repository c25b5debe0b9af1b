/* history.h: the named logs in the store: the form of their entries, and reads of them. The carried
 * part of the default log has the id 0 and an empty name (log_table.h). apply_logs.h writes the
 * entries. All numbers have 8 bytes, and those in keys are big-endian.
 *
 *   'c' NAME             struct log_state: no_kv (1), id, retain_ms, retain_bytes, drop_upto,
 *                        first_seq, last_seq, dropped, end, carried_at; then archived_seq and
 *                        archived, timers, the settings in `topic`, and txns, up to the last one
 *                        that is not zero. time_bound is the entry's seq
 *   'c' NAME 0 CONSUMER  a consumer of that log (consumer_table.h)
 *   'g' ID               its leader epochs (epochs.h)
 *   'h' ID               its given settings, if it has any (record/given.h)
 *   'k' ID KEY           a key of the log, with the seq and the value of its last PUT. If that seq
 *                        has the bit HISTORY_EXPIRES, the time of its expiry follows the value
 *   'r' ID LAST_SEQ      the mark before a block (data_seq as the entry's seq, then bytes and
 *                        records), and the block (part_cut). Named logs store only blocks
 *                        with PUT or DELETE records
 *
 * README.md lists all other entries.
 *
 * Thread-safe, except that a cursor belongs to one thread at a time. All functions pass on the
 * errors of the store, and return DATA_LOSS for a malformed entry. */
#ifndef STATE_ENTRIES_HISTORY_H
#define STATE_ENTRIES_HISTORY_H

#include "base/cause.h"
#include "state/tables/log_table.h"
#include "state/entries/store_batch.h"

/* The text of errors about a log that keeps no keys, with the arguments of HISTORY_NO_LOG. */

/* ---- The form. Each function appends to `out`. */

enum history_kind {
    HISTORY_CATALOG = 'c',
    HISTORY_EPOCHS = 'g',
    HISTORY_GIVEN = 'h',
    HISTORY_KEYS = 'k',
    HISTORY_BLOCKS = 'r'
};
enum {
    HISTORY_PREFIX_BYTES = 9,
    HISTORY_MARK_BYTES = 16,
    HISTORY_MAX_STATE_BYTES = 225 + 8 * TOPIC_SETTINGS
};
#define HISTORY_EXPIRES (UINT64_C(1) << 63)
/* Appends what precedes a key of a log, or the seq of a block. */
void history_put_prefix(struct buffer *out, enum history_kind kind, uint64_t id);
void history_put_block_key(struct buffer *out, uint64_t id, uint64_t last_seq);
/* Writes a key that consists of a kind, the id of a log and a number, and returns the key. */
static inline struct slice history_number_key(uint8_t out[HISTORY_PREFIX_BYTES + 8], uint8_t kind,
                                              uint64_t id, uint64_t number) {
    out[0] = kind;
    put_u64(out + 1, __builtin_bswap64(id));
    put_u64(out + HISTORY_PREFIX_BYTES, __builtin_bswap64(number));
    return (struct slice){out, HISTORY_PREFIX_BYTES + 8};
}
/* Returns the id (i is 0) or the number (1) of such a key; 0 if the key is too short. */
static inline uint64_t history_key_number(struct slice key, size_t i) {
    bool is_there = key.size_bytes >= HISTORY_PREFIX_BYTES + 8 * i;
    return is_there ? __builtin_bswap64(get_u64(key.data + 1 + 8 * i)) : 0;
}
void history_put_block(struct buffer *out, struct log_mark before, struct slice block);
/* Appends the key of a log's state, or that of one of its consumers unless `consumer` is NULL. */
void history_put_name(struct buffer *out, struct slice name, const char *consumer);
void history_put_state(struct buffer *out, const struct log_state *state);
/* Adds the effect of a PUT or DELETE with a key to a batch. Inline: appends pass here. */
static inline void history_put_key(struct store_batch *b, uint64_t id, const replog_record *r) {
    struct buffer *key =
        store_batch_key(b, r->op == REPLOG_OP_PUT ? STORE_LOG_PUT : STORE_LOG_DELETE, r->seq);
    history_put_prefix(key, HISTORY_KEYS, id);
    buffer_append(key, r->key, r->key_bytes);
    buffer_append(store_batch_value(b), r->value, r->value_bytes);
}

/* ---- Logs. keys.h reads their keys. */

/* Opens a scan of the entries between two keys, and frees these. `range` has the other options. */
replog_status history_open_scan(struct store *store, struct buffer bounds[2],
                                struct store_range range, struct store_scan **scan,
                                uint64_t *applied_seq, replog_error *err);
/* Fills an empty table. */
replog_status history_load(struct store *store, struct log_table *table, replog_error *err);
/* Adds the epochs to that table. The store must have LEVEL_EPOCHS, and must not change. */
replog_status history_load_epochs(struct store *store, struct log_table *table, replog_error *err);
/* Adds the given settings likewise. */
replog_status history_load_given(struct store *store, struct log_table *table, replog_error *err);
/* Finds a log. NOT_FOUND: it does not exist, which never applies to the default log. */
replog_status history_find_log(struct store *store, struct slice name, struct log_state *state,
                               replog_error *err);
/* Finds the log whose name follows `name`; the first log if `name` is NULL, which is the default
 * log if the store has a state for it. NOT_FOUND: no log is left, without an error text. */
replog_status history_next_log(struct store *store, const char *name, struct log_state *state,
                               replog_error *err);
/* Finds a log by its id, with a scan of all logs. NOT_FOUND: it does not exist, without a text. */
replog_status history_find_id(struct store *store, uint64_t id, struct log_state *state,
                              replog_error *err);
/* Decodes an entry of HISTORY_CATALOG. NOT_FOUND: the entry is that of a consumer, without an error
 * text. */
replog_status history_decode_log(const struct store_op *entry, struct log_state *state,
                                 replog_error *err);
/* Replaces *state with the state that the store has now. NOT_FOUND: the log was deleted. */
replog_status history_refresh(struct store *store, struct log_state *state, replog_error *err);
/* Finds the seq of a key's last PUT, also if the key has expired. NOT_FOUND: no such key. */
replog_status history_key_seq(struct store *store, uint64_t id, struct slice key, uint64_t *seq,
                              replog_error *err);

/* ---- Blocks */

/* Returns DATA_LOSS with CAUSE_STORE_GAP: the store lacks first_seq to last_seq of that log. */
replog_status history_gap(const char *log, uint64_t first_seq, uint64_t last_seq,
                          replog_error *err);
/* Turns an error about the blocks of a log at `seq` into one with CAUSE_BLOCKS_LOST, and reports
 * the place to the store. */
replog_status history_lost(struct store *store, uint64_t id, uint64_t seq, replog_error *err);
/* Returns the error of history_gap for a named log whose offset at `seq` does not match its
 * blocks. */
replog_status history_miscount(const char *log, uint64_t seq, replog_error *err);

struct history_block {
    uint64_t log_id;
    struct log_mark before;
    struct block_header header;
    const uint8_t *bytes; /* checked; valid until the next call for the cursor */
};
static inline struct log_mark history_mark_after(const struct history_block *b) {
    struct log_mark mark = b->before;
    log_mark_add(&mark, log_mark_of(&b->header));
    return mark;
}
/* Decodes an entry of HISTORY_BLOCKS. */
replog_status history_decode_block(const struct store_op *entry, struct history_block *block,
                                   replog_error *err);
/* Returns the seq of the last PUT or DELETE in a value of HISTORY_BLOCKS; 0: the block has no such
 * record. */
uint64_t history_data_seq(struct slice value);
/* Returns true if such a value has a filler (record/block.h). */
bool history_is_filler(struct slice value);
/* Returns the batch in such a value; it is empty unless the block is packed. */
struct slice history_packed_batch(struct slice value);

struct history_cursor {
    struct store *store;
    struct store_scan *scan;       /* NULL: it is closed */
    uint64_t applied_seq;          /* the cursor sees the store as of this seq */
    struct log_state log;          /* the log's state, read just before the scan was opened */
    uint64_t next_seq, next_bytes; /* where the next block has to continue the log */
    uint64_t next_offset;          /* the offset that the next block must have */
    /* The block that history_open has read. history_next returns it first, and clears `bytes`. */
    struct history_block first;
    bool has_first, is_empty; /* history_open has found a block, or none; also if it meets a gap */
    bool is_for_client;
};
/* Opens a cursor at the first block that ends at `seq` or later. Uses the name and the id of `log`.
 * The cursor fails with history_lost at a gap: a block that the store should have. Blocks that
 * were trimmed or archived are no gap: the cursor silently begins after them. To detect that, call
 * history_refresh afterwards, and compare `seq` with first_seq and log_state_local_seq. Close the
 * cursor also after an error. NOT_FOUND: the store does not have that log. */
replog_status history_open(struct history_cursor *c, struct store *store,
                           const struct log_state *log, uint64_t seq, replog_error *err);
/* Does the same for blocks that only go to a client (store_range.is_for_client). */
replog_status history_open_for_client(struct history_cursor *c, struct store *store,
                                      const struct log_state *log, uint64_t seq, replog_error *err);
/* Returns the next block. NOT_FOUND: no block is left, without an error text. */
replog_status history_next(struct history_cursor *c, struct history_block *block,
                           replog_error *err);
void history_close(struct history_cursor *c); /* ignores a closed cursor */

/* Successive blocks of a log, without their bytes. */
struct history_outline {
    uint64_t first_seq, last_seq;
    uint64_t last_us; /* the timestamp of the last block */
    struct log_mark before, after;
    bool is_one_block;
};

/* ---- Searches (history_search.c) */

/* The beginning of a block, or the end of a log. */
struct history_place {
    uint64_t seq;
    struct log_mark before;
};
enum history_measure {
    HISTORY_BY_SEQ,   /* the last seq of a block; in a named log, that of its last PUT or DELETE */
    HISTORY_BY_BYTES, /* the bytes of its log up to its end */
    HISTORY_BY_TIME,  /* its timestamp */
    HISTORY_BY_COUNT  /* the offset after its last record */
};
/* Finds the first block of a log whose measure is above `limit`. Searches only up to the end of the
 * log in `state`, and returns that end if no block is above the limit. A piece in the archive
 * counts as one block, and so does a gap or a damaged run. */
replog_status history_find(struct store *store, const struct log_state *state,
                           enum history_measure by, uint64_t limit, struct history_place *place,
                           replog_error *err);
/* Does the same, but may return an earlier block, up to one run before it, to read none. That is
 * never the log's first block, so trims that follow each other reach the exact place. */
replog_status history_find_near(struct store *store, const struct log_state *state,
                                enum history_measure by, uint64_t limit,
                                struct history_place *place, replog_error *err);
/* Moves *seq past the next block or piece in the archive. Fails at a gap. NOT_FOUND: no block is
 * left up to the end in `state`. */
replog_status history_pass(struct store *store, const struct log_state *state, uint64_t *seq,
                           replog_error *err);
/* Counts the PUT and DELETE records of a named log from `seq` on, up to the end in `state`. Within
 * a piece in the archive, that is an estimate. */
replog_status history_count_from(struct store *store, const struct log_state *state, uint64_t seq,
                                 uint64_t *n, replog_error *err);

#endif
