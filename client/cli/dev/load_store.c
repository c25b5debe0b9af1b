#include "client/cli/dev/load_store.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"
#include "client/cli/common/cli.h"
#include "replog/get_many.h"

enum { KEY_BYTES = 32, LOOK_MS = 10, PROBE_PAUSE_MS = 5 };

static size_t write_key(uint64_t number, char key[KEY_BYTES]) {
    return (size_t)snprintf(key, KEY_BYTES, "bench/%016" PRIx64, rng_next(&number));
}

/* ---- Gets */

struct getters {
    replog_client *client;
    uint64_t from_ns;        /* gets that end from then on are measured */
    uint64_t pause_ms;       /* after each get */
    uint64_t batch;          /* keys in a get */
    _Atomic uint64_t n_keys; /* 0: no key is written yet */
    _Atomic uint64_t seed;
    atomic_bool ending;
    struct mutex mu; /* guards the figures */
    struct bench_figures *figures;
};

static replog_status get_one(struct getters *g, uint64_t number, size_t *value_bytes,
                             replog_error *err) {
    char key[KEY_BYTES];
    void *value = NULL;
    replog_status status = replog_get(g->client, key, write_key(number, key), false, 0, &value,
                                      value_bytes, NULL, err);
    if (!status) free(value);
    return status;
}

/* Gets the scattered keys with the numbers from *number on. NOT_FOUND: *number is a missing one. */
static replog_status get_many(struct getters *g, uint64_t *number, size_t *value_bytes,
                              replog_error *err) {
    uint64_t n = g->batch, n_keys = g->n_keys, first = *number;
    replog_key *keys = calloc(n, sizeof *keys + KEY_BYTES);
    replog_value *values = NULL;
    if (!keys) return error_no_memory(err, "the keys");
    for (uint64_t i = 0; i < n; i++) {
        char *key = (char *)(keys + n) + i * KEY_BYTES;
        keys[i] = (replog_key){key, write_key((first + i) % n_keys, key)};
    }
    replog_status status = replog_get_many(g->client, keys, n, false, 0, &values, NULL, err);
    for (uint64_t i = 0; i < n && !status; i++) {
        *number = (first + i) % n_keys;
        *value_bytes += values[i].value_bytes;
        if (!values[i].seq) status = REPLOG_NOT_FOUND;
    }
    free(values);
    free(keys);
    return status;
}

static void measure_get(struct getters *g, uint64_t number) {
    size_t value_bytes = 0;
    replog_error err;
    uint64_t begin_ns = clock_mono_ns();
    replog_status status = g->batch > 1 ? get_many(g, &number, &value_bytes, &err)
                                        : get_one(g, number, &value_bytes, &err);
    uint64_t now_ns = clock_mono_ns();
    struct bench_figures *f = g->figures;
    mutex_lock(&g->mu);
    if (status == REPLOG_NOT_FOUND) {
        error_set(&err, status, "key number %" PRIu64 " is missing: write it with --fill", number);
        f->ended_early = "a key is missing";
        atomic_store(&g->ending, true);
    }
    if (status && !f->errors++) f->first_error = err;
    if (now_ns >= g->from_ns) {
        histogram_add(&f->latency, now_ns - begin_ns); /* a timeout is the slowest get */
        f->records += status ? 0 : g->batch;
        f->bytes += status ? 0 : value_bytes;
    }
    mutex_unlock(&g->mu);
}

static void *get_keys(void *arg) {
    struct getters *g = arg;
    uint64_t seed = clock_mono_ns() + atomic_fetch_add(&g->seed, 1), state = rng_next(&seed);
    while (!atomic_load(&g->ending)) {
        uint64_t n_keys = atomic_load(&g->n_keys);
        if (n_keys) measure_get(g, rng_next(&state) % n_keys);
        if (g->pause_ms) thread_sleep_ms(g->pause_ms);
    }
    return NULL;
}

/* Lets the threads run until `end_ns`, and joins them. */
static void finish_gets(struct getters *g, struct thread *threads, uint64_t n, uint64_t end_ns) {
    while (clock_mono_ns() < end_ns && !atomic_load(&g->ending) && !cli_interrupted())
        thread_sleep_ms(LOOK_MS);
    atomic_store(&g->ending, true);
    for (uint64_t i = 0; i < n; i++) thread_join(threads[i]);
    uint64_t now_ns = clock_mono_ns();
    g->figures->counted_ns = now_ns > g->from_ns ? now_ns - g->from_ns : 0;
    if (cli_interrupted()) g->figures->ended_early = "interrupted";
}

