/* Encodes and decodes the meta entries of the index, the entries of runs, and the blocks in a
 * run. */
#include "runs/format.h"

#include "base/error.h"

enum { INDEX_META = 'R', META_KEY_BYTES = 10 };

static replog_status malformed(replog_error *err) {
    return error_set(err, REPLOG_DATA_LOSS, "store: an entry about runs is malformed");
}

/* ---- Keys */

struct run_key index_meta_key(int kind, uint64_t number) {
    struct run_key key = {{INDEX_META, (uint8_t)kind}, META_KEY_BYTES};
    put_u64(key.bytes + 2, __builtin_bswap64(number));
    return key;
}

bool index_meta_is_entry(const struct store_op *entry) {
    return entry->type == STORE_LOG_PUT && entry->key.size_bytes == META_KEY_BYTES &&
           entry->key.data[0] == INDEX_META;
}

uint64_t index_meta_number(const struct store_op *entry) {
    return __builtin_bswap64(get_u64(entry->key.data + 2));
}

void index_meta_set(struct store_batch *b, enum index_meta kind, uint64_t number, uint64_t seq) {
    struct run_key key = index_meta_key((int)kind, number);
    buffer_append(store_batch_key(b, seq ? STORE_LOG_PUT : STORE_LOG_DELETE, seq), key.bytes,
                  key.size_bytes);
}

struct run_key run_block_key(struct run_place place) {
    struct run_key key = {.size_bytes = STORE_RANGE_KEY_BYTES};
    (void)history_number_key(key.bytes, HISTORY_BLOCKS, place.id, place.seq);
    return key;
}

struct run_place run_place_of(enum store_op_type type, struct slice key) {
    uint8_t whole[STORE_RANGE_KEY_BYTES] = {0};
    if (type == STORE_META_PUT) return RUN_PLACE_END;
    if (type < STORE_LOG_PUT || key.size_bytes == 0 || key.data[0] < HISTORY_BLOCKS)
        return (struct run_place){0};
    if (key.data[0] > HISTORY_BLOCKS) return RUN_PLACE_END;
    memcpy(whole, key.data, min_u64(key.size_bytes, sizeof whole));
    return (struct run_place){__builtin_bswap64(get_u64(whole + 1)),
                              __builtin_bswap64(get_u64(whole + HISTORY_PREFIX_BYTES))};
}

/* ---- The header */

void runs_header_put(struct store_batch *b, const struct runs_header *header) {
    index_meta_set(b, INDEX_META_HEADER, 0, 1);
    struct buffer *value = store_batch_value(b);
    buffer_u64(value, header->plain_seq);
    buffer_u64(value, header->whole_seq);
    buffer_u64(value, header->last_file);
    buffer_u64(value, header->raw_bytes);
}

