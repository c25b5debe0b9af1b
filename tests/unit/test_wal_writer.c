/* Tests the writer of the log (src/wal/writer.h): groups, the order of jobs, sync modes, a full
 * disk. Without a writer thread, the threads that wait for an append run the steps. */
#include "wal_world.h"

#include "base/check.h"
#include "base/thread.h"
#include "wal/writer.h"

enum { MAX_RESULTS = 64 };

struct owner {
    struct world *w;
    struct wal_writer_options options;
    struct wal_writer *writer;
    struct wal_result results[MAX_RESULTS];
    size_t n_results;
};

static void note_result(void *user, const struct wal_result *result) {
    struct owner *o = user;
    CHECK(o->n_results < MAX_RESULTS);
    if (result->type != WAL_RESULT_SPACE) o->results[o->n_results++] = *result;
}

/* A disk in memory whose syncs take a while. */
static struct {
    struct disk disk;
    const struct disk *fast;
    unsigned n_syncs;
} slow;

enum { SLOW_MS = 150 };

static replog_status sync_slowly(struct disk_file *file, replog_error *err) {
    slow.n_syncs++;
    thread_sleep_ms(SLOW_MS);
    return slow.fast->sync(file, err);
}

static struct owner *owner_new_on(replog_sync_mode sync, bool is_slow) {
    struct owner *o = calloc(1, sizeof *o);
    assert_non_null(o);
    o->w = world_new();
    if (is_slow) {
        slow.fast = o->w->options.disk;
        slow.disk = *slow.fast;
        slow.disk.sync = sync_slowly;
        o->w->options.disk = &slow.disk;
    }
    world_ok(o->w, world_open(o->w));
    o->options = (struct wal_writer_options){.wal = o->w->wal,
                                             .sync = sync,
                                             .disk = o->w->options.disk,
                                             .dir = "log",
                                             .report = note_result,
                                             .no_preparation = is_slow,
                                             .user = o};
    o->writer = wal_writer_new(&o->options);
    assert_non_null(o->writer);
    return o;
}

static struct owner *owner_new(replog_sync_mode sync) {
    return owner_new_on(sync, false);
}

static void owner_free(struct owner *o) {
    wal_writer_free(o->writer);
    world_free(o->w);
    free(o);
}

static struct wal_job *new_job(enum wal_job_type type) {
    struct wal_job *job = calloc(1, sizeof *job);
    assert_non_null(job);
    job->type = type;
    return job;
}

static void push_block(struct owner *o, uint64_t term, uint32_t n_records, size_t value_bytes,
                       uint64_t tag) {
    struct wal_job *job = new_job(WAL_JOB_APPEND);
    job->append.blocks = world_make(o->w, term, n_records, value_bytes);
    job->append.blob = blob_ref(o->w->blocks[o->w->n_tried - 1].blob);
    job->append.last_seq = world_pos(o->w, o->w->n_tried).seq;
    job->append.tag = tag;
    wal_writer_push(o->writer, job);
}

static void push_append(struct owner *o, uint64_t term, size_t value_bytes, uint64_t tag) {
    push_block(o, term, 1, value_bytes, tag);
}

static void push_sync(struct owner *o) {
    wal_writer_push(o->writer, new_job(WAL_JOB_SYNC));
}

/* Runs steps until all jobs are done. */
static void run(struct owner *o) {
    while (wal_writer_step(o->writer) == 0) continue;
}

static void finish(struct owner *o) {
    run(o);
    assert_true(wal_writer_finish(o->writer));
    o->w->n = o->w->n_durable = o->w->n_tried;
    world_assert_pos(wal_durable(o->w->wal), world_pos(o->w, o->w->n));
    world_check(o->w);
}

/* ---- Tests */

static void appends_that_wait_together_share_a_write_and_a_sync(void **state) {
    (void)state;
    struct owner *o = owner_new(REPLOG_SYNC_ALWAYS);
    for (uint64_t i = 1; i <= 50; i++) push_append(o, 1, 100, i);
    assert_true(wal_writer_queue_bytes(o->writer) > 50 * 100);
    run(o);
    assert_int_equal(wal_writer_queue_bytes(o->writer), 0);
    assert_int_equal(o->n_results, 2);
    assert_int_equal(o->results[0].type, WAL_RESULT_WRITTEN);
    assert_int_equal(o->results[0].written.n, 50);
    assert_int_equal(o->results[1].type, WAL_RESULT_DURABLE);
    assert_int_equal(o->results[1].durable.seq, 50);
    assert_int_equal(o->results[1].durable.tag, 50);
    finish(o);
    owner_free(o);
}

