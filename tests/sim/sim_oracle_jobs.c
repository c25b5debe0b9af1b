/* sim_oracle_jobs.c: the models of the shared consumers. Checks each committed record that changes
 * them. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "record/levels.h"
#include "sim_oracle_jobs_impl.h"

enum { FIRST_DELAY_MS = 1000, PARKED_TIMES = REPLOG_MAX_PARKED_JOBS / REPLOG_MAX_OPEN_JOBS };

__attribute__((format(printf, 4, 5))) static _Noreturn void fail_job(const struct oracle *o,
                                                                     const char *rule, uint64_t seq,
                                                                     const char *format, ...) {
    char text[200];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    sim_fail(o->sim, "%s after seq %" PRIu64 ", job %" PRIu64 " %s", rule, o->end_seq, seq, text);
}

void sim_oracle_jobs_begin(struct sim *sim, uint32_t max_open) {
    struct oracle_jobs *k = oracle_of(sim)->jobs = calloc(1, sizeof *k);
    CHECK(k);
    k->max_open = max_open;
}

void oracle_jobs_free(struct oracle *o) {
    if (!o->jobs) return;
    for (struct oracle_queue *q = o->jobs->newest, *earlier; q; q = earlier) {
        earlier = q->earlier;
        free(q->jobs);
        free(q);
    }
    free(o->jobs->leases);
    free(o->jobs->changes);
    free(o->jobs);
}

static struct oracle_queue *queue_of(const struct oracle *o, unsigned log) {
    return o->jobs ? o->jobs->present[log] : NULL;
}

struct oracle_job *oracle_find_job(const struct oracle_queue *q, uint64_t seq) {
    size_t low = 0, high = q->n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (q->jobs[middle].seq < seq)
            low = middle + 1;
        else
            high = middle;
    }
    return low < q->n && q->jobs[low].seq == seq ? &q->jobs[low] : NULL;
}

struct oracle_lease *oracle_find_lease(const struct oracle *o, uint64_t seq, uint64_t token) {
    struct oracle_lease *leases = o->jobs->leases;
    for (size_t i = o->jobs->n_leases; i-- > 0 && leases[i].token >= token;)
        if (leases[i].token == token && leases[i].seq == seq) return &leases[i];
    return NULL;
}

const struct oracle_block *oracle_job_block(const struct oracle *o, uint64_t seq) {
    const struct oracle_part *part = oracle_part_at(o, seq);
    return part ? &part->block : oracle_block_at(o, seq, NULL);
}

void oracle_need_work_level(const struct oracle *o, const char *what) {
    if (o->level < LEVEL_WORK)
        sim_fail(o->sim, "[version] %s follows seq %" PRIu64 ", at feature level %" PRIu32, what,
                 o->end_seq, o->level);
}

/* ---- The content of the stores */

/* Replaces the hash of an entry, for seq 0 that of the tally. An empty value deletes it. */
static void set_entry(struct oracle_queue *q, uint64_t *content, uint64_t seq, struct slice value) {
    uint8_t rest[8];
    put_u64(rest, __builtin_bswap64(seq));
    q->content -= *content;
    *content = value.size_bytes
                   ? oracle_entry_hash('j', q->id, (struct slice){rest, seq ? 8 : 0}, 0, value)
                   : 0;
    q->content += *content;
}

static void set_tally(struct oracle_queue *q, struct oracle_tally t) {
    uint8_t bytes[40];
    put_u64(bytes, t.next_seq);
    put_u64(bytes + 8, t.oldest_us);
    put_u64(bytes + 16, t.passed);
    put_u64(bytes + 24, t.counted_seq);
    put_u32(bytes + 32, t.n_open);
    put_u32(bytes + 36, t.n_parked);
    set_entry(q, &q->tally_content, 0, (struct slice){bytes, sizeof bytes});
    q->tally = t;
}

uint64_t oracle_jobs_content(const struct oracle *o) {
    uint64_t sum =
        o->n_counted ? sim_entry_hash(slice_of_text("n"), o->n_counted, slice_of_text("")) : 0;
    for (unsigned log = 0; log <= SIM_N_LOGS; log++)
        if (queue_of(o, log)) sum += queue_of(o, log)->content;
    return sum;
}

/* ---- Queues */

