/* Tests the rules for jobs with seeded workers: attempts, delays, limits and the stored state. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "job_stage.h"

/* ---- Jobs that kill their process */

enum { N_JOBS = 60, MAX_PROCESSES = 6, MAX_SLOTS = 12, TICK_MS = 50 };

struct process {
    struct job_worker *worker;
    size_t n;
    struct attempt {
        struct queue *q;
        struct work_lease lease;
    } runs[MAX_SLOTS];
};

struct poison {
    uint64_t seqs[2]; /* of each queue; 0: it has none */
    size_t n_slots, n_done, n_deaths;
};

static bool is_poison(const struct poison *p, const struct attempt *r) {
    return r->lease.seq == p->seqs[r->q - stage.queues];
}

static void ask(const struct poison *p, struct process *me) {
    struct queue *q = &stage.queues[below(2)];
    struct job_taker taker = new_taker(me->worker);
    taker.is_unconfirmed = below(2);
    while (me->n < p->n_slots) {
        struct attempt r = {q, take_next(q, &taker)};
        if (!r.lease.seq) return;
        if (!is_poison(p, &r))
            assert_int_equal(job_window_find(&q->w, r.lease.seq)->state.attempts, 1);
        me->runs[me->n++] = r;
    }
}

static void work(struct poison *p, struct process *me) {
    for (size_t i = me->n; i-- > 0;) {
        struct attempt *r = &me->runs[i];
        bool ends = below(4) == 0;
        if (ends && is_poison(p, r)) {
            job_worker_assign(&me->worker, NULL);
            *me = (struct process){.worker = new_worker()};
            p->n_deaths++;
            return;
        }
        assert_true(use(r->q, me->worker, r->lease, ends ? LEASE_DONE : LEASE_RENEW));
        p->n_done += ends;
        if (ends) *r = me->runs[--me->n];
    }
    assert_int_equal(me->worker->n_leased, me->n);
}

static void elect(void) {
    for (struct queue *q = stage.queues; q < stage.queues + stage.n_queues; q++) {
        queue_write(q);
        struct job_window loaded = queue_load(q);
        job_window_clear(&q->w);
        q->w = loaded;
    }
}

static void run_with_poison(size_t n_poisons) {
    struct process all[MAX_PROCESSES];
    struct poison p = {.n_slots = 1 + below(MAX_SLOTS)};
    uint32_t n = 1 + below(MAX_PROCESSES), attempts = 2 + below(4);
    for (size_t i = 0; i < 2; i++) {
        (void)queue_new((struct consumer){.lease_ms = 100 + below(900), .attempts = attempts}, 64,
                        N_JOBS);
        if (i < n_poisons) p.seqs[i] = 1 + below(N_JOBS);
    }
    for (size_t i = 0; i < n; i++) all[i] = (struct process){.worker = new_worker()};
    const struct job_window *a = &stage.queues[0].w, *b = &stage.queues[1].w;
    while (p.n_done + job_window_count(a, SET_PARKED) + job_window_count(b, SET_PARKED) <
           2 * (size_t)N_JOBS) {
        assert_true(stage.now_ms < 600000);
        for (size_t i = 0; i < n; i++) {
            ask(&p, &all[i]);
            work(&p, &all[i]);
        }
        pass_time(TICK_MS);
        if (below(60) == 0) elect();
    }
    assert_int_equal(p.n_done + n_poisons, 2 * N_JOBS);
    assert_in_range(p.n_deaths, n_poisons * attempts, n_poisons * (attempts + JOB_MAX_DOUBTS));
    for (size_t i = 0; i < n; i++) job_worker_assign(&all[i].worker, NULL);
}

static void a_job_that_kills_its_process_is_parked_alone(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= 200; seed++) {
        stage_begin(seed);
        run_with_poison(1 + seed % 2);
        stage_end();
    }
}

/* ---- Delays */

