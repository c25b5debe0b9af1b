/* Transfers leadership: to whom, and why. */
#include "core/log/leadership.h"

#include <inttypes.h>

#include "base/logger.h"
#include "core/common/effects.h"
#include "core/common/members.h"
#include "core/common/queries.h"
#include "core/common/upcalls.h"
#include "core/log/local_log.h"

enum {
    FIT_MS = 3000, /* a member claims leadership after it was fit for this time */
    /* It makes no claim for this time after it has given way; the time doubles with each
     * repetition. */
    REST_MS = 60000,
    REST_MAX_MS = 3600000,
    RETRY_MS = 10000,
    RELAPSE_MS = 600000, /* a leader that vanishes again within this time is barred for as long */
    SHORT_LAG_BYTES = 1 << 20 /* a member that lacks at most this much log takes over at once */
};

bool leadership_is_possible(const struct core *c, const struct core_peer *p) {
    const struct config_member *m =
        config_find_directory(&c->members.current.config, p->incarnation);
    return m && config_votes(m) && m->role != MEMBER_OUTGOING && core_peer_works(c, p) &&
           p->report.applied_seq >= c->log.base.seq;
}

bool leadership_can_succeed(const struct core *c, const struct core_peer *p) {
    uint64_t match_seq = raft_match(c->raft, p->incarnation);
    return !p->report.space_low && local_log_bytes_above(c, match_seq) <= SHORT_LAG_BYTES;
}

const struct core_peer *leadership_find_successor(const struct core *c, bool at_once) {
    const struct core_peer *best = NULL;
    for (unsigned i = 0; i < c->n_peers; i++) {
        const struct core_peer *p = &c->peers[i];
        if (!leadership_is_possible(c, p) || (at_once && !leadership_can_succeed(c, p))) continue;
        if (!best || p->report.applied_seq > best->report.applied_seq) best = p;
    }
    return best;
}

/* `to`: an incarnation; 0: the voter with the longest log. */
static void start(struct core *c, uint64_t to, enum log_level level, const char *reason,
                  struct core_effects *fx) {
    consensus_step(c, (struct raft_event){.type = RAFT_EV_TRANSFER, .transfer.peer = to}, fx);
    uint64_t successor = raft_transferring(c->raft);
    if (successor)
        log_problem(c->options.log, level, "leadership_transferred",
                    log_object(log_u64("to", members_number(c, successor))),
                    log_text("reason", reason));
}

void leadership_transfer(struct core *c, const struct core_peer *to, const char *reason,
                         struct core_effects *fx) {
    struct claim *claim = &c->handover_claim;
    if (raft_transferring(c->raft)) return;
    /* The fault may show only while this member leads. */
    if (c->now_ms >= claim->from_ms) {
        bool is_repeated = c->now_ms - claim->from_ms < REST_MAX_MS && claim->rest_ms;
        claim->rest_ms = is_repeated ? 2 * claim->rest_ms : REST_MS;
        if (claim->rest_ms > REST_MAX_MS) claim->rest_ms = REST_MAX_MS;
    }
    if (claim->rest_ms < REST_MS) claim->rest_ms = REST_MS;
    claim->from_ms = c->now_ms + claim->rest_ms;
    start(c, to->incarnation, LOG_WARN, reason, fx);
}

void leadership_give_up(struct core *c, const char *reason, struct core_effects *fx) {
    const struct core_peer *to = leadership_find_successor(c, true);
    if (!to) to = leadership_find_successor(c, false);
    if (to && !raft_transferring(c->raft)) start(c, to->incarnation, LOG_INFO, reason, fx);
}

void leadership_request(struct core *c, uint64_t id, struct core_effects *fx) {
    const struct config_member *to = id ? config_find(&c->members.current.config, id) : NULL;
    if (!id) c->handover_claim.from_ms = c->now_ms + REST_MS; /* it is about to stop */
    if (!core_is_leader(c) || (id && !to)) return;
    const struct core_peer *best = id ? NULL : leadership_find_successor(c, true);
    start(c, to ? to->incarnation : best ? best->incarnation : 0, LOG_INFO, "requested", fx);
}

/* ---- On request. The leader waits until the member has almost all records, then refuses appends
 * until the earlier appends are answered, and then transfers leadership. The call fails with
 * UNAVAILABLE, and is repeated at the next leader. */

/* Returns why a member cannot lead, or NULL. Sets *p to its peer. */
static const char *obstacle(struct core *c, uint64_t id, const struct core_peer **p) {
    const struct config_member *m = config_find(&c->members.current.config, id);
    *p = m ? core_find_peer(c, m->incarnation) : NULL;
    if (!m || !config_votes(m) || m->role == MEMBER_OUTGOING) return "it is not a voter";
    if (!*p || !core_peer_online(c, *p)) return "it does not answer";
    if ((*p)->report.is_stalled) return "its disk or its store hangs";
    if ((*p)->report.space_low) return "it lacks disk space";
    return leadership_is_possible(c, *p) ? NULL : "its store is being filled";
}

