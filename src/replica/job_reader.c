#include "replica/job_reader.h"

#include <inttypes.h>

#include "base/error.h"
#include "replica/read_source.h"
#include "state/entries/job_store.h"

enum {
    RECORD_BYTES = 1 << 20,  /* a fetch ends after it has copied this amount, */
    PASSED_BYTES = 16 << 20, /* or passed blocks of this size */
    COLD_MS = 10,            /* a fetch that waits for the archive returns after this time */
    NEAR_SEQS = 64           /* reading on is cheaper than a search up to this distance */
};

static replog_status checked(struct replica *r, replog_status status, const replog_error *err) {
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(r, err);
    return status;
}

/* ---- Records */

struct walk {
    struct job_fetch *fetch;
    struct read_source source;
    struct job_record **end;
    size_t record_bytes, passed_bytes;
    unsigned n_found; /* of fetch->seqs */
    bool is_pending;  /* the next block is on its way from the archive */
};

static bool has_room(const struct walk *w) {
    return w->record_bytes < RECORD_BYTES && w->passed_bytes < PASSED_BYTES && !w->is_pending;
}

static replog_status add_record(struct walk *w, const replog_record *r, struct extras extras,
                                uint64_t offset, uint64_t time_us) {
    size_t data_bytes = r->key_bytes + r->value_bytes;
    struct job_record *made = malloc(sizeof *made + data_bytes + extras.headers.size_bytes);
    if (!made) return error_no_memory(&w->fetch->error, "a job");
    *made =
        (struct job_record){.record = *r, .extras = extras, .offset = offset, .time_us = time_us};
    if (extras.headers.data)
        made->extras.headers.data =
            memcpy(made->bytes + data_bytes, extras.headers.data, extras.headers.size_bytes);
    memcpy(made->bytes, r->key, r->key_bytes);
    made->record.key = made->bytes;
    if (r->value) {
        memcpy(made->bytes + r->key_bytes, r->value, r->value_bytes);
        made->record.value = made->bytes + r->key_bytes;
    }
    w->record_bytes += job_record_bytes(made);
    *w->end = made;
    w->end = &made->next;
    return REPLOG_OK;
}

static replog_status copy(struct walk *w, const replog_record *r, const struct source_block *b) {
    const struct block_header *h = &b->header;
    struct job_record **made = w->end;
    replog_status status =
        add_record(w, r, block_extras_of(r), b->offset + (r->seq - h->first_seq), h->timestamp_us);
    if (*made && (h->flags & BLOCK_JOB))
        (*made)->is_letter = block_job_of(b->bytes, h->length, h->flags).token == 0;
    return status;
}

/* Copies the letters of the next listed jobs, up to a job that has not returned. */
static replog_status read_returned(struct walk *w) {
    struct job_fetch *f = w->fetch;
    replog_status status = REPLOG_OK;
    while (!status && w->n_found < f->n_seqs && f->seqs[w->n_found] <= f->returned_seq &&
           w->record_bytes < RECORD_BYTES) {
        struct buffer bytes = {0};
        struct store *store;
        struct letter l;
        status = replica_find_store(w->source.replica, &store, &f->error);
        if (!status)
            status = job_store_get_letter(store, f->consumer_id, f->seqs[w->n_found], &bytes, &l,
                                          &f->error);
        if (!status) status = add_record(w, &l.record, l.extras, UINT64_MAX, l.time_us);
        w->n_found += !status;
        buffer_free(&bytes);
    }
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : checked(w->source.replica, status, &f->error);
}

/* Reads the next block. Its `bytes` are NULL unless it has PUT or DELETE records of the log.
 * An aborted block is a gap, and an undecided one ends the source, so neither becomes a job. */
