#include "replica/workers/store_worker.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/clock.h"
#include "base/logger.h"
#include "base/thread.h"
#include "replica/workers/apply_worker.h"
#include "replica/workers/invalid_batches.h"

enum { MAX_STEP_NS = 200 * 1000 * 1000 };

struct store_worker {
    struct inbox *inbox;
    struct seed_target *seed;
    struct replica_stats *stats;
    struct worker *worker;
    void (*store_damaged)(void *user, const replog_error *err);
    void (*reopen)(void *user, const char *text);

    struct mutex lock; /* guards the requested work below */
    uint64_t target_seq;
    struct blob_slice given[APPLY_MAX_GIVEN]; /* blocks that were not passed to the applier yet */
    size_t n_given;
    bool flush, stop;
    struct invalid_batches invalid; /* has its own lock */

    struct apply_worker apply; /* fields from here on are only used in a step */
    struct store *store;
    struct store_space *space;
    bool is_seeded;    /* the store was filled, but is not durable yet */
    uint64_t retry_ms; /* time of the next attempt while the disk is full; 0: it is not
                                  full */
};

static void post(void *user, const struct core_event *ev) {
    const struct store_worker *s = user;
    inbox_post(s->inbox, ev);
}

static void fail(void *user, const char *text) {
    const struct store_worker *s = user;
    s->inbox->fail(s->inbox->user, text);
}

static void store_damaged(void *user, const replog_error *err) {
    const struct store_worker *s = user;
    s->store_damaged(s->inbox->user, err);
}

/* Reports whether the store can write. If it does not recover by itself, ends the replica, so that
 * it is opened again. */
static void note_space(struct store_worker *s, bool is_full) {
    bool was_full = s->space->is_full;
    if (!is_full) {
        store_space_worked(s->space);
    } else if (store_space_failed(s->space)) {
        s->apply.dead = true;
        s->reopen(s->inbox->user, "there is disk space again, but the store does not use it");
    }
    if (was_full == is_full) return;
    inbox_post(s->inbox,
               &(struct core_event){.type = CORE_EV_SPACE, .space = {is_full, SPACE_OF_STORE}});
}

/* Reports whether the store has room to grow. Returns the time until the next look. */
static uint64_t watch_room(struct store_worker *s) {
    struct store_space *space = s->space;
    bool was_short = space->is_short;
    uint64_t wait_ms = store_space_measure(space, s->store, apply_bytes(s->apply.applier));
    atomic_store(&s->stats->store_room_bytes, space->room_bytes);
    if (was_short == space->is_short) return wait_ms;
    struct log_field dir = log_object(log_text("dir", space->dir.text));
    if (space->is_short)
        log_problem(s->inbox->io->log, LOG_WARN, "disk_space_low", dir,
                    log_u64("free_mib", space->free_bytes >> 20),
                    log_u64("reserve_mib", atomic_load(&space->low_bytes) >> 20),
                    log_u64("compaction_mib", space->room_bytes >> 20));
    else
        log_solved(s->inbox->io->log, LOG_INFO, "disk_space_recovered", dir);
    post(s, &(struct core_event){.type = CORE_EV_SPACE, .space = {space->is_short, SPACE_OF_ROOM}});
    return wait_ms;
}

/* Counts the work for blocks with keys. A single stall must not distort the speed of the store. */
static void count_work(struct store_worker *s, uint64_t cost, uint64_t start_ns) {
    if (cost == 0) return;
    uint64_t busy_ns = clock_mono_ns() - start_ns;
    stats_add(&s->stats->store_busy_ns, busy_ns < MAX_STEP_NS ? busy_ns : MAX_STEP_NS);
    stats_add(&s->stats->store_cost, cost);
}

