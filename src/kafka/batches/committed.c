#include "kafka/batches/committed.h"

#include <stdlib.h>
#include <xxhash.h>
#include <zlib.h>

#include "base/error.h"
#include "kafka/batches/batch.h"

/* All formats begin with an offset and a length, and have their magic at the same place. */
enum { ENTRY_HEAD_BYTES = KAFKA_AT_LEADER_EPOCH, ABORT_MARKER = 0 };

struct walk {
    struct kafka_committed *c;
    /* The first n_open transactions have begun, and lack their marker. Those from `next` on have
     * not begun. */
    struct kafka_aborted_transaction *aborted;
    size_t n_open, next, n_aborted;
    uint64_t least_offset; /* of the next record */
    replog_error *err;
};

static replog_status malformed(struct walk *w, const char *why) {
    return error_set(w->err, REPLOG_DATA_LOSS, "%s", why);
}

static void skip_to(struct kafka_committed *c, uint64_t offset) {
    c->offset = max_u64(c->offset, min_u64(offset, c->end_offset));
}

/* `fault` may be NULL. It concerns only this record, so it counts only if that is to be visited. */
static replog_status pass_on(struct walk *w, uint64_t offset, const struct kafka_record *r,
                             enum kafka_codec codec, const replog_error *fault) {
    struct kafka_committed *c = w->c;
    if (offset < w->least_offset || offset >= INT64_MAX)
        return malformed(w, "the offsets of its records do not ascend");
    w->least_offset = offset + 1;
    skip_to(c, offset);
    if (offset != c->offset || offset >= c->end_offset) return REPLOG_OK;
    if (fault) return error_copy(w->err, fault);
    c->offset++;
    c->visit(c->user, offset, r, codec);
    return REPLOG_OK;
}

/* Takes a batch or a message. Returns an empty slice if the bytes end before it does. */
static struct slice take_entry(struct slice *rest) {
    if (rest->size_bytes < ENTRY_HEAD_BYTES) return (struct slice){0};
    uint32_t length = (uint32_t)kafka_get(rest->data + KAFKA_AT_LENGTH, 4);
    if (length > rest->size_bytes - ENTRY_HEAD_BYTES) return (struct slice){0};
    const struct slice entry = {rest->data, ENTRY_HEAD_BYTES + (size_t)length};
    *rest = (struct slice){rest->data + entry.size_bytes, rest->size_bytes - entry.size_bytes};
    return entry;
}

static replog_status check_inflation(struct walk *w, enum kafka_error error, enum kafka_flaw flaw) {
    if (error == KAFKA_STORAGE_ERROR) return error_no_memory(w->err, "a batch");
    if (error == KAFKA_MESSAGE_TOO_LARGE)
        return error_set(w->err, REPLOG_INVALID_ARGUMENT,
                         "its batch has over %d bytes without compression", KAFKA_MAX_HUGE_BYTES);
    if (error == KAFKA_INVALID_RECORD) return malformed(w, KAFKA_MALFORMED_RECORDS);
    return error || flaw == KAFKA_AMBIGUOUS
               ? malformed(w, "its batch breaks the format of its codec")
               : REPLOG_OK;
}

/* ---- The formats 0 and 1. Brokers still send records that were stored before Kafka 0.11. */

struct message {
    uint64_t offset;
    int64_t magic, attributes;
    struct kafka_record record;
};

static int64_t take_number(struct cursor *c, unsigned width) {
    const uint8_t *bytes = cursor_bytes(c, width);
    return bytes ? kafka_get(bytes, width) : 0;
}

static struct slice take_bytes(struct cursor *c) {
    int64_t n = take_number(c, 4);
    return n < 0 ? (struct slice){0} : (struct slice){cursor_bytes(c, (size_t)n), (size_t)n};
}

