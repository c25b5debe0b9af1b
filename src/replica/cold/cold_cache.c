#include "replica/cold/cold_cache.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/thread.h"

enum {
    MAX_SPANS = 256,
    GROWTH = 4,       /* a span is so much larger than the one before it */
    IN_USE_MS = 1000, /* a span is not evicted, and its error is repeated, for this time */
    IDLE_MS = 5000
};

/* Pieces that follow each other in one object. */
struct cold_span {
    struct task task; /* must be the first field */
    struct cold_cache *cache;
    struct archived_piece first;
    struct archive_piece pieces[ARCHIVE_MAX_ITEMS];
    unsigned n;
    size_t size_bytes;

    /* set by the fetch */
    replog_error error;
    uint32_t damaged; /* a bit for each piece */
    struct buffer bytes;

    /* under the lock of the cache */
    bool is_fetched;
    bool needs_next;  /* it is read sequentially, and the next span was not requested yet */
    bool is_finished; /* its last piece was read, and then a later one */
    unsigned refs;
    uint64_t used_ms;
};

struct cold_cache {
    struct archive_link *link;
    struct read_workers *workers;
    struct mutex lock; /* guards the rest */
    struct cold_span *spans[MAX_SPANS];
    unsigned n, n_waiters;
    size_t size_bytes;
    struct buffer spare; /* of the last span that was dropped: new pages would cost a fifth more */
    struct cold_waiter *waiters, **end;
};

/* ---- Waiters */

static void forget_locked(struct cold_cache *c, struct cold_waiter *w) {
    if (!w->at) return;
    *w->at = w->next;
    *(w->next ? &w->next->at : &c->end) = w->at;
    w->at = NULL;
    c->n_waiters--;
}

void cold_cache_forget(struct cold_cache *c, struct cold_waiter *w) {
    mutex_lock(&c->lock);
    forget_locked(c, w);
    mutex_unlock(&c->lock);
}

static void add_waiter_locked(struct cold_cache *c, struct cold_waiter *w) {
    if (!w || w->at) return;
    w->next = NULL;
    w->at = c->end;
    *c->end = w;
    c->end = &w->next;
    c->n_waiters++;
}

static void wake_all_locked(struct cold_cache *c) {
    for (struct cold_waiter *w; (w = c->waiters);) {
        forget_locked(c, w);
        w->wake(w);
    }
}

/* ---- Fetching */

static replog_status damaged(const struct cold_span *s, const struct archive_piece *p,
                             replog_error *err) {
    return error_set(err, REPLOG_DATA_LOSS,
                     "seq %" PRIu64 " to %" PRIu64 " are damaged in the archive, in the object "
                     "logs/%016" PRIx64 "-%016" PRIx64,
                     p->first_seq, p->last_seq, s->first.object.id, s->first.object.hash);
}

static struct buffer take_spare(struct cold_cache *c, size_t size_bytes) {
    struct buffer taken = {0};
    mutex_lock(&c->lock);
    if (!c->spare.failed && c->spare.size_bytes <= size_bytes + size_bytes / 8) {
        taken = c->spare;
        c->spare = (struct buffer){0};
    }
    mutex_unlock(&c->lock);
    buffer_clear(&taken);
    return taken;
}

/* Returns the problem, if there is one. */
static replog_error fetch_once(struct cold_span *s) {
    s->damaged = 0;
    s->error.status = archive_link_get(s->cache->link, s->first.object, s->first.offset,
                                       s->size_bytes, &s->bytes, &(unsigned){0}, &s->error);
    replog_error problem = s->error;
    for (size_t i = 0, at = 0; i < s->n && !s->error.status; at += s->pieces[i++].part.bytes) {
        const struct archive_piece *p = &s->pieces[i];
        if (at + p->part.bytes <= s->bytes.size_bytes &&
            hash64(s->bytes.data + at, p->part.bytes) == p->hash)
            continue;
        s->damaged |= UINT32_C(1) << i;
        (void)damaged(s, p, &problem);
    }
    return problem;
}

static void fetch(struct task *task) {
    struct cold_span *s = (struct cold_span *)(void *)task;
    struct cold_cache *c = s->cache;
    s->bytes = take_spare(c, s->size_bytes);
    if (buffer_extend(&s->bytes, s->size_bytes)) buffer_clear(&s->bytes);
    replog_error problem = fetch_once(s);
    if (problem.status == REPLOG_DATA_LOSS) problem = fetch_once(s); /* a proxy may have failed */
    if (problem.status != REPLOG_OK) archive_link_report(c->link, WORK_OF_READS, &problem);
    mutex_lock(&c->lock);
    s->is_fetched = true;
    s->used_ms = clock_mono_ms();
    wake_all_locked(c);
    mutex_unlock(&c->lock);
}

/* ---- The set of spans */

