/* sim_oracle_jobs.c: the models of the shared consumers. Checks each committed record that changes
 * them. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "record/levels.h"
#include "sim_oracle_jobs_impl.h"
#include "sim_oracle_txns.h"

enum {
    PARKED_TIMES = REPLOG_MAX_PARKED_JOBS / REPLOG_MAX_OPEN_JOBS,
    OPENED_TIMES = REPLOG_MAX_CONSUMER_JOBS / REPLOG_MAX_OPEN_JOBS,
    HAS_DETAILS = 0x80
};
#define HAS_SKIPPED UINT32_C(0x80000000)

void oracle_fail_job(const struct oracle *o, const char *rule, uint64_t seq, const char *format,
                     ...) {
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
    for (size_t i = 0; i < o->jobs->n_texts; i++) free(o->jobs->texts[i]);
    free(o->jobs->texts);
    free(o->jobs->leases);
    free(o->jobs->changes);
    free(o->jobs->deaths);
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

const char *oracle_text(struct oracle *o, struct slice text) {
    struct oracle_jobs *k = o->jobs;
    if (text.size_bytes == 0) return NULL;
    for (size_t i = 0; i < k->n_texts; i++)
        if (slice_compare(slice_of_text(k->texts[i]), text) == 0) return k->texts[i];
    k->texts = oracle_grow(k->texts, k->n_texts, &k->texts_capacity, sizeof *k->texts);
    k->texts[k->n_texts] = strndup((const char *)text.data, text.size_bytes);
    CHECK(k->texts[k->n_texts]);
    return k->texts[k->n_texts++];
}

const struct oracle_block *oracle_job_block(const struct oracle *o, uint64_t seq) {
    const struct oracle_part *part = oracle_part_at(o, seq);
    return part ? &part->block : oracle_block_at(o, seq, NULL);
}

static void need_named_log(const struct oracle *o, unsigned log, const char *what) {
    if (!log)
        sim_fail(o->sim, "[version] %s follows seq %" PRIu64 " in the default log", what,
                 o->end_seq);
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
    uint8_t bytes[44];
    put_u64(bytes, t.next_seq);
    put_u64(bytes + 8, t.oldest_us);
    put_u64(bytes + 16, t.passed);
    put_u64(bytes + 24, t.counted_seq);
    put_u32(bytes + 32, t.n_open);
    put_u32(bytes + 36, t.n_parked | (t.n_skipped ? HAS_SKIPPED : 0));
    put_u32(bytes + 40, t.n_skipped);
    set_entry(q, &q->tally_content, 0, (struct slice){bytes, t.n_skipped ? 44 : 40});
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
    for (; q->n_opened < q->n && q->jobs[q->n_opened].seq < q->first_seq; q->n_opened++) {
        q->jobs[q->n_opened].stage = STAGE_ENDED; /* their dead letters may return */
        q->first_unfinished += q->first_unfinished == q->n_opened;
    }
}

void oracle_jobs_end(struct oracle *o, unsigned log) {
    if (!queue_of(o, log)) return;
    o->jobs->present[log]->ended_seq = o->end_seq + 1;
    o->jobs->present[log] = NULL;
}

static void place(struct oracle *o, unsigned log, replog_sharing sharing,
                  const struct job_policy *policy, uint64_t position) {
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
                               .first_seq = position,
                               .sharing = sharing,
                               .policy = *policy};
    o->jobs->newest = o->jobs->present[log] = q;
    const struct oracle_block *b;
    for (uint64_t seq = position; (b = oracle_block_at(o, seq, &hint)); seq = b->last_seq + 1)
        if (!log && !b->is_foreign) add_jobs(q, b, position);
    const struct oracle_log *named = oracle_find_log(o, log);
    for (size_t i = 0; named && i < named->n; i++)
        if (!named->parts[i].is_aborted &&
            named->parts[i].block.first_seq < oracle_stable_seq(named))
            add_jobs(q, &named->parts[i].block, 0);
    set_tally(q, (struct oracle_tally){.next_seq = position,
                                       .passed = log ? 0 : o->n_counted - (id - position),
                                       .counted_seq = log ? id : position});
}

