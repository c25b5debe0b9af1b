/* Tests shared consumers in whole clusters, in situations that random runs rarely reach. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdlib.h>

#include "core/requests/work.h"
#include "replica_world.h"

enum { MAX_OPEN = 2, MAX_PARKED = MAX_OPEN * REPLOG_MAX_PARKED_JOBS / REPLOG_MAX_OPEN_JOBS };

static const struct consumer_record creation = {
    .change = CONSUMER_CREATE,
    .consumer = {.name = "w", .holds = true, .is_shared = true, .attempts = 1}};

static struct world *w;
static uint64_t leader;
static struct work_request *requests[WORLD_MAX_REQUESTS]; /* by token */

static uint64_t post_creation(void) {
    return world_post(w, leader,
                      (struct core_event){.type = CORE_EV_CONSUMER, .consumer.record = &creation});
}

static int start(void **state) {
    (void)state;
    w = world_new(3, 1);
    w->options->max_open_jobs = MAX_OPEN;
    world_start_all(w);
    leader = world_leader(w, 10000);
    return leader && world_wait(w, post_creation(), 5000) == REPLOG_OK ? 0 : -1;
}

static int finish(void **state) {
    (void)state;
    world_free(w);
    for (size_t i = 0; i < WORLD_MAX_REQUESTS; i++) {
        if (requests[i]) job_records_free(requests[i]->jobs);
        free(requests[i]);
        requests[i] = NULL;
    }
    return 0;
}

static void append(unsigned n) {
    uint64_t token = world_append(w, leader, NULL, "job", n, ACK_QUORUM, 0, 0, 0);
    assert_int_equal(world_wait(w, token, 5000), REPLOG_OK);
}

static bool has_caller(void *user) {
    (void)user;
    return true;
}

/* Posts a request with at most one lease, and returns its token. */
static uint64_t post(struct work_request request, const struct work_lease *lease) {
    struct work_request *r = malloc(sizeof *r + sizeof *lease);
    assert_non_null(r);
    *r = request;
    r->log = "";
    r->consumer[0] = creation.consumer.name[0];
    r->has_caller = has_caller;
    if (lease) r->leases[r->n_leases++] = *lease;
    uint64_t token = world_post(w, leader, (struct core_event){.type = CORE_EV_WORK, .work = r});
    requests[token] = r;
    return token;
}

/* Returns a new lease. Its seq is 0 if no job is available. */
static struct work_lease take(void) {
    uint64_t token = post((struct work_request){.take = 1}, NULL);
    assert_int_equal(world_wait(w, token, 5000), REPLOG_OK);
    const struct job_record *job = requests[token]->jobs;
    return job ? (struct work_lease){.seq = job->record.seq, .token = job->token}
               : (struct work_lease){0};
}

/* Uses a lease that holds. */
static replog_status use_lease(struct work_lease lease, enum lease_use use) {
    lease.use = use;
    uint64_t token = post((struct work_request){0}, &lease);
    replog_status status = world_wait(w, token, 5000);
    assert_false(requests[token]->leases[0].is_lost);
    return status;
}

static void a_deposed_leader_does_not_confirm_a_renewal(void **state) {
    (void)state;
    append(1);
    const struct work_lease lease = take();
    assert_int_equal(use_lease(lease, LEASE_RENEW), REPLOG_OK);
    world_isolate(w, leader, true);
    assert_int_equal(use_lease(lease, LEASE_RENEW), REPLOG_UNAVAILABLE);
}

static void no_job_is_opened_at_the_limit_of_parked_jobs(void **state) {
    (void)state;
    struct work_lease lease = {0};
    append(2 * MAX_PARKED);
    for (int i = 0; i < MAX_PARKED; i++) {
        lease = take();
        assert_int_equal(use_lease(lease, LEASE_RELEASE), REPLOG_OK);
    }
    assert_int_equal(take().seq, 0);
    uint64_t skip = post((struct work_request){.kind = WORK_SKIP, .seq = lease.seq}, NULL);
    assert_int_equal(world_wait(w, skip, 5000), REPLOG_OK);
    assert_int_equal(take().seq, lease.seq + 1);
}

/* Programs create their consumer whenever they start, so one creation may always be uncommitted. */
static void repeated_creations_do_not_keep_a_new_leader_from_its_jobs(void **state) {
    (void)state;
    append(1);
    for (uint64_t id = 1; id <= 3; id++) world_disk_delay(w, id, 10);
    world_crash(w, leader);
    leader = world_leader(w, 10000);
    (void)post_creation();
    uint64_t token = post((struct work_request){.take = 1}, NULL);
    for (int i = 0; i < 1000 && !world_request(w, token)->done; i++) {
        (void)post_creation();
        world_run(w, 5);
    }
    assert_int_equal(world_wait(w, token, 0), REPLOG_OK);
    assert_non_null(requests[token]->jobs);
}

static void idle_workers_leave_room_for_those_with_a_job(void **state) {
    (void)state;
    uint64_t last = 0;
    append(1);
    const struct work_lease lease = take();
    for (int i = 0; i <= WORK_MAX_WAITS; i++)
        last = post((struct work_request){.take = 1, .wait_ms = WORK_MAX_WAIT_MS}, NULL);
    assert_int_equal(world_wait(w, last, 5000), REPLOG_RESOURCE_EXHAUSTED);
    assert_false(world_request(w, last - 1)->done);
    assert_int_equal(use_lease(lease, LEASE_RENEW), REPLOG_OK);
    assert_int_equal(use_lease(lease, LEASE_DONE), REPLOG_OK);
}

/* A queue without workers reads one record for its time. The worker arrives before, during and
 * after that read. */
static void the_first_worker_of_an_idle_queue_gets_a_full_batch(void **state) {
    (void)state;
    for (uint64_t round = 0; round < 20; round++) {
        world_run(w, 11000);
        append(MAX_OPEN);
        if (round % 4) world_run(w, round % 4);
        uint64_t token = post((struct work_request){.take = MAX_OPEN}, NULL);
        assert_int_equal(world_wait(w, token, 5000), REPLOG_OK);
        unsigned n_jobs = 0;
        for (const struct job_record *job = requests[token]->jobs; job; job = job->next, n_jobs++) {
            const struct work_lease lease = {.seq = job->record.seq, .token = job->token};
            assert_int_equal(use_lease(lease, LEASE_DONE), REPLOG_OK);
        }
        assert_int_equal(n_jobs, MAX_OPEN);
    }
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, finish)
    const struct CMUnitTest tests[] = {
        TEST(a_deposed_leader_does_not_confirm_a_renewal),
        TEST(no_job_is_opened_at_the_limit_of_parked_jobs),
        TEST(repeated_creations_do_not_keep_a_new_leader_from_its_jobs),
        TEST(idle_workers_leave_room_for_those_with_a_job),
        TEST(the_first_worker_of_an_idle_queue_gets_a_full_batch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
