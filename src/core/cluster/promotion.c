/* A promotion needs no leader, and copies no data:
 *
 * 1. The member that an operator asks canvasses all others for their stances. The *founder* is the
 *    standby with the newest log that has a complete store, and that a majority can support.
 * 2. The founder, once it is asked, requests promises. A standby promises itself only once, and
 *    only if it knows no leader, and its log is no newer. It then ignores the old cluster for good.
 * 3. With the durable promises of a majority of the standbys, the founder adopts its log for a new
 *    cluster, as a recovery does. It counts as promised from then on, so it founds only once.
 * 4. Its hello invites the others, which take the new id. All start again, and elect the founder.
 *
 * Each step is one change of a manifest, so an interrupted promotion can be repeated. standbys.c
 * explains why a majority is enough although the standbys change. */
#include "core/cluster/promotion.h"

#include <inttypes.h>

#include "base/clock.h"
#include "core/common/effects.h"
#include "core/common/members.h"
#include "core/common/queries.h"
#include "core/common/waits.h"
#include "wal/repair.h"

enum {
    ASK_EVERY_MS = 100,
    LOOK_MS = 1000,       /* a member that has not answered for this time is absent */
    LEADERLESS_MS = 3000, /* a process that has just started may not reach the voters yet */
    STRAGGLER_MS = 3000   /* after this time, a majority of the promises is enough */
};

void promotion_load(struct core *c) {
    c->promotion.founder = wal_promotion(c->wal).founder;
}

/* ---- Stances */

static struct peer_stance own_stance(const struct core *c) {
    const struct wal_pos end = tail_end(&c->log.tail);
    return (struct peer_stance){.seq = end.seq,
                                .term = end.term,
                                .founder = c->promotion.is_saving ? 0 : c->promotion.founder,
                                .may_found = !c->seeding.is_needed && !wal_damaged_seq(c->wal),
                                .has_leader = c->leader != 0};
}

static bool is_newer(const struct peer_stance *a, const struct peer_stance *b) {
    return a->term != b->term ? a->term > b->term : a->seq > b->seq;
}

/* Takes this member out of the old cluster at once, and makes that durable. */
static struct core_effect *leave(struct core *c, uint64_t founder, uint64_t cluster_id,
                                 struct core_effects *fx) {
    struct promotion *s = &c->promotion;
    struct core_effect *e = fx_add(fx, CORE_FX_PROMOTE);
    s->founder = founder;
    s->is_saving = true;
    s->is_entering = cluster_id != 0;
    e->promote.founder = cluster_id ? 0 : founder;
    e->promote.cluster_id = cluster_id;
    e->promote.config = NULL;
    c->publish = true;
    return e;
}

void promotion_message(struct core *c, struct core_peer *p, const struct peer_msg *msg,
                       struct core_effects *fx) {
    if (msg->kind == PEER_STANCE) {
        p->promotion = (struct heard_stance){msg->stance, c->now_ms};
        return;
    }
    struct peer_msg reply = {.kind = PEER_STANCE, .stance = own_stance(c)};
    bool is_urged = msg->stance.founder == p->incarnation;
    if (is_urged && !c->promotion.founder && !c->leader && !is_newer(&reply.stance, &msg->stance)) {
        log_event(c->options.log, LOG_WARN, "standby_promised", log_u64("founder", p->id),
                  log_u64("last_seq", reply.stance.seq));
        (void)leave(c, p->incarnation, 0, fx);
    }
    fx_send(c, fx, p, &reply);
}

/* ---- The plan. A set has a bit for each index in the CONFIG. */

struct plan {
    struct peer_stance stances[CONFIG_MAX_MEMBERS];
    uint32_t answered, standbys; /* the second one also has those that join */
    uint32_t counted;            /* config_standby_set */
    uint32_t supporters;         /* of the founder, including it; 0: there is no founder */
    unsigned founder;
    bool old_cluster_runs;
};

static bool is_majority(uint32_t set, uint32_t of) {
    return 2 * __builtin_popcount(set & of) > __builtin_popcount(of);
}

static void gather(struct core *c, struct plan *plan) {
    const struct config *config = &c->members.current.config;
    uint32_t voters = 0;
    plan->standbys = plan->counted = config_standby_set(config);
    for (uint32_t i = 0; i < config->n_members; i++) {
        const struct config_member *m = &config->members[i];
        const struct core_peer *p = core_find_peer(c, m->incarnation);
        if (config_is_standby(m)) plan->standbys |= 1u << i;
        if (m->role == MEMBER_VOTER || m->role == MEMBER_OUTGOING) voters |= 1u << i;
        if (m->incarnation == c->bootstrap.incarnation)
            plan->stances[i] = own_stance(c);
        else if (p && p->promotion.heard_ms && c->now_ms - p->promotion.heard_ms < LOOK_MS)
            plan->stances[i] = p->promotion.stance;
        else
            continue;
        plan->answered |= 1u << i;
        plan->old_cluster_runs |= plan->stances[i].has_leader;
    }
    plan->old_cluster_runs |= is_majority(plan->answered, voters);
}