static void check_position(const struct oracle *o, const struct oracle_queue *q, uint64_t seq) {
    if (q->first_unfinished < q->n && q->jobs[q->first_unfinished].seq < seq)
        oracle_fail_job(o, "[job-passed]", q->jobs[q->first_unfinished].seq,
                        "is not finished, but its consumer moves to %" PRIu64, seq);
    if (seq > o->end_seq + 1)
        sim_fail(o->sim, "[job-passed] a consumer moves to %" PRIu64 ", beyond the log", seq);
}

/* Without their details, a new leader times jobs according to the new settings. */
static void forget_times(const struct oracle *o, struct oracle_queue *q) {
    for (size_t i = q->first_unfinished; i < q->n_opened; i++) {
        struct oracle_job *job = &q->jobs[i];
        if (job->has_details) continue;
        job->due_us = 0;
        if (!job->token) continue;
        struct oracle_lease *l = oracle_find_lease(o, job->seq, job->token);
        l->lease_ms = (uint32_t)min_u64(l->lease_ms, oracle_lease_ms(q));
    }
}

static void change_settings(struct oracle_queue *q, const struct consumer *c) {
    const struct job_policy *p = &c->policy;
    if (p->changed & SETTING_LEASE) q->sharing.lease_ms = c->lease_ms;
    if (p->changed & SETTING_ATTEMPTS) q->sharing.attempts = c->attempts;
    if (p->changed & SETTING_TIME_LIMIT) q->policy.time_limit_ms = p->time_limit_ms;
    if (p->changed & SETTING_PAUSED) q->policy.is_paused = p->is_paused;
    if (p->changed & SETTING_DEAD_LETTER)
        memcpy(q->policy.dead_letter, p->dead_letter, sizeof p->dead_letter);
    if (p->changed & SETTING_BACKOFF) {
        memcpy(q->policy.backoff_ms, p->backoff_ms, sizeof p->backoff_ms);
        q->policy.n_backoff = p->n_backoff;
    }
    q->policy.changed |= p->changed;
}

bool oracle_jobs_absorb(struct oracle *o, unsigned log, const struct consumer_record *r) {
    const struct consumer *c = &r->consumer;
    struct oracle_queue *q = strcmp(c->name, SIM_SHARED_NAME) == 0 ? queue_of(o, log) : NULL;
    bool is_set = r->change == CONSUMER_SET;
    if (is_set || job_policy_is_set(&c->policy)) need_named_log(o, log, "a policy");
    if (q && (is_set || r->change == CONSUMER_SEEK)) q->managed_seq = o->end_seq + 1;
    if (q && is_set) {
        change_settings(q, c);
        forget_times(o, q);
        q->changed_seq = q->managed_seq;
    }
    return is_set || (q && r->change == CONSUMER_MOVE && !c->is_shared);
}

void oracle_jobs_consumer(struct oracle *o, unsigned log, const struct consumer_record *r,
                          uint64_t position) {
    const struct consumer *c = &r->consumer;
    const struct oracle_queue *q = queue_of(o, log);
    if (strcmp(c->name, SIM_SHARED_NAME) != 0) return;
    if (r->change == CONSUMER_CREATE && c->is_shared)
        place(o, log, (replog_sharing){true, c->is_ordered, c->lease_ms, c->attempts}, &c->policy,
              position);
    if (!q) return;
    if (r->change == CONSUMER_SEEK) {
        place(o, log, q->sharing, &q->policy, position);
        queue_of(o, log)->letters =
            (struct job_letters){q->letters.n_moved, q->letters.next_seq, 0, 0};
    }
    if (r->change == CONSUMER_MOVE) check_position(o, q, position);
    if (r->change == CONSUMER_DELETE) oracle_jobs_end(o, log);
    if (r->change == CONSUMER_GIVE_UP)
        sim_fail(o->sim, "[hold] a shared consumer is given up after seq %" PRIu64, o->end_seq);
}

