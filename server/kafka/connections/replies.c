#include "server/kafka/connections/replies.h"

#include "server/kafka/connections/request.h"

enum {
    /* Holds several of the largest batches. The rest of PORT_HELD_BYTES is for small replies and
     * for requests, so that large replies alone do not make kafka_tick close connections. */
    LIMIT_BYTES = PORT_HELD_BYTES / 4 * 3,
    SILENCE_MS = 5000, /* a consumer may read only at its next poll */
    WHOLE_MS = 30000,  /* Java's request.timeout.ms */
    LOOK_MS = 250
};

void replies_init(struct replies *all) {
    mutex_init(&all->lock);
    TAILQ_INIT(&all->queue);
}

/* ---- The queue */

static void wake_fitting_locked(struct replies *all) {
    size_t size_bytes = all->used_bytes;
    for (struct connection *c = TAILQ_FIRST(&all->queue); c; c = TAILQ_NEXT(c, reply.link)) {
        size_bytes += c->reply.awaited_bytes;
        if (size_bytes > LIMIT_BYTES) return;
        connection_wake(c);
    }
}

static void dequeue_locked(struct replies *all, struct connection *c) {
    if (!c->reply.awaited_bytes) return;
    TAILQ_REMOVE(&all->queue, c, reply.link);
    (void)atomic_fetch_sub(&all->n_waiting, 1);
    c->reply.awaited_bytes = 0;
}

static void enqueue_locked(struct replies *all, struct connection *c, size_t size_bytes) {
    if (!c->reply.turn) c->reply.turn = ++all->last_turn;
    struct connection *before = TAILQ_LAST(&all->queue, reply_queue);
    while (before && before->reply.turn > c->reply.turn)
        before = TAILQ_PREV(before, reply_queue, reply.link);
    if (before)
        TAILQ_INSERT_AFTER(&all->queue, before, c, reply.link);
    else
        TAILQ_INSERT_HEAD(&all->queue, c, reply.link);
    (void)atomic_fetch_add(&all->n_waiting, 1);
    c->reply.awaited_bytes = size_bytes;
}

/* Returns true if more_bytes fit in addition to the needs of all earlier turns. */
static bool has_room_locked(const struct replies *all, uint64_t turn, size_t more_bytes) {
    size_t size_bytes = all->used_bytes + more_bytes;
    for (const struct connection *c = TAILQ_FIRST(&all->queue);
         c && c->reply.turn < turn && size_bytes <= LIMIT_BYTES; c = TAILQ_NEXT(c, reply.link))
        size_bytes += c->reply.awaited_bytes;
    return size_bytes <= LIMIT_BYTES;
}

/* ---- Reservations */

static size_t unsent_bytes(const struct connection *c) {
    return c->out.size_bytes > REPLIES_FREE_BYTES ? c->out.size_bytes : 0;
}

static void count_locked(struct replies *all, struct connection *c) {
    size_t size_bytes = unsent_bytes(c) + c->reply.reserved_bytes;
    all->used_bytes += size_bytes - c->reply.counted_bytes;
    c->reply.counted_bytes = size_bytes;
}

bool replies_reserve(struct connection *c, size_t size_bytes, bool waits) {
    struct replies *all = &c->port->replies;
    struct reply_share *own = &c->reply;
    if (size_bytes <= own->reserved_bytes) return true;
    mutex_lock(&all->lock);
    size_t before_bytes = own->counted_bytes + own->awaited_bytes;
    dequeue_locked(all, c);
    count_locked(all, c);
    bool fits = has_room_locked(all, own->turn && waits ? own->turn : UINT64_MAX,
                                size_bytes - own->reserved_bytes);
    if (fits || waits) own->reserved_bytes = fits ? size_bytes : 0;
    if (!fits && waits) enqueue_locked(all, c, size_bytes);
    count_locked(all, c);
    if (own->counted_bytes + own->awaited_bytes < before_bytes) wake_fitting_locked(all);
    mutex_unlock(&all->lock);
    return fits;
}

void replies_release(struct connection *c, bool is_served) {
    struct replies *all = &c->port->replies;
    c->reply.reserved_bytes = 0;
    if (c->reply.awaited_bytes) {
        mutex_lock(&all->lock);
        dequeue_locked(all, c);
        wake_fitting_locked(all);
        mutex_unlock(&all->lock);
    }
    if (is_served) c->reply.turn = 0;
}

void replies_count(struct connection *c) {
    struct replies *all = &c->port->replies;
    if (unsent_bytes(c) + c->reply.reserved_bytes == c->reply.counted_bytes) return;
    mutex_lock(&all->lock);
    count_locked(all, c);
    wake_fitting_locked(all);
    mutex_unlock(&all->lock);
}

uint64_t replies_check_pace(struct connection *c) {
    struct replies *all = &c->port->replies;
    if (unsent_bytes(c) == 0) return UINT64_MAX;
    uint64_t due_ms = min_u64(c->written_ms + SILENCE_MS, c->moved_ms + WHOLE_MS);
    /* A socket can gain a little room without reporting it. Each look fills that room, which would
     * otherwise count as progress only when the silence ends. */
    if (c->now_ms < due_ms) return min_u64(due_ms, c->now_ms + LOOK_MS);
    mutex_lock(&all->lock);
    const struct connection *first = TAILQ_FIRST(&all->queue);
    bool blocks = first && all->used_bytes + first->reply.awaited_bytes > LIMIT_BYTES;
    mutex_unlock(&all->lock);
    return blocks ? 0 : c->now_ms + LOOK_MS;
}