static void drop_locked(struct cold_cache *c, unsigned i) {
    struct cold_span *s = c->spans[i];
    c->spans[i] = c->spans[--c->n];
    c->size_bytes -= s->size_bytes;
    buffer_free(&c->spare);
    c->spare = s->bytes;
    free(s);
}

static bool is_unused(const struct cold_span *s, uint64_t for_ms) {
    return s->is_fetched && s->refs == 0 && clock_mono_ms() - s->used_ms >= for_ms;
}

/* Drops spans until one of that size fits. Returns false if that is impossible. */
static bool make_room_locked(struct cold_cache *c, size_t size_bytes) {
    while (c->n == MAX_SPANS || c->size_bytes + size_bytes > COLD_CACHE_BYTES) {
        unsigned oldest = MAX_SPANS;
        for (unsigned i = 0; i < c->n; i++) {
            const struct cold_span *s = c->spans[i];
            if (is_unused(s, s->is_finished ? 0 : IN_USE_MS) &&
                (oldest == MAX_SPANS || s->used_ms < c->spans[oldest]->used_ms))
                oldest = i;
        }
        if (oldest == MAX_SPANS) return false;
        drop_locked(c, oldest);
    }
    return true;
}

/* Returns the span with a piece, or NULL. Drops one whose fetch has failed some time ago. */
static struct cold_span *find_locked(struct cold_cache *c, const struct archived_piece *p) {
    for (unsigned i = 0; i < c->n; i++) {
        struct cold_span *s = c->spans[i];
        if (s->first.object.id != p->object.id || p->offset < s->first.offset ||
            p->offset >= s->first.offset + s->size_bytes)
            continue;
        if (!is_unused(s, IN_USE_MS) || !(s->error.status || s->damaged)) return s;
        drop_locked(c, i);
        break;
    }
    return NULL;
}

/* Returns the span that ends where a piece begins, or NULL. */
static struct cold_span *find_previous_locked(const struct cold_cache *c,
                                              const struct archived_piece *p) {
    for (unsigned i = 0; i < c->n; i++) {
        struct cold_span *s = c->spans[i];
        if (s->first.log_id == p->log_id &&
            s->first.before.bytes + s->size_bytes == p->before.bytes)
            return s;
    }
    return NULL;
}

/* Returns the size for a span that begins with a piece; 0: no reader seems to go on there. Each
 * reader may have three spans. */
static size_t choose_size_locked(const struct cold_cache *c, const struct archived_piece *p) {
    const struct cold_span *previous = find_previous_locked(c, p);
    size_t n_used = c->n_waiters + 1;
    for (unsigned i = 0; i < c->n; i++)
        n_used += !c->spans[i]->is_finished && !is_unused(c->spans[i], IN_USE_MS);
    return previous ? min_u64(GROWTH * previous->size_bytes,
                              COLD_CACHE_BYTES / (n_used + n_used / 4 + 1))
                    : 0;
}

/* Adds the pieces after the first one, as far as they fit and can be found. */
static void extend(struct cold_span *s, struct store *store, size_t max_bytes) {
    struct archived_cursor at;
    struct archived_piece p;
    if (max_bytes <= s->size_bytes ||
        archived_open(&at, store, s->first.log_id, s->first.piece.last_seq + 1, NULL))
        return;
    while (s->n < ARCHIVE_MAX_ITEMS && archived_next(&at, &p, NULL) == REPLOG_OK &&
           p.object.id == s->first.object.id && s->size_bytes + p.piece.part.bytes <= max_bytes) {
        s->pieces[s->n++] = p.piece;
        s->size_bytes += p.piece.part.bytes;
    }
    archived_close(&at);
}

/* Begins to fetch a span from a piece on, unless there is one, or no room. */
static void request(struct cold_cache *c, struct store *store, const struct archived_piece *p) {
    mutex_lock(&c->lock);
    size_t max_bytes = choose_size_locked(c, p);
    bool is_needed = !find_locked(c, p) && make_room_locked(c, p->piece.part.bytes);
    mutex_unlock(&c->lock);
    struct cold_span *s = is_needed ? malloc(sizeof *s) : NULL;
    if (!s) return;
    *s = (struct cold_span){.task.run = fetch,
                            .cache = c,
                            .first = *p,
                            .pieces = {p->piece},
                            .n = 1,
                            .size_bytes = p->piece.part.bytes,
                            .needs_next = max_bytes > p->piece.part.bytes};
    extend(s, store, max_bytes);
    mutex_lock(&c->lock);
    while (!(is_needed = make_room_locked(c, s->size_bytes)) && s->n > 1)
        s->size_bytes -= s->pieces[--s->n].part.bytes;
    is_needed = is_needed && !find_locked(c, p) && read_workers_offer(c->workers, &s->task);
    if (is_needed) c->spans[c->n++] = s;
    if (is_needed) c->size_bytes += s->size_bytes;
    mutex_unlock(&c->lock);
    if (!is_needed) free(s);
}

