/* Encodes the entries of named logs, and reads their states and blocks from the store. Each
 * read of blocks checks that no block is missing. */
#include "state/entries/history.h"

#include <inttypes.h>

#include "base/error.h"
#include "record/given.h"
#include "state/entries/archived.h"

/* ---- The form */

static void put_sorted(struct buffer *out, uint64_t number) {
    buffer_u64(out, __builtin_bswap64(number));
}

void history_put_prefix(struct buffer *out, enum history_kind kind, uint64_t id) {
    buffer_u8(out, (uint8_t)kind);
    put_sorted(out, id);
}

void history_put_block_key(struct buffer *out, uint64_t id, uint64_t last_seq) {
    history_put_prefix(out, HISTORY_BLOCKS, id);
    put_sorted(out, last_seq);
}

void history_put_block(struct buffer *out, struct log_mark before, struct slice block) {
    buffer_u64(out, before.bytes);
    buffer_u64(out, before.records);
    buffer_append(out, block.data, block.size_bytes);
}

static replog_status malformed(replog_error *err) {
    return error_set(err, REPLOG_DATA_LOSS, "an entry of a named log in the store is malformed");
}

replog_status history_decode_block(const struct store_op *entry, struct history_block *block,
                                   replog_error *err) {
    struct cursor c = {.data = entry->value.data, .size_bytes = entry->value.size_bytes};
    block->before.data_seq = entry->seq;
    block->before.bytes = cursor_u64(&c);
    block->before.records = cursor_u64(&c);
    if (c.failed || entry->key.size_bytes < HISTORY_PREFIX_BYTES) return malformed(err);
    block->log_id = __builtin_bswap64(get_u64(entry->key.data + 1));
    block->bytes = c.data + c.offset;
    return block_check_stored(block->bytes, c.size_bytes - c.offset, &block->header, err);
}

static bool peek(struct slice value, struct block_header *h) {
    return value.size_bytes >= HISTORY_MARK_BYTES &&
           !block_peek(value.data + HISTORY_MARK_BYTES, value.size_bytes - HISTORY_MARK_BYTES, h,
                       NULL);
}

uint64_t history_data_seq(struct slice value) {
    struct block_header h;
    return peek(value, &h) ? block_data_seq(&h) : 0;
}

bool history_is_filler(struct slice value) {
    struct block_header h;
    return peek(value, &h) && (h.flags & BLOCK_LOST);
}

struct slice history_packed_batch(struct slice value) {
    struct block_header h;
    bool is_packed = peek(value, &h) && (h.flags & BLOCK_PACKED);
    return is_packed ? block_packing(value.data + HISTORY_MARK_BYTES).batch : (struct slice){0};
}

void history_put_name(struct buffer *out, struct slice name, const char *consumer) {
    buffer_u8(out, HISTORY_CATALOG);
    buffer_append(out, name.data, name.size_bytes);
    if (!consumer) return;
    buffer_u8(out, 0);
    buffer_append(out, consumer, strlen(consumer));
}

// clang-format off
#define STATE_NUMBERS(X) X(id) X(retain_ms) X(retain_bytes) X(drop_upto) X(first_seq) X(last_seq) \
    X(dropped.data_seq) X(dropped.bytes) X(dropped.records) \
    X(end.data_seq) X(end.bytes) X(end.records) X(carried_at)
#define ARCHIVED_NUMBERS(X) X(archived_seq) X(archived.data_seq) X(archived.bytes) \
    X(archived.records)
#define TIMER_NUMBERS(X) X(timers.n) X(timers.bytes) X(timers.bound.due_us) X(timers.bound.seq)
#define TXN_NUMBERS(X) X(txns.stable_seq) X(txns.stable_offset) X(txns.owed_seq) \
    X(txns.settled_seq) X(txns.n_open) X(txns.n_aborted)
// clang-format on

void history_put_state(struct buffer *out, const struct log_state *state) {
    size_t n_settings = TOPIC_SETTINGS;
    while (!state->txns.owed_seq && n_settings > 0 && state->topic[n_settings - 1] == 0)
        n_settings--;
    buffer_u8(out, state->no_kv);
#define PUT(field) buffer_u64(out, state->field);
    STATE_NUMBERS(PUT)
    if (state->archived_seq || state->timers.n || n_settings) {
        ARCHIVED_NUMBERS(PUT)
    }
    if (state->timers.n || n_settings) {
        TIMER_NUMBERS(PUT)
    }
    for (size_t i = 0; i < n_settings; i++) PUT(topic[i])
    if (state->txns.owed_seq) {
        TXN_NUMBERS(PUT)
    }
    if (state->txns.is_building) PUT(txns.is_building)
#undef PUT
}

