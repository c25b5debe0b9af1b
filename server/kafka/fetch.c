/* Fetch. A read index gives the start and the end of each partition, so neither is ever stale. The
 * records come from the store, which may not have all of them yet. A fetch waits for those even
 * beyond its own time, and reads a partition again only when it has changed.
 *
 * The reply has the session 0, which declines fetch sessions. */
#include "server/kafka/apis.h"
#include "server/kafka/fetch_read.h"
#include "server/kafka/frames.h"
#include "server/kafka/request.h"
#include "server/kafka/watches.h"

enum {
    FIRST_VERSION = 4, /* with batches of format 2 */
    MOST_WAIT_MS = 60000,
    STORE_WAIT_MS = 500,
    MUTE_MS = 1000,
    LATE_MS = 1000 /* a longer pass over the partitions ends as soon as it has records */
};

/* ---- The reply */

static void leave(struct request *r) {
    reader_leave(r, &((struct fetch *)r->state)->archive);
}

static void release(struct request *r) {
    struct fetch *x = r->state;
    for (size_t i = 0; i < x->list.n; i++) {
        watches_remove(&x->list.items[i].watch);
        buffer_free(&x->fetched[i].batches.bytes);
    }
}

static enum step finish(struct request *r) {
    struct fetch *x = r->state;
    for (size_t i = 0; i < x->list.n; i++) {
        const struct partition *p = &x->list.items[i];
        struct kafka_fetched_partition *out = p->out;
        struct kafka_batches *b = &x->fetched[i].batches;
        kafka_batches_finish(b);
        out->records = (struct slice){b->bytes.data, b->bytes.size_bytes};
        out->error = b->bytes.size_bytes ? KAFKA_OK : p->error; /* the next fetch finds it again */
        out->end_offset = out->stable_offset = out->error ? -1 : (int64_t)p->end_offset;
        out->start_offset = out->error ? -1 : (int64_t)p->start_offset;
        out->preferred_replica = -1;
    }
    return STEP_DONE;
}

/* ---- Reading */

/* Returns the time at which the fetch is answered, unless more records arrive. */
static uint64_t end_ms(const struct request *r, bool may_wait) {
    const struct kafka_fetch_request *in = r->in;
    const struct fetch *x = r->state;
    uint64_t wait_ms = in->max_wait_ms > 0 ? min_u64((uint64_t)in->max_wait_ms, MOST_WAIT_MS) : 0;
    bool is_enough = x->list.n == 0 || (int64_t)x->size_bytes >= in->min_bytes, is_owed = false;
    if (x->is_full || r->c->closing_ms || r->c->has_ended) return 0;
    for (size_t i = 0; i < x->list.n; i++) {
        const struct fetched *f = &x->fetched[i];
        if (x->list.items[i].error) return 0;
        is_enough |= f->is_full;
        is_owed |= !f->is_full && f->offset < f->owed_offset;
    }
    if (is_enough || !may_wait) wait_ms = 0;
    return r->began_ms + (is_owed ? max_u64(wait_ms, STORE_WAIT_MS) : wait_ms);
}

/* Answers a fetch that has no memory to wait in. Its client asks again at once, so that request
 * spends a part of the remaining time in the socket. */
static enum step finish_early(struct request *r) {
    r->c->muted_ms = min_u64(end_ms(r, true), r->c->now_ms + MUTE_MS);
    return finish(r);
}

static enum step read_next(struct request *r) {
    struct fetch *x = r->state;
    /* Under overload, a whole pass could outlast the client, whose next fetch would begin again. */
    if (x->next > 0 && x->size_bytes > 0 && r->c->now_ms >= x->pass_ms + LATE_MS) return finish(r);
    if (x->next == 0) x->pass_ms = r->c->now_ms;
    for (; x->next < x->list.n && !x->is_full; x->next++) {
        struct partition *p = &x->list.items[x->next];
        struct fetched *f = &x->fetched[x->next];
        if (p->error || f->is_full || !(f->is_due || atomic_load(&p->watch.has_changed))) continue;
        atomic_store(&p->watch.has_changed, false);
        request_resume(r);
        fetch_read(r, p, f);
        x->next++;
        return STEP_AGAIN;
    }
    x->next = 0;
    r->c->work_bytes += 4 * x->list.n;
    r->due_ms = end_ms(r, true);
    if (r->c->now_ms >= r->due_ms) return finish(r);
    if (!frames_park(r)) r->due_ms = end_ms(r, false);
    if (r->c->now_ms >= r->due_ms) return finish_early(r);
    if (!r->c->follows_logs) replica_follow_logs(r->s->replica, 1);
    r->c->follows_logs = true;
    /* A partition may have changed after its turn, in an earlier run. */
    for (size_t i = 0; i < x->list.n; i++)
        if (!x->fetched[i].is_full && atomic_load(&x->list.items[i].watch.has_changed))
            return STEP_AGAIN;
    return STEP_WAIT;
}

static enum step check_offsets(struct request *r) {
    struct fetch *x = r->state;
    for (size_t i = 0; i < x->list.n; i++) {
        struct partition *p = &x->list.items[i];
        struct fetched *f = &x->fetched[i];
        f->offset = (uint64_t)((const struct kafka_fetch_partition *)p->in)->offset;
        f->owed_offset = p->end_offset;
        f->is_due = f->offset < p->end_offset;
        if (!p->error && (f->offset < p->start_offset || f->offset > p->end_offset))
            p->error = KAFKA_OFFSET_OUT_OF_RANGE;
    }
    return request_continue(r, read_next);
}

enum step fetch_begin(struct request *r) {
    const struct kafka_fetch_request *in = r->in;
    struct kafka_fetch_reply *out = r->out;
    struct fetch *x = r->state = REQUEST_NEW(r, struct fetch);
    if (in->session_epoch > 0) { /* it lists only the partitions that have changed */
        out->error = KAFKA_FETCH_SESSION_ID_NOT_FOUND;
        return STEP_DONE;
    }
    if (!x || !PARTITIONS_LIST(r, in->topics, out->topics, ROLE_READ, &x->list)) return STEP_DONE;
    x->fetched = kafka_allocate(&r->arena, x->list.n, sizeof *x->fetched);
    if (!x->fetched) return STEP_DONE;
    r->leave = leave;
    r->release = release;
    if (r->version >= FIRST_VERSION && replica_topics(r->s->replica).leads)
        return partitions_index(r, x->list, INDEX_WATCHES, check_offsets);
    if (r->version < FIRST_VERSION) request_log_refusal(r, NULL, REQUEST_TOO_OLD);
    partitions_fail(x->list,
                    r->version < FIRST_VERSION ? KAFKA_UNSUPPORTED_VERSION : KAFKA_NOT_LEADER);
    return finish(r);
}
