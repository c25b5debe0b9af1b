/* The methods about jobs. ListJobs reads the store, and each other method sends one request to the
 * replica. `key` of a call has its request. */
#include <inttypes.h>
#include <stdio.h>

#include "base/error.h"
#include "record/bookmark.h"
#include "replica/job_reader.h"
#include "server/call/access.h"
#include "server/call/forward.h"
#include "server/call/scope.h"
#include "server/call/throttle.h"
#include "server/call/unary.h"
#include "server/methods/services.h"
#include "wire/consumer.h"
#include "wire/request.h"

/* ---- Requests for the leader */

static struct work_request *request_of(const struct unary *u) {
    return (struct work_request *)(void *)(u + 1);
}

static bool has_caller(void *user) {
    return rpc_call_is_open(user);
}

static void encode_reply(const struct unary *u, struct buffer *out) {
    const struct work_request *r = request_of(u);
    if (r->kind == WORK_RETRY || r->kind == WORK_WAKE || (r->kind == WORK_SKIP && r->seq == 0))
        retry_jobs_encode_reply(out, r->n_changed);
    if (r->kind != WORK_LEASES) return;
    for (const struct job_record *job = r->jobs; job; job = job->next) {
        const struct read_more more = {job->offset, job->extras};
        work_encode_job(out, &job->record, r->log[0] ? &more : NULL, job->time_us, job->attempt,
                        job->token);
    }
    for (uint32_t i = 0; i < r->n_leases; i++)
        if (r->leases[i].is_lost) work_encode_lost(out, &r->leases[i]);
    work_encode_end(out, r->lease_ms, wal_identity(replica_log(u->s->replica)).cluster_id);
}

static void answer(struct replica_request *request, const struct replica_reply *reply,
                   bool is_throttled) {
    struct unary *u = (struct unary *)(void *)request;
    struct buffer out = {0};
    if (reply->status == REPLOG_OK) encode_reply(u, &out);
    if (reply->status == REPLOG_OK && is_throttled) work_encode_throttled(&out);
    job_records_free(request_of(u)->jobs);
    if (!unary_is_refused(u, reply)) unary_answer(u, &out);
}

static void answered(struct replica_request *request, const struct replica_reply *reply) {
    answer(request, reply, false);
}

static void answered_throttled(struct replica_request *request, const struct replica_reply *reply) {
    answer(request, reply, true);
}

/* Creates a request with room after it. Returns NULL after it has ended the call. */
static struct unary *begin(struct rpc_call *call, const char *consumer, size_t room_bytes) {
    struct server *s = rpc_call_user(call);
    replog_error err;
    if (access_check_worker(s, call, scope_log(call), consumer, &err) != REPLOG_OK) {
        server_refuse_with(s, call, failure_of_error(&err), 0);
        return NULL;
    }
    struct slice room = {NULL, sizeof(struct work_request) + room_bytes};
    struct unary *u = unary_new(call, room, answered);
    if (!u) return NULL;
    struct work_request *r = request_of(u);
    r->log = u->log;
    (void)snprintf(r->consumer, sizeof r->consumer, "%s", consumer);
    r->has_caller = has_caller;
    r->user = call;
    return u;
}

static void ask(struct unary *u) {
    unary_ask(u, &(struct core_event){
                     .type = CORE_EV_WORK, .owner = scope_owner(u->call), .work = request_of(u)});
}

/* Moves the reasons from the message into the room after the leases. */
static void copy_reasons(struct work_request *r) {
    uint8_t *room = (uint8_t *)(r->leases + r->n_leases);
    for (uint32_t i = 0; i < r->n_leases; i++) {
        struct slice *reason = &r->leases[i].reason;
        if (reason->size_bytes) reason->data = memcpy(room, reason->data, reason->size_bytes);
        room += reason->size_bytes;
    }
}

