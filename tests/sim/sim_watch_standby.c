/* sim_watch_standby.c: the rules for standbys and their promotion. The other checkers know one
 * history, so they end when a cluster is founded. These go on. */
#include <inttypes.h>

#include "core/common/members.h"
#include "sim_watch.h"
#include "sim_watch_impl.h"

void sim_watch_standby_saved(struct sim_member *m) {
    struct sim_watch *w = m->sim->watch;
    const struct wal_promotion p = wal_promotion(m->wal);
    const uint64_t cluster_id = wal_identity(m->wal).cluster_id;
    if (p.founder) w->promises[m->id] = (struct promise){m->incarnation, p.founder};
    if (!p.predecessor_id || p.predecessor_id != w->cluster_id) return;
    if (w->promoted_id && w->promoted_id != cluster_id)
        sim_fail(m->sim, "[one-promotion] member %" PRIu64 " belongs to a second new cluster",
                 m->id);
    w->promoted_id = cluster_id;
}

static void check_founding(struct sim_member *m) {
    const struct config *config = &m->node->members.current.config;
    const uint32_t set = config_standby_set(config);
    int n_promised = 0;
    for (uint32_t i = 0; i < config->n_members; i++) {
        const struct config_member *k = &config->members[i];
        const struct promise *p = &m->sim->watch->promises[k->id];
        bool has_promised = p->incarnation == k->incarnation && p->founder == m->incarnation;
        n_promised += (set >> i & 1) && (has_promised || k->incarnation == m->incarnation);
    }
    if (2 * n_promised <= __builtin_popcount(set))
        sim_fail(m->sim, "[promises] member %" PRIu64 " founds a cluster with %d of %d standbys",
                 m->id, n_promised, __builtin_popcount(set));
    m->sim->unchecked = true;
}

static void check_send(const struct sim_member *m, const struct core_effect *fx) {
    const struct peer_msg *msg = &fx->send.msg;
    const struct promise *p = &m->sim->watch->promises[m->id];
    if (msg->kind != PEER_RAFT) return;
    if (p->incarnation == m->incarnation && !wal_promotion(m->wal).predecessor_id)
        sim_fail(m->sim, "[promised] member %" PRIu64 " still takes part in its old cluster",
                 m->id);
    if (msg->blocks.blob && msg->raft.seq >= msg->raft.commit_seq &&
        members_is_standby(m->node, fx->send.peer))
        sim_fail(m->sim, "[standby] member %" PRIu64 " sends uncommitted blocks to a standby",
                 m->id);
}

void sim_watch_standby_effect(struct sim_member *m, const struct core_effect *fx) {
    if (fx->type == CORE_FX_SEND) check_send(m, fx);
    if (fx->type == CORE_FX_PROMOTE && fx->promote.config) check_founding(m);
}
