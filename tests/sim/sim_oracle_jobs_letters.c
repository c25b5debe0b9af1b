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
