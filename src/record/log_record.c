#include "record/log_record.h"

#include "base/error.h"
#include "record/given.h"

#define SLAB_MARK UINT64_MAX /* in the place of a single record's seq */
enum { SLAB_HEAD_BYTES = 29 };
enum {
    ALL_FLAGS = LOG_NO_KV | LOG_SETS_MS | LOG_SETS_BYTES | LOG_OF_TOPIC | LOG_BEGINS_COMPACTION |
                LOG_ANONYMOUS | LOG_POLICY_RULES
};

size_t log_record_encode(const struct log_record *r, uint8_t out[LOG_RECORD_MAX_BYTES]) {
    const uint64_t numbers[] = {r->id,          r->retain_ms,     r->retain_bytes,
                                r->seq,         r->mark.data_seq, r->mark.bytes,
                                r->mark.records};
    _Static_assert(2 + sizeof numbers == LOG_RECORD_BYTES, "the size of the record");
    out[0] = (uint8_t)r->change;
    out[1] = (uint8_t)r->flags;
    for (size_t i = 0; i < sizeof numbers / 8; i++) put_u64(out + 2 + 8 * i, numbers[i]);
    if (r->change == LOG_IMPORT || (r->change == LOG_TRIM && r->kept.size_bytes)) {
        put_u64(out + LOG_RECORD_BYTES, r->from_offset);
        return LOG_RECORD_BYTES + 8;
    }
    if (!(r->flags & LOG_OF_TOPIC)) return LOG_RECORD_BYTES;
    size_t size_bytes = LOG_RECORD_BYTES + 2;
    put_u16(out + LOG_RECORD_BYTES, (uint16_t)r->topic_mask);
    for (unsigned i = 0; i < TOPIC_SETTINGS; i++) {
        if (!(r->topic_mask & 1u << i)) continue;
        put_u64(out + size_bytes, r->topic[i]);
        size_bytes += 8;
    }
    return size_bytes;
}

void access_change_encode(struct slice key, struct slice value, struct buffer *out) {
    buffer_u32(out, (uint32_t)key.size_bytes);
    buffer_append(out, key.data, key.size_bytes);
    buffer_u32(out, (uint32_t)value.size_bytes);
    buffer_append(out, value.data, value.size_bytes);
}

bool access_change_next(struct slice *changes, struct slice *key, struct slice *value) {
    struct cursor c = {.data = changes->data, .size_bytes = changes->size_bytes};
    key->size_bytes = cursor_u32(&c);
    key->data = cursor_bytes(&c, key->size_bytes);
    value->size_bytes = cursor_u32(&c);
    value->data = cursor_bytes(&c, value->size_bytes);
    if (!c.failed) *changes = (struct slice){c.data + c.offset, c.size_bytes - c.offset};
    return !c.failed;
}

void kept_record_encode(const struct kept_record *r, struct buffer *out) {
    buffer_u64(out, r->offset);
    buffer_u32(out, r->bytes.size_bytes ? 16 + (uint32_t)r->bytes.size_bytes + !!r->codec : 0);
    if (r->bytes.size_bytes == 0) return;
    buffer_u64(out, r->seq);
    buffer_u64(out, r->time_us);
    buffer_append(out, r->bytes.data, r->bytes.size_bytes);
    if (r->codec) buffer_u8(out, r->codec);
}

void expired_key_encode(uint64_t offset, struct slice key, struct buffer *out) {
    buffer_u64(out, offset);
    buffer_u32(out, (uint32_t)key.size_bytes);
    buffer_append(out, key.data, key.size_bytes);
}

bool kept_record_next(struct slice *kept, uint64_t *offset, struct slice *stored) {
    struct cursor c = {.data = kept->data, .size_bytes = kept->size_bytes};
    *offset = cursor_u64(&c);
    stored->size_bytes = cursor_u32(&c);
    stored->data = cursor_bytes(&c, stored->size_bytes);
    if (!c.failed) *kept = (struct slice){c.data + c.offset, c.size_bytes - c.offset};
    return !c.failed;
}

bool kept_record_decode(struct slice stored, struct kept_record *r) {
    if (stored.size_bytes <= 16) return false;
    r->seq = get_u64(stored.data);
    r->time_us = get_u64(stored.data + 8);
    r->bytes = (struct slice){stored.data + 16, stored.size_bytes - 16};
    r->codec = 0;
    if (r->seq == SLAB_MARK) return false;
    if (block_is_user_record(r->bytes)) return true;
    r->codec = r->bytes.data[--r->bytes.size_bytes];
    return r->codec && r->codec <= KEPT_LAST_CODEC && block_is_user_record(r->bytes);
}

bool kept_record_take(struct slice *kept, struct kept_record *r) {
    struct slice stored;
    return kept_record_next(kept, &r->offset, &stored) && kept_record_decode(stored, r);
}

bool kept_has_codecs(struct slice kept) {
    for (struct kept_record k; kept_record_take(&kept, &k);)
        if (k.codec) return true;
    return false;
}

