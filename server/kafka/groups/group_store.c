#include "server/kafka/groups/group_store.h"

#include "base/error.h"
#include "state/entries/keys.h"

static replog_status open_range(struct store *store, struct store_range range,
                                struct store_scan **scan, replog_error *err) {
    return keys_scan(store, slice_of_text(GROUP_LOG), &(struct key_filter){0}, range, scan,
                     &(uint64_t){0}, err);
}

static replog_status read_scan(struct store *store, struct store_scan *scan, group_entry_fn *fn,
                               void *user, replog_error *err) {
    replog_status status = REPLOG_OK;
    struct store_op e;
    while (status == REPLOG_OK && (status = store->ops->scan_next(scan, &e, err)) == REPLOG_OK) {
        const struct slice key = {e.key.data + HISTORY_PREFIX_BYTES,
                                  e.key.size_bytes - HISTORY_PREFIX_BYTES};
        status = fn(user, key, e.value, err);
    }
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

replog_status group_store_each(struct store *store, group_entry_fn *fn, void *user,
                               replog_error *err) {
    struct store_scan *scan = NULL;
    replog_status status = open_range(store, (struct store_range){0}, &scan, err);
    if (!status) status = read_scan(store, scan, fn, user, err);
    if (scan) store->ops->scan_close(scan);
    return status;
}

replog_status group_store_each_of_groups(struct store *store, group_entry_fn *fn, void *user,
                                         replog_error *err) {
    const struct store_range ranges[] = {
        {.to = {(const uint8_t *)TXN_KEY_PREFIX, sizeof TXN_KEY_PREFIX - 1}},
        {.from = {(const uint8_t *)TXN_KEYS_END, sizeof TXN_KEYS_END - 1}}};
    struct store_scan *scans[2] = {0};
    replog_status status = REPLOG_OK;
    for (size_t i = 0; i < 2 && !status; i++) status = open_range(store, ranges[i], &scans[i], err);
    for (size_t i = 0; i < 2 && scans[i]; i++) {
        if (!status) status = read_scan(store, scans[i], fn, user, err);
        store->ops->scan_close(scans[i]);
    }
    return status;
}

replog_status group_store_decode(struct slice key, struct slice value, struct kafka_arena *arena,
                                 struct group_record *record, replog_error *err) {
    if (group_record_decode(key, value, arena, record)) return REPLOG_OK;
    return arena->failed ? error_no_memory(err, "a group")
                         : error_set(err, REPLOG_FAILED_PRECONDITION, GROUP_STORE_UNREADABLE);
}