static void jobs_are_done_in_order(void **state) {
    (void)state;
    static const enum wal_result_type expected[] = {
        WAL_RESULT_WRITTEN,         WAL_RESULT_DURABLE,     WAL_RESULT_VOTE_SAVED,
        WAL_RESULT_WRITTEN,         WAL_RESULT_DURABLE,     WAL_RESULT_TAIL_TRUNCATED,
        WAL_RESULT_BOOTSTRAP_SAVED, WAL_RESULT_HEAD_TRIMMED};
    struct owner *o = owner_new(REPLOG_SYNC_ALWAYS);
    for (int i = 0; i < 3; i++) push_append(o, 1, 100, 1);
    struct wal_job *job = new_job(WAL_JOB_SAVE_VOTE);
    job->vote = (struct wal_vote){2, 3};
    wal_writer_push(o->writer, job);
    push_append(o, 1, 100, 1);
    job = new_job(WAL_JOB_TRUNCATE_TAIL);
    job->truncate_tail.keep_seq = 3;
    job->truncate_tail.tag = 2;
    wal_writer_push(o->writer, job);
    job = new_job(WAL_JOB_SAVE_BOOTSTRAP);
    job->bootstrap.state = WAL_AGREED;
    wal_writer_push(o->writer, job);
    job = new_job(WAL_JOB_TRIM_HEAD);
    job->trim_head.upto = 2;
    wal_writer_push(o->writer, job);
    run(o);
    assert_int_equal(o->n_results, sizeof expected / sizeof *expected);
    for (size_t i = 0; i < o->n_results; i++) assert_int_equal(o->results[i].type, expected[i]);
    assert_int_equal(o->results[2].vote.voted_for, 3);
    assert_int_equal(o->results[5].truncate_tail.keep_seq, 3);
    assert_int_equal(o->results[5].truncate_tail.tag, 2);
    assert_int_equal(o->results[6].bootstrap, WAL_AGREED);
    assert_int_equal(o->results[7].trim_head.base.seq, 2);
    world_forget(o->w, 3);
    finish(o);
    owner_free(o);
}

static void without_a_sync_mode_data_are_synced_on_request(void **state) {
    (void)state;
    struct owner *o = owner_new(REPLOG_SYNC_NONE);
    push_append(o, 1, 100, 1);
    run(o);
    assert_int_equal(o->n_results, 1);
    assert_int_equal(o->results[0].type, WAL_RESULT_WRITTEN);
    assert_int_equal(wal_durable(o->w->wal).seq, 0);
    push_sync(o);
    run(o);
    assert_int_equal(o->n_results, 2);
    assert_int_equal(o->results[1].type, WAL_RESULT_DURABLE);
    assert_int_equal(wal_durable(o->w->wal).seq, 1);
    owner_free(o);
}

static const struct wal_result *last_result(const struct owner *o) {
    assert_true(o->n_results > 0);
    return &o->results[o->n_results - 1];
}

static void on_a_full_disk_appends_wait_and_trims_go_first(void **state) {
    (void)state;
    struct owner *o = owner_new(REPLOG_SYNC_ALWAYS);
    for (int i = 0; i < 3; i++) push_append(o, 1, 30000, 1);
    run(o);
    disk_mem_set_capacity(o->w->mem, 1);
    o->n_results = 0;
    for (int i = 0; i < 3; i++) push_append(o, 1, 30000, 1);
    run(o);
    assert_int_equal(last_result(o)->type, WAL_RESULT_SPACE_LOW);
    assert_int_equal(o->results[o->n_results - 2].type, WAL_RESULT_DISK_FULL);
    disk_mem_set_capacity(o->w->mem, 400 << 10);
    struct wal_job *job = new_job(WAL_JOB_TRIM_HEAD);
    job->trim_head.upto = 2;
    wal_writer_push(o->writer, job);
    o->n_results = 0;
    run(o);
    assert_int_equal(o->results[0].type, WAL_RESULT_HEAD_TRIMMED);
    assert_int_equal(o->results[1].type, WAL_RESULT_WRITTEN);
    assert_int_equal(o->results[1].written.n, 3);
    finish(o);
    owner_free(o);
}

static void push_vote(struct owner *o, uint64_t term, uint64_t voted_for) {
    struct wal_job *job = new_job(WAL_JOB_SAVE_VOTE);
    job->vote = (struct wal_vote){term, voted_for};
    wal_writer_push(o->writer, job);
}

