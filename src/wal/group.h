/* group.h: encoding of groups, and a scanner that reads them back. A group is the unit that one
 * member writes to its log at once: a header and some blocks. Unlike blocks, groups differ between
 * members.
 *
 * A group starts at a 4 KiB boundary in the data area of a segment:
 *
 *   offset size
 *     0     8  hash: XXH3-64 of bytes 8 .. 88
 *     8     4  magic "RLG1"
 *    12     2  format version, 1
 *    14     2  zero
 *    16     4  total length of the blocks in bytes
 *    20     4  number of blocks
 *    24     8  segment number
 *    32     8  offset of this group in the file; 0 if an open has dropped the group
 *    40     8  epoch
 *    48     8  incarnation of the directory
 *    56     8  durable mark: seq of the last block known to be durable when the group was
 *              written
 *    64     8  durable mark: its term
 *    72     8  durable mark: its chain value
 *    80     8  first seq of the blocks; in an empty group, the seq that comes next
 *    88        blocks, then zeros up to the next 4 KiB boundary
 *
 * A group is valid if
 *   - the hash is correct,
 *   - it contains the segment, offset and incarnation at which it was found (a recycled file is
 *     full of old groups with other values),
 *   - its epoch is not below that of the previous group,
 *   - its first seq continues the previous group,
 *   - each block is valid and continues the chain, and the blocks fill the length exactly.
 * In a log that is written through the page cache, the last group may grow until it is synced: its
 * header is written again with the new length and number of blocks, after the new blocks.
 *
 * A group without blocks only carries a durable mark. recovery.c uses marks to distinguish damage
 * from a torn write. */
#ifndef WAL_GROUP_H
#define WAL_GROUP_H

#include "record/block.h"
#include "disk/disk.h"
#include "record/types.h"
#include "wal/write_cache.h"

enum {
    WAL_PAGE_BYTES = 4096,
    GROUP_HEADER_BYTES = 88,
    GROUP_TARGET_BYTES = 4 << 20,    /* limit of a group; a single piece may be larger */
    GROUP_MAX_PIECE_BYTES = 64 << 20 /* limit of a piece, the unit of wal_append */
};

struct group_header {
    uint32_t length, n_blocks;
    uint64_t segment, offset, epoch, incarnation;
    struct wal_pos mark;
    uint64_t first_seq;
};

static inline uint64_t page_align(uint64_t offset) {
    return (offset + WAL_PAGE_BYTES - 1) / WAL_PAGE_BYTES * WAL_PAGE_BYTES;
}
/* Returns the size of a group in the file, including header and padding. */
static inline uint64_t group_padded_bytes(uint64_t length) {
    return page_align(GROUP_HEADER_BYTES + length);
}

void group_encode(const struct group_header *header, uint8_t out[GROUP_HEADER_BYTES]);
/* Returns false if magic, version or hash are wrong. */
bool group_decode(const uint8_t in[GROUP_HEADER_BYTES], struct group_header *header);

/* Reads the groups of one segment file from front to back. Borrows `disk`, `file` and `cache`. */
struct scan {
    const struct disk *disk;
    struct disk_file *file;
    struct write_cache *cache;     /* NULL: everything is read from the file */
    struct wal_path path;          /* for error messages */
    uint64_t segment, incarnation; /* values that each valid group contains */
    uint64_t epoch;                /* epoch of the last group; groups with a lower one are not
                                      valid */
    uint64_t limit;                /* offset at which the scan ends */
    uint64_t offset;               /* offset of the next group; within a group, of the next block */
    struct wal_pos pos;            /* end of the last block that was read */
    bool grows;                    /* the last group may grow while it is read */
    bool chain_known;              /* false: `pos` is unknown, so any next block is accepted */
    struct group_header group;     /* the current group */
    uint64_t group_offset;
    uint32_t blocks_left;
    uint8_t *window; /* bytes window_offset .. + window_bytes of the file */
    size_t window_capacity, window_bytes;
    uint64_t window_offset;
    bool may_end_early; /* the caller may not need the bytes up to `limit` */
    /* A read up to here has failed, so no read before it takes more than it needs. */
    uint64_t bad_end;
    /* Not NULL: pages that the disk cannot read are read as zeros, and the first error is stored
     * here. */
    replog_error *unreadable;
    bool has_read_error; /* a function has returned an error of the disk */
};

/* Continues at the group at `offset` and drops the window. Does not change `pos`, `segment` or
 * `incarnation`. */
void scan_seek(struct scan *scan, uint64_t offset);
void scan_free(struct scan *scan);
/* Returns n bytes of the file, which are valid until the next call. Returns NOT_FOUND, without an
 * error text, if they extend beyond the limit or the end of the file. Other errors:
 * RESOURCE_EXHAUSTED, and those of the disk. */
replog_status scan_bytes(struct scan *scan, uint64_t offset, size_t n, const uint8_t **bytes,
                         replog_error *err);
/* Enters the next group. Returns NOT_FOUND, without an error text, at the limit, and DATA_LOSS if
 * there is no valid group header (names file, offset and seq). */
replog_status scan_group(struct scan *scan, replog_error *err);
/* Returns true if the current group has more blocks than when its header was read. The scan then
 * continues with these. */
bool scan_has_grown(struct scan *scan);
/* Returns the next block of the current group; *bytes is valid until the next call. Returns
 * NOT_FOUND, without an error text, after the last one: `offset` is then that of the next group.
 * Returns DATA_LOSS if the block is not valid (names file, offset and seq). */
replog_status scan_block(struct scan *scan, struct block_header *header, const uint8_t **bytes,
                         replog_error *err);
/* Returns the next block of the segment, and enters groups as needed. Returns NOT_FOUND at the
 * limit. */
replog_status scan_next(struct scan *scan, struct block_header *header, const uint8_t **bytes,
                        replog_error *err);

/* Returns true if the group belongs at `offset` of this segment, and is of no earlier epoch. */
bool scan_owns(const struct scan *scan, const struct group_header *group, uint64_t offset);
/* Searches for a valid group header, page by page from *offset on. Stores its place in *offset and
 * its content in *group. Does not move the scan. Returns NOT_FOUND, without an error text, at the
 * limit. */
replog_status scan_find_header(struct scan *scan, uint64_t *offset, struct group_header *group,
                               replog_error *err);
/* Moves forward to the last group that begins at or below `seq`. Reads only headers of groups, and
 * passes over damaged and unreadable pages. Sets `group`, but does not enter it. Does not move if
 * there is no such group. `pos` is unknown afterwards. */
replog_status scan_find_group(struct scan *scan, uint64_t seq, replog_error *err);
/* Moves forward to the end of `pos`: either inside a group, which the scan then has entered, or to
 * the next group. Damage to older blocks has no effect, because the chain value identifies the
 * place. Returns DATA_LOSS if the place is damaged; call scan_seek before you continue. */
replog_status scan_continue(struct scan *scan, const struct wal_pos *pos, replog_error *err);

#endif