size_t kept_largest_value(struct slice kept) {
    size_t value_bytes = 0;
    replog_record r;
    for (struct kept_record k; kept_record_take(&kept, &k);) {
        (void)block_read_record(k.bytes.data, &r);
        value_bytes = max_u64(value_bytes, r.value_bytes);
    }
    return value_bytes;
}

void kept_entry_encode_slab(const struct kept_entry *g, struct buffer *out) {
    buffer_u64(out, g->last_offset);
    buffer_u32(out, (uint32_t)(SLAB_HEAD_BYTES + g->rows.size_bytes + g->batches.size_bytes));
    buffer_u64(out, SLAB_MARK);
    buffer_u64(out, g->first_offset);
    buffer_u64(out, (uint64_t)g->latest_ms);
    buffer_u8(out, g->codec);
    buffer_u32(out, (uint32_t)g->rows.size_bytes);
    buffer_append(out, g->rows.data, g->rows.size_bytes);
    buffer_append(out, g->batches.data, g->batches.size_bytes);
}

bool kept_entry_decode(uint64_t offset, struct slice stored, struct kept_entry *e) {
    struct cursor c = {.data = stored.data, .size_bytes = stored.size_bytes};
    *e =
        (struct kept_entry){.first_offset = offset, .last_offset = offset, .single.offset = offset};
    e->is_slab = cursor_u64(&c) == SLAB_MARK;
    if (!e->is_slab) return kept_record_decode(stored, &e->single);
    e->first_offset = cursor_u64(&c);
    e->latest_ms = (int64_t)cursor_u64(&c);
    e->codec = cursor_u8(&c);
    e->rows.size_bytes = cursor_u32(&c);
    e->rows.data = cursor_bytes(&c, e->rows.size_bytes);
    e->batches = (struct slice){c.data + c.offset, c.size_bytes - c.offset};
    return !c.failed && e->first_offset <= offset && offset <= INT64_MAX;
}

struct slice kept_entries_cut(struct slice *kept, size_t size_bytes) {
    struct slice taken = {kept->data, 0}, rest = *kept, stored;
    for (uint64_t offset, put_offset = 0; kept_record_next(&rest, &offset, &stored); *kept = rest) {
        if (taken.size_bytes >= size_bytes && offset >= put_offset) break;
        if (stored.size_bytes) put_offset = offset;
        taken.size_bytes += KEPT_HEAD_BYTES + stored.size_bytes;
    }
    return taken;
}

bool log_record_is_import(const struct log_record *r) {
    uint64_t offset = r->from_offset;
    for (struct slice rest = r->kept; rest.size_bytes > 0;) {
        struct kept_record record;
        if (!kept_record_take(&rest, &record) || record.offset < offset ||
            record.offset >= r->mark.records)
            return false;
        offset = record.offset + 1;
    }
    return offset <= r->mark.records && r->flags == 0;
}

static bool take_import(struct cursor *c, struct log_record *r) {
    r->from_offset = cursor_u64(c);
    r->kept = (struct slice){c->data + c->offset, c->size_bytes - c->offset};
    return !c->failed && log_record_is_import(r);
}

static bool take_kept(const struct cursor *c, struct log_record *r) {
    struct slice rest = r->kept = (struct slice){c->data + c->offset, c->size_bytes - c->offset};
    struct slice stored;
    struct kept_entry entry;
    for (uint64_t offset; kept_record_next(&rest, &offset, &stored);)
        if (r->change == LOG_EXPIRE
                ? !stored.size_bytes || stored.size_bytes > REPLOG_MAX_KEY_BYTES
                : stored.size_bytes && !kept_entry_decode(offset, stored, &entry))
            return false;
    return rest.size_bytes == 0 && r->flags == 0;
}

static bool take_forgotten(struct cursor *c, struct log_record *r) {
    r->from_offset = cursor_u64(c);
    r->kept = (struct slice){c->data + c->offset, c->size_bytes - c->offset};
    r->n_forgotten = r->kept.size_bytes / 8;
    return !c->failed && r->n_forgotten > 0 && r->kept.size_bytes % 8 == 0 && r->flags == 0;
}

/* Returns true if the blocks are valid, and ascend from after_seq up to upto_seq. Of the flags in
 * `mask`, each must have exactly `flags`. Adds the blocks to *sum. */
static bool add_up_blocks(struct slice blocks, uint64_t after_seq, uint64_t upto_seq, uint16_t mask,
                          uint16_t flags, struct log_mark *sum) {
    struct block_header h;
    for (size_t at = 0; at < blocks.size_bytes; at += h.length) {
        if (block_check(blocks.data + at, blocks.size_bytes - at, &h, NULL) != REPLOG_OK ||
            (h.flags & mask) != flags || h.first_seq <= after_seq)
            return false;
        after_seq = block_last_seq(&h);
        log_mark_add(sum, log_mark_of(&h));
    }
    return after_seq <= upto_seq;
}

