/* Writes and searches the tree of the latest times of each named log. */
#include "state/entries/time_index.h"

#include "state/entries/history.h"
#include "state/entries/time_leads.h"

enum { KIND = 'm', BEGINNING = 0, OPEN_SPANS = 1, LOWEST_SPAN_BYTES = 64 << 10, NO_TIME = 1 };
/* Each deleted range slows the reads of RocksDB, so smaller trims delete single entries. */
enum { RANGE_FROM_BYTES = 16 << 20 };
#define UNKNOWN UINT64_MAX

static uint64_t bound_of(int64_t time_ms) {
    return time_ms < 0 ? NO_TIME : (uint64_t)time_ms + 2;
}

/* Returns the end of the span that has this byte of the log. */
static uint64_t end_of(uint64_t byte, unsigned height) {
    return (byte | (((uint64_t)LOWEST_SPAN_BYTES << 4 * height) - 1)) + 1;
}

/* ---- Entries */

struct span_key {
    uint8_t bytes[STORE_RANGE_KEY_BYTES];
};

static struct slice make_key(struct span_key *key, uint64_t log_id, uint64_t number) {
    return history_number_key(key->bytes, KIND, log_id, number);
}

enum { SEQ, BYTES, RECORDS, PLACE_NUMBERS };

static void put(struct store_batch *b, uint64_t log_id, uint64_t number, uint64_t seq,
                const uint64_t *values, size_t n) {
    struct span_key key;
    store_batch_add(b, STORE_LOG_PUT, seq, make_key(&key, log_id, number), (struct slice){0});
    for (size_t i = 0; i < n; i++) buffer_u64(&b->bytes, values[i]);
}