static void add_jobs(struct oracle_queue *q, const struct oracle_block *b, uint64_t from_seq) {
    for (uint64_t seq = b->first_seq; seq <= b->data_seq; seq++) {
        if (seq < from_seq) continue;
        q->jobs = oracle_grow(q->jobs, q->n, &q->capacity, sizeof *q->jobs);
        q->jobs[q->n++] =
            (struct oracle_job){.seq = seq, .time_us = b->time_us, .stage = STAGE_WAITING};
    }
}

void oracle_jobs_end(struct oracle *o, unsigned log) {
    if (!queue_of(o, log)) return;
    o->jobs->present[log]->ended_seq = o->end_seq + 1;
    o->jobs->present[log] = NULL;
}

static void place(struct oracle *o, unsigned log, replog_sharing sharing, uint64_t position) {
    struct oracle_queue *q = malloc(sizeof *q);
    uint64_t id = o->end_seq + 1;
    size_t hint = 0;
    CHECK(q && o->jobs);
    oracle_jobs_end(o, log);
    *q = (struct oracle_queue){.earlier = o->jobs->newest,
                               .log = log,
                               .id = id,
                               .ended_seq = UINT64_MAX,
                               .changed_seq = id,
                               .sharing = sharing};
    o->jobs->newest = o->jobs->present[log] = q;
    const struct oracle_block *b;
    for (uint64_t seq = position; (b = oracle_block_at(o, seq, &hint)); seq = b->last_seq + 1)
        if (!log && !b->is_foreign) add_jobs(q, b, position);
    const struct oracle_log *named = oracle_find_log(o, log);
    for (size_t i = 0; named && i < named->n; i++) add_jobs(q, &named->parts[i].block, position);
    set_tally(q, (struct oracle_tally){.next_seq = position,
                                       .passed = log ? 0 : o->n_counted - (id - position),
                                       .counted_seq = log ? id : position});
}

static void check_position(const struct oracle *o, const struct oracle_queue *q, uint64_t seq) {
    if (q->first_unfinished < q->n && q->jobs[q->first_unfinished].seq < seq)
        fail_job(o, "[job-passed]", q->jobs[q->first_unfinished].seq,
                 "is not finished, but its consumer moves to %" PRIu64, seq);
    if (seq > o->end_seq + 1)
        sim_fail(o->sim, "[job-passed] a consumer moves to %" PRIu64 ", beyond the log", seq);
}

bool oracle_jobs_ignore(const struct oracle *o, unsigned log, const struct consumer_record *r) {
    if (r->consumer.is_shared) oracle_need_work_level(o, "a shared consumer");
    return r->change == CONSUMER_MOVE && !r->consumer.is_shared && queue_of(o, log) &&
           strcmp(r->consumer.name, SIM_SHARED_NAME) == 0;
}

void oracle_jobs_consumer(struct oracle *o, unsigned log, const struct consumer_record *r,
                          uint64_t position) {
    const struct consumer *c = &r->consumer;
    const struct oracle_queue *q = queue_of(o, log);
    if (strcmp(c->name, SIM_SHARED_NAME) != 0) return;
    if (r->change == CONSUMER_CREATE && c->is_shared)
        place(o, log, (replog_sharing){true, c->is_ordered, c->lease_ms, c->attempts}, position);
    if (!q) return;
    if (r->change == CONSUMER_SEEK) place(o, log, q->sharing, position);
    if (r->change == CONSUMER_MOVE) check_position(o, q, position);
    if (r->change == CONSUMER_DELETE) oracle_jobs_end(o, log);
    if (r->change == CONSUMER_GIVE_UP)
        sim_fail(o->sim, "[hold] a shared consumer is given up after seq %" PRIu64, o->end_seq);
}

/* ---- Leases */

static bool was_asked(const struct oracle *o, unsigned log, uint64_t seq, bool is_skip) {
    for (size_t i = 0; i < o->jobs->n_changes; i++) {
        const struct oracle_change *c = &o->jobs->changes[i];
        if (c->log == log && c->is_skip == is_skip && (c->seq == seq || c->seq == 0)) return true;
    }
    return false;
}

