/* Raises the feature level of the cluster (record/levels.h):
 *
 *   1. The leader sees that all members of the CONFIG are connected, have that CONFIG, and support
 *      the next level. Its hello then asks for that level (level_needed).
 *   2. Each member stores the level in its manifest, and reports that (level_stored). From now on,
 *      an older version refuses to start with the directory.
 *   3. The leader appends a CONFIG with the new level. It is in force once that is committed.
 *
 * Without step 2, a member could be downgraded at the moment of step 3. It could not read the log,
 * and after the loss of another member, the cluster would have no majority.
 *
 * A member that has pledged the level (pledging.c) cannot be downgraded, and may be absent. It
 * stores the level when it returns, before it writes the CONFIG.
 *
 * The triggers in the table of record/levels.c decide which level is next. A level that is on
 * demand is left out, unless a request waits for it.
 *
 * Packed blocks also need the flag `packs` in the CONFIG. Only a leader that has pledged their
 * level sets it. A cluster pledges that level when it reaches LEVEL_TOPICS, if all members support
 * it. So only a cluster that has used the Kafka port with version 0.6 waits for `replog upgrade`.
 *
 * A new cluster begins with the highest level that is not on demand, and that all its members
 * support. They store that level before they create the cluster. */
#include "core/cluster/upgrade.h"

#include <inttypes.h>
#include <stdio.h>

#include "core/cluster/peers.h"
#include "core/cluster/pledging.h"
#include "core/common/effects.h"
#include "core/common/members.h"
#include "core/common/queries.h"
#include "core/common/waits.h"
#include "core/log/local_log.h"
#include "record/levels.h"

enum {
    DEMAND_MS = 1000,
    ABSENT_MS = 3000 /* a request waits this long for a member that may be starting */
};

static uint32_t level_of(const struct config *config) {
    return config->level ? config->level : 1;
}

bool upgrade_has_level(const struct core *c, uint32_t level) {
    return level_of(&members_committed(c)->config) >= level;
}

/* The hello alone is not sufficient: until a level is stored, the leader may be replaced with an
 * older program at any moment. */
uint32_t upgrade_leader_level(const struct core *c) {
    const struct core_peer *p = c->leader ? core_find_peer((struct core *)c, c->leader) : NULL;
    uint32_t level = p ? p->link.hello.level : 0;
    return level < c->upgrade.stored ? level : c->upgrade.stored;
}

uint32_t upgrade_needed(const struct core *c) {
    uint32_t level = c->members.current.config.level;
    return c->upgrade.wanted > level ? c->upgrade.wanted : level;
}

bool upgrade_is_too_old(const struct core *c, const struct peer_hello *h, char *text, size_t size) {
    uint32_t level = level_of(&c->members.current.config);
    if (level == 1 || h->level >= level) return false;
    snprintf(text, size,
             "member %" PRIu64 " supports feature level %" PRIu32 ", and the cluster uses level "
             "%" PRIu32 ": install replog %s or later there, and remove the option feature_level",
             h->from, h->level, level, level_info(level)->since);
    return true;
}

/* ---- This directory */

void upgrade_load(struct core *c) {
    c->upgrade.stored = wal_level(c->wal);
}

void upgrade_save(struct core *c, uint32_t level, struct core_effects *fx) {
    struct upgrade *u = &c->upgrade;
    if (level <= u->stored || level <= u->saving || level > c->options.max_level) return;
    u->saving = level;
    fx_add(fx, CORE_FX_SAVE_LEVEL)->save_level = level;
}

void upgrade_saved(struct core *c, uint32_t level, struct core_effects *fx) {
    struct upgrade *u = &c->upgrade;
    if (level == u->saving) u->saving = 0;
    if (level > u->stored) u->stored = level;
    peers_greet_all(c, fx);
}

/* ---- A new cluster */

/* Returns the highest level that the member's directory permits; 0: unknown. */
static uint32_t stored_level(const struct core *c, uint64_t incarnation) {
    if (incarnation == c->bootstrap.incarnation) return c->upgrade.stored;
    const struct core_peer *p = core_find_peer((struct core *)c, incarnation);
    return p ? p->link.hello.level_stored : 0;
}

void upgrade_save_common(struct core *c, const struct config *members, struct core_effects *fx) {
    uint32_t level = c->options.max_level;
    for (uint32_t i = 0; i < members->n_members; i++) {
        const struct core_peer *p = core_find_peer(c, members->members[i].incarnation);
        if (p && p->link.hello.level < level) level = p->link.hello.level;
    }
    pledging_give(c, level, fx);
    level = level_automatic(level);
    if (level > 1) upgrade_save(c, level, fx);
}

