/* Renews the leases of workers on the client's thread, three times within each lease. That thread
 * only looks at them from renewals_due_ms on, so idle or fast workers cost it nothing.
 * Jobs that were leased ahead are never renewed: they are returned if they stay unclaimed.
 * A renewal also reports the finished jobs of a runner, whose next handler may hang. */
#include "client/lib/jobs/renewal.h"

#include <sys/param.h>

#include "client/lib/calls/call.h"
#include "client/lib/calls/endpoints.h"
#include "client/lib/jobs/work_call.h"

enum { MIN_TIMEOUT_MS = 100, MAX_TIMEOUT_MS = 5000, MAX_CLAIM_MS = 1000 };

static uint32_t period_ms(const replog_worker *w) {
    return (uint32_t)MAX(w->lease_ms, REPLOG_MIN_LEASE_MS) / 3;
}

static bool has_lease(const replog_worker *w) {
    return job_set_count_alive(&w->ahead) || job_set_count_alive(&w->present);
}

static struct job_set *newest_set(replog_worker *w) {
    return w->ahead.n ? &w->ahead : &w->present;
}

uint32_t renewal_claim_ms(const replog_worker *w) {
    return (uint32_t)MIN(period_ms(w), MAX_CLAIM_MS);
}

void renewal_begin_locked(replog_worker *w) {
    replog_client *c = w->client;
    w->is_renewal_current = false;
    w->renew_at_ms = w->claim_by_ms;
    if (w->renew_at_ms >= c->renewals_due_ms) return;
    c->renewals_due_ms = w->renew_at_ms;
    client_wake_locked(c);
}

void renewal_claim_locked(replog_worker *w) {
    w->claim_by_ms = 0;
    w->renew_at_ms += period_ms(w) - renewal_claim_ms(w);
}

/* Marks the held leases that an answer reports as lost; all of them without an answer. */
static void lose_locked(struct job_set *set, const struct work_answer *answer) {
    for (uint32_t i = 0; i < set->n; i++) {
        struct job_lease *lease = &set->leases[i];
        const struct work_lease *lost = answer ? worker_find_lost(answer, lease) : NULL;
        if (answer && lease->run == RUN_REPORTED) lease->is_held = false;
        /* The renewal may have arrived just after the request that finishes the job. */
        if (answer && (!lost || (lost->has_ended && lease->is_ending))) continue;
        lease->is_lost |= lease->is_held;
    }
}

static void ended_locked(replog_worker *w, uint64_t now_ms) {
    struct client_call *call = w->renewal;
    struct work_answer answer;
    bool is_current = w->is_renewal_current;
    w->renewal = NULL;
    if (call->status == REPLOG_OK && worker_decode(call, &answer)) {
        client_leader_found_locked(w->client, call->endpoint);
        w->backoff.ms = w->redirects = 0;
        lose_locked(newest_set(w), is_current && w->is_returning ? NULL : &answer);
    } else if (call->status == REPLOG_NOT_FOUND || call->status == REPLOG_FAILED_PRECONDITION ||
               call->status == REPLOG_PERMISSION_DENIED) {
        if (is_current) lose_locked(newest_set(w), NULL);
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
    const struct job_set *set = newest_set(w);
    struct work_lease leases[WORK_MAX_TAKE];
    struct work_ask ask = {0};
    w->is_returning = set == &w->ahead;
    enum lease_use use = w->is_returning ? LEASE_UNUSED : LEASE_RENEW;
    for (struct job_lease *l = set->leases; l < set->leases + set->n; l++) {
        if (!lease_is_alive(l)) continue;
        if (l->run == RUN_FINISHED && !l->is_ending) l->run = RUN_REPORTED;
        l->is_in_doubt |= l->run == RUN_REPORTED;
        leases[ask.n_leases++] = (struct work_lease){
            .seq = l->seq, .token = l->token, .use = l->run == RUN_REPORTED ? LEASE_DONE : use};
    }
    w->is_renewal_current = true;
    w->renew_at_ms = now_ms + period_ms(w);
    c->busy_worker = w;
    w->renewal = worker_call_locked(w, CALL_RENEW, &ask, leases, (uint32_t)timeout_ms);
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
    client_call_cancel_locked(w->renewal);
    client_call_release_locked(w->renewal);
}
