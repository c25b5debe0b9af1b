#include "wal/library/committer.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"
#include "wal/writer.h"

/* A waiting thread. Waiting threads are spread over several condition variables: a broadcast on one
 * of them wakes few threads that have to wait again. */
struct waiter {
    struct waiter *next;
    uint64_t seq;   /* waits until the log has this seq; ROLE_ONLY: waits only for the role of the
                       writer */
    bool is_sync;   /* waits until `seq` is durable; false: until it is written */
    bool is_append; /* fails if the disk is full */
    bool can_lead;  /* false: must not take this role, because a sync could exceed its deadline */
    bool leads;     /* has the role of the writer, and runs it */
    bool is_done;   /* the result is in `status` and `err` */
    unsigned condition;
    replog_status status;
    replog_error *err;
};

enum { CONDITIONS = 64, BUSY_CHECK_MS = 100 };
#define ROLE_ONLY UINT64_MAX

struct committer {
    struct wal *wal;
    replog_sync_mode sync;
    struct wal_writer *writer; /* used by the thread that has the role */

    struct mutex mutex;  /* protects all below */
    struct wal_pos tail; /* end of the last append, which may not be written yet */
    uint64_t written_seq, durable_seq;
    uint64_t sync_seq; /* highest seq that must become durable for a waiting thread */
    struct waiter *first, **last;
    uint64_t finished; /* bit i: conditions[i] must be signalled, because a thread on it is done */
    bool is_led;       /* some thread has the role of the writer */
    bool is_failed;    /* after a failed write or sync */
    uint64_t due_ms;   /* time of the writer's next work if nobody appends */
    unsigned next_condition;
    struct cond conditions[CONDITIONS];

    struct thread thread; /* does the work that is due while nobody waits */
    struct cond wake_thread;
    uint64_t thread_wakes_ms;
    uint64_t end_seq, end_due_ms; /* of the last wal_save_end; earliest time of the next one */
    bool is_stopping;
};

/* ---- Waiting threads */

static void add_waiter_locked(struct committer *c, struct waiter *w) {
    w->condition = c->next_condition++ % CONDITIONS;
    *c->last = w;
    c->last = &w->next;
    if (w->is_sync && w->seq > c->sync_seq) c->sync_seq = w->seq;
}

static void remove_waiter_locked(struct committer *c, const struct waiter *w) {
    struct waiter **at = &c->first;
    while (*at != w) at = &(*at)->next;
    *at = w->next;
    if (c->last == &w->next) c->last = at;
}

/* Sets the result of a waiter. wake_finished wakes it. */
static void finish_locked(struct committer *c, struct waiter *w, replog_status status,
                          const char *text) {
    remove_waiter_locked(c, w);
    w->status = status ? error_set(w->err, status, "%s", text) : REPLOG_OK;
    w->is_done = true;
    if (!w->leads) c->finished |= 1ull << w->condition;
}

/* Wakes the threads that are done. Called without the mutex, which they need as soon as they
 * wake. */
static void wake_finished(struct committer *c) {
    mutex_lock(&c->mutex);
    uint64_t conditions = c->finished;
    c->finished = 0;
    mutex_unlock(&c->mutex);
    for (; conditions; conditions &= conditions - 1)
        cond_broadcast(&c->conditions[__builtin_ctzll(conditions)]);
}

/* Finishes the threads whose records have the state that they wait for: written or durable. */
static void finish_reached_locked(struct committer *c) {
    for (struct waiter *w = c->first, *next; w; w = next) {
        next = w->next;
        if (w->seq <= (w->is_sync ? c->durable_seq : c->written_seq) && w->seq != ROLE_ONLY)
            finish_locked(c, w, REPLOG_OK, NULL);
    }
}

/* ---- Results of the writer, on the thread that has its role */

static void fail_all_locked(struct committer *c, const char *reason) {
    c->is_failed = true;
    wal_writer_drop_appends(c->writer); /* their memory belongs to the threads that wait */
    while (c->first) finish_locked(c, c->first, REPLOG_UNAVAILABLE, reason);
}

