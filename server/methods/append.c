/* Append and AppendStream. Each request is decoded from the received bytes into a block and passed
 * to the replica. One with keys, or for a named log, may first wait for the stores (pace.h). The
 * replies of a stream have the order of its requests. */
#include <stdlib.h>
#include <sys/queue.h>

#include "base/clock.h"
#include "base/error.h"
#include "server/call/bundles.h"
#include "server/call/calls.h"
#include "server/call/forward.h"
#include "server/call/scope.h"
#include "server/call/throttle.h"
#include "server/methods/append_impl.h"
#include "server/methods/services.h"
#include "server/topics/placing.h"
#include "wire/append.h"
#include "kafka/batches/packed.h"
#include "replica/view/compressed_logs.h"

enum {
    STREAM_MAX_INFLIGHT = 4096,
    MAX_SPARE = 256, /* limit of `spare`: completed appends that a stream keeps for reuse */
    MAX_SPARE_OF_ALL = 8192,
    SPARE_BLOCK_BYTES = 4096,
    PARKED_UNTIL_MS = 50 /* a parked append is refused this long before its deadline */
};
_Static_assert(+STREAM_MAX_INFLIGHT < +BUNDLES_MAX_UNANSWERED,
               "the ring of bundles.h is too small");

/* Reasons to pause a stream; one is enough. GATE: a gate has too many bytes. COUNT: this stream has
 * STREAM_MAX_INFLIGHT requests. REPLIES: its send queue is full. PACE: an append is parked. */
enum pause { PAUSE_GATE = 1, PAUSE_COUNT = 2, PAUSE_REPLIES = 4, PAUSE_PACE = 8 };

struct append_stream {
    enum user_kind kind; /* must be the first field; USER_OF_CALL */
    struct server *s;
    struct rpc_call *call;
    LIST_ENTRY(append_stream) of_all; /* in appends.streams; under appends.lock */
    struct gate_waiter waiter;
    struct pace_flow flow;
    bool is_aborted;   /* see struct core_append */
    struct mutex lock; /* guards all fields below */
    unsigned refs;     /* one for the call, for `waiter`, and for each request in flight */
    struct gate *gate; /* the last gate that has paused the stream, or NULL */
    struct append *head, **tail;
    struct append *spare;          /* completed appends, for reuse */
    unsigned n_spare, spare_share; /* the share is counted in appends.spare_shares */
    struct buffer reply;           /* the buffer in which replies are encoded */
    unsigned n_inflight, paused;
    bool ended;   /* the client has closed its side */
    bool refused; /* a request was rejected: later ones are ignored */
    bool over;    /* the call has ended: replies are dropped */
};

/* One request, from its message to its reply. */
struct append {
    struct replica_request request; /* must be the first field */
    struct server *s;
    struct append_stream *stream; /* NULL for a unary Append */
    struct rpc_call *call;        /* only for a unary Append */
    struct append *next;          /* the next one in the stream's queue, or in its list `spare` */
    struct blob *block;           /* its records; a small one is kept for reuse */
    struct blob *packed;          /* the same block for a compressed log; NULL: none */
    uint64_t bytes;
    struct gate *gate;   /* counts the bytes */
    struct share *share; /* likewise; NULL: none */
    /* Its conditions, followed by their keys and names; NULL: none */
    struct core_condition *conditions;
    struct core_naming *naming; /* NULL: none */
    bool done;
    replog_status status;
    struct kept_error *error; /* NULL: none, or out of memory */
    uint64_t leader;
    replog_outcome outcome;
    struct append_reply reply;
};

/* The error of an append in a stream, until the appends before it are answered. */
struct kept_error {
    struct cause cause;
    char text[];
};

/* An append that waits for the stores. */
struct parked {
    struct pace_entry entry; /* must be the first field */
    struct append *a;
    struct rpc_call *call;
    struct core_event ev;
};

/* ---- Replies */