void oracle_check_end(const struct oracle *o, const struct oracle_lease *l) {
    uint64_t ms = sim_ms_between(l->begun, l->ended);
    if (l->end == END_DONE && !l->n_asked[LEASE_DONE] && !was_asked(o, l->queue->log, l->seq, true))
        fail_job(o, "[job-done]", l->seq,
                 "has ended, but nobody has finished it with token %" PRIu64, l->token);
    if (l->end == END_FAILED && !l->n_asked[LEASE_RELEASE] && ms < l->queue->sharing.lease_ms)
        fail_job(o, "[lease-time]", l->seq,
                 "has lost its lease %" PRIu64 " within %" PRIu64 " ms, instead of %" PRIu32,
                 l->token, ms, l->queue->sharing.lease_ms);
    if (l->end == END_RETURNED && !l->n_asked[LEASE_UNUSED] && l->is_received &&
        !(l->is_excused && l->n_asked[LEASE_RELEASE]))
        fail_job(o, "[one-lease]", l->seq, "was taken back from the worker with token %" PRIu64,
                 l->token);
}

static void end_lease(struct oracle *o, const struct oracle_job *job, enum oracle_end end) {
    struct oracle_lease *lease = oracle_find_lease(o, job->seq, job->token);
    lease->end = end;
    lease->ended_seq = o->end_seq + 1;
    lease->ended = sim_moment_now(o->sim);
    oracle_check_end(o, lease);
}

/* Returns an earlier job with the same key that is not finished, or NULL. */
static const struct oracle_job *blocker_of(const struct oracle_queue *q,
                                           const struct oracle_job *job) {
    const struct oracle_job *other = q->jobs + q->first_unfinished;
    for (; job->key != ORACLE_MAX_KEYS && other < job; other++)
        if (other->stage != STAGE_ENDED && other->key == job->key) return other;
    return NULL;
}

static void begin_lease(struct oracle *o, const struct oracle_queue *q,
                        const struct oracle_job *job, const struct oracle_job *next) {
    struct oracle_jobs *k = o->jobs;
    if (next->token != o->end_seq + 1 || next->attempts != job->attempts + 1)
        fail_job(o, "[attempts]", job->seq,
                 "gets token %" PRIu64 " and attempt %" PRIu32 " after attempt %" PRIu32,
                 next->token, next->attempts, job->attempts);
    if (blocker_of(q, job))
        fail_job(o, "[job-order]", job->seq, "overtakes job %" PRIu64 " of its key",
                 blocker_of(q, job)->seq);
    if (job->delay_ms && sim_age_ms(o->sim, job->changed_seq) < job->delay_ms)
        fail_job(o, "[job-delay]", job->seq, "returns within %" PRIu64 " ms, instead of %" PRIu32,
                 sim_age_ms(o->sim, job->changed_seq), job->delay_ms);
    if (o->time_us < job->due_us)
        fail_job(o, "[job-delay]", job->seq, "returns %" PRIu64 " us before the end of its delay",
                 job->due_us - o->time_us);
    k->leases = oracle_grow(k->leases, k->n_leases, &k->leases_capacity, sizeof *k->leases);
    k->leases[k->n_leases++] =
        (struct oracle_lease){.queue = q,
                              .seq = job->seq,
                              .token = next->token,
                              .attempt = next->attempts,
                              .begun = sim_moment_written(o->sim, next->token)};
    sim_counters(o->sim)->leases++;
}

/* ---- Jobs */

static bool has_room(const struct oracle *o, const struct oracle_queue *q) {
    return q->n_open < o->jobs->max_open && q->n_parked < PARKED_TIMES * o->jobs->max_open;
}

static void open_job(struct oracle *o, struct oracle_queue *q, struct oracle_job *job,
                     const struct oracle_job *next) {
    const struct oracle_block *b = oracle_job_block(o, job->seq);
    struct oracle_record r = {.key_number = ORACLE_MAX_KEYS};
    if (job != &q->jobs[q->n_opened])
        fail_job(o, "[job-passed]", job->seq, "is opened before job %" PRIu64,
                 q->jobs[q->n_opened].seq);
    if (!has_room(o, q))
        fail_job(o, "[job-window]", job->seq, "joins %" PRIu32 " open and %" PRIu32 " parked jobs",
                 q->n_open, q->n_parked);
    if (q->sharing.ordered && b->append != ORACLE_PROBE)
        oracle_record(o, b->append, (uint32_t)(job->seq - b->first_seq), &r);
    job->key = r.key_number;
    job->key_hash = next->key_hash;
    job->stage = STAGE_PENDING;
    q->n_opened++;
    q->n_open++;
    if (next->stage != STAGE_LEASED && (next->stage != STAGE_PENDING || !blocker_of(q, job)))
        fail_job(o, "[job-order]", job->seq, "is opened without a lease, but nothing precedes it");
}