static void run(struct store_worker *s, uint64_t target_seq, bool flush, uint64_t *wait_ms) {
    uint64_t read_bytes = apply_read_bytes(s->apply.applier);
    uint64_t cost = apply_cost(s->apply.applier);
    if (flush || s->apply.flush) store_space_before_flush(s->space);
    uint64_t start_ns = clock_mono_ns();
    enum apply_worker_next next = apply_worker_run(&s->apply, target_seq, flush);
    if (next == APPLY_WORKER_AGAIN) count_work(s, apply_cost(s->apply.applier) - cost, start_ns);
    stats_add(&s->stats->store_read_bytes, apply_read_bytes(s->apply.applier) - read_bytes);
    bool is_full = next == APPLY_WORKER_FULL && apply_store_failed(s->apply.applier);
    bool has_flushed = next == APPLY_WORKER_AGAIN && s->apply.slices == 0;
    if (is_full || has_flushed || (s->space->is_full && next == APPLY_WORKER_AGAIN))
        note_space(s, is_full);
    s->retry_ms = next == APPLY_WORKER_FULL ? clock_mono_ms() + APPLY_WORKER_SPACE_MS : 0;
    *wait_ms = next == APPLY_WORKER_FULL    ? APPLY_WORKER_SPACE_MS
               : next == APPLY_WORKER_POLLS ? APPLY_WORKER_POLL_MS
               : next == APPLY_WORKER_IDLE  ? WORKER_SLEEPS
                                            : 0;
}

/* Returns the time until the next look. */
static uint64_t watch_invalid(struct store_worker *s) {
    if (s->apply.failed) return WORKER_SLEEPS; /* the applier's table may be ahead of the store */
    uint64_t wait_ms = invalid_batches_step(&s->invalid, s->store, s->apply.applier, s->apply.log);
    bool has_one = s->invalid.undecodable.log_id != 0;
    if (has_one != s->stats->has_undecodable_batch) s->stats->has_undecodable_batch = has_one;
    return wait_ms;
}

static void note_invalid(void *user, uint64_t log_id, uint64_t seq) {
    (void)store_worker_note_invalid(user, log_id, seq);
}

/* ---- Filling the store */

static void post_seeded(struct store_worker *s, struct apply_state *state) {
    struct event *event = event_new(CORE_EV_SEEDED);
    CHECK_MEMORY(event);
    event->ev.seeded.state = state;
    inbox_put(s->inbox, event);
}

/* Makes the new store durable, and passes its state to the core. Returns the time until the next
 * attempt if the disk is full, otherwise 0. */
static uint64_t finish_seed(struct store_worker *s, replog_error *err) {
    uint64_t durable_seq;
    struct apply_state *state = NULL;
    replog_status status = apply_flush(s->apply.applier, &durable_seq, err);
    s->is_seeded = status == REPLOG_RESOURCE_EXHAUSTED;
    if (s->is_seeded) {
        note_space(s, true);
        return APPLY_WORKER_SPACE_MS;
    }
    if (status == REPLOG_OK) status = apply_reload(s->apply.applier, err);
    if (status == REPLOG_OK) state = apply_copy_state(s->apply.applier);
    if (!state) {
        fail(s, status == REPLOG_OK ? "out of memory for the state of the store" : err->text);
        return 0;
    }
    log_event(s->inbox->io->log, LOG_INFO, "store_filled", log_u64("seq", state->seq));
    invalid_batches_review(&s->invalid);
    post_seeded(s, state);
    return 0;
}

/* Returns true if the store is being filled. */
static bool fill(struct store_worker *s, uint64_t *wait_ms) {
    replog_error err = {.text = ""};
    *wait_ms = 0;
    if (s->is_seeded) {
        *wait_ms = finish_seed(s, &err);
        return true;
    }
    switch (seed_target_step(s->seed, &err)) {
    case SEED_NONE:
        return false;
    case SEED_WAITS:
        *wait_ms = SEED_WAIT_MS;
        return true;
    case SEED_AGAIN:
        if (s->space->is_full) note_space(s, false);
        return true;
    case SEED_FULL:
        note_space(s, true);
        *wait_ms = APPLY_WORKER_SPACE_MS;
        return true;
    case SEED_FAILED:
        log_problem(s->inbox->io->log, LOG_WARN, "store_not_filled", log_text("error", err.text));
        /* A read error in a flush or a compaction makes all later writes fail. */
        if (err.status == REPLOG_DATA_LOSS &&
            s->store->ops->write(s->store, NULL, 0, s->store->ops->applied(s->store), &err) ==
                REPLOG_DATA_LOSS)
            store_damaged(s, &err);
        post_seeded(s, NULL);
        break;
    case SEED_DONE:
        *wait_ms = finish_seed(s, &err);
        break;
    }
    return true;
}

