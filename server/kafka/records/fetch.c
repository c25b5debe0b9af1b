/* Fetch. A read index gives the start and the end of each partition, so neither is ever stale. The
 * records come from the store, which may not have all of them yet. A fetch waits for the missing
 * records even beyond its max_wait_ms, and reads a partition again only when it has changed.
 *
 * An idle partition of a session takes its start and end from a store that has the read index.
 * Followers take read indexes, too, so their answers are as current as those of the leader.
 *
 * The exception is a reply in a backlog, which reaches no partition's end, and has no error except
 * NOT_LEADER. Its index may have had no round, so its ends may be those of a leader that was just
 * replaced. A fetch that has expected such a reply in vain begins again, with a round. */
#include "server/kafka/records/handlers.h"
#include "server/kafka/records/fetch_ids.h"
#include "server/kafka/records/fetch_read.h"
#include "server/kafka/records/fetch_session.h"
#include "server/kafka/connections/frames.h"
#include "server/kafka/connections/loans.h"
#include "server/kafka/connections/quotas.h"
#include "server/kafka/connections/replies.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/records/steering.h"
#include "server/kafka/topics/watches.h"
#include "server/kafka/topics/brokers.h"

enum {
    FIRST_VERSION = 4, /* with batches of format 2 */
    ZSTD_VERSION = 10,
    MOST_WAIT_MS = 60000,
    STORE_WAIT_MS = 500,
    MEMORY_WAIT_MS = 500,
    MUTE_MS = 1000,
    FITNESS_MS = 500, /* a follower checks its fitness this often while a fetch waits */
    LATE_MS = 1000    /* a longer pass over the partitions ends as soon as it has records */
};

static step_fn read_next, begin_again;

static struct fetched *fetched_at(const struct fetch *x, size_t i) {
    return x->session ? fetch_session_fetched(partitions_at(x->list, i)) : &x->fetched[i];
}

/* ---- The reply */

static void leave(struct request *r) {
    struct fetch *x = r->state;
    reader_leave(r, &x->archive);
    replies_release(r->c, x->size_bytes > REPLIES_FREE_BYTES);
}

static void release(struct request *r) {
    struct fetch *x = r->state;
    for (size_t i = 0; i < x->list.n; i++) {
        if (!x->session) watches_remove(&x->list.items[i].watch);
        buffer_free(&fetched_at(x, i)->batches.bytes);
    }
    if (x->session) fetch_session_settle(x->session);
}

/* `leader` is the result of steering_way_back, on a follower. */
static void answer(const struct fetch *x, const struct partition *p, struct kafka_batches *b,
                   uint64_t leader) {
    struct kafka_fetched_partition *out = p->out;
    /* Without a read index, an id may only seem unknown. */
    enum kafka_error error = p->error && (p->topic.data || !x->refusal) ? p->error : x->refusal;
    kafka_batches_finish(b);
    kafka_batches_stamp(b, p->leader_epoch);
    if (b->bytes.size_bytes) error = KAFKA_OK; /* the next fetch finds the error again */
    out->records = (struct slice){b->bytes.data, b->bytes.size_bytes};
    out->error_code = error;
    out->last_stable_offset = error ? -1 : (int64_t)partitions_readable_end(p, true);
    out->high_watermark = error ? -1 : (int64_t)p->end_offset;
    out->log_start_offset = error ? -1 : (int64_t)p->start_offset;
    out->preferred_read_replica = x->target && !error ? (int64_t)x->target : -1;
    /* Only the leader reports the errors after which a consumer gives up its position. */
    if (!x->is_at_follower || !error || error == KAFKA_TOPIC_AUTHORIZATION_FAILED ||
        error == KAFKA_INVALID_TOPIC || error == KAFKA_FENCED_LEADER_EPOCH)
        return;
    out->error_code = leader ? KAFKA_OK : KAFKA_NOT_LEADER;
    if (leader) out->preferred_read_replica = (int64_t)leader;
}

