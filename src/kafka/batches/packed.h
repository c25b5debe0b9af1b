/* packed.h: converts between plain blocks and packed ones (record/packing.h). Thread-safe.
 *
 * The batch in a packed block has the offset deltas 0, 1, 2 and so on, the true latest event time,
 * and a correct CRC. KAFKA_APPEND_TIME means that its records have the time of the block. */
#ifndef KAFKA_BATCHES_PACKED_H
#define KAFKA_BATCHES_PACKED_H

#include "kafka/batches/batch.h"

/* Returns the codec with which a log stores a batch that has arrived with the codec `sent`. */
enum kafka_codec kafka_codec_for(enum topic_compression compression, enum kafka_codec sent);
/* Begins *packed with the compressed records of `plain`, followed by its trailers. Returns false if
 * the block should stay plain: it has parts or TTLs, the codec is KAFKA_PLAIN, it would
 * hardly shrink, or memory is short. `content`: see record/packing.h. */
bool kafka_pack(const struct block_builder *plain, enum kafka_codec codec, uint64_t content,
                struct block_builder *packed);
/* Makes the records of a valid block readable. If it is packed, points *bytes to a plain copy in
 * *plain, and changes the flags and the length in *h. The copy has no header of its own. *plain is
 * NULL or an earlier copy, and the caller releases it. Sets *flaw to that of the batch. Returns
 * RESOURCE_EXHAUSTED, or DATA_LOSS with CAUSE_UNDECODABLE and the flaw KAFKA_AMBIGUOUS. All other
 * results are the same on every member. */
replog_status kafka_unpack_judging(const uint8_t **bytes, struct block_header *h,
                                   struct blob **plain, enum kafka_flaw *flaw, replog_error *err);
static inline replog_status kafka_unpack(const uint8_t **bytes, struct block_header *h,
                                         struct blob **plain, replog_error *err) {
    return kafka_unpack_judging(bytes, h, plain, &(enum kafka_flaw){0}, err);
}
/* Returns true if the batch of a block may have a flaw, because version 0.7 has taken it. */
bool kafka_is_unchecked(const uint8_t *bytes, const struct block_header *h);
/* Rewords the error of kafka_unpack for the block at `offset` of its log, and returns it. */
replog_status kafka_name_offsets(replog_status status, const struct block_header *h,
                                 uint64_t offset, replog_error *err);
/* Returns the greatest kafka_time_of in a stored block of a log. Does not decompress it. */
int64_t kafka_latest_ms(const uint8_t *bytes, const struct block_header *h);

#endif
