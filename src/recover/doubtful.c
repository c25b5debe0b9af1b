/* Completes a state that may lack entries, so that it opens and can be copied. */
#include "record/levels.h"
#include "recover/recover_impl.h"
#include "state/entries/timer_store.h"

/* The new cluster gives each log its first epoch. */
static replog_status add_epochs(struct job *j, const struct log_table *logs, replog_error *err) {
    struct store_batch batch = {0};
    struct buffer key = {0};
    const uint8_t none[8] = {0};
    const struct named_log *log = log_table_default(logs);
    for (size_t i = 0; log; log = log_table_at(logs, i++)) {
        buffer_clear(&key);
        history_put_prefix(&key, HISTORY_EPOCHS, log->state.id);
        const struct slice name = {key.data, key.size_bytes};
        if (j->index->ops->get_log(j->index, name, NULL, &(uint64_t){0}, NULL) == REPLOG_NOT_FOUND)
            store_batch_add(&batch, STORE_LOG_PUT, 0, name, (struct slice){none, sizeof none});
    }
    replog_status status = store_batch_write(&batch, j->index, j->state_seq, err);
    store_batch_free(&batch);
    buffer_free(&key);
    return status;
}

/* The aborts of a log are not counted again: with a lost one, readers would get its records. */
static replog_status count_timers(struct job *j, struct log_state state, replog_error *err) {
    struct buffer bounds[2] = {{0}};
    struct store_batch batch = {0};
    struct store_scan *scan;
    uint64_t n = 0;
    history_put_prefix(&bounds[0], (enum history_kind)TIMER_STORE_TIMERS, state.id);
    history_put_prefix(&bounds[1], (enum history_kind)TIMER_STORE_TIMERS, state.id + 1);
    replog_status status =
        history_open_scan(j->index, bounds, (struct store_range){0}, &scan, &(uint64_t){0}, err);
    if (status != REPLOG_OK) return status;
    while (!(status = j->index->ops->scan_next(scan, &(struct store_op){0}, err))) n++;
    j->index->ops->scan_close(scan);
    if (status != REPLOG_NOT_FOUND || n == state.timers.n)
        return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
    job_report(j, "log %s, timers: it has %" PRIu64 " of %" PRIu64, state.name, n, state.timers.n);
    state.timers.n = n;
    history_put_name(store_batch_key(&batch, STORE_LOG_PUT, state.time_bound),
                     slice_of_text(state.name), NULL);
    history_put_state(store_batch_value(&batch), &state);
    status = store_batch_write(&batch, j->index, j->state_seq, err);
    store_batch_free(&batch);
    return status;
}

replog_status doubtful_complete(struct job *j, replog_error *err) {
    struct log_table *logs = log_table_new();
    if (!logs) return error_no_memory(err, "the table of logs");
    replog_status status = history_load(j->index, logs, err);
    if (!status && j->level >= LEVEL_EPOCHS) status = add_epochs(j, logs, err);
    const struct named_log *log;
    for (size_t i = 0; !status && (log = log_table_at(logs, i)); i++)
        status = count_timers(j, log->state, err);
    log_table_free(logs);
    return status;
}
