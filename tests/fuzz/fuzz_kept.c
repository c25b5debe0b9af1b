/* Builds a slab of kept records, which must decode to the same records. The rest of the input then
 * changes its bytes. A slab that still decodes must survive another encoding. */
#include "fuzz.h"
#include "kafka/batches/batch.h"
#include "state/compaction/compaction.h"

static void draw_record(struct fuzz *f, struct kept_item item, struct kept_list *list) {
    static const uint8_t zeros[256];
    uint8_t kind = fuzz_u8(f);
    struct extras e = {.flags = kind % (2u * EXTRA_NULL_VALUE)};
    struct buffer headers = {0};
    struct block_builder b;
    const struct slice key = fuzz_bytes(f, fuzz_u8(f) % 4), value = {zeros, fuzz_u8(f)};
    if (e.flags & EXTRA_TIME) e.time_ms = kind & 32 ? (int64_t)fuzz_u64(f) : fuzz_u8(f);
    if (e.flags & EXTRA_TTL) e.ttl_ms = fuzz_u8(f);
    if (e.flags & EXTRA_HEADERS)
        CHECK(!extras_add_header(&headers, 0,
                                 &(struct record_header){slice_of_text("h"), value, false}, NULL));
    e.headers = (struct slice){headers.data, headers.size_bytes};
    item.time_us = 300 * (uint64_t)fuzz_u8(f);
    item.seq = kind & 128 ? fuzz_u64(f) : fuzz_u8(f);
    item.noted_seq = (kind & 64) && !item.seq ? 1 + item.offset : 0;
    block_begin(&b);
    if (!block_add_with(&b, kind & 64 ? REPLOG_OP_DELETE : REPLOG_OP_PUT, key, value, &e, NULL))
        kept_list_add(list, item,
                      (struct slice){b.blob->data + BLOCK_HEADER_BYTES,
                                     b.blob->size_bytes - BLOCK_HEADER_BYTES});
    block_builder_free(&b);
    buffer_free(&headers);
}

static bool decode(const struct buffer *kept, struct kept_list *list) {
    uint8_t *exact = fuzz_exact(kept->data, kept->size_bytes);
    struct slice rest = {exact, kept->size_bytes}, stored;
    struct kept_entry entry;
    uint64_t offset;
    bool is_valid = kept_record_next(&rest, &offset, &stored) &&
                    kept_entry_decode(offset, stored, &entry) && entry.is_slab &&
                    kept_list_add_entry(list, &entry, NULL) == REPLOG_OK;
    free(exact);
    return is_valid;
}

static void encode(const struct kept_list *list, struct buffer *kept) {
    struct kept_list copy = {0};
    buffer_clear(kept);
    kept_slab_encode(list, 0, INT64_MAX, 0, kept);
    CHECK(decode(kept, &copy) && copy.n == list->n);
    for (size_t i = 0; i < copy.n; i++) {
        const struct kept_record a = kept_list_at(list, i), b = kept_list_at(&copy, i);
        replog_record r;
        (void)block_read_record(a.bytes.data, &r);
        CHECK(a.offset == b.offset && a.seq == b.seq && slice_compare(a.bytes, b.bytes) == 0);
        CHECK(kafka_time_of(&r, a.time_us) == kafka_time_of(&r, b.time_us));
        CHECK(list->items[i].noted_seq == copy.items[i].noted_seq);
        CHECK(!copy.items[i].codec || copy.items[i].codec == list->items[i].codec);
    }
    kept_list_free(&copy);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    struct fuzz f = {data, size_bytes};
    struct kept_item item = {.codec = fuzz_u8(&f) % (KAFKA_ZSTD + 1)};
    struct kept_list list = {0};
    struct store_batch batch = {0};
    struct buffer kept = {0};
    for (unsigned n = fuzz_u8(&f) % 16; n > 0; n--) {
        draw_record(&f, item, &list);
        uint8_t gap = fuzz_u8(&f);
        item.offset += UINT64_C(1) << gap % 34;
        if (gap >= 200) item.codec = gap % (KAFKA_ZSTD + 1);
    }
    encode(&list, &kept);
    while (f.left > 0) {
        size_t at = fuzz_u16(&f) % kept.size_bytes;
        kept.data[at] = fuzz_u8(&f);
    }
    const struct log_record keep = {
        .change = LOG_KEEP,
        .id = 1,
        .kept = kept_entries_cut(&(struct slice){kept.data, kept.size_bytes}, 1)};
    compaction_apply(&batch, 2, &keep);
    kept_list_clear(&list);
    if (decode(&kept, &list)) encode(&list, &kept);
    store_batch_free(&batch);
    kept_list_free(&list);
    buffer_free(&kept);
    return 0;
}
