/* Passes committed blocks to the store. The store applies them in steps: every STEP_MS, every
 * STEP_BYTES, or at once if a read waits. Steps are combined because each step costs about as much
 * as an append, and no acknowledgement waits for the store. */
#include "core/log/replay.h"

#include "core/common/effects.h"
#include "core/common/members.h"
#include "core/common/queries.h"
#include "core/log/local_log.h"

enum { STEP_BYTES = 1 << 20, STEP_MS = 15, APPLY_BYTES = 1 << 20 /* limit of one APPLY */ };

enum { SAMPLE_MS = 10, CAUGHT_UP_MS = 500 };

/* ---- The lag */

static struct replay_sample *sample_at(struct replay *r, unsigned i) {
    return &r->samples[(r->first_sample + i) % REPLAY_SAMPLES];
}

/* Notes when the records up to `seq` were passed to the store. The distance of the samples grows
 * with the lag, so that the ring covers minutes. */
static void add_sample(struct replay *r, uint64_t seq, uint64_t now_ms) {
    struct replay_sample *last = r->n_samples ? sample_at(r, r->n_samples - 1) : NULL;
    if (last && (r->n_samples == REPLAY_SAMPLES || now_ms - last->ms < SAMPLE_MS + r->lag_ms / 16))
        last->seq = seq;
    else
        *sample_at(r, r->n_samples++) = (struct replay_sample){seq, now_ms};
}

static void update_lag(struct replay *r, uint64_t now_ms) {
    for (; r->n_samples > 0 && sample_at(r, 0)->seq <= r->applied_seq; r->n_samples--)
        r->first_sample = (r->first_sample + 1) % REPLAY_SAMPLES;
    r->lag_ms = r->n_samples ? now_ms - sample_at(r, 0)->ms : 0;
}

void replay_tick(struct core *c, bool has_followers) {
    struct replay *r = &c->replay;
    r->has_followers = has_followers;
    if (c->seeding.is_needed) r->n_samples = 0;
    update_lag(r, c->now_ms);
    if (r->is_lagging ? r->lag_ms >= CAUGHT_UP_MS : r->lag_ms < CORE_STORE_LAGS_MS) return;
    r->is_lagging = !r->is_lagging;
    if (r->is_lagging)
        log_problem(c->options.log, LOG_INFO, "store_lagging", log_u64("lag_ms", r->lag_ms),
                    log_u64("lag_bytes", local_log_bytes_above(c, r->applied_seq)));
    else
        log_event(c->options.log, LOG_INFO, "store_caught_up", log_u64("lag_ms", r->lag_ms));
}

uint64_t replay_follower_lag_ms(const struct core *c) {
    uint64_t most_ms = 0;
    for (unsigned i = 0; i < c->n_peers; i++) {
        const struct core_peer *p = &c->peers[i];
        if (p->report.store_lag_ms > most_ms && !p->report.space_low && core_peer_works(c, p) &&
            !members_is_standby(c, p->incarnation))
            most_ms = p->report.store_lag_ms;
    }
    return most_ms;
}

/* ---- Steps */

void replay_load(struct core *c, uint64_t applied_seq) {
    c->replay.applied_seq = c->replay.ordered_seq = applied_seq;
}

void replay_committed(struct core *c, uint64_t bytes) {
    c->replay.waiting_bytes += bytes;
}

void replay_applied(struct core *c, uint64_t seq) {
    c->replay.applied_seq = seq;
    c->replay.applied_ms = c->now_ms;
    window_acked(&c->replay.given, seq);
    update_lag(&c->replay, c->now_ms);
}

/* Returns the seq that jobs, timers or producers need in the store. */
static uint64_t wanted_seq(const struct core *c) {
    return max_u64(max_u64(c->jobs.wanted_seq, c->timers.wanted_seq), c->producers.wanted_seq);
}

static bool is_due(const struct core *c) {
    const struct replay *r = &c->replay;
    /* Readers get the records of named logs from the store. One step at a time is enough. */
    if (r->has_followers && c->catalog.changed_seq > r->ordered_seq &&
        r->applied_seq == r->ordered_seq)
        return true;
    if (wanted_seq(c) > r->ordered_seq && r->applied_seq == r->ordered_seq) return true;
    return c->now_ms - r->ordered_ms >= STEP_MS || c->reads.n > 0 || r->waiting_bytes >= STEP_BYTES;
}

/* Returns the last seq that the store may apply: it must be committed and durable on this member.
 * Otherwise the store could be ahead of the log after a power failure, and would be unusable. With
 * --sync none, PERSISTED does not mean durable, so this function checks synced_seq. */
static uint64_t applicable_seq(struct core *c, uint64_t safe_seq, struct core_effects *fx) {
    uint64_t synced_seq = c->log.synced_seq;
    if (c->options.acks_are_durable || safe_seq <= synced_seq) return safe_seq;
    if (c->reads.n > 0 || wanted_seq(c) > synced_seq) local_log_request_sync(c, safe_seq, fx);
    return synced_seq;
}

static void order_step(struct core_effects *fx, uint64_t seq, struct blob_slice blocks) {
    struct core_effect *e = fx_add(fx, CORE_FX_APPLY);
    e->apply.seq = seq;
    e->apply.blocks = blocks;
}

/* Adds APPLY effects up to upto_seq. Includes blocks that are in memory, up to apply_given_bytes
 * that are not applied yet. The store reads the other blocks from the log. */
static void order(struct core *c, uint64_t upto_seq, struct core_effects *fx) {
    struct replay *r = &c->replay;
    uint64_t next_seq = r->ordered_seq + 1, last_seq = r->ordered_seq;
    struct blob_slice blocks;
    while (window_open(&r->given, c->options.apply_given_bytes) &&
           tail_slice(&c->log.tail, next_seq, upto_seq, APPLY_BYTES, &blocks, &last_seq)) {
        order_step(fx, last_seq, blocks);
        window_add(&r->given, last_seq, blocks.size_bytes);
        next_seq = last_seq + 1;
    }
    if (last_seq < upto_seq) order_step(fx, upto_seq, (struct blob_slice){0});
    r->ordered_seq = upto_seq;
    r->ordered_ms = c->now_ms;
    add_sample(r, upto_seq, c->now_ms);
    /* A member that catches up knows that blocks are committed before they are durable here. */
    bool is_ahead = upto_seq < raft_commit(c->raft);
    r->waiting_bytes = is_ahead ? tail_bytes_above(&c->log.tail, upto_seq) : 0;
}

void replay_pump(struct core *c, uint64_t safe_seq, struct core_effects *fx) {
    if (c->seeding.is_needed) return;
    uint64_t upto_seq = applicable_seq(c, safe_seq, fx);
    if (upto_seq > c->replay.ordered_seq && is_due(c)) order(c, upto_seq, fx);
}
