/* sim_oracle_jobs_letters.c: checks the blocks that move parked jobs to dead-letter logs. Each copy
 * becomes an append of the oracle, so readers and workers of that log are checked as usual. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "sim_oracle_jobs_impl.h"

#define PREFIX "replog-dead-"

bool oracle_is_letter(const struct block_header *h, const uint8_t *bytes) {
    return (h->flags & BLOCK_JOB) && block_job_of(bytes, h->length, h->flags).token == 0;
}

static void add_origin(struct oracle_letter *l, const struct oracle_queue *q,
                       const struct oracle_job *job) {
    char seq[24], id[48], attempts[24];
    (void)snprintf(seq, sizeof seq, "%" PRIu64, job->seq);
    (void)snprintf(id, sizeof id, "%" PRIu64 "-%" PRIu64, l->seq, l->time_us);
    (void)snprintf(attempts, sizeof attempts, "%" PRIu32, job->attempts);
    const char *const texts[][2] = {{PREFIX "log", sim_log_name(q->log)},
                                    {PREFIX "consumer", SIM_SHARED_NAME},
                                    {PREFIX "seq", seq},
                                    {PREFIX "id", id},
                                    {PREFIX "attempts", attempts},
                                    {PREFIX "reason", job->reason ? job->reason : ""}};
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        const struct record_header h = {slice_of_text(texts[i][0]), slice_of_text(texts[i][1]),
                                        false};
        CHECK(!extras_add_header(&l->headers, i, &h, NULL));
    }
}

/* The copy of a dead letter has its last origin, and its first id. */
static struct oracle_letter *expect_letter(struct oracle *o, const struct oracle_queue *q,
                                           const struct oracle_job *job) {
    const struct oracle_block *b = oracle_job_block(o, job->seq);
    const struct oracle_letter *earlier = o->appends[b->append].letter;
    struct oracle_letter *l = calloc(1, sizeof *l);
    CHECK(l);
    l->append = earlier ? earlier->append : b->append;
    l->index = earlier ? earlier->index : (uint32_t)(job->seq - b->first_seq);
    l->seq = earlier ? earlier->seq : job->seq;
    l->time_us = earlier ? earlier->time_us : job->time_us;
    const struct extras e = sim_oracle_extras(o->sim, l->append, l->index);
    if (e.headers.size_bytes) buffer_append(&l->headers, e.headers.data, e.headers.size_bytes);
    add_origin(l, q, job);
    l->extras = (struct extras){.flags = (e.flags | EXTRA_HEADERS) & ~(unsigned)EXTRA_TTL,
                                .time_ms = e.time_ms,
                                .headers = {l->headers.data, l->headers.size_bytes}};
    return l;
}

void oracle_add_letter(struct oracle *o, const struct block_header *h, const uint8_t *bytes) {
    const struct block_job origin = block_job_of(bytes, h->length, h->flags);
    struct oracle_queue *q = o->jobs->present[oracle_log_number(o, origin.log)];
    struct oracle_job *job = q ? oracle_find_job(q, origin.seq) : NULL;
    if (!job || job->stage != STAGE_PARKED || !q->policy.dead_letter[0])
        oracle_fail_job(o, "[dead-letter]", origin.seq,
                        "moves, but it is not parked, or has no dead-letter log");
    const struct sim_append plan = {.log =
                                        oracle_log_number(o, slice_of_text(q->policy.dead_letter)),
                                    .single = true,
                                    .n_records = 1};
    uint32_t append = sim_oracle_part(o->sim, &plan);
    o->appends[append].letter = expect_letter(o, q, job);
    struct oracle_jobs *k = o->jobs;
    k->deaths = oracle_grow(k->deaths, k->n_deaths, &k->deaths_capacity, sizeof *k->deaths);
    k->deaths[k->n_deaths++] = (struct oracle_death){
        job->seq, h->first_seq, q->log, o->appends[append].letter, plan.log, false};
    q->n_uncounted++;
    oracle_end_job(o, q, job, END_REVOKED);
    oracle_add_records(o, h, bytes, append);
    sim_counters(o->sim)->dead_letters++;
}

void oracle_letters_free(struct oracle *o) {
    for (uint32_t i = 0; i < o->n_appends; i++) {
        if (o->appends[i].letter) buffer_free(&o->appends[i].letter->headers);
        free(o->appends[i].letter);
    }
}

