/* compaction.h: the records of a compacted log that outlast their blocks.
 *
 * Before the leader trims such a log, it appends KEEP records (log_record.h) with the last record
 * of each key. Later the leader passes over the kept records, and removes the records whose key was
 * written again, and old DELETEs. The last record of a log always stays, so that a reader arrives
 * at the end. Aborted records are never kept, and replace none. Nor are records before the start
 * offset kept.
 *
 * Only a *cleanable* record replaces an earlier one: a record that is older than the log's
 * TOPIC_MIN_LAG_MS. So a read up to any younger offset has every key that existed there.
 * cleanable_seq is the last such seq, or UINT64_MAX without that setting.
 *
 * The key-value view has the newest record of each key. For a log with no_kv, the leader has
 * tables in memory instead (newest_keys.h).
 *
 *   'i' ID OFFSET         the entry that ends there (struct kept_entry), with the seq of its KEEP
 *   'i' ID 2^64-1         no value. Its seq is that of the last record with EXTRA_EMPTY_KEY.
 *                         With no_kv, the value is the clean offset (struct compaction_lap)
 *   'i' ID 2^64-1 OFFSET  first_offset and latest_ms of that entry, if it is a slab
 *
 * Entries never overlap. An entry is valid only if it begins below the log's first block: the TRIM
 * may not have followed its KEEP. The next trim removes such entries. Thread-safe. */
#ifndef STATE_COMPACTION_COMPACTION_H
#define STATE_COMPACTION_COMPACTION_H

#include "state/tables/ages.h"
#include "state/entries/history.h"
#include "state/compaction/kept_slab.h"
#include "state/compaction/key_offsets.h"
#include "state/compaction/lookahead.h"
#include "state/entries/store_batch.h"

enum { COMPACTION_KEPT = 'i' };

/* Adds the effect of the KEEP at `seq`. */
void compaction_apply(struct store_batch *b, uint64_t seq, const struct log_record *keep);
/* Adds the records of the IMPORT at `seq`, and their keys if the log has a view. */
void compaction_import(struct store_batch *b, const struct log_state *log, uint64_t seq,
                       struct slice kept);
/* Notes the records of a new block that have an empty key. The key-value view lacks that key. */
void compaction_note(struct store_batch *b, uint64_t log_id, const struct block_header *h,
                     const uint8_t *bytes);
/* Deletes all kept records of a log. */
void compaction_forget(struct store_batch *b, uint64_t log_id);

/* ---- Reading. The functions wait for the disk, and have the errors of history.h. */

/* Begins to read at the first entry that ends at `offset` or later. */
replog_status compaction_open(struct store *store, uint64_t log_id, uint64_t offset,
                              struct store_scan **scan, replog_error *err);
/* Returns the next entry. NOT_FOUND: no entry is left that begins below end_offset. */
replog_status compaction_next(struct store *store, struct store_scan *scan, uint64_t end_offset,
                              struct kept_entry *entry, replog_error *err);
/* Moves *offset past slabs whose records are all earlier than time_ms, without reading them. May
 * stop early. */
replog_status compaction_skip_earlier(struct store *store, const struct log_state *log,
                                      int64_t time_ms, uint64_t *offset, replog_error *err);
/* Lists the kept records from *offset on, for an IMPORT, and moves *offset past them. Only the
 * first record may exceed max_bytes. With marks_replaced, which looks up each key, a PUT that
 * compaction may remove has the seq 0. A log without a view has no such marks. */
replog_status compaction_export(struct store *store, const struct log_state *log, uint64_t *offset,
                                size_t max_bytes, bool marks_replaced, struct buffer *kept,
                                replog_error *err);

/* ---- Trims and passes. They replace entries, so the store must have applied every earlier KEEP
 * and TRIM. kept_entries_cut divides their results. */

static inline uint64_t compaction_cleanable_seq(const struct log_state *log,
                                                const struct ages *ages, uint64_t now_ms) {
    uint64_t lag_ms = log_state_min_lag_ms(log);
    if (!log_state_compacts(log)) return 0;
    return lag_ms ? ages_find(ages, lag_ms, now_ms) : UINT64_MAX;
}

/* The bytes that a worker may still read, after decompression, and add to KEEP records. One block
 * and one slab may exceed them. */
