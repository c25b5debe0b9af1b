/* Copies the records of parked jobs to a dead-letter log, with headers that describe their
 * origin. */
#include "core/requests/dead_letters.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"
#include "base/logger.h"
#include "core/log/catalog.h"
#include "core/log/local_log.h"

#define PREFIX "replog-dead-"

struct letter_headers {
    struct buffer bytes;
    size_t n;
    bool is_full;
};

static void add(struct letter_headers *h, const struct record_header *header) {
    h->is_full |= extras_add_header(&h->bytes, h->n++, header, NULL) != REPLOG_OK;
}

static void add_text(struct letter_headers *h, const char *name, struct slice value) {
    add(h, &(struct record_header){.name = slice_of_text(name), .value = value});
}

static void add_number(struct letter_headers *h, const char *name, uint64_t number) {
    char text[24];
    (void)snprintf(text, sizeof text, "%" PRIu64, number);
    add_text(h, name, slice_of_text(text));
}

/* Returns the headers of a dead letter. They replace the headers of an earlier move, so that a job
 * that is sent back and fails again does not grow. Its first id stays, as its idempotency key. */
static struct letter_headers headers_of(const struct job_queue *q, const struct job *job) {
    const struct job_record *r = job->record;
    struct letter_headers h = {0};
    struct record_header old;
    char id[48];
    (void)snprintf(id, sizeof id, "%" PRIu64 "-%" PRIu64, job->state.seq, r->time_us);
    struct slice first_id = slice_of_text(id);
    for (struct slice rest = r->extras.headers; extras_next_header(&rest, &old);) {
        if (slice_compare(old.name, slice_of_text(PREFIX "id")) == 0) first_id = old.value;
        if (old.name.size_bytes < strlen(PREFIX) ||
            memcmp(old.name.data, PREFIX, strlen(PREFIX)) != 0)
            add(&h, &old);
    }
    add_text(&h, PREFIX "log", slice_of_text(q->log_name));
    add_text(&h, PREFIX "consumer", slice_of_text(q->name));
    add_number(&h, PREFIX "seq", job->state.seq);
    add_text(&h, PREFIX "id", first_id);
    add_number(&h, PREFIX "attempts", job->state.attempts);
    add_text(&h, PREFIX "reason", slice_of_text(job->reason ? job->reason : ""));
    CHECK_MEMORY(!h.bytes.failed);
    return h;
}

/* The copy has no TTL: it stays until somebody has looked at it. */
static void append(struct core *c, struct job_queue *q, struct named_log *log,
                   const struct job_record *job, struct slice headers, struct core_effects *fx) {
    const replog_record *r = &job->record;
    const struct extras extras = {.flags =
                                      (job->extras.flags & ~(unsigned)EXTRA_TTL) | EXTRA_HEADERS,
                                  .time_ms = job->extras.time_ms,
                                  .headers = headers};
    struct block_builder b;
    uint32_t n_records;
    uint16_t flags;
    block_begin(&b);
    replog_status status = block_add_with(&b, r->op, (struct slice){r->key, r->key_bytes},
                                          (struct slice){r->value, r->value_bytes}, &extras, NULL);
    CHECK_MEMORY(status == REPLOG_OK);
    block_set_job(
        &b, &(struct block_job){r->seq, 0, slice_of_text(q->name), slice_of_text(q->log_name)});
    block_set_log(&b, slice_of_text(log->state.name));
    struct blob *block = block_finish(&b, &n_records, &flags);
    CHECK_MEMORY(block);
    q->moved_seq = local_log_append(c, block, n_records, flags, 0, 0, 0, fx);
    CHECK_MEMORY(q->moved_seq);
    catalog_propose_data(log, q->moved_seq, 1);
    blob_unref(block);
}

void dead_letters_move(struct core *c, struct job_queue *q, struct core_effects *fx) {
    struct job_window *w = &q->window;
    if (!job_window_count(w, SET_READY + LANE_DEAD)) return;
    struct named_log *log = job_queues_dead_letter_log(c, q);
    job_queues_write(c, q, fx); /* now: a WORK record after the move would revive the job */
    for (struct job *job; (job = job_table_first(&w->table, SET_READY + LANE_DEAD));) {
        struct letter_headers h = headers_of(q, job);
        struct job_record *record = job_window_take_record(w, job);
        job->is_unmovable = h.is_full;
        if (log && !h.is_full) {
            append(c, q, log, record, (struct slice){h.bytes.data, h.bytes.size_bytes}, fx);
            job_window_end(w, job, true);
        } else {
            job_window_place(w, job);
        }
        if (h.is_full)
            log_problem(c->options.log, LOG_WARN, "dead_letter_too_large",
                        log_text("log", q->log_name), log_text("consumer", q->name),
                        log_u64("seq", job->state.seq));
        free(record);
        buffer_free(&h.bytes);
    }
}
