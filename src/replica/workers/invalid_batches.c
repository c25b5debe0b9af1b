#include "replica/workers/invalid_batches.h"

#include "base/clock.h"
#include "kafka/batches/packed.h"
#include "replica/workers/io.h"

/* The pause after a batch also limits the log lines, if a producer has sent only such batches. */
enum { STEP_BYTES = 4 << 20, STEP_PAUSE_MS = 5, BATCH_PAUSE_MS = 50 };

bool invalid_batches_note(struct invalid_batches *all, struct invalid_batch batch) {
    bool is_noted = false;
    mutex_lock(&all->lock);
    for (size_t i = 0; i < INVALID_BATCHES; i++)
        is_noted |= all->ring[i].log_id == batch.log_id && all->ring[i].seq == batch.seq;
    if (!is_noted && all->n_noted - all->n_done < INVALID_BATCHES) {
        all->ring[all->n_noted++ % INVALID_BATCHES] = batch;
        is_noted = true;
    }
    mutex_unlock(&all->lock);
    return is_noted;
}

void invalid_batches_review(struct invalid_batches *all) {
    rekeying_free(&all->rekeying);
    all->undecodable = (struct invalid_batch){0};
    mutex_lock(&all->lock);
    all->n_done = all->n_noted - min_u64(all->n_noted, INVALID_BATCHES);
    mutex_unlock(&all->lock);
}

/* Returns the state of a batch's log, or NULL if the store does not have that batch any more. */
static const struct log_state *find_log(const struct applier *a, struct invalid_batch batch) {
    const struct named_log *log = log_table_find_id(apply_logs(a), batch.log_id);
    return log && batch.seq >= log_state_local_seq(&log->state) ? &log->state : NULL;
}

/* Logs the offsets of a block. NOT_FOUND: its keys need no rekeying. */
static replog_status name_block(struct invalid_batches *all, const struct log_state *state,
                                const struct history_block *b, struct logger *log,
                                replog_error *err) {
    struct block_header h = b->header;
    struct blob *plain = NULL;
    enum kafka_flaw flaw;
    replog_status status =
        kafka_unpack_judging(&(const uint8_t *){b->bytes}, &h, &plain, &flaw, err);
    blob_unref(plain);
    if (flaw < KAFKA_INVALID) return status ? status : REPLOG_NOT_FOUND;
    const struct log_field fields[] = {
        log_text("log", state->name), log_u64("first_offset", b->before.records),
        log_u64("last_offset", b->before.records + block_data_count(&h) - 1),
        log_u64("last_seq", block_last_seq(&h))};
    if (status == REPLOG_OK) {
        log_event(log, LOG_WARN, "batch_invalid", fields[0], fields[1], fields[2], fields[3]);
    } else {
        log_event(log, LOG_ERROR, "batch_undecodable", fields[0], fields[1], fields[2], fields[3]);
        all->undecodable = (struct invalid_batch){state->id, h.first_seq};
    }
    return flaw == KAFKA_AMBIGUOUS ? REPLOG_OK : REPLOG_NOT_FOUND;
}

/* NOT_FOUND: the batch is done. */
static replog_status begin(struct invalid_batches *all, struct store *store,
                           const struct log_state *state, uint64_t seq, struct logger *log,
                           replog_error *err) {
    struct history_cursor c;
    struct history_block b;
    replog_status status = history_open(&c, store, state, seq, err);
    if (status == REPLOG_OK) status = history_next(&c, &b, err);
    if (status == REPLOG_OK) status = name_block(all, state, &b, log, err);
    if (status == REPLOG_OK) status = rekeying_begin(&all->rekeying, store, state, &b, err);
    history_close(&c);
    return status;
}

/* NOT_FOUND: the batch is done. */
static replog_status rekey(struct rekeying *x, struct store *store, const struct applier *a,
                           replog_error *err) {
    const struct named_log *log = log_table_find_id(apply_logs(a), x->log_id);
    struct store_batch batch = {0};
    if (!log) return REPLOG_NOT_FOUND;
    replog_status status = rekeying_step(x, store, &log->state, STEP_BYTES, &batch, err);
    replog_status written = batch.n || batch.bytes.failed
                                ? store_batch_write(&batch, store, apply_seq(a), err)
                                : REPLOG_OK;
    store_batch_free(&batch);
    return written ? written : status;
}

uint64_t invalid_batches_step(struct invalid_batches *all, struct store *store,
                              const struct applier *applier, struct logger *log) {
    replog_error err;
    if (all->undecodable.log_id && !find_log(applier, all->undecodable))
        invalid_batches_review(all); /* another one may be left */
    if (all->n_done == all->n_noted) return WORKER_SLEEPS;
    uint64_t now_ms = clock_mono_ms();
    if (now_ms < all->due_ms) return all->due_ms - now_ms;
    mutex_lock(&all->lock);
    struct invalid_batch *next = &all->ring[all->n_done % INVALID_BATCHES];
    mutex_unlock(&all->lock);
    const struct log_state *state = find_log(applier, *next);
    replog_status status = all->rekeying.log_id ? rekey(&all->rekeying, store, applier, &err)
                           : state              ? begin(all, store, state, next->seq, log, &err)
                                                : REPLOG_NOT_FOUND;
    uint64_t pause_ms = status == REPLOG_OK ? STEP_PAUSE_MS : BATCH_PAUSE_MS;
    all->due_ms = clock_mono_ms() + pause_ms;
    if (status == REPLOG_OK) return pause_ms;
    if (status != REPLOG_NOT_FOUND)
        log_problem(log, LOG_WARN, "scrub_failed", log_text("error", err.text));
    rekeying_free(&all->rekeying);
    mutex_lock(&all->lock);
    if (status != REPLOG_NOT_FOUND) *next = (struct invalid_batch){0}; /* can be noted again */
    all->n_done++;
    mutex_unlock(&all->lock);
    return pause_ms;
}

void invalid_batches_free(struct invalid_batches *all) {
    rekeying_free(&all->rekeying);
    mutex_destroy(&all->lock);
}