struct compaction_budget {
    uint64_t read_bytes, kept_bytes;
    uint64_t slab_bytes; /* of a full slab, as in kept_list_bytes; 0: write single records */
    uint64_t lap_bytes;  /* the limit for the table of a lap */
    struct lookaheads *lookaheads;
};
/* The sums of the records that a trim or a pass has examined, before compression. */
struct compaction_tally {
    uint64_t stayed_bytes, removed_bytes;
    bool has_deletes; /* a DELETE has stayed */
};
/* Sets each by_seq to the seq of a record that replaces this one: the next record of its key in the
 * list, or else the one in the view. 0: no record does. A record without a key replaces itself. A
 * DELETE that is followed by another DELETE may count as last, which does no harm. Keys that `only`
 * lacks are not looked up, unless it is NULL. */
replog_status compaction_find_replacements(struct store *store, const struct log_state *log,
                                           const struct key_offsets *only, struct kept_list *list,
                                           replog_error *err);
/* Appends the key of such a record to the list of an EXPIRE, if the view has that record. */
void compaction_list_key(const struct log_state *log, const struct kept_list *list, size_t i,
                         struct buffer *keys);
/* Fills `kept` with the records before *place that must outlast a trim of `log` to *place, and
 * `keys` for the records before its start offset. If the budget ends earlier, moves *place back to
 * the first block that was not examined. */
replog_status compaction_keep(struct store *store, const struct log_state *log,
                              uint64_t cleanable_seq, struct history_place *place,
                              struct compaction_budget *budget, struct compaction_tally *tally,
                              struct buffer *kept, struct buffer *keys, replog_error *err);
/* Fills `kept` for a trim to end_offset whose records are lost. */
replog_status compaction_keep_none(struct store *store, const struct log_state *log,
                                   uint64_t end_offset, struct compaction_budget *budget,
                                   struct buffer *kept, replog_error *err);

/* Without a view, a pass consists of laps. No two kept records below the log's *clean offset* have
 * the same key. A lap reads the keys from there on into its table, until that is full. It then
 * visits all records up to that place, which becomes the clean offset. The store has that offset,
 * so a new leader continues after the last lap. */
struct compaction_lap {
    enum { LAP_BEGINS, LAP_READS, LAP_VISITS } phase;
    bool is_full;                      /* another lap follows */
    uint64_t first_offset, end_offset; /* of the records in `keys` */
    uint64_t read_bytes;               /* of these records */
    struct newest_keys keys;
};

/* One pass over the kept records of a log. end_offset is the offset of the log's first block when
 * the pass began. The pass goes in the order of the offsets, so it reaches a DELETE only after it
 * has removed the earlier PUTs of that key. It merges neighbouring entries that fit into one slab.
 *
 * The key-value view knows only the newest record of a key. If that is not cleanable, the key
 * waits, and the pass notes its last cleanable record. A sweep then removes the earlier ones. When
 * too many keys wait, the pass goes on only for these, and then begins another lap for the rest.
 *
 * Without a minimum lag no key waits. If few records are new since the last pass, `waiting` has
 * their keys instead, and the pass looks up only these. */
struct compaction_pass {
    uint64_t offset, end_offset;
    uint64_t cleanable_seq;
    uint64_t young_offsets; /* at the end, which the pass leaves out as not cleanable */
    struct key_offsets waiting;
    uint64_t max_waiting_bytes;
    uint64_t lap_offset; /* at which the next lap begins; 0: `waiting` has room */
    uint64_t old_seq; /* a DELETE is removed if a pass has kept it again in a KEEP up to this seq */
    uint64_t sweep_offset, sweep_end; /* the range for the sweep; an end of 0: none is needed */
    /* Only the records from new_offset on can replace a kept one; 0: unknown. The first step reads
     * up to max_new_bytes of them. */
    uint64_t new_offset, max_new_bytes;
    bool is_sweeping, has_new_keys;
    bool has_omitted; /* set by the owner: the changes of a step were not applied */
    struct compaction_tally tally;
    struct compaction_lap lap;
    uint64_t clean_offset; /* the last KEEP of this step must have it in mark.records; 0: none */
    /* While laps follow each other, trims of the log get their budget divided by this. They then
     * add at most half of the records that a lap takes. 0: the pass is in its first lap. */
    uint64_t trim_divisor;
};
/* Returns true if a pass has memory, which it never has at its end. */
static inline bool compaction_has_tables(const struct compaction_pass *pass) {
    return pass->waiting.size_bytes || pass->lap.keys.slots;
}
void compaction_free_tables(struct compaction_pass *pass);
/* Continues a pass within the budget, and appends its changes to `kept`. */
replog_status compaction_continue(struct store *store, const struct log_state *log,
                                  struct compaction_pass *pass, struct compaction_budget *budget,
                                  struct buffer *kept, replog_error *err);

#endif