/* ---- Jobs */

bool oracle_was_asked(const struct oracle *o, const struct oracle_queue *q,
                      const struct oracle_job *job, bool is_skip) {
    for (size_t i = 0; i < o->jobs->n_changes; i++) {
        const struct oracle_change *c = &o->jobs->changes[i];
        if (c->log == q->log && c->is_skip == is_skip &&
            (c->seq ? c->seq == job->seq : job->stage == STAGE_PARKED))
            return true;
    }
    return false;
}

const struct oracle_job *oracle_blocker_of(const struct oracle_queue *q,
                                           const struct oracle_job *job) {
    const struct oracle_job *other = q->jobs + q->first_unfinished;
    for (; job->key != ORACLE_MAX_KEYS && other < job; other++)
        if (other->stage != STAGE_ENDED && other->key == job->key) return other;
    if (!job->returned_seq || job->key == ORACLE_MAX_KEYS) return NULL;
    for (other = job + 1; other < q->jobs + q->n_opened; other++)
        if (other->stage == STAGE_LEASED && other->key == job->key) return other;
    return NULL;
}

/* Delayed and blocked jobs count only for the last limit. */
static bool has_room(const struct oracle *o, const struct oracle_queue *q) {
    return q->n_leased < o->jobs->max_open && q->n_parked < PARKED_TIMES * o->jobs->max_open &&
           q->n_open + q->n_parked < OPENED_TIMES * o->jobs->max_open;
}

static unsigned key_of(struct oracle *o, const struct oracle_queue *q, uint64_t seq) {
    const struct oracle_block *b = oracle_job_block(o, seq);
    struct oracle_record r = {.key_number = ORACLE_MAX_KEYS};
    if (q->sharing.ordered && b->append != ORACLE_PROBE)
        oracle_record(o, b->append, (uint32_t)(seq - b->first_seq), &r);
    return r.key_number;
}

static void return_job(struct oracle *o, struct oracle_queue *q, struct oracle_job *job,
                       const struct oracle_job *next) {
    job->key = key_of(o, q, job->seq);
    job->time_us = next->time_us;
    q->returned_seq = job->returned_seq = o->end_seq + 1;
    q->first_unfinished = min_u64(q->first_unfinished, (size_t)(job - q->jobs));
    sim_counters(o->sim)->returned_jobs++;
}

static void open_job(struct oracle *o, struct oracle_queue *q, struct oracle_job *job,
                     const struct oracle_job *next) {
    if (job != &q->jobs[q->n_opened])
        oracle_fail_job(o, "[job-passed]", job->seq, "is opened before job %" PRIu64,
                        q->jobs[q->n_opened].seq);
    if (!has_room(o, q))
        oracle_fail_job(o, "[job-window]", job->seq,
                        "joins %" PRIu32 " leased, %" PRIu32 " open and %" PRIu32 " parked jobs",
                        q->n_leased, q->n_open, q->n_parked);
    job->key = key_of(o, q, job->seq);
    job->key_hash = next->key_hash;
    job->stage = STAGE_PENDING;
    q->n_opened++;
    q->n_open++;
    if (next->stage != STAGE_LEASED && (next->stage != STAGE_PENDING || !oracle_blocker_of(q, job)))
        oracle_fail_job(o, "[job-order]", job->seq,
                        "is opened without a lease, but nothing precedes it");
}

/* A skipped record waits for its turn, and then ends. */
static void skip_waiting(const struct oracle *o, struct oracle_queue *q,
                         const struct oracle_job *job, const struct oracle_job *next) {
    need_named_log(o, q->log, "the skip of a waiting job");
    if (job->stage == STAGE_WAITING && oracle_was_asked(o, q, job, true)) return;
    if (next->stage != STAGE_ENDED || job != &q->jobs[q->n_opened])
        oracle_fail_job(o, "[job-skip]", job->seq, "changes from stage %d to %d", job->stage,
                        next->stage);
    q->n_opened++;
}

