/* Detects stalls of this member's disk and store, its lag behind the leader, and missing links.
 * Transfers leadership away from a leader whose store hangs or has a gap. */
#include "core/log/vitals.h"

#include "core/common/queries.h"
#include "core/log/leadership.h"

enum {
    BEHIND_MS = 300,
    STARVED_MS = 3000,
    FORGETS_ONE_IN =
        8, /* part of the time by which the estimate of a queue shrinks: clocks drift */
    DRIFTS_ONE_IN = 1000, /* the same for late_ms */
    UNHEARD_ELECTIONS = 2 /* in units of election_ms; new connections need less time */
};

/* ---- The disk */

/* Returns true if a member in contact with this one is no standby, and reports no stall. */
static bool has_relief(const struct core *c) {
    for (unsigned i = 0; i < c->n_peers; i++) {
        const struct core_peer *p = &c->peers[i];
        const struct config_member *m =
            core_peer_works(c, p)
                ? config_find_directory(&c->members.current.config, p->incarnation)
                : NULL;
        if (m && !config_is_standby(m)) return true;
    }
    return false;
}

/* A stall lasts for stall_ms beyond its cause. Otherwise a very slow disk would get its clients
 * back after each step. */
static bool lasts(const struct core *c, bool has_cause, uint64_t *until_ms) {
    if (has_cause) *until_ms = c->now_ms + c->options.stall_ms;
    return c->now_ms < *until_ms;
}

static struct core_stalls find_stalls(struct core *c) {
    uint64_t stall_ms = c->options.stall_ms, write_since_ms = c->log.write_since_ms;
    struct core_stalls s = {.log = write_since_ms && c->now_ms >= write_since_ms + stall_ms,
                            .store = c->replay.lag_ms >= stall_ms &&
                                     c->now_ms >= c->replay.applied_ms + stall_ms,
                            .reads = c->vitals.reads_waited_ms >= stall_ms};
    /* A member gets no records before its new term is saved, so no write shows that stall. */
    s.log |= c->raft && raft_saving_ms(c->raft) >= stall_ms;
    s.log = lasts(c, s.log, &c->vitals.log_until_ms);
    s.store = lasts(c, s.store, &c->vitals.store_until_ms);
    s.reads = lasts(c, s.reads, &c->vitals.reads_until_ms);
    s.has_relief = core_is_stalled(s) && has_relief(c);
    return s;
}

void vitals_reads_wait(struct core *c, uint64_t waited_ms) {
    c->vitals.reads_waited_ms = waited_ms;
}

/* Conditions need the leader's store. A slow log is handled by local_log.c. */
static void give_way(struct core *c, struct core_effects *fx) {
    const struct core_stalls *s = &c->vitals.stalls;
    if (!core_is_leader(c) || !(s->store || s->reads)) return;
    const struct core_peer *to = leadership_find_successor(c, true);
    if (to && to->report.store_lag_ms < c->options.stall_ms / 2)
        leadership_transfer(c, to, s->store ? "store_stalled" : "reads_stalled", fx);
}

/* ---- Gaps in the store */

void vitals_set_wholeness(struct core *c, enum wholeness wholeness) {
    c->vitals.wholeness = wholeness;
}

/* A store that has lost all entries of a log shows no gap. So the proof of a member that knows
 * fewer logs than this member does not count. */
enum wholeness vitals_wholeness_of(const struct core *c, const struct core_peer *p) {
    if (p->report.wholeness == WHOLENESS_GAP) return WHOLENESS_GAP;
    if (p->report.wholeness != WHOLENESS_PROVEN) return WHOLENESS_UNKNOWN;
    bool lacks_logs = p->report.n_logs < log_table_count(c->catalog.table);
    return lacks_logs ? WHOLENESS_UNKNOWN : WHOLENESS_PROVEN;
}

/* Transfers leadership if this leader's store has a gap. Only a leader fills other stores, so this
 * store can be repaired only on a follower. */
static void give_way_to_whole(struct core *c, struct core_effects *fx) {
    if (!core_is_leader(c) || c->vitals.wholeness != WHOLENESS_GAP) return;
    for (const struct core_peer *p = c->peers; p < c->peers + c->n_peers; p++)
        if (vitals_wholeness_of(c, p) == WHOLENESS_PROVEN && leadership_is_possible(c, p) &&
            leadership_can_succeed(c, p))
            leadership_transfer(c, p, "store_has_gap", fx);
}

/* ---- The network */

/* Returns the wait of a new message, from that of the previous one. */
static uint64_t next_wait_ms(const struct core *c, uint64_t sent_ms, uint64_t wait_ms,
                             uint64_t forgets_one_in) {
    const struct vitals *v = &c->vitals;
    if (v->transit.term != raft_term(c->raft)) return 0;
    uint64_t there_ms = sent_ms - v->transit.sent_ms + c->now_ms / forgets_one_in -
                        v->transit.received_ms / forgets_one_in;
    wait_ms += c->now_ms - v->transit.received_ms;
    return wait_ms > there_ms ? wait_ms - there_ms : 0;
}

/* Estimates how long the leader's messages wait in queues. On a slow link, the commit seq waits in
 * the same queue, so only this delay shows the lag. */