replog_status bench_get(const struct bench_load *load, const struct bench_keys *keys,
                        struct bench_figures *figures, replog_error *err) {
    struct thread threads[REPLOG_MAX_INFLIGHT] = {{0}};
    struct getters g = {.client = load->clients[0],
                        .from_ns = clock_mono_ns() + load->warmup_ms * 1000000u,
                        .batch = load->batch,
                        .n_keys = keys->get_to,
                        .mu = MUTEX_INITIALIZER,
                        .figures = figures};
    uint64_t n = 0;
    while (n < load->inflight && !thread_start(&threads[n], "get", get_keys, &g, err)) n++;
    bool ok = n == load->inflight;
    finish_gets(&g, threads, n, ok ? g.from_ns + load->count_ms * 1000000u : 0);
    return ok ? REPLOG_OK : err->status;
}

/* ---- The import */

struct import {
    const struct bench_load *load;
    const struct bench_keys *keys;
    struct getters *getters;
    struct bench_figures *figures; /* belongs to the callbacks until the appends are completed */
    uint64_t last_seq;             /* the same */
    atomic_bool failed;
};

struct sent {
    struct import *import;
    uint64_t at_ns, n_records;
};

static uint64_t lower(uint64_t a, uint64_t b) {
    return a < b ? a : b;
}

static void on_imported(void *user, replog_status status, const replog_append_result *result,
                        const replog_error *error) {
    struct sent *sent = user;
    struct import *im = sent->import;
    struct bench_figures *f = im->figures;
    if (status) {
        if (!f->errors++) f->first_error = *error;
        atomic_store(&im->failed, true);
    } else {
        histogram_add(&f->latency, clock_mono_ns() - sent->at_ns);
        f->records += sent->n_records;
        im->last_seq = result->last_seq;
        if (!f->errors) /* callbacks are in order, so all lower numbers exist */
            im->getters->n_keys = lower(im->keys->get_to, im->keys->fill_from + f->records);
    }
    free(sent);
}

/* Appends the keys from `first` to before `end`. Their values are random, so that the store cannot
 * compress them. */
static replog_status send_keys(struct import *im, replog_batch *batch, uint64_t *value,
                               uint64_t first, uint64_t end, replog_error *err) {
    const struct bench_load *load = im->load;
    replog_batch_clear(batch);
    for (uint64_t number = first; number < end; number++) {
        char key[KEY_BYTES];
        uint64_t seed = ~number, state = rng_next(&seed);
        for (uint64_t i = 0; i * 8 < load->size_bytes; i++) value[i] = rng_next(&state);
        const replog_extras *extras =
            load->extras ? load->extras[(number - first) % load->n_extras] : NULL;
        if (replog_batch_put_with(batch, key, write_key(number, key), value, load->size_bytes,
                                  extras, err))
            return err->status;
    }
    struct sent *sent = malloc(sizeof *sent);
    if (!sent) return error_no_memory(err, "the import");
    *sent = (struct sent){im, clock_mono_ns(), end - first};
    replog_status status =
        replog_append_async(load->clients[0], batch, &load->append, on_imported, sent, err);
    if (status) free(sent);
    return status;
}

static replog_status send_all(struct import *im, replog_error *err) {
    const struct bench_load *load = im->load;
    replog_batch *batch = replog_batch_new();
    uint64_t *value = malloc(load->size_bytes + 8), to = im->keys->fill_to;
    replog_status status = batch && value ? REPLOG_OK : error_no_memory(err, "the import");
    struct progress progress;
    progress_start(&progress);
    for (uint64_t at = im->keys->fill_from; at < to; at += load->batch) {
        if (status || atomic_load(&im->failed) || cli_interrupted()) break;
        status = send_keys(im, batch, value, at, lower(at + load->batch, to), err);
        if (progress_due(&progress)) progress_line("%" PRIu64 " of %" PRIu64 " keys", at, to);
    }
    progress_end(&progress);
    bench_drain(load);
    replog_batch_free(batch);
    free(value);
    return status;
}

replog_status bench_fill(const struct bench_load *load, const struct bench_keys *keys,
                         replog_client *getter, struct bench_figures *figures,
                         struct bench_figures *gets, replog_error *err) {
    struct getters g = {.client = getter,
                        .from_ns = clock_mono_ns(),
                        .pause_ms = PROBE_PAUSE_MS,
                        .batch = 1,
                        .n_keys = lower(keys->get_to, keys->fill_from),
                        .mu = MUTEX_INITIALIZER,
                        .figures = gets};
    struct import im = {.load = load, .keys = keys, .getters = &g, .figures = figures};
    struct thread thread = {0};
    if (keys->get_to && thread_start(&thread, "get", get_keys, &g, err)) return err->status;
    replog_status status = send_all(&im, err);
    uint64_t end_ns = clock_mono_ns();
    figures->counted_ns = end_ns - g.from_ns;
    figures->bytes = figures->records * load->size_bytes;
    if (figures->records < keys->fill_to - keys->fill_from)
        figures->ended_early = cli_interrupted() ? "interrupted" : "an append failed";
    else
        bench_wait_applied(load->clients[0], im.last_seq, end_ns, figures);
    if (figures->ended_early) atomic_store(&g.ending, true);
    if (keys->get_to) finish_gets(&g, &thread, 1, clock_mono_ns() + load->count_ms * 1000000u);
    return status;
}
