/* A log is complete up to the timestamp of its last block. While nobody appends, the leader's
 * heartbeats move that time on. */
#include "core/log/standby_lag.h"

#include "core/common/queries.h"
#include "core/common/times.h"

void standby_lag_follow(struct core *c, const struct peer_msg *msg) {
    bool is_append = msg->kind == PEER_RAFT && msg->raft.type == RAFT_APPEND;
    if (is_append && msg->raft.commit_seq <= raft_commit(c->raft))
        c->standby_lag.told_us = msg->time_us;
}

static void look_at_standbys(struct core *c) {
    for (struct core_peer *p = c->peers; p < c->peers + c->n_peers; p++) {
        bool has_all = raft_match(c->raft, p->incarnation) >= raft_commit(c->raft);
        p->complete_us = has_all ? times_now_us(c) : max_u64(p->complete_us, p->report.complete_us);
    }
}

void standby_lag_tick(struct core *c) {
    struct standby_lag *l = &c->standby_lag;
    if (!c->members.has_standbys || !c->raft) return;
    if (raft_ready(c->raft)) look_at_standbys(c);
    if (raft_persisted(c->raft) < l->due_seq && l->due_seq <= raft_last(c->raft)) return;
    if (l->due_seq <= raft_last(c->raft)) l->complete_us = max_u64(l->complete_us, l->due_us);
    l->due_seq = raft_last(c->raft);
    l->due_us = max_u64(c->times.last_us, l->told_us);
}

uint64_t standby_lag_ms(const struct core *c, uint64_t incarnation) {
    const struct core_peer *p = core_find_peer((struct core *)c, incarnation);
    uint64_t complete_us = 0, now_us = times_now_us(c);
    if (incarnation == c->bootstrap.incarnation) {
        /* The cluster's time does not advance until a leader has sent it. */
        if (!c->seeding.is_needed && c->times.term) complete_us = c->standby_lag.complete_us;
        /* After a pause or on a slow link, that time is as late as the message that brought it. */
        if (c->vitals.transit.term == c->times.term) now_us += c->vitals.transit.late_ms * 1000;
    } else if (p && core_is_leader(c) && p->report.applied_seq > 0) {
        if (raft_ready(c->raft) && raft_match(c->raft, incarnation) >= raft_commit(c->raft))
            return 0;
        complete_us = p->complete_us;
    }
    return complete_us ? (now_us - min_u64(now_us, complete_us)) / 1000 : UINT64_MAX;
}
