#include "server/kafka/records/time_search.h"

#include "kafka/batches/packed.h"

enum { STEP_BYTES = 1 << 20 };

/* Returns false if the block has no such record. */
static bool find_time(struct time_search *x, const struct partition *p,
                      const struct source_block *block) {
    uint64_t offset = block->offset, end = offset + block_data_count(&block->header);
    replog_record record;
    for (struct block_walk at = {0};
         offset < end && block_next(block->bytes, &block->header, &at, &record); offset++) {
        int64_t time_ms = kafka_time_of(&record, block->header.timestamp_us);
        if (offset < p->start_offset || time_ms < x->time_ms) continue;
        x->found_offset = offset;
        x->found_ms = time_ms;
        return true;
    }
    return false;
}

enum read_result time_search_step(struct time_search *x, struct request *r, struct partition *p,
                                  struct archive_wait *archive) {
    struct reader reader;
    struct source_block block;
    size_t until_bytes = r->c->work_bytes + STEP_BYTES;
    enum read_result result = reader_open(&reader, r, p, x->reads_committed, archive);
    x->offset = max_u64(x->offset, p->start_offset);
    if (x->seq && x->offset < x->end_offset && !read_source_lacks(&reader.source, x->seq))
        reader.seq = x->seq;
    else if (result == READ_OK)
        result = reader_seek_time(&reader, x->offset, x->time_ms, &x->end_offset);
    while (result == READ_OK && (result = reader_next(&reader, &block)) == READ_OK) {
        /* A slab begins before the offset. A step that ended there would never get further. */
        if (reader.source.kept.scan && block.offset < x->offset) continue;
        bool is_older = !block.is_aborted && (block.header.flags & BLOCK_PACKED) &&
                        kafka_latest_ms(block.bytes, &block.header) < x->time_ms;
        if (!is_older && !block.is_aborted &&
            ((result = reader_unpack(&reader, &block)) || find_time(x, p, &block)))
            break;
        x->offset = max_u64(x->offset, block.offset + block_data_count(&block.header));
        if (r->c->work_bytes >= until_bytes || x->offset >= x->end_offset) result = READ_AGAIN;
    }
    x->seq = reader.seq;
    if (result == READ_ENDS) x->found_offset = reader.source.log.end.records;
    reader_close(&reader);
    return result;
}
