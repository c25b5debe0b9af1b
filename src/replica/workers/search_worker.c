#include "replica/workers/search_worker.h"

#include "base/logger.h"

/* The core asks again later. For the retention, most errors mean that the question is outdated. */
static void report(const struct search_worker *k, enum search_kind kind, const replog_error *err) {
    struct logger *log = k->inbox->io->log;
    bool is_undecodable = err->status && replog_error_cause(err) == CAUSE_UNDECODABLE;
    if (err->status == REPLOG_DATA_LOSS && !is_undecodable)
        (kind == SEARCH_CARRY ? k->log_damaged : k->store_damaged)(k->user, err);
    else if (err->status && kind == SEARCH_TIMERS)
        log_problem(log, LOG_WARN, "timers_failed", log_text("error", err->text));
    else if (err->status && kind == SEARCH_PRODUCERS)
        log_problem(log, LOG_WARN, "producers_failed", log_text("error", err->text));
    else if (err->status == REPLOG_UNAVAILABLE || err->status == REPLOG_RESOURCE_EXHAUSTED ||
             is_undecodable)
        log_problem(log, LOG_WARN, "retention_failed", log_text("error", err->text));
}

static void run(struct task *task) {
    struct search_task *t = (struct search_task *)(void *)task;
    struct search_worker *k = t->worker;
    struct core_search *s = &t->search;
    if (s->kind == SEARCH_CARRY) {
        carry_gather_blocks(k->wal, s->carry);
        report(k, s->kind, &s->carry->error);
    } else if (s->kind == SEARCH_TIMERS) {
        timer_search_find(k->store, s->timers);
        report(k, s->kind, &s->timers->error);
    } else if (s->kind == SEARCH_PRODUCERS) {
        producer_table_load(k->store, s->producers);
        report(k, s->kind, &s->producers->error);
    } else if (s->kind == SEARCH_SETTLING) {
        settling_gather(k->store, s->settling);
        report(k, s->kind, &s->settling->error);
    } else {
        for (unsigned i = 0; i < s->trim.n; i++) {
            struct trim_point *point = &s->trim.points[i];
            const struct unrepaired lost =
                holes_lost_at(k->holes, point->log.id, point->log.dropped.records);
            point->lost_seq = lost.last_seq;
            point->lost_end_offset = lost.end_offset;
            trim_point_find_for_leader(k->store, point, &s->trim.budget);
            report(k, s->kind, &point->error);
        }
    }
    inbox_post(k->inbox, &(struct core_event){.type = CORE_EV_SEARCHED, .searched = s->kind});
}

void search_worker_start(struct search_worker *k, const struct core_effect *fx) {
    struct search_task *t = &k->tasks[fx->search.kind];
    *t = (struct search_task){.task.run = run, .worker = k, .search = fx->search};
    read_workers_push(k->workers, &t->task);
}
