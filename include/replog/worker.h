/* replog/worker.h: workers, which process the jobs of a shared consumer.
 *
 * Each PUT or DELETE of the consumer's log is a job, and is leased to one worker at a time.
 * replog_create_consumer creates such a consumer. replog_worker_run calls a function for each
 * job. A loop of your own looks like this:
 *
 *     replog_worker *w;
 *     replog_job job;
 *     if (replog_worker_open(log, "senders", &w, &err)) die(err.text);
 *     for (;;) {
 *         replog_status s = replog_worker_next(w, true, 0, &job, &err);
 *         if (s == REPLOG_DEADLINE_EXCEEDED || s == REPLOG_UNAVAILABLE) continue;
 *         if (s) break;
 *         if (!send_mail(&job.entry)) s = replog_worker_fail(w, "no server", 0, true, 0, &err);
 *         else s = replog_worker_done(w, 0, &err);
 *         if (s) warn(err.text);
 *     }
 *     replog_worker_close(w);
 *
 * Leases: a worker has one job or batch at a time, and the thread of its client renews the leases.
 * Open several workers to process jobs concurrently. A job is never finished silently:
 * replog_worker_next and replog_worker_close release one that the application still has. The
 * workers of a client have a connection of their own, so that its appends do not delay renewals.
 *
 * Attempts: a release uses one up. A job that the application leaves after replog_worker_stop is
 * given back instead, and keeps its attempt. So report a failure with replog_worker_fail.
 *
 * Threads: a worker is used by one thread at a time, and not in a callback. Any thread may call
 * replog_worker_stop, replog_worker_job and replog_worker_is_lost, until replog_worker_close
 * begins.
 *
 * Processes: a child of fork() neither renews nor ends the leases of its parent. Functions for an
 * inherited worker return FAILED_PRECONDITION, or have no effect. */
#ifndef REPLOG_WORKER_H
#define REPLOG_WORKER_H

#include "replog/client.h"

