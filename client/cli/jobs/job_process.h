/* job_process.h: runs the command of `replog work` for one job. Only for the main thread. */
#ifndef CLIENT_CLI_JOBS_JOB_PROCESS_H
#define CLIENT_CLI_JOBS_JOB_PROCESS_H

#include <signal.h>
#include <sys/types.h>

#include "replog/worker.h"

/* Starts argv[0] with the job's value as its input, its variables, and the signal mask `mask`. The
 * process leads a session of its own, so that Ctrl-C does not reach it, and -*pid names it with its
 * children. It gets SIGTERM if this process ends. After an error, nothing has run. */
replog_status job_process_start(char *const *argv, const replog_worker *worker,
                                const replog_job *job, const sigset_t *mask, pid_t *pid,
                                replog_error *err);
/* Waits up to timeout_ms for its end. Returns true then, with the result of waitpid in *status.
 * SIGCHLD must be blocked in all threads. */
bool job_process_wait(pid_t pid, uint32_t timeout_ms, int *status);

#endif