/* ---- Reading */

/* Returns the span if it is fetched, with a reference. Otherwise registers the waiter. Sets
 * *reads_ahead if the caller should request the next span. */
static struct cold_span *take(struct cold_cache *c, const struct archived_piece *p,
                              struct cold_waiter *waiter, bool *reads_ahead) {
    mutex_lock(&c->lock);
    struct cold_span *previous = find_previous_locked(c, p);
    if (previous) previous->is_finished = true;
    struct cold_span *s = find_locked(c, p);
    if (s && !s->is_fetched) s = NULL;
    if (!s) add_waiter_locked(c, waiter);
    *reads_ahead = s && s->needs_next && !s->error.status;
    if (s) {
        s->refs++;
        s->needs_next = false;
        if (!s->error.status && !s->damaged) s->used_ms = clock_mono_ms();
    }
    mutex_unlock(&c->lock);
    return s;
}

static replog_status find_bytes(const struct cold_span *s, const struct archived_piece *p,
                                struct slice *bytes, replog_error *err) {
    unsigned i = 0;
    if (s->error.status != REPLOG_OK) {
        bool is_lost = s->error.status == REPLOG_DATA_LOSS;
        return error_set(err, is_lost ? REPLOG_DATA_LOSS : REPLOG_UNAVAILABLE,
                         "seq %" PRIu64 " to %" PRIu64 " cannot be read from the archive: %.350s",
                         p->piece.first_seq, p->piece.last_seq, s->error.text);
    }
    while (i + 1 < s->n && s->pieces[i].last_seq < p->piece.last_seq) i++;
    if (s->damaged >> i & 1) return damaged(s, &p->piece, err);
    *bytes = (struct slice){s->bytes.data + (p->offset - s->first.offset), p->piece.part.bytes};
    return REPLOG_OK;
}

/* Requests the two spans after `seq`, so that the delays of the archive do not add up. */
static void read_ahead(struct cold_cache *c, struct store *store, uint64_t log_id, uint64_t seq) {
    struct archived_piece next;
    for (int i = 0; i < 2 && seq && !archived_find(store, log_id, seq + 1, &next, NULL); i++) {
        request(c, store, &next);
        mutex_lock(&c->lock);
        const struct cold_span *s = find_locked(c, &next);
        seq = s ? s->pieces[s->n - 1].last_seq : 0;
        mutex_unlock(&c->lock);
    }
}

replog_status cold_cache_get(struct cold_cache *c, struct store *store,
                             const struct archived_piece *p, struct cold_waiter *waiter,
                             struct cold_span **span, struct slice *bytes, replog_error *err) {
    bool reads_ahead;
    *span = NULL;
    if (!archive_link_objects(c->link))
        return error_set(err, REPLOG_UNAVAILABLE,
                         "seq %" PRIu64 " is in the archive, but on this member " ARCHIVE_NOT_SET,
                         p->piece.first_seq);
    struct cold_span *s = take(c, p, waiter, &reads_ahead);
    if (!s) {
        request(c, store, p);
        return REPLOG_OK;
    }
    if (reads_ahead) read_ahead(c, store, p->log_id, s->pieces[s->n - 1].last_seq);
    replog_status status = find_bytes(s, p, bytes, err);
    if (status == REPLOG_OK)
        *span = s;
    else
        cold_cache_release(c, s);
    return status;
}

void cold_cache_release(struct cold_cache *c, struct cold_span *s) {
    mutex_lock(&c->lock);
    s->refs--;
    mutex_unlock(&c->lock);
}

/* Returns true if a slow reader is still in one of the two spans before this one. */
static bool is_awaited_locked(const struct cold_cache *c, const struct cold_span *s) {
    for (int i = 0; i < 2 && (s = find_previous_locked(c, &s->first)); i++)
        if (!is_unused(s, IDLE_MS)) return true;
    return false;
}

void cold_cache_sweep(struct cold_cache *c) {
    mutex_lock(&c->lock);
    for (unsigned i = c->n; i-- > 0;)
        if (is_unused(c->spans[i], IDLE_MS) && !is_awaited_locked(c, c->spans[i]))
            drop_locked(c, i);
    buffer_free(&c->spare);
    wake_all_locked(c);
    mutex_unlock(&c->lock);
}

struct cold_cache *cold_cache_new(struct archive_link *link, struct read_workers *workers) {
    struct cold_cache *c = calloc(1, sizeof *c);
    if (!c) return NULL;
    c->link = link;
    c->workers = workers;
    c->end = &c->waiters;
    mutex_init(&c->lock);
    return c;
}

void cold_cache_free(struct cold_cache *c) {
    if (!c) return;
    while (c->n > 0) drop_locked(c, 0);
    buffer_free(&c->spare);
    mutex_destroy(&c->lock);
    free(c);
}
