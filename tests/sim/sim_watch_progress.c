/* sim_watch_progress.c: checks after the faults that the cluster goes on, and at the end that all
 * members agree. */
#include <inttypes.h>

#include "base/check.h"
#include "core/common/queries.h"
#include "sim_net.h"
#include "sim_watch_impl.h"
#include "sim_witness.h"

enum {
    PROBE_TOKENS = 1 << 20,
    PROBE_EVERY_US = 150000,
    SETTLE_US = 100000,
    SETTLE_NONE_US = 600000,
    SETTLE_JAM_US = 3000000,
    TRIAL_MS = 4000 /* longer than a write to a slow disk */
};
#define PROBE_TOKEN (UINT64_MAX - PROBE_TOKENS)

static void post_probe(struct sim *sim, const struct sim_member *m) {
    struct block_builder b;
    replog_error err;
    struct core_event ev = {.type = CORE_EV_APPEND, .token = PROBE_TOKEN + sim->watch->probes++};
    ev.append.ack = ACK_QUORUM;
    block_begin(&b);
    static const uint8_t text[] = "is there progress?";
    CHECK(block_add(&b, REPLOG_OP_PUT, (struct slice){0}, (struct slice){text, sizeof text},
                    &err) == REPLOG_OK);
    ev.append.block = block_finish(&b, &ev.append.n_records, &ev.append.flags);
    CHECK(ev.append.block);
    ev.deadline_ms = sim_member_mono_ms(m) + 1000;
    sim_node_post(sim, m->id, &ev);
    blob_unref(ev.append.block);
    block_builder_free(&b);
}

static void probe(struct sim *sim, void *arg, uint64_t tag) {
    struct sim_watch *w = sim->watch;
    (void)arg;
    (void)tag;
    struct sim_member *m = sim_member_leader(sim);
    if (w->probe_seq) return;
    if (!m || w->probes >= PROBE_TOKENS) {
        sim_after(sim, PROBE_EVERY_US, probe, NULL, 0);
        return;
    }
    post_probe(sim, m);
}

bool sim_watch_reply(struct sim *sim, const struct replica_reply *reply) {
    if (reply->token < PROBE_TOKEN)
        return sim_reuse_reply(sim, reply) || sim_witness_reply(sim, reply);
    struct sim_watch *w = sim->watch;
    sim_trace(sim, 0, "probe: %s %s", replog_status_name(reply->status),
              replica_reply_error(reply));
    if (reply->status == REPLOG_OK)
        w->probe_seq = reply->append.last_seq;
    else
        sim_after(sim, PROBE_EVERY_US, probe, NULL, 0);
    return true;
}

static void still_there(struct sim *sim, const char *when) {
    (void)sim_excuse(sim, EXCUSE_NO_MAJORITY, !sim_must_progress(sim));
    for (uint64_t id = 1; id <= sim->n_nodes; id++) {
        const struct sim_member *m = sim_member(sim, id);
        if (!m->running && !m->excused)
            sim_fail(sim, "[liveness] %s, member %" PRIu64 " is down, but its disk is not damaged",
                     when, id);
    }
}

bool sim_watch_scan_lingers(const struct sim *sim, uint64_t seq) {
    for (uint64_t id = 1; id <= sim->n_nodes; id++) {
        const struct sim_member *m = sim_member(sim, id);
        for (unsigned i = 0; m->running && i < m->node->holds.n; i++) {
            const struct hold *h = &m->node->holds.items[i];
            if (h->is_scan && h->seq <= seq && h->until_ms >= m->node->now_ms) return true;
        }
    }
    return false;
}

bool sim_watch_gone_holds(const struct sim *sim, uint64_t seq) {
    enum { TRIM_MS = 1500 }; /* the next round of the keeper */
    for (uint64_t id = 1; id <= sim->n_nodes; id++) {
        const struct core *c = sim_member(sim, id)->node;
        if (!sim_member(sim, id)->running || !core_is_leader(c)) continue;
        for (const struct core_peer *p = c->peers; p < c->peers + c->n_peers; p++)
            if (!config_find_directory(&c->members.current.config, p->incarnation) &&
                p->report.hold_seq && p->report.hold_seq <= seq &&
                core_silence_ms(c, p) < HOLDS_LINGER_MS + TRIM_MS)
                return true;
    }
    return false;
}

/* Returns true if a majority is neither damaged nor apart. */
static bool is_majority_whole(const struct sim *sim) {
    return sim->must_go_on || sim->n_nodes - sim_n_destroyed(sim) > sim->n_nodes / 2;
}

/* Returns true if a preferred leader had given way, and has just taken over again after its rest.
 * It needs some time to notice that its fault remains. */
static bool is_on_trial(const struct sim_member *leader) {
    const struct core *c = leader->node;
    return leader->sim->priorities[leader->id] > 1 && c->handover_claim.rest_ms &&
           c->now_ms - c->presence.leads_since_ms < TRIAL_MS;
}

/* Returns true if a preferred leader has had nothing to write but the first record of its term. It
 * judges its disk by several writes. */
static bool is_untried(const struct sim_member *leader) {
    const struct raft *raft = leader->node->raft;
    return leader->sim->priorities[leader->id] > 1 && raft_last(raft) > wal_base(leader->wal).seq &&
           raft_term_at(raft, raft_last(raft) - 1) != raft_term(raft);
}