static void append_free(struct append *a) {
    if (a->call) rpc_call_unref(a->call);
    free(a->conditions);
    free(a->naming);
    blob_unref(a->block);
    blob_unref(a->packed);
    free(a->error);
    free(a);
}

static replog_status send_reply(struct rpc_call *call, const struct append *a, struct buffer *out) {
    buffer_clear(out);
    append_encode_reply(out, &a->reply);
    if (!out->failed) return forward_reply(call, (struct slice){out->data, out->size_bytes});
    rpc_cancel(call);
    return REPLOG_CANCELLED;
}

static void keep_error(struct append *a, struct cause cause, const char *text) {
    size_t size_bytes = strlen(text) + 1;
    a->error = malloc(sizeof *a->error + size_bytes);
    if (!a->error) return;
    a->error->cause = cause;
    memcpy(a->error->text, text, size_bytes);
}

static void keep_outcome(struct append *a, const struct replica_reply *r) {
    a->status = r->status;
    if (r->status != REPLOG_OK) {
        a->leader = r->error.leader;
        a->outcome = r->error.outcome;
        keep_error(a, r->error.cause, r->error.text);
        return;
    }
    replog_append_result *result = &a->reply.result;
    a->reply.sequence = r->append.number;
    a->reply.failed_condition = r->append.rejected.condition;
    a->reply.actual_seq = r->append.rejected.actual_seq;
    result->first_seq = r->append.first_seq;
    result->last_seq = r->append.last_seq;
    result->term = r->append.term;
    result->n_durable_on = r->append.n_durable_on;
    memcpy(result->durable_on, r->append.durable_on,
           r->append.n_durable_on * sizeof r->append.durable_on[0]);
}

/* ---- The limit of all appends in flight */

static void clear_pause(struct append_stream *st, unsigned why) {
    if (st->paused == 0) return;
    st->paused &= ~why;
    if (st->paused == 0) rpc_resume(st->call);
}

static void set_pause(struct append_stream *st, unsigned why) {
    if (st->paused == 0) rpc_pause(st->call);
    st->paused |= why;
}

static void stream_release(struct append_stream *st, unsigned n);

static void resume_stream(struct gate_waiter *waiter) {
    struct append_stream *st =
        (struct append_stream *)(void *)((char *)waiter - offsetof(struct append_stream, waiter));
    mutex_lock(&st->lock);
    clear_pause(st, PAUSE_GATE);
    mutex_unlock(&st->lock);
    stream_release(st, 1);
}

/* Pauses the stream if the gate of its last append has too many bytes. */
static void gate_hold(struct append_stream *st, struct gate *gate) {
    if (!gate_is_full(gate)) return;
    mutex_lock(&st->lock);
    bool waits = !(st->paused & PAUSE_GATE) && !st->over;
    if (waits) {
        st->gate = gate;
        st->refs++;
        set_pause(st, PAUSE_GATE);
    }
    mutex_unlock(&st->lock);
    if (waits) gate_wait(gate, &st->waiter);
}

/* ---- Append */

static void leave(const struct append *a) {
    gate_leave(a->gate, a->bytes);
    shares_leave(usage_shares(a->s), a->share, a->bytes);
}

static void unary_done(struct replica_request *request, const struct replica_reply *r) {
    struct append *a = (struct append *)(void *)request;
    leave(a);
    if (r->status == REPLOG_OK && r->append.rejected.condition) {
        server_refuse_condition(a->call, &r->append.rejected);
    } else if (r->status == REPLOG_OK) {
        keep_outcome(a, r);
        struct buffer bytes = {0};
        (void)send_reply(a->call, a, &bytes);
        buffer_free(&bytes);
        rpc_finish(a->call, REPLOG_OK, NULL);
    } else {
        server_refuse_with(a->s, a->call, failure_of_reply(r), r->error.leader);
    }
    append_free(a);
}

static struct slice copy_to(uint8_t **at, struct slice from) {
    if (from.size_bytes) memcpy(*at, from.data, from.size_bytes);
    *at += from.size_bytes;
    return (struct slice){*at - from.size_bytes, from.size_bytes};
}