static replog_status next_block(struct walk *w, uint64_t seq, struct source_block *b) {
    struct job_fetch *f = w->fetch;
    replog_status status = read_source_next(&w->source, seq, f->upto_seq, b, &f->error);
    if (status == REPLOG_OUT_OF_RANGE)
        return error_set(&f->error, status, "seq %" PRIu64 " was dropped", seq);
    if (b->bytes && !block_data_seq(&b->header)) b->bytes = NULL;
    w->is_pending = b->is_pending;
    w->passed_bytes += BLOCK_HEADER_BYTES + b->header.length;
    return status == REPLOG_ABORTED ? REPLOG_OK : status; /* that status means "call again" */
}

static replog_status read_listed(struct walk *w) {
    struct job_fetch *f = w->fetch;
    replog_status status = read_returned(w);
    for (uint64_t seq = 0; w->n_found < f->n_seqs && has_room(w) && status == REPLOG_OK;) {
        struct source_block b;
        struct block_walk at = {0};
        replog_record r;
        if (seq == 0 || f->seqs[w->n_found] > seq + NEAR_SEQS) {
            read_source_close(&w->source);
            seq = f->seqs[w->n_found];
        }
        status = next_block(w, seq, &b);
        while (status == REPLOG_OK && b.bytes && block_next(b.bytes, &b.header, &at, &r)) {
            if (w->n_found == f->n_seqs || r.seq != f->seqs[w->n_found]) continue;
            if (r.seq <= f->returned_seq && w->record_bytes >= RECORD_BYTES) break;
            status = copy(w, &r, &b);
            w->n_found++;
            if (status == REPLOG_OK) status = read_returned(w);
        }
        if (b.last_seq >= seq) seq = b.last_seq + 1;
        if (status == REPLOG_OK && w->n_found < f->n_seqs && w->record_bytes < RECORD_BYTES &&
            (b.is_end || f->seqs[w->n_found] < seq))
            status = error_set(&f->error, REPLOG_UNAVAILABLE,
                               "seq %" PRIu64 " is not readable here", f->seqs[w->n_found]);
    }
    read_source_close(&w->source);
    return status;
}

/* Takes the records of a block from next_seq on. Returns OK also if it stops at a limit. */
static replog_status take_new(struct walk *w, const struct source_block *b) {
    struct job_fetch *f = w->fetch;
    struct block_walk at = {0};
    replog_record r;
    while (b->bytes && block_next(b->bytes, &b->header, &at, &r) && r.op != REPLOG_OP_COMMIT) {
        if (r.seq < f->next_seq) continue;
        if (f->omits_deleted && r.seq < read_source_shown_seq(&w->source, b)) continue;
        f->next_seq = r.seq;
        if (f->kind == FETCH_FIND && r.seq > f->from_seq) return REPLOG_OK;
        if (f->n_new == f->max_new || w->record_bytes >= RECORD_BYTES) return REPLOG_OK;
        replog_status status = f->kind == FETCH_RECORDS ? copy(w, &r, b) : REPLOG_OK;
        if (status != REPLOG_OK) return status;
        f->n_new++;
    }
    if (b->last_seq >= f->next_seq) f->next_seq = b->last_seq + 1;
    return REPLOG_OK;
}

/* Counts a whole piece in the archive without reading it. Returns false if there is none. */
static bool count_piece(struct walk *w) {
    struct job_fetch *f = w->fetch;
    struct store *store = replica_store(w->source.replica);
    struct archived_piece p;
    if (f->kind != FETCH_COUNT || !store || w->source.cold || w->source.stored.scan ||
        w->source.wal || !log_state_is_archived(&w->source.log, f->next_seq) ||
        archived_find(store, f->log_id, f->next_seq, &p, NULL) != REPLOG_OK)
        return false;
    /* An earlier piece may be retired or missing, and this one may have been trimmed in part. */
    if (read_source_begin(&w->source, f->log_id, NULL) != REPLOG_OK ||
        read_source_lacks(&w->source, f->next_seq) || p.piece.first_seq < f->next_seq ||
        p.before.data_seq >= f->next_seq || p.piece.last_seq > f->upto_seq)
        return false;
    f->n_new += p.piece.part.records;
    f->next_seq = p.piece.last_seq + 1;
    w->passed_bytes += PASSED_BYTES / 1024;
    return true;
}

