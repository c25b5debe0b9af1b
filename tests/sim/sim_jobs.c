#include "sim_jobs.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/clock.h"
#include "sim_impl.h"
#include "sim_oracle_timers.h"
#include "wire/consumer.h"

enum {
    N_WORKERS = 4,
    NEAR_SEQS = 200,
    LOOK_US = 100000,
    LAST_WINDOWS = 30, /* the end of a run skips a backlog beyond this number of windows, */
    LAST_JOBS = 1500,  /* or of jobs */
    LAST_WAIT_MS = 2000,
    /* More than the longest lease and delay. A lost reply of 1 MiB adds 33 s to its leases. */
    STALLS_US = 60000000
};

unsigned sim_jobs_draw_log(struct sim_tenant *t) {
    static const unsigned often[] = {0, 0, 1, 1, 1, 2};
    return t->sim->has_logs ? often[sim_tenant_pick(t, 0, sizeof often / sizeof *often - 1)] : 0;
}

/* ---- The operator */

static uint64_t draw_position(struct sim_tenant *t) {
    uint64_t end = sim_oracle_log_end(t->sim);
    return sim_tenant_pick(t, end > NEAR_SEQS && !sim_tenant_one_in(t, 6) ? end - NEAR_SEQS : 1,
                           end + 1);
}

static void delete_consumer(struct sim_tenant *t, unsigned log) {
    struct buffer request = {0};
    delete_consumer_encode_request(&request, SIM_SHARED_NAME);
    (void)sim_tenant_call(t, SIM_LOGS("DeleteConsumer"), &request, log);
}

/* Draws a lease, attempts, and those settings of a policy that are in `settings`. */
static struct consumer draw_settings(struct sim_tenant *t, unsigned log, uint64_t settings) {
    struct consumer c = {.name = SIM_SHARED_NAME};
    struct job_policy *p = &c.policy;
    c.lease_ms =
        (uint32_t)sim_tenant_pick(t, REPLOG_MIN_LEASE_MS, sim_tenant_one_in(t, 4) ? 1200 : 400);
    c.attempts = (uint32_t)sim_tenant_pick(t, 1, 4);
    if ((settings & SETTING_TIME_LIMIT) && !sim_tenant_one_in(t, 4))
        p->time_limit_ms = (uint32_t)sim_tenant_pick(t, REPLOG_MIN_LEASE_MS, 800);
    if (settings & SETTING_BACKOFF) p->n_backoff = (uint8_t)sim_tenant_pick(t, 0, 3);
    for (unsigned i = 0; i < p->n_backoff; i++)
        p->backoff_ms[i] = sim_tenant_one_in(t, 5) ? 0 : (uint32_t)sim_tenant_pick(t, 1, 800);
    unsigned other = (unsigned)sim_tenant_pick(t, 1, SIM_N_LOGS);
    if ((settings & SETTING_DEAD_LETTER) && other != log) {
        (void)snprintf(p->dead_letter, sizeof p->dead_letter, "%s", sim_log_name(other));
    }
    return c;
}

/* Changes some settings. SETTING_PAUSED pauses or resumes the consumer. */
static void set_consumer(struct sim_tenant *t, const struct sim_queue *q, uint64_t settings) {
    struct consumer c = draw_settings(t, q->log, settings);
    struct buffer request = {0};
    c.policy.changed = (uint8_t)settings;
    c.policy.is_paused = !q->is_paused;
    set_consumer_encode_request(&request, &c);
    (void)sim_tenant_call(t, SIM_LOGS("SetConsumer"), &request, q->log);
}

