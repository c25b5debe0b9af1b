/* sim_watch_lives.c: checks across restarts of a member: it must still have what it promised
 * before. A member with a damaged disk may refuse to start, but if it starts, it must have
 * everything. */
#include <inttypes.h>
#include <string.h>

#include "sim_watch_impl.h"

static void check_tail(const struct sim_member *m, const struct record *r) {
    uint64_t tail = wal_tail(m->wal).seq;
    const char *damaged = m->damage & SIM_DISK_DAMAGED ? ", which is damaged" : "";
    if (tail < r->promised_seq)
        sim_fail(m->sim,
                 "[lost] member %" PRIu64 " restarts with a log up to seq %" PRIu64 "%s, but had "
                 "acknowledged %" PRIu64,
                 m->id, tail, damaged, r->promised_seq);
    /* includes what only a leader has acknowledged (ACK LEADER) */
    if (tail < r->durable_seq)
        sim_fail(m->sim,
                 "[lost] member %" PRIu64 " restarts with a log up to seq %" PRIu64 "%s, but it "
                 "was durable up to %" PRIu64 " when the process ended",
                 m->id, tail, damaged, r->durable_seq);
    if (tail < r->claimed_seq)
        sim_fail(m->sim,
                 "[lost] member %" PRIu64 " restarts with a log up to seq %" PRIu64 "%s, but had "
                 "reported %" PRIu64 " as committed",
                 m->id, tail, damaged, r->claimed_seq);
}

static void check_vote(const struct sim_member *m, const struct record *r) {
    struct wal_vote vote = wal_vote(m->wal);
    uint64_t tail_term = wal_tail(m->wal).term;
    uint64_t known_term = vote.term > tail_term ? vote.term : tail_term;
    bool forgot =
        vote.term < r->promised_vote.term ||
        (vote.term == r->promised_vote.term && vote.voted_for != r->promised_vote.voted_for);
    if (forgot)
        sim_fail(m->sim,
                 "[vote] member %" PRIu64 " restarts with term %" PRIu64 ", vote %" PRIu64 ", "
                 "but had voted in term %" PRIu64 " for %" PRIu64,
                 m->id, vote.term, vote.voted_for, r->promised_vote.term,
                 r->promised_vote.voted_for);
    if (known_term < r->promised_term)
        sim_fail(m->sim,
                 "[vote] member %" PRIu64 " restarts with term %" PRIu64 ", but had sent "
                 "messages of term %" PRIu64,
                 m->id, known_term, r->promised_term);
}

static void check_bootstrap(const struct sim_member *m, const struct record *r) {
    enum wal_bootstrap bootstrap = wal_identity(m->wal).bootstrap;
    if (bootstrap < r->bootstrap || wal_base(m->wal).seq < r->base_seq)
        sim_fail(m->sim,
                 "[restart] member %" PRIu64 " restarts with bootstrap state %d and a log after "
                 "seq %" PRIu64 ", but had saved %d and %" PRIu64,
                 m->id, (int)bootstrap, wal_base(m->wal).seq, (int)r->bootstrap, r->base_seq);
}

void sim_watch_up(struct sim_member *m) {
    struct record *r = watch_record(m);
    if (m->damage & SIM_OLD_COPY)
        sim_fail(m->sim, "[copy] member %" PRIu64 " starts with an old copy of its directory",
                 m->id);
    const struct sim_watch *w = m->sim->watch;
    if (m->sim->unchecked) return;
    watch_check_version(m);
    if (r->again_seq && wal_base(m->wal).seq == r->again_seq) {
        /* blocks after that conflicted with committed ones */
        if (r->promised_seq > r->again_seq) r->promised_seq = r->again_seq;
        if (r->durable_seq > r->again_seq) r->durable_seq = r->again_seq;
    }
    /* with --sync none, the commit seq is not saved, so the member may follow a shorter log */
    uint64_t certain = w->n_truth ? w->truth[w->n_truth - 1].end.seq : 0;
    if (w->lost && r->claimed_seq > certain) r->claimed_seq = certain;
    r->earlier_seq = r->claimed_seq;
    r->erased_seq = 0;
    r->apart = false;
    r->read_seq = 0;
    r->blind = false;
    r->changed = true;
    r->leader_term = 0;
    r->cuts = 0;
    r->flushes = false;
    r->votes = r->vote_steps = 0;
    memset(r->received_ms, 0, sizeof r->received_ms);
    check_tail(m, r);
    watch_check_knows_commit(m);
    check_vote(m, r);
    check_bootstrap(m, r);
    watch_check_store(m);
    watch_check_base(m);
}