static bool parse_message(struct slice entry, struct message *m) {
    struct cursor c = {.data = entry.data, .size_bytes = entry.size_bytes};
    m->offset = (uint64_t)take_number(&c, 8);
    (void)take_number(&c, 4);
    uint32_t crc = (uint32_t)take_number(&c, 4);
    m->magic = take_number(&c, 1);
    m->attributes = take_number(&c, 1);
    int64_t time_ms = m->magic ? take_number(&c, 8) : -1;
    const struct slice key = take_bytes(&c), value = take_bytes(&c);
    m->record = (struct kafka_record){.extras = {.flags = EXTRA_TIME, .time_ms = time_ms}};
    kafka_record_set_content(&m->record, key, value);
    return !c.failed && c.offset == c.size_bytes && (m->magic == 0 || m->magic == 1) &&
           crc == crc32_z(0, entry.data + KAFKA_AT_MAGIC, entry.size_bytes - KAFKA_AT_MAGIC);
}

/* With format 1, the offsets within a wrapper are relative, and it has the last one itself. */
static replog_status visit_wrapped(struct walk *w, const struct message *wrapper,
                                   struct slice all) {
    struct message m = {0};
    struct slice rest = all;
    do {
        if (!parse_message(take_entry(&rest), &m) || (m.attributes & 7))
            return malformed(w, KAFKA_MALFORMED_RECORDS);
    } while (rest.size_bytes);
    uint64_t base = wrapper->magic && wrapper->offset ? wrapper->offset - m.offset : 0;
    replog_status status = REPLOG_OK;
    while (!status && parse_message(take_entry(&all), &m)) {
        if (wrapper->magic && (wrapper->attributes & KAFKA_APPEND_TIME))
            m.record.extras.time_ms = wrapper->record.extras.time_ms;
        status = pass_on(w, base + m.offset, &m.record, (enum kafka_codec)(wrapper->attributes & 7),
                         NULL);
    }
    return status;
}

/* With format 0, Kafka has computed the checksum of an LZ4 frame's header over other bytes. */
static void mend_lz4(struct buffer *frame) {
    enum { AT_FLAGS = 4, HAS_CONTENT_SIZE = 8, LONGEST_HEADER_BYTES = 15 };
    if (frame->size_bytes < LONGEST_HEADER_BYTES) return;
    size_t n = frame->data[AT_FLAGS] & HAS_CONTENT_SIZE ? 10 : 2;
    frame->data[AT_FLAGS + n] = (uint8_t)(XXH32(frame->data + AT_FLAGS, n, 0) >> 8);
}

static replog_status visit_message(struct walk *w, struct slice entry) {
    struct message m;
    if (!parse_message(entry, &m))
        return malformed(w, "its message is malformed, or has a wrong CRC");
    enum kafka_codec codec = (enum kafka_codec)(m.attributes & 7);
    if (!codec) return pass_on(w, m.offset, &m.record, codec, NULL);
    struct kafka_inflated out = {0};
    struct buffer frame = {0};
    buffer_append(&frame, m.record.value.data, m.record.value.size_bytes);
    if (codec == KAFKA_LZ4 && m.magic == 0) mend_lz4(&frame);
    enum kafka_error error =
        frame.failed ? KAFKA_STORAGE_ERROR
                     : kafka_inflate_growing(codec, (struct slice){frame.data, frame.size_bytes},
                                             true, true, &out);
    replog_status status = check_inflation(w, error, out.flaw);
    if (!status) status = visit_wrapped(w, &m, (struct slice){out.data, out.size_bytes});
    free(out.data);
    buffer_free(&frame);
    return status;
}

/* ---- Format 2 */

static int compare_transactions(const void *a, const void *b) {
    const struct kafka_aborted_transaction *x = a, *y = b;
    return (x->first_offset > y->first_offset) - (x->first_offset < y->first_offset);
}

static bool is_aborted(struct walk *w, int64_t producer_id, uint64_t last_offset) {
    while (w->next < w->n_aborted && (uint64_t)w->aborted[w->next].first_offset <= last_offset)
        w->aborted[w->n_open++] = w->aborted[w->next++];
    for (size_t i = 0; i < w->n_open; i++)
        if (w->aborted[i].producer_id == producer_id) return true;
    return false;
}