/* Copies the conditions of a request: the read workers use them after this callback. */
static bool keep_conditions(struct append *a, struct slice request, struct placing *p, uint32_t n) {
    struct append_condition conditions[REPLOG_MAX_CONDITIONS];
    struct slice of_block =
        p->log.size_bytes ? block_log_name(a->block->data, a->block->size_bytes) : p->log;
    size_t total_bytes = n * sizeof *a->conditions;
    append_decode_conditions(request.data, request.size_bytes, conditions);
    for (struct append_condition *k = conditions; k < conditions + n; k++) {
        k->log = placing_condition(p, k->log);
        if (slice_compare(k->log, of_block) == 0) k->log.size_bytes = 0;
        total_bytes += k->key.size_bytes + k->log.size_bytes;
    }
    a->conditions = malloc(total_bytes);
    if (!a->conditions) return false;
    uint8_t *at = (uint8_t *)&a->conditions[n];
    for (uint32_t i = 0; i < n; i++) {
        a->conditions[i] = (struct core_condition){.key = copy_to(&at, conditions[i].key),
                                                   .seq = conditions[i].seq};
        a->conditions[i].log = copy_to(&at, conditions[i].log);
    }
    a->bytes += total_bytes;
    return true;
}

/* Passes an append to the replica. If it succeeds, `a` may be freed at any time. Sets *gate to the
 * one that counts the append. */
static inline replog_status submit(struct append *a, const struct core_event *ev,
                                   struct rpc_call *call, struct gate **gate, replog_error *err) {
    *gate = a->gate = ev->append.ack == ACK_ALL
                          ? &a->s->appends->gate_all
                          : appends_gate(a->s, ev->append.block->size_bytes > BLOCK_MAX_BYTES);
    if (ev->append.ack == ACK_ALL) a->share = NULL;
    shares_enter(usage_shares(a->s), a->share, a->bytes);
    gate_enter(a->gate, a->bytes); /* first, because the replica may complete the append at once */
    replog_status st = server_ask(a->s, &a->request, ev, call, err);
    if (st != REPLOG_OK) leave(a);
    return st;
}

static void unpark(struct pace_entry *entry, replog_status status, const char *text);
static bool cannot_wait(const struct pace_entry *entry);

/* Parks an append. Pauses its stream until it leaves, so that no later one overtakes it. */
static replog_status park(struct append *a, const struct core_event *ev, struct rpc_call *call,
                          struct pace_flow *flow, uint64_t cost, replog_error *err) {
    struct server *s = a->s;
    struct append_stream *st = a->stream;
    struct parked *p = malloc(sizeof *p);
    if (!p) {
        (void)error_no_memory(err, "an append");
        return REPLOG_RESOURCE_EXHAUSTED;
    }
    *p = (struct parked){{.cost = cost,
                          .size_bytes = a->bytes + sizeof *a + sizeof *p,
                          .leave = unpark,
                          .cannot_wait = cannot_wait},
                         a,
                         call,
                         *ev};
    if (st) {
        mutex_lock(&st->lock);
        set_pause(st, PAUSE_PACE);
        mutex_unlock(&st->lock);
    }
    if (appends_park(s, flow, &p->entry)) return REPLOG_OK;
    free(p); /* the stream ends with this error, and may stay paused */
    (void)error_set(err, REPLOG_RESOURCE_EXHAUSTED,
                    "too many appends with keys wait for the store: retry later");
    return REPLOG_RESOURCE_EXHAUSTED;
}

/* Adds the packed block for a compressed log or a producer's codec, and changes *block to describe
 * it. */