static bool is_open(enum oracle_stage stage) {
    return stage == STAGE_PENDING || stage == STAGE_LEASED;
}

/* `n` is 1 or -1. */
static void count_job(struct oracle_queue *q, const struct oracle_job *job, int n) {
    if (is_open(job->stage)) q->n_open += (uint32_t)n;
    if (job->stage == STAGE_PARKED) q->n_parked += (uint32_t)n;
    if (job->stage == STAGE_SKIPPED) q->n_skipped += (uint32_t)n;
    if (job->stage == STAGE_LEASED) q->n_leased += (uint32_t)n;
    if (job->stage == STAGE_LEASED && job->doubts == LONE_DOUBTS) q->n_lone += (uint32_t)n;
}

/* `entry` is the form of the job in the store. */
static void set_job(struct oracle *o, struct oracle_queue *q, struct oracle_job *job,
                    const struct oracle_job *next, struct slice entry) {
    const struct oracle_job old = *job;
    count_job(q, job, -1);
    count_job(q, next, 1);
    *job = *next;
    job->time_us = old.time_us;
    job->key = old.key;
    job->content = old.content;
    job->returned_seq = old.returned_seq;
    if (next->stage == STAGE_ENDED)
        q->content -= old.pieces[0] + old.pieces[1];
    else
        memcpy(job->pieces, old.pieces, sizeof old.pieces);
    q->changed_seq = job->changed_seq = o->end_seq + 1;
    set_entry(q, &job->content, job->seq, next->stage == STAGE_ENDED ? (struct slice){0} : entry);
    while (q->first_unfinished < q->n && q->jobs[q->first_unfinished].stage == STAGE_ENDED)
        q->first_unfinished++;
}

void oracle_end_job(struct oracle *o, struct oracle_queue *q, struct oracle_job *job,
                    enum oracle_end end) {
    oracle_end_lease(o, job, end);
    set_job(o, q, job, &(struct oracle_job){.seq = job->seq, .stage = STAGE_ENDED},
            (struct slice){0});
}

static const char *decode_text(struct oracle *o, struct cursor *c, size_t size_bytes) {
    const struct slice text = {cursor_bytes(c, size_bytes), size_bytes};
    CHECK(!c->failed);
    return oracle_text(o, text);
}

static struct oracle_job decode_job(struct oracle *o, struct cursor *c) {
    uint8_t stage = cursor_u8(c);
    struct oracle_job job = {.stage = (enum oracle_stage)(stage & ~HAS_DETAILS),
                             .has_details = stage & HAS_DETAILS,
                             .seq = cursor_u64(c)};
    if (job.stage == STAGE_ENDED) return job;
    job.attempts = cursor_u32(c);
    job.key_hash = cursor_u64(c);
    job.time_us = cursor_u64(c);
    job.token = cursor_u64(c);
    if (!job.has_details) return job;
    job.doubts = cursor_u8(c);
    uint8_t flags = cursor_u8(c);
    job.is_excused = flags & 1;
    job.is_overdue = flags & 2;
    job.interruptions = flags >> 2;
    job.lease_ms = cursor_u32(c);
    job.at_us = cursor_u64(c);
    job.worker = decode_text(o, c, cursor_u8(c));
    job.reason = decode_text(o, c, cursor_u32(c));
    return job;
}