uint32_t upgrade_first_level(const struct core *c, const struct config *members) {
    uint32_t level = c->options.max_level;
    for (uint32_t i = 0; i < members->n_members; i++) {
        uint32_t stored = stored_level(c, members->members[i].incarnation);
        if (stored < level) level = stored;
    }
    return level > members->level ? level : members->level;
}

/* ---- The leader */

const struct core_peer *upgrade_find_old(struct core *c) {
    const struct config *config = &c->members.current.config;
    for (uint32_t i = 0; i < config->n_members; i++) {
        const struct core_peer *p = core_find_peer(c, config->members[i].incarnation);
        bool is_connected = p && (p->link.greeted || core_peer_online(c, p));
        if (is_connected && p->link.hello.level < LEVEL_MEMBERS) return p;
    }
    return NULL;
}

static bool is_present(const struct core *c, const struct core_peer *p) {
    return p && p->link.greeted && core_peer_online(c, p);
}

/* Returns true if all members support the level, according to the hellos of their present
 * connections or to their pledges. Sets *is_stored if the present members permit it, too. */
static bool is_supported(struct core *c, const struct config *config, uint32_t level,
                         bool *is_stored) {
    *is_stored = c->upgrade.stored >= level;
    for (uint32_t i = 0; i < config->n_members; i++) {
        uint64_t incarnation = config->members[i].incarnation;
        const struct core_peer *p = core_find_peer(c, incarnation);
        if (incarnation == c->bootstrap.incarnation) continue;
        bool has_pledged = pledging_level(c, incarnation) >= level;
        if (has_pledged && !is_present(c, p)) continue;
        if (!is_present(c, p) || p->link.hello.level < level) return false;
        if (!has_pledged && raft_match(c->raft, incarnation) < c->members.current.seq) return false;
        if (p->link.hello.level_stored < level) *is_stored = false;
    }
    return level <= c->options.max_level;
}

/* Has the cluster raised to a level that is on demand, if that is possible within DEMAND_MS. */
static void demand(struct core *c, uint32_t level) {
    if (c->now_ms >= c->upgrade.demanded_ms || level > c->upgrade.demanded)
        c->upgrade.demanded = level;
    c->upgrade.demanded_ms = c->now_ms + DEMAND_MS;
}

/* Returns the number of a member that does not support the level, or is absent and has not
 * pledged it; 0: none. */
static uint64_t find_lacking(struct core *c, uint32_t level, bool *is_absent) {
    const struct config *config = &c->members.current.config;
    *is_absent = false;
    if (c->options.max_level < level) return c->options.self;
    for (uint32_t i = 0; i < config->n_members; i++) {
        const struct config_member *m = &config->members[i];
        const struct core_peer *p = core_find_peer(c, m->incarnation);
        if (m->incarnation == c->bootstrap.incarnation) continue;
        *is_absent = !is_present(c, p);
        uint32_t supported = *is_absent ? pledging_level(c, m->incarnation) : p->link.hello.level;
        if (supported < level) return m->id;
    }
    return 0;
}

bool upgrade_invite(struct core *c, uint32_t level) {
    if (level >= LEVEL_PLEDGES && core_pledge(c) < level) return false;
    if (upgrade_has_level(c, level) || find_lacking(c, level, &(bool){0})) return false;
    demand(c, level);
    return true;
}

/* Returns GATE_OPEN if no member prevents the level. The arguments are those of upgrade_gate. */
static enum upgrade_gate check_members(struct core *c, uint32_t level, const char *feature,
                                       uint64_t token, const struct wait *w,
                                       struct core_effects *fx) {
    bool is_absent;
    uint64_t id = find_lacking(c, level, &is_absent);
    /* Appends need the cause: without a cause, FAILED_PRECONDITION means that the session is
     * lost. */
    const struct cause cause = level >= LEVEL_JOBS ? CAUSE(OLD_MEMBERS) : CAUSE(NONE);
    if (!id) return GATE_OPEN;
    if (is_absent) {
        if (w && c->now_ms < min_u64(w->started_ms + ABSENT_MS, w->deadline_ms)) return GATE_WAIT;
        fx_refuse_caused(c, fx, token, w ? REPLOG_FAILED_PRECONDITION : REPLOG_UNAVAILABLE, cause,
                         "%s needs all members, and member %" PRIu64
                         " is absent: start or remove it, then retry",
                         feature, id);
    } else {
        fx_refuse_caused(c, fx, token, REPLOG_FAILED_PRECONDITION, cause,
                         "%s needs all members, and member %" PRIu64
                         " does not support %s: install this "
                         "version there, without the setting feature_level, then retry",
                         feature, id, level == LEVEL_LOGS ? "named logs" : "it");
    }
    return GATE_REFUSED;
}

