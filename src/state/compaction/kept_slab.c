#include "state/compaction/kept_slab.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "kafka/codec.h"
#include "kafka/batches/packed.h"
#include "kafka/batches/records.h"

enum { LEAST_COMPRESSED_BYTES = 256 }; /* a smaller batch stays plain */

void kept_list_add(struct kept_list *list, struct kept_item item, struct slice bytes) {
    item.at = list->bytes.size_bytes;
    item.size_bytes = bytes.size_bytes;
    buffer_append(&list->bytes, bytes.data, bytes.size_bytes);
    list->bytes.failed |= !ARRAY_GROW(list->items, list->n, list->capacity);
    if (!list->bytes.failed) list->items[list->n++] = item;
}

void kept_list_clear(struct kept_list *list) {
    list->n = 0;
    buffer_clear(&list->bytes);
}

void kept_list_free(struct kept_list *list) {
    free(list->items);
    buffer_free(&list->bytes);
    *list = (struct kept_list){0};
}

bool kept_slab_next_batch(struct slice *batches, struct kept_batch *batch) {
    const uint8_t *h = batches->data;
    if (batches->size_bytes < KAFKA_BATCH_HEADER_BYTES) return false;
    uint64_t size_bytes = (uint64_t)(kafka_get(h + KAFKA_AT_LENGTH, 4) + KAFKA_AT_LEADER_EPOCH);
    if (size_bytes < KAFKA_BATCH_HEADER_BYTES || size_bytes > batches->size_bytes) return false;
    uint64_t offset = (uint64_t)kafka_get(h, 8);
    *batch = (struct kept_batch){{h, size_bytes},
                                 offset,
                                 offset + (uint32_t)kafka_get(h + KAFKA_AT_LAST_DELTA, 4),
                                 kafka_get(h + KAFKA_AT_LATEST_TIME, 8)};
    *batches = (struct slice){h + size_bytes, batches->size_bytes - size_bytes};
    return true;
}

/* ---- Encoding */

static void put_number(struct buffer *rows, uint64_t number) {
    for (; number > 0x7f; number >>= 7) buffer_u8(rows, (uint8_t)(number | 0x80));
    buffer_u8(rows, (uint8_t)number);
}

static void put_batch(struct slice batch, enum kafka_codec codec, struct buffer *out) {
    size_t begin = out->size_bytes;
    if (codec != KAFKA_PLAIN && codec <= KAFKA_ZSTD && batch.size_bytes >= LEAST_COMPRESSED_BYTES) {
        kafka_batch_compress(batch, codec, out);
        if (out->size_bytes - begin < batch.size_bytes) return;
        out->size_bytes = begin;
    }
    buffer_append(out, batch.data, batch.size_bytes);
}

static uint8_t codec_of(const struct kept_item *k, enum topic_compression compression) {
    return (uint8_t)kafka_codec_for(compression, k->codec);
}

void kept_slab_encode(const struct kept_list *list, uint64_t first_offset, uint64_t last_offset,
                      enum topic_compression compression, struct buffer *out) {
    struct kept_entry slab = {first_offset, last_offset, .latest_ms = INT64_MIN};
    struct kafka_batches plain = {0};
    struct buffer rows = {0}, batches = {0};
    for (size_t i = 0; i < list->n; i++) {
        const struct kept_item *k = &list->items[i];
        replog_record r;
        (void)block_read_record(list->bytes.data + k->at, &r);
        bool has_other_codec = i && codec_of(k, compression) != codec_of(k - 1, compression);
        if (has_other_codec) kafka_batches_finish(&plain);
        if (i == 0 || has_other_codec) slab.codec = i ? KAFKA_PLAIN : codec_of(k, compression);
        (void)kafka_batches_add(&plain, &r, k->offset, k->time_us, SIZE_MAX);
        put_number(&rows, k->seq ^ (i ? k[-1].seq : 0));
        const struct extras e = block_extras_of(&r);
        put_number(&rows, e.flags & EXTRA_TTL     ? e.ttl_ms + 1
                          : r.op == REPLOG_OP_PUT ? 0
                                                  : k->noted_seq);
    }
    kafka_batches_finish(&plain);
    struct slice rest = {plain.bytes.data, plain.bytes.size_bytes};
    const struct kept_item *first = list->items; /* of the batch */
    for (struct kept_batch batch; kept_slab_next_batch(&rest, &batch);) {
        while (first->offset < batch.first_offset) first++;
        if (batch.latest_ms > slab.latest_ms) slab.latest_ms = batch.latest_ms;
        put_batch(batch.bytes, codec_of(first, compression), &batches);
    }
    slab.rows = (struct slice){rows.data, rows.size_bytes};
    slab.batches = (struct slice){batches.data, batches.size_bytes};
    kept_entry_encode_slab(&slab, out);
    out->failed |= plain.bytes.failed || rows.failed || batches.failed;
    buffer_free(&plain.bytes);
    buffer_free(&rows);
    buffer_free(&batches);
}

/* ---- Decoding */

