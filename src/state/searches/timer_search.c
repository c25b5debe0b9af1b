/* Reads the due timers of some logs, and the timers that clients cancel, from the store. */
#include "state/searches/timer_search.h"

#include <stdlib.h>

#include "base/error.h"

/* A search looks only HORIZON_US ahead for the next timer, because it has to pass the deleted
 * entries of all cancelled timers. */
enum { HORIZON_US = 30 * 1000 * 1000 };

static replog_status find_due(struct store *store, struct timer_search *s, struct due_log *log) {
    size_t max_timers = s->max_timers / s->n_logs + 1;
    size_t end_bytes = s->records.size_bytes + s->max_bytes / s->n_logs;
    struct timer_cursor c;
    struct part timer = {0};
    log->next_us = s->now_us + HORIZON_US;
    replog_status status =
        timer_cursor_open(&c, store, log->id, log->from, log->next_us, &s->error);
    while (!status && !(status = timer_cursor_next(&c, &timer, &s->error))) {
        if (timer.time_us > s->now_us || log->n_found == max_timers ||
            s->records.size_bytes > end_bytes) {
            log->next_us = timer.time_us;
            break;
        }
        buffer_append(&s->found, &timer, sizeof timer);
        buffer_append(&s->records, timer.records.data, timer.records.size_bytes);
        log->n_found++;
    }
    timer_cursor_close(&c);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

static replog_status find_early(struct store *store, struct timer_search *s) {
    const struct timer_cancel *k = &s->cancels[0];
    const struct timer_place place = {k->timer.time_us, k->timer.timer_seq};
    struct timer_cursor c;
    struct part timer = {0};
    replog_status status =
        timer_cursor_open(&c, store, k->log_id, place, place.due_us + 1, &s->error);
    if (!status) status = timer_cursor_next(&c, &timer, &s->error);
    if (!status && timer.timer_seq != place.seq) status = REPLOG_NOT_FOUND;
    if (!status) buffer_append(&s->records, timer.records.data, timer.records.size_bytes);
    s->early =
        (struct part){.flags = timer.flags, .n_records = timer.n_records, .records = timer.records};
    timer_cursor_close(&c);
    return status;
}

/* Lets the timers point to the copies of their records, which no longer move. */
static void link_records(struct timer_search *s) {
    struct part *timers = (struct part *)(void *)s->found.data;
    const uint8_t *at = s->early.records.data = s->records.data;
    if (at) at += s->early.records.size_bytes;
    for (size_t i = 0; i < s->found.size_bytes / sizeof *timers; i++) {
        timers[i].records.data = at;
        at += timers[i].records.size_bytes;
    }
}

void timer_search_find(struct store *store, struct timer_search *s) {
    replog_status status = REPLOG_OK;
    for (struct timer_cancel *k = s->cancels; !status && k < s->cancels + s->n_cancels; k++) {
        status = timer_store_find(store, k->log_id, k->seq, &k->timer, &s->error);
        if (status == REPLOG_NOT_FOUND) status = REPLOG_OK;
    }
    if (!status && s->fires_early && s->cancels[0].timer.timer_seq) status = find_early(store, s);
    for (unsigned i = 0; !status && i < s->n_logs && s->records.size_bytes <= 2 * s->max_bytes; i++)
        status = find_due(store, s, &s->logs[i]);
    s->is_cut_short = s->n_logs == TIMER_SEARCH_LOGS;
    for (unsigned i = 0; i < s->n_logs; i++) s->is_cut_short |= s->logs[i].next_us <= s->now_us;
    if (s->found.failed || s->records.failed) status = error_no_memory(&s->error, "due timers");
    s->error.status = status;
    if (status == REPLOG_OK) link_records(s);
}

void timer_search_free(struct timer_search *s) {
    if (!s) return;
    buffer_free(&s->found);
    buffer_free(&s->records);
    free(s);
}
