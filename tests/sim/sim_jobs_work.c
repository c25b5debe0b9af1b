/* sim_jobs_work.c: workers that call Work themselves. Some are slow, fall silent, or use leases
 * that have ended. */
#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"
#include "base/clock.h"
#include "sim_extras.h"
#include "sim_impl.h"
#include "sim_jobs.h"

enum {
    CATCH_UP_US = 1000,
    CATCH_UPS = 2000,
    DEADLINE_MS = 1500, /* after the wait of a call */
    MOST_ROUNDS = 30,
    DEADLY = 5,   /* fragile workers die of every job whose seq is a multiple of this */
    POISONED = 11 /* careless workers release every job whose seq is a multiple of this */
};

bool sim_jobs_catch_up(struct sim *sim) {
    uint64_t seq = sim_oracle_worked_seq(sim);
    for (unsigned i = 0; i < CATCH_UPS && !sim_has_lost(sim); i++) {
        if (sim_oracle_log_end(sim) >= seq) return true;
        sim_thread_sleep(CATCH_UP_US);
    }
    (void)sim_excuse(sim, EXCUSE_UNSEEN, !sim_has_lost(sim));
    return false;
}

/* In some runs, the details begin only when there are many jobs. */
bool sim_jobs_use_details(struct sim *sim, unsigned log) {
    return !log || sim->options.seed % 4 != 3 || sim->now_us >= sim->quiet_us / 2;
}

struct work_lease sim_jobs_use(struct sim *sim, unsigned log, struct work_lease lease,
                               enum lease_use use) {
    static const char *const reasons[] = {"", "timeout", "Fehler: gr\xc3\xbcn\n"};
    struct work_lease l = {lease.seq, lease.token, .use = use};
    if (use != LEASE_RELEASE || !sim_jobs_use_details(sim, log)) return l;
    uint64_t rng = l.seq << 32 ^ l.token, kind = rng_between(&rng, 0, 7);
    l.no_retry = kind == 0;
    l.is_interrupted = kind >= 6;
    if (!l.is_interrupted) l.reason = slice_of_text(reasons[rng_between(&rng, 0, 2)]);
    if (!log || l.no_retry || rng_between(&rng, 0, 1)) return l;
    kind = rng_between(&rng, 0, 5);
    l.delay_ms = kind == 0 ? SIM_FAR_DELAY_MS
                           : (uint32_t)rng_between(&rng, 1, kind <= 2 ? 50 : 2 * SIM_NEAR_MS);
    return l;
}

/* ---- One call */

static void send_work(struct sim_worker *w, const struct sim_work *work, uint32_t wait_ms) {
    static const char *const uses[] = {"done", "release", "renew", "unused"};
    struct sim_tenant *t = w->tenant;
    struct buffer request = {0};
    struct work_ask ask = {.consumer = SIM_SHARED_NAME,
                           .take = work->take,
                           .wait_ms = wait_ms,
                           .n_leases = w->n_leases};
    for (const struct work_lease *l = w->leases; l < w->leases + w->n_leases; l++)
        sim_note(t->sim, t->caller.who, uses[l->use], l->seq, l->token);
    memcpy(ask.worker, w->name, sizeof ask.worker);
    work_encode_request(&request, &ask, w->leases);
    sim_oracle_work_asked(t->sim, work);
    if (wait_ms && !sim_tenant_one_in(t, 4))
        sim_call_begin(&t->caller, sim_tenant_pick(t, 1, sim_n_nodes(t->sim)), SIM_LOGS("Work"),
                       wait_ms + DEADLINE_MS);
    else
        sim_tenant_begin(t, SIM_LOGS("Work"));
    sim_call_send(&t->caller, &request, sim_log_name(w->log));
}

