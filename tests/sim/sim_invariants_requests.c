/* sim_invariants_requests.c: the invariants of the requests that wait in the core. */
#include "sim_invariants_impl.h"

static void check_counters(const struct core *c) {
    const struct conditions *k = &c->conditions;
    bool has_reads = false;
    for (int stage = 0; stage < READ_STAGES; stage++)
        has_reads |= c->reads.queues[stage].first != NULL;
    EQUAL("waiting reads are counted", c->reads.n > 0, has_reads);
    ALWAYS("delayed appends are counted",
           !k->first == !k->n && !k->n == !k->size_bytes && k->n_waiting <= k->n);
    if (c->work.n_waits == 0)
        ALWAYS("requests for jobs are counted", !c->work.decided && !c->work.reply_bytes);
}

static void check_timers(const struct core *c) {
    const struct timers *t = &c->timers;
    const struct timer_search *round = t->round;
    const struct waits *waits = &c->waits[WAIT_TIMER];
    for (size_t i = 0; i < waits->n; i++) {
        const struct wait *w = &waits->items[i];
        if (w->timer.number)
            ALWAYS("a chosen cancellation is in the running round",
                   round && w->timer.number <= round->n_cancels &&
                       round->cancels[w->timer.number - 1].seq == w->timer.seq);
    }
    if (!round) {
        ALWAYS("only a round of timers waits for the store", !t->is_searching && !t->wanted_seq);
        return;
    }
    ALWAYS("a round of timers has a task", round->n_logs + round->n_cancels > 0);
    ORDERED("no later block is stamped before the time of a round", round->now_us,
            c->times.last_us);
    if (c->role == RAFT_LEADER && t->term == c->raft->term)
        ORDERED("a round of timers waits for a seq of the log", 1, t->wanted_seq,
                c->raft->log.last_seq);
}

void invariants_requests(const struct core *c, uint64_t n_unanswered) {
    const struct pending_queue *q = c->admission.waiting;
    size_t n_appends = q[ACK_QUORUM].n + q[ACK_LEADER].n + q[ACK_ALL].n, n_waits = c->work.n_waits;
    for (int kind = 0; kind < WAIT_N_KINDS; kind++) n_waits += c->waits[kind].n;
    /* Expired appends, and the reads of other members, wait without a client. */
    ORDERED("a request waits in the core until its only reply", n_waits, n_unanswered,
            n_waits + n_appends + c->conditions.n + c->reads.n + (c->handover.token != 0));
    check_counters(c);
    check_timers(c);
    if (c->role == RAFT_LEADER) return;
    EQUAL("only a leader has waiting appends and changes", n_appends + n_waits,
          c->waits[WAIT_INIT].n + c->waits[WAIT_PROMOTION].n);
    ALWAYS("only a leader checks conditions", !c->conditions.recent && !c->conditions.n_waiting);
    ALWAYS("only a leader has jobs",
           !c->jobs.n && !c->jobs.has_begun && !c->jobs.due && !c->jobs.record_bytes);
}

/* Checks the appends of one ack level, which is reached up to reached_seq. */
static size_t check_appends(const struct core *c, enum ack_level ack, uint64_t reached_seq) {
    const struct pending_queue *q = &c->admission.waiting[ack];
    uint64_t seq = 0;
    ORDERED("waiting appends fit into their queue", q->n, q->capacity);
    for (size_t i = 0; i < q->n; i++) {
        const struct pending *p = &q->ring[(q->head + i) & (q->capacity - 1)];
        ORDERED("an append waits no longer than its ack level requires", reached_seq + 1,
                p->first_seq, p->last_seq);
        ORDERED("waiting appends are in the log, in order", seq, p->last_seq,
                c->raft->log.last_seq);
        if (p->kind != PENDING_APPEND || p->rejected.condition)
            ALWAYS("sessions and rejections wait for their commit", ack == ACK_QUORUM);
        seq = p->last_seq;
    }
    return q->n;
}

size_t invariants_waits(const struct core *c) {
    const struct raft *r = c->raft;
    if (c->role != RAFT_LEADER) return 0;
    size_t n = check_appends(c, ACK_QUORUM, r->commit) +
               check_appends(c, ACK_LEADER, r->persisted) + check_appends(c, ACK_ALL, 0);
    for (const struct waits *k = c->waits; k < c->waits + WAIT_N_KINDS; k++) {
        ORDERED("each wait was reserved", k->n, k->capacity);
        for (size_t i = 0; i < k->n; i++) {
            const struct wait *w = &k->items[i];
            ALWAYS("a wait has a client and a deadline", w->token && w->deadline_ms);
            ORDERED("a wait has its verdict only after its commit", w->seq,
                    w->is_committed ? r->commit : r->log.last_seq);
            ORDERED("a wait needs at most the next read index", w->context,
                    c->reads.last_context + 1);
        }
        n += k->n;
    }
    return n;
}
