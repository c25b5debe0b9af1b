/* sim_logs.h: the client that uses named logs, through the service Logs. Each of its threads has
 * one task. sim_logs.c manages logs and checks the end of a run, sim_logs_append.c and
 * sim_logs_produce.c append, sim_logs_parts.c adds extras and parts, and sim_logs_read.c reads. */
#ifndef SIM_LOGS_H
#define SIM_LOGS_H

#include "sim_call.h"
#include "sim_client.h"
#include "sim_oracle_logs.h"

/* Runs the main thread of that client. `arg` is its struct sim_client. */
void sim_logs_main(void *arg);
/* Reads named logs with the library of another client. `task` is a struct sim_task. */
void sim_logs_reader(void *task);

/* ---- For sim_logs*.c, sim_jobs*.c and sim_timers.c */

#define SIM_LOGS(method) "/replog.v1.Logs/" method

/* One thread. */
struct sim_tenant {
    struct sim_client *client;
    struct sim *sim;
    struct sim_caller caller;
    uint64_t rng;
    unsigned number;
    void (*step)(struct sim_tenant *t);
    uint64_t pause_us; /* the longest time between two steps */
    bool scans;
    /* Appends */
    unsigned n_large;
    uint64_t session, sequence, n_sessions; /* session 0: none is open */
};

void sim_tenant_init(struct sim_tenant *t, struct sim_client *c);
/* Starts a thread that repeats the step until the last call of the run. */
void sim_tenant_start(struct sim_client *c, void (*step)(struct sim_tenant *t), uint64_t pause_us);
uint64_t sim_tenant_pick(struct sim_tenant *t, uint64_t low, uint64_t high);
bool sim_tenant_one_in(struct sim_tenant *t, uint64_t n);
/* Opens a client of the library with all members, and counts it as a new session. */
replog_client *sim_tenant_open(struct sim_tenant *t, const replog_client_options *options);
/* Begins a call at any member. */
void sim_tenant_begin(struct sim_tenant *t, const char *path);
/* Makes a whole call with one request, which it frees. */
replog_status sim_tenant_call(struct sim_tenant *t, const char *path, struct buffer *request,
                              unsigned log);

/* Runs one step of a thread, like the next four. */
void sim_logs_produce(struct sim_tenant *t);
void sim_logs_append(struct sim_tenant *t);
void sim_logs_append_large(struct sim_tenant *t);
void sim_logs_read(struct sim_tenant *t);
void sim_logs_consume(struct sim_tenant *t);
/* Gets keys of the last log, whose view may have to wait for transactions. */
void sim_logs_read_view(struct sim_tenant *t);

enum { SIM_NEAR_MS = 2000 }; /* the longest delay or TTL that is meant to end within the run */
/* Gives extras to the records of an append, in a run with has_extras. */
void sim_logs_draw_extras(struct sim_tenant *t, struct sim_append *a);
/* Does the same as sim_oracle_append. In such a run, it often adds extras, a due time and parts. */
uint32_t sim_logs_make_append(struct sim_tenant *t, struct sim_append *a);
/* Both add the records of all parts of an append. */
void sim_logs_encode_records(struct sim *sim, uint32_t append, struct buffer *request);
void sim_logs_fill(struct sim *sim, uint32_t append, replog_batch *batch);

/* Appends one record without a session. Returns its seq, or 0 after an error. */
uint64_t sim_logs_append_one(struct sim_tenant *t, unsigned log, uint32_t value_bytes);
/* Appends a batch that finishes a job. Returns false if the job may still be leased. */
bool sim_logs_append_results(struct sim_tenant *t, unsigned log, struct sim_job job);
/* Checks that a reader at the end of a log receives the next append. */
void sim_logs_verify_follow(struct sim_tenant *t, unsigned log);

/* Returns true if no member is missing or ailing, so that nothing may stay behind for good. */
bool sim_logs_must_settle(const struct sim *sim);
/* Lets the run last for at least this time from now. */
void sim_logs_put_off_end(struct sim *sim, uint64_t us);

#endif