static replog_status decode_state(struct slice name, struct slice value, uint64_t seq,
                                  struct log_state *state, replog_error *err) {
    struct cursor c = {.data = value.data, .size_bytes = value.size_bytes};
    if (name.size_bytes && !name_is_valid(name)) return malformed(err);
    *state = (struct log_state){.no_kv = cursor_u8(&c), .time_bound = seq};
    if (name.size_bytes) memcpy(state->name, name.data, name.size_bytes);
#define GET(field) state->field = cursor_u64(&c);
    STATE_NUMBERS(GET)
    if (c.offset < c.size_bytes) {
        ARCHIVED_NUMBERS(GET)
    }
    if (c.offset < c.size_bytes) {
        TIMER_NUMBERS(GET)
    }
    for (size_t i = 0; i < TOPIC_SETTINGS && c.offset < c.size_bytes; i++) GET(topic[i])
    if (c.offset < c.size_bytes) {
        TXN_NUMBERS(GET)
    }
    if (c.offset < c.size_bytes) GET(txns.is_building)
#undef GET
    return c.failed || c.offset != c.size_bytes ? malformed(err) : REPLOG_OK;
}

replog_status history_decode_log(const struct store_op *entry, struct log_state *state,
                                 replog_error *err) {
    struct slice name = {entry->key.data + 1, entry->key.size_bytes - 1};
    if (memchr(name.data, 0, name.size_bytes)) return REPLOG_NOT_FOUND;
    return decode_state(name, entry->value, entry->seq, state, err);
}

/* ---- Access to the store */

static struct slice slice_of(const struct buffer *b) {
    return (struct slice){b->data, b->size_bytes};
}

/* Reads an entry, and frees `key`. */
static replog_status get(struct store *store, struct buffer *key, struct buffer *value,
                         uint64_t *seq, replog_error *err) {
    replog_status status = key->failed ? error_no_memory(err, "a key")
                                       : store->ops->get_log(store, slice_of(key), value, seq, err);
    buffer_free(key);
    return status;
}

/* Opens a scan with the flags of `range`, and frees its bounds. */
replog_status history_open_scan(struct store *store, struct buffer bounds[2],
                                struct store_range range, struct store_scan **scan,
                                uint64_t *applied_seq, replog_error *err) {
    range.from = slice_of(&bounds[0]);
    range.to = slice_of(&bounds[1]);
    range.is_of_logs = true;
    replog_status status = bounds[0].failed || bounds[1].failed
                               ? error_no_memory(err, "a scan of the store")
                               : store->ops->scan_open(store, &range, scan, applied_seq, err);
    buffer_free(&bounds[0]);
    buffer_free(&bounds[1]);
    return status;
}

/* ---- Logs and keys */

/* Loads one entry of HISTORY_CATALOG: a log, which becomes *last, or a consumer of *last. */
static replog_status load_entry(struct log_table *table, const struct store_op *entry,
                                struct named_log **last, replog_error *err) {
    struct slice name = {entry->key.data + 1, entry->key.size_bytes - 1};
    const uint8_t *end = memchr(name.data, 0, name.size_bytes);
    struct log_state state;
    if (end) {
        struct slice consumer = {end + 1, name.size_bytes - (size_t)(end + 1 - name.data)};
        if (!*last || !(*last)->state.name[0] ||
            strcmp((*last)->state.name, (const char *)name.data) != 0)
            return malformed(err);
        return consumer_table_load_stored((*last)->consumers, consumer, entry->value, err);
    }
    replog_status status = decode_state(name, entry->value, entry->seq, &state, err);
    if (status != REPLOG_OK) return status;
    *last = log_table_load(table, &state);
    return *last ? REPLOG_OK : error_no_memory(err, "the table of logs");
}