/* Fails many jobs together. `steps_ms` has the expected delays, and ends with 0. */
static void check_delays(struct consumer consumer, const uint64_t *steps_ms) {
    stage_begin(1);
    consumer.attempts = 100;
    struct queue *q = queue_new(consumer, 64, 200);
    for (uint64_t ms; (ms = *steps_ms++);) {
        uint64_t least_ms = UINT64_MAX, most_ms = 0;
        for (uint64_t seq = 1; seq <= q->last_seq; seq++) {
            assert_true(use(q, NULL, take(q, NULL), LEASE_RELEASE));
            uint64_t delay_ms = job_window_find(&q->w, seq)->due_ms - stage.now_ms;
            least_ms = min_u64(least_ms, delay_ms);
            most_ms = max_u64(most_ms, delay_ms);
        }
        assert_in_range(least_ms, ms, ms + ms / 20);
        assert_in_range(most_ms, ms + ms / 5, ms + ms / 4);
        pass_time(ms - 1);
        elect();
        assert_int_equal(take(q, NULL).seq, 0);
        pass_time(ms / 4 + 1);
    }
    stage_end();
}

static void jitter_adds_up_to_a_quarter(void **state) {
    (void)state;
    const uint32_t max_ms = REPLOG_MAX_BACKOFF_MS;
    const struct job_policy policy = {.n_backoff = 3, .backoff_ms = {5000, 1, max_ms}};
    check_delays((struct consumer){.lease_ms = 100}, (uint64_t[]){100, 200, 400, 0});
    check_delays((struct consumer){.lease_ms = 30000},
                 (uint64_t[]){1000, 2000, 4000, 8000, 16000, 32000, 64000, 128000, 256000, 300000,
                              300000, 0});
    check_delays((struct consumer){.lease_ms = 100, .policy = policy},
                 (uint64_t[]){5000, 1, max_ms, max_ms, 0});
}

/* Each job fails, and is due again before the next lease. */
static void check_rounds(uint64_t n_jobs) {
    stage_begin(1);
    struct queue *q = queue_new((struct consumer){.lease_ms = 100, .attempts = 10000}, 64, n_jobs);
    for (uint64_t i = 0; i < 6 * n_jobs; i++) {
        struct work_lease lease = take(q, NULL);
        lease.delay_ms = 1;
        assert_true(use(q, NULL, lease, LEASE_RELEASE));
        if (i + 1 >= n_jobs) pass_time(1);
    }
    for (uint64_t seq = 1; seq <= n_jobs; seq++)
        assert_in_range(job_window_find(&q->w, seq)->state.attempts, 4, 8);
    stage_end();
}

static void no_retry_starves_behind_older_ones(void **state) {
    (void)state;
    check_rounds(3);
    check_rounds(2 * JOB_FETCH_SEQS + 50);
    check_rounds(STAGE_SEQS - 1);
}

/* ---- The ends of a lease */

/* Returns a queue of two jobs. The first one has all doubts, and is due. */
static struct queue *queue_with_lone_job(struct job_worker *worker) {
    struct queue *q = queue_new((struct consumer){.lease_ms = 2000, .attempts = 5}, 64, 1);
    for (int i = 0; i < JOB_MAX_DOUBTS; i++) {
        assert_int_equal(take(q, worker).seq, 1);
        elect();          /* the new leader cannot know that the job has arrived */
        pass_time(10000); /* the lease */
        pass_time(10000); /* the delay */
    }
    assert_int_equal(job_window_find(&q->w, 1)->state.doubts, JOB_MAX_DOUBTS);
    q->last_seq++;
    return q;
}

