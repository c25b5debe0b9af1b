/* job_variables.h: describes a job in the environment variables of `replog work`. */
#ifndef CLIENT_CLI_JOBS_JOB_VARIABLES_H
#define CLIENT_CLI_JOBS_JOB_VARIABLES_H

#include "base/bytes.h"
#include "replog/worker.h"

#define JOB_PREFIX "REPLOG_JOB_"

/* Writes NAME=VALUE and a NUL for each variable of the worker's present job. */
void job_variables_write(struct buffer *b, const replog_worker *worker, const replog_job *job);

#endif
