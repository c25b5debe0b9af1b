/* The commands that change the members: add, replace, remove, promote, release and switch. Each
 * function changes `next`, or fails the request and returns false. */
#include "core/cluster/commands.h"

#include <inttypes.h>
#include <stdio.h>

#include "core/cluster/standbys.h"
#include "core/cluster/upgrade.h"
#include "core/common/effects.h"
#include "core/common/members.h"
#include "core/common/queries.h"
#include "core/log/leadership.h"
#include "core/checkpoint/checkpoint.h"

/* Returns the member that the command names, by its directory or else by its number. Fails the
 * request if that member does not exist. */
static struct config_member *find_named(struct core *c, const struct core_event *event,
                                        struct config *next, struct core_effects *fx) {
    const struct core_change *change = &event->change_member;
    const struct config_member *m = change->incarnation
                                        ? config_find_directory(next, change->incarnation)
                                        : config_find(next, change->id);
    if (m && m->id == change->id) return &next->members[m - next->members];
    fx_refuse(c, fx, event->token, REPLOG_NOT_FOUND, "there is no member %" PRIu64, change->id);
    return NULL;
}

/* Returns the directory that is connected as this member and belongs to no cluster. Fails the
 * request unless exactly one such directory exists. */
static const struct core_peer *find_waiting(struct core *c, const struct core_event *event,
                                            struct core_effects *fx) {
    const struct core_change *change = &event->change_member;
    const struct core_peer *found = NULL;
    unsigned n = 0;
    for (unsigned i = 0; i < c->n_peers; i++) {
        const struct core_peer *p = &c->peers[i];
        bool is_meant =
            p->id == change->id && (!change->incarnation || change->incarnation == p->incarnation);
        if (!core_is_waiting(p) || !is_meant) continue;
        found = p;
        n++;
    }
    if (n == 1) return found;
    if (n == 0 && change->incarnation) { /* another member may know it already */
        fx_refuse(c, fx, event->token, REPLOG_UNAVAILABLE,
                  "the leader is not connected to an empty directory with incarnation %016" PRIx64
                  " of member %" PRIu64 ": retry",
                  change->incarnation, change->id);
        return NULL;
    }
    if (n == 0)
        fx_refuse(
            c, fx, event->token, REPLOG_FAILED_PRECONDITION,
            "no empty directory waits as member %" PRIu64
            ". If it was taken in already, 'replog member list' shows it. Otherwise start replogd "
            "there with --id %" PRIu64 " --join and an empty --dir",
            change->id, change->id);
    else
        fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION,
                  "%u directories wait as member %" PRIu64 ": name one by its incarnation", n,
                  change->id);
    return NULL;
}

static bool add_joining(struct core *c, const struct core_event *event, struct config *next,
                        struct core_effects *fx) {
    const struct core_change *change = &event->change_member;
    const struct core_peer *p = find_waiting(c, event, fx);
    if (!p) return false;
    char too_old[240];
    if (upgrade_is_too_old(c, &p->link.hello, too_old, sizeof too_old)) {
        fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION, "%s", too_old);
        return false;
    }
    if (next->n_members == CONFIG_MAX_MEMBERS) {
        fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION,
                  "the cluster already has %d members, one of which is being replaced",
                  CONFIG_MAX_MEMBERS);
        return false;
    }
    struct config_member m = {.id = p->id,
                              .incarnation = p->incarnation,
                              .is_standby = change->change == MEMBER_ADD_STANDBY};
    m.role = change->is_learner && !m.is_standby ? MEMBER_LEARNER : MEMBER_JOINING;
    if (!checkpoint_keep_log(c, &m)) {
        fx_refuse(c, fx, event->token, REPLOG_UNAVAILABLE,
                  "the log is being truncated, and the new member needs all of it: retry");
        return false;
    }
    snprintf(m.address, sizeof m.address, "%s", p->address);
    config_insert(next, &m);
    return true;
}