/* Returns the standbys that have promised themselves to a candidate, or also those that could. */
static uint32_t find_support(const struct config *config, const struct plan *plan,
                             unsigned candidate, bool only_promised) {
    uint32_t set = 1u << candidate;
    for (uint32_t i = 0; i < config->n_members; i++) {
        const struct peer_stance *s = &plan->stances[i];
        bool could = !only_promised && !s->founder && !is_newer(s, &plan->stances[candidate]);
        if (could || s->founder == config->members[candidate].incarnation) set |= 1u << i;
    }
    return set & plan->standbys & plan->answered;
}

/* All members choose the same founder from the same stances. */
static struct plan make_plan(struct core *c) {
    const struct config *config = &c->members.current.config;
    struct plan plan = {0};
    gather(c, &plan);
    for (unsigned i = 0; i < config->n_members; i++) {
        const struct peer_stance *s = &plan.stances[i], *best = &plan.stances[plan.founder];
        uint32_t supporters = find_support(config, &plan, i, false);
        if (!(plan.counted >> i & 1) || !s->may_found || s->founder ||
            !is_majority(supporters, plan.counted))
            continue;
        bool has_more = __builtin_popcount(supporters) > __builtin_popcount(plan.supporters);
        if (plan.supporters && !is_newer(s, best) && (is_newer(best, s) || !has_more)) continue;
        plan.founder = i;
        plan.supporters = supporters;
    }
    return plan;
}

static void describe(struct core *c, const struct plan *plan, struct promote_plan *out) {
    const struct config *config = &c->members.current.config;
    const struct config_member *founder = &config->members[plan->founder];
    const struct core_peer *p = core_find_peer(c, founder->incarnation);
    *out = (struct promote_plan){
        .cluster_id = c->bootstrap.cluster_id,
        .founder = founder->id,
        .last_seq = plan->stances[plan->founder].seq,
        .complete_us = p ? p->report.complete_us : c->standby_lag.complete_us,
        .old_cluster_runs = plan->old_cluster_runs,
        .has_archive = log_table_archive(c->catalog.table)->cluster_id == c->bootstrap.cluster_id};
    for (uint32_t i = 0; i < config->n_members; i++)
        if (plan->supporters >> i & 1) out->ids[out->n_members++] = config->members[i].id;
    for (uint32_t i = 0; i < config->n_members; i++)
        if ((plan->standbys & ~plan->supporters) >> i & 1)
            out->ids[out->n_members + out->n_left_out++] = config->members[i].id;
}

/* ---- Founding */

static void canvass(struct core *c, const struct plan *plan, struct core_effects *fx) {
    const struct config *config = &c->members.current.config;
    for (uint32_t i = 0; i < config->n_members; i++) {
        struct core_peer *p = core_find_peer(c, config->members[i].incarnation);
        struct peer_msg msg = {.kind = PEER_CANVASS, .stance = own_stance(c)};
        bool urges = c->promotion.urged_ms && (plan->supporters >> i & 1);
        msg.stance.founder = urges ? c->bootstrap.incarnation : 0;
        if (p) fx_send(c, fx, p, &msg);
    }
}

/* Founds the cluster if enough standbys have promised themselves. */
static void try_to_found(struct core *c, const struct plan *plan, struct core_effects *fx) {
    const struct config *old = &c->members.current.config;
    struct promotion *s = &c->promotion;
    const uint32_t promised = find_support(old, plan, plan->founder, true);
    if (promised != plan->supporters && c->now_ms - s->urged_ms < STRAGGLER_MS) return;
    if (!is_majority(promised, plan->counted)) return;
    s->members = (struct config){.level = old->level};
    for (uint32_t i = 0; i < old->n_members; i++) {
        struct config_member m = old->members[i];
        m.role = plan->counted >> i & 1 ? MEMBER_VOTER : MEMBER_JOINING;
        m.is_standby = false;
        if (promised >> i & 1) config_insert(&s->members, &m);
    }
    uint64_t cluster_id = config_new_cluster_id(rng_next(&c->rng));
    log_event(c->options.log, LOG_WARN, "standbys_promoted", log_hex("cluster", cluster_id),
              log_u64("members", s->members.n_members),
              log_u64("last_seq", plan->stances[plan->founder].seq));
    leave(c, c->bootstrap.incarnation, cluster_id, fx)->promote.config = &s->members;
}

uint64_t promotion_invitation(const struct core *c, const struct core_peer *to) {
    bool is_member = to && config_find_directory(&c->members.current.config, to->incarnation);
    return is_member && wal_adopted_seq(c->wal) ? wal_promotion(c->wal).predecessor_id : 0;
}