/* Checks the change of a leased job. Returns its delay. */
static uint32_t leave_lease(struct oracle *o, const struct oracle_queue *q,
                            const struct oracle_job *job, const struct oracle_job *next) {
    bool is_returned = next->stage == STAGE_PENDING && next->attempts + 1 == job->attempts;
    bool is_last = job->attempts >= q->sharing.attempts;
    if (next->stage == STAGE_LEASED)
        fail_job(o, "[one-lease]", job->seq, "is leased again, but its lease %" PRIu64 " holds",
                 job->token);
    if (next->stage == STAGE_ENDED || is_returned) {
        end_lease(o, job, is_returned ? END_RETURNED : END_DONE);
        return 0;
    }
    if (next->attempts != job->attempts || is_last != (next->stage == STAGE_PARKED))
        fail_job(o, "[attempts]", job->seq, "is%s parked after attempt %" PRIu32 " of %" PRIu32,
                 next->stage == STAGE_PARKED ? "" : " not", job->attempts, q->sharing.attempts);
    end_lease(o, job, END_FAILED);
    sim_counters(o->sim)->parked += is_last;
    uint32_t ms = q->sharing.lease_ms < FIRST_DELAY_MS ? q->sharing.lease_ms : FIRST_DELAY_MS;
    return ms << (job->attempts - 1);
}

/* Checks a leased job that becomes pending. Its token is not 0 if its worker has chosen a delay. */
static void note_delay(struct oracle *o, const struct oracle_job *job, struct oracle_job *next) {
    struct oracle_lease *lease = oracle_find_lease(o, job->seq, job->token);
    lease->is_undelayed = next->token == 0;
    if (lease->is_undelayed) return;
    oracle_need_extras_level(o, "a delayed job");
    next->delay_ms = 0;
    next->due_us = o->time_us + UINT64_C(1000) * lease->delay_ms;
    if (!lease->delay_ms || next->token != next->due_us)
        fail_job(o, "[job-delay]", job->seq, "is delayed by %" PRId64 " us, not by %" PRIu32 " ms",
                 (int64_t)(next->token - o->time_us), lease->delay_ms);
    sim_counters(o->sim)->delayed_jobs++;
}

/* Checks the change of a pending or parked job. */
static void leave_rest(struct oracle *o, const struct oracle_queue *q, const struct oracle_job *job,
                       const struct oracle_job *next) {
    if (next->stage == STAGE_ENDED) {
        if (!was_asked(o, q->log, job->seq, true))
            fail_job(o, "[job-done]", job->seq, "ends without a lease, and nobody has skipped it");
    } else if (job->stage == STAGE_PENDING && next->stage == STAGE_LEASED) {
        begin_lease(o, q, job, next);
    } else if (job->stage != STAGE_PARKED || next->stage != STAGE_PENDING || next->attempts ||
               !was_asked(o, q->log, job->seq, false)) {
        fail_job(o, "[attempts]", job->seq, "changes from stage %d to %d without a reason",
                 job->stage, next->stage);
    }
}

static bool is_open(enum oracle_stage stage) {
    return stage == STAGE_PENDING || stage == STAGE_LEASED;
}

/* `entry` is the form of the job in the store. */
static void set_job(struct oracle *o, struct oracle_queue *q, struct oracle_job *job,
                    const struct oracle_job *next, struct slice entry) {
    q->n_open += (uint32_t)is_open(next->stage) - is_open(job->stage);
    q->n_parked += (uint32_t)(next->stage == STAGE_PARKED) - (job->stage == STAGE_PARKED);
    q->changed_seq = job->changed_seq = o->end_seq + 1;
    job->stage = next->stage;
    job->attempts = next->attempts;
    job->token = next->token;
    job->delay_ms = next->delay_ms;
    job->due_us = next->due_us;
    set_entry(q, &job->content, job->seq, next->stage == STAGE_ENDED ? (struct slice){0} : entry);
    while (q->first_unfinished < q->n && q->jobs[q->first_unfinished].stage == STAGE_ENDED)
        q->first_unfinished++;
}