/* The key of a marker has a version and a type. */
static void take_marker(struct walk *w, int64_t producer_id, struct slice key) {
    if (key.size_bytes < 4 || kafka_get(key.data + 2, 2) != ABORT_MARKER) return;
    for (size_t i = w->n_open; i-- > 0;)
        if (w->aborted[i].producer_id == producer_id) w->aborted[i] = w->aborted[--w->n_open];
}

static replog_status visit_records(struct walk *w, struct slice batch) {
    const uint8_t *h = batch.data;
    int64_t attributes = kafka_get(h + KAFKA_AT_ATTRIBUTES, 2);
    struct kafka_records all = {.may_be_large = true, .may_be_huge = true};
    enum kafka_error error = kafka_records_open(&all, batch);
    replog_status status = check_inflation(w, error, all.flaw);
    for (struct kafka_record r; !status && all.n_left && w->c->offset < w->c->end_offset;) {
        error = kafka_records_next(&all, &r);
        if (attributes & KAFKA_APPEND_TIME)
            r.extras.time_ms = kafka_get(h + KAFKA_AT_LATEST_TIME, 8);
        if (error && all.why.status != REPLOG_INVALID_ARGUMENT)
            status = error_copy(w->err, &all.why);
        else if (r.delta < 0 || r.delta > kafka_get(h + KAFKA_AT_LAST_DELTA, 4))
            status = malformed(w, "a record has an offset outside its batch");
        else if (attributes & KAFKA_CONTROL)
            take_marker(w, kafka_get(h + KAFKA_AT_PRODUCER, 8), r.key);
        else
            status = pass_on(w, (uint64_t)kafka_get(h, 8) + (uint64_t)r.delta, &r,
                             kafka_batch_codec(batch), error ? &all.why : NULL);
    }
    kafka_records_close(&all);
    return status;
}

static replog_status visit_batch(struct walk *w, struct slice batch) {
    const uint8_t *h = batch.data;
    if (batch.size_bytes < KAFKA_BATCH_HEADER_BYTES || !kafka_batch_is_sealed(batch))
        return malformed(w, "its batch has a wrong CRC");
    int64_t first = kafka_get(h, 8), last_delta = kafka_get(h + KAFKA_AT_LAST_DELTA, 4);
    int64_t attributes = kafka_get(h + KAFKA_AT_ATTRIBUTES, 2);
    if (first < 0 || last_delta < 0 || (uint64_t)first < w->least_offset)
        return malformed(w, "the offsets of its batches do not ascend");
    uint64_t last = (uint64_t)first + (uint64_t)last_delta;
    bool is_void = is_aborted(w, kafka_get(h + KAFKA_AT_PRODUCER, 8), last) &&
                   (attributes & (KAFKA_TRANSACTIONAL | KAFKA_CONTROL)) == KAFKA_TRANSACTIONAL;
    skip_to(w->c, (uint64_t)first);
    bool has_records =
        !is_void && kafka_get(h + KAFKA_AT_COUNT, 4) && w->c->offset < w->c->end_offset;
    replog_status status = has_records ? visit_records(w, batch) : REPLOG_OK;
    if (!status) skip_to(w->c, w->least_offset = last + 1);
    return status;
}

replog_status kafka_committed_visit(struct kafka_committed *c,
                                    struct kafka_fetched_partition *fetched, replog_error *err) {
    struct walk w = {c, fetched->aborted_transactions.items,
                     .n_aborted = fetched->aborted_transactions.n, .err = err};
    struct slice rest = fetched->records, entry;
    replog_status status = REPLOG_OK;
    if (w.n_aborted) qsort(w.aborted, w.n_aborted, sizeof *w.aborted, compare_transactions);
    while (!status && c->offset < c->end_offset && (entry = take_entry(&rest)).data)
        status = entry.size_bytes > KAFKA_AT_MAGIC && entry.data[KAFKA_AT_MAGIC] == 2
                     ? visit_batch(&w, entry)
                     : visit_message(&w, entry);
    return status;
}
