/* The limits that the appends of both ports share, and their renewal in each tick. */
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "replica/peer/inspect.h"
#include "server/call/usage.h"
#include "server/methods/append_impl.h"
#include "server/methods/services.h"

enum {
    MIN_STREAMS = 1024, /* the limit of streams is at least this */
    SWEEP_MS = 15,      /* interval between two checks of the calls of parked appends */
};

replog_status appends_start(struct server *s, replog_error *err) {
    struct appends *all = calloc(1, sizeof *all);
    if (all) all->pace = pace_new(s->pace_floor_ns);
    if (!all || !all->pace) {
        free(all);
        return error_no_memory(err, "the appends");
    }
    gate_init(&all->gate, 0);
    gate_init(&all->gate_all, 0);
    gate_init(&all->gate_large, REPLOG_MAX_LARGE_BATCH_BYTES);
    s->appends = all;
    appends_set_limit(s);
    mutex_init(&s->appends->lock);
    return REPLOG_OK;
}

void appends_set_limit(struct server *s) {
    /* the sum is below the replica's limit, so that streams are paused before appends are
     * rejected */
    atomic_store(&s->appends->gate_bytes, s->options.pending_bytes / 2);
    atomic_store(&s->appends->gate.limit, s->options.pending_bytes / 2);
    atomic_store(&s->appends->gate_all.limit, s->options.pending_bytes / 4);
    atomic_store(&s->appends->max_parked_bytes, 2 * s->options.pending_bytes);
    uint64_t streams = 2 * s->options.max_connections;
    atomic_store(&s->appends->max_streams, streams > MIN_STREAMS ? streams : MIN_STREAMS);
}

uint64_t appends_inflight_bytes(struct server *s) {
    return atomic_load(&s->appends->gate.inflight) + atomic_load(&s->appends->gate_all.inflight) +
           atomic_load(&s->appends->gate_large.inflight) + pace_parked_bytes(s->appends->pace);
}

struct gate *appends_gate(struct server *s, bool is_oversized) {
    return is_oversized ? &s->appends->gate_large : &s->appends->gate;
}

struct pace *appends_pace(struct server *s) {
    return s->appends->pace;
}

bool appends_park(struct server *s, struct pace_flow *flow, struct pace_entry *entry) {
    stats_add(&s->stats.appends_paced, 1);
    return pace_park(s->appends->pace, flow, entry, s->appends->max_parked_bytes);
}

/* ---- Time */

static bool is_over(const struct pace_entry *entry) {
    return entry->cannot_wait(entry);
}

void appends_sweep(struct server *s) {
    for (struct pace_entry *list = pace_remove(s->appends->pace, is_over), *next; list;
         list = next) {
        next = list->next;
        list->leave(list, REPLOG_RESOURCE_EXHAUSTED,
                    "the store is too slow for this append with keys: retry later");
    }
}

/* Lets only twice as much wait for the links as they have in flight. A new client then waits for a
 * fraction of a second, however much the others send. */
static void follow_links(struct server *s) {
    uint64_t bytes = replica_quorum_bytes(s->replica), most = atomic_load(&s->appends->gate_bytes);
    atomic_store(&s->appends->gate.limit, bytes < most / 3 ? 3 * bytes : most);
}

/* Returns the time of the quickest hundredth of all syncs. Those of large writes take longer. */
static uint64_t quick_sync_us(const struct stats_histogram *syncs) {
    uint64_t n_all = 0;
    unsigned i = 0;
    for (unsigned k = 0; k < STATS_BUCKETS; k++) n_all += stats_get(&syncs->buckets[k]);
    for (uint64_t n = 0;
         i + 2 < STATS_BUCKETS && (n += stats_get(&syncs->buckets[i])) < n_all / 100;)
        i++;
    return stats_bound_us(i);
}

static uint64_t lone_append_ms(struct server *s) {
    uint64_t longest_us = 0;
    if (!usage_shares(s)->limit_bytes) return 0; /* saves a lone caller the work */
    struct replica_view view;
    replica_view(s->replica, &view);
    for (unsigned i = 0; i < view.n_peers; i++)
        if (!config_is_standby(&view.config.members[i]))
            longest_us =
                max_u64(longest_us, inspect_round_trip_us(s->replica, view.peers[i].incarnation));
    return (longest_us + quick_sync_us(&replica_stats(s->replica)->sync)) / 1000;
}

void appends_tick(struct server *s) {
    struct appends *all = s->appends;
    if (!all) return;
    follow_links(s);
    shares_tick(usage_shares(s), clock_mono_ms(), all->gate.limit, lone_append_ms(s));
    const struct replica_stats *stats = replica_stats(s->replica);
    struct pace_sample sample = {.now_ns = clock_mono_ns(),
                                 .cost = stats_get(&stats->store_cost),
                                 .busy_ns = stats_get(&stats->store_busy_ns),
                                 .lags = replica_store_lags(s->replica)};
    if (replica_is_draining(s->replica)) sample.lags.leads = false; /* it refuses all appends */
    pace_tick(all->pace, &sample);
    struct pace_entry *entry;
    /* More bytes at once could exceed the limits of the replica. */
    for (uint64_t bytes = 0; bytes <= all->gate.limit / 2 && (entry = pace_take(all->pace));) {
        bytes += entry->size_bytes;
        entry->leave(entry, REPLOG_OK, NULL);
    }
    if (sample.now_ns / 1000000 - all->swept_ms < SWEEP_MS) return;
    all->swept_ms = sample.now_ns / 1000000;
    appends_sweep(s);
}
