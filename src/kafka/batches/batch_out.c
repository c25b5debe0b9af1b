/* The batches for consumers. A batch may have the records of several blocks, or a part of one. */
#include "kafka/batches/batch.h"
#include "kafka/codec.h"

static inline uint64_t zigzag(int64_t value) {
    return (uint64_t)value << 1 ^ (value < 0 ? UINT64_MAX : 0);
}

static inline size_t varint_bytes(int64_t value) {
    return (size_t)(70 - __builtin_clzll(zigzag(value) | 1)) / 7;
}

static inline uint8_t *put_varint(uint8_t *at, int64_t value) {
    uint64_t rest = zigzag(value);
    for (; rest > 0x7f; rest >>= 7) *at++ = (uint8_t)(rest | 0x80);
    *at++ = (uint8_t)rest;
    return at;
}

/* Null has a NULL pointer, and a length that takes one byte like 0. */
static inline size_t slice_bytes(struct slice s) {
    return varint_bytes((int64_t)s.size_bytes) + s.size_bytes;
}

static inline uint8_t *put_slice(uint8_t *at, struct slice s) {
    at = put_varint(at, s.data ? (int64_t)s.size_bytes : -1);
    if (s.data) memcpy(at, s.data, s.size_bytes);
    return at + s.size_bytes;
}

/* A record as Kafka's clients see it. */
struct outgoing {
    struct slice key, value, headers;
    int64_t time_ms, n_headers;
    size_t size_bytes; /* without its length and its two deltas */
    bool has_append_time;
};

static inline int64_t time_of(const struct extras *e, uint64_t timestamp_us) {
    return e->flags & EXTRA_TIME ? e->time_ms : (int64_t)(timestamp_us / 1000);
}

int64_t kafka_time_of(const replog_record *record, uint64_t timestamp_us) {
    const struct extras e = block_extras_of(record);
    return time_of(&e, timestamp_us);
}

static inline struct outgoing outgoing_of(const replog_record *r, uint64_t timestamp_us) {
    const struct extras e = block_extras_of(r);
    struct outgoing o = {
        .key = {r->key_bytes || (e.flags & EXTRA_EMPTY_KEY) ? r->key : NULL, r->key_bytes},
        .value = {e.flags & EXTRA_NULL_VALUE ? NULL : r->value, r->value_bytes},
        .headers = e.headers,
        .time_ms = time_of(&e, timestamp_us),
        .has_append_time = !(e.flags & EXTRA_TIME)};
    struct record_header h;
    for (struct slice rest = e.headers; rest.size_bytes && extras_next_header(&rest, &h);) {
        o.size_bytes += slice_bytes(h.name) + slice_bytes(h.value);
        o.n_headers++;
    }
    o.size_bytes += 1 + slice_bytes(o.key) + slice_bytes(o.value) + varint_bytes(o.n_headers);
    return o;
}

/* A batch with the append time has one time for all records. Some clients decode only 32 bits of a
 * difference. */
static inline bool continues(const struct kafka_batches *b, const struct outgoing *o,
                             uint64_t offset) {
    int64_t delta_ms;
    if (b->n_records == 0 || o->has_append_time != b->has_append_time ||
        offset - b->first_offset > INT32_MAX ||
        __builtin_sub_overflow(o->time_ms, b->first_ms, &delta_ms))
        return false;
    return o->has_append_time ? delta_ms == 0 : delta_ms >= INT32_MIN && delta_ms <= INT32_MAX;
}

bool kafka_batches_add(struct kafka_batches *b, const replog_record *record, uint64_t offset,
                       uint64_t timestamp_us, size_t limit_bytes) {
    const struct outgoing o = outgoing_of(record, timestamp_us);
    bool is_first = !continues(b, &o, offset);
    if (o.has_append_time) b->packing |= PACKING_UNTIMED;
    if (is_first && b->is_single && b->n_records) {
        b->packing |= PACKING_PRIVATE;
        is_first = false;
    }
    int64_t delta_ms = is_first ? 0 : (int64_t)((uint64_t)o.time_ms - (uint64_t)b->first_ms);
    int64_t delta = is_first ? 0 : (int64_t)(offset - b->first_offset);
    size_t length = o.size_bytes + varint_bytes(delta_ms) + varint_bytes(delta);
    size_t header_bytes = is_first ? KAFKA_BATCH_HEADER_BYTES : 0;
    size_t size_bytes = header_bytes + varint_bytes((int64_t)length) + length;
    if (b->bytes.size_bytes + size_bytes > limit_bytes) return false;
    if (is_first) {
        kafka_batches_finish(b);
        b->begin = b->bytes.size_bytes;
        b->first_offset = offset;
        b->first_ms = b->latest_ms = o.time_ms;
        b->has_append_time = o.has_append_time;
    }
    uint8_t *at = buffer_extend(&b->bytes, size_bytes);
    if (!at) return false;
    at = put_varint(at + header_bytes, (int64_t)length);
    *at++ = o.has_append_time == b->has_append_time ? 0 : KAFKA_OTHER_TIME;
    at = put_varint(put_varint(at, delta_ms), delta);
    at = put_varint(put_slice(put_slice(at, o.key), o.value), o.n_headers);
    struct record_header h;
    for (struct slice rest = o.headers; rest.size_bytes && extras_next_header(&rest, &h);)
        at = put_slice(put_slice(at, h.name), h.is_null ? (struct slice){0} : h.value);
    if (o.time_ms > b->latest_ms) b->latest_ms = o.time_ms;
    b->last_offset = offset;
    b->n_records++;
    return true;
}