/* Some consumers with that name are not shared. They are deleted when they are in the way. */
static void create_consumer(struct sim_tenant *t, const struct sim_queue *q) {
    replog_consumer wanted = {.name = SIM_SHARED_NAME};
    struct buffer request = {0};
    struct consumer c = {0};
    if (sim_tenant_one_in(t, 2)) wanted.next_seq = draw_position(t);
    if (!sim_tenant_one_in(t, 10)) {
        wanted.sharing.shared = true;
        wanted.sharing.ordered = sim_tenant_one_in(t, 2);
        bool has_policy = q->log && sim_tenant_one_in(t, 2) && sim_jobs_use_details(t->sim, q->log);
        c = draw_settings(t, q->log, has_policy ? SETTING_ALL : 0);
        wanted.sharing.lease_ms = c.lease_ms;
        wanted.sharing.attempts = c.attempts;
        sim_oracle_create_asked(t->sim);
    }
    create_consumer_encode_request(&request, &wanted, &c.policy);
    replog_status status = sim_tenant_call(t, SIM_LOGS("CreateConsumer"), &request, q->log);
    if (status == REPLOG_ALREADY_EXISTS && strstr(t->caller.text, "is not shared") &&
        sim_client_goes_on(t->client))
        delete_consumer(t, q->log);
}

static void move_consumer(struct sim_tenant *t, const struct sim_queue *q, uint64_t seq,
                          bool seeks) {
    struct buffer request = {0};
    commit_position_encode_request(&request, SIM_SHARED_NAME, seq, seeks,
                                   (struct position_origin){0});
    if (sim_tenant_call(t, SIM_LOGS("CommitPosition"), &request, q->log) == REPLOG_OK && !seeks &&
        !sim_has_lost(t->sim) && !sim_is_ahead(t->sim) &&
        sim_oracle_queue(t->sim, q->log).id == q->id)
        sim_fail(t->sim, "[job-passed] a shared consumer accepts the position %" PRIu64, seq);
}

static void change_jobs(struct sim_tenant *t, const struct sim_queue *q, uint64_t seq,
                        bool is_skip) {
    struct buffer request = {0};
    jobs_encode_request(&request, &(struct jobs_ask){SIM_SHARED_NAME, seq, is_skip && !seq});
    sim_oracle_change_asked(t->sim, q->log, seq, is_skip);
    replog_status status =
        sim_tenant_call(t, is_skip ? SIM_LOGS("SkipJob") : SIM_LOGS("RetryJobs"), &request, q->log);
    if (!sim_jobs_catch_up(t->sim)) return;
    sim_oracle_change_answered(t->sim, q, seq, is_skip, status);
    if (status != REPLOG_OK) sim_oracle_work_failed(t->sim, q, status, t->caller.text);
}

/* Few runs have `again`, which excuses each later return. */
static void retry_letters(struct sim_tenant *t, const struct sim_queue *q) {
    struct letters_ask ask = {.consumer = SIM_SHARED_NAME};
    struct buffer request = {0};
    ask.is_again = t->sim->options.seed % 5 == 0 && sim_tenant_one_in(t, 2);
    if (sim_tenant_one_in(t, 3)) ask.to_seq = sim_tenant_pick(t, 1, q->floor);
    letters_encode_request(&request, &ask);
    sim_oracle_retry_asked(t->sim, q->log, ask.is_again ? RETRY_AGAIN : RETRY_LETTERS);
    (void)sim_tenant_call(t, SIM_LOGS("RetryDeadLetters"), &request, q->log);
}

static void retry_delayed(struct sim_tenant *t, const struct sim_queue *q) {
    struct buffer request = {0};
    uint64_t seq = sim_tenant_one_in(t, 3) ? 0 : sim_oracle_recent_timer(t->sim, q->log, 0);
    if (seq) sim_oracle_fire_asked(t->sim, q->log, seq);
    jobs_encode_request(&request, &(struct jobs_ask){.consumer = SIM_SHARED_NAME, .seq = seq});
    sim_oracle_retry_asked(t->sim, q->log, RETRY_DELAYED);
    (void)sim_tenant_call(t, SIM_LOGS("RetryDelayedJobs"), &request, q->log);
}

/* Skips one of the next records, or the seq after it, which may be no record of the log. */
static void skip_waiting(struct sim_tenant *t, const struct sim_queue *q) {
    if (q->n_opened == q->n_jobs) return;
    uint64_t number = sim_tenant_pick(t, q->n_opened, min_u64(q->n_opened + 8, q->n_jobs - 1));
    change_jobs(t, q, sim_oracle_job_seq(t->sim, q->log, number) + sim_tenant_one_in(t, 3), true);
}