static void any_release_clears_the_doubts(void **state) {
    (void)state;
    stage_begin(1);
    struct job_worker *h = new_worker();
    for (uint32_t i = 0; i < 4; i++) {
        struct queue *q = queue_with_lone_job(h);
        assert_true(use(q, h, take(q, h), LEASE_UNUSED));
        assert_int_equal(job_window_find(&q->w, 1)->state.doubts, JOB_MAX_DOUBTS);
        struct work_lease lease = take(q, h);
        lease.is_interrupted = i & 1;
        lease.delay_ms = i & 2;
        assert_true(use(q, h, lease, LEASE_RELEASE));
        assert_int_equal(job_window_find(&q->w, 1)->state.doubts, 0);
        assert_true(!h->n_leased && !h->n_suspects && !h->n_lone);
    }
    job_worker_assign(&h, NULL);
    stage_end();
}

static void only_twenty_interruptions_without_a_delay_are_free(void **state) {
    (void)state;
    stage_begin(1);
    struct queue *q = queue_new((struct consumer){.lease_ms = 100, .attempts = 5}, 64, 1);
    for (uint32_t n = 1; n <= 22; n++) {
        for (uint32_t delay_ms = 0; delay_ms < 2; delay_ms++) {
            struct work_lease lease = take(q, NULL);
            lease.is_interrupted = true;
            lease.delay_ms = delay_ms;
            assert_true(use(q, NULL, lease, LEASE_RELEASE));
            assert_int_equal(job_window_find(&q->w, 1)->state.attempts, n > 20 ? n - 20 : 0);
            pass_time(1000);
        }
        elect();
    }
    stage_end();
}

static void a_refused_renewal_without_a_name_ends_the_lease(void **state) {
    (void)state;
    stage_begin(1);
    for (unsigned i = 0; i < 4; i++) {
        bool has_name = i & 1, renews = i & 2;
        struct job_worker *h = has_name ? new_worker() : NULL;
        struct queue *q = queue_new(
            (struct consumer){.lease_ms = 100, .attempts = 5, .policy.time_limit_ms = 100}, 64, 1);
        struct work_lease lease = take(q, h);
        pass_time(100);
        if (renews) assert_false(use(q, h, lease, LEASE_RENEW));
        elect();
        assert_int_equal(use(q, h, lease, LEASE_DONE), has_name || !renews);
        job_worker_assign(&h, NULL);
    }
    stage_end();
}

enum { STEP_MS = 50, LIMIT_STEPS = 10, MAX_BATCH = 8 };

static struct queue *lease_batch(struct job_worker *h, struct work_lease *leases, uint16_t n) {
    const struct consumer consumer = {
        .lease_ms = 2 * STEP_MS, .attempts = 1, .policy.time_limit_ms = LIMIT_STEPS * STEP_MS};
    struct queue *q = queue_new(consumer, 64, n);
    struct job_taker taker = new_taker(h);
    for (size_t i = 0; i < n; i++) {
        leases[i] = take_next(q, &taker);
        job_lease_begin(&q->w, job_window_find(&q->w, leases[i].seq), stage.now_ms, n);
    }
    return q;
}

/* Lets one step pass. Returns false if a lease is lost then. */
static bool keeps(struct queue *q, struct job_worker *h, struct work_lease *leases, size_t n) {
    bool holds = true;
    pass_time(STEP_MS);
    for (size_t i = 0; i < n; i++) holds &= use(q, h, leases[i], LEASE_RENEW);
    return holds;
}

static void a_healthy_batch_outlasts_its_leaders(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= 100; seed++) {
        stage_begin(seed);
        struct job_worker *h = below(2) ? new_worker() : NULL;
        struct work_lease leases[MAX_BATCH];
        uint16_t n = (uint16_t)(1 + below(MAX_BATCH));
        struct queue *q = lease_batch(h, leases, n);
        for (unsigned n_left = n; n_left > 0; n_left--) {
            for (int step = 1; step < LIMIT_STEPS; step++) {
                assert_true(keeps(q, h, leases, n));
                if (below(20) == 0) elect();
            }
            if (below(3) == 0) continue; /* this job is reported later */
            struct work_lease *ended = &leases[below(n)];
            assert_true(use(q, h, *ended, LEASE_DONE));
            *ended = leases[--n];
        }
        job_worker_assign(&h, NULL);
        stage_end();
    }
}

