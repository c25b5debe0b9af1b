#include "client/cli/dev/load_readers.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"
#include "client/cli/common/cli.h"
#include "client/cli/dev/load_logs.h"
#include "client/lib/calls/probe.h"

enum { DEFAULT_TIMEOUT_MS = 10000, CONNECT_LOOK_MS = 500, LOOK_MS = 10 };

struct reader {
    struct bench_readers *all;
    replog_client *client;
    replog_reader *reader;
    struct thread thread;
    struct histogram *latency; /* NULL: an idle reader */
    _Atomic uint64_t received; /* records with the tag */
    atomic_bool served, failed;
    replog_error error; /* valid once `failed` is set */
};

struct bench_readers {
    const struct bench_load *load;
    uint64_t timeout_ms, n_started;
    struct reader each[];
};

/* Counts a record, if this process has appended it. */
static void take(struct reader *r, const replog_entry *e) {
    struct bench_stamp stamp;
    if (!r->latency || e->value_bytes < sizeof stamp) return;
    memcpy(&stamp, e->value, sizeof stamp);
    if (stamp.tag != r->all->load->tag) return;
    if (stamp.due_ns) histogram_add(r->latency, clock_mono_ns() - stamp.due_ns);
    atomic_fetch_add_explicit(&r->received, 1, memory_order_relaxed);
}

static void *follow(void *arg) {
    struct reader *r = arg;
    uint64_t give_up_ms = clock_mono_ms() + r->all->timeout_ms;
    for (bool served = false;;) {
        replog_entry e;
        replog_status status =
            replog_reader_next(r->reader, served ? 0 : CONNECT_LOOK_MS, &e, &r->error);
        if (status == REPLOG_CANCELLED) return NULL;
        if (!status) take(r, &e);
        if (!served && replog_reader_position(r->reader).cluster_id)
            atomic_store(&r->served, served = true);
        if (!status || (served && status == REPLOG_DEADLINE_EXCEEDED)) continue;
        bool may_retry = status == REPLOG_DEADLINE_EXCEEDED || status == REPLOG_UNAVAILABLE;
        if (served || !may_retry || clock_mono_ms() >= give_up_ms) break;
    }
    atomic_store(&r->failed, true);
    return NULL;
}

static void close_reader(struct reader *r) {
    replog_reader_close(r->reader);
    replog_client_close(r->client);
    free(r->latency);
}

static replog_status start_reader(const struct cli *cli, struct reader *r, bool idle,
                                  replog_error *err) {
    const struct bench_load *load = r->all->load;
    char prefix[48], name[BENCH_NAME_BYTES];
    replog_read_options o = {.follow = true, .from_end = true};
    if (idle) {
        o.key_prefix = prefix;
        o.key_prefix_bytes =
            (size_t)snprintf(prefix, sizeof prefix, "bench-idle-%" PRIu64 "/", r->all->n_started);
    } else {
        r->latency = calloc(1, sizeof *r->latency);
        if (!r->latency) return error_no_memory(err, "a reader");
    }
    replog_status status = cli_open_client(cli, NULL, &r->client, err);
    if (!status && load->logs)
        client_use_log(r->client,
                       bench_log_name(load->log_prefix, r->all->n_started % load->n_logs, name));
    if (!status) status = replog_reader_open(r->client, &o, &r->reader, err);
    if (!status) status = thread_start(&r->thread, "reader", follow, r, err);
    if (status) close_reader(r);
    return status;
}

static void stop_threads(struct bench_readers *all) {
    for (uint64_t i = 0; i < all->n_started; i++) replog_reader_wake(all->each[i].reader);
    for (uint64_t i = 0; i < all->n_started; i++) thread_join(all->each[i].thread);
}

static void discard(struct bench_readers *all) {
    for (uint64_t i = 0; i < all->n_started; i++) close_reader(&all->each[i]);
    free(all);
}

replog_status bench_readers_start(const struct cli *cli, uint64_t n_following, uint64_t n_idle,
                                  const struct bench_load *load, struct bench_readers **readers,
                                  replog_error *err) {
    uint64_t n = n_following + n_idle;
    struct bench_readers *all = calloc(1, sizeof *all + n * sizeof all->each[0]);
    if (!all) return error_no_memory(err, "the readers");
    all->load = load;
    all->timeout_ms = cli->timeout_ms ? cli->timeout_ms : DEFAULT_TIMEOUT_MS;
    for (; all->n_started < n; all->n_started++) {
        struct reader *r = &all->each[all->n_started];
        r->all = all;
        if (!start_reader(cli, r, all->n_started >= n_following, err)) continue;
        stop_threads(all);
        discard(all);
        return err->status;
    }
    for (const struct reader *r = all->each; r < all->each + n; r++)
        while (!r->served && !r->failed && !cli_interrupted()) thread_sleep_ms(LOOK_MS);
    *readers = all;
    return REPLOG_OK;
}

static bool lacks_records(const struct reader *r, uint64_t n_records) {
    const struct bench_load *load = r->all->load;
    if (load->logs) n_records = load->log_acknowledged[(uint64_t)(r - r->all->each) % load->n_logs];
    return r->latency && !r->failed && r->received < n_records;
}

void bench_readers_finish(struct bench_readers *all, uint64_t n_records,
                          struct bench_reader_figures *figures) {
    struct reader *end = all->each + all->n_started;
    uint64_t give_up_ms = clock_mono_ms() + all->timeout_ms;
    for (const struct reader *r = all->each; r < end; r++) {
        while (lacks_records(r, n_records) && clock_mono_ms() < give_up_ms && !cli_interrupted())
            thread_sleep_ms(LOOK_MS);
    }
    stop_threads(all);
    for (const struct reader *r = all->each; r < end; r++) {
        if (r->latency) histogram_merge(&figures->latency, r->latency);
        if (r->failed && !figures->failed++)
            error_set(&figures->first_error, r->error.status, "a reader failed: %s", r->error.text);
        figures->incomplete += lacks_records(r, n_records) && !cli_interrupted();
    }
    if (figures->incomplete && !figures->failed)
        error_set(&figures->first_error, REPLOG_DEADLINE_EXCEEDED,
                  "%" PRIu64 " readers lack records %" PRIu64
                  " ms after the last append: lower --rate, or raise --timeout",
                  figures->incomplete, all->timeout_ms);
    discard(all);
}