/* Drops all appends that are not written, even if some would fit: each block contains the hash of
 * the one before it. */
static void reject_appends_locked(struct committer *c, const char *reason) {
    wal_writer_drop_appends(c->writer);
    c->tail = wal_tail(c->wal);
    if (c->sync_seq > c->tail.seq) c->sync_seq = c->tail.seq;
    for (struct waiter *w = c->first, *next; w; w = next) {
        next = w->next;
        if (w->seq <= c->tail.seq || w->seq == ROLE_ONLY) continue;
        if (w->is_append)
            finish_locked(c, w, REPLOG_RESOURCE_EXHAUSTED, reason);
        else
            w->seq = c->tail.seq;
    }
    finish_reached_locked(c);
}

static void on_result(void *user, const struct wal_result *result) {
    struct committer *c = user;
    mutex_lock(&c->mutex);
    if (result->type == WAL_RESULT_WRITTEN) c->written_seq = result->written.seq;
    if (result->type == WAL_RESULT_DURABLE) c->durable_seq = result->durable.seq;
    if (result->type == WAL_RESULT_WRITTEN || result->type == WAL_RESULT_DURABLE)
        finish_reached_locked(c);
    else if (result->type == WAL_RESULT_DISK_FULL)
        reject_appends_locked(c, result->reason);
    else if (result->type == WAL_RESULT_FAILED)
        fail_all_locked(c, result->reason);
    mutex_unlock(&c->mutex);
}

/* ---- The role of the writer */

/* Does the next piece of work. The caller has the role. */
static void step(struct committer *c) {
    uint64_t wait_ms = wal_writer_step(c->writer);
    uint64_t due_ms = wait_ms == UINT64_MAX ? UINT64_MAX : clock_mono_ms() + wait_ms;
    mutex_lock(&c->mutex);
    c->due_ms = due_ms;
    bool is_wanted = c->sync_seq > c->durable_seq && c->written_seq >= c->sync_seq;
    mutex_unlock(&c->mutex);
    if (is_wanted) wal_writer_sync(c->writer);
}

/* Returns the time at which the file END has to be saved; UINT64_MAX: it is current. */
static uint64_t end_due_locked(const struct committer *c) {
    return c->durable_seq > c->end_seq && !c->is_failed ? c->end_due_ms : UINT64_MAX;
}

/* Passes the role to the first thread that waits, or gives it up if there is none. First wakes the
 * threads that are done, so that their next appends join the group of the new writer. */
static void release(struct committer *c) {
    wake_finished(c);
    mutex_lock(&c->mutex);
    struct waiter *next = c->first;
    while (next && !next->can_lead) next = next->next;
    c->is_led = next != NULL;
    struct cond *condition = next ? &c->conditions[next->condition] : NULL;
    if (next) next->leads = true;
    bool thread_sleeps_too_long = !next && (c->first || c->due_ms < c->thread_wakes_ms);
    if (end_due_locked(c) < c->thread_wakes_ms) thread_sleeps_too_long = true;
    mutex_unlock(&c->mutex);
    if (next) cond_broadcast(condition);
    if (thread_sleeps_too_long) cond_signal(&c->wake_thread);
}

/* Waits until the waiter is done or has the role. Takes the role if nobody has it. Returns false
 * after the deadline. */
static bool wait_locked(struct committer *c, struct waiter *w, uint64_t deadline_ms) {
    if (!c->is_led && w->can_lead) c->is_led = w->leads = true;
    while (!w->is_done && !w->leads)
        if (!cond_wait_until(&c->conditions[w->condition], &c->mutex, deadline_ms)) break;
    return w->is_done || w->leads;
}

