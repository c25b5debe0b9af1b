/* request.h: the means of a handler to wait, to ask the replica, and to end its connection. */
#ifndef SERVER_KAFKA_CONNECTIONS_REQUEST_H
#define SERVER_KAFKA_CONNECTIONS_REQUEST_H

#include "base/clock.h"
#include "server/kafka/connections/state.h"

/* Schedules the connection's task. Any thread. */
void connection_wake(struct connection *c);
/* Makes the connection's task close it, and log `reason`, a constant text. Any thread. */
static inline void connection_evict_locked(struct connection *c, const char *reason) {
    atomic_store(&c->eviction, reason);
    connection_wake(c);
}
/* Closes the connection at once. Logs `reason`, unless it is NULL. */
void connection_drop(struct connection *c, const char *reason);
/* Drops the connection with a reset, for a client that should try again. If its first request met
 * an orderly end, franz-go would assume that TLS or SASL is missing, and give up. */
static inline void connection_reset(struct connection *c, const char *reason) {
    c->stream->resets = true;
    connection_drop(c, reason);
}
/* Updates c->client. Fails like access_review_client, also if SASL is not complete. */
replog_status connection_review(struct connection *c, replog_error *err);
/* Closes the connection after its replies, when the client has paused. */
static inline void connection_close_soon(struct connection *c) {
    if (!c->closing_ms) c->closing_ms = c->now_ms;
}

/* Returns true if the connection has to wait before it adds work to a gate. It is woken then. */
bool gate_ticket_waits(struct gate_ticket *ticket, struct gate *gate);
void gate_ticket_forget(struct gate_ticket *ticket);

/* Counts an answer that another thread will report with request_answered. */
static inline void request_expect(struct request *r) {
    (void)atomic_fetch_add(&r->n_awaited, 1);
}
/* Reports an answer that request_expect has counted. The request may be freed at once. Any
 * thread. */
void request_answered(struct request *r);
/* Queues a question to the replica. Its `done` must call request_answered. Returns false if the
 * replica takes no questions, and `done` has got that error. */
bool request_ask(struct request *r, struct replica_request *question,
                 const struct core_event *event, uint64_t deadline_ms);
/* Continues with `next`, when all answers have arrived. */
static inline enum step request_await(struct request *r, step_fn *next) {
    r->step = next;
    r->needs_answers = true;
    return STEP_AGAIN;
}
static inline enum step request_continue(struct request *r, step_fn *next) {
    r->step = next;
    return STEP_AGAIN;
}
/* Waits for other clients, such as producers. That time does not count as latency. */
static inline enum step request_idle(struct request *r) {
    r->idle_ns = clock_mono_ns();
    return STEP_WAIT;
}

static inline size_t request_size_bytes(const struct request *r) {
    return sizeof *r + r->frame.size_bytes + r->arena.size_bytes + r->own_bytes;
}
/* Notes that the request begins to read. Its wait so far does not count as a slow client. */
static inline void request_resume(struct request *r) {
    r->awaits_index = false;
    if (r->c->out.size_bytes == 0) r->c->moved_ms = r->c->now_ms;
}

/* Returns one item that is all zero; NULL: the arena has failed. */
#define REQUEST_NEW(r, type) ((type *)kafka_allocate(&(r)->arena, 1, sizeof(type)))
/* Returns a text of up to 511 bytes in the arena, which is followed by a NUL. */
struct slice request_text(struct request *r, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Returns a copy in the arena. Null stays null. */
struct slice request_copy(struct request *r, struct slice bytes);
/* Logs why a request or a part of it is refused. Many replies have no room for a reason. */
void request_log_refusal(const struct request *r, const char *log, const char *text);
/* Logs a refusal for a topic, whose name may be invalid. */
void request_log_topic(const struct request *r, struct slice topic, const char *text);
/* Logs an administrative change of a topic, a group, a user or an ACL, with its caller. */
void request_log_call(const struct request *r, struct slice name);
/* Adds a warning for a caller of Admin.Kafka, unless it has that one. */
void request_warn(const struct request *r, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Shows a caller of Admin.Kafka how many partitions are processed. */
void request_report_progress(const struct request *r, size_t done, size_t total);
#define REQUEST_TOO_OLD                                                                            \
    "this version of the request is too old: use a client for Kafka 0.11 or later"

#endif
