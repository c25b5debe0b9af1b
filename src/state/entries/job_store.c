/* Writes and reads the tallies and the jobs of shared consumers in the store. */
#include "state/entries/job_store.h"

#include "base/error.h"

enum { JOBS = 'j', ID_KEY_BYTES = 9, JOB_KEY_BYTES = 17, PIECE_KEY_BYTES = 19 };
static const uint8_t count_key[1] = {'n'};

/* Returns the key of a job, which is written to `bytes`. For seq 0, returns that of the tally. */
static struct slice key_of(uint8_t bytes[JOB_KEY_BYTES], uint64_t id, uint64_t seq) {
    bytes[0] = JOBS;
    put_u64(bytes + 1, __builtin_bswap64(id));
    put_u64(bytes + ID_KEY_BYTES, __builtin_bswap64(seq));
    return (struct slice){bytes, seq ? JOB_KEY_BYTES : ID_KEY_BYTES};
}

static struct slice piece_key(uint8_t bytes[PIECE_KEY_BYTES], uint64_t id, uint64_t seq,
                              unsigned index) {
    (void)key_of(bytes, id, UINT64_MAX);
    put_u64(bytes + ID_KEY_BYTES + 1, __builtin_bswap64(seq));
    bytes[PIECE_KEY_BYTES - 1] = (uint8_t)index;
    return (struct slice){bytes, PIECE_KEY_BYTES};
}

/* ---- Writing */

/* Begins an operation, and returns the buffer for its value. */
static struct buffer *add(struct store_batch *b, enum store_op_type type, uint64_t id,
                          uint64_t seq) {
    uint8_t bytes[JOB_KEY_BYTES];
    struct slice key = key_of(bytes, id, seq);
    buffer_append(store_batch_key(b, type, 0), key.data, key.size_bytes);
    return store_batch_value(b);
}

void job_store_place(struct store_batch *b, const struct consumer *c, const uint64_t *n_records) {
    if (!c || !c->is_shared) return;
    struct job_tally tally = {.next_seq = c->next_seq, .counted_seq = c->placed_seq};
    if (n_records) {
        tally.counted_seq = c->next_seq;
        tally.passed = *n_records - (c->placed_seq - c->next_seq); /* may wrap around */
    }
    job_tally_encode(&tally, add(b, STORE_LOG_PUT, c->placed_seq, 0));
}

void job_store_forget(struct store_batch *b, const struct consumer *c) {
    uint8_t bytes[JOB_KEY_BYTES];
    if (!c || !c->is_shared) return;
    struct slice end = key_of(bytes, c->placed_seq + 1, 0);
    buffer_append(add(b, STORE_LOG_DELETE_RANGE, c->placed_seq, 0), end.data, end.size_bytes);
}

void job_store_end_job(struct store_batch *b, const struct consumer *c, uint64_t seq) {
    uint8_t key[PIECE_KEY_BYTES];
    if (!c || !c->is_shared) return;
    (void)add(b, STORE_LOG_DELETE, c->placed_seq, seq);
    for (unsigned i = 0; seq <= c->letters.high_seq && i < LETTER_PIECES; i++)
        store_batch_add(b, STORE_LOG_DELETE, 0, piece_key(key, c->placed_seq, seq, i),
                        (struct slice){0});
}

void job_store_apply(struct store_batch *b, const struct consumer *c, const struct work_record *r) {
    struct cursor jobs = {.data = r->jobs.data, .size_bytes = r->jobs.size_bytes};
    if (!c || !c->is_shared) return;
    job_tally_encode(&r->tally, add(b, STORE_LOG_PUT, c->placed_seq, 0));
    struct job_state job;
    for (size_t at = 0; job_state_next(&jobs, &job, NULL); at = jobs.offset) {
        if (job.stage == JOB_ENDED)
            job_store_end_job(b, c, job.seq);
        else
            buffer_append(add(b, STORE_LOG_PUT, c->placed_seq, job.seq), jobs.data + at,
                          jobs.offset - at);
    }
    struct cursor pieces = {.data = r->pieces.data, .size_bytes = r->pieces.size_bytes};
    uint8_t key[PIECE_KEY_BYTES];
    for (struct letter_piece p; letter_piece_next(&pieces, &p);)
        store_batch_add(b, STORE_LOG_PUT, 0, piece_key(key, c->placed_seq, p.seq, p.index),
                        p.bytes);
}

void job_store_put_count(struct store_batch *b, uint64_t n_records) {
    store_batch_add(b, STORE_LOG_PUT, n_records, (struct slice){count_key, sizeof count_key},
                    (struct slice){0});
}

/* ---- Reading */

static replog_status malformed(replog_error *err) {
    return error_set(err, REPLOG_DATA_LOSS,
                     "an entry of a shared consumer in the store is malformed");
}

replog_status job_store_get_count(struct store *store, uint64_t *n_records, replog_error *err) {
    *n_records = 0;
    replog_status status = store->ops->get_log(store, (struct slice){count_key, sizeof count_key},
                                               NULL, n_records, err);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

replog_status job_store_get_tally(struct store *store, uint64_t id, struct job_tally *tally,
                                  replog_error *err) {
    uint8_t key[JOB_KEY_BYTES];
    struct buffer value = {0};
    uint64_t seq;
    replog_status status = store->ops->get_log(store, key_of(key, id, 0), &value, &seq, err);
    struct cursor c = {.data = value.data, .size_bytes = value.size_bytes};
    if (status == REPLOG_OK) *tally = job_tally_decode(&c);
    buffer_free(&value);
    return status == REPLOG_OK && (c.failed || c.offset != c.size_bytes) ? malformed(err) : status;
}

replog_status job_store_get_jobs(struct store *store, uint64_t id, uint64_t seq, size_t limit,
                                 struct buffer *jobs, replog_error *err) {
    uint8_t from[JOB_KEY_BYTES], to[PIECE_KEY_BYTES];
    struct store_range range = {
        .from = key_of(from, id, seq ? seq : 1), .to = piece_key(to, id, 0, 0), .is_of_logs = true};
    struct store_scan *scan = NULL;
    struct store_op entry;
    uint64_t applied_seq;
    replog_status status = store->ops->scan_open(store, &range, &scan, &applied_seq, err);
    if (status != REPLOG_OK) return status;
    for (size_t n = 0; n < limit && !(status = store->ops->scan_next(scan, &entry, err)); n++) {
        struct cursor c = {.data = entry.value.data, .size_bytes = entry.value.size_bytes};
        struct job_state job;
        if (!job_state_next(&c, &job, NULL) || job.stage == JOB_ENDED) {
            status = malformed(err);
            break;
        }
        buffer_append(jobs, c.data, c.offset);
    }
    store->ops->scan_close(scan);
    if (jobs->failed) return error_no_memory(err, "a list of jobs");
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

replog_status job_store_get_letter(struct store *store, uint64_t id, uint64_t seq,
                                   struct buffer *bytes, struct letter *letter, replog_error *err) {
    uint8_t key[PIECE_KEY_BYTES];
    for (unsigned i = 0; i < LETTER_PIECES && bytes->size_bytes == (size_t)i * LETTER_PIECE_BYTES;
         i++) {
        replog_status status =
            store->ops->get_log(store, piece_key(key, id, seq, i), bytes, &(uint64_t){0}, err);
        if (status != REPLOG_OK) return status;
    }
    if (bytes->failed) return error_no_memory(err, "a dead letter");
    if (!letter_decode((struct slice){bytes->data, bytes->size_bytes}, letter))
        return malformed(err);
    letter->record.seq = seq;
    return REPLOG_OK;
}