enum upgrade_gate upgrade_gate(struct core *c, uint32_t level, const char *feature, uint64_t token,
                               const struct wait *w, struct core_effects *fx) {
    if (upgrade_has_level(c, level)) return GATE_OPEN;
    if (level_info(level)->trigger == RISES_AT_ONCE) {
        fx_refuse_caused(
            c, fx, token, REPLOG_UNAVAILABLE, CAUSE(OLD_MEMBERS),
            "not every member supports %s yet: install this version on all members, without "
            "the setting feature_level, then retry",
            feature);
        return GATE_REFUSED;
    }
    enum upgrade_gate gate = check_members(c, level, feature, token, w, fx);
    if (gate != GATE_OPEN) return gate;
    demand(c, level);
    if (w) return GATE_WAIT;
    fx_refuse(c, fx, token, REPLOG_UNAVAILABLE, "the members prepare for %s: retry", feature);
    return GATE_REFUSED;
}

static bool packs_need_upgrade(const struct core *c) {
    return upgrade_has_level(c, LEVEL_TOPICS) && c->pledging.known.own < LEVEL_PACKS;
}

bool upgrade_is_supported(const struct core *c, uint32_t level) {
    const struct config *config = &c->members.current.config;
    if (core_pledge(c) >= level || level_of(config) >= level) return true;
    for (uint32_t i = 0; i < config->n_members; i++) {
        uint64_t incarnation = config->members[i].incarnation;
        const struct core_peer *p = core_find_peer((struct core *)c, incarnation);
        bool is_self = incarnation == c->bootstrap.incarnation;
        if (!is_self && (!p || p->link.hello.level < level)) return false;
    }
    return config->n_members > 0 && c->options.max_level >= level;
}

bool upgrade_is_due(const struct core *c) {
    return !core_packs(c) && packs_need_upgrade(c) && upgrade_is_supported(c, LEVEL_PACKS);
}

bool upgrade_invite_packs(struct core *c) {
    if (core_packs(c) || core_pledge(c) < LEVEL_PACKS) return false;
    if (!upgrade_has_level(c, LEVEL_PACKS) && !upgrade_invite(c, LEVEL_PACKS)) return false;
    c->upgrade.packs_ms = c->now_ms + DEMAND_MS;
    return true;
}

enum upgrade_gate upgrade_gate_packs(struct core *c, const struct wait *w,
                                     struct core_effects *fx) {
    if (core_packs(c)) return GATE_OPEN;
    if (packs_need_upgrade(c)) {
        fx_refuse_caused(c, fx, w->token, REPLOG_FAILED_PRECONDITION, CAUSE(OLD_MEMBERS),
                         "compression needs all members and backups at version 0.7: upgrade "
                         "them, run 'replog upgrade', then retry");
        return GATE_REFUSED;
    }
    if (upgrade_gate(c, LEVEL_PACKS, "compression", w->token, w, fx) == GATE_REFUSED)
        return GATE_REFUSED;
    (void)upgrade_invite_packs(c);
    return GATE_WAIT;
}

enum upgrade_gate upgrade_gate_large(struct core *c, uint64_t token, const struct wait *w,
                                     struct core_effects *fx) {
    if (core_takes_large(c)) return GATE_OPEN;
    enum upgrade_gate gate =
        upgrade_gate(c, LEVEL_LARGE, "the first large record or batch", token, w, fx);
    if (gate != GATE_OPEN) return gate;
    c->upgrade.large_ms = c->now_ms + DEMAND_MS;
    if (w) return GATE_WAIT;
    fx_refuse(c, fx, token, REPLOG_UNAVAILABLE, "the members prepare for large records: retry");
    return GATE_REFUSED;
}

static bool begin_large(const struct core *c, struct config *next) {
    if (next->level < LEVEL_LARGE || next->large || c->now_ms >= c->upgrade.large_ms) return false;
    next->large = true;
    return true;
}

/* Sets `packs` in the CONFIG if its level permits that, and a request waits for it. */
static bool begin_packing(const struct core *c, struct config *next) {
    if (next->level < LEVEL_PACKS || next->packs || c->now_ms >= c->upgrade.packs_ms) return false;
    next->packs = true;
    return true;
}

/* Returns true if the CONFIG has to be written again, so that all stores are equal. Versions up to
 * 0.2 do not keep it in their store. */
static bool must_repeat_config(struct core *c, const struct config *config) {
    return c->upgrade.old_seq && c->members.current.seq <= c->upgrade.old_seq &&
           is_supported(c, config, LEVEL_MEMBERS, &(bool){0});
}

bool upgrade_raise(struct core *c, struct config *next) {
    struct upgrade *u = &c->upgrade;
    if (begin_packing(c, next) || begin_large(c, next) || must_repeat_config(c, next)) return true;
    bool is_stored;
    uint32_t demanded = c->now_ms < u->demanded_ms ? u->demanded : 0;
    uint32_t level = level_next(level_of(next), demanded);
    uint32_t further = level_shortcut(level, demanded);
    if (further > level && is_supported(c, next, further, &is_stored)) level = further;
    u->wanted = is_supported(c, next, level, &is_stored) ? level : 0;
    if (!u->wanted || !is_stored) return false;
    next->level = level;
    return true;
}

