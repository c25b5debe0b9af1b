/* Reacts to full disks. Each member reports with every message whether it lacks disk space. A
 * leader that lacks space transfers leadership to a member with space. If no such member exists, or
 * if the members with space are no majority, it refuses appends. Deletes free space, so they are
 * accepted while the members merely lack room for more data. */
#include "core/checkpoint/space.h"

#include <stdio.h>

#include "core/common/members.h"
#include "core/common/queries.h"
#include "core/log/leadership.h"
#include "core/checkpoint/checkpoint.h"

/* Finds three sets of members, as for members_list: those that are online, those of them that lack
 * disk space, and those that lack it even for deletes. */
static void look_at_disks(struct core *c, uint32_t *online, uint32_t *full, uint32_t *stuck) {
    const struct config *config = &c->members.current.config;
    *online = *full = *stuck = 0;
    for (uint32_t i = 0; i < config->n_members; i++) {
        uint64_t incarnation = config->members[i].incarnation;
        const struct core_peer *p = core_find_peer(c, incarnation);
        bool is_self = incarnation == c->bootstrap.incarnation;
        if (!is_self && !(p && core_peer_online(c, p))) continue;
        *online |= 1u << i;
        if (!(is_self ? c->space.is_low : p->report.space_low)) continue;
        *full |= 1u << i;
        if (!(is_self ? c->space.takes_deletes : p->report.takes_deletes)) *stuck |= 1u << i;
    }
}

static bool lacks_majority(struct core *c, uint32_t online, uint32_t full) {
    return members_are_quorum(c, online) && !members_are_quorum(c, online & ~full);
}

bool space_suffices(struct core *c, uint64_t bytes) {
    const struct config *config = &c->members.current.config;
    uint32_t online, full, stuck;
    if (c->space.is_low && c->reseed.free_bytes < bytes) return false;
    look_at_disks(c, &online, &full, &stuck);
    for (uint32_t i = 0; i < config->n_members; i++) {
        const struct core_peer *p = core_find_peer(c, config->members[i].incarnation);
        if (!p || p->report.free_bytes >= bytes) full &= ~(1u << i);
    }
    return members_are_quorum(c, online & ~full);
}

uint64_t space_least_spare_bytes(const struct core *c, bool with_standbys) {
    const struct config *config = &c->members.current.config;
    uint64_t spare_bytes = c->reseed.spare_bytes ? c->reseed.spare_bytes : UINT64_MAX;
    for (const struct core_peer *p = c->peers; p < c->peers + c->n_peers; p++)
        if (p->report.spare_bytes && core_peer_online(c, p) &&
            config_find_directory(config, p->incarnation) &&
            (with_standbys || !members_is_standby(c, p->incarnation)))
            spare_bytes = min_u64(spare_bytes, p->report.spare_bytes);
    return spare_bytes;
}

void space_tick(struct core *c, struct core_effects *fx) {
    struct space *s = &c->space;
    uint32_t online, full, stuck;
    char names[80];
    s->successor = 0;
    s->blocks_appends = s->blocks_deletes = false;
    s->full[0] = '\0';
    look_at_disks(c, &online, &full, &stuck);
    if (!full) return;
    members_list(c, full, names, sizeof names);
    snprintf(s->full, sizeof s->full, ": no disk space on member %s", names);
    if (!core_is_leader(c)) return;
    s->blocks_appends = s->is_low || lacks_majority(c, online, full);
    s->blocks_deletes = (s->is_low && !s->takes_deletes) || lacks_majority(c, online, stuck);
    const struct core_peer *to = s->is_low ? leadership_find_successor(c, true) : NULL;
    if (!to) return;
    s->successor = to->id;
    leadership_transfer(c, to, "disk_space_low", fx);
}

void space_changed(struct core *c, const struct core_event *event, struct core_effects *fx) {
    struct space *s = &c->space;
    bool is_new = event->space.is_low && !s->lacks[event->space.kind];
    s->lacks[event->space.kind] = event->space.is_low;
    bool is_stuck = s->lacks[SPACE_OF_DRAIN] || s->lacks[SPACE_OF_STORE];
    s->is_low = is_stuck || s->lacks[SPACE_OF_ROOM];
    s->is_low |= s->lacks[SPACE_OF_LOG];
    s->takes_deletes = s->is_low && !is_stuck;
    c->publish = true;
    /* The log can only be truncated up to what the store has made durable. Later there may be no
     * space for that. */
    if (is_new && event->space.kind != SPACE_OF_STORE)
        checkpoint_want_flush(c, c->replay.applied_seq);
    checkpoint_advance(c, fx);
    space_tick(c, fx);
}