/* Leaves *seq and `values` unchanged if the entry is missing or malformed. */
static replog_status get(struct store *store, uint64_t log_id, uint64_t number, uint64_t *seq,
                         uint64_t *values, size_t n, replog_error *err) {
    struct span_key key;
    struct buffer value = {0};
    uint64_t stored_seq;
    replog_status status =
        store->ops->get_log(store, make_key(&key, log_id, number), &value, &stored_seq, err);
    if (status == REPLOG_OK && value.size_bytes == 8 * n) {
        *seq = stored_seq;
        for (size_t i = 0; i < n; i++) values[i] = get_u64(value.data + 8 * i);
    }
    buffer_free(&value);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

static void delete_entry(struct store_batch *b, uint64_t log_id, uint64_t number) {
    struct span_key key;
    store_batch_add(b, STORE_LOG_DELETE, 0, make_key(&key, log_id, number), (struct slice){0});
}

/* ---- Changes */

replog_status time_index_load(struct store *store, struct log_table *table, replog_error *err) {
    replog_status status = REPLOG_OK;
    struct named_log *log;
    for (size_t i = 0; status == REPLOG_OK && (log = log_table_at(table, i)); i++)
        if (log->state.time_bound)
            status = get(store, log->state.id, OPEN_SPANS, &log->applier.spans.number,
                         log->applier.spans.bounds, TIME_HEIGHTS, err);
    return status;
}

void time_index_begin(struct store_batch *b, struct log_state *log) {
    const uint64_t place[] = {log->last_seq + 1, log->end.bytes, log->end.records};
    bool has_blocks = log->end.bytes > log->dropped.bytes;
    log->time_bound = has_blocks ? UNKNOWN : NO_TIME;
    if (has_blocks) put(b, log->id, BEGINNING, 0, place, PLACE_NUMBERS);
}

static bool closes(const struct log_state *log, const struct block_header *h, unsigned height) {
    return log->end.bytes + h->length >= end_of(log->end.bytes, height);
}

/* Adds the bound of the lowest span to all open spans, and stores those that the block closes. */
static void close_spans(struct store_batch *b, struct named_log *log, const struct block_header *h,
                        uint64_t bound) {
    const struct log_state *s = &log->state;
    struct open_spans *spans = &log->applier.spans;
    const uint64_t place[] = {block_last_seq(h) + 1, s->end.bytes + h->length,
                              s->end.records + block_data_count(h)};
    bool are_known = spans->number == s->end.bytes / LOWEST_SPAN_BYTES;
    for (unsigned height = 0; height < TIME_HEIGHTS; height++) {
        uint64_t *own = &spans->bounds[height];
        *own = are_known || height == 0 ? max_u64(*own, bound) : UNKNOWN;
        if (!closes(s, h, height)) continue;
        put(b, s->id, end_of(s->end.bytes, height) + height, *own, place, PLACE_NUMBERS);
        *own = NO_TIME;
    }
    spans->number = place[BYTES] / LOWEST_SPAN_BYTES;
    put(b, s->id, OPEN_SPANS, spans->number, spans->bounds, TIME_HEIGHTS);
}

void time_index_add(struct store_batch *b, struct named_log *log, const struct block_header *h,
                    int64_t latest_ms) {
    struct log_state *s = &log->state;
    if (closes(s, h, 0)) close_spans(b, log, h, max_u64(s->time_bound, bound_of(latest_ms)));
    time_index_advance(s, h, latest_ms);
}

void time_index_advance(struct log_state *log, const struct block_header *h, int64_t latest_ms) {
    if (!log->time_bound) return;
    log->time_bound = closes(log, h, 0) ? NO_TIME : max_u64(log->time_bound, bound_of(latest_ms));
}

void time_index_trim(struct store_batch *b, const struct log_state *log, uint64_t dropped_bytes) {
    struct span_key from, to;
    uint64_t first = end_of(log->dropped.bytes, 0), kept = end_of(dropped_bytes, 0);
    if (!log->time_bound || kept <= first) return;
    if (kept - first >= RANGE_FROM_BYTES) {
        store_batch_add(b, STORE_LOG_DELETE_RANGE, 0, make_key(&from, log->id, first),
                        make_key(&to, log->id, kept));
        return;
    }
    for (uint64_t end = first; end < kept; end += LOWEST_SPAN_BYTES)
        for (unsigned height = 0; height < TIME_HEIGHTS && end_of(end - 1, height) == end; height++)
            delete_entry(b, log->id, end + height);
}

void time_index_forget(struct store_batch *b, const struct log_state *log) {
    if (!log->time_bound) return;
    time_index_trim(b, log, log->end.bytes);
    delete_entry(b, log->id, BEGINNING);
    delete_entry(b, log->id, OPEN_SPANS);
}

/* ---- Searches */

/* Skips spans from the place `at` on, always the highest span that cannot have the record. */
static replog_status skip_spans(struct store *store, const struct log_state *log, uint64_t offset,
                                uint64_t wanted, uint64_t at[PLACE_NUMBERS],
                                struct time_stretch *stretch, replog_error *err) {
    *stretch = (struct time_stretch){at[SEQ], UINT64_MAX};
    for (unsigned height = TIME_HEIGHTS; height-- > 0;) {
        uint64_t end = end_of(at[BYTES], height), bound = UNKNOWN, after[PLACE_NUMBERS] = {0};
        if (end > log->end.bytes) continue;
        replog_status status = get(store, log->id, end + height, &bound, after, PLACE_NUMBERS, err);
        if (status != REPLOG_OK) return status;
        if (after[BYTES] < end) continue; /* the entry is lost, or was just trimmed */
        stretch->end_offset = after[RECORDS];
        if (bound >= wanted && after[RECORDS] > offset) continue;
        memcpy(at, after, sizeof after);
        *stretch = (struct time_stretch){at[SEQ], UINT64_MAX};
        height = TIME_HEIGHTS;
    }
    bool is_open = end_of(at[BYTES], 0) > log->end.bytes;
    if (is_open && log->time_bound < wanted) stretch->seq = log->last_seq + 1;
    return REPLOG_OK;
}

replog_status time_index_find(struct store *store, const struct log_state *log, uint64_t offset,
                              int64_t time_ms, struct time_stretch *stretch, replog_error *err) {
    uint64_t first[] = {log->first_seq, log->dropped.bytes, log->dropped.records};
    uint64_t beginning[PLACE_NUMBERS] = {0}, unused;
    stretch->end_offset = UINT64_MAX;
    if (!log->time_bound) return time_leads_find(store, log, time_ms, &stretch->seq, err);
    replog_status status = get(store, log->id, BEGINNING, &unused, beginning, PLACE_NUMBERS, err);
    if (status != REPLOG_OK) return status;
    bool has_older_blocks = beginning[BYTES] > first[BYTES];
    if (has_older_blocks && offset < beginning[RECORDS]) {
        struct log_state older = *log;
        older.last_seq = beginning[SEQ] - 1;
        stretch->end_offset = beginning[RECORDS];
        status = time_leads_find(store, &older, time_ms, &stretch->seq, err);
        if (status != REPLOG_OK || stretch->seq < beginning[SEQ]) return status;
    }
    return skip_spans(store, log, offset, bound_of(time_ms), has_older_blocks ? beginning : first,
                      stretch, err);
}