static replog_status read_new(struct walk *w) {
    struct job_fetch *f = w->fetch;
    struct source_block b = {0};
    replog_status status = REPLOG_OK;
    if (!f->log_id) f->next_seq = log_bounds_skip(w->source.bounds, f->next_seq);
    while (status == REPLOG_OK && !b.is_end && f->next_seq <= f->upto_seq &&
           f->n_new < f->max_new && has_room(w) &&
           (f->kind != FETCH_FIND || f->next_seq == f->from_seq)) {
        if (count_piece(w)) continue;
        status = next_block(w, f->next_seq, &b);
        f->has_aborted |= b.is_aborted;
        if (b.bytes && b.header.first_seq > f->upto_seq)
            b = (struct source_block){.last_seq = f->upto_seq};
        if (status == REPLOG_OK) status = take_new(w, &b);
    }
    /* A gap of the log may end after the range. */
    if (f->next_seq > f->upto_seq + 1 && f->upto_seq >= f->from_seq) f->next_seq = f->upto_seq + 1;
    return status;
}

/* Returns the last seq that is read from the archive together with `seq`, or else that one. */
static uint64_t end_of_piece(struct replica *r, const struct job_fetch *f, uint64_t seq) {
    struct store *store = replica_store(r);
    struct archived_piece p;
    bool is_found = store && archived_find(store, f->log_id, seq, &p, NULL) == REPLOG_OK;
    return is_found && p.piece.first_seq <= seq ? p.piece.last_seq : seq;
}

/* Sets *is_pending if it has ended early, because a block is on its way from the archive. */
static replog_status read_records(struct replica *r, struct job_fetch *f, bool *is_pending) {
    struct walk w = {.fetch = f, .source.replica = r, .end = &f->records};
    memcpy(w.source.log.name, f->log, sizeof f->log);
    f->next_seq = f->from_seq;
    replog_status status = read_source_begin(&w.source, f->log_id, &f->error);
    if (status == REPLOG_OK) {
        status = read_listed(&w);
        if (status != REPLOG_OK && w.n_found < f->n_seqs)
            f->unreadable_seq = end_of_piece(r, f, f->seqs[w.n_found]);
        else if (!w.is_pending)
            f->unreadable_seq = 0;
        /* Old jobs that are large, or in a failing archive, must not hold back new ones. */
        *is_pending = w.is_pending;
        w.is_pending = false;
        w.record_bytes = w.passed_bytes = 0;
        replog_status of_new = f->max_new > 0 ? read_new(&w) : REPLOG_OK;
        if (of_new != REPLOG_OK) status = of_new;
    }
    read_source_close(&w.source);
    *is_pending |= w.is_pending;
    return status;
}

/* ---- Fetches of the core */

static replog_status read_state(struct replica *r, struct job_fetch *f) {
    struct store *store;
    replog_status status = replica_find_store(r, &store, &f->error);
    if (status == REPLOG_OK)
        status = job_store_get_tally(store, f->consumer_id, &f->tally, &f->error);
    if (status == REPLOG_OK)
        status =
            job_store_get_jobs(store, f->consumer_id, f->from_seq, SIZE_MAX, &f->jobs, &f->error);
    return checked(r, status, &f->error);
}

static void post(struct task *task) {
    const struct job_task *t = (struct job_task *)(void *)task;
    inbox_post(t->reader->inbox, &(struct core_event){.type = CORE_EV_FETCHED, .fetched = t->slot});
}

