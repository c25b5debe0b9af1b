/* Copies the records of parked jobs to a dead-letter log, with headers that describe their
 * origin. Lets such letters return as jobs (record/job_letters.h). */
#include "core/requests/dead_letters.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/array.h"
#include "base/check.h"
#include "base/error.h"
#include "base/logger.h"
#include "core/log/catalog.h"
#include "core/log/local_log.h"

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
        if (slice_compare(old.name, slice_of_text(LETTER_PREFIX "id")) == 0) first_id = old.value;
        if (old.name.size_bytes < strlen(LETTER_PREFIX) ||
            memcmp(old.name.data, LETTER_PREFIX, strlen(LETTER_PREFIX)) != 0)
            add(&h, &old);
    }
    add_text(&h, LETTER_PREFIX "log", slice_of_text(q->log_name));
    add_text(&h, LETTER_PREFIX "consumer", slice_of_text(q->name));
    add_number(&h, LETTER_PREFIX "seq", job->state.seq);
    add_text(&h, LETTER_PREFIX "id", first_id);
    add_number(&h, LETTER_PREFIX "attempts", job->state.attempts);
    add_text(&h, LETTER_PREFIX "reason", slice_of_text(job->reason ? job->reason : ""));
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
    q->moved_seq = local_log_append(
        c, &(struct core_append){.block = block, .n_records = n_records, .flags = flags}, log, fx);
    CHECK_MEMORY(q->moved_seq);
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
            w->consumer.letters.n_moved++;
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

/* ---- Their return */

static void write_letter(struct core *c, struct job_queue *q, const struct letter *l,
                         struct core_effects *fx) {
    struct buffer bytes = {0};
    struct letter_piece piece = {.seq = l->record.seq};
    letter_encode(l, &bytes);
    CHECK_MEMORY(!bytes.failed);
    for (size_t at = 0; at <= bytes.size_bytes; at += LETTER_PIECE_BYTES, piece.index++) {
        piece.bytes =
            (struct slice){bytes.data + at, min_u64(bytes.size_bytes - at, LETTER_PIECE_BYTES)};
        job_queues_limit_changes(c, q, fx);
        letter_piece_encode(&piece, &q->window.pieces);
    }
    buffer_free(&bytes);
}

/* Returns true if a record is a letter of this queue, whose job will not run otherwise. */
static bool may_return(struct job_queue *q, const struct job_record *record, struct letter *l) {
    *l = (struct letter){record->record, record->extras, record->time_us};
    return record->is_letter && letter_find_job(l, q->log_name, q->name) &&
           l->record.seq > q->log->state.id && job_window_has_passed(&q->window, l->record.seq);
}

static bool has_seq(const struct job_state *states, size_t n, uint64_t seq) {
    while (n > 0 && states[n - 1].seq != seq) n--;
    return n > 0;
}

/* The jobs and letters.next_seq change in one WORK record, so a repeated request has no effect. */
replog_status dead_letters_return(struct core *c, struct job_queue *q, struct work_request *r,
                                  struct core_effects *fx, replog_error *err) {
    struct job_window *w = &q->window;
    uint64_t *mark = &w->consumer.letters.next_seq;
    size_t n = 0;
    const struct job_record *record = r->letters;
    struct job_state *states = NULL;
    for (size_t capacity = 0; record; record = record->next) {
        struct letter l;
        if ((r->is_again || record->record.seq >= *mark) && may_return(q, record, &l) &&
            !has_seq(states, n, l.record.seq)) {
            if (!job_window_has_room(w, n + 1)) break;
            CHECK_MEMORY(ARRAY_GROW(states, n, capacity));
            states[n++] = job_window_state_of(w, &l.record, l.time_us, JOB_PENDING);
            write_letter(c, q, &l, fx);
        }
    }
    if (r->letters && r->mark_seq)
        *mark = max_u64(*mark, record ? record->record.seq : r->mark_seq);
    if (n > 1) qsort(states, n, sizeof *states, array_compare_u64);
    job_window_return(w, states, n);
    free(states);
    job_queues_write(c, q, fx);
    q->returned_seq = q->record_seq;
    r->n_changed = n;
    r->left_seq = record ? record->record.seq : 0;
    if (!record || n > 0) return REPLOG_OK;
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "consumer %.60s has reached a limit with %zu open and parked jobs: let its "
                     "workers finish some, then retry the dead letters from seq %" PRIu64 " on",
                     q->name, job_window_count(w, SET_OPEN) + job_window_count(w, SET_PARKED),
                     r->left_seq);
}