#ifdef __cplusplus
extern "C" {
#endif

#define REPLOG_MAX_WORKERS    1000u /* of one client */
#define REPLOG_MAX_BATCH_JOBS 256u

typedef struct replog_worker replog_worker;

/* Creates a worker for a shared consumer; replog_worker_close frees it. Does not ask the cluster.
 * `client` may be the handle of a log, which may be closed before the worker. INVALID_ARGUMENT: the
 * name is not valid. RESOURCE_EXHAUSTED: the client has REPLOG_MAX_WORKERS workers. */
replog_status replog_worker_open(replog_client *client, const char *consumer,
                                 replog_worker **worker, replog_error *err);
/* Returns the next job. Its pointers are valid until the next call of this function, or the close.
 * Releases the previous job first, unless it has ended. Without `wait`, it only takes a job that is
 * available now. timeout_ms (0: the client's) limits the wait for a job and for a leader. A slow
 * reply may take longer, by up to the timeout of the client: giving it up would lose a lease. If
 * the client's options have no timeout, a reply gets another 37 s, for large jobs on slow links.
 *
 *     NOT_FOUND            no job is available; only without `wait`, which waits for a quota
 *     DEADLINE_EXCEEDED    no job arrived in time; only with `wait`
 *     UNAVAILABLE          no leader replied in time, or its disk is full
 *     CANCELLED            the worker was stopped, or its client was closed
 *     FAILED_PRECONDITION  there is no such log or consumer, or it is not shared
 *
 * The worker stays usable after each error but CANCELLED. */
replog_status replog_worker_next(replog_worker *worker, bool wait, uint32_t timeout_ms,
                                 replog_job *job, replog_error *err);
/* Finishes the present job, and waits until that is committed. That also works after its lease has
 * passed, until the job is leased again. The same request usually leases the next job. The library
 * returns that unused unless replog_worker_next follows within 1 s, and a third of the lease.
 *
 * Without timeout_ms and a timeout in the client's options, it waits through an outage of any
 * length. After replog_worker_stop, it waits at most 10 s more.
 *
 *     ABORTED              the lease was lost, and another worker may have the job
 *     UNAVAILABLE          no leader replied in time. The job may be finished; call it again
 *     CANCELLED            the client was closed
 *     FAILED_PRECONDITION  the worker has no job, or its consumer no longer exists
 *
 * After UNAVAILABLE, replog_worker_next and replog_worker_close repeat it instead of a release. */
replog_status replog_worker_done(replog_worker *worker, uint32_t timeout_ms, replog_error *err);
/* Finishes the present job and appends its results, in one atomic step. `log` is the worker's
 * client, for the default log, or any of its handles. Otherwise like replog_append, but not with
 * REPLOG_ACK_LEADER. With REPLOG_ACK_QUORUM and a session, it waits through an outage like
 * replog_worker_done. A full disk still ends it after the timeout.
 *
 * ABORTED: nothing was appended, because a condition did not hold, or because the lease was lost.
 * replog_worker_is_lost is true in the second case. After all other errors the worker keeps the
 * job, unless the outcome is APPLIED. A repetition after an unknown outcome never appends the
 * results twice: if the first call has finished the job, the second one has lost its lease. */
replog_status replog_worker_append(replog_worker *worker, replog_client *log,
                                   const replog_batch *batch, const replog_append_options *options,
                                   replog_append_result *result, replog_error *err);
/* Reports that the present job has failed. It returns after a delay, or is parked after its last
 * attempt. Has the errors of replog_worker_done, but always has a timeout. The worker no longer has
 * the job after any of them: at the latest, the job returns after its lease. */
replog_status replog_worker_release(replog_worker *worker, uint32_t timeout_ms, replog_error *err);
/* Does the same as replog_worker_release, with details. A named log keeps the first
 * REPLOG_MAX_REASON_BYTES of `reason`, which may be NULL. The job returns after delay_ms (0: the
 * usual delay). Without `retry` it is parked, whatever attempts it has left.
 *
 * INVALID_ARGUMENT: the delay is above REPLOG_MAX_JOB_DELAY_MS, is for the default log, or comes
 * without `retry`. The worker keeps its job after each of these refusals. */
replog_status replog_worker_fail(replog_worker *worker, const char *reason, uint64_t delay_ms,
                                 bool retry, uint32_t timeout_ms, replog_error *err);
/* Returns the present job, which has not failed: it keeps its attempt, and is available after
 * delay_ms (0: at once). It counts as a failure if the consumer has only one attempt.
 * Otherwise like replog_worker_fail. */
replog_status replog_worker_give_back(replog_worker *worker, uint64_t delay_ms, uint32_t timeout_ms,
                                      replog_error *err);
/* Returns true if the cluster has refused the lease of the job that replog_worker_next has returned
 * last, also for its time limit. Stop working on it then, but still finish it if the work is
 * complete. Does not ask the cluster. While no leader is reachable, it stays false, because a new
 * leader continues all leases. True in a child of fork(). */
bool replog_worker_is_lost(replog_worker *worker);
/* Makes replog_worker_next return CANCELLED from now on, also a call that is waiting. The present
 * job can still be finished, and is given back otherwise. Does not wait. Must not be called in a
 * signal handler. */
void replog_worker_stop(replog_worker *worker);
/* Frees a worker. Releases the present job, unless it has ended. Returns a job that was leased
 * ahead without using up an attempt. Waits for that up to the timeout of the client. Ignores
 * NULL. */
void replog_worker_close(replog_worker *worker);

/* ---- Batches of jobs: one call and one commit for many jobs */

/* Returns a batch of 1 to max_jobs jobs in the array `jobs`, and their number in *n_jobs. Waits
 * only for the first job. INVALID_ARGUMENT: max_jobs is 0, or above REPLOG_MAX_BATCH_JOBS.
 * Otherwise like replog_worker_next.
 *
 * replog_worker_done and replog_worker_release then end all of its jobs that have not ended singly,
 * if there are any. The first one also leases the next batch. If any lease of the batch was lost,
 * they still end the other jobs, and return ABORTED. replog_worker_is_lost is then true.
 * replog_worker_append refuses a batch: pass it the handle of one job.
 *
 * replog_worker_done does not finish a job of a batch whose loss replog_worker_is_lost has
 * reported. It releases one whose release was refused. Both can be finished singly before. The
 * library cannot see which jobs of the array have run. After leaving a loop early, call
 * replog_worker_give_back instead of replog_worker_done. */
replog_status replog_worker_next_batch(replog_worker *worker, bool wait, uint32_t timeout_ms,
                                       replog_job *jobs, size_t max_jobs, size_t *n_jobs,
                                       replog_error *err);
/* Returns a handle for the job with this index in the worker's present batch. It is valid as long
 * as the worker, and needs no close. With it, these functions concern only that job:
 *
 *     replog_worker_done       which then leases no other job
 *     replog_worker_append
 *     replog_worker_release    and replog_worker_release_later
 *     replog_worker_fail
 *     replog_worker_give_back
 *     replog_worker_is_lost
 *
 * If the batch has no such index, they return INVALID_ARGUMENT, or false. replog_worker_close
 * ignores a handle, and all other functions take it for its worker. */
replog_worker *replog_worker_job(replog_worker *worker, size_t index);

/* ---- The runner */

/* Does the work of one job. Returns NULL if the job is done, or else the reason of its failure,
 * which must outlast the return. May end the job itself, through replog_worker_job(worker, index).
 * Must not take further jobs, or close the worker. */
typedef const char *(*replog_job_fn)(void *user, replog_worker *worker, size_t index,
                                     const replog_job *job);
/* Calls `handler` on this thread for one job after the other, and waits through outages. Leases up
 * to max_jobs at a time. Reports finished jobs together, at the end of their batch or with its next
 * renewal. Does not finish a job whose loss the handler has seen, or whose release was refused.
 *
 * Returns OK after replog_worker_stop, once the running handler has returned. Jobs that no handler
 * has received return without using an attempt.
 *
 * With handle_signals, SIGTERM and SIGINT stop the worker, and a failure after them costs no
 * attempt. A second signal ends the process. The last runner restores the earlier signal handlers.
 *
 * UNAVAILABLE: finished jobs could not be reported after the stop, and may run again. Other errors
 * are those of replog_worker_next_batch. */
replog_status replog_worker_run(replog_worker *worker, size_t max_jobs, bool handle_signals,
                                replog_job_fn handler, void *user, replog_error *err);

#ifdef __cplusplus
}
#endif
#endif