/* ---- Their return */

void sim_oracle_retry_asked(struct sim *sim, unsigned log, enum sim_retry kind) {
    oracle_of(sim)->jobs->asked[log] |= kind;
}

struct cursor oracle_decode_letters(struct cursor *c, struct job_letters *next) {
    *next = job_letters_decode(c);
    struct cursor pieces = {.size_bytes = cursor_u32(c)};
    pieces.data = cursor_bytes(c, pieces.size_bytes);
    return pieces;
}

static bool is_marked_now(const struct oracle_queue *q, const struct oracle_death *d,
                          const struct job_letters *next) {
    return !d->is_marked && d->log == q->log && d->letter_seq < next->next_seq &&
           strcmp(sim_log_name(d->dead_log), q->policy.dead_letter) == 0;
}

void oracle_check_return(const struct oracle *o, const struct oracle_queue *q,
                         const struct oracle_job *state, const struct job_letters *next) {
    const struct oracle_jobs *k = o->jobs;
    bool is_fresh = state->stage == STAGE_PENDING && !state->attempts && !state->token;
    for (size_t i = 0; is_fresh && i < k->n_deaths; i++) {
        const struct oracle_death *d = &k->deaths[i];
        if (d->job_seq == state->seq && d->letter->time_us == state->time_us &&
            k->asked[q->log] &
                (is_marked_now(q, d, next) ? RETRY_LETTERS | RETRY_AGAIN : RETRY_AGAIN))
            return;
    }
    oracle_fail_job(o, "[job-returns]", state->seq,
                    "changes after its end, but has no letter that is to be retried");
}

/* The leader may have read a letter's log after a trim, or after DeleteRecords. */
static void check_none_is_left(const struct oracle *o, const struct oracle_queue *q,
                               const struct job_letters *next) {
    const struct oracle_log *dead =
        oracle_find_log(o, oracle_log_number(o, slice_of_text(q->policy.dead_letter)));
    for (size_t i = 0; dead && i < o->jobs->n_deaths; i++) {
        const struct oracle_death *d = &o->jobs->deaths[i];
        if (is_marked_now(q, d, next) && d->letter_seq > max_u64(dead->lost_seq, q->id) &&
            d->letter_seq > dead->hidden_seq &&
            oracle_find_job(q, d->job_seq)->stage == STAGE_ENDED &&
            oracle_find_job(q, d->job_seq)->returned_seq < d->letter_seq)
            oracle_fail_job(o, "[dead-letter]", d->job_seq, "counts as retried, but stays ended");
    }
}

void oracle_take_letters(const struct oracle *o, struct oracle_queue *q,
                         const struct job_letters *next, struct cursor pieces) {
    for (struct letter_piece p; letter_piece_next(&pieces, &p);) {
        uint8_t rest[10] = {255, [9] = p.index};
        uint64_t *hash = &oracle_find_job(q, p.seq)->pieces[p.index];
        put_u64(rest + 1, __builtin_bswap64(p.seq));
        q->content -= *hash;
        *hash = oracle_entry_hash('j', q->id, (struct slice){rest, sizeof rest}, 0, p.bytes);
        q->content += *hash;
    }
    if (next->next_seq > q->letters.next_seq) check_none_is_left(o, q, next);
    for (size_t i = 0; next->next_seq > q->letters.next_seq && i < o->jobs->n_deaths; i++)
        o->jobs->deaths[i].is_marked |= is_marked_now(q, &o->jobs->deaths[i], next);
    if ((next->next_seq && next->next_seq < q->letters.next_seq) ||
        (q->letters.n_moved && next->n_moved < q->letters.n_moved + q->n_uncounted))
        sim_fail(o->sim, "[dead-letter] the WORK after seq %" PRIu64 " forgets letters",
                 o->end_seq);
    q->letters = *next;
    q->n_uncounted = 0;
}

bool oracle_has_letter(const struct oracle *o, uint64_t seq, const struct sim_details *got) {
    for (size_t i = 0; i < o->jobs->n_deaths; i++) {
        const struct oracle_death *d = &o->jobs->deaths[i];
        if (d->job_seq == seq && sim_extras_hash(d->letter->extras) == got->extras_hash)
            return !got->has_offset;
    }
    return false;
}