/* Lists the jobs, and retries or skips one of them. */
static void list_jobs(struct sim_tenant *t, const struct sim_queue *q) {
    static replog_job_info jobs[LIST_JOBS_MAX + 1];
    static struct job_details details[LIST_JOBS_MAX + 1];
    struct buffer request = {0};
    uint64_t next_seq = 0;
    size_t n = 0;
    jobs_encode_request(&request, &(struct jobs_ask){.consumer = SIM_SHARED_NAME});
    if (sim_tenant_call(t, SIM_LOGS("ListJobs"), &request, q->log) != REPLOG_OK) return;
    struct pb_reader at = pb_read(t->caller.replies[0]->data, t->caller.replies[0]->size_bytes);
    while (list_jobs_decode(&at, &jobs[n], &details[n], &next_seq)) CHECK(++n <= LIST_JOBS_MAX);
    CHECK(!at.failed);
    sim_oracle_jobs_listed(t->sim, q, jobs, details, n);
    if (n == 0 || !sim_client_goes_on(t->client)) return;
    const replog_job_info *job = &jobs[sim_tenant_one_in(t, 2) ? 0 : sim_tenant_pick(t, 0, n - 1)];
    const struct sim_queue now = sim_oracle_queue(t->sim, q->log);
    change_jobs(t, &now, job->seq, sim_tenant_one_in(t, 2));
}

static void list_consumers(struct sim_tenant *t, const struct sim_queue *q) {
    replog_consumer consumer;
    struct job_policy policy;
    bool is_found = false;
    if (sim_tenant_call(t, SIM_LOGS("ListConsumers"), &(struct buffer){0}, q->log)) return;
    struct pb_reader at = pb_read(t->caller.replies[0]->data, t->caller.replies[0]->size_bytes);
    while (!is_found && list_consumers_decode(&at, &consumer, &policy, &(struct listed_jobs){0}))
        is_found = strcmp(consumer.name, SIM_SHARED_NAME) == 0;
    sim_oracle_jobs_counted(t->sim, q, is_found ? &consumer : NULL, &policy);
}

/* No new hold begins while sim_verify checks truncation. */
static void manage(struct sim_tenant *t) {
    const struct sim_queue q = sim_oracle_queue(t->sim, sim_jobs_draw_log(t));
    uint64_t kind = sim_tenant_pick(t, 0, 29);
    bool may_hold = t->sim->now_us + LAST_WAIT_MS * UINT64_C(1000) < t->sim->healed_us;
    if (!q.id || kind == 0) {
        if (may_hold) create_consumer(t, &q);
    } else if (q.is_paused && !sim_tenant_one_in(t, 4)) {
        set_consumer(t, &q, SETTING_PAUSED);
    } else if (kind == 1) {
        if (may_hold) delete_consumer(t, q.log);
    } else if (kind <= 4) {
        move_consumer(t, &q, draw_position(t), may_hold && kind > 2);
    } else if (kind <= 6) {
        change_jobs(t, &q, 0, sim_tenant_one_in(t, 2));
    } else if (kind <= 16 && q.log && sim_jobs_use_details(t->sim, q.log)) {
        if (kind <= 11)
            skip_waiting(t, &q);
        else
            set_consumer(t, &q,
                         kind == 12 ? SETTING_PAUSED : sim_tenant_pick(t, 1, SETTING_PAUSED - 1));
    } else if (kind >= 22 && q.dead_letter && may_hold) {
        retry_letters(t, &q);
    } else if (kind >= 20 && kind <= 23 && q.log) {
        retry_delayed(t, &q);
    } else if (kind % 2) {
        list_jobs(t, &q);
    } else {
        list_consumers(t, &q);
    }
}

/* ---- The end of a run */

/* Skips a job with a far delay, or retries parked jobs that have no dead-letter log. Returns false
 * if there are none. */
static bool help(struct sim_tenant *t, const struct sim_queue *q) {
    uint64_t seq = sim_oracle_far_job(t->sim, q->log);
    if (!seq && (!q->n_parked || sim_oracle_log(t->sim, q->dead_letter).id)) return false;
    change_jobs(t, q, seq, seq != 0);
    return true;
}

