#include "sim_scan.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/check.h"
#include "base/clock.h"

enum {
    HELD_MS = 9000, /* HOLDS_LINGER_MS, without the time that the first message needs */
    TRUNCATE_MS = 300,
    NEXT_MS = 400,
    READ_RECORDS = 20,
    SLOW_US = 300000
};

static uint64_t rng;

void sim_scan_begin(struct sim *sim) {
    rng = sim_fork_rng(sim, "scan");
}

bool sim_scan_is_drawn(void) {
    return rng_between(&rng, 1, 4) == 1;
}

/* ---- The promise to keep the log */

/* A member keeps the log for some time after a scan, by its own clock, unless it ends. The others
 * do not wait for a released member, which can still serve a stale scan. */
struct promise {
    bool is_stale;
    uint64_t life[SIM_MAX_NODES + 1], clock_ms[SIM_MAX_NODES + 1];
};

static struct promise promise_now(const struct sim *sim) {
    struct promise p = {.life = {0}};
    for (uint64_t id = 1; id <= sim_n_nodes(sim); id++) {
        p.life[id] = sim_node_life(sim, id);
        p.clock_ms[id] = sim_node_clock_ms(sim, id);
    }
    return p;
}

/* Returns true if all members have run since `p`, and for none of them HELD_MS have passed. */
static bool is_due(const struct sim *sim, const struct promise *p) {
    for (uint64_t id = 1; id <= sim_n_nodes(sim); id++) {
        if (!sim_node_running(sim, id) || sim_node_life(sim, id) != p->life[id]) return false;
        if (sim_node_clock_ms(sim, id) - p->clock_ms[id] > HELD_MS) return false;
    }
    return true;
}

/* ---- One scan */

/* Chooses the keys, by their numbers: a prefix, a range, or both. */
static void draw_range(struct sim *sim, struct sim_scan *scan, replog_scan_options *o,
                       struct buffer *bytes) {
    static char prefix[3];
    uint64_t tens = rng_between(&rng, 0, scan->to / 10), kind = rng_between(&rng, 0, 5);
    if (kind <= 1) { /* keys are "k00", "k01" and so on */
        (void)snprintf(prefix, sizeof prefix, "k%u", (unsigned)tens % 10);
        o->prefix = prefix;
        o->prefix_bytes = 2;
        scan->from = (unsigned)tens * 10;
        if (scan->to > scan->from + 10) scan->to = scan->from + 10;
    }
    if (kind == 0 || kind == 2) {
        unsigned from = (unsigned)rng_between(&rng, 0, scan->to - 1);
        unsigned to = (unsigned)rng_between(&rng, from, scan->to - 1);
        struct slice key = sim_oracle_key(sim, from);
        o->from_key_bytes = key.size_bytes;
        buffer_append(bytes, key.data, key.size_bytes);
        key = sim_oracle_key(sim, to);
        o->to_key_bytes = key.size_bytes;
        buffer_append(bytes, key.data, key.size_bytes);
        CHECK(!bytes->failed);
        o->from_key = bytes->data;
        o->to_key = bytes->data + o->from_key_bytes;
        if (from > scan->from) scan->from = from;
        scan->to = to;
    }
}

/* The pairs of a reverse scan, which the oracle gets in the order of the keys. */
struct kept {
    replog_pair *pairs;
    size_t n, capacity;
};

static void keep(struct kept *k, const replog_pair *pair) {
    uint8_t *bytes = malloc(pair->key_bytes + pair->value_bytes);
    CHECK(bytes && ARRAY_GROW(k->pairs, k->n, k->capacity));
    memcpy(bytes, pair->key, pair->key_bytes);
    memcpy(bytes + pair->key_bytes, pair->value, pair->value_bytes);
    k->pairs[k->n++] = (replog_pair){bytes, pair->key_bytes, bytes + pair->key_bytes,
                                     pair->value_bytes, pair->seq};
}

/* Scans to the end, or to the limit. Sets *as_of_seq if that succeeds. */
static replog_status scan_store(struct sim_client *c, struct sim_scan *scan,
                                const replog_scan_options *o, uint64_t slow_us, uint64_t *as_of_seq,
                                replog_error *err) {
    replog_scan *open;
    replog_pair pair;
    replog_status status;
    struct kept kept = {0};
    uint64_t n = 0;
    scan->floor = sim_oracle_floor(c->sim);
    if (replog_scan_open(c->lib, o, &open, err))
        sim_fail(c->sim, "[client] client %u: replog_scan_open failed: %s", c->process.who,
                 err->text);
    for (; (status = replog_scan_next(open, &pair, err)) == REPLOG_OK && !c->process.dead; n++) {
        if (o->reverse)
            keep(&kept, &pair);
        else
            sim_oracle_scan_pair(c->sim, scan, replog_scan_as_of(open), &pair);
        if (slow_us && sim_client_goes_on(c)) sim_thread_sleep(rng_between(&rng, 0, slow_us));
    }
    *as_of_seq = replog_scan_as_of(open);
    replog_scan_close(open);
    bool has_ended = status == REPLOG_NOT_FOUND && !c->process.dead;
    while (kept.n > 0) {
        const replog_pair *last = &kept.pairs[--kept.n];
        if (has_ended) sim_oracle_scan_pair(c->sim, scan, *as_of_seq, last);
        free((void *)last->key);
    }
    free(kept.pairs);
    if (c->process.dead) return REPLOG_CANCELLED;
    sim_trace(c->sim, c->process.who, "scan of keys %u..%u%s: %s, as of %" PRIu64, scan->from,
              scan->to, scan->stale ? " stale" : "", replog_status_name(status), *as_of_seq);
    if (has_ended && (!o->limit || n != o->limit)) sim_oracle_scan_ended(c->sim, scan, *as_of_seq);
    return has_ended ? REPLOG_OK : status;
}

