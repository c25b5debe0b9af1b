#include "sim_shape.h"

#include <stdio.h>

#include "base/clock.h"
#include "sim_features.h"
#include "sim_node.h"
#include "sim_priority.h"
#include "sim_versions.h"

static void draw_options(struct sim *sim, uint64_t *rng) {
    struct core_options *o = &sim->core_options;
    uint32_t election_ms = (uint32_t)rng_between(rng, 200, 800);
    uint32_t heartbeat_ms = (uint32_t)rng_between(rng, 20, election_ms / 4);
    sim->segment_bytes = (uint32_t)rng_between(rng, 1, 3) * 65536;
    sim->pool_segments = (uint32_t)rng_between(rng, 0, 3);
    unsigned mode = (unsigned)rng_between(rng, 1, 100);
    sim->sync = mode <= 64 ? SIM_SYNC_ALWAYS : mode <= 90 ? SIM_SYNC_BATCH : SIM_SYNC_NONE;
    bool small = rng_between(rng, 0, 1);
    sim_priority_plan(sim);
    o->time_step_ms = 2 * election_ms; /* so that the time also steps within a run */
    o->heartbeat_ms = heartbeat_ms;
    o->election_ms = election_ms;
    o->stall_ms = (uint32_t)rng_between(rng, 500, 3000);
    o->peer_window_bytes = small ? rng_between(rng, 4096, 65536) : 8u << 20;
    o->tail_bytes = rng_between(rng, 0, 1) ? rng_between(rng, 2048, 65536) : 8u << 20;
    o->apply_given_bytes = rng_between(rng, 0, 1) ? rng_between(rng, 1024, 65536) : 8u << 20;
    o->pending_bytes = rng_between(rng, 0, 3) ? 16u << 20 : rng_between(rng, 20000, 200000);
    o->compaction_bytes = UINT64_C(96) << sim->options.seed % 7; /* a lap takes 1 to 96 keys */
    o->checkpoint_bytes = rng_between(rng, 0, 1) ? rng_between(rng, 2000, 200000) : 64u << 20;
    o->checkpoint_ms = rng_between(rng, 0, 1) ? rng_between(rng, 100, 3000) : 60000;
    o->acks_are_durable = sim->sync != SIM_SYNC_NONE;
    if (rng_between(rng, 1, 100) <= 30) o->retain_bytes = rng_between(rng, 50000, 400000);
    if (rng_between(rng, 1, 100) <= 10) o->retain_ms = rng_between(rng, 500, 5000);
    for (uint64_t id = 1; id <= sim->n_nodes; id++) {
        struct config_member *c = &o->cluster.members[o->cluster.n_members++];
        c->id = id;
        snprintf(c->address, sizeof c->address, "node%u:7400", (unsigned)id);
    }
}

/* Some runs have a retention by time that is much longer than the run. Whatever the wall clocks do,
 * it must drop nothing. */
static void draw_retention(struct sim *sim) {
    uint64_t rng = sim_fork_rng(sim, "retention");
    if (rng_between(&rng, 1, 100) > 40) return;
    sim->core_options.retain_bytes = 0;
    sim->core_options.retain_ms =
        rng_between(&rng, SIM_LONG_RETENTION_MS, 40 * (uint64_t)SIM_LONG_RETENTION_MS);
}

static unsigned draw_n_nodes(uint64_t *rng) {
    static const unsigned often[] = {3, 3, 3, 3, 5, 5, 5, 4, 2, 1, 7, 6};
    return often[rng_between(rng, 0, sizeof often / sizeof *often - 1)];
}

/* Draws how spare segments are filled. Some segments are so large that this takes several steps. */
static void draw_spares(struct sim *sim) {
    uint64_t rng = sim_fork_rng(sim, "spares");
    sim->fills_ahead = rng_between(&rng, 1, 100) <= 80;
    if (rng_between(&rng, 1, 100) <= 10)
        sim->segment_bytes = (uint32_t)rng_between(&rng, 17, 32) * 65536;
}

/* Lets some leaders take their stores for slow, so that they park appends. Lets some stores apply
 * the log in small steps, so that they lag. */
static void draw_slices(struct sim *sim) {
    uint64_t rng = sim_fork_rng(sim, "slices"), pace_rng = sim_fork_rng(sim, "pace");
    if (rng_between(&pace_rng, 1, 100) <= 30)
        sim->pace_floor_ns = rng_between(&pace_rng, 500, 20000);
    if (rng_between(&rng, 1, 100) > 40) return;
    sim->slice_bytes = rng_between(&rng, 500, 8000);
}

/* Lets some runs read the whole log early. replogd does so after an hour. */
static void draw_scrub(struct sim *sim) {
    uint64_t rng = sim_fork_rng(sim, "scrub");
    if (rng_between(&rng, 1, 100) <= 30) sim->scrub_ms = rng_between(&rng, 200, 8000);
}

