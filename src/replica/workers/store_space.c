#include "replica/workers/store_space.h"

#include <stdio.h>

#include "base/clock.h"

enum {
    CHECK_EVERY_MS = 500, /* interval between two checks for space while the store fails */
    /* RocksDB recovers from most errors by itself, within about five seconds after there is
     * space. */
    DEFAULT_RECOVERY_MS = 10000
};

void store_space_init(struct store_space *s, const struct replica_io *io, const char *dir,
                      uint64_t size_bytes, uint64_t low_bytes, uint64_t recovery_ms) {
    char store[WAL_PATH_BYTES];
    (void)snprintf(store, sizeof store, "%s/store", dir);
    *s = (struct store_space){
        .io = io, .dir = dir, .recovery_ms = recovery_ms ? recovery_ms : DEFAULT_RECOVERY_MS};
    store_space_set_low(s, low_bytes);
    reserve_init(&s->reserve, io->disk, store, size_bytes);
}

void store_space_set_low(struct store_space *s, uint64_t low_bytes) {
    atomic_store(&s->keep_free_bytes, low_bytes + low_bytes / 8); /* so that it does not flap */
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
    return disk->free_bytes(disk->ctx, s->dir, &bytes, NULL, NULL) == REPLOG_OK ? bytes
                                                                                : UINT64_MAX;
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
    bool has_space = reserve_try(s->io->disk, s->dir, s->reserve.size_bytes, &ignored) == REPLOG_OK;
    if (!has_space) s->failing_ms = 0;
    if (has_space && s->failing_ms == 0) s->failing_ms = now_ms;
    return has_space && now_ms - s->failing_ms >= s->recovery_ms;
}

void store_space_worked(struct store_space *s) {
    const struct reserve *reserve = &s->reserve;
    s->is_full = false;
    s->failing_ms = 0;
    if (reserve->size_bytes == 0 || !atomic_load(&reserve->is_used)) return;
    if (free_bytes(s) < atomic_load(&s->keep_free_bytes) + reserve->size_bytes) return;
    (void)reserve_restore(&s->reserve, NULL); /* if this fails, the next flush tries again */
}