replog_status runs_header_get(struct store *index, struct runs_header *header, replog_error *err) {
    struct run_key key = index_meta_key(INDEX_META_HEADER, 0);
    struct buffer value = {0};
    uint64_t unused;
    *header = RUNS_NO_HEADER;
    replog_status status = index->ops->get_log(index, run_key_slice(&key), &value, &unused, err);
    if (status == REPLOG_OK && value.size_bytes != 4 * sizeof(uint64_t)) status = malformed(err);
    if (status == REPLOG_OK)
        *header = (struct runs_header){get_u64(value.data), get_u64(value.data + 8),
                                       get_u64(value.data + 16), get_u64(value.data + 24)};
    buffer_free(&value);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* ---- Runs */

void run_put(struct store_batch *b, struct run_place last, const struct run *run) {
    history_put_block_key(store_batch_key(b, STORE_LOG_PUT, RUN_ENTRY_SEQ), last.id, last.seq);
    struct buffer *value = store_batch_value(b);
    buffer_u64(value, run->first_seq);
    buffer_u64(value, run->data_seq);
    buffer_u64(value, run->file);
    if (run->file == 0) {
        buffer_append(value, run->bytes.data, run->bytes.size_bytes);
        return;
    }
    buffer_u64(value, run->offset);
    buffer_u64(value, run->raw_bytes);
    buffer_u64(value, run->stored_bytes);
    buffer_u64(value, run->hash);
    const struct history_outline *o = &run->outline;
    const uint64_t outline[] = {o->first_seq,    o->last_us,        o->before.data_seq,
                                o->before.bytes, o->before.records, o->after.bytes,
                                o->after.records};
    for (size_t i = 0; o->first_seq && i < sizeof outline / sizeof outline[0]; i++)
        buffer_u64(value, outline[i]);
}

replog_status run_decode(const struct store_op *entry, struct run *run, replog_error *err) {
    struct cursor c = {.data = entry->value.data, .size_bytes = entry->value.size_bytes};
    *run = (struct run){.first_seq = cursor_u64(&c)};
    run->data_seq = cursor_u64(&c);
    run->file = cursor_u64(&c);
    if (run->file) {
        run->offset = cursor_u64(&c);
        run->raw_bytes = cursor_u64(&c);
        run->stored_bytes = cursor_u64(&c);
        run->hash = cursor_u64(&c);
    }
    if (run->file && c.offset < c.size_bytes) {
        struct history_outline *o = &run->outline;
        o->first_seq = cursor_u64(&c);
        o->last_us = cursor_u64(&c);
        o->before.data_seq = cursor_u64(&c);
        o->before.bytes = cursor_u64(&c);
        o->before.records = cursor_u64(&c);
        o->after.bytes = cursor_u64(&c);
        o->after.records = cursor_u64(&c);
        o->last_seq = run_place_of(entry->type, entry->key).seq;
        o->is_one_block = run->first_seq == o->last_seq;
        o->after.data_seq = run->data_seq;
    }
    if (c.failed || entry->seq != RUN_ENTRY_SEQ || run->stored_bytes > run->raw_bytes ||
        run->raw_bytes > INT32_MAX)
        return malformed(err);
    run->bytes = (struct slice){c.data + c.offset, c.size_bytes - c.offset};
    return REPLOG_OK;
}

void run_item_write(uint8_t *to, const struct run_item *item, struct slice tail) {
    put_u64(to, item->key_seq);
    put_u64(to + 8, item->entry_seq);
    put_u32(to + 16, (uint32_t)(item->value.size_bytes + tail.size_bytes));
    memcpy(to + RUN_ITEM_HEAD_BYTES, item->value.data, item->value.size_bytes);
    if (tail.size_bytes)
        memcpy(to + RUN_ITEM_HEAD_BYTES + item->value.size_bytes, tail.data, tail.size_bytes);
}

void run_item_append(struct buffer *out, const struct run_item *item) {
    uint8_t *to = buffer_extend(out, RUN_ITEM_HEAD_BYTES + item->value.size_bytes);
    if (to) run_item_write(to, item, (struct slice){0});
}

struct run_item run_item_at(const uint8_t *from) {
    return (struct run_item){
        get_u64(from), get_u64(from + 8), {from + RUN_ITEM_HEAD_BYTES, get_u32(from + 16)}};
}

/* Decodes an item without the check of its hash. */
static bool peek(const struct run_item *item, struct history_block *b) {
    const struct slice value = item->value;
    if (value.size_bytes < HISTORY_MARK_BYTES) return false;
    b->before = (struct log_mark){.data_seq = item->entry_seq,
                                  .bytes = get_u64(value.data),
                                  .records = get_u64(value.data + 8)};
    return !block_peek(value.data + HISTORY_MARK_BYTES, value.size_bytes - HISTORY_MARK_BYTES,
                       &b->header, NULL);
}

struct history_outline run_outline_of(const struct run_item *first, const struct run_item *last) {
    struct history_block a, b;
    /* The entry has data_seq only for a last block with a PUT or DELETE. */
    if (!peek(first, &a) || !peek(last, &b) || !block_data_seq(&b.header))
        return (struct history_outline){0};
    return (struct history_outline){.first_seq = a.header.first_seq,
                                    .last_us = b.header.timestamp_us,
                                    .before = a.before,
                                    .after = history_mark_after(&b)};
}

bool run_item_take(struct slice *rest, struct run_item *item) {
    if (rest->size_bytes < RUN_ITEM_HEAD_BYTES) return false;
    *item = run_item_at(rest->data);
    size_t bytes = RUN_ITEM_HEAD_BYTES + item->value.size_bytes;
    if (bytes > rest->size_bytes) return false;
    *rest = (struct slice){rest->data + bytes, rest->size_bytes - bytes};
    return true;
}

replog_status run_item_decode(uint64_t id, const struct run_item *item, struct history_block *b,
                              replog_error *err) {
    struct run_key key = run_block_key((struct run_place){id, item->key_seq});
    const struct store_op op = {STORE_LOG_PUT, item->entry_seq, run_key_slice(&key),
                                .value = item->value};
    replog_status status = history_decode_block(&op, b, err);
    if (status == REPLOG_OK && block_last_seq(&b->header) != item->key_seq)
        return error_set(err, REPLOG_DATA_LOSS, "store: a block has the key of another one");
    return status;
}
