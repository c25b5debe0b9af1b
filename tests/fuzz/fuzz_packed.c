/* Packs an append, a well-formed batch, or a batch with any bytes, as byte 0 selects. The records
 * must equal those of the plain block. Then damages the packed block, and unpacks it again. */
#include "fuzz.h"
#include "tests/unit/packed_stage.h"

static struct buffer any_batch(struct cursor *c, unsigned codec, bool is_compressed) {
    uint8_t n = cursor_u8(c);
    const struct slice rest = {c->data + c->offset, c->size_bytes - c->offset};
    struct buffer body = kafka_stage_pack(is_compressed ? KAFKA_PLAIN : codec, rest);
    struct buffer batch = kafka_stage_batch(codec, n, &body);
    buffer_free(&body);
    return batch;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    struct cursor c = {.data = data, .size_bytes = size_bytes};
    uint8_t way = cursor_u8(&c), settings = cursor_u8(&c), change = cursor_u8(&c);
    uint32_t place = cursor_u32(&c);
    unsigned codec = way / 8u % 5;
    if (c.failed) return 0;
    struct block_builder records = way & 2 ? (struct block_builder){0} : packed_stage_records(&c);
    struct kafka_intake in;
    if (way % 4 == 0) {
        in = packed_stage_append(&records, settings & 1 ? KAFKA_LZ4 : KAFKA_ZSTD, way & 4);
    } else {
        struct buffer batch =
            way & 2 ? any_batch(&c, codec, way & 1) : packed_stage_batch(&records, codec, way & 4);
        in = packed_stage_produce(kafka_stage_slice(&batch), settings);
        buffer_free(&batch);
    }
    fuzz_accepted(in.flags & BLOCK_PACKED);
    packed_stage_damage(&in, place, change);
    return 0;
}