/* Decodes one changed job of a WORK record, and applies it. */
static void change_job(struct oracle *o, struct oracle_queue *q, struct cursor *c) {
    size_t offset = c->offset;
    struct oracle_job next = {.stage = (enum oracle_stage)cursor_u8(c)};
    next.seq = cursor_u64(c);
    if (next.stage != STAGE_ENDED) {
        next.attempts = cursor_u32(c);
        next.key_hash = cursor_u64(c);
        next.time_us = cursor_u64(c);
        next.token = cursor_u64(c);
    }
    CHECK(!c->failed && next.stage <= STAGE_PARKED);
    struct oracle_job *job = oracle_find_job(q, next.seq);
    if (!job) fail_job(o, "[job-record]", next.seq, "is no record of its consumer");
    if (job->stage == STAGE_ENDED)
        fail_job(o, "[job-returns]", job->seq, "changes, but has ended at %" PRIu64,
                 job->changed_seq);
    bool is_new = job->stage == STAGE_WAITING;
    bool is_released = job->stage == STAGE_LEASED && next.stage == STAGE_PENDING;
    if (is_new) open_job(o, q, job, &next);
    if (next.stage != STAGE_ENDED &&
        (next.time_us != job->time_us || next.key_hash != job->key_hash ||
         (!is_released && (next.stage == STAGE_LEASED) != (next.token != 0))))
        fail_job(o, "[job-record]", job->seq, "gets a wrong time, key or token");
    if (job->stage == STAGE_LEASED)
        next.delay_ms = leave_lease(o, q, job, &next);
    else if (!is_new || next.stage != STAGE_PENDING)
        leave_rest(o, q, job, &next);
    if (is_released) note_delay(o, job, &next);
    set_job(o, q, job, &next, (struct slice){c->data + offset, c->offset - offset});
}

/* ---- WORK records */

/* Returns NULL if the tally is right, otherwise the name of a wrong figure. */
static const char *judge_tally(const struct oracle *o, const struct oracle_queue *q,
                               const struct oracle_tally *t) {
    size_t oldest = q->first_unfinished;
    while (oldest < q->n && !is_open(q->jobs[oldest].stage) && oldest < q->n_opened) oldest++;
    if (t->n_open != q->n_open || t->n_parked != q->n_parked) return "open or parked jobs";
    if ((q->n_opened > 0 && t->next_seq <= q->jobs[q->n_opened - 1].seq) ||
        t->next_seq > (q->n_opened < q->n ? q->jobs[q->n_opened].seq : o->end_seq + 1))
        return "next seq";
    if ((t->oldest_us || q->n_open) && (oldest == q->n || t->oldest_us != q->jobs[oldest].time_us))
        return "time of the oldest job";
    if (q->log) return NULL;
    uint64_t n_waiting = o->n_counted - t->passed, n_real = q->n - q->n_opened;
    if (n_waiting < n_real || n_waiting > n_real + (q->id - t->counted_seq)) return "waiting jobs";
    return NULL;
}

/* A record without jobs may only complete the tally. */
static bool is_useful(const struct oracle_tally *old, const struct oracle_tally *t) {
    return t->n_open != old->n_open || t->counted_seq > old->counted_seq ||
           (t->oldest_us && !old->oldest_us);
}

uint64_t oracle_jobs_work(struct oracle *o, unsigned log, const replog_record *r) {
    struct oracle_queue *q = queue_of(o, log);
    struct cursor c = {.data = r->value, .size_bytes = r->value_bytes};
    struct oracle_tally t;
    oracle_need_work_level(o, "a WORK record");
    if (!q) sim_fail(o->sim, "[job-record] the WORK at %" PRIu64 " has no consumer", r->seq);
    uint64_t position = cursor_u64(&c);
    t.next_seq = cursor_u64(&c);
    t.oldest_us = cursor_u64(&c);
    t.passed = cursor_u64(&c);
    t.counted_seq = cursor_u64(&c);
    t.n_open = cursor_u32(&c);
    t.n_parked = cursor_u32(&c);
    CHECK(cursor_u8(&c) == strlen(SIM_SHARED_NAME) && cursor_bytes(&c, strlen(SIM_SHARED_NAME)));
    if (c.offset == c.size_bytes && !is_useful(&q->tally, &t))
        sim_fail(o->sim, "[idle-work] the WORK at %" PRIu64 " changes nothing", r->seq);
    while (c.offset < c.size_bytes) change_job(o, q, &c);
    check_position(o, q, position);
    const char *wrong = judge_tally(o, q, &t);
    if (position != (q->n_open || q->n_parked ? q->jobs[q->first_unfinished].seq : t.next_seq))
        wrong = "position";
    if (wrong)
        sim_fail(o->sim, "[job-counts] the WORK at %" PRIu64 " has a wrong figure: %s", r->seq,
                 wrong);
    set_tally(q, t);
    q->changed_seq = r->seq;
    return position;
}

