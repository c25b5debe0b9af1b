/* sim_invariants_topics.c: the invariants of a leader's table of producers and its compactor. */
#include "core/log/catalog.h"
#include "core/requests/producers.h"
#include "sim_invariants_impl.h"

static void check_batches(const struct core *c, const struct producer *p) {
    const struct named_log *log = log_table_find_id(c->catalog.table, p->log_id);
    uint64_t end_offset = log ? log->state.end.records : UINT64_MAX;
    if (log && log->leader.proposed.term == c->raft->term) end_offset = catalog_next_offset(log);
    ALWAYS("a known producer has a batch", p->counts[0] > 0);
    for (size_t i = 0; i < PRODUCER_BATCHES && p->counts[i]; i++) {
        ORDERED("the batches of a producer are in its log, in order", p->offsets[i] + p->counts[i],
                end_offset);
        end_offset = p->offsets[i];
    }
}

size_t invariants_producers(const struct core *c) {
    if (!producers_are_loaded(c)) return 0;
    const struct producer_table *table = c->producers.load.table;
    size_t n = producer_table_count(table);
    ORDERED("the producers were loaded after all records of earlier terms",
            c->producers.inherited_seq, c->replay.applied_seq);
    for (size_t slot = 0; slot < n; slot++) {
        const struct known_producer *p = producer_table_at(table, slot);
        ALWAYS("a producer has one slot for a log",
               p->state.slot == slot &&
                   producer_table_find(table, p->state.id, p->state.log_id) == p);
        ORDERED("the last batch of a producer follows the creation of its log", p->state.log_id + 1,
                p->seq, c->raft->log.last_seq);
        check_batches(c, &p->state);
    }
    return n;
}

static void check_pass(const struct compaction_pass *pass, const struct log_state *log) {
    ORDERED("a pass covers only kept records", pass->offset + 1, pass->end_offset,
            log->dropped.records);
    ORDERED("a sweep covers only records of its pass", pass->sweep_end, pass->end_offset);
    ORDERED("a lap begins within its pass", pass->lap_offset, pass->end_offset);
}

size_t invariants_compactor(const struct core *c) {
    const struct compactor *k = &c->compactor;
    if (c->role != RAFT_LEADER || k->term != c->raft->term) return 0;
    ORDERED("the compactor waits for a seq of the log", k->needed_seq, c->raft->log.last_seq);
    ALWAYS("only a backlog of the compaction slows appends down",
           k->has_backlog || !k->growth_bytes);
    ORDERED("the tables for trims stay within their limit", k->lookaheads.size_bytes,
            k->lookaheads.max_bytes);
    size_t n = log_table_count(c->catalog.table);
    for (size_t i = 0; i < n; i++) {
        const struct named_log *log = log_table_at(c->catalog.table, i);
        if (k->log_id && log->state.id == k->log_id && k->expiry.phase)
            ORDERED("an expiry covers only kept records", k->expiry.end_offset,
                    log->state.dropped.records);
        else if (k->log_id && log->state.id == k->log_id)
            check_pass(&k->pass, &log->state);
        if (log->leader.passes.term != k->term) continue;
        ORDERED("a pass has seen only applied records", log->leader.passes.seen_seq,
                c->replay.applied_seq);
        ORDERED("the next pass looks up the keys of all future records",
                log->leader.passes.new_offset, log->state.end.records);
    }
    return n;
}

size_t invariants_epochs(const struct core *c) {
    const struct log_table *table = c->catalog.table;
    uint64_t base = log_table_default(table)->epochs.base;
    if (c->seeding.is_needed) return 0; /* the table is incomplete, and serves no request */
    ALWAYS("no epoch precedes its level", !base || c->members.current.config.level >= LEVEL_EPOCHS);
    for (size_t i = 0; i < log_table_count(table); i++) {
        const struct named_log *log = log_table_at(table, i);
        const struct epochs *e = &log->epochs;
        EQUAL("all logs have epochs, or none", e->n_breaks > 0, base > 0);
        ALWAYS("no given setting precedes its level", !log->given || base);
        ORDERED("a new log gets the highest base", e->base, base);
        if (base)
            ORDERED("a break lies within its log", e->breaks[e->n_breaks - 1].offset,
                    log->state.end.records);
    }
    return log_table_count(table);
}
