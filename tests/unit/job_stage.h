/* job_stage.h: windows of jobs without a core. The stage is their log, store and clock. Include
 * cmocka first. */
#ifndef TESTS_UNIT_JOB_STAGE_H
#define TESTS_UNIT_JOB_STAGE_H

#include <stdio.h>

#include "base/clock.h"
#include "core/jobs/job_choice.h"

enum { STAGE_QUEUES = 7, STAGE_SEQS = 1600 };

struct queue {
    struct job_window w;
    uint64_t last_seq; /* its log has the records from 1 up to this one, with five keys */
    struct job_tally tally;
    struct buffer stored[STAGE_SEQS]; /* by seq */
};

static struct stage {
    uint64_t rng, now_ms, token;
    unsigned n_names;
    size_t all_bytes, all_jobs, n_queues;
    struct job_workers *workers;
    struct queue queues[STAGE_QUEUES];
} stage;

static inline uint32_t below(uint64_t limit) {
    return (uint32_t)(rng_next(&stage.rng) % limit);
}

static inline struct job_time now(void) {
    return (struct job_time){stage.now_ms, (stage.now_ms + 777777) * 1000};
}

static inline void stage_begin(uint64_t seed) {
    stage = (struct stage){.rng = seed, .now_ms = 1, .workers = job_workers_new()};
}

static inline void stage_end(void) {
    for (struct queue *q = stage.queues; q < stage.queues + stage.n_queues; q++) {
        job_window_clear(&q->w);
        for (size_t seq = 0; seq < STAGE_SEQS; seq++) buffer_free(&q->stored[seq]);
    }
    assert_true(stage.all_bytes == 0 && stage.all_jobs == 0);
    free(stage.workers);
}

/* Returns a reference to a process with a new name. */
static inline struct job_worker *new_worker(void) {
    char name[16];
    (void)snprintf(name, sizeof name, "p%u", stage.n_names++);
    return job_workers_get(stage.workers, (struct session_owner){0}, slice_of_text(name));
}

/* Returns the window that a new leader would get from the store. */
static inline struct job_window queue_load(const struct queue *q) {
    struct job_window w = {.consumer = q->w.consumer,
                           .max_open = q->w.max_open,
                           .all_bytes = &stage.all_bytes,
                           .all_jobs = &stage.all_jobs,
                           .writes_details = true};
    struct job_fetch f = {.tally = q->tally};
    for (const struct buffer *b = q->stored; b <= q->stored + q->last_seq; b++)
        if (b->size_bytes) buffer_append(&f.jobs, b->data, b->size_bytes);
    job_window_load(&w, &f, stage.workers);
    job_leases_resume(&w, now());
    buffer_free(&f.jobs);
    return w;
}

static inline struct queue *queue_new(struct consumer consumer, size_t max_open,
                                      uint64_t last_seq) {
    struct queue *q = &stage.queues[stage.n_queues++];
    consumer.name[0] = 'w';
    *q = (struct queue){.w = {.consumer = consumer, .max_open = max_open},
                        .last_seq = last_seq,
                        .tally.next_seq = 1};
    q->w = queue_load(q);
    return q;
}

/* Applies the next WORK record to the store. */
static inline void queue_write(struct queue *q) {
    struct buffer value = {0};
    struct work_record r;
    struct job_state job;
    if (!job_window_write(&q->w, &value)) return;
    assert_int_equal(work_record_decode((struct slice){value.data, value.size_bytes}, &r, NULL), 0);
    q->tally = r.tally;
    struct cursor c = {.data = r.jobs.data, .size_bytes = r.jobs.size_bytes};
    for (size_t at = 0; job_state_next(&c, &job, NULL); at = c.offset) {
        buffer_free(&q->stored[job.seq]);
        if (job.stage != JOB_ENDED) buffer_append(&q->stored[job.seq], c.data + at, c.offset - at);
    }
    for (uint64_t seq = 1; seq < r.move.consumer.next_seq; seq++)
        assert_int_equal(q->stored[seq].size_bytes, 0);
    buffer_free(&value);
}

/* Gives a window the records that it asks for. Returns false if there are none. */
static inline bool queue_fetch(struct queue *q) {
    struct job_fetch f = {.kind = FETCH_RECORDS, .from_seq = q->w.fetch_seq};
    f.n_new = min_u64(job_window_room(&q->w), q->last_seq + 1 - f.from_seq);
    f.next_seq = f.from_seq + f.n_new;
    job_window_list_lacking(&q->w, job_window_lacking(&q->w), &f);
    for (uint64_t i = f.n_seqs + f.n_new; i-- > 0;) {
        uint64_t seq = i < f.n_seqs ? f.seqs[i] : f.from_seq + i - f.n_seqs;
        struct job_record *r = malloc(sizeof *r + 1);
        assert_non_null(r);
        *r = (struct job_record){.next = f.records,
                                 .record = {.seq = seq, .key = r->bytes, .key_bytes = 1},
                                 .time_us = seq};
        r->bytes[0] = (uint8_t)(seq % 5);
        f.records = r;
    }
    job_window_fetched(&q->w, &f);
    return f.n_seqs + f.n_new > 0;
}

static inline struct job_taker new_taker(struct job_worker *worker) {
    return (struct job_taker){.worker = worker, .token = ++stage.token, .answer_ms = stage.now_ms};
}

/* Returns the next lease of a request. Its seq is 0 if there is none. */
static inline struct work_lease take_next(struct queue *q, struct job_taker *taker) {
    struct job_record *r;
    (void)queue_fetch(q);
    job_choice_review(&q->w);
    while (!(r = job_choice_lease(&q->w, taker, now())))
        if (!queue_fetch(q)) return (struct work_lease){0};
    struct work_lease lease = {.seq = r->record.seq, .token = r->token};
    free(r);
    return lease;
}

static inline struct work_lease take(struct queue *q, struct job_worker *worker) {
    struct job_taker taker = new_taker(worker);
    return take_next(q, &taker);
}

/* Returns false if the lease is lost. */
static inline bool use(struct queue *q, struct job_worker *worker, struct work_lease lease,
                       enum lease_use how) {
    lease.use = how;
    job_lease_use(&q->w, &lease, worker, now());
    return !lease.is_lost;
}

static inline void pass_time(uint64_t ms) {
    struct job *job;
    stage.now_ms += ms;
    for (struct queue *q = stage.queues; q < stage.queues + stage.n_queues; q++)
        for (size_t at = 0; (job = job_table_next_due(&q->w.table, stage.now_ms, &at));)
            job_expire(&q->w, job, now());
}

#endif
