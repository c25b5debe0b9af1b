/* Transfers leadership: to whom, and why. */
#include "core/log/leadership.h"

#include "base/logger.h"
#include "core/common/members.h"
#include "core/common/queries.h"
#include "core/common/upcalls.h"
#include "core/log/local_log.h"

enum {
    SHORT_LAG_BYTES = 1 << 20 /* a member that lacks at most this much log takes over at once */
};

bool leadership_is_possible(const struct core *c, const struct core_peer *p) {
    const struct config_member *m =
        config_find_directory(&c->members.current.config, p->incarnation);
    return m && config_votes(m) && m->role != MEMBER_OUTGOING && core_peer_online(c, p) &&
           p->report.applied_seq >= c->log.base.seq;
}

static bool can_succeed(const struct core *c, const struct core_peer *p) {
    uint64_t match_seq = raft_match(c->raft, p->incarnation);
    return !p->report.space_low && local_log_bytes_above(c, match_seq) <= SHORT_LAG_BYTES;
}

const struct core_peer *leadership_find_successor(const struct core *c, bool at_once) {
    const struct core_peer *best = NULL;
    for (unsigned i = 0; i < c->n_peers; i++) {
        const struct core_peer *p = &c->peers[i];
        if (!leadership_is_possible(c, p) || (at_once && !can_succeed(c, p))) continue;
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
    if (!raft_transferring(c->raft)) start(c, to->incarnation, LOG_WARN, reason, fx);
}

void leadership_give_up(struct core *c, const char *reason, struct core_effects *fx) {
    const struct core_peer *to = leadership_find_successor(c, true);
    if (!to) to = leadership_find_successor(c, false);
    if (to && !raft_transferring(c->raft)) start(c, to->incarnation, LOG_INFO, reason, fx);
}

void leadership_request(struct core *c, uint64_t id, struct core_effects *fx) {
    const struct config_member *to = id ? config_find(&c->members.current.config, id) : NULL;
    if (!core_is_leader(c) || (id && !to)) return;
    const struct core_peer *best = id ? NULL : leadership_find_successor(c, true);
    start(c, to ? to->incarnation : best ? best->incarnation : 0, LOG_INFO, "requested", fx);
}
