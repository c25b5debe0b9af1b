#include "state/entries/rights_store.h"

#include "base/cause.h"
#include "base/error.h"

enum { HEAD_BYTES = 16, BEFORE_VALUE_BYTES = 9 };

void rights_store_apply(struct store_batch *b, const struct rights *t, struct slice changes) {
    for (struct slice key, value; access_change_next(&changes, &key, &value);) {
        const struct right *entry = rights_find(t, key);
        struct buffer *out =
            store_batch_key(b, entry ? STORE_LOG_PUT : STORE_LOG_DELETE, entry ? entry->seq : 0);
        buffer_u8(out, RIGHTS_STORE_KIND);
        buffer_append(out, key.data, key.size_bytes);
        if (!entry) continue;
        buffer_u64(store_batch_value(b), entry->since_seq);
        buffer_u8(out, entry->is_anonymous);
        buffer_append(out, value.data, value.size_bytes);
    }
    buffer_u8(store_batch_key(b, STORE_LOG_PUT, t->seq), RIGHTS_STORE_KIND);
    buffer_u64(store_batch_value(b), t->n);
    buffer_u64(&b->bytes, t->confirmed_seq);
}

static bool is_head(const struct store_op *entry) {
    return entry->key.size_bytes == 1 && entry->value.size_bytes == HEAD_BYTES;
}

void rights_store_count(const struct store_op *entry, uint64_t *n_left) {
    *n_left = is_head(entry) ? *n_left + get_u64(entry->value.data) : *n_left - 1;
}

replog_status rights_store_miscount(replog_error *err) {
    return error_caused(err, REPLOG_DATA_LOSS, CAUSE_STORE_GAP,
                        "the store has a wrong number of users and ACLs");
}

static replog_status load_entry(const struct store_op *op, struct rights **t, uint64_t *n_left,
                                replog_error *err) {
    enum {
        MOST_ENTRIES =
            RIGHTS_MAX_ACLS + RIGHTS_MAX_QUOTAS + RIGHTS_MAX_SETTINGS + 256 * RIGHTS_MAX_USERS
    };
    bool fits = *t ? op->value.size_bytes > BEFORE_VALUE_BYTES && *n_left > 0
                   : is_head(op) && get_u64(op->value.data) <= MOST_ENTRIES;
    if (!fits) return rights_store_miscount(err);
    rights_store_count(op, n_left);
    if (*t) {
        const struct right entry = {.is_anonymous = op->value.data[8],
                                    .seq = op->seq,
                                    .since_seq = get_u64(op->value.data),
                                    .key = {op->key.data + 1, op->key.size_bytes - 1},
                                    .value = {op->value.data + BEFORE_VALUE_BYTES,
                                              op->value.size_bytes - BEFORE_VALUE_BYTES}};
        return rights_add(*t, &entry) ? REPLOG_OK : error_no_memory(err, "the users and ACLs");
    }
    if (!(*t = rights_new(*n_left))) return error_no_memory(err, "the users and ACLs");
    (*t)->seq = op->seq;
    (*t)->confirmed_seq = get_u64(op->value.data + 8);
    return REPLOG_OK;
}

replog_status rights_store_load(struct store *store, struct rights **t, replog_error *err) {
    static const uint8_t bounds[] = {RIGHTS_STORE_KIND, RIGHTS_STORE_KIND + 1};
    const struct store_range range = {
        .from = {bounds, 1}, .to = {bounds + 1, 1}, .is_of_logs = true};
    struct store_scan *scan = NULL;
    struct store_op op;
    uint64_t n_left = 0;
    replog_status status = store->ops->scan_open(store, &range, &scan, &(uint64_t){0}, err);
    if (status != REPLOG_OK) return status;
    while (!status && !(status = store->ops->scan_next(scan, &op, err)))
        status = load_entry(&op, t, &n_left, err);
    store->ops->scan_close(scan);
    if (status != REPLOG_NOT_FOUND) return status;
    return n_left ? rights_store_miscount(err) : REPLOG_OK;
}