static void measure_transit(struct core *c, uint64_t sent_ms) {
    struct vitals *v = &c->vitals;
    v->transit.queued_ms = next_wait_ms(c, sent_ms, v->transit.queued_ms, FORGETS_ONE_IN);
    v->transit.late_ms = next_wait_ms(c, sent_ms, v->transit.late_ms, DRIFTS_ONE_IN);
    v->transit.term = raft_term(c->raft);
    v->transit.sent_ms = sent_ms;
    v->transit.received_ms = c->now_ms;
    if (v->transit.queued_ms >= BEHIND_MS) v->behind_until_ms = c->now_ms + BEHIND_MS;
}

void vitals_leader_sends(struct core *c, uint64_t for_ms) {
    c->vitals.fed_ms = c->now_ms;
    if (for_ms >= BEHIND_MS) c->vitals.behind_until_ms = c->now_ms + BEHIND_MS;
}

/* Returns true if this member lags behind the leader. The result stays true for some time, because
 * each step of a catch-up begins the measurement again. */
static bool is_behind(struct core *c, const struct core_peer *leader) {
    struct vitals *v = &c->vitals;
    if (!leader || !c->raft) return false;
    bool lacks_log = v->owed_seq > raft_commit(c->raft);
    /* The next message of a long queue may take more than BEHIND_MS. */
    bool has_queue = v->transit.term == raft_term(c->raft) && v->transit.queued_ms >= BEHIND_MS;
    if (has_queue ||
        (lacks_log && c->now_ms - v->owed_ms >= (v->is_behind ? BEHIND_MS / 3 : BEHIND_MS)) ||
        c->replay.lag_ms >= leader->report.store_lag_ms + 2 * (uint64_t)BEHIND_MS)
        v->behind_until_ms = c->now_ms + BEHIND_MS;
    return c->now_ms < v->behind_until_ms;
}

static void look_at_lag(struct core *c, const struct core_peer *leader) {
    struct vitals *v = &c->vitals;
    bool was_behind = v->is_behind;
    v->is_behind = is_behind(c, leader);
    if (v->is_behind != was_behind) c->publish = true;
}

void vitals_leader_appends(struct core *c, const struct peer_msg *msg) {
    struct vitals *v = &c->vitals;
    uint64_t seq = msg->raft.commit_seq, own_seq = raft_commit(c->raft);
    if (msg->sent_ms) measure_transit(c, msg->sent_ms);
    /* A request for the status may wait in the same queue, and precede the next tick. */
    if (!v->is_behind && c->now_ms < v->behind_until_ms)
        look_at_lag(c, core_find_peer(c, c->leader));
    if (v->owed_seq > own_seq) return;
    v->owed_seq = seq > own_seq ? seq : 0;
    v->owed_ms = c->now_ms;
}

/* Returns true if this member lacks records and has received none for STARVED_MS. Heartbeats prove
 * nothing: a link that loses only large packets lets heartbeats through after each new
 * connection. */
static bool is_starved(struct core *c) {
    struct vitals *v = &c->vitals;
    uint64_t last_seq = c->raft ? raft_last(c->raft) : 0;
    if (last_seq != v->fed_seq || v->owed_seq <= last_seq || c->space.is_low || core_is_leader(c))
        v->fed_ms = c->now_ms;
    v->fed_seq = last_seq;
    return c->now_ms - v->fed_ms >= STARVED_MS;
}

static bool is_unheard(struct core *c, const struct core_peer *leader) {
    uint64_t *since_ms = &c->vitals.unheard_since_ms;
    if (!leader || (leader->link.up && !leader->report.misses_receiver))
        *since_ms = 0;
    else if (!*since_ms)
        *since_ms = c->now_ms;
    return *since_ms &&
           c->now_ms - *since_ms >= (uint64_t)UNHEARD_ELECTIONS * c->options.election_ms;
}

/* Followers send each other nothing until the leader fails. So they compare their connections with
 * the number of voters that answer the leader. */
static void look_at_links(struct core *c, const struct core_peer *leader) {
    struct vitals *v = &c->vitals;
    const struct config *config = &c->members.current.config;
    unsigned n_linked = 0;
    v->n_online = 0;
    v->lacks_links = false;
    for (uint32_t i = 0; i < config->n_members; i++) {
        const struct config_member *m = &config->members[i];
        const struct core_peer *p = core_find_peer(c, m->incarnation);
        bool is_self = m->incarnation == c->bootstrap.incarnation;
        if (!config_votes(m)) continue;
        v->n_online += is_self || (p && core_peer_online(c, p));
        n_linked += is_self || (p && p->link.up && p->link.greeted);
        if (leader && p && p->link.up && !p->link.greeted) v->lacks_links = true;
    }
    if (leader && n_linked < leader->report.n_online) v->lacks_links = true;
}

void vitals_set_read_offer(struct core *c, uint32_t offer) {
    c->vitals.read_offer = offer;
}

void vitals_tick(struct core *c, struct core_effects *fx) {
    struct vitals *v = &c->vitals;
    const struct vitals old = *v;
    const struct core_peer *leader = c->leader ? core_find_peer(c, c->leader) : NULL;
    v->stalls = find_stalls(c);
    v->is_unheard = is_unheard(c, leader);
    look_at_lag(c, leader);
    v->is_starved = is_starved(c);
    look_at_links(c, leader);
    if (v->is_starved != old.is_starved ||
        memcmp(&v->stalls, &old.stalls, sizeof old.stalls) != 0 ||
        v->is_unheard != old.is_unheard || v->lacks_links != old.lacks_links)
        c->publish = true;
    give_way(c, fx);
    give_way_to_whole(c, fx);
}
