#include "replica/workers/search_worker.h"

#include "base/logger.h"

#define WORKER_OF(task, field)                                                                     \
    ((struct search_worker *)(void *)((char *)(task)-offsetof(struct search_worker, field)))

/* The core asks again later. The other errors mean that the question is outdated. */
static void report(const struct search_worker *k, const replog_error *err,
                   void (*damaged)(void *user, const replog_error *err)) {
    if (err->status == REPLOG_DATA_LOSS)
        damaged(k->user, err);
    else if (err->status == REPLOG_UNAVAILABLE || err->status == REPLOG_RESOURCE_EXHAUSTED)
        log_problem(k->inbox->io->log, LOG_WARN, "retention_failed", log_text("error", err->text));
}

static void find_trim_points(struct task *task) {
    struct search_worker *k = WORKER_OF(task, trim_task);
    for (unsigned i = 0; i < k->n_points; i++) {
        trim_point_find_for_leader(k->store, &k->points[i], &k->budget);
        report(k, &k->points[i].error, k->store_damaged);
    }
    inbox_post(k->inbox, &(struct core_event){.type = CORE_EV_TRIM_POINTS_FOUND});
}

static void gather(struct task *task) {
    struct search_worker *k = WORKER_OF(task, gather_task);
    carry_gather_blocks(k->wal, k->gather);
    report(k, &k->gather->error, k->log_damaged);
    inbox_post(k->inbox, &(struct core_event){.type = CORE_EV_GATHERED});
}

static void find_timers(struct task *task) {
    struct search_worker *k = WORKER_OF(task, timer_task);
    const replog_error *err = &k->timers->error;
    timer_search_find(k->store, k->timers);
    if (err->status == REPLOG_DATA_LOSS)
        k->store_damaged(k->user, err);
    else if (err->status != REPLOG_OK)
        log_problem(k->inbox->io->log, LOG_WARN, "timers_failed", log_text("error", err->text));
    inbox_post(k->inbox, &(struct core_event){.type = CORE_EV_TIMERS_FOUND});
}

static void load_producers(struct task *task) {
    struct search_worker *k = WORKER_OF(task, producer_task);
    const replog_error *err = &k->producers->error;
    producer_table_load(k->store, k->producers);
    if (err->status == REPLOG_DATA_LOSS)
        k->store_damaged(k->user, err);
    else if (err->status != REPLOG_OK)
        log_problem(k->inbox->io->log, LOG_WARN, "producers_failed", log_text("error", err->text));
    inbox_post(k->inbox, &(struct core_event){.type = CORE_EV_PRODUCERS_LOADED});
}

void search_worker_start(struct search_worker *k, const struct core_effect *fx) {
    struct task *task = fx->type == CORE_FX_GATHER ? &k->gather_task : &k->trim_task;
    if (fx->type == CORE_FX_GATHER) {
        k->gather = fx->gather;
        task->run = gather;
    } else if (fx->type == CORE_FX_FIND_TIMERS) {
        k->timers = fx->find_timers;
        task = &k->timer_task;
        task->run = find_timers;
    } else if (fx->type == CORE_FX_LOAD_PRODUCERS) {
        k->producers = fx->load_producers;
        task = &k->producer_task;
        task->run = load_producers;
    } else {
        k->points = fx->find_trim_points.points;
        k->n_points = fx->find_trim_points.n;
        k->budget = fx->find_trim_points.budget;
        task->run = find_trim_points;
    }
    read_workers_push(k->workers, task);
}
