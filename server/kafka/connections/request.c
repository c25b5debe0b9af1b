#include "server/kafka/connections/request.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/check.h"
#include "base/error.h"
#include "base/logger.h"
#include "base/visible.h"
#include "kafka/groups/group_record.h"

/* All clients share LOG_MAX_CLIENT_LINES, which one request must not use up. */
enum { LINES_A_REQUEST = 3 };

/* ---- Connections */

static void wake_locked(struct connection *c) {
    if (c->run == RUN_RUNNING) c->run = RUN_AGAIN;
    if (c->run != RUN_PARKED || atomic_load(&c->port->is_stopped)) return;
    c->run = RUN_QUEUED;
    read_workers_push(replica_read_workers(c->port->s->replica, c->pool), &c->task);
}

void connection_wake(struct connection *c) {
    mutex_lock(&c->lock);
    wake_locked(c);
    mutex_unlock(&c->lock);
}

void connection_drop(struct connection *c, const char *reason) {
    if (reason && !c->is_over) {
        stats_add(&c->port->dropped, 1);
        log_problem(&c->port->s->log, LOG_WARN, "kafka_connection_dropped",
                    log_object(log_client("address", c->peer)), log_text("reason", reason));
        if (c->tunnel) {
            c->tunnel->drop_status = REPLOG_RESOURCE_EXHAUSTED;
            visible_copy(c->tunnel->reason, sizeof c->tunnel->reason, reason);
        }
    }
    c->is_over = true;
}

replog_status connection_review(struct connection *c, replog_error *err) {
    if (c->tunnel) return REPLOG_OK;
    if (c->client.identity != c->stream->identity) c->client.version = 0;
    c->client.identity = c->stream->identity;
    if (c->sasl == SASL_UNUSED || c->sasl == SASL_SUCCEEDED)
        return access_review_client(c->port->s, &c->client, err);
    return error_set(err, REPLOG_UNAUTHENTICATED, "the client has not completed SASL");
}

/* ---- Gates */

static void resume(struct gate_waiter *waiter) {
    struct gate_ticket *ticket = (struct gate_ticket *)(void *)waiter;
    atomic_store(&ticket->is_resumed, true);
    connection_wake(ticket->c);
}

/* A new ticket never passes waiting ones. Otherwise the gate might never become half empty, which
 * resumes them. */
bool gate_ticket_waits(struct gate_ticket *ticket, struct gate *gate) {
    if (ticket->gate && !atomic_load(&ticket->is_resumed)) return true;
    bool has_waited = ticket->gate != NULL;
    gate_ticket_forget(ticket);
    if (!gate_is_full(gate) && (has_waited || atomic_load(&gate->n_waiters) == 0)) return false;
    ticket->gate = gate;
    ticket->waiter.resume = resume;
    atomic_store(&ticket->is_resumed, false);
    gate_wait(gate, &ticket->waiter);
    return true;
}

/* Also waits until a `resume` has returned. */
void gate_ticket_forget(struct gate_ticket *ticket) {
    if (ticket->gate) (void)gate_forget(ticket->gate, &ticket->waiter);
    ticket->gate = NULL;
}

/* ---- Requests */

void request_answered(struct request *r) {
    struct connection *c = r->c;
    mutex_lock(&c->lock);
    unsigned n_awaited = atomic_fetch_sub(&r->n_awaited, 1);
    CHECK(n_awaited > 0);
    if (n_awaited == 1) wake_locked(c);
    mutex_unlock(&c->lock);
}

bool request_ask(struct request *r, struct replica_request *question,
                 const struct core_event *event, uint64_t deadline_ms) {
    replog_error err;
    request_expect(r);
    r->c->has_asked = true;
    if (replica_ask(r->s->replica, question, event, deadline_ms, &err) == REPLOG_OK) return true;
    struct replica_reply refusal = {.status = err.status,
                                    .error.outcome = REPLOG_OUTCOME_NOT_APPLIED};
    (void)snprintf(refusal.error.text, sizeof refusal.error.text, "%.239s", err.text);
    question->done(question, &refusal);
    return false;
}

struct slice request_text(struct request *r, const char *format, ...) {
    char text[512];
    va_list ap;
    va_start(ap, format);
    (void)vsnprintf(text, sizeof text, format, ap);
    va_end(ap);
    size_t n = strlen(text);
    uint8_t *copy = kafka_allocate(&r->arena, n + 1, 1);
    if (!copy) return slice_of_text("");
    memcpy(copy, text, n + 1);
    return (struct slice){copy, n};
}

struct slice request_copy(struct request *r, struct slice bytes) {
    uint8_t *copy = bytes.data ? kafka_allocate(&r->arena, bytes.size_bytes, 1) : NULL;
    if (!copy) return (struct slice){0};
    return (struct slice){memcpy(copy, bytes.data, bytes.size_bytes), bytes.size_bytes};
}

void request_log_refusal(const struct request *r, const char *log, const char *text) {
    struct tunnel_report *tunnel = r->c->tunnel;
    char group[GROUP_MAX_NAME_BYTES + 1] = "";
    if (tunnel && !tunnel->reason[0]) visible_copy(tunnel->reason, sizeof tunnel->reason, text);
    if (r->c->n_refusals++ >= LINES_A_REQUEST) return;
    if (r->group.data) memcpy(group, r->group.data, min_u64(r->group.size_bytes, sizeof group - 1));
    log_problem(&r->s->log, LOG_WARN, "kafka_request_refused",
                log_object(log_client("address", r->c->peer)), log_text("request", r->api->name),
                log_text("log", log), log_text("error", text), log_text("group", group));
}

void request_log_call(const struct request *r, struct slice name) {
    const struct tunnel_report *tunnel = r->c->tunnel;
    const char *member = tunnel && tunnel->forwarded_by[0] ? tunnel->forwarded_by : NULL;
    char text[3 * ACL_MAX_TEXT_BYTES] = "";
    memcpy(text, name.data, min_u64(name.size_bytes, sizeof text - 1));
    log_event(&r->s->log, LOG_INFO, "admin_call", log_text("method", r->api->name),
              log_text("caller", r->c->client.name), log_client("address", r->c->peer),
              log_text("forwarded_by", member), log_text("request", text));
}

void request_warn(const struct request *r, const char *format, ...) {
    char *all = r->c->tunnel ? r->c->tunnel->warnings : NULL, line[400];
    va_list ap;
    if (!all) return;
    va_start(ap, format);
    (void)vsnprintf(line, sizeof line, format, ap);
    va_end(ap);
    size_t n = strlen(all);
    if (!strstr(all, line)) (void)snprintf(all + n, TUNNEL_WARNINGS_BYTES - n, "%s\n", line);
}

void request_report_progress(const struct request *r, size_t done, size_t total) {
    if (!r->c->tunnel) return;
    r->c->tunnel->total = total;
    r->c->tunnel->done = done;
}

void request_log_topic(const struct request *r, struct slice topic, const char *text) {
    char name[REPLOG_MAX_NAME_BYTES + 1] = "";
    if (topic.data) memcpy(name, topic.data, min_u64(topic.size_bytes, sizeof name - 1));
    request_log_refusal(r, name, text);
}