static uint64_t take_number(struct cursor *rows) {
    uint64_t number = 0;
    for (unsigned shift = 0; shift < 64; shift += 7) {
        uint8_t byte = cursor_u8(rows);
        number |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) return number;
    }
    rows->failed = true;
    return 0;
}

struct decoder {
    const struct kept_entry *slab;
    struct cursor rows;
    uint64_t seq, next_offset;
    struct block_builder block; /* encodes the records, and bounds their size */
};

static enum kafka_error add_record(struct decoder *d, const struct kept_batch *batch,
                                   struct kafka_records *records, struct kept_list *list) {
    struct kafka_record r;
    enum kafka_error error = kafka_records_next(records, &r);
    if (error) return error;
    d->seq ^= take_number(&d->rows);
    uint64_t number = take_number(&d->rows);
    struct kept_item item = {batch->first_offset + (uint64_t)r.delta, d->seq,
                             .codec = (uint8_t)kafka_batch_codec(batch->bytes)};
    if (item.codec == KAFKA_PLAIN) item.codec = d->slab->codec;
    if (item.offset < d->next_offset || item.offset > d->slab->last_offset)
        return KAFKA_INVALID_RECORD;
    d->next_offset = item.offset + 1;
    if (!(r.extras.flags & EXTRA_TIME)) item.time_us = (uint64_t)batch->latest_ms * 1000;
    if (r.op == REPLOG_OP_DELETE && !item.seq) item.noted_seq = number ? number : d->slab->keep_seq;
    if (r.op == REPLOG_OP_PUT && number) {
        r.extras.flags |= EXTRA_TTL;
        r.extras.ttl_ms = number - 1;
    }
    size_t at = d->block.blob->size_bytes;
    if (block_add_with(&d->block, r.op, r.key, r.value, &r.extras, &records->why))
        return kafka_records_error(records);
    kept_list_add(list, item,
                  (struct slice){d->block.blob->data + at, d->block.blob->size_bytes - at});
    return KAFKA_OK;
}

static enum kafka_error add_slab(struct kept_list *list, const struct kept_entry *slab) {
    struct decoder d = {slab,
                        {.data = slab->rows.data, .size_bytes = slab->rows.size_bytes},
                        .next_offset = slab->first_offset};
    struct slice rest = slab->batches;
    block_begin_sized(&d.block, rest.size_bytes, NULL);
    d.block.may_be_large = true;
    enum kafka_error error = d.block.failed ? KAFKA_STORAGE_ERROR : KAFKA_OK;
    for (struct kept_batch batch; !error && kept_slab_next_batch(&rest, &batch);) {
        struct kafka_records records = {
            .is_stored = true, .is_checked = true, .may_be_large = true};
        error = kafka_records_open(&records, batch.bytes);
        while (!error && records.n_left) error = add_record(&d, &batch, &records, list);
        kafka_records_close(&records);
    }
    block_builder_free(&d.block);
    bool is_whole = !rest.size_bytes && !d.rows.failed && d.rows.offset == d.rows.size_bytes;
    return error || is_whole ? error : KAFKA_INVALID_RECORD;
}

replog_status kept_list_add_entry(struct kept_list *list, const struct kept_entry *e,
                                  replog_error *err) {
    const struct kept_record *r = &e->single;
    enum kafka_error error = e->is_slab ? add_slab(list, e) : KAFKA_OK;
    if (!e->is_slab)
        kept_list_add(list,
                      (struct kept_item){r->offset, r->seq, r->time_us,
                                         .noted_seq = r->seq ? 0 : e->keep_seq, .codec = r->codec},
                      r->bytes);
    if (list->bytes.failed || error == KAFKA_STORAGE_ERROR) return kept_no_memory(err);
    if (!error) return REPLOG_OK;
    return error_set(err, REPLOG_DATA_LOSS,
                     "the store has malformed kept records at offset %" PRIu64, e->first_offset);
}

replog_status kept_list_add_block(struct kept_list *list, const uint8_t *bytes,
                                  struct block_header h, uint64_t offset, replog_error *err) {
    struct kept_item item = {offset, h.first_seq, h.timestamp_us, .codec = KAFKA_PLAIN};
    struct blob *plain = NULL;
    if (h.flags & BLOCK_PACKED) item.codec = (uint8_t)kafka_batch_codec(block_packing(bytes).batch);
    replog_status status =
        kafka_name_offsets(kafka_unpack(&bytes, &h, &plain, err), &h, offset, err);
    bytes += BLOCK_HEADER_BYTES;
    for (; !status && item.offset < offset + block_data_count(&h); item.offset++, item.seq++) {
        const struct slice record = {bytes, block_read_record(bytes, &(replog_record){0})};
        kept_list_add(list, item, record);
        bytes += record.size_bytes;
    }
    blob_unref(plain);
    return list->bytes.failed ? kept_no_memory(err) : status;
}

replog_status kept_no_memory(replog_error *err) {
    return error_no_memory(err, "the records of a compacted log");
}
