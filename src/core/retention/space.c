/* Reacts to full disks. Each member reports with every message whether it lacks disk space. A
 * leader that does transfers leadership to a member with space. If there is none, or if the members
 * with space are no majority, it refuses appends. */
#include "core/retention/space.h"

#include <stdio.h>

#include "core/common/members.h"
#include "core/common/queries.h"
#include "core/log/leadership.h"
#include "core/retention/checkpoint.h"

/* Finds the members that are online, and which of them lack disk space (members_list). */
static void look_at_disks(struct core *c, uint32_t *online, uint32_t *full) {
    const struct config *config = &c->members.current.config;
    *online = *full = 0;
    for (uint32_t i = 0; i < config->n_members; i++) {
        uint64_t incarnation = config->members[i].incarnation;
        const struct core_peer *p = core_find_peer(c, incarnation);
        bool is_self = incarnation == c->bootstrap.incarnation;
        if (!is_self && !(p && core_peer_online(c, p))) continue;
        *online |= 1u << i;
        if (is_self ? c->space.is_low : p->report.space_low) *full |= 1u << i;
    }
}

void space_tick(struct core *c, struct core_effects *fx) {
    struct space *s = &c->space;
    uint32_t online, full;
    char names[80];
    s->successor = 0;
    s->blocks_appends = false;
    s->full[0] = '\0';
    look_at_disks(c, &online, &full);
    if (!full) return;
    members_list(c, full, names, sizeof names);
    snprintf(s->full, sizeof s->full, ": no disk space on member %s", names);
    if (!core_is_leader(c)) return;
    bool lacks_majority = members_are_quorum(c, online) && !members_are_quorum(c, online & ~full);
    s->blocks_appends = s->is_low || lacks_majority;
    const struct core_peer *to = s->is_low ? leadership_find_successor(c, true) : NULL;
    if (!to) return;
    s->successor = to->id;
    leadership_transfer(c, to, "disk_space_low", fx);
}

void space_changed(struct core *c, const struct core_event *event, struct core_effects *fx) {
    struct space *s = &c->space;
    bool was_low = s->log_low;
    if (event->space.of_store)
        s->store_full = event->space.is_low;
    else
        s->log_low = event->space.is_low;
    s->is_low = s->log_low || s->store_full;
    c->publish = true;
    /* The log can only be truncated up to what the store has made durable. Later there may be no
     * space for that. */
    if (s->log_low && !was_low) checkpoint_want_flush(c, c->replay.applied_seq);
    checkpoint_advance(c, fx);
    space_tick(c, fx);
}
