/* packing.h: the bytes that a block with BLOCK_PACKED has in the place of its records.
 *
 *   offset size
 *     0     1  255, which is no record type
 *     1     1  enum packing_flag
 *     2     4  size of the batch
 *     6     4  size of the records in a plain block, with their COMMIT
 *    10     8  content: identifies the plain block for the repetition of an append. A batch from
 *              the Kafka port has PACKING_CHECKED instead, or 0 if version 0.7 has taken it
 *    18        one record batch in Kafka's format, usually compressed (kafka/batches/packed.h)
 *
 * Only the leader compresses, and checks the records. After that the block's hash protects them,
 * and all versions of a codec decode a valid frame alike. Version 0.7 has also accepted invalid
 * frames (kafka/batches/zstd_frames.h). These integers are little-endian. */
#ifndef RECORD_PACKING_H
#define RECORD_PACKING_H

#include "base/bytes.h"

enum { PACKING_MARK = 255, PACKING_HEAD_BYTES = 18, PACKING_LEAST_BATCH_BYTES = 61 };
enum { PACKING_CHECKED = 1 };

enum packing_flag {
    PACKING_UNTIMED = 1, /* a record has no event time */
    PACKING_PRIVATE = 2  /* Kafka's clients would misread the times in the batch */
};

struct packing {
    unsigned flags;
    uint32_t plain_bytes;
    uint64_t content;
    struct slice batch;
};

static inline struct packing packing_decode(const uint8_t *head) {
    return (struct packing){.flags = head[1],
                            .plain_bytes = get_u32(head + 6),
                            .content = get_u64(head + 10),
                            .batch = {head + PACKING_HEAD_BYTES, get_u32(head + 2)}};
}

static inline void packing_encode(const struct packing *p, uint8_t head[PACKING_HEAD_BYTES]) {
    head[0] = PACKING_MARK;
    head[1] = (uint8_t)p->flags;
    put_u32(head + 2, (uint32_t)p->batch.size_bytes);
    put_u32(head + 6, p->plain_bytes);
    put_u64(head + 10, p->content);
}

#endif
