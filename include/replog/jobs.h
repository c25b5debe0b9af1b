/* replog/jobs.h: the settings of shared consumers, and the details of their jobs.
 *
 * replog/consumers.h has the other calls for consumers and jobs, and replog/worker.h the workers.
 * A timeout_ms of 0 is that of the client.
 *
 * A time limit, a backoff, a dead-letter log, a pause and every change of settings need a named
 * log. For the default log, they are INVALID_ARGUMENT. */
#ifndef REPLOG_JOBS_H
#define REPLOG_JOBS_H

#include "replog/client.h"

#ifdef __cplusplus
extern "C" {
#endif

/* ---- Settings
 *
 * 0, NULL or an empty value selects the default. A setter returns INVALID_ARGUMENT for a value
 * beyond replog/limits.h, and then changes nothing. An object is used by one thread at a time.
 * replog_create_consumer takes it in the field `settings`. */

/* Creates an object in which nothing is set; replog_settings_free frees it. */
replog_status replog_settings_new(replog_settings **settings, replog_error *err);
/* Frees the settings of a consumer. Ignores NULL. */
void replog_settings_free(replog_settings *settings);

/* Sets the time after which the job of a silent worker returns. The default is 30 seconds. */
replog_status replog_settings_set_lease(replog_settings *settings, uint64_t lease_ms,
                                        replog_error *err);
/* Sets the number of failures after which a job is parked. The default is 5. */
replog_status replog_settings_set_attempts(replog_settings *settings, uint64_t attempts,
                                           replog_error *err);
/* Sets the time after which an attempt fails, despite renewals. By default, there is no limit. */
replog_status replog_settings_set_time_limit(replog_settings *settings, uint64_t time_limit_ms,
                                             replog_error *err);
/* Sets the delays after the first, second and further attempts. Copies them. The last one repeats,
 * and jitter adds up to a quarter. The default is 1 second, doubling up to 5 minutes. */
replog_status replog_settings_set_backoff(replog_settings *settings, const uint64_t *delays_ms,
                                          size_t n, replog_error *err);
/* Sets the named log to which parked jobs move. Copies the name. That log must exist, and the
 * caller needs the right to append to it. By default, jobs stay parked. */
replog_status replog_settings_set_dead_letter(replog_settings *settings, const char *log,
                                              replog_error *err);

/* Returns the time limit of an attempt in milliseconds; 0: none. */
uint64_t replog_settings_time_limit(const replog_settings *settings);
/* Returns one delay of the backoff in *delay_ms, from index 0 on. Returns false after the last. */
bool replog_settings_backoff(const replog_settings *settings, size_t index, uint64_t *delay_ms);
/* Returns the name of the dead-letter log; "": none. It is valid until the object changes. */
const char *replog_settings_dead_letter(const replog_settings *settings);
/* Returns how many jobs had become dead letters when replog_get_consumer was called. */
uint64_t replog_settings_dead_letter_count(const replog_settings *settings);
/* Returns true if replog_get_consumer has found the consumer paused. */
bool replog_settings_paused(const replog_settings *settings);

/* ---- Consumers
 *
 * NOT_FOUND: the consumer, its log or the dead-letter log does not exist. */

/* Changes the settings whose setters were called. All jobs keep their state. Running delays keep
 * their ends, and running leases do not become shorter. A dead-letter log also gets the jobs that
 * are parked already. INVALID_ARGUMENT: nothing is set. FAILED_PRECONDITION: it is not shared. */
replog_status replog_set_consumer(replog_client *log, const char *name,
                                  const replog_settings *settings, uint32_t timeout_ms,
                                  replog_error *err);
/* Pauses a shared consumer, or resumes it if `paused` is false. A paused one leases no jobs. Its
 * workers wait, and can finish the jobs that they have. */
replog_status replog_pause_consumer(replog_client *log, const char *name, bool paused,
                                    uint32_t timeout_ms, replog_error *err);
/* Returns one consumer with its settings. *result is as from replog_list_consumers, and has the
 * lease and the attempts. `settings` is overwritten, and then has no changes for
 * replog_set_consumer. Each of the two may be NULL. */
replog_status replog_get_consumer(replog_client *log, const char *name, uint32_t timeout_ms,
                                  replog_consumer *result, replog_settings *settings,
                                  replog_error *err);

/* ---- Jobs
 *
 * Only named logs keep the worker, the reason and the times of a job. */

typedef struct replog_jobs replog_jobs;

/* Begins a list of the open and parked jobs; replog_jobs_close frees it. Fetches the first page.
 * The handle may be closed before the list. A list is used by one thread at a time. NOT_FOUND:
 * there is no such consumer. FAILED_PRECONDITION: it is not shared. */
replog_status replog_jobs_open(replog_client *log, const char *consumer, uint32_t timeout_ms,
                               replog_jobs **jobs, replog_error *err);
/* Returns the next job, in the order of the seqs. The list arrives in pages, so it is no snapshot.
 *
 *     NOT_FOUND            there are no more jobs
 *     UNAVAILABLE          no member within timeout_ms; can be called again
 *     DEADLINE_EXCEEDED    no reply within that time; likewise
 *     FAILED_PRECONDITION  the consumer or its log was deleted */
replog_status replog_jobs_next(replog_jobs *jobs, uint32_t timeout_ms, replog_job_info *job,
                               replog_error *err);
/* Returns the present or last worker of the job from replog_jobs_next; "": unknown. The name is
 * valid until the next such call. */
const char *replog_jobs_worker(const replog_jobs *jobs);
/* Returns the reason of the last failure of the job from replog_jobs_next; "": none. It is valid
 * until the next such call. A worker has written it, so it may contain control characters. */
const char *replog_jobs_reason(const replog_jobs *jobs);
/* Returns the end of the delay of the job from replog_jobs_next, in microseconds since 1970. It may
 * be past. 0: the job has no delay. */
uint64_t replog_jobs_due(const replog_jobs *jobs);
/* Returns the start of the lease of the job from replog_jobs_next, in microseconds since 1970.
 * 0: it is not leased, or the time is unknown. */
uint64_t replog_jobs_leased(const replog_jobs *jobs);
/* Frees a list of jobs. Ignores NULL. */
void replog_jobs_close(replog_jobs *jobs);

/* Ends all parked jobs without a worker. Returns their number in *n_skipped (may be NULL). That can
 * be too low if the library had to repeat the call. */
replog_status replog_skip_parked_jobs(replog_client *log, const char *consumer, uint32_t timeout_ms,
                                      uint64_t *n_skipped, replog_error *err);

/* ---- Running jobs again
 *
 * These calls need a named log. They count the jobs in *n_retried (may be NULL). That can be too
 * low if the library had to repeat a call. */

/* Ends the delay of the pending job `seq`; 0: all delays. The jobs keep their attempts, and a job
 * without a delay stays as it is. `seq` may also be that of records for later, which then enter the
 * log at once. NOT_FOUND: it has no such timer, and no open or parked job. */
replog_status replog_retry_delayed_jobs(replog_client *log, const char *consumer, uint64_t seq,
                                        uint32_t timeout_ms, uint64_t *n_retried,
                                        replog_error *err);
/* Lets the consumer's dead letters begin again, as jobs with their old ids. Appends to no log.
 * from_seq and to_seq (included; 0: the end) are seqs of the dead-letter log. With from_seq 0, each
 * letter is retried once, however often the call is made. Otherwise all letters of the range are
 * retried, and a job can run once for each of its letters.
 *
 * Works in steps, each within timeout_ms, and sets *n_retried also after an error.
 * FAILED_PRECONDITION: the consumer has no dead-letter log, or is at a limit of its jobs. */
replog_status replog_retry_dead_letters(replog_client *log, const char *consumer, uint64_t from_seq,
                                        uint64_t to_seq, uint32_t timeout_ms, uint64_t *n_retried,
                                        replog_error *err);

#ifdef __cplusplus
}
#endif
#endif