static bool take_settled(const struct cursor *c, struct log_record *r) {
    r->kept = (struct slice){c->data + c->offset, c->size_bytes - c->offset};
    return r->flags == 0 &&
           add_up_blocks(r->kept, r->mark.data_seq, r->seq, BLOCK_LOG | BLOCK_PARTS | BLOCK_CONTROL,
                         BLOCK_LOG, &(struct log_mark){0});
}

static bool take_access(const struct cursor *c, struct log_record *r) {
    struct slice rest = r->kept = (struct slice){c->data + c->offset, c->size_bytes - c->offset};
    for (struct slice key, value, last = {0}; access_change_next(&rest, &key, &value); last = key)
        if (slice_compare(last, key) >= 0 ||
            max_u64(key.size_bytes, value.size_bytes) > ACCESS_MAX_ENTRY_BYTES)
            return false;
    return rest.size_bytes == 0 && !(r->flags & ~(unsigned)LOG_ANONYMOUS);
}

/* Returns true if the rest of the value is valid. */
static bool take_rest(struct cursor *c, struct log_record *r) {
    if (r->change == LOG_ACCESS) return take_access(c, r);
    if (r->flags & LOG_ANONYMOUS) return false;
    if (r->change == LOG_KEEP || r->change == LOG_EXPIRE) return take_kept(c, r);
    if (r->change == LOG_IMPORT) return take_import(c, r);
    if (r->change == LOG_SETTLE) return take_settled(c, r);
    if (r->change == LOG_TRIM && c->offset < c->size_bytes) return take_forgotten(c, r);
    if (!(r->flags & LOG_OF_TOPIC)) return c->offset == c->size_bytes;
    const uint8_t *mask = cursor_bytes(c, 2);
    r->topic_mask = mask ? get_u16(mask) : 0;
    for (unsigned i = 0; i < TOPIC_SETTINGS; i++)
        if (r->topic_mask & 1u << i) r->topic[i] = cursor_u64(c);
    r->given = (struct slice){c->data + c->offset, c->size_bytes - c->offset};
    return !c->failed && given_is_valid(r->given) && r->topic_mask >> TOPIC_SETTINGS == 0 &&
           r->change <= LOG_SET && r->topic[TOPIC_POLICY] <= TOPIC_HAS_COMPACTED &&
           r->topic[TOPIC_COMPRESSION] <= TOPIC_ZSTD &&
           r->topic[TOPIC_LAST_PARTITION] < REPLOG_MAX_LOGS;
}

static replog_status malformed_change(struct slice value, replog_error *err) {
    return error_set(err, REPLOG_DATA_LOSS, "LOG is malformed: it has %zu bytes", value.size_bytes);
}

struct log_record log_record_peek(const uint8_t *at) {
    return (struct log_record){.change = (enum log_change)at[0],
                               .flags = at[1],
                               .id = get_u64(at + 2),
                               .retain_ms = get_u64(at + 10),
                               .retain_bytes = get_u64(at + 18),
                               .seq = get_u64(at + 26),
                               .mark = {get_u64(at + 34), get_u64(at + 42), get_u64(at + 50)}};
}

replog_status log_record_decode(struct slice value, struct log_record *r, replog_error *err) {
    const uint8_t *at = value.data;
    if (value.size_bytes < LOG_RECORD_BYTES || at[0] < LOG_CREATE || at[0] > LOG_EXPIRE ||
        (at[1] & ~ALL_FLAGS))
        return malformed_change(value, err);
    *r = log_record_peek(at);
    struct cursor rest = {.data = at, .size_bytes = value.size_bytes, .offset = LOG_RECORD_BYTES};
    return take_rest(&rest, r) ? REPLOG_OK : malformed_change(value, err);
}

void carry_record_encode(const struct carry_record *r, uint8_t out[CARRY_HEADER_BYTES]) {
    put_u64(out, r->after_seq);
    put_u64(out + 8, r->upto_seq);
    put_u64(out + 16, r->data_seq);
}

void carry_record_peek(struct slice value, struct carry_record *r) {
    *r = (struct carry_record){
        .after_seq = get_u64(value.data),
        .upto_seq = get_u64(value.data + 8),
        .data_seq = get_u64(value.data + 16),
        .blocks = {value.data + CARRY_HEADER_BYTES, value.size_bytes - CARRY_HEADER_BYTES}};
}

replog_status carry_record_decode(struct slice value, struct carry_record *r, replog_error *err) {
    if (value.size_bytes >= CARRY_HEADER_BYTES) {
        carry_record_peek(value, r);
        if (r->data_seq <= r->after_seq && r->after_seq < r->upto_seq &&
            add_up_blocks(r->blocks, r->after_seq, r->upto_seq, BLOCK_LOG, 0, &r->part))
            return REPLOG_OK;
    }
    return error_set(err, REPLOG_DATA_LOSS, "CARRY is malformed: it has %zu bytes",
                     value.size_bytes);
}