/* Stores the jobs of the reply, and marks the lost leases. Returns the number of jobs. */
static uint32_t decode_reply(struct sim_worker *w, replog_job jobs[WORK_MAX_TAKE + 1],
                             struct sim_details *details) {
    const struct sim_caller *c = &w->tenant->caller;
    struct work_reply reply = {.at = pb_read(c->replies[0]->data, c->replies[0]->size_bytes)};
    struct work_lease lost, *l;
    uint32_t n = 0;
    for (enum work_part part; (part = work_decode_part(&reply, &jobs[n], &lost));) {
        if (part == WORK_PART_JOB) {
            sim_note(c->sim, c->who, "gets job, token", jobs[n].entry.seq, jobs[n].token);
            details[n] = sim_details_of_reply(&reply.details);
            CHECK(++n <= WORK_MAX_TAKE);
            continue;
        }
        for (l = w->leases; l->seq != lost.seq || l->token != lost.token; l++)
            CHECK(l + 1 < w->leases + w->n_leases);
        l->is_lost = true;
        l->has_ended = lost.has_ended;
    }
    CHECK(!reply.at.failed);
    w->lease_ms = reply.lease_ms;
    return n;
}

/* Keeps the renewed leases, and adds the new ones as far as there is room. */
static void update_leases(struct sim_worker *w, const replog_job *jobs, uint32_t n_jobs) {
    uint32_t n = 0;
    for (const struct work_lease *l = w->leases; l < w->leases + w->n_leases; l++) {
        if (l->use == LEASE_RENEW && !l->is_lost)
            w->leases[n++] = *l;
        else if (l->use == LEASE_RELEASE || l->use == LEASE_RENEW ||
                 sim_tenant_one_in(w->tenant, 4))
            w->stale = (struct work_lease){.seq = l->seq, .token = l->token};
    }
    for (uint32_t i = 0; i < n_jobs && n < WORK_MAX_TAKE; i++)
        w->leases[n++] = (struct work_lease){.seq = jobs[i].entry.seq, .token = jobs[i].token};
    w->n_leases = n;
}

replog_status sim_jobs_call(struct sim_worker *w, uint32_t take, uint32_t wait_ms,
                            uint64_t cancel_us) {
    struct sim_caller *c = &w->tenant->caller;
    replog_job jobs[WORK_MAX_TAKE + 1];
    struct sim_details details[WORK_MAX_TAKE + 1];
    struct sim_work work = {.before = sim_oracle_queue(c->sim, w->log),
                            .sent = sim_moment_now(c->sim),
                            .worker = w->name,
                            .take = take,
                            .leases = w->leases,
                            .n_leases = w->n_leases,
                            .jobs = jobs,
                            .details = details};
    for (struct work_lease *l = w->leases; l < w->leases + w->n_leases; l++)
        *l = sim_jobs_use(c->sim, w->log, *l, l->use);
    send_work(w, &work, wait_ms);
    sim_call_wait(c, cancel_us ? 0 : SIZE_MAX);
    if (cancel_us) sim_thread_sleep(cancel_us);
    replog_status status = sim_call_finish(c);
    bool is_known = sim_jobs_catch_up(c->sim);
    if (status != REPLOG_OK) {
        if (c->is_not_applied) sim_oracle_work_refused(c->sim, &work);
        if (is_known) sim_oracle_work_failed(c->sim, &work.before, status, c->text);
        return status;
    }
    work.reply_bytes = c->replies[0]->size_bytes;
    work.n_jobs = decode_reply(w, jobs, details);
    if (is_known) sim_oracle_work_answered(c->sim, &work);
    update_leases(w, jobs, is_known || sim_has_lost(c->sim) ? work.n_jobs : 0);
    return REPLOG_OK;
}

/* ---- A life */

/* Finishes the job of the last lease with results. After a failed condition, it stays leased. */
static void append_results(struct sim_worker *w) {
    struct sim_tenant *t = w->tenant;
    const struct work_lease l = w->leases[w->n_leases - 1];
    unsigned log = t->sim->has_logs && sim_tenant_one_in(t, 2)
                       ? (unsigned)sim_tenant_pick(t, 0, SIM_N_LOGS)
                       : w->log;
    sim_note(t->sim, t->caller.who, "results for job, token", l.seq, l.token);
    sim_oracle_results_sent(t->sim, (struct sim_job){w->log, l.seq, l.token});
    if (!sim_logs_append_results(t, log, (struct sim_job){w->log, l.seq, l.token})) return;
    w->n_leases--;
    w->stale = l;
}