/* Returns true if each partition has more records left than n_times those in the reply. */
static bool leaves_backlog(const struct fetch *x, uint64_t n_times) {
    for (size_t i = 0; i < x->list.n; i++) {
        const struct partition *p = partitions_at(x->list, i);
        const struct fetched *f = fetched_at(x, i);
        uint64_t begin = (uint64_t)((const struct kafka_fetch_partition *)p->in)->fetch_offset;
        if (p->error || f->offset + n_times * (f->offset - begin) >= f->owed_offset) return false;
    }
    return x->list.n > 0 && (!x->session || x->list.n == fetch_session_size(x->session));
}

static enum step finish(struct request *r) {
    struct fetch *x = r->state;
    if (r->has_recent_index && !leaves_backlog(x, 0)) return begin_again(r);
    r->c->has_backlog = !x->refusal && leaves_backlog(x, 1);
    uint64_t leader = x->is_at_follower ? steering_way_back(r) : 0;
    bool is_redirected = false;
    struct brokers *brokers = NULL;
    for (size_t i = 0; i < x->list.n && !r->arena.failed; i++) {
        const struct partition *p = partitions_at(x->list, i);
        answer(x, p, &fetched_at(x, i)->batches, leader);
        struct kafka_fetched_partition *out = p->out;
        is_redirected |= out->preferred_read_replica >= 0;
        if (out->error_code != KAFKA_NOT_LEADER && out->error_code != KAFKA_FENCED_LEADER_EPOCH)
            continue;
        out->current_leader.items = brokers_hint(r, p, &brokers);
        out->current_leader.n = out->current_leader.items != NULL;
    }
    steering_note_reply(r, is_redirected);
    stats_add(&r->c->port->fetched_bytes, x->size_bytes);
    quotas_count_fetch(r, x->size_bytes);
    ((struct kafka_fetch_reply *)r->out)->throttle_time_ms = quotas_throttle_ms(r);
    if (x->session && !r->arena.failed) fetch_session_reply(r);
    return STEP_DONE;
}

static enum step refuse(struct request *r, enum kafka_error error) {
    struct fetch *x = r->state;
    x->refusal = error;
    if (x->session) {
        fetch_session_wake_all(x->session);
        (void)fetch_session_join(r, &x->list);
    }
    return finish(r);
}

/* ---- Offsets */

static enum step check_offsets(struct request *r) {
    struct fetch *x = r->state;
    if (r->refusal.status != REPLOG_OK) return refuse(r, KAFKA_NOT_LEADER);
    for (; x->n_checked < x->list.n; x->n_checked++) {
        struct partition *p = partitions_at(x->list, x->n_checked);
        struct fetched *f = fetched_at(x, x->n_checked);
        const struct kafka_fetch_partition *in = p->in;
        partitions_check_epoch(p, in->current_leader_epoch);
        f->offset = (uint64_t)in->fetch_offset;
        f->owed_offset = partitions_readable_end(p, x->reads_committed);
        f->is_due = f->offset < f->owed_offset;
        if (!p->error && (f->offset < p->start_offset || f->offset > p->end_offset))
            p->error = KAFKA_OFFSET_OUT_OF_RANGE;
    }
    if (r->has_recent_index && !leaves_backlog(x, 0)) x->is_full = true; /* `finish` begins again */
    if (!quotas_fetch_bytes(r)) x->is_full = true;
    if (!x->is_at_follower && !x->is_steered) x->target = steering_choose(r, x->list);
    x->is_steered = true;
    if (x->session && x->target) fetch_session_wake_all(x->session);
    return request_continue(r, read_next);
}

/* Takes a read index for the partitions that are not checked yet. */
static enum step look_up(struct request *r, unsigned flags) {
    const struct fetch *x = r->state;
    struct partitions rest = x->list;
    rest.n -= x->n_checked;
    if (x->n_checked) rest.scattered += x->n_checked;
    if (x->is_at_follower) flags |= INDEX_BRIEFLY;
    return partitions_index(r, rest, flags | INDEX_WATCHES, check_offsets);
}