/* ---- replog upgrade */

/* Returns true if the leader and all present members have pledged the level. */
static bool is_pledged(struct core *c, uint32_t level) {
    const struct config *config = &c->members.current.config;
    for (uint32_t i = 0; i < config->n_members; i++) {
        const struct core_peer *p = core_find_peer(c, config->members[i].incarnation);
        if (is_present(c, p) && p->link.hello.level_pledged < level) return false;
    }
    return core_pledge(c) >= level;
}

/* The pledges follow the rise, so that a refused upgrade leaves the way back. */
static bool answer(struct core *c, struct wait *w, struct core_effects *fx) {
    const struct core_upgrade *request = &w->upgrade.request;
    if (!core_can_serve(c)) return wait_expire(c, w, fx);
    if (!w->upgrade.previous_level) {
        w->upgrade.previous_level = level_of(&members_committed(c)->config);
        w->upgrade.begins_packing = !core_packs(c);
    }
    if (!upgrade_has_level(c, request->level)) {
        enum upgrade_gate gate = check_members(c, request->level, "the upgrade", w->token, w, fx);
        if (gate != GATE_OPEN) return gate == GATE_REFUSED;
        if (!request->is_dry_run) {
            demand(c, request->level);
            return wait_expire(c, w, fx);
        }
    } else if (!request->is_dry_run) {
        pledging_give(c, request->level, fx);
        if (!is_pledged(c, request->level) || upgrade_invite_packs(c)) return wait_expire(c, w, fx);
    }
    struct replica_reply *reply = fx_reply(fx, w->token);
    reply->upgrade.previous_level = w->upgrade.previous_level;
    reply->upgrade.begins_packing = w->upgrade.begins_packing;
    return true;
}

void upgrade_request(struct core *c, const struct core_event *event, struct core_effects *fx) {
    struct wait w = wait_of(c, event);
    w.upgrade.request = event->upgrade;
    w.upgrade.previous_level = 0;
    if (!core_is_leader(c))
        core_not_leader(c, fx, event->token);
    else if (waits_reserve(c, WAIT_UPGRADE))
        waits_add(c, WAIT_UPGRADE, &w);
    else
        fx_refuse(c, fx, event->token, REPLOG_UNAVAILABLE, "too many upgrades wait: retry");
}

/* ---- Time */

#ifdef REPLOG_TEST_LEVEL
enum { TEST_EVERY_MS = 200 };

/* Writes a record of the new type now and then, while other records are written. */
static void write_test_record(struct core *c, struct core_effects *fx) {
    struct upgrade *u = &c->upgrade;
    uint8_t value[8];
    if (!core_may_propose(c) || !upgrade_has_level(c, LEVEL_TEST) || c->space.is_low ||
        c->now_ms - u->test_ms < TEST_EVERY_MS || tail_end(&c->log.tail).seq == u->test_seq)
        return;
    /* With the records of the archive, test records could fill the simulator's small segments for
     * ever. */
    if (core_archives(c) && c->log.last_data_seq < u->test_seq) return;
    put_u64(value, c->now_ms);
    u->test_ms = c->now_ms;
    u->test_seq =
        local_log_append_control(c, (replog_op)LEVEL_TEST_OP, (struct slice){value, 8}, fx);
}
#endif

void upgrade_tick(struct core *c, struct core_effects *fx) {
    struct upgrade *u = &c->upgrade;
    const struct core_peer *leader = c->leader ? core_find_peer(c, c->leader) : NULL;
    if (!core_is_leader(c)) u->wanted = 0;
    waits_advance(c, WAIT_UPGRADE, answer, fx);
    if (upgrade_find_old(c)) u->old_seq = tail_end(&c->log.tail).seq;
    /* The levels of version 0.7 only: a later pledge would end the way back to that version. */
    if (u->wanted >= LEVEL_TOPICS && u->wanted <= u->demanded &&
        !upgrade_has_level(c, LEVEL_TOPICS) && !find_lacking(c, LEVEL_TXNS, &(bool){0}))
        pledging_give(c, LEVEL_TXNS, fx);
    if (leader) upgrade_save(c, leader->link.hello.level_needed, fx);
    upgrade_save(c, upgrade_needed(c), fx);
    if (u->sent != upgrade_needed(c)) {
        u->sent = upgrade_needed(c);
        peers_greet_all(c, fx);
    }
#ifdef REPLOG_TEST_LEVEL
    write_test_record(c, fx);
#endif
}
