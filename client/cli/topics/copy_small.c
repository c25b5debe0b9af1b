#include "client/cli/topics/copy_small.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/error.h"
#include "client/cli/copy/copy.h"
#include "client/cli/copy/copy_append.h"
#include "client/cli/copy/copy_warnings.h"
#include "client/cli/topics/copy_receipts.h"
#include "client/cli/topics/lookup.h"

enum { SMALL_BYTES = 1 << 20, RECEIPT_KEYS = 256 /* in one append */ };

struct crew {
    struct copy *all;
    replog_client *target;        /* has the session */
    struct listed_log *originals; /* by their index; the id is 0 unless the partition is due */
    struct small_copy *copies;

    struct mutex mu; /* guards the rest, all->progress, all->err and the warnings */
    uint64_t next_index;
    replog_batch *receipts;
    replog_status status;
};

struct worker {
    struct crew *crew;
    struct thread thread;
    struct log_name name, from;
    struct copy copy; /* its window gets answers until the target is closed */
};

/* Lists the partitions of a topic by their index. Missing ones have the id 0. */
static replog_status list(struct copy *all, replog_client *client, struct listed_log *partitions) {
    const char *name = client == all->source ? all->from_log : all->name;
    struct listed_log *logs = NULL;
    size_t n = 0;
    replog_status status = client_list_logs(client, name, 0, &logs, &n, &all->err);
    memset(partitions, 0, all->n_partitions * sizeof *partitions);
    for (size_t i = 0; i < n; i++) {
        struct slice topic;
        uint64_t index;
        if (topics_split_name(logs[i].info.name, &topic, &index) && slice_is(topic, name) &&
            index < all->n_partitions)
            partitions[index] = logs[i];
    }
    free(logs);
    return copy_explain(all, client, status);
}

static bool has_only_records(const struct copy *all, const struct listed_log *log) {
    return !log->timers.n && (all->omits_consumers || !log->info.consumers);
}

/* Returns true for a partition that copy_run_small takes. */
static bool is_small(const struct copy *all, const struct listed_log *log) {
    bool is_whole = !has_dropped(&log->info) && !log->topic[TOPIC_START_OFFSET];
    return log->info.id && log->info.bytes <= SMALL_BYTES && has_only_records(all, log) &&
           !(topic_has_kept(log->topic) && start_of(&log->info)) &&
           (log->info.settings.no_kv || is_whole);
}

/* Returns the index of the next partition, and prepares w->copy for it. 0: there is none. */
static uint64_t take_locked(struct worker *w) {
    struct crew *crew = w->crew;
    struct copy *all = crew->all;
    while (crew->next_index < all->n_partitions && !crew->originals[crew->next_index].info.id)
        crew->next_index++;
    if (crew->status || crew->next_index == all->n_partitions) return 0;
    uint64_t index = crew->next_index++;
    if (all->progress.on)
        progress_line("%" PRIu64 " of %" PRIu64 " partitions", index, all->n_partitions);
    w->name = lookup_log(all->name, index);
    w->from = lookup_log(all->from_log, index);
    window_free(&w->copy.window);
    w->copy = *all;
    window_init(&w->copy.window);
    w->copy.name = w->name.text;
    w->copy.from_log = w->from.text;
    w->copy.target = crew->target;
    w->copy.progress.on = false;
    w->copy.partition = (struct partition){
        .topic = lookup_log(all->name, 0), .index = index, .n_partitions = all->n_partitions};
    w->copy.target_partition = w->copy.partition;
    return index;
}

static replog_status note_locked(struct crew *crew, struct copy *c, uint64_t index) {
    if (c->timers.first_due_us) return REPLOG_OK; /* a TTL has arrived after the list */
    const struct small_copy *copy = crew->copies + index;
    crew->copies[index] =
        (struct small_copy){c->original.id, c->found.id, start_of(&c->original),
                            c->found.appended_records + c->appended_records, c->records.count};
    progress_end(&crew->all->progress);
    copy_warn(c);
    if (copy->n_records && receipt_add(crew->receipts, copy->id, copy->end_offset, &c->err))
        return c->err.status;
    if (crew->status || replog_batch_count(crew->receipts) < RECEIPT_KEYS) return REPLOG_OK;
    return copy_explain(c, crew->all->target, receipts_append(crew->all, crew->receipts, &c->err));
}