static bool add(struct core *c, const struct core_event *event, struct config *next,
                struct core_effects *fx) {
    uint64_t id = event->change_member.id;
    if (config_find(next, id)) {
        fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION,
                  "member %" PRIu64 " belongs to the cluster already. If it needs a new directory, "
                  "use replace",
                  id);
        return false;
    }
    if (event->change_member.change == MEMBER_ADD_STANDBY && next->level < LEVEL_STANDBYS) {
        fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION,
                  "standbys need a finished upgrade: run 'replog upgrade' first");
        return false;
    }
    if (next->n_members >= CONFIG_MAX_ADMITTED) {
        fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION,
                  "the cluster has %d members, which is the limit", CONFIG_MAX_ADMITTED);
        return false;
    }
    return add_joining(c, event, next, fx);
}

static unsigned count_voters(const struct config *config) {
    unsigned n = 0;
    for (uint32_t i = 0; i < config->n_members; i++) n += config_votes(&config->members[i]);
    return n;
}

static bool replace(struct core *c, const struct core_event *event, struct config *next,
                    struct core_effects *fx) {
    uint64_t id = event->change_member.id;
    const struct config_member *old = config_find(next, id);
    if (!old) {
        fx_refuse(c, fx, event->token, REPLOG_NOT_FOUND,
                  "there is no member %" PRIu64 " to replace: use add", id);
        return false;
    }
    if (config_votes(old) && count_voters(next) == 1) {
        fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION,
                  "member %" PRIu64
                  " is the only voter, and cannot be replaced: add the new directory "
                  "with another number, then remove this member",
                  id);
        return false;
    }
    struct core_event joining = *event;
    joining.change_member.is_learner = old->role == MEMBER_LEARNER;
    if (old->is_standby) joining.change_member.change = MEMBER_ADD_STANDBY;
    /* A directory that does not vote yet is given up for the new directory. */
    for (uint32_t i = 0; i < next->n_members;) {
        const struct config_member *m = &next->members[i];
        if (m->id == id && !config_votes(m))
            config_remove(next, m->incarnation);
        else
            i++;
    }
    return add_joining(c, &joining, next, fx);
}

/* Returns true if a majority of the voters has all records. Otherwise the loss of a minority could
 * lose records. */
static bool is_majority_complete(const struct config *config) {
    unsigned n_voters = 0, n_complete = 0;
    for (uint32_t i = 0; i < config->n_members; i++) {
        const struct config_member *m = &config->members[i];
        if (!config_votes(m) || m->role == MEMBER_OUTGOING) continue;
        n_voters++;
        n_complete += members_counts(m);
    }
    return n_complete > n_voters / 2;
}

/* Returns true if the other voters can go on without `removed`: a majority of them is connected,
 * and knows the members. */
static bool can_go_on_without(struct core *c, const struct config *config,
                              const struct config_member *removed) {
    unsigned n = 0, n_ready = 0;
    for (uint32_t i = 0; i < config->n_members; i++) {
        const struct config_member *m = &config->members[i];
        const struct core_peer *p = core_find_peer(c, m->incarnation);
        if (!config_votes(m) || m == removed) continue;
        bool is_self = m->incarnation == c->bootstrap.incarnation;
        bool is_online = p && core_peer_online(c, p);
        n++;
        n_ready +=
            is_self || (is_online && raft_match(c->raft, m->incarnation) >= c->members.current.seq);
    }
    return 2 * n_ready > n;
}

