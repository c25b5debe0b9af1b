#include "replica/workers/fill_worker.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/logger.h"
#include "base/thread.h"

enum {
    SLICE_MS = 50,        /* interval between two slices of 1 MiB */
    BUSY_SLICE_MS = 1000, /* the same while the log is written, because a slice delays its syncs */
    SLICE_LOG_BYTES = 768 << 10, /* the next slice begins earlier if the log has grown by this size,
                                    so that spares do not run out */
    LARGE_WRITE_BYTES = 256 << 10, /* writes of this size are limited by the disk's bandwidth, so it
                                     is better not to write zeros first */
    /* After a slice, the worker rests for this many times its duration. A disk that is short of
     * bandwidth thus gets few zeros. */
    REST_TIMES = 7,
    LONGEST_REST_MS = 1000
};

enum state { STATE_IDLE, STATE_BUSY, STATE_DONE };

struct fill_worker {
    const struct replica_io *io;
    struct wal *wal;
    const char *dir;
    _Atomic uint64_t reserve_bytes;
    struct worker *worker;
    atomic_int state;
    struct wal_spare spare; /* owned by this worker while STATE_BUSY, otherwise by
                                               the write worker */
    uint64_t since_ms;      /* start of the wait for the next slice */
    uint64_t rest_until_ms;
    _Atomic uint64_t log_bytes, log_writes; /* written to the log since since_ms */
    atomic_bool stop;
};

static void restart_wait(struct fill_worker *f, uint64_t now_ms) {
    f->since_ms = now_ms;
    atomic_store(&f->log_bytes, 0);
    atomic_store(&f->log_writes, 0);
}

/* Returns the time until the next slice is due; 0: now. */
static uint64_t wait_for_slice(struct fill_worker *f) {
    uint64_t now_ms = clock_mono_ms(), waited_ms = now_ms - f->since_ms;
    uint64_t bytes = atomic_load(&f->log_bytes), writes = atomic_load(&f->log_writes);
    if (now_ms < f->rest_until_ms) return f->rest_until_ms - now_ms;
    if (bytes < SLICE_LOG_BYTES && waited_ms < SLICE_MS) return SLICE_MS - waited_ms;
    if (bytes < SLICE_LOG_BYTES && writes > 0 && waited_ms < BUSY_SLICE_MS) return SLICE_MS;
    bool is_large = writes > 0 && bytes / writes >= LARGE_WRITE_BYTES;
    restart_wait(f, now_ms);
    /* On a slow disk, a large write outlasts SLICE_MS, and the log would seem idle meanwhile. */
    if (is_large) f->rest_until_ms = now_ms + BUSY_SLICE_MS;
    return is_large ? SLICE_MS : 0;
}

/* Returns true if there is enough free disk space for another spare. The limit is well above the
 * reserve, because appends need the space more than spares do. */
static bool has_room(const struct fill_worker *f) {
    uint64_t free_bytes, reserve_bytes = atomic_load(&f->reserve_bytes);
    return f->io->disk->free_bytes(f->io->disk->ctx, f->dir, &free_bytes, NULL, NULL) ==
               REPLOG_OK &&
           free_bytes > reserve_bytes + reserve_bytes / 2;
}

static replog_status fill_slice(struct fill_worker *f, replog_error *err) {
    uint64_t began_ns = clock_mono_ns();
    replog_status status = wal_spare_fill(f->wal, &f->spare, err);
    uint64_t ended_ns = clock_mono_ns(), rest_ms = (ended_ns - began_ns) * REST_TIMES / 1000000;
    f->rest_until_ms = ended_ns / 1000000 + (rest_ms < LONGEST_REST_MS ? rest_ms : LONGEST_REST_MS);
    return status;
}

static uint64_t step(void *user) {
    struct fill_worker *f = user;
    if (atomic_load(&f->stop)) return WORKER_ENDS;
    if (atomic_load(&f->state) != STATE_BUSY) return WORKER_SLEEPS;
    uint64_t wait_ms = wait_for_slice(f);
    if (wait_ms > 0) return wait_ms;
    replog_error err;
    bool has_failed = false, has_space = has_room(f);
    if (has_space) has_failed = fill_slice(f, &err) != REPLOG_OK;
    if (has_failed)
        log_problem(f->io->log, LOG_WARN, "spare_segment_failed", log_text("error", err.text));
    if (has_space && !has_failed && !f->spare.full) return SLICE_MS;
    atomic_store(&f->state, STATE_DONE);
    return WORKER_SLEEPS;
}

void fill_worker_fill(struct fill_worker *f, const struct wal_spare *spare) {
    f->spare = *spare;
    restart_wait(f, clock_mono_ms());
    atomic_store(&f->state, STATE_BUSY);
    if (f->worker) f->io->wake(f->io->ctx, f->worker);
}

bool fill_worker_filled(struct fill_worker *f, struct wal_spare *spare) {
    if (atomic_load(&f->state) != STATE_DONE) return false;
    *spare = f->spare;
    f->spare = (struct wal_spare){0};
    atomic_store(&f->state, STATE_IDLE);
    return true;
}

void fill_worker_count(struct fill_worker *f, uint64_t bytes) {
    if (atomic_load_explicit(&f->state, memory_order_relaxed) != STATE_BUSY) return;
    (void)atomic_fetch_add(&f->log_writes, 1);
    uint64_t before = atomic_fetch_add(&f->log_bytes, bytes);
    if (before < SLICE_LOG_BYTES && before + bytes >= SLICE_LOG_BYTES && f->worker)
        f->io->wake(f->io->ctx, f->worker);
}

struct fill_worker *fill_worker_new(const struct replica_io *io, struct wal *wal, const char *dir,
                                    uint64_t reserve_bytes) {
    struct fill_worker *f = calloc(1, sizeof *f);
    if (!f) return NULL;
    f->io = io;
    f->wal = wal;
    f->dir = dir;
    atomic_store(&f->reserve_bytes, reserve_bytes);
    return f;
}

void fill_worker_set_reserve(struct fill_worker *f, uint64_t reserve_bytes) {
    atomic_store(&f->reserve_bytes, reserve_bytes);
}

replog_status fill_worker_start(struct fill_worker *f, replog_error *err) {
    return f->io->start(f->io->ctx, WORKER_FILL, "fill", step, f, &f->worker, err);
}

bool fill_worker_stop(struct fill_worker *f, uint64_t timeout_ms) {
    atomic_store(&f->stop, true);
    return !f->worker || f->io->join(f->io->ctx, f->worker, timeout_ms);
}

void fill_worker_free(struct fill_worker *f) {
    if (!f) return;
    if (f->worker) f->io->release(f->io->ctx, f->worker);
    if (f->spare.file) f->io->disk->close(f->spare.file);
    free(f);
}
