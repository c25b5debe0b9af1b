/* sim_jobs_library.c: workers of the client library. The oracle sees their calls, and not their
 * requests. */
#include <inttypes.h>

#include "base/check.h"
#include "client/lib/jobs/process_name.h"
#include "replog/timers.h"
#include "replog/worker.h"
#include "sim_extras.h"
#include "sim_impl.h"
#include "sim_jobs.h"

enum { MOST_JOBS = 40, MOST_IN_BATCH = 6, LONG_JOB_US = 1500000 /* more than any lease */ };

struct library_worker {
    struct sim_tenant *tenant;
    unsigned log;
    replog_client *logs[SIM_N_LOGS + 1]; /* the client, and its handles */
    replog_worker *worker;
    bool has_batch, is_stopped;
    struct work_lease leases[MOST_IN_BATCH]; /* of the last job or batch; seq 0: it has ended */
    size_t n;
};

#define PROCESS_NAME "library"

/* Replaces client/lib/jobs/process_name.c, whose names differ between runs. */
void process_name(char name[REPLOG_MAX_WORKER_BYTES + 1]) {
    memcpy(name, PROCESS_NAME, sizeof PROCESS_NAME);
}

static void open_worker(struct library_worker *w) {
    struct sim_tenant *t = w->tenant;
    const replog_client_options options = {.timeout_ms = (uint32_t)sim_tenant_pick(t, 200, 2000)};
    w->logs[0] = sim_tenant_open(t, &options);
    for (unsigned log = 1; log <= SIM_N_LOGS; log++)
        CHECK(!replog_client_log(w->logs[0], sim_log_name(log), &w->logs[log], NULL));
    CHECK(!replog_worker_open(w->logs[w->log], SIM_SHARED_NAME, &w->worker, NULL));
}

/* Notes in the oracle that the library may send this use of a lease, from now on. The oracle
 * accepts the end of a lease only after such a request, or after its time. */
static struct sim_work announce(struct library_worker *w, size_t i, enum lease_use use) {
    struct sim *sim = w->tenant->sim;
    const struct sim_work work = {.before = sim_oracle_queue(sim, w->log),
                                  .is_of_library = true,
                                  .leases = &w->leases[i],
                                  .n_leases = w->leases[i].seq != 0};
    w->leases[i].use = use;
    sim_oracle_work_asked(sim, &work);
    return work;
}

static void leave_jobs(struct library_worker *w) {
    while (w->n > 0) {
        struct work_lease *l = &w->leases[--w->n];
        *l = (struct work_lease){l->seq, l->token, .is_interrupted = w->is_stopped};
        (void)announce(w, w->n, LEASE_RELEASE);
    }
}

/* Returns false if there is no job, or if the oracle cannot know it. */
static bool take_jobs(struct library_worker *w) {
    struct sim_tenant *t = w->tenant;
    replog_job jobs[MOST_IN_BATCH];
    struct sim_details details[MOST_IN_BATCH];
    replog_error err = {.text = ""};
    size_t n = 1;
    leave_jobs(w);
    w->has_batch = t->sim->has_bulk && !sim_tenant_one_in(t, 6);
    uint32_t take = w->has_batch ? (uint32_t)sim_tenant_pick(t, 1, MOST_IN_BATCH) : 1;
    bool waits = !sim_tenant_one_in(t, 4);
    replog_status status = w->has_batch
                               ? replog_worker_next_batch(w->worker, waits, 0, jobs, take, &n, &err)
                               : replog_worker_next(w->worker, waits, 0, jobs, &err);
    sim_trace(t->sim, t->caller.who, "next job: %s %s", replog_status_name(status), err.text);
    if (status != REPLOG_OK) return false;
    for (const replog_job *job = jobs; job < jobs + n; job++) {
        sim_note(t->sim, t->caller.who, "library gets job, token", job->entry.seq, job->token);
        details[w->n] = sim_details_of_job(w->worker, w->n);
        w->leases[w->n++] = (struct work_lease){.seq = job->entry.seq, .token = job->token};
    }
    if (!sim_jobs_catch_up(t->sim)) return false;
    for (size_t i = 0; i < n; i++) (void)announce(w, i, LEASE_RENEW);
    sim_oracle_work_answered(t->sim, &(struct sim_work){.before.log = w->log,
                                                        .worker = PROCESS_NAME,
                                                        .take = take,
                                                        .jobs = jobs,
                                                        .details = details,
                                                        .n_jobs = (uint32_t)n});
    return true;
}

/* Checks that renewals keep the lease of a long job, unless there are faults or a new leader. */
static void work_long(struct library_worker *w) {
    struct sim *sim = w->tenant->sim;
    const struct sim_job lease = {w->log, w->leases[w->n - 1].seq, w->leases[w->n - 1].token};
    bool must_hold = sim->now_us >= sim->healed_us && sim_oracle_is_leased(sim, lease);
    uint64_t id = sim_oracle_queue(sim, w->log).id, n_leaders = sim_counters(sim)->leaders;
    sim_thread_sleep(LONG_JOB_US);
    if (must_hold && sim_logs_must_settle(sim) && sim_oracle_queue(sim, w->log).id == id &&
        sim_counters(sim)->leaders == n_leaders && sim_oracle_has_passed(sim, lease))
        sim_fail(sim, "[renewal] the faults have ended, but the library loses job %" PRIu64,
                 lease.seq);
}