/* Decodes one changed job of a WORK record, and applies it. */
static void change_job(struct oracle *o, struct oracle_queue *q, struct cursor *c,
                       const struct job_letters *letters) {
    size_t offset = c->offset;
    struct oracle_job next = decode_job(o, c);
    CHECK(!c->failed && next.stage <= STAGE_SKIPPED);
    if (next.has_details) need_named_log(o, q->log, "a job with details");
    struct oracle_job *job = oracle_find_job(q, next.seq);
    if (!job) oracle_fail_job(o, "[job-record]", next.seq, "is no record of its consumer");
    if (job->stage == STAGE_ENDED) {
        oracle_check_return(o, q, &next, letters);
        return_job(o, q, job, &next);
    } else if (job->stage == STAGE_SKIPPED || next.stage == STAGE_SKIPPED) {
        skip_waiting(o, q, job, &next);
    } else {
        bool is_new = job->stage == STAGE_WAITING;
        if (is_new) open_job(o, q, job, &next);
        if (next.stage != STAGE_ENDED &&
            (next.time_us != job->time_us || next.key_hash != job->key_hash ||
             next.has_details < job->has_details))
            oracle_fail_job(o, "[job-record]", job->seq,
                            "gets a wrong time or key, or loses its details");
        if (!is_new || next.stage != STAGE_PENDING || next.token || next.attempts)
            oracle_check_change(o, q, job, &next);
    }
    set_job(o, q, job, &next, (struct slice){c->data + offset, c->offset - offset});
}

/* ---- WORK records */

/* Returns NULL if the tally is right, otherwise the name of a wrong figure. */
static const char *judge_tally(const struct oracle *o, const struct oracle_queue *q,
                               const struct oracle_tally *t) {
    size_t oldest = q->first_unfinished;
    while (oldest < q->n && !is_open(q->jobs[oldest].stage) && oldest < q->n_opened) oldest++;
    if (t->n_open != q->n_open || t->n_parked != q->n_parked) return "open or parked jobs";
    if (t->n_skipped != q->n_skipped) return "skipped jobs";
    if ((q->n_opened > 0 && t->next_seq <= q->jobs[q->n_opened - 1].seq) ||
        t->next_seq > (q->n_opened < q->n ? q->jobs[q->n_opened].seq : o->end_seq + 1))
        return "next seq";
    if (t->next_seq > max_u64(q->first_seq, sim_oracle_stable_seq(o->sim, q->log)))
        return "next seq, which passes the stable place";
    if ((t->oldest_us || q->n_open) && (oldest == q->n || t->oldest_us != q->jobs[oldest].time_us))
        return "time of the oldest job";
    if (q->log) return NULL;
    uint64_t n_waiting = o->n_counted - t->passed, n_real = q->n - q->n_opened;
    if (n_waiting < n_real || n_waiting > n_real + (q->id - t->counted_seq)) return "waiting jobs";
    return NULL;
}

/* A record without jobs may only complete the tally. */
static bool is_useful(const struct oracle_tally *old, const struct oracle_tally *t) {
    return t->n_open != old->n_open || t->n_parked != old->n_parked ||
           t->counted_seq > old->counted_seq || (t->oldest_us && !old->oldest_us);
}

uint64_t oracle_jobs_work(struct oracle *o, unsigned log, const replog_record *r) {
    struct oracle_queue *q = queue_of(o, log);
    struct cursor c = {.data = r->value, .size_bytes = r->value_bytes};
    struct oracle_tally t;
    if (!q) sim_fail(o->sim, "[job-record] the WORK at %" PRIu64 " has no consumer", r->seq);
    uint64_t position = cursor_u64(&c);
    struct job_letters letters = {0};
    const struct cursor pieces =
        position >> 63 ? oracle_decode_letters(&c, &letters) : (struct cursor){0};
    position &= INT64_MAX;
    t.next_seq = cursor_u64(&c);
    t.oldest_us = cursor_u64(&c);
    t.passed = cursor_u64(&c);
    t.counted_seq = cursor_u64(&c);
    t.n_open = cursor_u32(&c);
    t.n_parked = cursor_u32(&c);
    t.n_skipped = t.n_parked & HAS_SKIPPED ? cursor_u32(&c) : 0;
    t.n_parked &= ~HAS_SKIPPED;
    CHECK(cursor_u8(&c) == strlen(SIM_SHARED_NAME) && cursor_bytes(&c, strlen(SIM_SHARED_NAME)));
    uint64_t aborted_seq = sim_oracle_aborted_block(o->sim, log, q->tally.next_seq).first_seq;
    bool passes_aborted = aborted_seq && t.next_seq > q->tally.next_seq;
    if (c.offset == c.size_bytes && !passes_aborted && !is_useful(&q->tally, &t) &&
        !pieces.size_bytes && memcmp(&letters, &q->letters, sizeof letters) == 0)
        sim_fail(o->sim, "[idle-work] the WORK at %" PRIu64 " changes nothing", r->seq);
    while (c.offset < c.size_bytes) change_job(o, q, &c, &letters);
    oracle_take_letters(o, q, &letters, pieces);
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
    return job && job->token == lease->token;
}

