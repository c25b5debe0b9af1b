#include "replica/workers/store_space.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/logger.h"

enum {
    CHECK_EVERY_MS = 500, /* interval between two checks for space */
    RECLAIM_EVERY_MS = 1000,
    /* RocksDB recovers from most errors by itself, within about five seconds after there is
     * space. */
    DEFAULT_RECOVERY_MS = 10000
};

void store_space_init(struct store_space *s, const struct replica_io *io, const char *dir,
                      uint64_t size_bytes, uint64_t low_bytes, uint64_t recovery_ms) {
    *s = (struct store_space){.io = io,
                              .recovery_ms = recovery_ms ? recovery_ms : DEFAULT_RECOVERY_MS};
    (void)snprintf(s->dir.text, sizeof s->dir.text, "%s/store", dir);
    store_space_set_low(s, low_bytes);
    reserve_init(&s->reserve, io->disk, s->dir.text, size_bytes);
}

void store_space_set_low(struct store_space *s, uint64_t low_bytes) {
    atomic_store(&s->low_bytes, low_bytes);
}

/* Returns the free space from which a shortage is over. It is higher, so that nothing flaps. */
static uint64_t enough_bytes(const struct store_space *s) {
    uint64_t bytes = atomic_load(&s->low_bytes) + s->room_bytes;
    return bytes + bytes / 8;
}

void store_space_destroy(struct store_space *s) {
    reserve_destroy(&s->reserve);
}

void store_space_before_open(struct store_space *s) {
    (void)reserve_use(&s->reserve);
}

static uint64_t free_bytes(const struct store_space *s) {
    const struct disk *disk = s->io->disk;
    uint64_t bytes = 0;
    return disk->free_bytes(disk->ctx, s->dir.text, &bytes, NULL, NULL) == REPLOG_OK ? bytes
                                                                                     : UINT64_MAX;
}

static void reclaim(struct store_space *s, struct store *store, uint64_t now_ms) {
    replog_error err;
    if (now_ms < s->reclaim_ms) return;
    s->reclaim_ms = now_ms + RECLAIM_EVERY_MS;
    if (store->ops->reclaim(store, s->is_short || s->is_full, s->is_full ? 0 : s->free_bytes,
                            &err) != REPLOG_OK)
        log_problem(s->io->log, LOG_WARN, "store_frees_no_space", log_text("error", err.text));
}

uint64_t store_space_measure(struct store_space *s, struct store *store, uint64_t applied_bytes) {
    if (!store->ops->room_bytes) return WORKER_SLEEPS;
    uint64_t now_ms = clock_mono_ms();
    if (now_ms < s->measure_ms && applied_bytes < s->measure_at) return s->measure_ms - now_ms;
    s->room_bytes = store->ops->room_bytes(store);
    s->free_bytes = free_bytes(s);
    uint64_t least = s->is_short ? enough_bytes(s) : atomic_load(&s->low_bytes) + s->room_bytes;
    s->is_short = s->free_bytes < least;
    reclaim(s, store, now_ms);
    /* A byte for the store takes one in the log, one in a table, and one of room. */
    s->measure_at = s->is_short ? UINT64_MAX : applied_bytes + (s->free_bytes - least) / 8 + 1;
    s->measure_ms = now_ms + CHECK_EVERY_MS;
    return CHECK_EVERY_MS;
}

void store_space_before_flush(struct store_space *s) {
    bool has_reserve = s->reserve.size_bytes > 0 && !atomic_load(&s->reserve.is_used);
    if (has_reserve && free_bytes(s) < s->reserve.size_bytes) (void)reserve_use(&s->reserve);
}

bool store_space_failed(struct store_space *s) {
    uint64_t now_ms = clock_mono_ms();
    s->is_full = true;
    if (s->reserve.size_bytes == 0) return false;
    if (!atomic_load(&s->reserve.is_used)) (void)reserve_use(&s->reserve);
    if (s->checked_ms && now_ms - s->checked_ms < CHECK_EVERY_MS) return false;
    s->checked_ms = now_ms;
    replog_error ignored;
    bool has_space =
        reserve_try(s->io->disk, s->dir.text, s->reserve.size_bytes, &ignored) == REPLOG_OK;
    if (!has_space) s->failing_ms = 0;
    if (has_space && s->failing_ms == 0) s->failing_ms = now_ms;
    return has_space && now_ms - s->failing_ms >= s->recovery_ms;
}

void store_space_worked(struct store_space *s) {
    const struct reserve *reserve = &s->reserve;
    s->is_full = false;
    s->failing_ms = 0;
    if (reserve->size_bytes == 0 || !atomic_load(&reserve->is_used)) return;
    if (free_bytes(s) < enough_bytes(s) + reserve->size_bytes) return;
    (void)reserve_restore(&s->reserve, NULL); /* if this fails, the next flush tries again */
}