static void work_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct work_ask q;
    replog_error err;
    if (work_decode_request(bytes, size_bytes, &q, NULL, &err) != REPLOG_OK) {
        server_refuse_request(call, err.text);
        return;
    }
    if (server_refuses_cluster(call, q.cluster_id, "lease")) return;
    struct unary *u =
        begin(call, q.consumer, q.n_leases * sizeof(struct work_lease) + q.reason_bytes);
    if (!u) return;
    struct work_request *r = request_of(u);
    (void)work_decode_request(bytes, size_bytes, &q, r->leases, NULL);
    r->n_leases = q.n_leases;
    if (q.reason_bytes) copy_reasons(r);
    memcpy(r->worker, q.worker, sizeof r->worker);
    r->take = throttle_is_early(call) ? 0 : q.take;
    if (r->take < q.take) u->request.done = answered_throttled;
    r->takes_large = server_takes_large(call);
    r->wait_ms = q.wait_ms;
    ask(u);
}

static void fired(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    replog_error err;
    replica_reply_copy_error(reply, &err);
    request_of(u)->n_changed = 1;
    if (!err.status || replog_error_cause(&err) != REPLOG_CAUSE_NO_TIMER) {
        answered(request, reply);
        return;
    }
    (void)error_caused(&err, REPLOG_NOT_FOUND, REPLOG_CAUSE_NO_JOB,
                       "seq %" PRIu64
                       " is no open or parked job of consumer %.60s, and no record for later: "
                       "see 'replog consumer jobs' and 'replog timer list'",
                       request_of(u)->seq, request_of(u)->consumer);
    unary_fail(u, &err);
}

/* Looks among the timers for a delayed job that the consumer does not have yet. */
static void woken(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    replog_error err;
    replica_reply_copy_error(reply, &err);
    if (!err.status || replog_error_cause(&err) != REPLOG_CAUSE_NO_JOB) {
        answered(request, reply);
        return;
    }
    request->done = fired;
    unary_ask(u, &(struct core_event){.type = CORE_EV_CANCEL_TIMER,
                                      .cancel_timer = {u->log, request_of(u)->seq, true}});
}

static void change(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes,
                   enum work_kind kind) {
    struct jobs_ask q;
    if (!jobs_decode_request(bytes, size_bytes, &q) ||
        (kind == WORK_SKIP && (q.seq == 0) != q.is_parked)) {
        server_refuse_request(
            call, kind == WORK_SKIP ? "give `seq` or `parked`, and name the consumer: " NAME_RULES
                                    : "name the consumer: " NAME_RULES);
        return;
    }
    forward_log_call(call, bytes, size_bytes);
    struct unary *u = begin(call, q.consumer, 0);
    if (!u) return;
    request_of(u)->kind = kind;
    request_of(u)->seq = q.seq;
    struct access_caller caller;
    access_find_caller(u->s, call, slice_of_text(u->log), &caller);
    if (kind == WORK_WAKE && caller.role >= ROLE_APPEND) u->request.done = woken;
    ask(u);
}

static void retry_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    change(call, bytes, size_bytes, WORK_RETRY);
}
static void wake_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    if (request_log(bytes, size_bytes).size_bytes)
        change(call, bytes, size_bytes, WORK_WAKE);
    else
        server_refuse_request(call, "ending the delay of a job needs a named log");
}
static void skip_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    change(call, bytes, size_bytes, WORK_SKIP);
}

const struct rpc_handlers work_handlers = {.message = work_message};
const struct rpc_handlers retry_jobs_handlers = {.message = retry_message};
const struct rpc_handlers retry_delayed_handlers = {.message = wake_message};
const struct rpc_handlers skip_job_handlers = {.message = skip_message};

/* ---- RetryDeadLetters. It finds the dead-letter log, reads some of its records, and passes them
 * to the leader. A struct letters_call follows its request. */

enum { LETTERS_AT_ONCE = 1024, ARCHIVE_MS = 10 };

struct letters_call {
    struct letters_ask ask;
    struct job_fetch fetch;
    bool moves_mark; /* of the consumer's retried letters */
};

static struct letters_call *letters_of(const struct unary *u) {
    return (struct letters_call *)(void *)request_of(u)->leases;
}

