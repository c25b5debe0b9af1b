/* Writes the expiries of keys, and hides expired keys from gets, scans and conditions. */
#include "state/entries/keys.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "state/entries/timer_store.h"

enum { EXPIRY_BYTES = 8, MAX_EXPIRED = 1 << 18, FEW_TIMERS = 256 };
static const struct slice dated_key = {(const uint8_t *)"e", 1};

static struct slice slice_of(const struct buffer *b) {
    return (struct slice){b->data, b->size_bytes};
}

/* ---- Writing */

void keys_begin_expiries(struct store_batch *b, const struct log_table *logs, uint64_t seq) {
    const struct named_log *log;
    bool has_timers = false;
    for (size_t i = 0; (log = log_table_at(logs, i)); i++)
        has_timers |= log->state.timers.n > 0 && !log->state.no_kv;
    store_batch_add(b, STORE_LOG_PUT, has_timers ? seq : 0, dated_key, (struct slice){0});
}

void keys_put_expiring(struct store_batch *b, uint64_t log_id, const struct block_header *h,
                       const uint8_t *bytes) {
    replog_record r;
    for (struct block_walk walk = {0}; block_next(bytes, h, &walk, &r);) {
        if (!r.key_bytes) continue;
        uint64_t expires_us = timer_expiry_of(h, &r);
        if (expires_us) r.seq |= HISTORY_EXPIRES;
        history_put_key(b, log_id, &r);
        if (expires_us) buffer_u64(&b->bytes, expires_us);
    }
}

/* ---- The filter */

