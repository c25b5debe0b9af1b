/* Log lines about members that are away, and about the loss of the majority, for people who have to
 * repair the cluster. Nothing else depends on this file. */
#include "core/common/presence.h"

#include "base/logger.h"
#include "core/common/members.h"
#include "core/common/queries.h"

enum {
    LOOK_EVERY_MS = 1000,
    AWAY_MS = 5000, /* shorter absences, such as a restart, are not logged */
    NAMES_BYTES = 200
};

/* Returns true if the member has sent something in the last seconds. */
static bool is_present(const struct core *c, const struct core_peer *p) {
    return core_silence_ms(c, p) < AWAY_MS;
}

/* ---- On the leader: single members */

static void look_at(struct core *c, struct core_peer *p) {
    uint64_t leads_since_ms = c->presence.leads_since_ms;
    if (is_present(c, p)) {
        if (p->away_since_ms)
            log_event(c->options.log, LOG_INFO, "member_back", log_u64("peer", p->id),
                      log_u64("after_s", (c->now_ms - p->away_since_ms) / 1000));
        p->away_since_ms = 0;
        return;
    }
    if (p->away_since_ms || c->now_ms - leads_since_ms < AWAY_MS) return;
    /* Members send hardly anything to members that do not lead. */
    p->away_since_ms = p->report.heard_ms > leads_since_ms ? p->report.heard_ms : leads_since_ms;
    log_event(c->options.log, LOG_WARN, "member_away", log_u64("peer", p->id),
              log_text("address", p->address));
}

static void look_at_members(struct core *c) {
    struct presence *s = &c->presence;
    const struct config *config = &c->members.current.config;
    bool is_new = s->leads_since_ms == 0;
    if (is_new) s->leads_since_ms = c->now_ms;
    for (uint32_t i = 0; i < config->n_members; i++) {
        struct core_peer *p = core_find_peer(c, config->members[i].incarnation);
        if (p && is_new) p->away_since_ms = 0; /* from an earlier leadership */
        if (p) look_at(c, p);
    }
}

/* ---- On all members: no leader */

/* Lists the members that are silent, such as "2, 3". Returns true if the others are no majority. */
static bool find_silent(struct core *c, char *names, size_t size) {
    const struct config *config = &c->members.current.config;
    uint32_t present = 0;
    for (uint32_t i = 0; i < config->n_members; i++) {
        const struct core_peer *p = core_find_peer(c, config->members[i].incarnation);
        bool is_self = config->members[i].incarnation == c->bootstrap.incarnation;
        /* With slow disks, elections are rare, and so are their messages. */
        if (is_self || (p && (p->link.up || is_present(c, p)))) present |= 1u << i;
    }
    members_list(c, ~present, names, size);
    return !members_are_quorum(c, present);
}

bool presence_lacks_majority(struct core *c) {
    char silent[NAMES_BYTES];
    return c->raft && find_silent(c, silent, sizeof silent);
}

const char *presence_explain_no_leader(struct core *c) {
    return presence_lacks_majority(c) ? " (a majority of the members is unreachable)" : "";
}

static void look_for_leader(struct core *c) {
    struct presence *s = &c->presence;
    uint64_t gone_ms = c->now_ms - c->consensus.leader_known_ms;
    struct log_field cluster = log_object(log_hex("cluster", c->bootstrap.cluster_id));
    if (c->leader) {
        if (s->lost_ms)
            log_solved(c->options.log, LOG_INFO, "leader_found", cluster,
                       log_u64("leader", members_number(c, c->leader)),
                       log_u64("after_s", (c->now_ms - s->lost_ms) / 1000));
        s->lost_ms = 0;
        return;
    }
    if (gone_ms < AWAY_MS || c->successor) return;
    char silent[NAMES_BYTES];
    bool is_majority_lost = find_silent(c, silent, sizeof silent);
    if (!s->lost_ms) s->lost_ms = c->now_ms - gone_ms;
    log_problem(c->options.log, is_majority_lost ? LOG_ERROR : LOG_WARN,
                is_majority_lost ? "majority_lost" : "leader_missing", cluster,
                log_text("silent", silent), log_u64("for_s", (c->now_ms - s->lost_ms) / 1000));
}

void presence_tick(struct core *c) {
    struct presence *s = &c->presence;
    if (!c->raft || c->now_ms - s->looked_ms < LOOK_EVERY_MS) return;
    s->looked_ms = c->now_ms;
    if (core_is_leader(c))
        look_at_members(c);
    else
        s->leads_since_ms = 0;
    look_for_leader(c);
}
