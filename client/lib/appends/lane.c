#include "client/lib/appends/lane.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "client/lib/calls/call.h"
#include "client/lib/calls/endpoints.h"
#include "client/lib/calls/exit.h"
#include "client/lib/calls/inherited.h"

enum { DELIVER_AT_ONCE = 32 };

/* The arguments of an append's callback. They are copied, because the slot may be reused before the
 * callback runs. */
struct completion {
    replog_append_fn fn;
    void *user;
    replog_status status;
    replog_outcome outcome;
    replog_cause cause;
    uint64_t actual_seq;
    char *text;
    replog_append_result result;
};

struct client_append *client_lane_push_locked(struct client_lane *lane) {
    if (lane->tail - lane->head == lane->capacity) {
        uint32_t capacity = lane->capacity ? 2 * lane->capacity : 2;
        struct client_append *ring = malloc(capacity * sizeof *ring);
        if (!ring) return NULL;
        for (uint64_t at = lane->head; at < lane->tail; at++)
            ring[at & (capacity - 1)] = *client_slot(lane, at);
        free(lane->ring);
        lane->ring = ring;
        lane->capacity = capacity;
    }
    return client_slot(lane, lane->tail++);
}

void client_append_fail(struct client_append *a, replog_status status, replog_outcome outcome,
                        const char *format, ...) {
    char text[sizeof((replog_error *)0)->text];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    free(a->text);
    a->text = strdup(text); /* if out of memory, the general text of the status is used */
    a->status = status;
    a->outcome = outcome;
    a->cause = REPLOG_CAUSE_NONE;
    a->done = true;
}

replog_status client_fenced_locked(const replog_client *c, replog_error *err) {
    if (c->has_given_up)
        return error_caused(err, REPLOG_FAILED_PRECONDITION, REPLOG_CAUSE_SESSION_ENDED,
                            "session %s has ended, because an append with an unknown outcome was "
                            "refused: open a new client to continue it; nothing was appended",
                            c->session_name);
    return error_caused(
        err, REPLOG_FAILED_PRECONDITION, REPLOG_CAUSE_SESSION_ENDED,
        "session %s was taken over by another client, or deleted; nothing was appended",
        c->session_name);
}

static void fill_error(replog_error *error, replog_status status, replog_cause cause,
                       replog_outcome outcome, uint64_t actual_seq, const char *text) {
    error->status = status;
    error->text[0] = '\0';
    if (status)
        (void)error_caused(error, status, cause, "%s", text ? text : replog_status_text(status));
    error->outcome = outcome;
    error->actual_seq = actual_seq;
}

/* Reports the outcome of an append to the waiting thread, or stores it in *out for the callback.
 * Returns the number of completions in *out. */
static size_t hand_over_locked(replog_client *c, struct client_append *a, struct completion *out) {
    a->reported = true;
    client_exit_count(-1);
    if (a->wait) {
        struct client_wait *w = a->wait;
        w->status = a->status;
        w->result = a->reply.result;
        fill_error(&w->error, a->status, a->cause, a->outcome, a->actual_seq, a->text);
        w->done = true;
        free(a->text);
        a->text = NULL;
        a->wait = NULL;
        if (--c->pending == 0) cond_broadcast(&c->changed);
        cond_signal(&w->cond);
        return 0;
    }
    client_exit_count_accepted(-1);
    out->fn = a->fn;
    out->user = a->user;
    out->status = a->status;
    out->cause = a->cause;
    out->outcome = a->outcome;
    out->actual_seq = a->actual_seq;
    out->text = a->text;
    out->result = a->reply.result;
    a->text = NULL;
    return 1;
}

static void run_callbacks(replog_client *c, struct completion *done, size_t n) {
    if (n == 0) return;
    c->delivering = true;
    c->deliverer = thread_self();
    mutex_unlock(&c->mu);
    for (size_t i = 0; i < n; i++) {
        replog_error error;
        fill_error(&error, done[i].status, done[i].cause, done[i].outcome, done[i].actual_seq,
                   done[i].text);
        done[i].fn(done[i].user, done[i].status, done[i].status ? NULL : &done[i].result, &error);
        free(done[i].text);
        /* The callback has called fork(). In the child, this thread would serve the parent's
         * connections. */
        if (client_is_inherited(c)) thread_exit();
    }
    mutex_lock(&c->mu);
    c->delivering = false;
    c->pending -= (uint32_t)n;
    if (c->pending == 0 || c->stopping) cond_broadcast(&c->changed);
}

void client_report_unsent_locked(replog_client *c, replog_append_fn fn, void *user,
                                 const replog_error *why) {
    struct completion done = {.fn = fn,
                              .user = user,
                              .status = why->status,
                              .outcome = REPLOG_OUTCOME_NOT_APPLIED,
                              .cause = replog_error_cause(why),
                              .text = strdup(why->text)};
    c->pending++;
    run_callbacks(c, &done, 1);
}

static void room_locked(replog_client *c) {
    if (c->room_waiters) cond_broadcast(&c->room);
    if (c->backlog.first) client_wake_locked(c);
}

/* Removes the first append, whose outcome is known. Returns the number of completions in *out. */
static size_t pop_one_locked(struct client_lane *lane, struct completion *out) {
    replog_client *c = lane->client;
    struct client_append *a = client_slot(lane, lane->head);
    size_t n = a->reported ? 0 : hand_over_locked(c, a, out);
    if (a->records) {
        c->in_flight_bytes -= a->records->size_bytes;
        blob_unref(a->records);
        a->records = NULL;
    }
    free(a->text);
    a->text = NULL;
    lane->head++;
    if (lane->reply < lane->head) lane->reply = lane->head;
    if (lane->cursor < lane->head) lane->cursor = lane->head;
    c->in_flight--;
    return n;
}

