#include "replica/workers/feed_worker.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/clock.h"
#include "base/logger.h"
#include "replica/workers/feeder.h"

/* The open reader for one lagging follower. */
struct slot {
    uint64_t peer; /* 0: free */
    bool busy;
    struct feeder feeder;
    uint64_t used_ms;
};

struct feed_worker {
    struct wal *wal;
    struct read_workers *workers;
    struct inbox *inbox;
    struct replica_stats *stats;
    atomic_bool *damaged;
    struct mutex lock;
    struct slot slots[RAFT_MAX_MEMBERS];
};

struct feed {
    struct task task; /* must be the first field */
    struct feed_worker *worker;
    uint64_t peer, ticket, seq, limit_seq, bytes;
};

/* Returns the slot of a follower and marks it as busy. Returns `spare` if no slot is available. */
static struct slot *slot_get(struct feed_worker *f, uint64_t peer, struct slot *spare) {
    struct slot *found = NULL;
    mutex_lock(&f->lock);
    for (unsigned i = 0; i < RAFT_MAX_MEMBERS; i++) {
        struct slot *slot = &f->slots[i];
        if (slot->peer == peer) {
            found = slot;
            break;
        }
        if (slot->peer == 0 && !found) found = slot;
    }
    if (found && found->busy) found = NULL;
    if (found) {
        found->peer = peer;
        found->busy = true;
    }
    mutex_unlock(&f->lock);
    return found ? found : spare;
}

static void slot_put(struct feed_worker *f, struct slot *slot) {
    mutex_lock(&f->lock);
    slot->busy = false;
    slot->used_ms = clock_mono_ms();
    mutex_unlock(&f->lock);
}

static void run(struct task *task) {
    struct feed *feed = (struct feed *)(void *)task;
    struct feed_worker *f = feed->worker;
    struct slot spare = {0}, *slot = slot_get(f, feed->peer, &spare);
    struct core_event ev = {.type = CORE_EV_FED,
                            .fed = {.peer = feed->peer, .ticket = feed->ticket}};
    replog_error err = {.text = "nothing there yet"};
    replog_status status = feeder_read(&slot->feeder, f->wal, feed->seq, feed->limit_seq,
                                       feed->bytes, &ev.fed.blocks, &err);
    if (status != REPLOG_OK) {
        ev.fed.error = err.text;
        ev.fed.is_damaged = status == REPLOG_DATA_LOSS;
        log_problem(f->inbox->io->log, ev.fed.is_damaged ? LOG_ERROR : LOG_INFO, "log_read_failed",
                    log_object(log_u64("peer", feed->peer)), log_u64("seq", feed->seq),
                    log_text("error", err.text));
        if (ev.fed.is_damaged) atomic_store(f->damaged, true);
    }
    stats_add(&f->stats->feeds, 1);
    stats_add(&f->stats->feed_bytes, ev.fed.blocks.size_bytes);
    inbox_post(f->inbox, &ev);
    if (slot == &spare)
        feeder_close(&slot->feeder);
    else
        slot_put(f, slot);
    free(feed);
}

void feed_worker_feed(struct feed_worker *f, const struct core_effect *fx) {
    struct feed *feed = malloc(sizeof *feed);
    CHECK_MEMORY(feed);
    *feed = (struct feed){.task.run = run,
                          .worker = f,
                          .peer = fx->feed.peer,
                          .ticket = fx->feed.ticket,
                          .seq = fx->feed.seq,
                          .limit_seq = fx->feed.limit_seq,
                          .bytes = fx->feed.max_bytes};
    read_workers_push(f->workers, &feed->task);
}

void feed_worker_sweep(struct feed_worker *f) {
    uint64_t now_ms = clock_mono_ms();
    mutex_lock(&f->lock);
    for (unsigned i = 0; i < RAFT_MAX_MEMBERS; i++) {
        struct slot *slot = &f->slots[i];
        if (!slot->busy && slot->feeder.reader && now_ms - slot->used_ms >= READ_IDLE_MS)
            feeder_close(&slot->feeder);
    }
    mutex_unlock(&f->lock);
}

struct feed_worker *feed_worker_new(struct wal *wal, struct read_workers *workers,
                                    struct inbox *inbox, struct replica_stats *stats,
                                    atomic_bool *damaged) {
    struct feed_worker *f = calloc(1, sizeof *f);
    if (!f) return NULL;
    f->wal = wal;
    f->workers = workers;
    f->inbox = inbox;
    f->stats = stats;
    f->damaged = damaged;
    mutex_init(&f->lock);
    return f;
}

void feed_worker_free(struct feed_worker *f) {
    if (!f) return;
    for (unsigned i = 0; i < RAFT_MAX_MEMBERS; i++) feeder_close(&f->slots[i].feeder);
    mutex_destroy(&f->lock);
    free(f);
}