static bool remove_member(struct core *c, const struct core_event *event, struct config *next,
                          struct core_effects *fx) {
    struct config_member *m = find_named(c, event, next, fx);
    if (!m) return false;
    if (!config_votes(m)) {
        config_remove(next, m->incarnation);
        return true;
    }
    if (count_voters(next) == 1) {
        fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION,
                  "member %" PRIu64 " is the only voter, and cannot be removed", m->id);
        return false;
    }
    if (m->incarnation == c->bootstrap.incarnation) {
        leadership_give_up(c, "member_removed", fx);
        fx_refuse(c, fx, event->token, REPLOG_UNAVAILABLE,
                  "member %" PRIu64 " leads, and transfers leadership before it is removed: retry",
                  m->id);
        return false;
    }
    if (!can_go_on_without(c, next, m)) {
        fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION,
                  "without member %" PRIu64
                  ", most of the remaining voters would be absent, and the "
                  "cluster would stop: start or replace them first",
                  m->id);
        return false;
    }
    m->role = MEMBER_OUTGOING;
    if (is_majority_complete(next)) return true;
    fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION,
              "without member %" PRIu64 ", at most half of the voters would have all records: wait "
              "until the others have caught up",
              m->id);
    return false;
}

static bool promote_learner(struct core *c, const struct core_event *event, struct config *next,
                            struct core_effects *fx) {
    struct config_member *m = find_named(c, event, next, fx);
    if (!m) return false;
    if (m->role != MEMBER_LEARNER || m->is_standby) {
        fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION,
                  "member %" PRIu64 " is no learner%s", m->id,
                  m->is_standby ? ", but a standby: see 'replog standby --help'" : "");
        return false;
    }
    m->role = MEMBER_JOINING;
    return true;
}

static bool release(struct core *c, const struct core_event *event, struct config *next,
                    struct core_effects *fx) {
    struct config_member *m = find_named(c, event, next, fx);
    if (!m) return false;
    const struct core_peer *p = core_find_peer(c, m->incarnation);
    if (m->incarnation == c->bootstrap.incarnation || !core_peer_is_absent(c, p)) {
        fx_refuse(
            c, fx, event->token, REPLOG_FAILED_PRECONDITION,
            "member %" PRIu64
            " is connected: only absent members can be released, and followers with a full disk",
            m->id);
        return false;
    }
    m->is_released = true;
    m->needed_seq = 0;
    if (!config_votes(m) || is_majority_complete(next)) return true;
    fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION,
              "without member %" PRIu64
              ", at most half of the voters would have all records: first "
              "start or replace the others that were released, and wait until they have caught up",
              m->id);
    return false;
}

/* Applies a command that must name a standby. */
static bool change_standby(struct core *c, const struct core_event *event, struct config *next,
                           struct core_effects *fx) {
    const struct config_member *m = find_named(c, event, next, fx);
    if (!m) return false;
    if (!m->is_standby) {
        fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION,
                  "member %" PRIu64 " is no standby", m->id);
        return false;
    }
    bool removes = event->change_member.change == MEMBER_REMOVE_LOST;
    return (removes ? remove_member : standbys_switch)(c, event, next, fx);
}

static bool apply_change(struct core *c, const struct core_event *event, struct config *next,
                         struct core_effects *fx) {
    switch (event->change_member.change) {
    case MEMBER_ADD:
    case MEMBER_ADD_STANDBY:
        return add(c, event, next, fx);
    case MEMBER_REPLACE:
        return replace(c, event, next, fx);
    case MEMBER_REMOVE:
        return remove_member(c, event, next, fx);
    case MEMBER_PROMOTE:
        return promote_learner(c, event, next, fx);
    case MEMBER_RELEASE:
        return release(c, event, next, fx);
    case MEMBER_REMOVE_LOST:
    case MEMBER_SWITCH:
    case MEMBER_SWITCH_TO_FEWER:
        return change_standby(c, event, next, fx);
    default:
        fx_refuse(c, fx, event->token, REPLOG_INVALID_ARGUMENT, "unknown change of the members");
        return false;
    }
}

bool commands_apply(struct core *c, const struct core_event *event, struct config *next,
                    struct core_effects *fx) {
    struct config before = *next;
    if (apply_change(c, event, next, fx) && standbys_permit(c, event, next, fx)) return true;
    *next = before;
    return false;
}