/* Lets the stores of some runs omit entries without an error, as RocksDB can. */
static void draw_skips(struct sim *sim) {
    uint64_t rng = sim_fork_rng(sim, "skips");
    if (rng_between(&rng, 1, 100) <= 50) sim->skip_percent = (unsigned)rng_between(&rng, 5, 50);
}

/* Lets some runs keep so few sessions that old ones are evicted. */
static void draw_sessions(struct sim *sim) {
    uint64_t rng = sim_fork_rng(sim, "sessions");
    if (rng_between(&rng, 1, 100) <= 20) sim->max_sessions = rng_between(&rng, 1, 6);
    sim->core_options.session_use_ms = (uint32_t)rng_between(&rng, 20, 400);
}

static void choose_features(struct sim *sim, const bool has[SIM_N_FEATURES]) {
    sim->has_logs = has[SIM_LOGS];
    sim->has_jobs = has[SIM_JOBS];
    sim->has_bulk = has[SIM_BULK];
    sim->has_extras = has[SIM_EXTRAS];
    sim->has_compression = has[SIM_COMPRESSION];
    sim->has_kafka = has[SIM_KAFKA];
    sim->has_compaction = has[SIM_COMPACTION];
    sim->has_no_view = has[SIM_NO_VIEW];
    sim->has_new_policy = has[SIM_NEW_POLICY];
    sim->has_large = has[SIM_LARGE];
    sim->has_users = has[SIM_USERS];
    sim->has_txns = has[SIM_TXNS];
    sim->has_store_rot = has[SIM_STORE_ROT];
    sim->has_erasure = has[SIM_ERASURE];
    sim->has_quotas = has[SIM_QUOTAS];
    sim->has_shares = has[SIM_SHARES];
}

/* Gives few open jobs to most runs with shared consumers. */
static void draw_jobs(struct sim *sim) {
    static const uint32_t windows[] = {1, 2, 4, 8, 8, 16, 64, REPLOG_MAX_OPEN_JOBS};
    uint64_t rng = sim_fork_rng(sim, "jobs");
    if (sim->has_jobs) sim->core_options.max_open_jobs = windows[rng_between(&rng, 0, 7)];
}

/* With small segments, named logs often fill the WAL. They must not count for the retention of the
 * default log. */
static void draw_logs(struct sim *sim) {
    uint64_t rng = sim_fork_rng(sim, "logs");
    if (!sim->has_logs) return;
    if (rng_between(&rng, 1, 4) > 1) sim->segment_bytes = 65536;
    if (rng_between(&rng, 1, 3) > 1) return;
    sim->core_options.retain_bytes = rng_between(&rng, 200000, 1000000);
    sim->core_options.retain_ms = 0;
}

/* With a small disk, an outage of the archive leaves a gap. */
static void draw_archive(struct sim *sim) {
    uint64_t rng = sim_fork_rng(sim, "archive");
    sim->keep_ms = rng_between(&rng, 1000, 5000);
    sim->core_options.local_bytes = rng_between(&rng, 40000, 150000);
    if (rng_between(&rng, 1, 4) > 1) sim->segment_bytes = 65536;
    if (rng_between(&rng, 1, 4) == 1)
        sim->core_options.disk_bytes = rng_between(&rng, 100000, 1000000);
}

/* Lets some runs with extras reach the limit of timers. */
static void draw_extras(struct sim *sim) {
    uint64_t rng = sim_fork_rng(sim, "extras");
    if (sim->has_extras && rng_between(&rng, 1, 6) == 1) sim->core_options.max_timers = 30;
}

/* Lets some runs with Kafka's protocol fill the table of producers. */
static void draw_kafka(struct sim *sim) {
    uint64_t rng = sim_fork_rng(sim, "kafka");
    if (!sim->has_kafka || rng_between(&rng, 1, 6) > 1) return;
    sim->core_options.max_producers = 3;
    sim->core_options.producer_use_ms = UINT32_MAX;
}

void sim_shape_draw(struct sim *sim, uint64_t *rng) {
    unsigned n_nodes = draw_n_nodes(rng);
    sim->n_nodes = sim->options.n_nodes ? sim->options.n_nodes : n_nodes;
    bool has[SIM_N_FEATURES];
    sim_features_of(sim->options.seed, has);
    choose_features(sim, has);
    draw_options(sim, rng);
    draw_spares(sim);
    draw_slices(sim);
    draw_sessions(sim);
    draw_scrub(sim);
    draw_skips(sim);
    sim_versions_draw(sim);
    draw_retention(sim);
    draw_jobs(sim);
    draw_logs(sim);
    if (has[SIM_ARCHIVE]) draw_archive(sim);
    draw_extras(sim);
    draw_kafka(sim);
    if (sim->has_erasure) sim->core_options.erase_ms = 1000 + (uint32_t)(sim->options.seed % 5000);
}