/* Opens a scan after the log with that name and its consumers; NULL: before all. */
static replog_status open_catalog(struct store *store, const char *name, struct store_scan **scan,
                                  replog_error *err) {
    struct buffer bounds[2] = {{0}};
    uint64_t applied_seq;
    history_put_name(&bounds[0], slice_of_text(name ? name : ""), NULL);
    if (name) buffer_u8(&bounds[0], 1);
    buffer_u8(&bounds[1], HISTORY_CATALOG + 1);
    return history_open_scan(store, bounds, (struct store_range){0}, scan, &applied_seq, err);
}

replog_status history_next_log(struct store *store, const char *name, struct log_state *state,
                               replog_error *err) {
    struct store_scan *scan = NULL;
    struct store_op entry;
    replog_status status = open_catalog(store, name, &scan, err);
    if (status != REPLOG_OK) return status;
    status = store->ops->scan_next(scan, &entry, err);
    if (status == REPLOG_OK && history_decode_log(&entry, state, err)) status = malformed(err);
    store->ops->scan_close(scan);
    return status;
}

replog_status history_find_id(struct store *store, uint64_t id, struct log_state *state,
                              replog_error *err) {
    struct store_scan *scan = NULL;
    struct store_op entry;
    replog_status status = open_catalog(store, NULL, &scan, err);
    if (status != REPLOG_OK) return status;
    while ((status = store->ops->scan_next(scan, &entry, err)) == REPLOG_OK) {
        status = history_decode_log(&entry, state, err);
        if (status == REPLOG_OK ? state->id == id : status != REPLOG_NOT_FOUND) break;
    }
    store->ops->scan_close(scan);
    return status;
}

/* Returns NOT_FOUND if the log has no epochs. */
static replog_status get_epochs(struct store *store, struct named_log *log, replog_error *err) {
    struct buffer key = {0}, value = {0};
    history_put_prefix(&key, HISTORY_EPOCHS, log->state.id);
    replog_status status = get(store, &key, &value, &(uint64_t){0}, err);
    if (status == REPLOG_OK && !epochs_decode(slice_of(&value), &log->epochs))
        status =
            error_set(err, REPLOG_DATA_LOSS, "the epochs of log %s are malformed", log->state.name);
    buffer_free(&value);
    return status;
}

replog_status history_load_epochs(struct store *store, struct log_table *table, replog_error *err) {
    struct named_log *log = log_table_default(table);
    for (size_t i = 0; log; log = log_table_at(table, i++)) {
        replog_status status = get_epochs(store, log, err);
        if (status == REPLOG_NOT_FOUND)
            return error_set(err, REPLOG_DATA_LOSS, "the store lacks the epochs of log '%s'",
                             log->state.name);
        if (status != REPLOG_OK) return status;
    }
    return REPLOG_OK;
}

