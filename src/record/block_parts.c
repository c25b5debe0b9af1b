#include "record/block_parts.h"

#include "base/check.h"
#include "base/error.h"
#include "record/producer.h"

/* ---- Writing */

static size_t cost_bytes(const struct part *part) {
    return part->records.size_bytes + PART_MAX_ROW_BYTES + part->log.size_bytes;
}

replog_status parts_check_room(const struct parts_builder *b, const struct part *part,
                               replog_error *err) {
    size_t size_bytes = b->block.payload_bytes + cost_bytes(part);
    unsigned max_parts = b->is_wide ? PART_MAX_PLAIN : REPLOG_MAX_PARTS;
    if (b->n >= max_parts)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "batch has more than %u parts, which are records with the same log and "
                         "the same time: split it",
                         max_parts);
    if (b->is_wide &&
        b->table.size_bytes + PART_PLAIN_ROW_BYTES + part->log.size_bytes > UINT16_MAX)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "batch has more than %u parts with such long names: split it", b->n);
    if (b->block.n_records + part->n_records > REPLOG_MAX_BATCH_RECORDS + 1)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "batch has more than %u records, with one for each further part: split it",
                         REPLOG_MAX_BATCH_RECORDS);
    if (size_bytes > REPLOG_MAX_BATCH_BYTES)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "batch is at least %zu bytes with its parts, limit %u: split it",
                         size_bytes, REPLOG_MAX_BATCH_BYTES);
    return REPLOG_OK;
}

void parts_add(struct parts_builder *b, const struct part *part) {
    if (b->n++ == 0 && !b->block.blob) block_begin(&b->block);
    block_add_bytes(&b->block, part->records, part->n_records,
                    part->flags | block_flags_of_row(part));
    b->block.payload_bytes += cost_bytes(part);
    part_encode(part, &b->table);
}

struct blob *parts_finish(struct parts_builder *b, const struct block_job *job, uint32_t *n_records,
                          uint16_t *flags) {
    uint8_t size[2];
    put_u16(size, (uint16_t)b->table.size_bytes);
    buffer_append(&b->table, size, sizeof size);
    b->block.failed |= b->table.failed;
    block_add_bytes(&b->block, (struct slice){b->table.data, b->table.size_bytes}, 0, BLOCK_PARTS);
    if (job) block_set_job(&b->block, job);
    block_set_log(&b->block, (struct slice){0});
    struct blob *block = block_finish(&b->block, n_records, flags);
    parts_builder_free(b);
    return block;
}

struct blob *parts_finish_produced(struct block_builder *records, struct slice log, uint64_t txn,
                                   uint32_t *n_records, uint16_t *flags) {
    static const uint8_t zeros[PRODUCER_BYTES];
    struct parts_builder b = {.block = *records};
    const struct part part = {
        .kind = txn ? PART_TXN_PRODUCED : PART_PRODUCED,
        .txn = txn,
        .flags = records->flags,
        .n_records = records->n_records,
        .records.size_bytes = records->failed ? 0 : records->blob->size_bytes - BLOCK_HEADER_BYTES,
        .log = log,
        .producer = zeros};
    *records = (struct block_builder){0};
    part_encode(&part, &b.table);
    b.block.flags |= block_flags_of_row(&part);
    return parts_finish(&b, NULL, n_records, flags);
}

void parts_builder_free(struct parts_builder *b) {
    block_builder_free(&b->block);
    buffer_free(&b->table);
    *b = (struct parts_builder){0};
}

/* ---- Reading */

bool parts_next(const uint8_t *bytes, const struct block_header *h, struct part_walk *at,
                struct part *part) {
    if ((h->flags & (BLOCK_LOG | BLOCK_CONTROL)) != BLOCK_LOG || at->records.index == h->n_records)
        return false;
    if (h->flags & BLOCK_PARTS) {
        if (at->records.index == 0) at->table = block_table_of(bytes, h);
        if (!part_decode(&at->table, part)) return false;
        part->flags |= h->flags & (BLOCK_PACKED | BLOCK_LARGE);
    } else {
        *part = (struct part){.flags = h->flags,
                              .n_records = h->n_records,
                              .records.size_bytes = h->length - BLOCK_HEADER_BYTES,
                              .log = block_log_name(bytes, h->length)};
    }
    part->records.data = bytes + BLOCK_HEADER_BYTES + at->records.offset;
    part->first_seq = h->first_seq + at->records.index;
    at->records.offset += part->records.size_bytes;
    at->records.index += part->n_records;
    return true;
}

bool part_next_record(const struct part *part, struct block_walk *at, replog_record *record) {
    if (at->index == part->n_records) return false;
    CHECK(!(part->flags & BLOCK_PACKED));
    at->offset += block_read_record(part->records.data + at->offset, record);
    record->seq = part->first_seq + at->index++;
    return true;
}

struct block_header part_header(const struct block_header *h, const struct part *part) {
    if (!(h->flags & BLOCK_PARTS)) return *h;
    size_t length = BLOCK_HEADER_BYTES + part->records.size_bytes + part->log.size_bytes + 1;
    return (struct block_header){.length = (uint32_t)length,
                                 .n_records = part->n_records,
                                 .flags = part->flags | BLOCK_LOG |
                                          (part_data_txn(part) ? BLOCK_TXN : 0),
                                 .session_seq = part_data_txn(part),
                                 .first_seq = part->first_seq,
                                 .term = h->term,
                                 .timestamp_us = h->timestamp_us,
                                 .prev_chain = h->hash};
}

void part_cut(const struct block_header *h, const struct part *part, struct buffer *out) {
    if (!(h->flags & BLOCK_PARTS)) {
        buffer_append(out, part->records.data - BLOCK_HEADER_BYTES, h->length);
        return;
    }
    struct block_header own = part_header(h, part);
    uint8_t *bytes = buffer_extend(out, own.length);
    if (!bytes) return;
    memcpy(bytes + BLOCK_HEADER_BYTES, part->records.data, part->records.size_bytes);
    memcpy(bytes + own.length - 1 - part->log.size_bytes, part->log.data, part->log.size_bytes);
    bytes[own.length - 1] = (uint8_t)part->log.size_bytes;
    (void)block_seal(bytes, &own);
}