/* ---- Blocks with data */

bool oracle_lease_holds(const struct oracle *o, const struct sim_job *lease) {
    const struct oracle_queue *q = queue_of(o, lease->log);
    const struct oracle_job *job = q ? oracle_find_job(q, lease->seq) : NULL;
    return job && job->stage == STAGE_LEASED && job->token == lease->token;
}

static void finish_job(struct oracle *o, const struct sim_job *lease) {
    oracle_need_work_level(o, "a block with results");
    if (!oracle_lease_holds(o, lease))
        fail_job(o, "[job-results]", lease->seq, "gets results, but its lease %" PRIu64 " is over",
                 lease->token);
    struct oracle_queue *q = queue_of(o, lease->log);
    struct oracle_job *job = oracle_find_job(q, lease->seq);
    end_lease(o, job, END_RESULTS);
    set_job(o, q, job, &(struct oracle_job){.stage = STAGE_ENDED}, (struct slice){0});
    sim_counters(o->sim)->results++;
}

void oracle_jobs_enter(struct oracle *o, unsigned log, const struct oracle_block *b) {
    if (queue_of(o, log)) add_jobs(queue_of(o, log), b, 0);
}

void oracle_jobs_add(struct oracle *o, const struct oracle_block *b, const struct block_header *h) {
    if (!b->is_foreign && o->level >= LEVEL_WORK) o->n_counted += b->data_seq - b->first_seq + 1;
    if (!o->jobs) return;
    const struct sim_job *lease =
        b->append == ORACLE_PROBE ? NULL : &o->appends[b->append].plan.job;
    if ((lease && lease->seq) != ((h->flags & BLOCK_JOB) != 0))
        sim_fail(o->sim, "[job-results] the block at %" PRIu64 " and its request differ in the job",
                 b->first_seq);
    if (h->flags & BLOCK_JOB) finish_job(o, lease);
    if (!b->is_foreign) oracle_jobs_enter(o, 0, b);
}

/* ---- Questions */

struct sim_queue sim_oracle_queue(struct sim *sim, unsigned log) {
    const struct oracle *o = oracle_of(sim);
    const struct oracle_queue *q = queue_of(o, log);
    if (!q) return (struct sim_queue){.log = log, .floor = o->end_seq};
    return (struct sim_queue){.log = log,
                              .floor = o->end_seq,
                              .id = q->id,
                              .changed_seq = q->changed_seq,
                              .n_jobs = q->n,
                              .n_opened = q->n_opened,
                              .first_unfinished = q->first_unfinished,
                              .n_unfinished = q->n - q->n_opened + q->n_open + q->n_parked,
                              .n_parked = q->n_parked,
                              .is_counted = q->tally.counted_seq == q->id};
}

uint64_t sim_oracle_job_seq(struct sim *sim, unsigned log, uint64_t number) {
    return queue_of(oracle_of(sim), log)->jobs[number].seq;
}

bool sim_oracle_has_ready_job(struct sim *sim, unsigned log) {
    const struct oracle *o = oracle_of(sim);
    const struct oracle_queue *q = queue_of(o, log);
    for (const struct oracle_job *job = q->jobs + q->first_unfinished; job < q->jobs + q->n_opened;
         job++)
        if (job->stage == STAGE_PENDING && !job->attempts && !job->due_us && !blocker_of(q, job))
            return true;
    return q->n_opened < q->n && has_room(o, q);
}

bool sim_oracle_is_leased(struct sim *sim, struct sim_job lease) {
    return oracle_lease_holds(oracle_of(sim), &lease);
}

bool sim_oracle_has_failed(struct sim *sim, struct sim_job lease) {
    return oracle_find_lease(oracle_of(sim), lease.seq, lease.token)->end == END_FAILED;
}
