/* sim_jobs_library.c: workers of the client library. The oracle sees their calls, and not their
 * requests. */
#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"
#include "replog/worker.h"
#include "sim_impl.h"
#include "sim_jobs.h"

enum { MOST_JOBS = 40, LONG_JOB_US = 1500000 /* more than any lease */ };

struct library_worker {
    struct sim_tenant *tenant;
    unsigned log;
    replog_client *logs[SIM_N_LOGS + 1]; /* the client, and its handles */
    replog_worker *worker;
    struct work_lease lease; /* of the last job; seq 0: it has ended */
};

static void open_worker(struct library_worker *w) {
    struct sim_tenant *t = w->tenant;
    const replog_client_options options = {.timeout_ms = (uint32_t)sim_tenant_pick(t, 200, 2000)};
    char list[200];
    int n = 0;
    for (uint64_t id = 1; id <= sim_n_nodes(t->sim); id++)
        n += snprintf(list + n, sizeof list - (size_t)n, "%s%s", n ? "," : "",
                      sim_rpc_client_address(id));
    CHECK(!replog_client_open(list, &options, &w->logs[0], NULL));
    for (unsigned log = 1; log <= SIM_N_LOGS; log++)
        CHECK(!replog_client_log(w->logs[0], sim_log_name(log), &w->logs[log], NULL));
    CHECK(!replog_worker_open(w->logs[w->log], SIM_SHARED_NAME, &w->worker, NULL));
    t->n_sessions++;
}

/* Notes in the oracle that the library may send this use of the lease, from now on. The oracle
 * accepts the end of a lease only after such a request, or after its time. */
static struct sim_work announce(struct library_worker *w, enum lease_use use) {
    struct sim *sim = w->tenant->sim;
    const struct sim_work work = {.before = sim_oracle_queue(sim, w->log),
                                  .is_of_library = true,
                                  .leases = &w->lease,
                                  .n_leases = w->lease.seq != 0};
    w->lease.use = use;
    sim_oracle_work_asked(sim, &work);
    return work;
}

/* Returns false if there is no job, or if the oracle cannot know it. */
static bool take_job(struct library_worker *w) {
    struct sim_tenant *t = w->tenant;
    replog_job job;
    replog_error err = {.text = ""};
    (void)announce(w, LEASE_RELEASE);
    w->lease.seq = 0;
    replog_status status = replog_worker_next(w->worker, !sim_tenant_one_in(t, 4), 0, &job, &err);
    sim_trace(t->sim, t->caller.who, "next job: %s %s", replog_status_name(status), err.text);
    if (status != REPLOG_OK) return false;
    sim_note(t->sim, t->caller.who, "library gets job, token", job.entry.seq, job.token);
    w->lease = (struct work_lease){.seq = job.entry.seq, .token = job.token};
    if (!sim_jobs_catch_up(t->sim)) return false;
    sim_oracle_work_answered(
        t->sim, &(struct sim_work){.before.log = w->log, .take = 1, .jobs = &job, .n_jobs = 1});
    return true;
}

/* Checks that renewals keep the lease of a long job, unless there are faults or a new leader. */
static void work_long(struct library_worker *w) {
    struct sim *sim = w->tenant->sim;
    const struct sim_job lease = {w->log, w->lease.seq, w->lease.token};
    bool must_hold = sim->now_us >= sim->healed_us && sim_oracle_is_leased(sim, lease);
    uint64_t id = sim_oracle_queue(sim, w->log).id, n_leaders = sim_counters(sim)->leaders;
    sim_thread_sleep(LONG_JOB_US);
    if (must_hold && sim_logs_must_settle(sim) && sim_oracle_queue(sim, w->log).id == id &&
        sim_counters(sim)->leaders == n_leaders && sim_oracle_has_failed(sim, lease))
        sim_fail(sim, "[renewal] the faults have ended, but the library loses job %" PRIu64,
                 lease.seq);
}

static void end_job(struct library_worker *w, enum lease_use use) {
    struct sim_tenant *t = w->tenant;
    const struct sim_work work = announce(w, use);
    replog_error err = {.text = ""};
    replog_status status = use == LEASE_DONE ? replog_worker_done(w->worker, 0, &err)
                                             : replog_worker_release(w->worker, 0, &err);
    sim_trace(t->sim, t->caller.who, "ends job %" PRIu64 " with use %d: %s %s", w->lease.seq, use,
              replog_status_name(status), err.text);
    if (status != REPLOG_OK && status != REPLOG_ABORTED) return;
    w->lease.is_lost = status == REPLOG_ABORTED;
    if (sim_jobs_catch_up(t->sim)) sim_oracle_work_answered(t->sim, &work);
    w->lease.seq = 0;
}

static void append_results(struct library_worker *w) {
    struct sim_tenant *t = w->tenant;
    const struct sim_append a = {
        .lane = {.who = t->caller.who, .life = t->n_sessions << 8 | t->number},
        .ack = REPLOG_ACK_QUORUM,
        .numbered = true,
        .log = t->sim->has_logs ? (unsigned)sim_tenant_pick(t, 0, SIM_N_LOGS) : 0,
        .job = {w->log, w->lease.seq, w->lease.token},
        .n_records = 1,
        .value_max = 100,
        .percent_keyed = 50};
    uint32_t append = sim_oracle_append(t->sim, &a);
    replog_batch *batch = replog_batch_new();
    replog_append_result result;
    replog_error err = {.text = ""};
    CHECK(batch);
    sim_oracle_fill(t->sim, append, batch);
    sim_oracle_results_sent(t->sim, a.job);
    replog_status status =
        replog_worker_append(w->worker, w->logs[a.log], batch, NULL, &result, &err);
    replog_batch_free(batch);
    sim_trace(t->sim, t->caller.who, "append %" PRIu32 " for job %" PRIu64 ": %s %s", append,
              a.job.seq, replog_status_name(status), err.text);
    sim_oracle_append_answered(t->sim, append, status, &result, err.text,
                               status ? err.outcome : REPLOG_OUTCOME_UNKNOWN);
}

void sim_jobs_use_library(struct sim_tenant *t) {
    struct library_worker w = {.tenant = t, .log = sim_jobs_draw_log(t)};
    if (!sim_oracle_queue(t->sim, w.log).id) return;
    open_worker(&w);
    for (uint64_t n = sim_tenant_pick(t, 1, MOST_JOBS);
         n > 0 && sim_client_goes_on(t->client) && take_job(&w); n--) {
        uint64_t kind = sim_tenant_pick(t, 0, 9);
        if (sim_tenant_one_in(t, 12))
            work_long(&w);
        else
            sim_thread_sleep(sim_tenant_pick(t, 0, 40000));
        if (sim_tenant_one_in(t, 40)) replog_worker_stop(w.worker);
        if (kind == 0 || !sim_client_goes_on(t->client)) continue; /* the next call releases it */
        if (kind <= 3)
            append_results(&w);
        else
            end_job(&w, kind == 4 ? LEASE_RELEASE : LEASE_DONE);
    }
    (void)announce(&w, LEASE_RELEASE);
    replog_worker_close(w.worker);
    for (unsigned log = SIM_N_LOGS + 1; log-- > 0;) replog_client_close(w.logs[log]);
}