static void letters_returned(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    const struct work_request *r = request_of(u);
    const struct job_fetch *f = &letters_of(u)->fetch;
    struct letters_ask next = letters_of(u)->ask;
    struct buffer out = {0};
    next.from_seq = r->left_seq ? r->left_seq : f->next_seq;
    next.to_seq = f->upto_seq;
    job_records_free(f->records);
    if (unary_is_refused(u, reply)) return;
    if (next.from_seq > next.to_seq) next.from_seq = 0;
    letters_encode_reply(&out, r->n_changed, &next);
    unary_answer(u, &out);
}

static void read_letters(struct task *task) {
    struct unary *u = unary_of_task(task);
    struct job_fetch *f = &letters_of(u)->fetch;
    f->omits_deleted = true;
    if (!replica_read_jobs(u->s->replica, f) && rpc_call_is_open(u->call)) {
        read_workers_push_later(replica_read_workers(u->s->replica, READ_BULK), task, ARCHIVE_MS);
        return;
    }
    replog_error err = f->error;
    if (err.status == REPLOG_OUT_OF_RANGE) /* a repeated call begins after the dropped letters */
        (void)error_set(&err, REPLOG_UNAVAILABLE, "the dead-letter log was trimmed: retry");
    request_of(u)->letters = f->records;
    request_of(u)->letters_log_id = f->log_id;
    request_of(u)->mark_seq = letters_of(u)->moves_mark ? f->next_seq : 0;
    u->request.done = letters_returned;
    const struct core_event event = {.type = CORE_EV_WORK, .work = request_of(u)};
    if (!err.status && !server_ask(u->s, &u->request, &event, u->call, &err)) return;
    job_records_free(f->records);
    unary_fail(u, &err);
}

/* Returns a log other than `present` that has records beyond the bookmark, or "". */
static const char *find_earlier_log(const struct log_table *logs, const char *bookmark,
                                    const struct named_log *present) {
    const struct named_log *log;
    for (size_t i = 0; (log = log_table_at(logs, i)); i++) {
        const struct consumer *saved = consumer_table_find(log->consumers, bookmark);
        if (saved && log != present &&
            max_u64(saved->next_seq, log->state.first_seq) <= log->state.end.data_seq)
            return log->state.name;
    }
    return "";
}

/* Sets *is_held if an open transaction precedes some of the letters. */
static replog_status plan_letters(struct unary *u, const struct replica_reply *reply, bool *is_held,
                                  replog_error *err) {
    const struct log_table *logs = reply->read_index.logs;
    struct letters_ask *q = &letters_of(u)->ask;
    struct job_fetch *f = &letters_of(u)->fetch;
    const struct consumer *consumer;
    replog_status status = log_table_find_shared(logs, u->log, q->consumer, &consumer, err);
    if (status != REPLOG_OK) return status;
    const char *name = consumer->policy.dead_letter;
    const struct named_log *log = name[0] ? log_table_find(logs, slice_of_text(name)) : NULL;
    if (!log)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "consumer %s has no dead-letter log%s%s: see 'replog consumer set'",
                         q->consumer, name[0] ? " any more, which was " : "", name);
    const struct bookmark_name bookmark = bookmark_name(u->log, q->consumer);
    const struct consumer *saved = consumer_table_find(log->consumers, bookmark.text);
    uint64_t mark_seq = max_u64(consumer->letters.next_seq, saved ? saved->next_seq : 0);
    uint64_t from_seq = max_u64(q->from_seq, q->is_again ? 0 : mark_seq);
    (void)snprintf(q->earlier_log, sizeof q->earlier_log, "%s",
                   find_earlier_log(logs, bookmark.text, log));
    *f = (struct job_fetch){.kind = FETCH_RECORDS,
                            .log_id = log->state.id,
                            .from_seq = max_u64(from_seq, log->state.first_seq),
                            .upto_seq = min_u64(reply->read_index.seq, log->state.last_seq),
                            .max_new = LETTERS_AT_ONCE};
    if (q->to_seq) f->upto_seq = min_u64(f->upto_seq, q->to_seq);
    if (log->state.txns.owed_seq) f->upto_seq = min_u64(f->upto_seq, log->state.txns.owed_seq);
    *is_held = log_state_cap_seq(&log->state, f->upto_seq) < f->upto_seq;
    letters_of(u)->moves_mark = !q->is_again || from_seq <= max_u64(mark_seq, log->state.first_seq);
    memcpy(f->log, name, sizeof f->log);
    return REPLOG_OK;
}

