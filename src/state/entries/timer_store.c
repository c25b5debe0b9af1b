/* Writes, deletes and reads the entries of timers in the store. */
#include "state/entries/timer_store.h"

#include "base/error.h"
#include "state/entries/history.h"

enum { SEQ_KEY_BYTES = 17, TIMER_KEY_BYTES = 25, HEAD_BYTES = 2, SEQ_VALUE_BYTES = 12 };

struct key {
    uint8_t bytes[TIMER_KEY_BYTES];
    size_t size_bytes;
};

static struct key key_of(uint8_t kind, const uint64_t *numbers, size_t n) {
    struct key key = {{kind}, 1 + 8 * n};
    for (size_t i = 0; i < n; i++) put_u64(key.bytes + 1 + 8 * i, __builtin_bswap64(numbers[i]));
    return key;
}

static struct key place_key(uint64_t log_id, struct timer_place place) {
    return key_of(TIMER_STORE_TIMERS, (uint64_t[]){log_id, place.due_us, place.seq}, 3);
}

static struct key seq_key(uint64_t log_id, uint64_t seq) {
    return key_of(TIMER_STORE_SEQS, (uint64_t[]){log_id, seq}, 2);
}

static uint64_t number_at(const struct store_op *entry, size_t i) {
    return __builtin_bswap64(get_u64(entry->key.data + 1 + 8 * i));
}

/* ---- Changes */

/* Begins an operation, and returns the buffer for its value. */
static struct buffer *add(struct store_batch *b, enum store_op_type type, uint64_t seq,
                          struct key key) {
    buffer_append(store_batch_key(b, type, seq), key.bytes, key.size_bytes);
    return store_batch_value(b);
}

static void set_records(struct store_batch *b, uint64_t log_id, struct timer_place place,
                        const struct part *part) {
    struct buffer *value = add(b, STORE_LOG_PUT, part->first_seq, place_key(log_id, place));
    buffer_append(value, (uint8_t[]){PART_FIRED, (uint8_t)part->flags}, HEAD_BYTES);
    buffer_append(value, part->records.data, part->records.size_bytes);
    value = add(b, STORE_LOG_PUT, part->first_seq, seq_key(log_id, place.seq));
    buffer_u64(value, place.due_us);
    buffer_u32(value, timer_bytes(part->records.size_bytes));
}

void timer_store_apply(struct store_batch *b, uint64_t log_id, const struct block_header *h,
                       const struct part *part) {
    struct timer_place place = {part->time_us, part->timer_seq};
    struct slice key;
    if (part_ends_timer(part)) (void)add(b, STORE_LOG_DELETE, 0, place_key(log_id, place));
    if (part->kind == PART_FIRED || part->kind == PART_CANCELLED)
        (void)add(b, STORE_LOG_DELETE, 0, seq_key(log_id, place.seq));
    if (part_sets_timer(part)) set_records(b, log_id, timer_place_of(h, part), part);
    for (struct block_walk at = {0}; timer_next_expiry(h, part, &at, &place, &key);) {
        struct buffer *value = add(b, STORE_LOG_PUT, place.seq, place_key(log_id, place));
        buffer_append(value, (uint8_t[]){PART_EXPIRED, BLOCK_KEYED}, HEAD_BYTES);
        block_encode_record(value, REPLOG_OP_DELETE, key);
    }
}

void timer_store_forget(struct store_batch *b, uint64_t log_id) {
    static const uint8_t kinds[] = {TIMER_STORE_TIMERS, TIMER_STORE_SEQS};
    for (size_t i = 0; i < sizeof kinds; i++) {
        struct key end = key_of(kinds[i], &(uint64_t){log_id + 1}, 1);
        buffer_append(add(b, STORE_LOG_DELETE_RANGE, 0, key_of(kinds[i], &log_id, 1)), end.bytes,
                      end.size_bytes);
    }
}

/* ---- Reading */

static replog_status malformed(replog_error *err) {
    return error_set(err, REPLOG_DATA_LOSS, "a timer in the store is malformed");
}

static replog_status open_scan(struct store *store, struct key from, struct key to,
                               struct store_scan **scan, replog_error *err) {
    const struct store_range range = {
        .from = {from.bytes, from.size_bytes}, .to = {to.bytes, to.size_bytes}, .is_of_logs = true};
    uint64_t applied_seq;
    return store->ops->scan_open(store, &range, scan, &applied_seq, err);
}