static void a_hung_batch_ends_despite_new_leaders(void **state) {
    (void)state;
    const int last_election[] = {0, 7, INT32_MAX};
    const int expected[] = {3 * LIMIT_STEPS, 7 + 3 * LIMIT_STEPS, WORK_MAX_TAKE * LIMIT_STEPS};
    for (size_t i = 0; i < 3; i++) {
        stage_begin(1);
        struct work_lease leases[3];
        struct queue *q = lease_batch(NULL, leases, 3);
        int step = 1;
        for (; step <= expected[i] && keeps(q, NULL, leases, 3); step++)
            if (step % 7 == 0 && step <= last_election[i]) elect();
        assert_int_equal(step, expected[i]);
        assert_int_equal(job_window_count(&q->w, SET_PARKED), 3);
        stage_end();
    }
}

static void a_lone_job_bars_its_holder_for_ten_minutes(void **state) {
    (void)state;
    stage_begin(1);
    struct job_worker *h = new_worker();
    struct queue *q = queue_with_lone_job(h);
    struct work_lease lone = take(q, h);
    for (int s = 0; s < 600; s++) {
        if (s == 300) elect();
        assert_int_equal(take(q, h).seq, 0);
        pass_time(1000);
        assert_true(use(q, h, lone, LEASE_RENEW));
    }
    assert_int_equal(take(q, h).seq, 2);
    job_worker_assign(&h, NULL);
    stage_end();
}

/* ---- Limits, which a window scales with its max_open */

enum { MAX_OPEN = 2, SCALE = REPLOG_MAX_OPEN_JOBS / MAX_OPEN };

static struct queue *small_queue(uint32_t attempts, bool is_ordered) {
    return queue_new(
        (struct consumer){.lease_ms = 100, .attempts = attempts, .is_ordered = is_ordered},
        MAX_OPEN, STAGE_SEQS - 1);
}

/* Uses each job that can be leased in this way, and returns their number. */
static size_t use_all(struct queue *q, enum lease_use how) {
    size_t n = 0;
    for (struct work_lease lease; (lease = take(q, NULL)).seq; n++)
        assert_true(use(q, NULL, lease, how));
    return n;
}

static void check_limit(struct queue *q, enum lease_use how, size_t limit) {
    assert_int_equal(use_all(q, how), limit / SCALE);
    job_window_end(&q->w, job_window_find(&q->w, 1), false);
    assert_int_equal(use_all(q, how), 1);
}

static void a_consumer_opens_jobs_up_to_its_limits(void **state) {
    (void)state;
    stage_begin(1);
    check_limit(small_queue(5, false), LEASE_RENEW, REPLOG_MAX_OPEN_JOBS);
    check_limit(small_queue(1, false), LEASE_RELEASE, REPLOG_MAX_PARKED_JOBS);
    check_limit(small_queue(5, false), LEASE_RELEASE, REPLOG_MAX_CONSUMER_JOBS);
    struct queue *q = small_queue(1, true);
    assert_int_equal(use_all(q, LEASE_RELEASE), 5); /* they block all others */
    assert_int_equal(job_window_count(&q->w, SET_OPEN) + 5, REPLOG_MAX_CONSUMER_JOBS / SCALE);
    q = small_queue(1, false);
    size_t n_skipped = 0;
    while (job_window_skip_waiting(&q->w, q->last_seq - 2 * n_skipped)) n_skipped++;
    assert_int_equal(n_skipped, REPLOG_MAX_SKIPPED_JOBS / SCALE);
    assert_int_equal(use_all(q, LEASE_DONE), q->last_seq - n_skipped);
    stage_end();
}