bool promotion_follow(struct core *c, const struct peer_hello *h, struct core_effects *fx) {
    const struct promotion *s = &c->promotion;
    if (!s->founder || h->incarnation != s->founder ||
        h->promoted_from != c->bootstrap.cluster_id || !h->cluster_id)
        return false;
    if (!s->is_saving) (void)leave(c, s->founder, h->cluster_id, fx);
    return true;
}

void promotion_saved(struct core *c, struct core_effects *fx) {
    c->promotion.is_saving = false;
    if (c->promotion.is_entering)
        fx_fatal(c, fx, "the standbys are promoted: this member starts again in the new cluster");
}

/* ---- Requests */

static void refuse_plan(struct core *c, const struct wait *w, const struct plan *plan,
                        struct core_effects *fx) {
    char absent[80];
    members_list(c, plan->counted & ~plan->answered, absent, sizeof absent);
    fx_refuse(c, fx, w->token, REPLOG_FAILED_PRECONDITION, "%s%s%s%s. %s",
              is_majority(plan->answered, plan->counted)
                  ? "no standby with a complete store can get a majority: others have newer logs, "
                    "or belong to another promotion"
                  : "a promotion needs a majority of the standbys",
              *absent ? ", and these do not answer: " : "", absent, *absent ? ". Start them" : "",
              plan->old_cluster_runs ? "The cluster still runs, and needs no promotion now"
                                     : "Otherwise only 'replog recover' helps");
}

/* Returns true if it has answered the request. */
static bool advance(struct core *c, struct wait *w, struct core_effects *fx) {
    const struct config *config = &c->members.current.config;
    struct promotion *s = &c->promotion;
    if (s->is_entering) return false; /* the process ends */
    if (c->now_ms >= w->deadline_ms) {
        fx_fail(c, fx, w->token, REPLOG_DEADLINE_EXCEEDED, "the promotion is not complete: retry");
        return true;
    }
    const struct plan plan = make_plan(c);
    bool has_all = __builtin_popcount(plan.answered) == (int)config->n_members;
    bool is_early = c->now_ms - c->consensus.leader_known_ms < LEADERLESS_MS;
    if (!has_all && (c->now_ms - w->started_ms < LOOK_MS || (is_early && !plan.old_cluster_runs)))
        return false;
    if (w->promotion.founds && plan.old_cluster_runs) {
        fx_refuse(c, fx, w->token, REPLOG_FAILED_PRECONDITION,
                  "the cluster still runs: it has a leader, or a majority of its voters answers. "
                  "Use 'replog standby switch', or stop the voters first");
    } else if (!plan.supporters) {
        refuse_plan(c, w, &plan, fx);
    } else if (!w->promotion.founds ||
               config->members[plan.founder].incarnation != c->bootstrap.incarnation) {
        describe(c, &plan, &fx_reply(fx, w->token)->promote);
    } else {
        if (!w->promotion.urged_ms) w->promotion.urged_ms = c->now_ms;
        s->urged_ms = w->promotion.urged_ms;
        if (!s->founder) try_to_found(c, &plan, fx);
        return false;
    }
    return true;
}

void promotion_tick(struct core *c, struct core_effects *fx) {
    struct promotion *s = &c->promotion;
    if (c->waits[WAIT_PROMOTION].n == 0) return;
    s->urged_ms = 0;
    waits_advance(c, WAIT_PROMOTION, advance, fx);
    if (c->now_ms - s->asked_ms < ASK_EVERY_MS) return;
    s->asked_ms = c->now_ms;
    const struct plan plan = make_plan(c);
    canvass(c, &plan, fx);
}

void promotion_request(struct core *c, const struct core_event *event, struct core_effects *fx) {
    const uint64_t old_id = event->promote.cluster_id,
                   predecessor_id = wal_promotion(c->wal).predecessor_id;
    const bool has_set = c->raft && config_standby_set(&c->members.current.config);
    if (predecessor_id && (old_id ? old_id == predecessor_id : !has_set)) {
        fx_reply(fx, event->token)->promote =
            (struct promote_plan){.cluster_id = c->bootstrap.cluster_id, .is_done = true};
    } else if (c->successor) {
        core_not_leader(c, fx, event->token);
    } else if (c->contacts.is_removed) {
        fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION,
                  "this member was removed from its cluster: ask a standby that was not");
    } else if (!has_set) {
        fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION,
                  "this member knows no standby that has caught up since it was added");
    } else if (old_id && old_id != c->bootstrap.cluster_id) {
        fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION,
                  "this member belongs to cluster %016" PRIx64, c->bootstrap.cluster_id);
    } else if (!waits_reserve(c, WAIT_PROMOTION)) {
        fx_refuse(c, fx, event->token, REPLOG_RESOURCE_EXHAUSTED, "too many requests: try again");
    } else {
        struct wait w = wait_of(c, event);
        w.promotion.founds = event->promote.founds;
        waits_add(c, WAIT_PROMOTION, &w);
    }
}
