/* Decides which feature level this directory pledges, and collects the pledges of the others. The
 * level can then rise without a member: no version that lacks the level can open its directory.
 *
 * Pledges begin with a new cluster (init, restore, recover), or with `replog upgrade`. Every other
 * member then follows, also a later one. An upgraded cluster keeps its way back. Only if it begins
 * to use the Kafka port or a later feature, it pledges the levels of version 0.7 (upgrade.c).
 *
 * A member announces its pledge in its hello, once the pledge is durable. The receivers keep it in
 * their manifests, because any of them may lead after a restart. The log contains no pledges: older
 * members and backups could not read them. A member that joins during the absence of another member
 * learns that pledge from `common_pledge`.
 *
 * The setting feature_level lowers the announced pledge, and so holds the level back. */
#include "core/cluster/pledging.h"

#include "core/cluster/peers.h"
#include "core/common/effects.h"
#include "core/common/queries.h"
#include "record/levels.h"

/* ---- This directory */

void pledging_load(struct core *c) {
    struct pledging *g = &c->pledging;
    uint64_t adopted_seq = wal_adopted_seq(c->wal);
    g->known = wal_pledges(c->wal);
    g->saved = g->known.own;
    g->is_adopting = adopted_seq && tail_end(&c->log.tail).seq == adopted_seq;
}

static void save(struct core *c, struct core_effects *fx) {
    if (c->pledging.known.own) fx_add(fx, CORE_FX_SAVE_PLEDGES)->save_pledges = &c->pledging.known;
}

void pledging_give(struct core *c, uint32_t level, struct core_effects *fx) {
    if (level > c->options.max_level) level = c->options.max_level;
    if (level < LEVEL_PLEDGES || level <= c->pledging.known.own) return;
    c->pledging.known.own = level;
    save(c, fx);
}

void pledging_saved(struct core *c, uint32_t level, struct core_effects *fx) {
    if (level <= c->pledging.saved) return;
    c->pledging.saved = level;
    pledging_learn(c, fx);
    peers_greet_all(c, fx);
}

/* ---- All members */

uint32_t pledging_level(const struct core *c, uint64_t incarnation) {
    if (incarnation == c->bootstrap.incarnation) return core_pledge(c);
    const struct pledge *others = c->pledging.known.others;
    for (size_t i = 0; i < CONFIG_MAX_MEMBERS; i++)
        if (others[i].incarnation == incarnation) return others[i].level;
    return 0;
}

/* Notes a member's pledge. A new entry takes the place of a directory that is no member. */
static void note(struct pledges *known, const struct config *members, struct pledge pledge) {
    struct pledge *place = NULL;
    for (struct pledge *p = known->others; p < known->others + CONFIG_MAX_MEMBERS; p++) {
        if (p->incarnation == pledge.incarnation) {
            place = p;
            break;
        }
        if (!p->incarnation || (!place && !config_find_directory(members, p->incarnation)))
            place = p;
    }
    if (place) *place = pledge;
}

/* Returns the highest level that a member reports as pledged by all `members`; 0: none. */
static uint32_t find_reported(struct core *c, const struct config *members) {
    uint64_t members_id = config_cluster_id(members);
    uint32_t level = 0;
    for (uint32_t i = 0; i < members->n_members; i++) {
        const struct core_peer *p = core_find_peer(c, members->members[i].incarnation);
        if (p && p->link.hello.members_id == members_id && p->link.hello.common_pledge > level)
            level = p->link.hello.common_pledge;
    }
    return level;
}

/* Notes the pledges in the hellos. Returns true if any has changed. */
static bool collect(struct core *c, const struct config *members) {
    uint32_t reported = find_reported(c, members);
    bool has_changed = false;
    for (uint32_t i = 0; i < members->n_members; i++) {
        uint64_t incarnation = members->members[i].incarnation;
        const struct core_peer *p = core_find_peer(c, incarnation);
        uint32_t known = pledging_level(c, incarnation);
        uint32_t level = p ? p->link.hello.level_pledged : 0;
        if (!level) level = known ? known : reported;
        if (level == known || incarnation == c->bootstrap.incarnation) continue;
        note(&c->pledging.known, members, (struct pledge){incarnation, level});
        has_changed = true;
    }
    return has_changed;
}

void pledging_learn(struct core *c, struct core_effects *fx) {
    struct pledging *g = &c->pledging;
    const struct bootstrap *b = &c->bootstrap;
    const struct config *members = b->state == WAL_AGREED ? &b->map : &c->members.current.config;
    g->config_seq = c->members.current.seq;
    if (members->n_members == 0) return;
    if (collect(c, members)) save(c, fx);
    uint32_t common = UINT32_MAX;
    for (uint32_t i = 0; i < members->n_members; i++) {
        uint32_t level = pledging_level(c, members->members[i].incarnation);
        pledging_give(c, level, fx);
        if (level < common) common = level;
    }
    if (common < LEVEL_PLEDGES) common = 0;
    uint64_t members_id = common ? config_cluster_id(members) : 0;
    if (common == g->common && members_id == g->members_id) return;
    g->common = common;
    g->members_id = members_id;
    peers_greet_all(c, fx);
}

void pledging_tick(struct core *c, struct core_effects *fx) {
    struct pledging *g = &c->pledging;
    if (g->is_adopting) pledging_give(c, c->options.max_level, fx);
    g->is_adopting = false;
    if (g->config_seq != c->members.current.seq) pledging_learn(c, fx);
}