static void compress(struct append *a, struct slice name, uint64_t producer_codec,
                     struct append_block *block) {
    struct compressed_log log = compressed_logs_find(replica_compressed_logs(a->s->replica), name);
    if (!log.codec && producer_codec <= KAFKA_ZSTD) log.codec = (enum kafka_codec)producer_codec;
    if (!log.codec) return;
    const struct block_builder plain = {
        .blob = block->blob, .n_records = block->n_records, .flags = block->flags};
    struct block_builder packed;
    if (!kafka_pack(&plain, log.codec, block_content(plain.blob), &packed)) return;
    block->blob = a->packed = packed.blob;
    block->flags = block_packed_flags(block->flags, log.no_kv);
    a->bytes += packed.blob->size_bytes;
}

/* Decodes a request of the service Logs into `a`. */
static replog_status decode_named(struct append *a, struct slice request, struct rpc_call *call,
                                  struct append_request *q, struct append_block *block,
                                  replog_error *err) {
    struct placing p = {.s = a->s, .call = call};
    struct slice log;
    replog_status st = scope_check(call, request, &log, err);
    if (st != REPLOG_OK) return st;
    st = placing_decode(&p, request, log, a->block, q, block, err);
    a->block = block->blob;
    if (st == REPLOG_OK && q->n_conditions > 0 && !keep_conditions(a, request, &p, q->n_conditions))
        p.has_failed = true;
    a->naming = p.naming;
    return p.has_failed ? error_no_memory(err, "an append") : st;
}

static replog_status decode_default(struct append *a, struct slice request,
                                    struct append_request *q, struct append_block *block,
                                    replog_error *err) {
    replog_status st = append_decode_request(request.data, request.size_bytes, NULL, false,
                                             a->block, q, block, err);
    a->block = block->blob;
    if (st != REPLOG_OK || q->n_conditions == 0) return st;
    return keep_conditions(a, request, &(struct placing){0}, q->n_conditions)
               ? REPLOG_OK
               : error_no_memory(err, "conditions");
}

/* Decodes a request, and submits or parks it. If it succeeds, `a` may be freed at any time. Does
 * not set *gate for a parked one. */
static replog_status ask(struct append *a, const uint8_t *bytes, size_t size_bytes,
                         struct rpc_call *call, struct gate **gate, replog_error *err) {
    const struct slice request = {bytes, size_bytes};
    struct append_request q;
    struct append_block block;
    bool is_named = scope_is_named(call);
    replog_status st = is_named ? decode_named(a, request, call, &q, &block, err)
                                : decode_default(a, request, &q, &block, err);
    if (st != REPLOG_OK) return st;
    a->bytes += block.blob->size_bytes;
    struct core_event ev = {.type = CORE_EV_APPEND,
                            .append = {.block = block.blob,
                                       .n_records = block.n_records,
                                       .flags = block.flags,
                                       .ack = (enum ack_level)q.ack,
                                       .cluster_id = q.cluster_id,
                                       .session = q.session,
                                       .number = q.sequence,
                                       .acked_below = q.acked_below,
                                       .conditions = a->conditions,
                                       .n_conditions = q.n_conditions,
                                       .is_aborted = a->stream ? &a->stream->is_aborted : NULL}};
    if (is_named) {
        ev.owner = scope_owner(call);
        ev.append.naming = a->naming;
    }
    if (block.flags & BLOCK_LOG) compress(a, core_append_log(&ev.append), q.producer_codec, &block);
    ev.append.packed = a->packed;
    ev.append.has_producer_codec = q.producer_codec;
    uint64_t cost =
        apply_cost_of(block.blob->data, block.flags, block.n_records, block.blob->size_bytes);
    struct pace_flow *flow = a->stream ? &a->stream->flow : &(struct pace_flow){0};
    a->share = throttle_caller(call).share;
    if (cost && !flow->n_parked && a->share) flow->n_parked = &a->share->n_parked;
    if (cost && !pace_admit(a->s->appends->pace, flow, cost))
        return park(a, &ev, call, flow, cost, err);
    return submit(a, &ev, call, gate, err);
}

