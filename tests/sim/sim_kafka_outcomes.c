/* sim_kafka_outcomes.c: a reader inside a member that is preempted between its look at a log and
 * its lookup of a transaction. The simulator never interrupts the real readers there. */
#include <inttypes.h>
#include <stdio.h>

#include "replica/inside.h"
#include "sim_impl.h"
#include "sim_kafka.h"
#include "sim_node.h"
#include "sim_oracle_txns.h"
#include "state/entries/visibility.h"

/* Refreshes the log, or with a block, looks up its outcome. Returns true after a success. */
static bool look(const struct sim_member *m, struct log_state *log, const struct block_header *h,
                 enum block_verdict *verdict) {
    struct visibility v = {.trusts_store = true};
    struct store *store = m->running ? replica_store(m->replica) : NULL;
    replog_error err;
    if (!store) return false;
    sim_member_observe(m, true);
    replog_status status =
        h ? visibility_judge(&v, store, log, h, verdict, &err) : history_refresh(store, log, &err);
    sim_member_observe(m, false);
    return status == REPLOG_OK;
}

void sim_kafka_look_up_late(struct sim_tenant *t) {
    const struct sim_member *m = sim_member(t->sim, sim_tenant_pick(t, 1, sim_n_nodes(t->sim)));
    unsigned name = sim_kafka_draw_topic(t);
    struct log_state log = {.id = sim_oracle_log(t->sim, name).id};
    enum block_verdict verdict;
    uint64_t life = m->life;
    (void)snprintf(log.name, sizeof log.name, "%s", sim_log_name(name));
    if (!log.id || !look(m, &log, NULL, NULL)) return;
    const struct block_header h = sim_oracle_aborted_block(t->sim, name, log.first_seq);
    if (!h.first_seq || h.first_seq > log_state_decided_seq(&log)) return;
    sim_thread_sleep(sim_tenant_pick(t, 0, 500000));
    if (m->life == life && look(m, &log, &h, &verdict) && verdict != VERDICT_ABORTED &&
        !sim_has_lost(t->sim))
        sim_fail(t->sim,
                 "[txn-outcome] member %" PRIu64 " takes the aborted seq %" PRIu64 " for committed",
                 m->id, h.first_seq);
}