/* Finds the seq below which a key may be undated and have expired; 0: no key has. */
static replog_status find_dated_seq(struct store *store, struct key_scope scope, uint64_t *seq,
                                    replog_error *err) {
    *seq = 0;
    if (scope.timers_us > scope.now_us) return REPLOG_OK;
    replog_status status = store->ops->get_log(store, dated_key, NULL, seq, err);
    if (status == REPLOG_NOT_FOUND) *seq = UINT64_MAX;
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* Opens the due timers. Read the keys afterwards: a timer that has left the store by then has taken
 * its key along. */
static replog_status open_due(struct timer_cursor *c, struct store *store, struct key_scope scope,
                              replog_error *err) {
    return timer_cursor_open(c, store, scope.log_id, (struct timer_place){scope.timers_us, 0},
                             scope.now_us + 1, err);
}

/* Lists the due expiries of the PUTs below end_seq. */
static replog_status list_expired(struct store *store, struct key_scope scope, uint64_t end_seq,
                                  struct key_filter *f, replog_error *err) {
    struct timer_cursor c;
    uint64_t seq;
    replog_status status = open_due(&c, store, scope, err);
    while (!status && !(status = timer_cursor_next_put(&c, &seq, err))) {
        if (seq >= end_seq) continue;
        if (f->n == MAX_EXPIRED)
            status = error_set(err, REPLOG_UNAVAILABLE,
                               "more than %d expired keys of version 0.6 wait for their deletion: "
                               "retry, and see 'replog status' and 'replog log list'",
                               MAX_EXPIRED);
        else if (ARRAY_GROW(f->expired, f->n, f->capacity))
            f->expired[f->n++] = seq;
        else
            status = error_no_memory(err, "a list of expired keys");
    }
    timer_cursor_close(&c);
    if (f->n > 1) qsort(f->expired, f->n, sizeof *f->expired, array_compare_u64);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

void key_filter_free(struct key_filter *f) {
    free(f->expired);
    *f = (struct key_filter){.now_us = f->now_us};
}

struct key_version key_filter_apply(const struct key_filter *f, uint64_t entry_seq,
                                    struct slice *value) {
    struct key_version key = {.seq = entry_seq & ~HISTORY_EXPIRES};
    if ((entry_seq & HISTORY_EXPIRES) && value->size_bytes >= EXPIRY_BYTES) {
        value->size_bytes -= EXPIRY_BYTES;
        key.expires_us = get_u64(value->data + value->size_bytes);
    }
    bool is_listed = f->n && bsearch(&key.seq, f->expired, f->n, sizeof key.seq, array_compare_u64);
    if (!is_listed && !key_has_expired(key, f->now_us)) return key;
    value->size_bytes = 0;
    return (struct key_version){0};
}

/* ---- One key */

static replog_status read_entry(struct store *store, const struct buffer *key,
                                const struct key_filter *filter, struct buffer *value,
                                struct key_version *found, replog_error *err) {
    struct buffer own = {0}, *bytes = value ? value : &own;
    uint64_t seq = 0;
    buffer_clear(bytes);
    replog_status status = key->failed
                               ? error_no_memory(err, "a key")
                               : store->ops->get_log(store, slice_of(key), value, &seq, err);
    if (!status && !value && (seq & HISTORY_EXPIRES))
        status = store->ops->get_log(store, slice_of(key), bytes, &seq, err);
    if (!status && bytes->failed) status = error_no_memory(err, "a value");
    struct slice rest = slice_of(bytes);
    *found = key_filter_apply(filter, status ? 0 : seq, &rest);
    bytes->size_bytes = rest.size_bytes;
    buffer_free(&own);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* Finds the expiry of a PUT in its block. Returns false if the store no longer has that block. */
static bool read_expiry(struct store *store, uint64_t log_id, struct key_version *key) {
    struct buffer bounds[2] = {{0}};
    struct store_scan *scan;
    struct store_op entry;
    struct history_block b;
    replog_record r = {0};
    history_put_block_key(&bounds[0], log_id, key->seq);
    history_put_prefix(&bounds[1], HISTORY_BLOCKS, log_id + 1);
    if (history_open_scan(store, bounds, (struct store_range){0}, &scan, &(uint64_t){0}, NULL))
        return false;
    if (!store->ops->scan_next(scan, &entry, NULL) && !history_decode_block(&entry, &b, NULL) &&
        b.header.first_seq <= key->seq) {
        if (!(b.header.flags & BLOCK_TTL)) r.seq = key->seq;
        for (struct block_walk at = {0};
             r.seq < key->seq && block_next(b.bytes, &b.header, &at, &r);)
            key->expires_us = timer_expiry_of(&b.header, &r);
    }
    store->ops->scan_close(scan);
    return r.seq == key->seq;
}

/* Finds out whether an undated key has expired. In a backlog, its block answers sooner than the
 * timers do. */
static replog_status check_undated(struct store *store, struct key_scope scope, uint64_t key_seq,
                                   bool *has_expired, replog_error *err) {
    struct key_version key = {.seq = key_seq};
    struct timer_cursor c;
    uint64_t seq = 0;
    replog_status status = open_due(&c, store, scope, err);
    for (size_t n = 0; !status && !*has_expired; n++) {
        if (n == FEW_TIMERS && read_expiry(store, scope.log_id, &key)) {
            *has_expired = key_has_expired(key, scope.now_us);
            break;
        }
        status = timer_cursor_next_put(&c, &seq, err);
        *has_expired = !status && seq == key_seq;
    }
    timer_cursor_close(&c);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

replog_status keys_find(struct store *store, struct key_scope scope, struct slice key,
                        struct buffer *value, struct key_version *found, replog_error *err) {
    const struct key_filter filter = {.now_us = scope.now_us};
    struct buffer whole = {0};
    uint64_t dated_seq = 0;
    replog_status status;
    *found = (struct key_version){0};
    if (!scope.log_id) {
        status = store->ops->get(store, key, value, &found->seq, err);
        return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
    }
    history_put_prefix(&whole, HISTORY_KEYS, scope.log_id);
    buffer_append(&whole, key.data, key.size_bytes);
    status = read_entry(store, &whole, &filter, value, found, err);
    if (!status && found->seq && !found->expires_us)
        status = find_dated_seq(store, scope, &dated_seq, err);
    if (!status && found->seq < dated_seq) {
        uint64_t seq = found->seq;
        bool has_expired = false;
        status = check_undated(store, scope, seq, &has_expired, err);
        if (!status) status = read_entry(store, &whole, &filter, value, found, err);
        if (has_expired && found->seq == seq) found->seq = 0;
    }
    buffer_free(&whole);
    return status;
}

static replog_status find_keyed(struct store *store, struct slice name, struct log_state *state,
                                replog_error *err) {
    replog_status status = history_find_log(store, name, state, err);
    return status || !state->no_kv ? status : log_state_lacks_view(state, err);
}

/* Ids are never used again. So a log that exists before and after a read has existed during it. */
replog_status keys_get(struct store *store, struct slice log, uint64_t now_us, struct slice key,
                       struct buffer *value, struct key_version *found, replog_error *err) {
    struct log_state state = {0};
    replog_status status = log.size_bytes ? find_keyed(store, log, &state, err) : REPLOG_OK;
    if (!status) status = keys_find(store, key_scope_of(&state, now_us), key, value, found, err);
    if (status || found->seq) return status;
    status = state.id ? history_refresh(store, &state, err) : REPLOG_OK;
    return status ? status
                  : error_caused(err, REPLOG_NOT_FOUND, REPLOG_CAUSE_NO_KEY,
                                 "the key is not in the store");
}

/* ---- Many keys */

static replog_status prepare(struct store *store, struct slice log, struct log_state *state,
                             struct key_filter *filter, replog_error *err) {
    uint64_t dated_seq = 0;
    replog_status status = find_keyed(store, log, state, err);
    const struct key_scope scope = key_scope_of(state, filter->now_us);
    if (!status) status = find_dated_seq(store, scope, &dated_seq, err);
    if (status || dated_seq <= state->id) return status;
    return list_expired(store, scope, dated_seq, filter, err);
}

/* Checks after a snapshot that its log still exists, and lowers *as_of_seq to the end of the view.
 * ABORTED: that end is unknown, because it has moved since `before`. */
static replog_status date_snapshot(struct store *store, const struct log_state *before,
                                   uint64_t *as_of_seq, replog_error *err) {
    struct log_state after = *before;
    replog_status status = history_refresh(store, &after, err);
    if (status) return status;
    if (after.txns.settled_seq) *as_of_seq = min_u64(*as_of_seq, after.txns.settled_seq);
    if (after.txns.settled_seq == before->txns.settled_seq) return REPLOG_OK;
    return error_set(err, REPLOG_ABORTED, "the keys have changed at that moment: retry");
}

replog_status keys_get_many(struct store *store, struct slice log, struct key_filter *filter,
                            struct store_lookup lookup, uint64_t *applied_seq, replog_error *err) {
    struct buffer prefix = {0};
    struct log_state state = {0};
    replog_status status = prepare(store, log, &state, filter, err);
    if (status != REPLOG_OK) return status;
    history_put_prefix(&prefix, HISTORY_KEYS, state.id);
    lookup.prefix = slice_of(&prefix);
    status = prefix.failed ? error_no_memory(err, "a key")
                           : store->ops->get_logs(store, &lookup, applied_seq, err);
    buffer_free(&prefix);
    return status ? status : date_snapshot(store, &state, applied_seq, err);
}

replog_status keys_scan(struct store *store, struct slice log, struct key_filter *filter,
                        struct store_range range, struct store_scan **scan, uint64_t *applied_seq,
                        replog_error *err) {
    struct buffer bounds[2] = {{0}};
    struct log_state state = {0};
    replog_status status = prepare(store, log, &state, filter, err);
    if (status != REPLOG_OK) return status;
    history_put_prefix(&bounds[0], HISTORY_KEYS, state.id);
    buffer_append(&bounds[0], range.from.data, range.from.size_bytes);
    history_put_prefix(&bounds[1], HISTORY_KEYS, range.to.size_bytes ? state.id : state.id + 1);
    buffer_append(&bounds[1], range.to.data, range.to.size_bytes);
    status = history_open_scan(store, bounds, range, scan, applied_seq, err);
    if (status != REPLOG_OK) return status;
    status = date_snapshot(store, &state, applied_seq, err);
    if (status == REPLOG_OK) return status;
    store->ops->scan_close(*scan);
    *scan = NULL;
    return status;
}

bool keys_await_timers(struct store *store, struct slice log, uint64_t now_us) {
    struct log_state state;
    struct timer_cursor c;
    if (history_find_log(store, log, &state, NULL) != REPLOG_OK || !state.timers.n) return false;
    bool is_due = !timer_cursor_open(&c, store, state.id, state.timers.bound, now_us + 1, NULL) &&
                  !timer_cursor_next(&c, &(struct part){0}, NULL);
    timer_cursor_close(&c);
    return is_due;
}