/* Ends all jobs, or the one with index i, as `l` describes. */
static replog_status call_end(struct library_worker *w, size_t i, bool is_all,
                              const struct work_lease *l, replog_error *err) {
    const char *reason = (const char *)l->reason.data;
    replog_worker *k = is_all ? w->worker : replog_worker_job(w->worker, i);
    if (l->use == LEASE_DONE) return replog_worker_done(k, 0, err);
    if (l->is_interrupted) return replog_worker_give_back(k, l->delay_ms, 0, err);
    if (l->reason.size_bytes || l->no_retry)
        return replog_worker_fail(k, reason, l->delay_ms, !l->no_retry, 0, err);
    if (l->delay_ms) return replog_worker_release_later(k, l->delay_ms, 0, err);
    return replog_worker_release(k, 0, err);
}

/* Ends the jobs from `first` up to before `end`, which are one or all. */
static void end_jobs(struct library_worker *w, size_t first, size_t end, enum lease_use use) {
    struct sim_tenant *t = w->tenant;
    struct sim_work works[MOST_IN_BATCH];
    replog_error err = {.text = ""};
    bool is_done = use == LEASE_DONE, has_lost = false;
    struct work_lease how = sim_jobs_use(t->sim, w->log, w->leases[first], use);
    for (size_t i = first; i < end; i++) {
        how.seq = w->leases[i].seq;
        how.token = w->leases[i].token;
        /* The end of a batch releases a job whose own release was refused. */
        bool is_given_up = is_done && w->leases[i].use == LEASE_RELEASE;
        w->leases[i] = how;
        works[i] = announce(w, i, is_given_up ? LEASE_RELEASE : use);
    }
    replog_status status = call_end(w, first, end - first == w->n, &how, &err);
    sim_trace(t->sim, t->caller.who, "ends job %" PRIu64 " with use %d: %s %s",
              w->leases[first].seq, use, replog_status_name(status), err.text);
    bool has_result = status == REPLOG_OK || status == REPLOG_ABORTED;
    bool is_kept = (how.delay_ms || how.no_retry) && status == REPLOG_FAILED_PRECONDITION;
    bool is_known = has_result && sim_jobs_catch_up(t->sim);
    for (size_t i = first; i < end; i++) {
        has_lost |= w->leases[i].is_lost = replog_worker_is_lost(replog_worker_job(w->worker, i));
        if (is_known) sim_oracle_work_answered(t->sim, &works[i]);
        if (has_result || (!is_done && !is_kept)) w->leases[i].seq = 0;
    }
    if (has_result && has_lost != (status == REPLOG_ABORTED))
        sim_fail(t->sim, "[job-batch] the lost leases contradict the result %s",
                 replog_status_name(status));
}

static void append_results(struct library_worker *w, size_t i) {
    struct sim_tenant *t = w->tenant;
    struct sim_append a = {.lane = {.who = t->caller.who, .life = t->n_sessions << 8 | t->number},
                           .ack = REPLOG_ACK_QUORUM,
                           .numbered = true,
                           .log =
                               t->sim->has_logs ? (unsigned)sim_tenant_pick(t, 0, SIM_N_LOGS) : 0,
                           .job = {w->log, w->leases[i].seq, w->leases[i].token},
                           .n_records = 1,
                           .value_max = 100,
                           .percent_keyed = 50};
    uint32_t append = sim_logs_make_append(t, &a);
    replog_batch *batch = replog_batch_new();
    replog_append_result result;
    replog_error err = {.text = ""};
    CHECK(batch);
    sim_logs_fill(t->sim, append, batch);
    sim_oracle_results_sent(t->sim, a.job);
    replog_status status =
        w->has_batch ? replog_worker_append(replog_worker_job(w->worker, i), w->logs[a.log], batch,
                                            NULL, &result, &err)
                     : replog_worker_append(w->worker, w->logs[a.log], batch, NULL, &result, &err);
    replog_batch_free(batch);
    sim_trace(t->sim, t->caller.who, "append %" PRIu32 " for job %" PRIu64 ": %s %s", append,
              a.job.seq, replog_status_name(status), err.text);
    sim_oracle_append_answered(t->sim, append, status, &result, err.text,
                               status ? err.outcome : REPLOG_OUTCOME_UNKNOWN);
}

void sim_jobs_use_library(struct sim_tenant *t) {
    struct library_worker w = {.tenant = t, .log = sim_jobs_draw_log(t)};
    if (!sim_oracle_queue(t->sim, w.log).id || !sim_jobs_use_details(t->sim, w.log)) return;
    open_worker(&w);
    for (uint64_t n = sim_tenant_pick(t, 1, MOST_JOBS);
         n > 0 && sim_client_goes_on(t->client) && take_jobs(&w); n--) {
        uint64_t kind = sim_tenant_pick(t, 0, 9);
        if (sim_tenant_one_in(t, 12))
            work_long(&w);
        else
            sim_thread_sleep(sim_tenant_pick(t, 0, 40000));
        w.is_stopped = sim_tenant_one_in(t, 40);
        if (w.is_stopped) replog_worker_stop(w.worker);
        if (kind == 0 || !sim_client_goes_on(t->client)) continue; /* the next call releases it */
        size_t i = w.n > 1 ? sim_tenant_pick(t, 0, w.n - 1) : 0;
        if (w.n > 1 && kind >= 8) end_jobs(&w, i, i + 1, kind == 8 ? LEASE_RELEASE : LEASE_DONE);
        if (kind <= 3)
            append_results(&w, i);
        else
            end_jobs(&w, 0, w.n, kind == 4 ? LEASE_RELEASE : LEASE_DONE);
    }
    leave_jobs(&w);
    replog_worker_close(w.worker);
    for (unsigned log = SIM_N_LOGS + 1; log-- > 0;) replog_client_close(w.logs[log]);
}
