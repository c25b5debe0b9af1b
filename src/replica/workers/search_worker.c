#include "replica/workers/search_worker.h"

#include "base/logger.h"

#define WORKER_OF(task, field)                                                                     \
    ((struct keeper_worker *)(void *)((char *)(task)-offsetof(struct keeper_worker, field)))

/* The core asks again later. The other errors mean that the question is outdated. */
static void report(const struct keeper_worker *k, const replog_error *err,
                   void (*damaged)(void *user, const replog_error *err)) {
    if (err->status == REPLOG_DATA_LOSS)
        damaged(k->user, err);
    else if (err->status == REPLOG_UNAVAILABLE || err->status == REPLOG_RESOURCE_EXHAUSTED)
        log_problem(k->inbox->io->log, LOG_WARN, "retention_failed", log_text("error", err->text));
}

static void find_cuts(struct task *task) {
    struct keeper_worker *k = WORKER_OF(task, cut_task);
    for (unsigned i = 0; i < k->n_cuts; i++) {
        cuts_work(k->store, &k->cuts[i], &k->budget);
        report(k, &k->cuts[i].error, k->store_damaged);
    }
    inbox_post(k->inbox, &(struct core_event){.type = CORE_EV_CUTS_FOUND});
}

static void gather(struct task *task) {
    struct keeper_worker *k = WORKER_OF(task, gather_task);
    carry_gather_blocks(k->wal, k->gather);
    report(k, &k->gather->error, k->log_damaged);
    inbox_post(k->inbox, &(struct core_event){.type = CORE_EV_GATHERED});
}

static void find_timers(struct task *task) {
    struct keeper_worker *k = WORKER_OF(task, timer_task);
    const replog_error *err = &k->timers->error;
    timer_search_run(k->store, k->timers);
    if (err->status == REPLOG_DATA_LOSS)
        k->store_damaged(k->user, err);
    else if (err->status != REPLOG_OK)
        log_problem(k->inbox->io->log, LOG_WARN, "timers_failed", log_text("error", err->text));
    inbox_post(k->inbox, &(struct core_event){.type = CORE_EV_TIMERS_FOUND});
}

static void load_producers(struct task *task) {
    struct keeper_worker *k = WORKER_OF(task, producer_task);
    const replog_error *err = &k->producers->error;
    producer_table_load(k->store, k->producers);
    if (err->status == REPLOG_DATA_LOSS)
        k->store_damaged(k->user, err);
    else if (err->status != REPLOG_OK)
        log_problem(k->inbox->io->log, LOG_WARN, "producers_failed", log_text("error", err->text));
    inbox_post(k->inbox, &(struct core_event){.type = CORE_EV_PRODUCERS_LOADED});
}

void keeper_worker_start(struct keeper_worker *k, const struct core_effect *fx) {
    struct task *task = fx->type == CORE_FX_GATHER ? &k->gather_task : &k->cut_task;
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
        k->cuts = fx->find_cuts.cuts;
        k->n_cuts = fx->find_cuts.n;
        k->budget = fx->find_cuts.budget;
        task->run = find_cuts;
    }
    read_workers_push(k->workers, task);
}