static void a_full_cluster_leaves_each_consumer_some_jobs(void **state) {
    (void)state;
    stage_begin(1);
    while (stage.all_jobs < REPLOG_MAX_CLUSTER_JOBS / SCALE)
        check_limit(small_queue(5, false), LEASE_RELEASE, REPLOG_MAX_CONSUMER_JOBS);
    assert_int_equal(use_all(small_queue(5, false), LEASE_DONE), STAGE_SEQS - 1);
    struct queue *parking = small_queue(1, false);
    check_limit(parking, LEASE_RELEASE, REPLOG_MAX_OPEN_JOBS);
    job_window_clear(&parking->w);
    struct queue *q = small_queue(5, false);
    check_limit(q, LEASE_RELEASE, REPLOG_MAX_OPEN_JOBS);
    job_window_clear(&stage.queues[0].w);
    assert_int_equal(use_all(q, LEASE_RELEASE) + MAX_OPEN, REPLOG_MAX_CONSUMER_JOBS / SCALE);
    stage_end();
}

/* ---- The stored state */

static void check_same_job(const struct job *a, const struct job *b) {
    const struct job_state *x = &a->state, *y = &b->state;
    assert_true(x->stage == y->stage && x->attempts == y->attempts && x->token == y->token);
    assert_true(x->time_us == y->time_us && x->key_hash == y->key_hash);
    assert_true(x->at_us == y->at_us && x->lease_ms == y->lease_ms && x->doubts == y->doubts);
    assert_true(x->is_excused == y->is_excused && x->is_overdue == y->is_overdue);
    assert_int_equal(x->interruptions, y->interruptions);
    assert_true(a->worker == b->worker && job_is_blocked(a) == job_is_blocked(b));
    assert_string_equal(a->reason ? a->reason : "", b->reason ? b->reason : "");
    assert_int_equal(b->due_ms, x->stage == JOB_LEASED ? stage.now_ms + x->lease_ms : a->due_ms);
}

static void check_stored(struct queue *q) {
    queue_write(q);
    struct job_window loaded = queue_load(q);
    for (uint64_t seq = 1; seq <= q->last_seq; seq++) {
        const struct job *a = job_window_find(&q->w, seq), *b = job_window_find(&loaded, seq);
        assert_int_equal(!a, !b);
        if (a && b) check_same_job(a, b);
        assert_int_equal(job_window_has_ended(&q->w, seq), job_window_has_ended(&loaded, seq));
    }
    assert_int_equal(q->tally.n_open, job_window_count(&loaded, SET_OPEN));
    assert_int_equal(q->tally.n_parked, job_window_count(&loaded, SET_PARKED));
    assert_int_equal(q->tally.n_skipped, loaded.n_skipped);
    job_window_clear(&loaded);
}

static void act_as_worker(struct queue *q, struct job_worker *worker, struct work_lease *held) {
    struct work_lease lease = *held;
    enum lease_use how = (enum lease_use)below(4);
    if (how == LEASE_RELEASE) {
        lease.reason = slice_of_text(&"why"[below(4)]);
        lease.no_retry = below(8) == 0;
        lease.is_interrupted = !lease.no_retry && below(3) == 0;
        lease.delay_ms = lease.no_retry || below(2) ? 0 : below(500);
    }
    if (!use(q, worker, lease, how) || how != LEASE_RENEW) *held = take(q, worker);
}

static void act_as_operator(struct queue *q) {
    uint64_t seq = 1 + below(q->last_seq);
    struct job *job = job_window_find(&q->w, seq);
    if (job)
        job_window_end(&q->w, job, false);
    else if (!job_window_has_ended(&q->w, seq))
        assert_true(job_window_skip_waiting(&q->w, seq));
    if ((job = job_table_first(&q->w.table, SET_PARKED))) job_retry(&q->w, job);
}

