/* A standby is a learner in another region, for which no append waits.
 *
 * A promotion (promotion.c) needs a majority of the standbys, by the list that its founder has. Two
 * founders may have different lists. So the set changes by one member at a time, and only while a
 * majority of it has the CONFIG in force. The majorities of two successive sets then share a
 * standby, and once a majority has promised itself, the set can change only once more.
 *
 * A switch is one joint change of the voters:
 *
 *   CONFIG 1 2 3, 4 5 6 standbys
 *   CONFIG 1 2 3 outgoing, 4 5 6 incoming    the leader then hands over (raft/replication.c)
 *   CONFIG 4 5 6, 1 2 3 standbys */
#include "core/cluster/standbys.h"

#include <inttypes.h>

#include "core/checkpoint/holds.h"
#include "core/common/effects.h"
#include "core/common/members.h"
#include "core/common/queries.h"
#include "core/log/standby_lag.h"

enum {
    SWITCH_LAG_MS = 1000, /* appends wait until the standbys have caught up */
    PROBE_MS = 5000,      /* a request for a switch counts as a repetition for this time */
    TURN_MS = 10000       /* a standby that is silent for longer loses its turn to be copied */
};

/* ---- The set */

/* Returns true if a majority of the set is online, and has the log up to `seq`. */
static bool has_majority(struct core *c, uint64_t seq) {
    const struct config *config = &c->members.current.config;
    const uint32_t set = config_standby_set(config);
    int n = 0;
    for (uint32_t i = 0; i < config->n_members; i++) {
        const struct core_peer *p = core_find_peer(c, config->members[i].incarnation);
        n += (set >> i & 1) && p && core_peer_online(c, p) &&
             raft_match(c->raft, p->incarnation) >= seq;
    }
    return !set || 2 * n > __builtin_popcount(set);
}

bool standbys_may_change(struct core *c) {
    return has_majority(c, c->members.current.seq);
}

/* A command never adds to the set, because a new standby joins first. The removal of the last
 * standby ends the set. */
bool standbys_permit(struct core *c, const struct core_event *event, const struct config *next,
                     struct core_effects *fx) {
    int n_before = __builtin_popcount(config_standby_set(&c->members.current.config));
    int n_after = __builtin_popcount(config_standby_set(next));
    if (n_after == n_before || n_after == 0 || event->change_member.change == MEMBER_REMOVE_LOST ||
        standbys_may_change(c))
        return true;
    if (has_majority(c, 0))
        fx_refuse(c, fx, event->token, REPLOG_UNAVAILABLE, "the standbys are catching up: retry");
    else
        fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION,
                  "no majority of the standbys would learn this change, so two promotions could "
                  "succeed: start the absent ones. If they never start again, remove them with "
                  "'replog member remove ID --lost'");
    return false;
}

/* ---- The switch */

/* Returns why a member prevents a switch, or NULL. Sets *passes if a retry may succeed. */
static const char *obstacle(struct core *c, const struct config_member *m, bool *passes) {
    const struct core_peer *p = core_find_peer(c, m->incarnation);
    *passes = false;
    if (m->role == MEMBER_JOINING) return "is still joining";
    if (!m->is_standby) return NULL;
    if (m->is_released) return "was released, and lacks records";
    if (p && p->report.space_low) return "lacks disk space";
    if (p && p->link.greeted && c->options.kafka_address[0] && !p->kafka_address[0])
        return "has no Kafka port: set kafka_listen there";
    if (!p || !core_peer_online(c, p)) return "does not answer";
    *passes = true;
    if (p->report.is_stalled) return "has a disk or a store that hangs";
    bool lags = m->needed_seq || raft_match(c->raft, m->incarnation) < c->members.current.seq ||
                standby_lag_ms(c, m->incarnation) > SWITCH_LAG_MS ||
                p->report.store_lag_ms >= CORE_STORE_LAGS_MS;
    return lags ? "has not caught up" : NULL;
}

/* A standby that was just cut off still counts as online, and the switch would stop all appends.
 * So each one must have reported since the first request. Returns false after a refusal. */
static bool have_all_answered(struct core *c, const struct core_event *event,
                              struct core_effects *fx) {
    const struct config *config = &c->members.current.config;
    uint64_t *asked_ms = &c->promotion.switch_asked_ms;
    if (!*asked_ms || c->now_ms - *asked_ms > PROBE_MS) *asked_ms = c->now_ms;
    for (uint32_t i = 0; i < config->n_members; i++) {
        const struct config_member *m = &config->members[i];
        if (!m->is_standby || core_find_peer(c, m->incarnation)->report.heard_ms > *asked_ms)
            continue;
        fx_refuse(c, fx, event->token, REPLOG_UNAVAILABLE,
                  "the switch has not begun, because member %" PRIu64 " has not answered yet",
                  m->id);
        return false;
    }
    *asked_ms = 0;
    return true;
}

bool standbys_switch(struct core *c, const struct core_event *event, struct config *next,
                     struct core_effects *fx) {
    unsigned n_voters = 0, n_standbys = 0;
    for (struct config_member *m = next->members; m < next->members + next->n_members; m++) {
        bool passes;
        const char *why = obstacle(c, m, &passes);
        if (why) {
            fx_refuse(c, fx, event->token, passes ? REPLOG_UNAVAILABLE : REPLOG_FAILED_PRECONDITION,
                      "the switch has not begun, because member %" PRIu64 " %s", m->id, why);
            return false;
        }
        if (m->role == MEMBER_LEARNER && !m->is_standby) continue;
        ++*(m->is_standby ? &n_standbys : &n_voters);
        m->role = m->is_standby ? MEMBER_INCOMING : MEMBER_OUTGOING;
        m->is_standby = !m->is_standby;
    }
    if (n_standbys >= n_voters || event->change_member.change == MEMBER_SWITCH_TO_FEWER)
        return have_all_answered(c, event, fx);
    fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION,
              "the cluster would have %u instead of %u voters, and fewer copies of an acknowledged "
              "record: add standbys, or accept that with --fewer-voters",
              n_standbys, n_voters);
    return false;
}

/* ---- Standbys that fall behind */

/* A standby that works flushes its store on request, so its applied seq counts. */
uint64_t standbys_excess_bytes(struct core *c, const struct config_member *m) {
    if (!config_is_standby(m) || m->is_released) return 0;
    const struct core_peer *p = core_find_peer(c, m->incarnation);
    uint64_t seq = !p                      ? 0
                   : core_peer_works(c, p) ? p->report.applied_seq
                                           : p->report.checkpoint_seq;
    seq = max_u64(seq, c->log.committed.safe_seq) + 1;
    return holds_standby_excess(c, m->needed_seq ? m->needed_seq : seq);
}

/* A standby gives up its state for a copy. One after the other, so a promotion stays possible. It
 * is the turn of the one that has no store, or that was admitted last. */
bool standbys_delay_copy(struct core *c, const struct config_member *m) {
    const struct config *config = &c->members.current.config;
    const struct core_peer *own = core_find_peer(c, m->incarnation);
    if (!config_is_standby(m) || members_counts(m) || !own->report.applied_seq) return false;
    for (const struct config_member *k = config->members; k < config->members + config->n_members;
         k++) {
        const struct core_peer *p = core_find_peer(c, k->incarnation);
        if (!k->is_standby || k->role != MEMBER_LEARNER || members_counts(k) || !p) continue;
        if (core_silence_ms(c, p) > TURN_MS || p->report.space_low) continue;
        if (!p->report.applied_seq || p->admitted_ms > own->admitted_ms) return true;
    }
    return false;
}