static replog_status get_given(struct store *store, struct named_log *log, replog_error *err) {
    struct buffer key = {0}, value = {0};
    history_put_prefix(&key, HISTORY_GIVEN, log->state.id);
    replog_status status = get(store, &key, &value, &(uint64_t){0}, err);
    if (status == REPLOG_OK && !given_is_valid(slice_of(&value))) status = malformed(err);
    if (status == REPLOG_OK && !given_merge(&log->given, slice_of(&value)))
        status = error_no_memory(err, "the settings of a topic");
    buffer_free(&value);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

replog_status history_load_given(struct store *store, struct log_table *table, replog_error *err) {
    replog_status status = REPLOG_OK;
    for (size_t i = 0; status == REPLOG_OK && i < log_table_count(table); i++)
        status = get_given(store, log_table_at(table, i), err);
    return status;
}

replog_status history_load(struct store *store, struct log_table *table, replog_error *err) {
    struct store_scan *scan = NULL;
    struct named_log *last = NULL;
    struct store_op entry;
    replog_status status = open_catalog(store, NULL, &scan, err);
    if (status != REPLOG_OK) return status;
    while (status == REPLOG_OK && (status = store->ops->scan_next(scan, &entry, err)) == REPLOG_OK)
        status = load_entry(table, &entry, &last, err);
    store->ops->scan_close(scan);
    log_table_loaded(table);
    if (status != REPLOG_NOT_FOUND) return status;
    return archived_get_state(store, log_table_archive(table), err);
}

replog_status history_find_log(struct store *store, struct slice name, struct log_state *state,
                               replog_error *err) {
    struct buffer key = {0}, value = {0};
    uint64_t seq = 0;
    history_put_name(&key, name, NULL);
    replog_status status = get(store, &key, &value, &seq, err);
    if (status == REPLOG_OK) status = decode_state(name, slice_of(&value), seq, state, err);
    buffer_free(&value);
    if (status != REPLOG_NOT_FOUND) return status;
    if (name.size_bytes)
        return error_caused(err, status, REPLOG_CAUSE_NO_LOG, HISTORY_NO_LOG, (int)name.size_bytes,
                            (const char *)name.data);
    *state = (struct log_state){.first_seq = 1};
    return REPLOG_OK;
}

replog_status history_refresh(struct store *store, struct log_state *state, replog_error *err) {
    struct log_state now = {0};
    replog_status status = history_find_log(store, slice_of_text(state->name), &now, err);
    if (status == REPLOG_NOT_FOUND || (status == REPLOG_OK && now.id != state->id))
        return error_caused(err, REPLOG_NOT_FOUND, REPLOG_CAUSE_NO_LOG,
                            "there is no log %s: it was deleted during this call", state->name);
    if (status == REPLOG_OK) *state = now;
    return status;
}

replog_status history_key_seq(struct store *store, uint64_t id, struct slice key, uint64_t *seq,
                              replog_error *err) {
    struct buffer whole = {0};
    history_put_prefix(&whole, HISTORY_KEYS, id);
    buffer_append(&whole, key.data, key.size_bytes);
    replog_status status = get(store, &whole, NULL, seq, err);
    if (status == REPLOG_OK) *seq &= ~HISTORY_EXPIRES;
    return status;
}

/* ---- Blocks */

replog_status history_gap(const char *log, uint64_t first_seq, uint64_t last_seq,
                          replog_error *err) {
    return error_caused(err, REPLOG_DATA_LOSS, CAUSE_STORE_GAP,
                        "the store lacks seq %" PRIu64 " to %" PRIu64 " of %s%s", first_seq,
                        last_seq, log[0] ? "log " : "the default log", log);
}

replog_status history_lost(struct store *store, uint64_t id, uint64_t seq, replog_error *err) {
    if (store->ops->suspect) store->ops->suspect(store, id, seq);
    if (!err) return REPLOG_DATA_LOSS;
    const replog_error why = *err;
    return error_caused(err, REPLOG_DATA_LOSS, CAUSE_BLOCKS_LOST, "%s", why.text);
}

replog_status history_miscount(const char *log, uint64_t seq, replog_error *err) {
    return error_caused(err, REPLOG_DATA_LOSS, CAUSE_STORE_GAP,
                        "the store has a wrong offset at seq %" PRIu64 " of log %s", seq, log);
}

static replog_status read_block(struct history_cursor *c, struct history_block *block,
                                replog_error *err) {
    struct store_op entry;
    replog_status status = c->store->ops->scan_next(c->scan, &entry, err);
    if (status != REPLOG_OK || history_decode_block(&entry, block, err) == REPLOG_OK) return status;
    return history_lost(c->store, c->log.id, history_key_number(entry.key, 1), err);
}

/* Opens the scan at next_seq, and reads its first block, if it has one. */
static replog_status begin(struct history_cursor *c, bool may_skip_damage, replog_error *err) {
    struct buffer bounds[2] = {{0}};
    const struct store_range range = {.may_skip_damage = may_skip_damage,
                                      .is_for_client = c->is_for_client};
    history_put_block_key(&bounds[0], c->log.id, c->next_seq);
    history_put_prefix(&bounds[1], HISTORY_BLOCKS, c->log.id + 1);
    replog_status status =
        history_open_scan(c->store, bounds, range, &c->scan, &c->applied_seq, err);
    if (status == REPLOG_OK) status = read_block(c, &c->first, err);
    c->is_empty = status == REPLOG_NOT_FOUND;
    c->has_first = status == REPLOG_OK;
    return c->is_empty ? REPLOG_OK : status;
}

static replog_status skipped(replog_error *err) {
    return error_set(err, REPLOG_UNAVAILABLE, "a scan of the store has skipped blocks");
}

/* Checks, with a scan that does not skip damage, that the store has no block from next_seq to
 * last_seq. */
static replog_status check_absent(const struct history_cursor *c, uint64_t last_seq,
                                  replog_error *err) {
    struct history_cursor careful = {.store = c->store, .log = c->log, .next_seq = c->next_seq};
    replog_status status = begin(&careful, false, err);
    bool is_there = !careful.is_empty && careful.first.header.first_seq <= last_seq;
    history_close(&careful);
    return status == REPLOG_OK && is_there ? skipped(err) : status;
}

/* Reports missing blocks from next_seq on, or the damage that is the cause. */
static replog_status missing(const struct history_cursor *c, uint64_t last_seq, replog_error *err) {
    replog_status status = check_absent(c, last_seq, err);
    if (status != REPLOG_OK) return status;
    (void)history_gap(c->log.name, c->next_seq, last_seq, err);
    return history_lost(c->store, c->log.id, c->next_seq, err);
}

/* Checks that the scan has skipped no control records from next_seq to last_seq. A mark's data_seq
 * cannot show that, because it counts only PUT and DELETE. In a named log, the only such record is
 * the COMMIT right after data_seq. */
static replog_status check_control_blocks(const struct history_cursor *c, uint64_t data_seq,
                                          uint64_t last_seq, replog_error *err) {
    struct buffer key = {0};
    uint64_t unused;
    if (last_seq < c->next_seq) return REPLOG_OK;
    if (c->log.id == 0) return check_absent(c, last_seq, err);
    if (c->next_seq != data_seq + 1) return REPLOG_OK;
    history_put_block_key(&key, c->log.id, c->next_seq);
    replog_status status = get(c->store, &key, NULL, &unused, err);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status ? status : skipped(err);
}

/* Checks that the log has no record between next_seq and the scan's first block, except records
 * that were trimmed or archived. */
static replog_status check_beginning(const struct history_cursor *c, replog_error *err) {
    struct log_mark before = c->is_empty ? c->log.end : c->first.before;
    uint64_t last_seq = c->is_empty ? c->log.last_seq : c->first.header.first_seq - 1;
    struct log_state now = c->log;
    if (c->applied_seq < c->log.last_seq)
        return error_set(err, REPLOG_UNAVAILABLE, "the store is being filled");
    if (before.data_seq < c->next_seq)
        return check_control_blocks(c, before.data_seq, last_seq, err);
    replog_status status = history_refresh(c->store, &now, err);
    if (status != REPLOG_OK || before.bytes <= log_state_local_mark(&now).bytes) return status;
    return missing(c, last_seq, err);
}

static replog_status open_cursor(struct history_cursor *c, uint64_t seq, replog_error *err) {
    replog_status status = history_refresh(c->store, &c->log, err);
    c->next_seq = max_u64(seq, log_state_local_seq(&c->log));
    if (status == REPLOG_OK) status = begin(c, true, err);
    c->next_bytes = c->first.before.bytes;
    c->next_offset = c->first.before.records;
    return status ? status : check_beginning(c, err);
}

replog_status history_open(struct history_cursor *c, struct store *store,
                           const struct log_state *log, uint64_t seq, replog_error *err) {
    *c = (struct history_cursor){.store = store, .log = *log};
    return open_cursor(c, seq, err);
}

replog_status history_open_for_client(struct history_cursor *c, struct store *store,
                                      const struct log_state *log, uint64_t seq,
                                      replog_error *err) {
    *c = (struct history_cursor){.store = store, .log = *log, .is_for_client = true};
    return open_cursor(c, seq, err);
}

replog_status history_next(struct history_cursor *c, struct history_block *block,
                           replog_error *err) {
    if (c->is_empty) return REPLOG_NOT_FOUND;
    *block = c->first;
    c->first.bytes = NULL;
    replog_status status = block->bytes ? REPLOG_OK : read_block(c, block, err);
    if (status == REPLOG_NOT_FOUND && c->next_bytes < c->log.end.bytes)
        return missing(c, c->log.last_seq, err);
    if (status != REPLOG_OK) return status;
    if (block->before.bytes != c->next_bytes) return missing(c, block->header.first_seq - 1, err);
    if (c->log.id && block->before.records != c->next_offset)
        return history_miscount(c->log.name, block->header.first_seq, err);
    c->next_offset += block_data_count(&block->header);
    c->next_seq = block_last_seq(&block->header) + 1;
    c->next_bytes += block->header.length;
    return REPLOG_OK;
}

void history_close(struct history_cursor *c) {
    if (c->scan) c->store->ops->scan_close(c->scan);
    c->scan = NULL;
}