static void a_new_leader_loads_the_same_jobs(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= 48; seed++) {
        stage_begin(seed);
        struct job_worker *workers[] = {NULL, new_worker(), new_worker()};
        struct work_lease held[9] = {0};
        struct queue *q =
            queue_new((struct consumer){.lease_ms = 200,
                                        .attempts = 1 + below(4),
                                        .is_ordered = seed % 2,
                                        .policy.time_limit_ms = (uint32_t)(seed % 3) * 150},
                      8, 100);
        for (int step = 0; step < 300; step++) {
            uint32_t i = below(9);
            act_as_worker(q, workers[i % 3], &held[i]);
            pass_time(below(60));
            if (below(10) == 0) act_as_operator(q);
            if (below(20) == 0) job_window_drop_records(&q->w);
            if (below(3) == 0) check_stored(q);
            if (below(40) == 0) elect();
        }
        job_window_clear(&q->w);
        for (size_t i = 1; i < 3; i++) {
            const struct job_worker *h = workers[i];
            assert_true(h->n_refs == 1 && !h->n_leased && !h->n_suspects && !h->n_lone);
            job_worker_assign(&workers[i], NULL);
        }
        stage_end();
    }
}

static void return_job(struct queue *q, uint64_t seq) {
    const replog_record r = {.seq = seq, .key = &(uint8_t){(uint8_t)(seq % 5)}, .key_bytes = 1};
    const struct job_state job = job_window_state_of(&q->w, &r, seq, JOB_PENDING);
    if (job_window_has_passed(&q->w, seq)) job_window_return(&q->w, &job, 1);
}

static void returned_jobs_run_one_at_a_time_for_each_key(void **state) {
    enum { N_SEQS = 30 };
    (void)state;
    for (uint64_t seed = 1; seed <= 50; seed++) {
        struct work_lease leases[N_SEQS + 1] = {{0}}, lease;
        stage_begin(seed);
        struct queue *q = queue_new(
            (struct consumer){.is_ordered = true, .lease_ms = 100, .attempts = 9999}, 8, N_SEQS);
        for (int step = 0; step < 1000; step++) {
            uint64_t seq = 1 + below(N_SEQS);
            struct job *job = job_window_find(&q->w, seq);
            if (job && below(10) == 0) job_window_end(&q->w, job, false);
            (void)use(q, NULL, leases[seq], (enum lease_use)below(LEASE_UNUSED + 1));
            if (below(4) == 0) return_job(q, 1 + below(N_SEQS));
            lease = take(q, NULL);
            leases[lease.seq] = lease;
            pass_time(below(6));
            if (below(50) == 0) elect();
            unsigned n_leased[5] = {0};
            for (seq = 0; (job = job_table_after(&q->w.table, SET_LEASED, seq));
                 seq = job->state.seq)
                assert_int_equal(++n_leased[job->state.seq % 5], 1);
        }
        for (int i = 0; i < 2; i++) pass_time(1000000); /* the leases, and then their delays */
        while ((lease = take(q, NULL)).seq) assert_true(use(q, NULL, lease, LEASE_DONE));
        assert_int_equal(stage.all_jobs, 0);
        stage_end();
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_job_that_kills_its_process_is_parked_alone),
        cmocka_unit_test(jitter_adds_up_to_a_quarter),
        cmocka_unit_test(no_retry_starves_behind_older_ones),
        cmocka_unit_test(any_release_clears_the_doubts),
        cmocka_unit_test(only_twenty_interruptions_without_a_delay_are_free),
        cmocka_unit_test(a_refused_renewal_without_a_name_ends_the_lease),
        cmocka_unit_test(a_healthy_batch_outlasts_its_leaders),
        cmocka_unit_test(a_hung_batch_ends_despite_new_leaders),
        cmocka_unit_test(a_lone_job_bars_its_holder_for_ten_minutes),
        cmocka_unit_test(a_consumer_opens_jobs_up_to_its_limits),
        cmocka_unit_test(a_full_cluster_leaves_each_consumer_some_jobs),
        cmocka_unit_test(a_new_leader_loads_the_same_jobs),
        cmocka_unit_test(returned_jobs_run_one_at_a_time_for_each_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
