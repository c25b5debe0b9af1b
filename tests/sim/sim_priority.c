#include "sim_priority.h"

#include <inttypes.h>

#include "base/clock.h"
#include "core/common/queries.h"
#include "sim_node.h"

enum {
    LOOK_US = 500000,
    PATIENT_LOOKS = 30 /* longer than the pause of a leader after a handover that has failed */
};

void sim_priority_plan(struct sim *sim) {
    uint64_t rng = sim_fork_rng(sim, "priorities");
    if (rng_between(&rng, 1, 100) > 30) return;
    for (unsigned id = 1; id <= SIM_MAX_NODES; id++)
        sim->priorities[id] = 1 + 50 * (uint32_t)rng_between(&rng, 0, 2);
}

/* Returns a member that should lead instead of the leader; 0: none. */
static uint64_t find_claim(struct sim *sim) {
    const struct sim_member *leader = sim_member_leader(sim);
    for (uint64_t id = 1; leader && !leader->lost && id <= sim->n_nodes; id++) {
        const struct sim_member *m = sim_member(sim, id);
        struct replica_view view;
        if (!m->running || m->excused || sim->priorities[id] <= sim->priorities[leader->id])
            continue;
        core_view(m->node, &view);
        const struct core_peer *p =
            core_find_peer((struct core *)leader->node, m->node->bootstrap.incarnation);
        /* it has crashed twice as the leader */
        if (sim_excuse(sim, EXCUSE_BARRED, p && p->barred_until_ms)) continue;
        if (view.seeks_lead && view.is_settled && view.leader == leader->id) return id;
    }
    return 0;
}

static void look(struct sim *sim, void *arg, uint64_t n_looks) {
    uint64_t id = find_claim(sim);
    if (id && n_looks == PATIENT_LOOKS)
        sim_fail(sim, "[priority] member %" PRIu64 " is fit and preferred, but does not lead", id);
    sim_after(sim, LOOK_US, look, arg, id ? n_looks + 1 : 0);
}

void sim_priority_watch(struct sim *sim) {
    look(sim, NULL, 0);
}