/* Waits, and runs the writer meanwhile if it is this thread's turn. Unlocks the mutex. */
static replog_status wait_and_unlock(struct committer *c, struct waiter *w) {
    (void)wait_locked(c, w, UINT64_MAX);
    mutex_unlock(&c->mutex);
    if (!w->leads) return w->status;
    /* While this thread has the role of the writer, no other thread sets is_done. If this append
     * fills a batch (REPLOG_SYNC_BATCH), this thread also syncs the batch. */
    while (!w->is_done || wal_writer_is_sync_due(c->writer)) {
        step(c);
        if (!w->is_done) wake_finished(c);
    }
    release(c);
    return w->status;
}

/* ---- Calls */

/* Returns the error of a log that has failed. */
static replog_status failed_error(struct committer *c, replog_error *err) {
    replog_status status = wal_check_writable(c->wal, err);
    return status ? status : error_set(err, REPLOG_UNAVAILABLE, "the log has failed");
}

replog_status committer_append(struct committer *c, const struct commit_append *append,
                               replog_error *err) {
    struct wal_job job = {
        .type = WAL_JOB_APPEND, .is_borrowed = true, .append.blocks = append->block};
    struct waiter w = {.is_append = true, .can_lead = true, .err = err};
    w.is_sync = append->is_durable || c->sync == REPLOG_SYNC_ALWAYS;
    mutex_lock(&c->mutex);
    if (c->is_failed) {
        mutex_unlock(&c->mutex);
        return failed_error(c, err);
    }
    c->tail = append->seal(append->user, &c->tail);
    w.seq = job.append.last_seq = c->tail.seq;
    add_waiter_locked(c, &w);
    wal_writer_push(c->writer, &job);
    return wait_and_unlock(c, &w);
}

replog_status committer_sync(struct committer *c, uint64_t seq, uint64_t deadline_ms,
                             replog_error *err) {
    struct waiter w = {
        .seq = seq, .is_sync = true, .can_lead = deadline_ms == UINT64_MAX, .err = err};
    mutex_lock(&c->mutex);
    if (c->is_failed || c->durable_seq >= seq) {
        bool is_failed = c->is_failed;
        mutex_unlock(&c->mutex);
        return is_failed ? failed_error(c, err) : REPLOG_OK;
    }
    add_waiter_locked(c, &w);
    if (w.can_lead) return wait_and_unlock(c, &w);
    if (!c->is_led) cond_signal(&c->wake_thread);
    bool is_late = !wait_locked(c, &w, deadline_ms);
    if (is_late) remove_waiter_locked(c, &w);
    mutex_unlock(&c->mutex);
    if (!is_late) return w.status;
    return error_set(err, REPLOG_DEADLINE_EXCEEDED,
                     "seq %" PRIu64 " is not durable yet; the sync continues", seq);
}

static bool is_written(struct committer *c, uint64_t seq) {
    mutex_lock(&c->mutex);
    if (seq > c->tail.seq) seq = c->tail.seq; /* after appends were rejected */
    bool is_written = c->written_seq >= seq;
    mutex_unlock(&c->mutex);
    return is_written;
}

replog_status committer_run(struct committer *c, replog_status (*fn)(void *user, replog_error *err),
                            void *user, replog_error *err) {
    struct waiter w = {.seq = ROLE_ONLY, .can_lead = true, .err = err};
    mutex_lock(&c->mutex);
    if (c->is_failed) { /* the appends before this call may never be written */
        mutex_unlock(&c->mutex);
        return failed_error(c, err);
    }
    uint64_t seq = c->tail.seq;
    add_waiter_locked(c, &w);
    (void)wait_locked(c, &w, UINT64_MAX);
    mutex_unlock(&c->mutex);
    if (!w.leads) return w.status;
    while (!w.is_done && !is_written(c, seq)) step(c);
    if (!w.is_done) w.status = fn(user, err);
    mutex_lock(&c->mutex);
    if (!w.is_done) remove_waiter_locked(c, &w);
    c->durable_seq = wal_durable(c->wal).seq;
    finish_reached_locked(c);
    mutex_unlock(&c->mutex);
    release(c);
    return w.status;
}