void kafka_batches_finish(struct kafka_batches *b) {
    if (b->n_records == 0) return;
    uint8_t *h = b->bytes.data + b->begin;
    memset(h, 0xff, KAFKA_BATCH_HEADER_BYTES); /* -1: no leader epoch, and no producer */
    kafka_put(h, 8, (int64_t)b->first_offset);
    h[KAFKA_AT_MAGIC] = 2;
    kafka_put(h + KAFKA_AT_ATTRIBUTES, 2, b->has_append_time ? KAFKA_APPEND_TIME : 0);
    kafka_put(h + KAFKA_AT_LAST_DELTA, 4, (int64_t)(b->last_offset - b->first_offset));
    kafka_put(h + KAFKA_AT_FIRST_TIME, 8, b->first_ms);
    kafka_put(h + KAFKA_AT_LATEST_TIME, 8, b->latest_ms);
    kafka_put(h + KAFKA_AT_COUNT, 4, b->n_records);
    kafka_batch_seal(h, b->bytes.size_bytes - b->begin);
    b->n_records = 0;
}

/* The CRC covers neither the offset nor the leader epoch. */
void kafka_batches_add_whole(struct kafka_batches *b, struct slice batch, uint64_t offset,
                             uint64_t timestamp_us) {
    kafka_batches_finish(b);
    uint8_t *h = buffer_extend(&b->bytes, batch.size_bytes);
    if (!h) return;
    memcpy(h, batch.data, batch.size_bytes);
    kafka_put(h, 8, (int64_t)offset);
    kafka_put(h + KAFKA_AT_LEADER_EPOCH, 4, -1);
    if (!(kafka_get(h + KAFKA_AT_ATTRIBUTES, 2) & KAFKA_APPEND_TIME)) return;
    kafka_put(h + KAFKA_AT_FIRST_TIME, 8, (int64_t)(timestamp_us / 1000));
    kafka_put(h + KAFKA_AT_LATEST_TIME, 8, (int64_t)(timestamp_us / 1000));
    kafka_batch_seal(h, batch.size_bytes);
}

void kafka_batches_add_filler(struct kafka_batches *b, uint64_t offset, uint64_t timestamp_us) {
    static const uint8_t key[] = {0, 0, 0, 1}, value[6]; /* version and type; version and epoch */
    uint8_t h[KAFKA_BATCH_HEADER_BYTES + 7 + sizeof key + sizeof value] = {[KAFKA_AT_MAGIC] = 2};
    uint8_t *record =
        put_varint(h + KAFKA_BATCH_HEADER_BYTES, sizeof h - KAFKA_BATCH_HEADER_BYTES - 1);
    (void)put_slice(put_slice(record + 3, (struct slice){key, sizeof key}),
                    (struct slice){value, sizeof value});
    kafka_put(h + KAFKA_AT_ATTRIBUTES, 2, KAFKA_TRANSACTIONAL | KAFKA_CONTROL);
    kafka_put(h + KAFKA_AT_FIRST_TIME, 8, (int64_t)(timestamp_us / 1000));
    kafka_put(h + KAFKA_AT_LATEST_TIME, 8, (int64_t)(timestamp_us / 1000));
    kafka_put(h + KAFKA_AT_SEQUENCE, 4, -1);
    kafka_put(h + KAFKA_AT_COUNT, 4, 1);
    kafka_batch_seal(h, sizeof h);
    kafka_batches_add_whole(b, (struct slice){h, sizeof h}, offset, timestamp_us);
}

void kafka_batch_compress(struct slice batch, enum kafka_codec codec, struct buffer *out) {
    const struct slice records = {batch.data + KAFKA_BATCH_HEADER_BYTES,
                                  batch.size_bytes - KAFKA_BATCH_HEADER_BYTES};
    size_t begin = out->size_bytes;
    buffer_append(out, batch.data, KAFKA_BATCH_HEADER_BYTES);
    kafka_deflate(codec, records, out);
    if (out->failed) return;
    out->data[begin + KAFKA_AT_ATTRIBUTES + 1] |= (uint8_t)codec;
    kafka_batch_seal(out->data + begin, out->size_bytes - begin);
}

void kafka_batches_stamp(struct kafka_batches *b, int64_t leader_epoch) {
    for (size_t at = 0; at + KAFKA_BATCH_HEADER_BYTES <= b->bytes.size_bytes;) {
        uint8_t *h = b->bytes.data + at;
        kafka_put(h + KAFKA_AT_LEADER_EPOCH, 4, leader_epoch);
        at += KAFKA_AT_LEADER_EPOCH + (uint32_t)kafka_get(h + KAFKA_AT_LENGTH, 4);
    }
}