replog_status timer_cursor_open(struct timer_cursor *c, struct store *store, uint64_t log_id,
                                struct timer_place from, uint64_t end_us, replog_error *err) {
    *c = (struct timer_cursor){.store = store, .log_id = log_id};
    if (from.due_us >= end_us) return REPLOG_OK;
    return open_scan(store, place_key(log_id, from),
                     place_key(log_id, (struct timer_place){end_us, 0}), &c->scan, err);
}

struct slice timer_key(const struct part *timer) {
    replog_record first;
    (void)block_read_record(timer->records.data, &first);
    return (struct slice){first.key, first.key_bytes};
}

static bool decode(const struct store_op *entry, struct part *timer) {
    if (entry->key.size_bytes != TIMER_KEY_BYTES || entry->value.size_bytes < HEAD_BYTES)
        return false;
    const uint8_t *value = entry->value.data;
    size_t records_bytes = entry->value.size_bytes - HEAD_BYTES;
    *timer = (struct part){.kind = value[0] == PART_FIRED ? PART_FIRED : PART_EXPIRED,
                           .flags = value[1],
                           .n_records = (uint32_t)(number_at(entry, 2) - entry->seq + 1),
                           .records = {value + HEAD_BYTES, records_bytes},
                           .time_us = number_at(entry, 1),
                           .timer_seq = number_at(entry, 2),
                           .timer_bytes = timer_bytes(records_bytes),
                           .first_seq = entry->seq};
    return value[0] == timer->kind && block_part_is_valid(timer);
}

replog_status timer_cursor_next(struct timer_cursor *c, struct part *timer, replog_error *err) {
    struct store_op entry;
    uint64_t seq = 0;
    if (!c->scan) return REPLOG_NOT_FOUND;
    replog_status status = c->store->ops->scan_next(c->scan, &entry, err);
    if (status != REPLOG_OK) return status;
    if (!decode(&entry, timer)) return malformed(err);
    if (timer->kind != PART_EXPIRED) return REPLOG_OK;
    status = history_key_seq(c->store, c->log_id, timer_key(timer), &seq, err);
    if (seq != timer->timer_seq) timer->kind = PART_OUTDATED;
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

replog_status timer_cursor_next_put(struct timer_cursor *c, uint64_t *seq, replog_error *err) {
    struct store_op entry;
    replog_status status = REPLOG_NOT_FOUND;
    while (c->scan && (status = c->store->ops->scan_next(c->scan, &entry, err)) == REPLOG_OK) {
        if (entry.value.size_bytes < HEAD_BYTES) return malformed(err);
        *seq = entry.seq;
        if (entry.value.data[0] == PART_EXPIRED) break;
    }
    return status;
}

void timer_cursor_close(struct timer_cursor *c) {
    if (c->scan) c->store->ops->scan_close(c->scan);
    c->scan = NULL;
}

replog_status timer_store_find(struct store *store, uint64_t log_id, uint64_t seq,
                               struct part *timer, replog_error *err) {
    struct store_scan *scan = NULL;
    struct store_op entry;
    uint64_t end_seq = seq + REPLOG_MAX_BATCH_RECORDS + 1;
    if (end_seq < seq) return REPLOG_NOT_FOUND;
    replog_status status =
        open_scan(store, seq_key(log_id, seq), seq_key(log_id, end_seq), &scan, err);
    if (status != REPLOG_OK) return status;
    status = store->ops->scan_next(scan, &entry, err);
    if (status == REPLOG_OK && entry.seq > seq) status = REPLOG_NOT_FOUND;
    if (status == REPLOG_OK &&
        (entry.key.size_bytes != SEQ_KEY_BYTES || entry.value.size_bytes != SEQ_VALUE_BYTES))
        status = malformed(err);
    if (status == REPLOG_OK)
        *timer = (struct part){.kind = PART_CANCELLED,
                               .time_us = get_u64(entry.value.data),
                               .timer_seq = number_at(&entry, 1),
                               .timer_bytes = get_u32(entry.value.data + 8),
                               .first_seq = entry.seq};
    store->ops->scan_close(scan);
    return status;
}

replog_status timer_store_late_ms(struct store *store, const struct log_state *log, uint64_t now_us,
                                  uint64_t *late_ms, replog_error *err) {
    struct timer_cursor c;
    struct part first = {0};
    *late_ms = 0;
    if (log->timers.n == 0) return REPLOG_OK;
    replog_status status = timer_cursor_open(&c, store, log->id, log->timers.bound, now_us, err);
    if (status == REPLOG_OK) status = timer_cursor_next(&c, &first, err);
    timer_cursor_close(&c);
    if (status == REPLOG_OK) *late_ms = (now_us - first.time_us) / 1000;
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}