static void run(struct task *task) {
    struct job_task *t = (struct job_task *)(void *)task;
    struct replica *r = t->reader->replica;
    struct job_fetch *f = t->fetch;
    bool is_pending = false;
    f->error.status = f->kind == FETCH_STATE ? read_state(r, f) : read_records(r, f, &is_pending);
    task->run = post;
    if (is_pending && !f->records)
        read_workers_push_later(replica_read_workers(r, READ_BULK), task, COLD_MS);
    else
        post(task);
}

void job_reader_start(struct job_reader *j, const struct core_effect *fx) {
    struct job_task *t = &j->tasks[fx->fetch.slot];
    *t = (struct job_task){
        .task.run = run, .reader = j, .fetch = fx->fetch.job, .slot = fx->fetch.slot};
    read_workers_push(replica_read_workers(j->replica, READ_BULK), &t->task);
}

/* ---- Lists and figures */

bool replica_read_jobs(struct replica *r, struct job_fetch *f) {
    bool is_pending = false;
    f->error.status = read_records(r, f, &is_pending);
    return f->error.status || f->records || !is_pending;
}

/* Counts a part of what the leader has not counted yet, so that a short log has exact figures from
 * the beginning. */
static replog_status count_waiting(struct replica *r, struct store *store, uint64_t id,
                                   const struct job_tally *tally, uint64_t *n, replog_error *err) {
    struct job_fetch f = {.kind = FETCH_COUNT,
                          .from_seq = tally->counted_seq,
                          .upto_seq = id - 1,
                          .max_new = SIZE_MAX};
    replog_status status = checked(r, job_store_get_count(store, n, err), err);
    *n -= tally->passed;
    if (status == REPLOG_OK && f.from_seq < id && read_records(r, &f, &(bool){0}) == REPLOG_OK)
        *n -= f.next_seq - f.from_seq - f.n_new;
    return status;
}

replog_status replica_count_jobs(struct replica *r, const struct log_state *log,
                                 const struct consumer *consumer, replog_job_counts *counts,
                                 replog_error *err) {
    struct store *store;
    struct job_tally tally = {0};
    uint64_t now_us = replica_time_us(r);
    *counts = (replog_job_counts){0};
    replog_status status = replica_find_store(r, &store, err);
    if (status == REPLOG_OK)
        status = checked(r, job_store_get_tally(store, consumer->placed_seq, &tally, err), err);
    if (status != REPLOG_OK) return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
    counts->open = tally.n_open;
    counts->parked = tally.n_parked;
    if (tally.oldest_us && now_us > tally.oldest_us)
        counts->oldest_ms = (now_us - tally.oldest_us) / 1000;
    status = log ? replica_count_from(r, log, tally.next_seq, &counts->waiting, err)
                 : count_waiting(r, store, consumer->placed_seq, &tally, &counts->waiting, err);
    counts->waiting -= min_u64(counts->waiting, tally.n_skipped);
    return status;
}

replog_status replica_list_jobs(struct replica *r, const struct consumer *consumer, uint64_t seq,
                                size_t limit, struct buffer *jobs, replog_error *err) {
    struct store *store;
    replog_status status = replica_find_store(r, &store, err);
    seq = max_u64(seq, consumer_first_job_seq(consumer)); /* deleted entries would slow the scan */
    if (status == REPLOG_OK)
        status = job_store_get_jobs(store, consumer->placed_seq, seq, limit, jobs, err);
    return checked(r, status, err);
}

replog_status replica_list_waiting(struct replica *r, const struct consumer *consumer,
                                   uint64_t *seq, struct buffer *jobs, replog_error *err) {
    struct store *store;
    struct job_tally tally = {0};
    replog_status status = replica_find_store(r, &store, err);
    if (status == REPLOG_OK)
        status = checked(r, job_store_get_tally(store, consumer->placed_seq, &tally, err), err);
    *seq = tally.next_seq;
    if (status || !tally.n_skipped) return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
    return replica_list_jobs(r, consumer, *seq, tally.n_skipped, jobs, err);
}