static void on_a_full_disk_control_records_use_the_reserve(void **state) {
    (void)state;
    enum { RESERVE_BYTES = 200 << 10 };
    struct owner *o = owner_new(REPLOG_SYNC_ALWAYS);
    const struct disk *disk = o->w->options.disk;
    struct reserve reserve;
    uint64_t free_bytes;
    reserve_init(&reserve, disk, "log", RESERVE_BYTES);
    o->options.reserve = &reserve;
    wal_writer_free(o->writer);
    o->writer = wal_writer_new(&o->options);
    run(o);
    assert_false(atomic_load(&reserve.is_used)); /* created, because there is space */
    disk_mem_set_capacity(o->w->mem, 1 << 30);
    world_ok(o->w, disk->free_bytes(disk->ctx, "log", &free_bytes, NULL, &o->w->err));
    disk_mem_set_capacity(o->w->mem, (1 << 30) - free_bytes);
    push_append(o, 1, 50000, 1);
    run(o);
    assert_int_equal(o->results[0].type, WAL_RESULT_DISK_FULL);
    assert_false(atomic_load(&reserve.is_used)); /* not for data */
    push_block(o, 1, 0, 0, 1);
    run(o);
    assert_true(atomic_load(&reserve.is_used));
    assert_int_equal(wal_durable(o->w->wal).seq, 2);
    finish(o);
    reserve_destroy(&reserve);
    owner_free(o);
}

static void on_a_full_disk_votes_do_not_wait_for_appends(void **state) {
    (void)state;
    struct owner *o = owner_new(REPLOG_SYNC_ALWAYS);
    push_append(o, 1, 100, 1);
    run(o);
    disk_mem_set_capacity(o->w->mem, 1);
    push_append(o, 1, 90000, 1); /* more than a spare segment */
    push_vote(o, 2, 0);
    push_append(o, 1, 100, 1);
    push_vote(o, 2, 3);
    run(o); /* the first append finds that the disk is full */
    o->n_results = 0;
    run(o);
    assert_int_equal(o->results[0].type, WAL_RESULT_VOTE_SAVED);
    assert_int_equal(o->results[0].vote.voted_for, 0);
    assert_int_equal(o->results[1].type, WAL_RESULT_VOTE_SAVED);
    assert_int_equal(o->results[1].vote.voted_for, 3);
    assert_int_equal(wal_vote(o->w->wal).voted_for, 3);
    assert_int_equal(wal_tail(o->w->wal).seq, 1);
    disk_mem_set_capacity(o->w->mem, 0);
    finish(o);
    owner_free(o);
}

/* Steps like the owner of an idle writer, until the log has that size or the time is over. */
static void idle(struct owner *o, uint64_t size_bytes, uint64_t max_ms) {
    uint64_t end_ms = clock_mono_ms() + max_ms;
    while (wal_size_bytes(o->w->wal) != size_bytes && clock_mono_ms() < end_ms) {
        (void)wal_writer_step(o->writer);
        thread_sleep_ms(10);
    }
}

static void a_durable_mark_that_found_no_space_is_written_later(void **state) {
    (void)state;
    struct owner *o = owner_new(REPLOG_SYNC_ALWAYS);
    push_append(o, 1, 90000, 1); /* fills its segment, so that the mark needs more space */
    run(o);
    uint64_t unmarked_bytes = wal_size_bytes(o->w->wal), marked_bytes = unmarked_bytes + 4096;
    disk_mem_set_capacity(o->w->mem, 1);
    idle(o, marked_bytes, 300);
    assert_int_equal(wal_size_bytes(o->w->wal), unmarked_bytes);
    disk_mem_set_capacity(o->w->mem, 0);
    idle(o, marked_bytes, 10000);
    assert_int_equal(wal_size_bytes(o->w->wal), marked_bytes);
    finish(o);
    owner_free(o);
}

/* A client that appends one record after the other would otherwise wait for two syncs each time. */
static void no_durable_mark_delays_appends_on_a_slow_disk(void **state) {
    (void)state;
    struct owner *o = owner_new_on(REPLOG_SYNC_ALWAYS, true);
    push_append(o, 1, 100, 1);
    finish(o); /* creates the segment */
    slow.n_syncs = 0;
    for (uint64_t i = 1; i <= 4; i++) {
        push_append(o, 1, 100, i);
        run(o);
        (void)wal_writer_step(o->writer);
    }
    assert_int_equal(slow.n_syncs, 4);
    idle(o, 0, 300);
    assert_int_equal(slow.n_syncs, 5);
    finish(o);
    owner_free(o);
}