static void append_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct server *s = rpc_call_user(call);
    replog_error err;
    replog_status st;
    struct gate *gate = NULL;
    struct append *a = calloc(1, sizeof *a);
    if (a) {
        a->request.done = unary_done;
        a->s = s;
        a->call = rpc_call_ref(call);
        st = ask(a, bytes, size_bytes, call, &gate, &err);
    } else {
        st = error_no_memory(&err, "a block");
    }
    if (st == REPLOG_OK) return; /* `a` may be freed already */
    server_refuse_with(s, call, failure_of_error(&err), 0);
    if (a) append_free(a);
}

const struct rpc_handlers append_handlers = {.message = append_message};

/* ---- AppendStream */

static void stream_release(struct append_stream *st, unsigned n) {
    mutex_lock(&st->lock);
    st->refs -= n;
    bool last = st->refs == 0;
    mutex_unlock(&st->lock);
    if (!last) return;
    mutex_destroy(&st->lock);
    rpc_call_unref(st->call);
    buffer_free(&st->reply);
    (void)atomic_fetch_sub(&st->s->appends->spare_shares, st->spare_share);
    for (struct append *a = st->spare, *next; a; a = next) {
        next = a->next;
        append_free(a);
    }
    free(st);
}

static void answer(struct append_stream *st, const struct append *a) {
    if (st->over) return;
    if (a->status != REPLOG_OK) {
        st->over = true;
        const struct failure why = {.status = a->status,
                                    .text = a->error ? a->error->text : "out of memory",
                                    .outcome = a->outcome,
                                    .cause = a->error ? a->error->cause : CAUSE(NONE)};
        server_refuse_with(st->s, st->call, why, a->leader);
    } else if (send_reply(st->call, a, &st->reply) == REPLOG_RESOURCE_EXHAUSTED) {
        set_pause(st, PAUSE_REPLIES);
    }
}

/* ---- Reuse of memory: taking it from a list under the stream's lock is cheaper than malloc on one
 * thread and free on another. */

static struct append *take_spare(struct append_stream *st) {
    struct append *a = st->spare;
    if (!a) return calloc(1, sizeof *a);
    struct blob *block = a->block;
    st->spare = a->next;
    st->n_spare--;
    memset(a, 0, sizeof *a);
    a->block = block;
    return a;
}

/* Lets the stream keep one more spare append until it ends. Returns false at a limit. */
static bool raise_share(struct append_stream *st) {
    atomic_uint *shares = &st->s->appends->spare_shares;
    if (st->spare_share == MAX_SPARE || atomic_load(shares) >= MAX_SPARE_OF_ALL) return false;
    (void)atomic_fetch_add(shares, 1);
    st->spare_share++;
    return true;
}

static void put_spare(struct append_stream *st, struct append *a) {
    if (a->error || a->conditions || a->naming || a->packed || a->bytes > SPARE_BLOCK_BYTES ||
        (st->n_spare == st->spare_share && !raise_share(st))) {
        append_free(a);
        return;
    }
    a->next = st->spare;
    st->spare = a;
    st->n_spare++;
}

/* Sends the completed replies at the front of the queue. */
static void stream_flush(struct append_stream *st) {
    unsigned released = 0;
    mutex_lock(&st->lock);
    while (st->head && st->head->done) {
        struct append *a = st->head;
        st->head = a->next;
        if (!st->head) st->tail = &st->head;
        st->n_inflight--;
        answer(st, a);
        put_spare(st, a);
        released++;
    }
    if (st->n_inflight <= STREAM_MAX_INFLIGHT / 2) clear_pause(st, PAUSE_COUNT);
    if (st->ended && !st->head && !st->over) {
        st->over = true;
        rpc_finish(st->call, REPLOG_OK, NULL);
    }
    mutex_unlock(&st->lock);
    if (released > 0) stream_release(st, released);
}

static void stream_done(struct replica_request *request, const struct replica_reply *r) {
    struct append *a = (struct append *)(void *)request;
    struct append_stream *st = a->stream;
    leave(a);
    keep_outcome(a, r);
    mutex_lock(&st->lock);
    a->done = true;
    bool first = st->head == a;
    if (first) st->refs++; /* another thread may complete and free `a` at any time */
    mutex_unlock(&st->lock);
    if (!first) return;
    stream_flush(st);
    stream_release(st, 1);
}