static void finish_job(struct oracle *o, const struct sim_job *lease) {
    if (!oracle_lease_holds(o, lease))
        oracle_fail_job(o, "[job-results]", lease->seq,
                        "gets results, but its lease %" PRIu64 " is over", lease->token);
    struct oracle_queue *q = queue_of(o, lease->log);
    oracle_end_job(o, q, oracle_find_job(q, lease->seq), END_RESULTS);
    sim_counters(o->sim)->results++;
}

void oracle_jobs_enter(struct oracle *o, unsigned log, const struct oracle_block *b) {
    if (queue_of(o, log)) add_jobs(queue_of(o, log), b, 0);
}

void oracle_jobs_add(struct oracle *o, const struct oracle_block *b, const struct block_header *h) {
    if (!b->is_foreign) o->n_counted += b->data_seq - b->first_seq + 1;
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
                              .stable_seq = sim_oracle_stable_seq(sim, log),
                              .n_jobs = q->n,
                              .n_opened = q->n_opened,
                              .first_unfinished = q->first_unfinished,
                              .n_unfinished = q->n - q->n_opened + q->n_open + q->n_parked,
                              .n_parked = q->n_parked,
                              .n_skipped = q->n_skipped,
                              .is_paused = q->policy.is_paused,
                              .dead_letter =
                                  oracle_log_number(o, slice_of_text(q->policy.dead_letter)),
                              .is_counted = q->tally.counted_seq == q->id};
}

uint64_t sim_oracle_job_seq(struct sim *sim, unsigned log, uint64_t number) {
    return queue_of(oracle_of(sim), log)->jobs[number].seq;
}

bool sim_oracle_has_ready_job(struct sim *sim, unsigned log) {
    const struct oracle *o = oracle_of(sim);
    const struct oracle_queue *q = queue_of(o, log);
    if (q->policy.is_paused || q->n_leased >= o->jobs->max_open) return false;
    for (const struct oracle_job *job = q->jobs + q->first_unfinished; job < q->jobs + q->n_opened;
         job++)
        if (job->stage == STAGE_PENDING && !job->due_us && !job->at_us &&
            (job->has_details || !job->timed_seq) && !oracle_blocker_of(q, job))
            return true;
    return q->n_opened < q->n && has_room(o, q);
}

uint64_t sim_oracle_far_job(struct sim *sim, unsigned log) {
    const struct oracle *o = oracle_of(sim);
    const struct oracle_queue *q = queue_of(o, log);
    for (size_t i = q->first_unfinished; i < q->n_opened; i++) {
        const struct oracle_job *job = &q->jobs[i];
        if (job->due_us && job->due_us >= oracle_block_at(o, job->timed_seq, NULL)->time_us +
                                              UINT64_C(1000) * SIM_FAR_DELAY_MS)
            return job->seq;
    }
    return 0;
}

bool sim_oracle_is_leased(struct sim *sim, struct sim_job lease) {
    const struct oracle *o = oracle_of(sim);
    return oracle_lease_holds(o, &lease) && !oracle_find_lease(o, lease.seq, lease.token)->end;
}

bool sim_oracle_has_passed(struct sim *sim, struct sim_job lease) {
    const struct oracle_lease *l = oracle_find_lease(oracle_of(sim), lease.seq, lease.token);
    return (l->end == END_PASSED || l->end == END_REVOKED) && !l->overdue_seq;
}
