/* Notices that this cluster was replaced, and refuses members of replaced clusters. */
#include "core/cluster/succession.h"

#include <inttypes.h>
#include <stdio.h>

#include "core/common/queries.h"
#include "core/common/upcalls.h"

static void note_successor(struct core *c, uint64_t successor) {
    c->successor = successor;
    c->publish = true;
    log_event(c->options.log, LOG_ERROR, "cluster_superseded",
              log_hex("cluster", c->bootstrap.cluster_id), log_hex("successor", successor),
              log_text("action", "appends are refused: keep a copy of its directory, "
                                 "empty it, and add it there"));
}

void succession_load(struct core *c) {
    if (c->options.lineage.successor) note_successor(c, c->options.lineage.successor);
}

bool succession_refuses(const struct core *c, const struct peer_hello *h, struct cause *cause,
                        char *text, size_t size) {
    uint64_t own = c->bootstrap.cluster_id;
    bool is_older = lineage_has(&c->options.lineage, h->cluster_id);
    if (!is_older && !(c->successor && h->cluster_id == own)) return false;
    *cause = (struct cause){CAUSE_CLUSTER_REPLACED, is_older ? own : c->successor};
    (void)snprintf(text, size,
                   "a promotion or 'replog recover' has replaced cluster %016" PRIx64
                   " by cluster %016" PRIx64,
                   h->cluster_id, cause->number);
    return true;
}

void succession_refused(struct core *c, const struct core_peer *p, uint64_t successor) {
    if (successor && !c->successor && c->raft && !c->promotion.founder &&
        config_find_directory(&c->members.current.config, p->incarnation))
        note_successor(c, successor);
}

void succession_tick(struct core *c, struct core_effects *fx) {
    if (c->successor && core_is_leader(c))
        consensus_step(c, (struct raft_event){.type = RAFT_EV_STEP_DOWN}, fx);
}