/* Fails a request that the replica has not received. The error is sent after the replies to all
 * earlier requests. */
static void stream_fail(struct append_stream *st, struct append *a, replog_status status,
                        struct cause cause, const char *text) {
    mutex_lock(&st->lock);
    a->status = status;
    keep_error(a, cause, text);
    a->outcome = REPLOG_OUTCOME_NOT_APPLIED;
    a->done = true;
    st->refused = true;
    mutex_unlock(&st->lock);
    stream_flush(st);
}

/* Adds an append to the queue of the stream. Returns NULL if the stream accepts no further
 * requests. The append holds a reference to the stream. */
static struct append *stream_enqueue(struct append_stream *st) {
    mutex_lock(&st->lock);
    struct append *a = st->over || st->refused ? NULL : take_spare(st);
    bool short_of_memory = !a && !st->over && !st->refused;
    if (a) {
        a->request.done = stream_done;
        a->s = st->s;
        a->stream = st;
        *st->tail = a;
        st->tail = &a->next;
        st->n_inflight++;
        st->refs++;
        if (st->n_inflight >= STREAM_MAX_INFLIGHT) set_pause(st, PAUSE_COUNT);
    }
    mutex_unlock(&st->lock);
    if (short_of_memory) rpc_cancel(st->call);
    return a;
}

static struct append_stream *stream_new(struct server *s, struct rpc_call *call) {
    struct append_stream *st = calloc(1, sizeof *st);
    if (!st) return NULL;
    st->kind = USER_OF_CALL;
    st->s = s;
    st->refs = 1;
    st->waiter.resume = resume_stream;
    st->tail = &st->head;
    mutex_init(&st->lock);
    struct appends *all = s->appends;
    mutex_lock(&all->lock);
    bool fits = all->n_streams < atomic_load(&all->max_streams);
    if (fits) {
        st->call = rpc_call_ref(call);
        LIST_INSERT_HEAD(&all->streams, st, of_all);
        all->n_streams++;
    }
    mutex_unlock(&all->lock);
    if (!fits) {
        mutex_destroy(&st->lock);
        free(st);
        return NULL;
    }
    rpc_call_set_user(call, st);
    return st;
}

/* Returns the stream of a call, or NULL before its first message. */
static struct append_stream *stream_of(struct rpc_call *call) {
    enum user_kind *user = rpc_call_user(call);
    return *user == USER_OF_CALL ? (struct append_stream *)(void *)user : NULL;
}

static void stream_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct append_stream *st = stream_of(call);
    if (!st) st = stream_new(rpc_call_user(call), call);
    if (!st) {
        server_refuse_write(rpc_call_user(call), call, REPLOG_RESOURCE_EXHAUSTED,
                            "too many append streams are open (see max_connections), or memory is "
                            "short",
                            0, REPLOG_OUTCOME_NOT_APPLIED);
        return;
    }
    struct append *a = stream_enqueue(st);
    if (!a) return;
    replog_error err;
    struct gate *gate = NULL;
    replog_status status = ask(a, bytes, size_bytes, call, &gate, &err);
    if (status != REPLOG_OK) {
        stream_fail(st, a, status, cause_of_error(&err), err.text);
        return;
    }
    if (gate) gate_hold(st, gate);
}

static void stream_end(struct rpc_call *call) {
    struct append_stream *st = stream_of(call);
    if (!st) {
        rpc_finish(call, REPLOG_OK, NULL);
        return;
    }
    mutex_lock(&st->lock);
    st->ended = true;
    mutex_unlock(&st->lock);
    stream_flush(st);
}

static void stream_writable(struct rpc_call *call) {
    struct append_stream *st = stream_of(call);
    if (!st) return;
    mutex_lock(&st->lock);
    clear_pause(st, PAUSE_REPLIES);
    mutex_unlock(&st->lock);
}