replog_status sim_scan_all(struct sim_client *c, uint32_t timeout_ms, replog_error *err) {
    struct sim_scan scan = {.who = c->process.who, .to = sim_oracle_n_keys(c->sim)};
    const replog_scan_options options = {.timeout_ms = timeout_ms};
    uint64_t as_of_seq;
    return scan_store(c, &scan, &options, 0, &as_of_seq, err);
}

/* ---- The log after it */

/* Requests that everything be dropped which the client has read, and more. */
static void truncate_log(struct sim_client *c) {
    uint64_t upto = sim_oracle_log_end(c->sim);
    replog_truncate_result result;
    replog_error err;
    if (upto == 0) return;
    sim_oracle_truncate_asked(c->sim, upto);
    if (replog_truncate(c->lib, upto, TRUNCATE_MS, &result, &err) == REPLOG_OK && !c->process.dead)
        sim_oracle_truncate_answered(c->sim, &result);
}

static void follow(struct sim_client *c, uint64_t as_of_seq, const struct promise *promise) {
    const replog_read_options options = {
        .from_seq = as_of_seq + 1, .follow = true, .markers = true};
    struct sim_read read = {.who = c->process.who,
                            .from = as_of_seq + 1,
                            .follow = true,
                            .markers = true,
                            .floor = sim_oracle_floor(c->sim)};
    replog_reader *reader;
    replog_entry entry;
    replog_error err = {.text = ""};
    replog_status status = REPLOG_OK;
    CHECK(replog_reader_open(c->lib, &options, &reader, &err) == REPLOG_OK);
    for (int n = 0; n < READ_RECORDS && status == REPLOG_OK && sim_client_goes_on(c); n++) {
        status = replog_reader_next(reader, NEXT_MS, &entry, &err);
        if (status == REPLOG_OK && !c->process.dead) sim_oracle_read_record(c->sim, &read, &entry);
        if (status == REPLOG_DEADLINE_EXCEEDED || status == REPLOG_UNAVAILABLE) status = REPLOG_OK;
    }
    replog_reader_close(reader);
    if (status == REPLOG_OUT_OF_RANGE && !c->process.dead && !sim_has_lost(c->sim) &&
        is_due(c->sim, promise) &&
        !sim_excuse(c->sim, EXCUSE_STALE_SCAN,
                    promise->is_stale && as_of_seq < sim_oracle_released_seq(c->sim)))
        sim_fail(c->sim,
                 "[held] client %u cannot follow the log after its scan as of %" PRIu64 ": %s",
                 c->process.who, as_of_seq, err.text);
}

void sim_scanner(void *arg) {
    struct sim_task *task = arg;
    struct sim_client *c = task->client;
    while (sim_client_goes_on(c)) {
        struct sim_scan scan = {.who = c->process.who,
                                .to = sim_oracle_n_keys(c->sim),
                                .stale = rng_between(&rng, 0, 3) == 0};
        replog_scan_options options = {.stale = scan.stale, .timeout_ms = sim_client_timeout_ms(c)};
        uint64_t kind = rng_between(&rng, 0, 3);
        options.reverse = kind == 0;
        if (kind == 1) options.limit = rng_between(&rng, 1, 10);
        struct buffer bytes = {0};
        replog_error err = {.text = ""};
        uint64_t as_of_seq = 0, slow_us = rng_between(&rng, 0, 2) ? 0 : SLOW_US;
        struct promise promise = promise_now(c->sim);
        promise.is_stale = scan.stale;
        draw_range(c->sim, &scan, &options, &bytes);
        replog_status status = scan_store(c, &scan, &options, slow_us, &as_of_seq, &err);
        buffer_free(&bytes);
        if (status == REPLOG_OK && rng_between(&rng, 0, 2) == 0) truncate_log(c);
        if (status == REPLOG_OK && sim_client_goes_on(c)) {
            sim_thread_sleep(rng_between(&rng, 0, 1000000));
            follow(c, as_of_seq, &promise);
        }
        if (sim_client_goes_on(c)) sim_thread_sleep(rng_between(&rng, 10000, 1000000));
    }
    c->n_tasks--;
    free(task);
}