static void *work(void *arg) {
    struct worker *w = arg;
    struct crew *crew = w->crew;
    struct copy *c = &w->copy;
    mutex_lock(&crew->mu);
    for (uint64_t index; (index = take_locked(w));) {
        mutex_unlock(&crew->mu);
        replog_status status = copy_run_small(c, &crew->originals[index]);
        /* One of the logs may have dropped or compacted records meanwhile. */
        bool is_left = (status == REPLOG_OUT_OF_RANGE || status == REPLOG_DATA_LOSS) &&
                       !copy_await_answers(c, 0);
        mutex_lock(&crew->mu);
        if (!status) status = note_locked(crew, c, index);
        /* The failure of another append cancels those of this partition. */
        if (status && !is_left && (!crew->status || crew->status == REPLOG_CANCELLED))
            crew->status =
                error_set(&crew->all->err, status, "partition %" PRIu64 ": %s", index, c->err.text);
    }
    mutex_unlock(&crew->mu);
    return NULL;
}

/* Works on as many threads as can be started, and on this one. Closes crew->target. */
static replog_status run_workers(struct crew *crew) {
    struct worker *workers = calloc(COPY_SMALL_THREADS, sizeof *workers);
    size_t n = 1;
    for (size_t i = 0; workers && i < COPY_SMALL_THREADS; i++) {
        workers[i].crew = crew;
        window_init(&workers[i].copy.window);
    }
    while (workers && n < min_u64(COPY_SMALL_THREADS, crew->all->n_partitions - 1) &&
           !thread_start(&workers[n].thread, "copy", work, &workers[n], NULL))
        n++;
    if (workers) (void)work(workers);
    while (--n > 0) thread_join(workers[n].thread);
    replog_client_close(crew->target);
    crew->target = NULL;
    for (size_t i = 0; workers && i < COPY_SMALL_THREADS; i++) window_free(&workers[i].copy.window);
    replog_status status = workers ? crew->status : error_no_memory(&crew->all->err, "a copy");
    free(workers);
    return status;
}

/* Leaves a partition to copy_run if its source has got timers or consumers meanwhile, or its target
 * is not as this run has left it. */
static replog_status check_copies(struct crew *crew, struct listed_log *targets) {
    struct copy *all = crew->all;
    if (list(all, all->source, crew->originals) || list(all, all->target, targets))
        return all->err.status;
    for (uint64_t i = 0; i < all->n_partitions; i++) {
        struct small_copy *copy = &crew->copies[i];
        const replog_log_info *log = &targets[i].info;
        if (crew->originals[i].info.id != copy->source_id ||
            !has_only_records(all, &crew->originals[i]) || log->id != copy->id ||
            start_of(log) != copy->start_offset || log->appended_records != copy->end_offset ||
            targets[i].timers.n)
            copy->id = 0;
    }
    return REPLOG_OK;
}

static replog_status run(struct crew *crew, const struct cli *cli, struct listed_log *targets) {
    struct copy *all = crew->all;
    const struct log_name mark = lookup_log(all->name, TOPICS_COPY_MARK);
    if (copy_open_target(cli, mark.text, &crew->target, &all->err) ||
        replog_get_session(crew->target, 0, &all->session, &all->err))
        return copy_explain(all, all->target, all->err.status);
    if (list(all, all->source, crew->originals) || list(all, all->target, targets))
        return all->err.status;
    for (uint64_t i = 0; i < all->n_partitions; i++)
        if (targets[i].info.id || !is_small(all, &crew->originals[i]))
            crew->originals[i].info.id = 0;
    if (run_workers(crew)) return all->err.status;
    if (replog_batch_count(crew->receipts) && receipts_append(all, crew->receipts, &all->err))
        return copy_explain(all, all->target, all->err.status);
    return check_copies(crew, targets);
}

replog_status copy_small_partitions(struct copy *all, const struct cli *cli,
                                    struct small_copy *copies) {
    struct listed_log *logs = calloc(2 * all->n_partitions, sizeof *logs);
    struct crew crew = {.all = all,
                        .originals = logs,
                        .copies = copies,
                        .mu = MUTEX_INITIALIZER,
                        .next_index = 1,
                        .receipts = replog_batch_new()};
    replog_status status = logs && crew.receipts ? run(&crew, cli, logs + all->n_partitions)
                                                 : error_no_memory(&all->err, "the partitions");
    replog_client_close(crew.target);
    replog_batch_free(crew.receipts);
    free(logs);
    return status;
}
