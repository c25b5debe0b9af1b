/* block_parts.h: builds a block from parts (part.h), and takes it apart again.
 *
 * An election can separate two blocks, so a batch over several logs is one block in the WAL. The
 * store gets an ordinary block for each part that enters a log. Readers never see parts. */
#ifndef RECORD_BLOCK_PARTS_H
#define RECORD_BLOCK_PARTS_H

#include "record/block.h"

/* ---- Writing */

/* Begins as zeros. */
struct parts_builder {
    struct block_builder block;
    struct buffer table;
    unsigned n;
    bool is_wide; /* its limit is PART_MAX_PLAIN */
};
/* Returns INVALID_ARGUMENT if the block has no room for the part. */
replog_status parts_check_room(const struct parts_builder *b, const struct part *part,
                               replog_error *err);
/* Copies a part for which there is room. */
void parts_add(struct parts_builder *b, const struct part *part);
/* Completes a block with at least one part, like block_finish. `job` may be NULL. */
struct blob *parts_finish(struct parts_builder *b, const struct block_job *job, uint32_t *n_records,
                          uint16_t *flags);
/* Completes a block whose one part has the records of `records` and a producer of zeros, like
 * block_finish. txn 0: it belongs to no transaction. */
struct blob *parts_finish_produced(struct block_builder *records, struct slice log, uint64_t txn,
                                   uint32_t *n_records, uint16_t *flags);
void parts_builder_free(struct parts_builder *b);

/* ---- Reading a valid block, sealed or not */

struct part_walk {
    struct cursor table;
    struct block_walk records;
};
/* Returns the next part, or false after the last one. *at must be zero at the first call. An
 * ordinary block with records of a named log is one part, whose `records` include its trailers.
 * Other blocks have none. */
bool parts_next(const uint8_t *bytes, const struct block_header *h, struct part_walk *at,
                struct part *part);
/* Returns the next record of a part, like block_next, but without its term. */
bool part_next_record(const struct part *part, struct block_walk *at, replog_record *record);
/* Returns the header that a part of the block `h` has in the store, except for its hash. */
struct block_header part_header(const struct block_header *h, const struct part *part);
/* Appends the block that a part is in the store. */
void part_cut(const struct block_header *h, const struct part *part, struct buffer *out);

#endif