void sim_watch_down(struct sim_member *m) {
    struct record *r = watch_record(m);
    wal_reader_close(r->reader);
    r->reader = NULL;
    r->durable_seq = watch_durable_of(m);
    r->synced_seq = wal_durable(m->wal).seq;
    if (r->synced_seq > r->durable_seq) r->synced_seq = r->durable_seq;
    m->leads_term = 0;
}

/* ---- Losses with --sync none */

bool sim_has_lost(const struct sim *sim) {
    return sim->watch && sim->watch->lost;
}

uint64_t sim_node_wiped_seq(const struct sim *sim, uint64_t id) {
    return sim->watch ? sim->watch->records[id].wiped_seq : 0;
}

bool sim_watch_is_apart(const struct sim_member *m) {
    return watch_record(m)->apart;
}

unsigned watch_n_synced(const struct sim *sim, uint64_t seq) {
    unsigned n = 0;
    for (uint64_t id = 1; id <= sim->n_nodes; id++) {
        const struct sim_member *k = sim_member(sim, id);
        const struct record *r = watch_record(k);
        uint64_t synced = k->running ? wal_durable(k->wal).seq : r->synced_seq;
        n += r->claimed_seq >= seq && synced >= seq;
    }
    return n;
}

/* A process does not know what earlier ones have reported as committed, so it may follow others
 * that have lost it. */
static void forget_earlier_claims(const struct sim *sim, uint64_t certain_seq) {
    for (uint64_t id = 1; id <= sim->n_nodes; id++) {
        const struct sim_member *m = sim_member(sim, id);
        struct record *r = watch_record(m);
        struct replica_view view;
        if (!m->running) continue; /* see sim_watch_up */
        core_view(m->node, &view);
        uint64_t known_seq = view.commit_seq > certain_seq ? view.commit_seq : certain_seq;
        if (r->claimed_seq > known_seq) r->claimed_seq = known_seq;
    }
}

/* Handles the first loss. What a majority has synced is certain: all later leaders have it. */
static void begin_loss(struct sim *sim) {
    struct sim_watch *w = sim->watch;
    w->lost = sim_excuse(sim, EXCUSE_LOST, true);
    while (w->n_truth > 0 &&
           watch_n_synced(sim, w->truth[w->n_truth - 1].end.seq) <= sim->n_nodes / 2)
        w->n_truth--;
    uint64_t certain_seq = w->n_truth ? w->truth[w->n_truth - 1].end.seq : 0;
    sim_trace(sim, 0, "unsynced data are lost; certain up to seq %" PRIu64, certain_seq);
    forget_earlier_claims(sim, certain_seq);
}

void sim_watch_power_lost(struct sim_member *m) {
    struct record *r = watch_record(m);
    if (m->sim->unchecked || m->sim->sync != SIM_SYNC_NONE || r->durable_seq <= r->synced_seq)
        return;
    r->durable_seq = r->synced_seq;
    if (r->promised_seq > r->synced_seq) r->promised_seq = r->synced_seq;
    if (r->claimed_seq > r->synced_seq) r->claimed_seq = r->synced_seq;
    if (!m->sim->watch->lost) begin_loss(m->sim);
}

void sim_watch_destroyed(struct sim_member *m) {
    struct record *r = watch_record(m);
    if (r->durable_seq > r->wiped_seq) r->wiped_seq = r->durable_seq;
    r->promised_seq = r->promised_term = r->claimed_seq = r->durable_seq = 0;
    r->promised_vote = (struct wal_vote){0};
    r->bootstrap = WAL_STANDALONE;
    r->base_seq = r->again_seq = 0;
    /* the next directory is another member, and may vote in the same terms */
    struct sim_watch *w = m->sim->watch;
    for (size_t term = 0; term < w->n_terms; term++) w->votes[term][m->id] = 0;
}

bool sim_watch_set_aside(struct sim_member *m) {
    const struct record *r = watch_record(m);
    if (r->bootstrap == WAL_BOOTSTRAPPED) m->sim->watch->aside[m->id] = *r;
    return r->bootstrap == WAL_BOOTSTRAPPED;
}

void sim_watch_returned(struct sim_member *m) {
    struct record *r = watch_record(m);
    if (r->bootstrap == WAL_BOOTSTRAPPED)
        sim_fail(m->sim,
                 "[return] the old directory of member %" PRIu64
                 " returns, although its successor has taken part in the cluster",
                 m->id);
    *r = m->sim->watch->aside[m->id];
}
