/* Renews the leases of workers on the client's thread, three times within each lease. That thread
 * only looks at them from renewals_due_ms on, so idle or fast workers cost it nothing. */
#include <sys/param.h>

#include "client/lib/job_worker.h"

enum { MIN_TIMEOUT_MS = 100, MAX_TIMEOUT_MS = 5000 };

static uint32_t period_ms(const replog_worker *w) {
    return (uint32_t)MAX(w->lease_ms, REPLOG_MIN_LEASE_MS) / 3;
}

static bool has_lease(const replog_worker *w) {
    return w->holds == HOLDS_AHEAD || (w->holds == HOLDS_PRESENT && !w->is_lost);
}

void renewal_begin_locked(replog_worker *w) {
    replog_client *c = w->client;
    w->renew_at_ms = clock_mono_ms() + period_ms(w);
    if (w->renew_at_ms >= c->renewals_due_ms) return;
    c->renewals_due_ms = w->renew_at_ms;
    client_wake_locked(c);
}

static void lose_locked(replog_worker *w) {
    if (w->holds == HOLDS_PRESENT)
        w->is_lost = true;
    else
        w->holds = HOLDS_NOTHING;
}

static void ended_locked(replog_worker *w, uint64_t now_ms) {
    struct client_call *call = w->renewal;
    struct work_answer answer;
    bool is_current = w->renewed.seq == w->job.entry.seq && w->renewed.token == w->job.token;
    w->renewal = NULL;
    if (call->status == REPLOG_OK && worker_decode(call, &answer)) {
        client_leader_found_locked(w->client, call->endpoint);
        w->backoff.ms = w->redirects = 0;
        /* The renewal may have arrived just after the request that finishes the job. */
        bool is_own_end = answer.lost.has_ended && w->is_ending;
        if (is_current && answer.lost.is_lost && !is_own_end) lose_locked(w);
    } else if (call->status == REPLOG_NOT_FOUND || call->status == REPLOG_FAILED_PRECONDITION ||
               call->status == REPLOG_PERMISSION_DENIED) {
        if (is_current) lose_locked(w);
    } else {
        uint32_t pause_ms = worker_failed_locked(call, &w->backoff, &w->redirects);
        if (is_current) w->renew_at_ms = now_ms + MIN(pause_ms, period_ms(w) / 2);
    }
    client_call_release_locked(call);
}

/* The timeout leaves time for another attempt, if the member hangs. */
static void start_locked(replog_worker *w, uint64_t now_ms) {
    replog_client *c = w->client;
    uint64_t timeout_ms = MIN(MAX(period_ms(w), MIN_TIMEOUT_MS), MAX_TIMEOUT_MS);
    w->renewed =
        (struct work_lease){.seq = w->job.entry.seq, .token = w->job.token, .use = LEASE_RENEW};
    w->renew_at_ms = now_ms + period_ms(w);
    c->busy_worker = w;
    w->renewal = worker_call_locked(w, CALL_RENEW, &w->renewed, 0, 0, (uint32_t)timeout_ms);
    c->busy_worker = NULL;
    cond_broadcast(&c->changed);
}

uint64_t client_renewals_step_locked(replog_client *c, uint64_t now_ms) {
    if (now_ms < c->renewals_due_ms) return c->renewals_due_ms;
    c->renewals_due_ms = UINT64_MAX; /* other threads may lower it while the lock is released */
    for (replog_worker *w = c->job_workers; w; w = w->next) {
        if (w->renewal && w->renewal->closed) ended_locked(w, now_ms);
        if (!w->renewal && has_lease(w) && w->renew_at_ms <= now_ms) start_locked(w, now_ms);
        if (!w->renewal && has_lease(w))
            c->renewals_due_ms = MIN(c->renewals_due_ms, w->renew_at_ms);
    }
    return c->renewals_due_ms;
}

void renewal_end_locked(replog_worker *w) {
    replog_client *c = w->client;
    replog_worker **at = &c->job_workers;
    while (c->busy_worker == w) cond_wait(&c->changed, &c->mu);
    while (*at != w) at = &(*at)->next;
    *at = w->next;
    c->n_job_workers--;
    if (!w->renewal) return;
    rpc_cancel(w->renewal->rpc);
    client_call_release_locked(w->renewal);
}
