#include "server/kafka/groups/group_store.h"

#include "base/error.h"
#include "state/keys.h"

replog_status group_store_each(struct store *store,
                               replog_status (*fn)(void *user, struct slice key, struct slice value,
                                                   replog_error *err),
                               void *user, replog_error *err) {
    struct store_scan *scan;
    struct store_op e;
    replog_status status = keys_scan(store, slice_of_text(GROUP_LOG), &(struct key_filter){0},
                                     (struct store_range){0}, &scan, &(uint64_t){0}, err);
    if (status != REPLOG_OK) return status;
    while (status == REPLOG_OK && (status = store->ops->scan_next(scan, &e, err)) == REPLOG_OK) {
        const struct slice key = {e.key.data + HISTORY_PREFIX_BYTES,
                                  e.key.size_bytes - HISTORY_PREFIX_BYTES};
        status = fn(user, key, e.value, err);
    }
    store->ops->scan_close(scan);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

replog_status group_store_decode(struct slice key, struct slice value, struct kafka_arena *arena,
                                 struct group_record *record, replog_error *err) {
    if (group_record_decode(key, value, arena, record)) return REPLOG_OK;
    return arena->failed ? error_no_memory(err, "a group")
                         : error_set(err, REPLOG_FAILED_PRECONDITION, GROUP_STORE_UNREADABLE);
}