/* Finishes the jobs of the worker, and takes new ones. Delayed, blocked and parked jobs get help
 * only after that, so they must not hold up the others. */
static void work_on(struct sim_worker *w, const struct sim_queue *q, bool is_urgent) {
    struct sim_tenant *t = w->tenant;
    bool must_get = w->n_leases == 0 && sim_oracle_has_ready_job(t->sim, w->log);
    uint64_t since_us = t->sim->now_us;
    if ((!must_get || is_urgent) && w->n_leases == 0 && help(t, q)) return;
    if (sim_jobs_call(w, WORK_MAX_TAKE, LAST_WAIT_MS, 0) != REPLOG_OK) {
        sim_thread_sleep(LOOK_US);
    } else if (must_get && t->sim->now_us - since_us >= LAST_WAIT_MS * UINT64_C(1000) &&
               sim_oracle_queue(t->sim, w->log).changed_seq == q->changed_seq) {
        sim_fail(t->sim, "[job-progress] a worker of log '%s' waits, although a job is ready",
                 sim_log_name(w->log));
    }
}

/* Checks that one worker can finish all jobs. */
static void finish_jobs(struct sim_tenant *t, unsigned log) {
    struct sim *sim = t->sim;
    struct sim_worker w = {.tenant = t, .log = log};
    struct sim_queue q = sim_oracle_queue(sim, log);
    uint64_t n_last = LAST_WINDOWS * (uint64_t)sim->core_options.max_open_jobs;
    uint64_t until_us = 0, first = UINT64_MAX;
    if (n_last > LAST_JOBS) n_last = LAST_JOBS;
    for (; q.n_unfinished > 0 && sim_logs_must_settle(sim); q = sim_oracle_queue(sim, log)) {
        if (q.first_unfinished != first) until_us = sim->now_us + STALLS_US;
        first = q.first_unfinished;
        if (sim->now_us > until_us)
            sim_fail(sim,
                     "[job-progress] the faults have ended, but job %" PRIu64 " does not end: %s",
                     sim_oracle_job_seq(sim, log, first), t->caller.text);
        sim_logs_put_off_end(sim, 3 * UINT64_C(1000) * LAST_WAIT_MS);
        if (q.is_paused)
            set_consumer(t, &q, SETTING_PAUSED);
        else if (q.n_unfinished > 2 * n_last && t->caller.status != REPLOG_FAILED_PRECONDITION)
            move_consumer(t, &q, sim_oracle_job_seq(sim, log, q.n_jobs - n_last), true);
        else /* a long backlog would keep the worker from helping */
            work_on(&w, &q, sim->now_us + STALLS_US / 2 > until_us);
    }
    if (!q.id || !sim_logs_must_settle(sim)) return;
    sim_logs_put_off_end(sim, UINT64_C(1000) * LAST_WAIT_MS);
    list_consumers(t, &q);
}

void sim_jobs_main(void *arg) {
    struct sim_client *c = arg;
    struct sim *sim = c->sim;
    struct sim_tenant t;
    c->doing = "using shared consumers";
    /* The first shared consumer may need all members, which is more likely before the faults. */
    if (rng_between(&c->rng, 1, 6) == 1)
        sim_thread_sleep(rng_between(&c->rng, 0, sim->quiet_us - sim->now_us));
    sim_tenant_start(c, manage, 300000);
    for (unsigned i = 0; i < N_WORKERS; i++) {
        bool uses_library = (sim->options.seed % 2 == 0 || sim->has_bulk) && i % 2 == 0;
        sim_tenant_start(c, uses_library ? sim_jobs_use_library : sim_jobs_work, 200000);
    }
    sim_thread_sleep(sim->last_call_us - sim->now_us);
    while (c->n_tasks > 0) {
        sim_logs_put_off_end(sim, LOOK_US);
        sim_thread_sleep(LOOK_US);
    }
    sim_tenant_init(&t, c);
    for (unsigned log = 0; log <= SIM_N_LOGS; log++) finish_jobs(&t, log);
    sim_caller_free(&t.caller);
    c->finished = true;
}