/* Appends until the leader gives way, at most for the time in which a request must succeed. */
static void try_leader(struct sim *sim, const struct sim_member *leader) {
    uint64_t until_us = sim->now_us + 1000 * (uint64_t)sim_sure_ms(sim);
    sim_trace(sim, (unsigned)leader->id, "must notice its fault");
    while (sim_member_leader(sim) == leader && sim->now_us < until_us) {
        post_probe(sim, leader);
        sim_run_until(sim, sim->now_us + PROBE_EVERY_US);
    }
    sim_run_until(sim, sim->now_us + SETTLE_NONE_US);
}

/* A slow disk would delay everybody who reads from the leader. */
static void check_leaders_disk(struct sim *sim) {
    const struct sim_member *leader = sim_member_leader(sim);
    /* The successor may be the other member that is half alive. */
    for (int i = 0;
         i < 2 && leader && leader->is_useless && (is_on_trial(leader) || is_untried(leader));
         i++) {
        (void)sim_excuse(sim, EXCUSE_ON_TRIAL, true);
        try_leader(sim, leader);
        leader = sim_member_leader(sim);
    }
    if (leader && leader->is_useless)
        sim_fail(sim,
                 "[slow-disk] member %" PRIu64 " still leads, although it is slow or cannot serve",
                 leader->id);
}

/* Returns true until the members have recovered from the last message that jammed a link. */
static bool may_be_jammed(struct sim *sim) {
    uint64_t until_us = sim_net_jammed_us(sim) + 4000 * (uint64_t)sim->core_options.election_ms;
    return sim_excuse(sim, EXCUSE_JAMMED, sim->now_us < until_us);
}

void sim_watch_healed(struct sim *sim) {
    still_there(sim, "after the faults");
    /* A leader may just be handing over to a member with a higher priority. */
    for (int i = 0; i < 10 && !sim_member_leader(sim); i++) sim_run_until(sim, sim->now_us + 10000);
    /* A forwarded batch jams its link again after each election, until its client gives up. */
    while (!sim_member_leader(sim) && may_be_jammed(sim) && sim->now_us < sim->end_us)
        sim_run_until(sim, sim->now_us + 10000);
    if (!sim_member_leader(sim) && is_majority_whole(sim))
        sim_fail(sim,
                 "[liveness] no progress: %" PRIu64 " ms after the last fault no leader is "
                 "ready, with %u of %u members damaged",
                 (sim->healed_us - sim->quiet_us) / 1000, sim_n_destroyed(sim), sim->n_nodes);
    if (is_majority_whole(sim)) watch_check_repaired(sim);
    probe(sim, NULL, 0);
}

/* Checks after a loss (--sync none) that all running members agree, except those that are apart. */
static void check_agree(struct sim *sim) {
    struct wal_pos first = {0}, pos;
    uint64_t end = sim->watch->probe_seq;
    for (uint64_t id = 1; id <= sim->n_nodes; id++) {
        struct sim_member *m = sim_member(sim, id);
        struct replica_view s;
        if (!m->running || m->excused || sim_watch_is_apart(m)) continue;
        core_view(m->node, &s);
        if (s.commit_seq < end)
            sim_fail(sim,
                     "[liveness] no progress: member %" PRIu64 " has committed %" PRIu64 " at "
                     "the end, others %" PRIu64 ", and nobody refused it%s%s",
                     id, s.commit_seq, end, s.refused[0] ? "; refused: " : "", s.refused);
        if (wal_base(m->wal).seq > end || wal_pos_at(m->wal, end, &pos, NULL) != REPLOG_OK)
            continue;
        if (first.seq == 0) first = pos;
        if (pos.seq != first.seq || pos.chain != first.chain)
            sim_fail(sim,
                     "[committed] member %" PRIu64 " has committed seq %" PRIu64 " of term %" PRIu64
                     ", another member that of term %" PRIu64,
                     id, pos.seq, pos.term, first.term);
    }
    watch_check_same_stores(sim);
}

void sim_watch_finish(struct sim *sim) {
    struct sim_watch *w = sim->watch;
    if (is_majority_whole(sim)) watch_await_recovery(sim);
    still_there(sim, "at the end");
    (void)sim_excuse(sim, EXCUSE_MEMBER_OUT, sim->must_go_on || sim_n_destroyed(sim) > 0);
    check_leaders_disk(sim);
    if (!is_majority_whole(sim)) return;
    if (!w->probe_seq)
        sim_fail(sim, "[liveness] no progress: no append after the faults was committed");
    if (w->lost) {
        check_agree(sim);
        return;
    }
    /* not counting the newest blocks: members write checkpoints at any time, and with --sync none
     * the store waits for a sync in the background */
    uint64_t settle_us = sim->sync == SIM_SYNC_NONE ? SETTLE_NONE_US : SETTLE_US;
    if (may_be_jammed(sim)) settle_us = SETTLE_JAM_US;
    size_t n = w->n_truth;
    while (n > 0 && w->truth[n - 1].reported_us + settle_us > sim->now_us) n--;
    uint64_t end = n ? w->truth[n - 1].end.seq : 0;
    for (uint64_t id = 1; id <= sim->n_nodes; id++) {
        struct sim_member *m = sim_member(sim, id);
        if (!m->running || m->excused) continue;
        struct replica_view s;
        core_view(m->node, &s);
        if (s.applied_seq < end || s.commit_seq < end)
            sim_fail(sim,
                     "[liveness] no progress: member %" PRIu64 " has seq %" PRIu64
                     " (committed %" PRIu64 ", applied %" PRIu64 ") at the end, but %" PRIu64
                     " are committed%s%s",
                     id, s.last_seq, s.commit_seq, s.applied_seq, end,
                     s.refused[0] ? "; refused: " : "", s.refused);
        watch_check_store(m);
        watch_check_end_is_current(m);
    }
}
