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
#include "replog/client.h"

struct bench_load {
    replog_client *client;
    replog_append_options append;
    uint64_t size_bytes; /* of a value */
    uint64_t batch;      /* records in one append */
    uint64_t inflight;   /* limit of appends in flight */
    uint64_t rate;       /* appends due per second; 0: a closed load */
    uint64_t warmup_ms, count_ms;
    bool keyed;     /* random keys, different in each run */
    bool if_absent; /* each append has the condition that its first key does not exist */
};

struct bench_figures {
    struct histogram latency; /* of appends, in ns; with a closed load, without failed ones */
    uint64_t records;         /* records that were completed (closed) or due (open) in the measured
                                 period */
    uint64_t late;            /* with an open load, appends that were due and never sent */
    uint64_t errors;
    uint64_t counted_ns;
    const char *ended_early;  /* reason; NULL: not ended early */
    replog_error first_error; /* status 0: none */
};

/* Returns the approximate size of one append in the window of the client. */
uint64_t bench_append_bytes(const struct bench_load *load);
/* Runs the load until its end, an interrupt, or 1,000 failed appends in a row, and shows progress.
 * All appends are completed when it returns. A second interrupt ends the process.
 * RESOURCE_EXHAUSTED or UNAVAILABLE: out of memory or threads. */
replog_status bench_run(const struct bench_load *load, struct bench_figures *figures,
                        replog_error *err);

#endif