void leadership_move(struct core *c, const struct core_event *event, struct core_effects *fx) {
    uint64_t id = event->transfer.id;
    if (!core_is_leader(c)) {
        core_not_leader(c, fx, event->token);
    } else if (!core_can_serve(c) || c->handover.id || raft_transferring(c->raft)) {
        fx_refuse(c, fx, event->token, REPLOG_UNAVAILABLE, "leadership is changing; retry");
    } else if (!config_find(&c->members.current.config, id)) {
        fx_refuse(c, fx, event->token, REPLOG_NOT_FOUND, "there is no member %" PRIu64, id);
    } else if (id == c->options.self) {
        (void)fx_reply(fx, event->token);
    } else {
        uint64_t deadline_ms = event->deadline_ms;
        if (!deadline_ms) deadline_ms = c->now_ms + CORE_DEFAULT_DEADLINE_MS;
        c->handover = (struct handover){event->token, deadline_ms, id, 0, false};
        leadership_tick(c, fx);
    }
}

static bool is_all_answered(const struct core *c, const struct core_peer *to) {
    const struct pending_queue *waiting = c->admission.waiting;
    return waiting[ACK_QUORUM].n + waiting[ACK_LEADER].n + waiting[ACK_ALL].n == 0 &&
           raft_match(c->raft, to->incarnation) == raft_last(c->raft);
}

static bool is_close(const struct core *c, const struct core_peer *to) {
    return to->report.store_lag_ms < CORE_STORE_LAGS_MS &&
           local_log_bytes_above(c, raft_match(c->raft, to->incarnation)) <=
               c->log.pending_bytes + c->options.peer_window_bytes;
}

/* ---- Priorities */

static void update_claim(struct core *c) {
    struct claim *claim = &c->handover_claim;
    const struct vitals *v = &c->vitals;
    bool is_fit = c->leader && !core_is_leader(c) && !core_is_stalled(v->stalls) && !v->is_behind &&
                  !v->is_unheard && !v->lacks_links && !c->space.is_low && !c->seeding.is_needed;
    if (!is_fit && claim->from_ms < c->now_ms + FIT_MS) claim->from_ms = c->now_ms + FIT_MS;
    claim->is_made = c->now_ms >= claim->from_ms;
}

void leadership_peer_down(struct core *c, struct core_peer *p) {
    if (p->incarnation != c->leader) return;
    if (p->vanished_ms && c->now_ms - p->vanished_ms < RELAPSE_MS)
        p->barred_until_ms = c->now_ms + RELAPSE_MS;
    p->vanished_ms = c->now_ms;
}

/* Begins a handover to the member with the highest priority above this leader's. */
static void grant_claim(struct core *c) {
    const struct core_peer *best = NULL;
    if (!core_can_serve(c) || raft_transferring(c->raft) || c->now_ms < c->handover_claim.retry_ms)
        return;
    for (unsigned i = 0; i < c->n_peers; i++) {
        const struct core_peer *p = &c->peers[i], *voter;
        if (p->report.seeks_lead && c->now_ms >= p->barred_until_ms &&
            p->report.priority > (best ? best->report.priority : c->options.priority) &&
            !obstacle(c, p->id, &voter) && voter == p && is_close(c, p))
            best = p;
    }
    if (!best) return;
    c->handover_claim.retry_ms = c->now_ms + RETRY_MS;
    c->handover = (struct handover){0, c->now_ms + RETRY_MS / 2, best->id, 0, false};
}

void leadership_tick(struct core *c, struct core_effects *fx) {
    struct handover *h = &c->handover;
    const struct core_peer *to;
    update_claim(c);
    if (!h->id) grant_claim(c);
    if (!h->id) return;
    const char *why = obstacle(c, h->id, &to);
    if (!why && !h->token && !h->has_begun && !to->report.seeks_lead) why = "it has withdrawn";
    bool is_late = c->now_ms >= h->deadline_ms;
    if (!why && h->has_begun && !raft_transferring(c->raft)) why = "it has not taken over in time";
    if (!why && is_late) why = h->has_begun ? "it has not taken over yet" : "it is catching up";
    if (why) {
        fx_fail(c, fx, h->token, is_late ? REPLOG_DEADLINE_EXCEEDED : REPLOG_FAILED_PRECONDITION,
                "member %" PRIu64 " cannot lead now, because %s; member %" PRIu64 " leads on",
                h->id, why, c->options.self);
        *h = (struct handover){0};
        return;
    }
    if (!h->closed_ms && is_close(c, to)) h->closed_ms = c->now_ms;
    if (!h->closed_ms || h->has_begun) return;
    /* An append with ACK_ALL may wait for an absent member. */
    if (!is_all_answered(c, to) && c->now_ms - h->closed_ms < 2ull * c->options.election_ms) return;
    h->has_begun = true;
    start(c, to->incarnation, LOG_INFO, h->token ? "requested" : "priority", fx);
}

void leadership_lost(struct core *c, struct core_effects *fx) {
    if (c->handover.token) core_not_leader(c, fx, c->handover.token);
    c->handover = (struct handover){0};
}

uint64_t leadership_next(const struct core *c) {
    uint64_t to = raft_transferring(c->raft);
    return to ? members_number(c, to) : c->handover.closed_ms ? c->handover.id : 0;
}