static size_t pop_locked(struct client_lane *lane, struct completion *out, size_t max) {
    size_t n = 0;
    uint64_t before = lane->head;
    while (n < max && lane->head < lane->tail && client_settled(client_slot(lane, lane->head))) {
        n += pop_one_locked(lane, &out[n]);
    }
    if (lane->head != before) room_locked(lane->client);
    return n;
}

void client_lane_pop_waits_locked(struct client_lane *lane) {
    uint64_t before = lane->head;
    while (lane->head < lane->tail) {
        struct client_append *a = client_slot(lane, lane->head);
        struct completion none;
        if (!client_settled(a) || (!a->reported && !a->wait)) break;
        pop_one_locked(lane, &none);
    }
    if (lane->head != before) room_locked(lane->client);
}

static bool deliver_some_locked(replog_client *c) {
    struct completion done[DELIVER_AT_ONCE];
    size_t n = 0;
    for (int i = 0; i < 2; i++) n += pop_locked(&c->lanes[i], done + n, DELIVER_AT_ONCE - n);
    run_callbacks(c, done, n);
    return n > 0;
}

bool client_deliver_locked(replog_client *c) {
    if (c->delivering) {
        c->worker_waits = true;
        return false;
    }
    return deliver_some_locked(c);
}

void client_deliver_here_locked(replog_client *c) {
    if (c->delivering) return; /* the delivering thread checks again, or wakes the worker */
    while (deliver_some_locked(c)) continue;
    if (!c->worker_waits) return;
    c->worker_waits = false;
    client_wake_locked(c);
}

void client_append_outlast_locked(const replog_client *c, struct client_append *a) {
    uint64_t now_ms = clock_mono_ms();
    replog_status last = c->last_failure_status;
    bool is_refused = a->no_space || last == REPLOG_RESOURCE_EXHAUSTED ||
                      (last && !client_may_repeat(last)) ||
                      client_delay_cause_locked(c) == REPLOG_CAUSE_OLD_MEMBERS;
    if (a->deadline_ms <= now_ms && !is_refused)
        a->deadline_ms = min_u64(now_ms + a->timeout_ms, *a->wait->outage_until_ms);
}

/* Reports to the caller that the deadline has passed. The append keeps its position as long as it
 * may be in the log, because the numbers of later appends depend on it. */
static size_t overdue_locked(struct client_lane *lane, struct client_append *a, uint64_t position,
                             struct completion *out) {
    replog_client *c = lane->client;
    bool never_sent = !a->outcome_unknown && position >= lane->cursor;
    if (!a->done) {
        /* A full disk may also have prevented OpenSession, for which the append had to wait. */
        bool full =
            never_sent && (a->no_space || c->last_failure_status == REPLOG_RESOURCE_EXHAUSTED);
        replog_status status = full ? REPLOG_RESOURCE_EXHAUSTED : REPLOG_DEADLINE_EXCEEDED;
        const char *cause = client_delay_text_locked(c);
        client_append_fail(a, status,
                           never_sent ? REPLOG_OUTCOME_NOT_APPLIED : REPLOG_OUTCOME_UNKNOWN,
                           "not answered within %u ms%s%s%s", a->timeout_ms,
                           never_sent ? ", nothing was appended" : ", outcome unknown",
                           cause[0] ? "; last failure: " : "", cause);
        a->cause = client_delay_cause_locked(c);
        a->done = false;
        if (never_sent) a->dropped = true;
    }
    return hand_over_locked(c, a, out);
}

bool client_expire_locked(replog_client *c, uint64_t now_ms) {
    if (now_ms < c->next_expiry_ms) return false;
    if (c->delivering) {
        c->worker_waits = true;
        return false;
    }
    struct completion done[DELIVER_AT_ONCE];
    size_t n = 0;
    uint64_t next = UINT64_MAX;
    for (int i = 0; i < 2; i++) {
        struct client_lane *lane = &c->lanes[i];
        for (uint64_t at = lane->head; at < lane->tail && n < DELIVER_AT_ONCE; at++) {
            struct client_append *a = client_slot(lane, at);
            /* The server ends a timed call at its deadline, with a more precise error text. */
            if (a->reported || (lane->is_timed && lane->call && at < lane->cursor)) continue;
            if (client_append_deadline_ms(lane, a) <= now_ms) {
                n += overdue_locked(lane, a, at, &done[n]);
            } else if (a->deadline_ms < next) {
                next = a->deadline_ms;
            }
        }
    }
    c->next_expiry_ms = n == DELIVER_AT_ONCE ? now_ms : next;
    run_callbacks(c, done, n);
    return n > 0;
}

void client_cancel_all_locked(replog_client *c) {
    for (int i = 0; i < 2; i++) {
        struct client_lane *lane = &c->lanes[i];
        for (uint64_t at = lane->head; at < lane->tail; at++) {
            struct client_append *a = client_slot(lane, at);
            if (client_settled(a)) continue;
            if (a->reported) {
                a->dropped = true;
                continue;
            }
            bool unknown = a->outcome_unknown || at < lane->cursor;
            client_append_fail(
                a, REPLOG_CANCELLED, unknown ? REPLOG_OUTCOME_UNKNOWN : REPLOG_OUTCOME_NOT_APPLIED,
                "client was closed, %s", unknown ? "outcome unknown" : "nothing was appended");
        }
    }
    while (c->lanes[0].head < c->lanes[0].tail || c->lanes[1].head < c->lanes[1].tail) {
        while (c->delivering) cond_wait(&c->changed, &c->mu);
        deliver_some_locked(c);
    }
    while (c->delivering) cond_wait(&c->changed, &c->mu);
}