/* No partition had an error before the first index. */
static enum step begin_again(struct request *r) {
    struct fetch *x = r->state;
    loans_release(r);
    replies_release(r->c, false);
    for (size_t i = 0; i < x->list.n; i++) {
        partitions_at(x->list, i)->error = KAFKA_OK;
        buffer_free(&fetched_at(x, i)->batches.bytes);
        *fetched_at(x, i) = (struct fetched){0};
    }
    r->has_recent_index = false;
    r->own_bytes = x->size_bytes = x->n_checked = x->next = 0;
    x->is_full = false;
    return look_up(r, 0);
}

static bool expects_backlog(const struct request *r) {
    const struct fetch *x = r->state;
    if (!r->c->has_backlog || x->is_at_follower) return false;
    for (size_t i = 0; i < x->list.n; i++)
        if (partitions_at(x->list, i)->error) return false;
    return !x->session || x->list.n == fetch_session_size(x->session);
}

/* Returns true if the store is as current as the read index of the request. */
static bool is_store_current(const struct request *r) {
    const struct store *store = replica_store(r->s->replica);
    return store && store->ops->applied(store) >= r->index_seq;
}

/* ---- Reading */

/* Returns the time at which the fetch is answered, unless more records arrive. */
static uint64_t end_ms(const struct request *r, bool may_wait) {
    const struct kafka_fetch_request *in = r->in;
    const struct fetch *x = r->state;
    uint64_t wait_ms = in->max_wait_ms > 0 ? min_u64((uint64_t)in->max_wait_ms, MOST_WAIT_MS) : 0;
    size_t n_partitions = x->session ? fetch_session_size(x->session) : x->list.n;
    bool is_enough = n_partitions == 0 || (int64_t)x->size_bytes >= in->min_bytes, is_owed = false;
    if (x->is_full || x->target || r->c->closing_ms || r->c->has_ended) return 0;
    for (size_t i = 0; i < x->list.n; i++) {
        const struct fetched *f = fetched_at(x, i);
        if (partitions_at(x->list, i)->error) return 0;
        is_enough |= f->is_full;
        is_owed |= !f->is_full && f->offset < f->owed_offset;
    }
    if (is_enough || !may_wait) wait_ms = 0;
    return r->began_ms + (is_owed ? max_u64(wait_ms, STORE_WAIT_MS) : wait_ms);
}

/* Answers a fetch that frames_park has refused. Its client asks again at once, so the connection is
 * muted: the next request spends a part of the remaining wait in the socket. */
static enum step finish_early(struct request *r) {
    r->c->muted_ms = min_u64(end_ms(r, true), r->c->now_ms + MUTE_MS);
    return finish(r);
}

/* A tunnel has only one request, and so could not keep its turn for the next one. */
static enum step await_memory(struct request *r) {
    struct fetch *x = r->state;
    struct connection *c = r->c;
    fetched_at(x, x->next)->is_due = true;
    if (!x->memory_ms) x->memory_ms = c->now_ms + (c->tunnel ? MOST_WAIT_MS : MEMORY_WAIT_MS);
    if (c->now_ms >= x->memory_ms || c->closing_ms || c->has_ended) return finish(r);
    if (!frames_park(r)) return finish_early(r);
    r->due_ms = x->memory_ms;
    return STEP_WAIT;
}