static enum lease_use draw_use(struct sim_tenant *t, uint64_t seq, bool is_careless) {
    uint64_t kind = sim_tenant_pick(t, 0, 9);
    if (!is_careless) return LEASE_DONE;
    if (kind == 0 || (seq % POISONED == 0 && kind > 2)) return LEASE_RELEASE;
    return kind == 1 ? LEASE_UNUSED : kind <= 4 ? LEASE_RENEW : LEASE_DONE;
}

/* Returns the time that the worker needs for its jobs. */
static uint64_t draw_work_us(struct sim_worker *w) {
    uint64_t kind = sim_tenant_pick(w->tenant, 0, 11), lease_us = 1000 * (uint64_t)w->lease_ms;
    if (kind == 0) return sim_tenant_pick(w->tenant, lease_us, 3 * lease_us);
    return sim_tenant_pick(w->tenant, 0, kind <= 3 ? lease_us : lease_us / 10);
}

static void run_round(struct sim_worker *w, bool is_careless) {
    struct sim_tenant *t = w->tenant;
    if (is_careless && w->n_leases) sim_thread_sleep(draw_work_us(w));
    if (w->stale.seq && sim_tenant_one_in(t, 3)) {
        w->leases[w->n_leases++] = w->stale;
        w->stale.seq = 0;
    }
    if (w->n_leases && sim_tenant_one_in(t, 4) && sim_client_goes_on(t->client)) append_results(w);
    if (!sim_client_goes_on(t->client)) return;
    for (struct work_lease *l = w->leases; l < w->leases + w->n_leases; l++)
        l->use = draw_use(t, l->seq, is_careless);
    if (w->n_leases == SIM_MOST_LEASES) w->n_leases--;
    uint32_t take = (uint32_t)sim_tenant_pick(t, w->n_leases == 0, is_careless ? 3 : 40);
    uint32_t wait_ms = sim_tenant_one_in(t, 4) ? 0 : (uint32_t)sim_tenant_pick(t, 1, 800);
    uint64_t most_us = sim_tenant_one_in(t, 2) ? 3000 : 300000;
    uint64_t cancel_us = sim_tenant_one_in(t, 8) ? sim_tenant_pick(t, 1, most_us) : 0;
    if (sim_jobs_call(w, take, wait_ms, cancel_us) != REPLOG_OK || w->n_leases == 0)
        sim_thread_sleep(sim_tenant_pick(t, 1000, t->pause_us));
}

/* Some workers are threads of one process, which then has jobs of several queues. */
static void draw_name(struct sim_worker *w) {
    struct sim_tenant *t = w->tenant;
    unsigned kind = (unsigned)sim_tenant_pick(t, 0, 9);
    if (kind <= 1 || !sim_jobs_use_details(t->sim, w->log)) return;
    (void)snprintf(w->name, sizeof w->name, kind <= 3 ? "team" : "%u:%u", t->number, kind);
}

/* In some runs, the workers of one log are fragile. Its jobs then collect doubts. */
static bool dies(const struct sim_worker *w) {
    if (w->log != 1 || w->tenant->sim->options.seed % 4 != 1) return false;
    for (uint32_t i = 0; i < w->n_leases; i++)
        if (w->leases[i].seq % DEADLY == 0) return true;
    return false;
}

void sim_jobs_work(struct sim_tenant *t) {
    struct sim_worker w = {.tenant = t, .log = sim_jobs_draw_log(t)};
    bool is_careless = !sim_tenant_one_in(t, 4);
    /* A lease that never existed. No WORK record has the first seq. */
    if (sim_tenant_one_in(t, 3))
        w.stale = (struct work_lease){.seq = sim_oracle_log_end(t->sim) + 1, .token = 1};
    uint64_t n_rounds = sim_oracle_queue(t->sim, w.log).id ? sim_tenant_pick(t, 1, MOST_ROUNDS) : 1;
    draw_name(&w);
    for (; n_rounds > 0 && sim_client_goes_on(t->client); n_rounds--) {
        run_round(&w, is_careless);
        if (dies(&w)) return;
    }
    if (!w.n_leases || sim_tenant_one_in(t, 2) || !sim_client_goes_on(t->client)) return;
    for (uint32_t i = 0; i < w.n_leases; i++) w.leases[i].use = LEASE_UNUSED;
    (void)sim_jobs_call(&w, 0, 0, 0);
}
