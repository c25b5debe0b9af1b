#include "client/cli/copy/copy_append.h"

#include <stdlib.h>

#include "base/error.h"
#include "client/lib/calls/batch.h"
#include "record/given.h"

enum { CHECK_MS = 500 }; /* interval of the search for other writers */

void copy_permit_values(struct copy *c, size_t value_bytes) {
    uint8_t list[GIVEN_MAX_BYTES];
    if (value_bytes <= c->found_value_bytes) return;
    const struct slice change = large_change(max_u64(value_bytes, LARGE_ABOVE_BYTES + 1), list);
    if (!client_set_partition(c->target, &c->found, c->found_topic, change, NULL))
        c->found_value_bytes = (uint32_t)value_bytes;
}

replog_status copy_add_record(struct copy *c, const replog_entry *e, const replog_extras *extras,
                              uint64_t expires_us) {
    copy_permit_values(c, e->value_bytes); /* the source may have values above its present limit */
    if (expires_us || replog_extras_ttl(extras)) {
        if (extras != c->extras && replog_extras_copy(c->extras, extras, &c->err))
            return c->err.status;
        replog_extras_clear_ttl(c->extras);
        extras = c->extras;
    }
    if (expires_us) {
        uint64_t now_us = copy_now_us(c), left_ms = (max_u64(expires_us, now_us) - now_us) / 1000;
        copy_expect_timer(c, expires_us);
        if (!c->timed_ms) c->timed_ms = clock_mono_ms();
        if (replog_extras_set_ttl(c->extras, min_u64(left_ms + 1, REPLOG_MAX_DELAY_MS), &c->err))
            return c->err.status;
    }
    return client_batch_add(c->batch, e->op, (struct slice){e->key, e->key_bytes},
                            (struct slice){e->value, e->value_bytes}, extras, &c->err);
}

replog_status copy_await_answers(struct copy *c, uint64_t appends) {
    replog_status status = window_await(&c->window, c->target, appends, c->timeout_ms, &c->err);
    return status == REPLOG_ABORTED ? copy_report_writer(c) : copy_explain(c, c->target, status);
}

replog_status copy_check_target(struct copy *c, replog_log_info *log) {
    replog_status status = copy_await_answers(c, 0);
    if (c->is_small) { /* a list of the whole topic follows */
        *log = c->found;
        log->records += c->appended_records;
        log->appended_records += c->appended_records;
        return status;
    }
    if (!status) status = copy_find_log(c, c->target, c->name, log);
    if (status) return status;
    c->next_check_ms = clock_mono_ms() + CHECK_MS;
    if (log->id == c->found.id &&
        (!has_further_records(c, log) || copy_is_due(c, c->timers.first_due_us)))
        return REPLOG_OK;
    /* The records of a later run are no reason to delete the target. */
    replog_session *all;
    size_t n;
    bool is_owner = false;
    status = replog_list_sessions(c->target, 0, &all, &n, &c->err);
    if (status) return copy_explain(c, c->target, status);
    for (size_t i = 0; i < n; i++) is_owner |= all[i].session == c->session.session;
    free(all);
    if (is_owner) return copy_report_writer(c);
    return error_set(&c->err, REPLOG_FAILED_PRECONDITION, "another copy into this log has begun");
}

/* Only the first append has a condition: later ones are sent before the seq of their predecessor is
 * known. A timer of the target could fail that condition. */
replog_status copy_send_batch(struct copy *c, bool single) {
    struct window *w = &c->window;
    const replog_condition unchanged = {.seq = c->found.last_seq};
    const replog_append_options options = {.single = single,
                                           .conditions = &unchanged,
                                           .n_conditions = w->sent == 0 && !c->timers.had_timers};
    size_t size_bytes = replog_batch_bytes(c->batch);
    c->appended_records += replog_batch_count(c->batch);
    window_send(w, c->target, c->batch, options);
    c->timed_ms = 0;
    /* The target may reject a large value, and would then take the next batches. */
    if (size_bytes > REPLOG_MAX_VALUE_BYTES && copy_await_answers(c, 0)) return c->err.status;
    replog_log_info log;
    if (c->is_small)
        return copy_await_answers(c,
                                  w->sent == 1 ? 0 : REPLOG_MAX_INFLIGHT / COPY_SMALL_THREADS - 1);
    if (w->sent == 1 || clock_mono_ms() >= c->next_check_ms) return copy_check_target(c, &log);
    return copy_await_answers(c, REPLOG_MAX_INFLIGHT - 1);
}

replog_status copy_send_timer(struct copy *c) {
    size_t n = replog_batch_count(c->batch);
    c->appended_records -= n; /* copy_send_batch adds them */
    return copy_send_batch(c, n == 1);
}