static void stream_closed(struct rpc_call *call, replog_status status, const char *text) {
    (void)status;
    (void)text;
    struct append_stream *st = stream_of(call);
    if (!st) return;
    struct appends *all = st->s->appends;
    mutex_lock(&all->lock);
    LIST_REMOVE(st, of_all);
    all->n_streams--;
    mutex_unlock(&all->lock);
    mutex_lock(&st->lock);
    st->over = true;
    struct gate *gate = st->gate;
    mutex_unlock(&st->lock);
    stream_release(st, gate && gate_forget(gate, &st->waiter) ? 2 : 1);
}

const struct rpc_handlers append_stream_handlers = {.message = stream_message,
                                                    .end = stream_end,
                                                    .writable = stream_writable,
                                                    .closed = stream_closed};

/* ---- Parked appends */

/* Submits a parked append, or refuses it if `status` is not OK. */
static void unpark_unary(struct parked *p, replog_status status, replog_error *err) {
    struct gate *gate;
    if (status == REPLOG_OK) status = submit(p->a, &p->ev, p->call, &gate, err);
    if (status == REPLOG_OK) return;
    server_refuse_with(p->a->s, p->call, failure_of_error(err), 0);
    append_free(p->a);
}

static void unpark_of_stream(struct parked *p, replog_status status, replog_error *err) {
    struct append_stream *st = p->a->stream;
    struct gate *gate = NULL;
    mutex_lock(&st->lock);
    st->refs++;
    /* After an error, the client may already have used this number for other records. */
    if (st->over) status = error_set(err, REPLOG_CANCELLED, "the stream has ended");
    mutex_unlock(&st->lock);
    if (status == REPLOG_OK) status = submit(p->a, &p->ev, p->call, &gate, err);
    if (status == REPLOG_OK)
        gate_hold(st, gate);
    else
        stream_fail(st, p->a, status, cause_of_error(err), err->text);
    mutex_lock(&st->lock);
    clear_pause(st, PAUSE_PACE);
    mutex_unlock(&st->lock);
    stream_release(st, 1);
}

static bool cannot_wait(const struct pace_entry *entry) {
    const struct parked *p = (const struct parked *)(const void *)entry;
    uint64_t deadline_ms = rpc_call_deadline_ms(p->call);
    return !rpc_call_is_open(p->call) ||
           (deadline_ms != UINT64_MAX && deadline_ms <= clock_mono_ms() + PARKED_UNTIL_MS);
}

static void unpark(struct pace_entry *entry, replog_status status, const char *text) {
    struct parked *p = (struct parked *)(void *)entry;
    replog_error err;
    if (status != REPLOG_OK)
        (void)error_set(&err, status, "%s", text);
    else if (!rpc_call_is_open(p->call))
        status = error_set(&err, REPLOG_CANCELLED, "the call has ended");
    if (p->a->stream)
        unpark_of_stream(p, status, &err);
    else
        unpark_unary(p, status, &err);
    free(p);
}

void appends_free(struct server *s) {
    if (!s->appends) return;
    struct pace_entry *list = pace_remove(s->appends->pace, NULL);
    for (struct pace_entry *next; list; list = next) {
        struct append *a = ((struct parked *)(void *)list)->a;
        next = list->next;
        free(list);
        if (a->stream)
            stream_fail(a->stream, a, REPLOG_UNAVAILABLE, CAUSE(NONE), "this member has stopped");
        else
            append_free(a);
    }
    pace_free(s->appends->pace);
    free(s->appends);
    s->appends = NULL;
}

void appends_drain(struct server *s) {
    struct appends *all = s->appends;
    mutex_lock(&all->lock);
    for (struct append_stream *st = LIST_FIRST(&all->streams); st; st = LIST_NEXT(st, of_all)) {
        struct append *a = stream_enqueue(st);
        if (a)
            stream_fail(st, a, REPLOG_UNAVAILABLE, CAUSE(NONE),
                        "this member is stopping; try another one");
    }
    mutex_unlock(&all->lock);
}
