/* A round begins when the leader's store has applied the last one. Rounds pause, so that each
 * covers several transactions, unless a read waits or blocks are left. Reads wait for these
 * records, so they may use the reserve of full disks. */
#include "core/retention/settler.h"

#include <stdlib.h>

#include "core/common/effects.h"
#include "core/common/queries.h"
#include "core/log/catalog.h"
#include "core/log/local_log.h"
#include "core/checkpoint/space.h"
#include "record/levels.h"

enum { PAUSE_MS = 1000, ASKED_PAUSE_MS = 100, REST_MS = 500, ROUND_BYTES = 2 << 20 };
/* A log may have millions of aborts. This rate keeps their counts from delaying the rounds. */
enum { COUNTED_ABORTS_PER_MS = 100 };

/* Fills a round. It begins with the first log for which the last round had no room. */
static void choose(struct core *c, struct settling *round) {
    size_t n = log_table_count(c->catalog.table), first = c->settler.next_log;
    bool has_gap = c->vitals.wholeness == WHOLENESS_GAP;
    for (size_t i = 0; i < n && round->n < SETTLING_MAX_LOGS; i++) {
        struct named_log *log = log_table_at(c->catalog.table, (first + i) % n);
        if (log_state_final_seq(&log->state) < log_state_decided_seq(&log->state))
            round->logs[round->n++] = (struct settling_log){
                log->state, .trusts_store = !has_gap && c->now_ms < log->leader.recount_ms};
        else
            log->leader.lags_in_settling = false;
    }
}

void settler_tick(struct core *c, struct core_effects *fx) {
    struct settler *k = &c->settler;
    if (!c->space.blocks_deletes) k->spent_bytes = k->rest_ms = 0;
    if (k->round || !core_may_propose(c) || c->now_ms < k->rest_ms) return;
    if (k->term != raft_term(c->raft)) *k = (struct settler){.term = raft_term(c->raft)};
    if ((k->calm_seq && k->calm_seq >= c->catalog.unsettled_seq) ||
        c->replay.applied_seq < k->record_seq ||
        (c->now_ms < k->due_ms && !c->reads.queues[READS_DECIDING].first))
        return;
    k->began_ms = c->now_ms;
    k->due_ms = c->now_ms + PAUSE_MS;
    if (!(k->round = calloc(1, sizeof *k->round))) return;
    k->round->max_bytes = min_u64(c->options.pending_bytes / 8, ROUND_BYTES);
    choose(c, k->round);
    if (k->round->n > 0) {
        fx_add(fx, CORE_FX_SEARCH)->search =
            (struct core_search){SEARCH_SETTLING, .settling = k->round};
        return;
    }
    k->calm_seq = raft_commit(c->raft);
    settler_free(c);
}

void settler_hurry(struct core *c) {
    struct settler *k = &c->settler;
    k->due_ms = min_u64(k->due_ms, k->began_ms + ASKED_PAUSE_MS);
}

/* Returns false if the disks have no room for a record. Leaves room for a flush and a compaction of
 * all keys that were settled from the reserve, because the stores write those later. */
static bool take_space(struct core *c, uint64_t size_bytes) {
    struct settler *k = &c->settler;
    uint64_t spent_bytes = k->spent_bytes + LOG_RECORD_MAX_BYTES + size_bytes;
    if (!c->space.blocks_deletes) return true;
    bool has_room = spent_bytes <= SPACE_OVERDRAFT_BYTES ||
                    space_suffices(c, SPACE_LEAST_BYTES + size_bytes + 2 * spent_bytes);
    if (has_room)
        k->spent_bytes = spent_bytes;
    else
        k->rest_ms = c->now_ms + REST_MS;
    return has_room;
}

/* Returns the mark of a SETTLE. The records of a block have consecutive seqs, and a new view begins
 * when the start offset lies in the first block. */
static struct log_mark mark_of(const struct core *c, const struct log_state *log) {
    uint64_t offset = log_state_start_offset(log);
    bool is_cut = offset > log->dropped.records && topic_has_kept(log->topic) &&
                  catalog_permits(c, LEVEL_POLICIES);
    return (struct log_mark){log->txns.settled_seq, log->txns.is_building,
                             is_cut ? log->first_seq + offset - log->dropped.records : 0};
}

void settler_gathered(struct core *c, struct core_effects *fx) {
    struct settler *k = &c->settler;
    bool has_passed_all = true;
    for (unsigned i = 0; i < k->round->n && core_may_propose(c) && k->term == raft_term(c->raft);
         i++) {
        const struct settling_log *x = &k->round->logs[i];
        const struct slice name = slice_of_text(x->log.name);
        const struct log_record record = {.change = LOG_SETTLE,
                                          .id = x->log.id,
                                          .seq = x->upto_seq,
                                          .mark = mark_of(c, &x->log),
                                          .kept = {x->blocks.data, x->blocks.size_bytes}};
        struct named_log *log = catalog_find(c, name);
        if (log) log->leader.lags_in_settling = x->is_partial;
        if (log && x->has_counted)
            log->leader.recount_ms = c->now_ms + x->log.txns.n_aborted / COUNTED_ABORTS_PER_MS;
        if (x->is_partial || i + 1 == SETTLING_MAX_LOGS) k->due_ms = 0;
        has_passed_all &= !x->is_partial || record.seq > 0;
        if (has_passed_all) k->next_log = log_table_lower_bound(c->catalog.table, name) + 1;
        /* Blocks that follow the deletion of their log could outlast its erasure. */
        if (!log || log->state.id != x->log.id) continue;
        if (record.seq <= record.mark.data_seq || !take_space(c, x->blocks.size_bytes)) continue;
        k->record_seq =
            max_u64(k->record_seq, local_log_append_change(c, x->log.name, &record, fx));
        log->leader.settle_seq = k->record_seq;
    }
    settler_free(c);
}

void settler_free(struct core *c) {
    struct settling *round = c->settler.round;
    for (unsigned i = 0; round && i < round->n; i++) buffer_free(&round->logs[i].blocks);
    free(round);
    c->settler.round = NULL;
}