static uint64_t step(void *user) {
    struct store_worker *s = user;
    uint64_t now_ms = s->retry_ms ? clock_mono_ms() : 0, wait_ms;
    mutex_lock(&s->lock);
    uint64_t target_seq = s->target_seq;
    bool flush = s->flush, stop = s->stop, waits = !stop && now_ms < s->retry_ms;
    if (!waits) {
        s->flush = false;
        for (size_t i = 0; i < s->n_given; i++) apply_give(s->apply.applier, s->given[i]);
        s->n_given = 0;
    }
    mutex_unlock(&s->lock);
    if (waits) return s->retry_ms - now_ms;
    if (!stop && fill(s, &wait_ms)) {
        s->apply.is_flushing = false; /* its goal belongs to the old content */
        return wait_ms;
    }
    if (stop) s->apply.must_block = true;
    run(s, stop ? 0 : target_seq, flush || stop, &wait_ms);
    if (stop) return WORKER_ENDS;
    uint64_t look_ms = s->apply.dead ? WORKER_SLEEPS : min_u64(watch_room(s), watch_invalid(s));
    return look_ms < wait_ms ? look_ms : wait_ms;
}

void store_worker_wake(struct store_worker *s) {
    const struct replica_io *io = s->inbox->io;
    if (s->worker) io->wake(io->ctx, s->worker);
}

void store_worker_apply(struct store_worker *s, struct core_effect *fx) {
    mutex_lock(&s->lock);
    if (fx->apply.seq > s->target_seq) s->target_seq = fx->apply.seq;
    if (s->n_given < APPLY_MAX_GIVEN && fx->apply.blocks.blob) {
        s->given[s->n_given++] = fx->apply.blocks;
        fx->apply.blocks.blob = NULL;
    }
    mutex_unlock(&s->lock);
    blob_unref(fx->apply.blocks.blob); /* no space in `given`: the blocks will be read from the
                                          log */
    fx->apply.blocks.blob = NULL;
    store_worker_wake(s);
}

bool store_worker_note_invalid(struct store_worker *s, uint64_t log_id, uint64_t seq) {
    bool is_noted = invalid_batches_note(&s->invalid, (struct invalid_batch){log_id, seq});
    store_worker_wake(s);
    return is_noted;
}

void store_worker_flush(struct store_worker *s) {
    mutex_lock(&s->lock);
    s->flush = true;
    mutex_unlock(&s->lock);
    store_worker_wake(s);
}

struct store_worker *store_worker_new(const struct store_worker_options *options) {
    static const struct apply_worker_ops ops = {
        .post = post, .fatal = fail, .store_damaged = store_damaged};
    struct store_worker *s = calloc(1, sizeof *s);
    if (!s) return NULL;
    s->inbox = options->inbox;
    s->store_damaged = options->store_damaged;
    s->reopen = options->reopen;
    s->seed = options->seed;
    s->store = options->store;
    s->space = options->space;
    s->stats = options->stats;
    if (s->store->ops->room_bytes)
        atomic_store(&s->stats->store_room_bytes, s->store->ops->room_bytes(s->store));
    s->apply = (struct apply_worker){.applier = options->applier,
                                     .ops = &ops,
                                     .user = s,
                                     .log = s->inbox->io->log,
                                     .slice_bytes = options->slice_bytes};
    mutex_init(&s->lock);
    mutex_init(&s->invalid.lock);
    apply_on_invalid(options->applier, note_invalid, s);
    return s;
}

replog_status store_worker_start(struct store_worker *s, replog_error *err) {
    const struct replica_io *io = s->inbox->io;
    return io->start(io->ctx, WORKER_APPLY, "apply", step, s, &s->worker, err);
}

bool store_worker_stop(struct store_worker *s, uint64_t timeout_ms) {
    const struct replica_io *io = s->inbox->io;
    mutex_lock(&s->lock);
    s->stop = true;
    mutex_unlock(&s->lock);
    return !s->worker || io->join(io->ctx, s->worker, timeout_ms);
}

void store_worker_free(struct store_worker *s) {
    if (!s) return;
    const struct replica_io *io = s->inbox->io;
    if (s->worker) io->release(io->ctx, s->worker);
    for (size_t i = 0; i < s->n_given; i++) blob_unref(s->given[i].blob);
    invalid_batches_free(&s->invalid);
    mutex_destroy(&s->lock);
    free(s);
}