static void letters_indexed(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    struct letters_call *l = letters_of(u);
    replog_error err;
    bool is_held = false;
    if (unary_is_refused(u, reply)) return;
    buffer_u8(&u->items, 0); /* makes it a long read, which delays no gets */
    if (plan_letters(u, reply, &is_held, &err) != REPLOG_OK) {
        unary_fail(u, &err);
    } else if (is_held) {
        struct core_event *question = KEYS_INDEX(l->fetch.log);
        question->read_index.needs_names = true;
        question->read_index.decided_seq = l->ask.to_seq = l->fetch.upto_seq;
        unary_ask(u, question);
    } else {
        unary_read_store(u, read_letters);
    }
}

static void letters_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct letters_ask q;
    if (!letters_decode_request(bytes, size_bytes, &q)) {
        server_refuse_request(call, "name the consumer: " NAME_RULES);
        return;
    }
    forward_log_call(call, bytes, size_bytes);
    struct unary *u = begin(call, q.consumer, sizeof(struct letters_call));
    if (!u) return;
    request_of(u)->kind = WORK_RETURN;
    request_of(u)->is_again = q.is_again;
    letters_of(u)->ask = q;
    u->request.done = letters_indexed;
    unary_ask(u, &(struct core_event){.type = CORE_EV_READ_INDEX,
                                      .read_index = {.needs_names = true, .wait_applied = true}});
}

const struct rpc_handlers retry_letters_handlers = {.message = letters_message};

/* ---- ListJobs. `items` of the call has the consumer. */

static const struct jobs_ask *list_of(const struct unary *u) {
    return (const struct jobs_ask *)(const void *)u->key.data;
}

static void read_jobs(struct task *task) {
    struct unary *u = unary_of_task(task);
    struct buffer found = {0}, out = {0};
    replog_error err;
    const struct consumer *consumer = (const void *)u->items.data;
    uint64_t waiting_seq = 0, from_seq = list_of(u)->seq;
    /* It precedes the list, so that a job that opens in between does not seem to have ended. */
    replog_status status =
        from_seq ? REPLOG_OK
                 : replica_list_waiting(u->s->replica, consumer, &waiting_seq, &found, &err);
    list_jobs_encode_waiting(&out, waiting_seq, (struct slice){found.data, found.size_bytes});
    list_jobs_encode_marks(&out, consumer->letters.next_seq, consumer->policy.changed);
    buffer_clear(&found);
    if (status == REPLOG_OK)
        status =
            replica_list_jobs(u->s->replica, consumer, from_seq, LIST_JOBS_MAX + 1, &found, &err);
    if (status == REPLOG_OK)
        list_jobs_encode_reply(&out, (struct slice){found.data, found.size_bytes});
    buffer_free(&found);
    if (status == REPLOG_OK) {
        unary_answer(u, &out);
    } else {
        buffer_free(&out);
        unary_fail(u, &err);
    }
}

static void listed(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (unary_is_refused(u, reply)) return;
    const struct consumer *consumer;
    replog_error err;
    if (log_table_find_shared(reply->read_index.logs, u->log, list_of(u)->consumer, &consumer,
                              &err) != REPLOG_OK) {
        unary_fail(u, &err);
        return;
    }
    buffer_append(&u->items, consumer, sizeof *consumer);
    unary_read_store(u, read_jobs);
}

static void list_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct jobs_ask q;
    if (!jobs_decode_request(bytes, size_bytes, &q)) {
        server_refuse_request(call, "name the consumer: " NAME_RULES);
        return;
    }
    struct unary *u = unary_new(call, (struct slice){(const uint8_t *)&q, sizeof q}, listed);
    if (u && unary_requires(u, NEED_STORE))
        unary_ask(u,
                  &(struct core_event){.type = CORE_EV_READ_INDEX,
                                       .read_index = {.needs_names = true, .wait_applied = true}});
}

const struct rpc_handlers list_jobs_handlers = {.message = list_message};