static enum step read_next(struct request *r) {
    struct fetch *x = r->state;
    /* Under overload, a whole pass could outlast the client, whose next fetch would begin again. */
    if (x->next > 0 && x->size_bytes > 0 && r->c->now_ms >= x->pass_ms + LATE_MS) return finish(r);
    if (r->c->port->steering.farewell == FAREWELL_SENDS_BACK) x->is_at_follower = true;
    if (x->next == 0 && x->is_at_follower && !steering_admits(r))
        return refuse(r, KAFKA_NOT_LEADER);
    if (x->next == 0) x->pass_ms = r->c->now_ms;
    for (; x->next < x->list.n && !x->is_full && !x->target; x->next++) {
        struct partition *p = partitions_at(x->list, x->next);
        struct fetched *f = fetched_at(x, x->next);
        if (p->error || f->is_full || !(f->is_due || atomic_load(&p->watch.has_changed))) continue;
        atomic_store(&p->watch.has_changed, false);
        request_resume(r);
        if (!fetch_read(r, p, f)) return await_memory(r);
        if (r->c->reply.awaited_bytes) replies_release(r->c, false);
        x->next++;
        return STEP_AGAIN;
    }
    x->next = 0;
    r->c->work_bytes += 4 * x->list.n;
    r->due_ms = end_ms(r, true);
    if (x->session && (x->size_bytes == 0 || r->c->now_ms < r->due_ms)) {
        enum joined joined = fetch_session_join(r, &x->list);
        if (joined == JOINED_CHANGED && is_store_current(r))
            return request_continue(r, check_offsets);
        if (joined != JOINED_NONE) return look_up(r, 0);
    }
    if (r->c->now_ms >= r->due_ms) return finish(r);
    loans_copy(r); /* their memory is not counted */
    if (frames_park(r))
        replies_release(r->c, false);
    else
        r->due_ms = end_ms(r, false);
    if (r->c->now_ms >= r->due_ms) return finish_early(r);
    if (x->is_at_follower) r->due_ms = min_u64(r->due_ms, r->c->now_ms + FITNESS_MS);
    if (!r->c->follows_logs) replica_follow_logs(r->s->replica, 1);
    r->c->follows_logs = true;
    /* A partition may have changed after its turn, in an earlier run. */
    for (size_t i = 0; i < x->list.n; i++)
        if (!fetched_at(x, i)->is_full &&
            atomic_load(&partitions_at(x->list, i)->watch.has_changed))
            return STEP_AGAIN;
    return request_idle(r);
}

/* ---- The beginning */

/* If the read index for the topics' ids has failed, the request has its `refusal`. */
static enum step begin_with_names(struct request *r) {
    const struct kafka_fetch_request *in = r->in;
    struct kafka_fetch_reply *out = r->out;
    struct fetch *x = r->state = REQUEST_NEW(r, struct fetch);
    if (!x) return STEP_DONE;
    x->reads_committed = in->isolation_level != 0;
    x->max_bytes = in->max_bytes;
    x->takes_zstd = r->version >= ZSTD_VERSION;
    x->takes_loans = true;
    x->session = fetch_session_begin(r);
    if (out->error_code) return STEP_DONE;
    if (x->session) {
        (void)fetch_session_join(r, &x->list);
    } else {
        if (!PARTITIONS_LIST(r, in->topics, out->responses, ACL_READ, &x->list)) return STEP_DONE;
        fetch_ids_copy(r, x->list);
        x->fetched = kafka_allocate(&r->arena, x->list.n, sizeof *x->fetched);
    }
    if (r->arena.failed) return STEP_DONE;
    r->leave = leave;
    r->release = release;
    if (r->version < FIRST_VERSION) {
        request_log_refusal(r, NULL, REQUEST_TOO_OLD);
        return refuse(r, KAFKA_UNSUPPORTED_VERSION);
    }
    x->is_at_follower = !replica_topics(r->s->replica).leads;
    if (r->refusal.status || (x->is_at_follower && !steering_admits(r)))
        return refuse(r, KAFKA_NOT_LEADER);
    /* The store wakes idle partitions. A fetch that does not wait would miss their new records. */
    bool may_miss = x->session && x->list.n < fetch_session_size(x->session) &&
                    (in->max_wait_ms <= 0 || in->min_bytes <= 0);
    return look_up(r, may_miss ? INDEX_APPLIED : expects_backlog(r) ? INDEX_RECENT : 0);
}

static enum step resolve_ids(struct request *r) {
    (void)fetch_ids_resolve(r);
    r->awaits_index = true;
    return begin_with_names(r);
}

enum step fetch_begin(struct request *r) {
    if (r->version < FETCH_IDS_VERSION) return begin_with_names(r);
    r->topics = topics_acquire(r->c->port, 0);
    if (fetch_ids_resolve(r)) return begin_with_names(r);
    unsigned flags = replica_topics(r->s->replica).leads ? 0 : INDEX_BRIEFLY;
    return partitions_index(r, (struct partitions){0}, flags | INDEX_TOPICS, resolve_ids);
}
