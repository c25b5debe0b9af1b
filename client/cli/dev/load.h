/* load.h: the load of appends of `replog bench`. There are two kinds:
 *
 *     closed            a fixed number of appends in flight; each answer starts the next one
 *     open (rate > 0)   appends are due at fixed times, however fast the answers come
 *
 * With an open load, latency counts from the time when an append was due, also for appends that
 * fail. A stall therefore increases the latency of every append that it delays ("no coordinated
 * omission"). */
#ifndef CLIENT_CLI_DEV_LOAD_H
#define CLIENT_CLI_DEV_LOAD_H

#include <stdbool.h>
#include <stdint.h>

#include "client/cli/common/histogram.h"
#include "replog/records.h"

struct bench_load {
    replog_client **clients;
    uint64_t n_clients; /* 1 with an open load */
    /* Handles of named logs, which each client uses in turn: those of the first client, then those
     * of the second one. NULL: the clients append themselves. */
    replog_client **logs;
    uint64_t logs_per_client;
    const char *log_prefix;
    uint64_t n_logs;            /* handle i belongs to log i % n_logs */
    uint64_t *log_acknowledged; /* records of each log; a run adds its own */
    uint64_t n_headers;         /* of each record */
    uint64_t n_parts;           /* successive logs that share a batch; at least 1 */
    uint64_t at_ms;             /* the due time of the first record of each batch; 0: none */
    /* With parts, those of each log; with at_ms, of each record of a batch; otherwise up to one. */
    replog_extras **extras;
    uint64_t n_extras;
    replog_append_options append;
    uint64_t size_bytes; /* of a value */
    uint64_t batch;      /* records in one append */
    uint64_t inflight;   /* limit of appends in flight, for each client */
    uint64_t rate;       /* appends due per second; 0: a closed load */
    uint64_t warmup_ms, count_ms;
    uint64_t tag;       /* of the bench_stamp in each value (load_readers.h); 0: no stamps */
    bool connect_first; /* the warm-up begins once each client has had an answer */
    bool keyed;         /* random keys, different in each run */
    bool varies;        /* values differ, so that compression finds no copies */
    bool json;          /* values are pieces of JSON lines instead of random letters */
    bool if_absent;     /* each append has the condition that its first key does not exist */
};

struct bench_figures {
    struct histogram latency; /* of appends, in ns; with a closed load, without failed ones */
    uint64_t records;         /* records that were completed (closed) or due (open) in the measured
                                 period */
    uint64_t late;            /* with an open load, appends that were due and never sent */
    uint64_t bytes;           /* of their values; for a read of the log, including keys */
    uint64_t acknowledged;    /* records, also outside of the measured period */
    uint64_t slowest_client;  /* the lowest number of measured appends of one client */
    uint64_t errors;
    uint64_t counted_ns;
    uint64_t backlog_ns;     /* from the end of that period until the stores had applied all keys */
    const char *ended_early; /* reason; NULL: not ended early */
    replog_error first_error; /* status 0: none */
};

/* Returns the approximate size of one append in the window of the client. */
uint64_t bench_append_bytes(const struct bench_load *load);
/* Runs the load until its end, an interrupt, or 1,000 failed appends in a row, and shows progress.
 * All appends are completed when it returns. A second interrupt ends the process.
 * The caller zeroes the figures. RESOURCE_EXHAUSTED or UNAVAILABLE: out of memory or threads. */
replog_status bench_run(const struct bench_load *load, struct bench_figures *figures,
                        replog_error *err);
/* Waits until the appends of all clients are completed. Terminates, because each append has a
 * deadline. */
void bench_drain(const struct bench_load *load);
/* Waits until each reachable member has applied `seq` to its store, and sets backlog_ns to the time
 * since `end_ns`. Adds an error to the figures if the stores make no progress for a minute. */
void bench_wait_applied(replog_client *client, uint64_t seq, uint64_t end_ns,
                        struct bench_figures *figures);

#endif