static void nothing_is_reported_after_a_failure(void **state) {
    (void)state;
    struct owner *o = owner_new(REPLOG_SYNC_ALWAYS);
    push_append(o, 1, 100, 1);
    disk_mem_fail_syncs(o->w->mem, 1);
    run(o);
    assert_int_equal(last_result(o)->type, WAL_RESULT_FAILED);
    size_t n = o->n_results;
    push_append(o, 1, 100, 1);
    assert_true(wal_writer_step(o->writer) > 0);
    assert_true(wal_writer_finish(o->writer));
    assert_int_equal(o->n_results, n);
    owner_free(o);
}

/* ---- Many threads, without a writer thread */

enum { THREADS = 8, APPENDS = 100 };

struct crowd {
    struct mutex mutex; /* protects all following fields */
    struct cond changed;
    struct world *w;
    struct wal_writer *writer;
    uint64_t durable_seq;
    bool is_stepping;
};

static void note_durable(void *user, const struct wal_result *result) {
    struct crowd *c = user;
    CHECK(result->type != WAL_RESULT_FAILED);
    if (result->type != WAL_RESULT_DURABLE) return;
    mutex_lock(&c->mutex);
    c->durable_seq = result->durable.seq;
    mutex_unlock(&c->mutex);
}

/* Appends a block, and returns when it is durable. Runs the steps if no other thread does. */
static void append_durably(struct crowd *c) {
    mutex_lock(&c->mutex);
    struct wal_job job = {.type = WAL_JOB_APPEND, .is_borrowed = true};
    job.append.blocks = world_make(c->w, 1, 1, 100);
    job.append.last_seq = world_pos(c->w, c->w->n_tried).seq;
    uint64_t seq = job.append.last_seq;
    wal_writer_push(c->writer, &job);
    while (c->durable_seq < seq) {
        if (c->is_stepping) {
            cond_wait(&c->changed, &c->mutex);
            continue;
        }
        c->is_stepping = true;
        mutex_unlock(&c->mutex);
        (void)wal_writer_step(c->writer);
        mutex_lock(&c->mutex);
        c->is_stepping = false;
        cond_broadcast(&c->changed);
    }
    mutex_unlock(&c->mutex);
}

static void *append_many(void *arg) {
    for (int i = 0; i < APPENDS; i++) append_durably(arg);
    return NULL;
}

static void threads_that_append_share_the_steps(void **state) {
    (void)state;
    struct crowd c = {.w = world_new()};
    struct thread threads[THREADS];
    mutex_init(&c.mutex);
    cond_init(&c.changed);
    world_ok(c.w, world_open(c.w));
    c.writer = wal_writer_new(&(struct wal_writer_options){.wal = c.w->wal,
                                                           .disk = c.w->options.disk,
                                                           .dir = "log",
                                                           .report = note_durable,
                                                           .user = &c});
    assert_non_null(c.writer);
    for (int i = 0; i < THREADS; i++)
        assert_int_equal(thread_start(&threads[i], "append", append_many, &c, &c.w->err),
                         REPLOG_OK);
    for (int i = 0; i < THREADS; i++) thread_join(threads[i]);
    assert_true(wal_writer_finish(c.writer));
    wal_writer_free(c.writer);
    c.w->n = c.w->n_durable = c.w->n_tried;
    assert_int_equal(c.w->n, THREADS * APPENDS);
    world_check(c.w);
    world_free(c.w);
    cond_destroy(&c.changed);
    mutex_destroy(&c.mutex);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(appends_that_wait_together_share_a_write_and_a_sync),
        cmocka_unit_test(jobs_are_done_in_order),
        cmocka_unit_test(without_a_sync_mode_data_are_synced_on_request),
        cmocka_unit_test(on_a_full_disk_appends_wait_and_trims_go_first),
        cmocka_unit_test(on_a_full_disk_control_records_use_the_reserve),
        cmocka_unit_test(on_a_full_disk_votes_do_not_wait_for_appends),
        cmocka_unit_test(a_durable_mark_that_found_no_space_is_written_later),
        cmocka_unit_test(no_durable_mark_delays_appends_on_a_slow_disk),
        cmocka_unit_test(nothing_is_reported_after_a_failure),
        cmocka_unit_test(threads_that_append_share_the_steps),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
