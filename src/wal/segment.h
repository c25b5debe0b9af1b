/* segment.h: the fixed parts of a segment file: header page, seal and sparse index.
 *
 * A segment holds a range of the log. Its file is named after its number, `%016x.seg`:
 *
 *     0      header page (4 KiB), durable before the file gets its name
 *     4 KiB  seal (28 KiB), written and synced when the segment is full, before the next one begins
 *    32 KiB  groups (group.h)
 *
 * Header page
 *   offset size
 *     0     8  hash: XXH3-64 of bytes 8 .. 4096
 *     8     4  magic "RLS1"
 *    12     2  format version, 1
 *    14     2  zero
 *    16     8  cluster id, 0: the segment was created before the bootstrap
 *    24     8  incarnation of the directory
 *    32     8  epoch in which the segment was created
 *    40     8  segment number
 *    48     8  first seq
 *    56     8  term of the previous block, 0: none
 *    64     8  chain value of the previous block
 *    72     8  timestamp of the first block, microseconds since 1970
 *    80        zeros
 *
 * Seal. A summary of the groups, from which it can be rebuilt. It is at a fixed offset, so that
 * readers find it without a search.
 *   offset size
 *     0     8  hash: XXH3-64 of bytes 8 .. 28672
 *     8     4  magic "RLF1"
 *    12     2  format version, 1
 *    14     2  flags. 1: the term runs do not fit or were trimmed; read the groups instead
 *    16     8  segment number
 *    24     8  hash of the header page. It invalidates the seal that a recycled file had before
 *    32     8  data end: the offset after the last block
 *    40     8  last seq
 *    48     8  last term
 *    56     8  last chain value
 *    64     8  timestamp of the last block
 *    72     4  number of index entries
 *    76     4  number of term runs
 *    80     8  stride: minimum distance in bytes between the groups of two index entries
 *    88        index entries. Each: first seq of a group (4), offset of the group in the file (4)
 *              term runs. Each: term (8), first seq of the run (4)
 *              zeros
 * 28632    40  struct segment_mix, if a block has BLOCK_LOG; else zeros
 * First seqs in entries and runs are relative to the first seq of the segment.
 *
 * A seal is valid if its hash is correct, if it contains the number of this segment and the hash of
 * its header page, if all entries are within their bounds, and if terms and seqs rise. */
#ifndef WAL_SEGMENT_H
#define WAL_SEGMENT_H

#include "wal/group.h"
#include "base/term_runs.h"

enum {
    SEGMENT_SEAL_OFFSET = WAL_PAGE_BYTES,
    SEGMENT_SEAL_BYTES = 28672,
    SEGMENT_DATA_OFFSET = SEGMENT_SEAL_OFFSET + SEGMENT_SEAL_BYTES,
    SEGMENT_MAX_ENTRIES = 1024,
    SEGMENT_MAX_RUNS = 1696,
    SEGMENT_FIRST_STRIDE_BYTES = 16 << 10
};

struct segment_header {
    uint64_t cluster_id, incarnation, epoch, number;
    uint64_t first_seq;
    struct wal_pos prev; /* end of the previous block; its seq is first_seq - 1 */
    uint64_t first_us;
    uint64_t hash; /* of the header page; set by encode and decode */
};

/* A group: its first seq minus that of the segment, and its offset in the file. */
struct index_entry {
    uint32_t seq_delta, offset;
};
/* The offsets of some groups, at least stride_bytes apart. They shorten the search for a seq. */
struct segment_index {
    uint64_t stride_bytes;
    uint32_t n;
    struct index_entry entries[SEGMENT_MAX_ENTRIES];
};
/* Empties the index. */
void index_reset(struct segment_index *index);
/* Adds a group that has blocks. Call it for each group, in order: it ignores groups that are too
 * close to the previous entry. */
void index_add(struct segment_index *index, uint64_t seq_delta, uint64_t offset);
/* Returns the offset of the last group in the index that begins at or below seq_delta. */
uint64_t index_find(const struct segment_index *index, uint64_t seq_delta);

enum { SEGMENT_OWN_SEQS = 32 };

/* The blocks of a segment by their logs. Only valid if segment_is_mixed. */
struct segment_mix {
    uint64_t own_bytes;     /* of the blocks of the default log */
    uint64_t named_bytes;   /* of those with BLOCK_LOG, except for CARRY */
    uint64_t carried_bytes; /* of CARRY */
    uint64_t data_seq;      /* the last PUT or DELETE of the default log; 0: it has none here */
    uint64_t own_blocks;    /* the number of its blocks */
    /* Not in the seal. */
    uint64_t n_seqs;                     /* of the blocks that were added */
    uint64_t own_seqs[SEGMENT_OWN_SEQS]; /* where the first blocks of the default log begin */
};
static inline bool segment_is_mixed(const struct segment_mix *mix) {
    return mix->named_bytes || mix->carried_bytes;
}
static inline void segment_mix_add(struct segment_mix *mix, const struct block_header *h,
                                   const uint8_t *bytes) {
    mix->n_seqs += h->n_records;
    if (h->flags & BLOCK_LOG) {
        *(block_first_op(bytes) == REPLOG_OP_CARRY ? &mix->carried_bytes : &mix->named_bytes) +=
            h->length;
        return;
    }
    mix->own_bytes += h->length;
    if (mix->own_blocks < SEGMENT_OWN_SEQS) mix->own_seqs[mix->own_blocks] = h->first_seq;
    mix->own_blocks++;
    if (block_data_seq(h)) mix->data_seq = block_data_seq(h);
}

struct segment_seal {
    struct segment_mix mix;
    uint64_t data_end;
    struct wal_pos last;
    uint64_t last_us;
    bool runs_incomplete;
    uint32_t n_runs;
};

void segment_header_encode(struct segment_header *header, uint8_t page[WAL_PAGE_BYTES]);
/* Returns false if the page is not valid. */
bool segment_header_decode(const uint8_t page[WAL_PAGE_BYTES], struct segment_header *header);

/* Writes the seal into `slot`, including the term runs that overlap the segment. */
void segment_seal_encode(const struct segment_header *header, const struct segment_seal *seal,
                         const struct segment_index *index, const struct term_runs *runs,
                         uint8_t slot[SEGMENT_SEAL_BYTES]);
/* Returns false if `slot` is not a valid seal of the segment with that header. `index` and `runs`
 * may be NULL; `runs` has space for SEGMENT_MAX_RUNS. */
bool segment_seal_decode(const uint8_t slot[SEGMENT_SEAL_BYTES],
                         const struct segment_header *header, struct segment_seal *seal,
                         struct segment_index *index, struct term_run *runs);
/* Reads the seal of a segment without its header page. Checks only its own hash and its number.
 * That excludes the old seal of a recycled file, which has a lower number. */
bool segment_seal_peek(const uint8_t slot[SEGMENT_SEAL_BYTES], uint64_t number,
                       struct segment_seal *seal);

#endif