/* ---- The background thread */

/* Saves the file END without the role of the writer, so that appends go on. Unlocks the mutex
 * meanwhile. If this breaks the log, the next call that writes reports it. */
static void save_end_locked(struct committer *c) {
    uint64_t seq = c->durable_seq, pause_ms;
    mutex_unlock(&c->mutex);
    replog_status status = wal_save_end(c->wal, 0, &pause_ms, NULL);
    mutex_lock(&c->mutex);
    if (status == REPLOG_OK) c->end_seq = seq;
    c->end_due_ms = clock_mono_ms() + pause_ms;
}

static void *thread_main(void *arg) {
    struct committer *c = arg;
    mutex_lock(&c->mutex);
    while (!c->is_stopping) {
        uint64_t now_ms = clock_mono_ms();
        if (end_due_locked(c) <= now_ms) {
            save_end_locked(c);
            continue;
        }
        if (!c->is_led && (c->first || c->due_ms <= now_ms)) {
            c->is_led = true;
            mutex_unlock(&c->mutex);
            step(c);
            release(c);
            mutex_lock(&c->mutex);
            continue;
        }
        /* If another thread runs the writer, it also does the work that is due. */
        c->thread_wakes_ms = c->is_led ? now_ms + BUSY_CHECK_MS : c->due_ms;
        if (end_due_locked(c) < c->thread_wakes_ms) c->thread_wakes_ms = end_due_locked(c);
        (void)cond_wait_until(&c->wake_thread, &c->mutex, c->thread_wakes_ms);
    }
    mutex_unlock(&c->mutex);
    return NULL;
}

/* ---- Starting and stopping */

replog_status committer_new(const struct committer_options *options, struct committer **committer,
                            replog_error *err) {
    struct committer *c = calloc(1, sizeof *c);
    if (!c) return error_no_memory(err, "a log");
    *c = (struct committer){.wal = options->wal, .sync = options->sync, .due_ms = UINT64_MAX};
    c->last = &c->first;
    c->tail = wal_tail(c->wal);
    c->written_seq = c->durable_seq = c->tail.seq;
    c->end_due_ms = clock_mono_ms() + WAL_END_EVERY_MS;
    mutex_init(&c->mutex);
    cond_init(&c->wake_thread);
    for (int i = 0; i < CONDITIONS; i++) cond_init(&c->conditions[i]);
    c->writer = wal_writer_new(&(struct wal_writer_options){.wal = c->wal,
                                                            .sync = c->sync,
                                                            .batch_bytes = options->batch_bytes,
                                                            .batch_ms = options->batch_ms,
                                                            .fills_pages = true,
                                                            .no_preparation = true,
                                                            .report = on_result,
                                                            .user = c});
    replog_status status = c->writer ? thread_start(&c->thread, "wal", thread_main, c, err)
                                     : error_no_memory(err, "a log");
    if (status)
        committer_free(c);
    else
        *committer = c;
    return status;
}

replog_status committer_stop(struct committer *c, replog_error *err) {
    mutex_lock(&c->mutex);
    c->is_stopping = true;
    cond_signal(&c->wake_thread);
    mutex_unlock(&c->mutex);
    thread_join(c->thread);
    while (!wal_writer_finish(c->writer)) step(c);
    (void)wal_save_end(c->wal, 0, NULL, NULL);
    if (!c->is_failed && !wal_broken(c->wal)) return REPLOG_OK;
    return error_set(err, REPLOG_UNAVAILABLE,
                     "a write to the log had failed: records that were not durable may be lost");
}

void committer_free(struct committer *c) {
    if (!c) return;
    wal_writer_free(c->writer);
    for (int i = 0; i < CONDITIONS; i++) cond_destroy(&c->conditions[i]);
    cond_destroy(&c->wake_thread);
    mutex_destroy(&c->mutex);
    free(c);
}
