/* Trims the logs that are in the store: the named ones, and the carried part of the default log.
 *
 * Once a second, the leader chooses some logs that should be shorter. A worker finds the blocks at
 * which they may begin (keeping.h), and the leader appends a TRIM record for each. A named log
 * loses records only in this way. The default log is dropped by CHECKPOINT records, and TRIM
 * follows them.
 *
 * The rounds are limited, because each TRIM leaves a range deletion in the store. */
#include "core/retention/keeper.h"

#include "base/hash.h"
#include "base/logger.h"
#include "core/common/effects.h"
#include "core/common/queries.h"
#include "core/log/catalog.h"
#include "core/log/local_log.h"
#include "core/retention/checkpoint.h"

enum {
    ROUND_MS = 1000,
    EXTRA_MS = 30,  /* the shortest time between two rounds while a client waits */
    FLUSH_MS = 5000 /* between two flushes for retention: each one leaves a small file */
};

/* ---- Questions */

/* Returns by how much a named log exceeds its retain_bytes. */
static uint64_t excess_bytes(const struct log_state *s) {
    uint64_t bytes = s->end.bytes - s->dropped.bytes;
    return s->retain_bytes && bytes > s->retain_bytes ? bytes - s->retain_bytes : 0;
}

static void ask_named(struct core *c, const struct named_log *log, uint64_t unneeded_seq,
                      struct log_cut *cut) {
    const struct log_state *s = &log->state;
    uint64_t old_seq = s->retain_ms ? ages_find(&c->times.ages, s->retain_ms, c->now_ms) : 0;
    cut->upto_seq = max_u64(s->drop_upto, old_seq);
    cut->upto_bytes = excess_bytes(s) ? s->end.bytes - s->retain_bytes : 0;
    cut->hold_seq = consumer_table_limit(log->consumers);
    cut->limit_seq = unneeded_seq;
}

/* The store has to keep the part of retain_bytes that is not in the WAL. */
static void ask_default(struct core *c, const struct log_state *s, struct log_cut *cut) {
    uint64_t keep_bytes = c->keeper.asked_bytes = c->options.retain_bytes;
    uint64_t wal_bytes =
        keep_bytes ? wal_shares(c->wal, wal_segment_end(c->wal, s->last_seq), UINT64_MAX).own_bytes
                   : 0;
    uint64_t rest_bytes = keep_bytes > wal_bytes ? keep_bytes - wal_bytes : 0;
    cut->upto_seq = checkpoint_wanted_seq(c);
    cut->upto_bytes = keep_bytes && s->end.bytes > rest_bytes ? s->end.bytes - rest_bytes : 0;
    cut->hold_seq = consumer_table_limit(c->log.consumers);
    cut->limit_seq =
        min_u64(consumer_table_dropped_seq(c->log.consumers), holds_limit(c, HOLD_WAL));
}

/* Adds a log to the round if something may have to go, and the question is new. */
static void consider(struct core *c, struct named_log *log, uint64_t unneeded_seq) {
    struct keeper *k = &c->keeper;
    const struct log_state *s = &log->state;
    struct log_notes *notes = catalog_notes(c, log);
    if (k->n_cuts == KEEPER_MAX_CUTS || s->first_seq > s->last_seq || notes->is_deleted) return;
    struct log_cut *cut = &k->cuts[k->n_cuts];
    if (s->id)
        ask_named(c, log, unneeded_seq, cut);
    else
        ask_default(c, s, cut);
    cut->upto_seq = min_u64(cut->upto_seq, s->last_seq);
    cut->hold_seq = min_u64(cut->hold_seq, s->last_seq);
    cut->limit_seq = min_u64(cut->limit_seq, s->last_seq);
    if (cut->upto_seq < s->first_seq && cut->upto_bytes <= s->dropped.bytes) {
        notes->wanted_seq = 0;
        return;
    }
    bool store_lags = c->replay.applied_seq < s->carried_at;
    uint64_t parts[] = {cut->upto_seq, cut->upto_bytes,    cut->hold_seq, cut->limit_seq,
                        s->first_seq,  notes->changed_seq, store_lags,    c->options.retain_bytes};
    uint64_t question = hash64(parts, sizeof parts);
    if (question == notes->settled_question) return;
    for (unsigned i = 0; i < k->n_cuts; i++)
        if (k->cuts[i].log.id == s->id) return;
    cut->log = *s;
    k->questions[k->n_cuts++] = question;
}

/* Requested truncations come first, then the logs with a large part of all excess. The others take
 * turns, so that none waits for ever. */
static void choose(struct core *c, bool only_requested) {
    struct keeper *k = &c->keeper;
    const struct log_table *table = c->catalog.table;
    size_t n = log_table_count(table);
    uint64_t unneeded_seq = checkpoint_logs_unneeded_seq(c), total_bytes = 0;
    consider(c, log_table_default(table), 0);
    k->wanted_seq = 0;
    for (size_t i = 0; i < n; i++) {
        struct named_log *log = log_table_at(table, i);
        const struct log_state *s = &log->state;
        total_bytes += excess_bytes(s);
        k->wanted_seq = max_u64(k->wanted_seq, catalog_notes(c, log)->wanted_seq);
        if (s->drop_upto >= s->first_seq && k->n_cuts < KEEPER_MAX_CUTS / 4)
            consider(c, log, unneeded_seq);
    }
    if (only_requested) return;
    for (size_t i = 0; i < n; i++) {
        struct named_log *log = log_table_at(table, i);
        if (excess_bytes(&log->state) > total_bytes / (KEEPER_MAX_CUTS / 2))
            consider(c, log, unneeded_seq);
    }
    for (size_t i = 0; i < n && k->n_cuts < KEEPER_MAX_CUTS; i++) {
        k->next_log = (k->next_log + 1) % n;
        consider(c, log_table_at(table, k->next_log), unneeded_seq);
    }
}

void keeper_hurry(struct core *c) {
    c->keeper.is_hurried = true;
}

void keeper_tick(struct core *c, struct core_effects *fx) {
    struct keeper *k = &c->keeper;
    bool is_hurried = k->is_hurried || c->checkpoints.n_waits > 0;
    k->is_hurried = false;
    if (!core_can_serve(c) || k->term != raft_term(c->raft))
        k->record_seq = k->wanted_seq = k->size_seq = k->held_bytes = 0;
    if (!core_may_propose(c) || !core_has_logs(c) || k->n_cuts > 0) return;
    k->term = raft_term(c->raft);
    bool is_regular = c->now_ms - k->round_ms >= ROUND_MS;
    if (c->replay.applied_seq < k->record_seq ||
        !(is_regular || (is_hurried && c->now_ms - k->extra_ms >= EXTRA_MS)))
        return;
    k->extra_ms = c->now_ms;
    if (is_regular) k->round_ms = c->now_ms;
    choose(c, !is_regular);
    if (k->wanted_seq > checkpoint_lowest(c, true) && c->now_ms - k->flushed_ms >= FLUSH_MS) {
        k->flushed_ms = c->now_ms;
        checkpoint_want_flush(c, k->wanted_seq);
    }
    if (k->n_cuts == 0) return;
    struct core_effect *e = fx_add(fx, CORE_FX_FIND_CUTS);
    e->find_cuts.cuts = k->cuts;
    e->find_cuts.n = k->n_cuts;
}

/* ---- Answers */

/* Gives up the slowest consumers of a named log if they hold back more than their limit. Returns
 * true if one does. */
static bool give_up(struct core *c, const struct named_log *log, const struct log_cut *cut,
                    struct core_effects *fx) {
    const struct consumer *consumer;
    uint64_t hash = log_name_hash(slice_of_text(log->state.name));
    bool any = false;
    for (size_t i = 0; (consumer = consumer_table_at(log->consumers, i)); i++) {
        if (!consumer_holds_below(consumer, cut->hold_seq + 1) || !consumer->hold_limit_bytes ||
            cut->held_bytes <= consumer->hold_limit_bytes)
            continue;
        any = true;
        if (core_next_consumer_change(c, hash, consumer->name, &(size_t){0})) continue;
        log_event(c->options.log, LOG_WARN, "consumer_given_up", log_text("log", log->state.name),
                  log_text("consumer", consumer->name), log_u64("next_seq", consumer->next_seq),
                  log_u64("held_bytes", cut->held_bytes));
        (void)local_log_append_consumer(c, log->state.name,
                                        &(struct consumer_record){CONSUMER_GIVE_UP, *consumer}, fx);
    }
    return any;
}

/* Returns the log of a cut, or NULL if its settings have changed since the question, or will. */
static struct named_log *find_unchanged(struct core *c, const struct log_state *asked) {
    if (asked->id == 0) return log_table_default(c->catalog.table);
    struct named_log *log = catalog_find(c, slice_of_text(asked->name));
    bool is_same = log && log->state.id == asked->id && log->state.retain_ms == asked->retain_ms &&
                   log->state.retain_bytes == asked->retain_bytes;
    return is_same && log->notes.changed_seq <= raft_commit(c->raft) ? log : NULL;
}

static void take_cut(struct core *c, const struct log_cut *cut, uint64_t question,
                     struct core_effects *fx) {
    struct keeper *k = &c->keeper;
    struct named_log *log = cut->error.status == REPLOG_OK ? find_unchanged(c, &cut->log) : NULL;
    if (!log) return;
    struct log_record trim = {
        .change = LOG_TRIM, .id = log->state.id, .seq = cut->place.seq, .mark = cut->place.before};
    bool is_settled = true;
    if (trim.id) {
        log->notes.wanted_seq = cut->wanted_seq;
        is_settled = !give_up(c, log, cut, fx);
    } else { /* the seqs after limit_seq are not dropped, even if they have no block of this log */
        trim.seq = min_u64(trim.seq, cut->limit_seq + 1);
        k->size_seq = cut->size_seq;
        k->answered_bytes = k->asked_bytes;
        k->held_seq = cut->hold_seq;
        k->held_bytes = cut->held_bytes;
    }
    if (trim.mark.bytes > log->state.dropped.bytes || trim.seq > log->state.first_seq) {
        uint64_t limit_seq = trim.id ? checkpoint_logs_limit(c) : checkpoint_limit(c);
        if (trim.mark.data_seq <= limit_seq || trim.mark.bytes == log->state.dropped.bytes)
            k->record_seq =
                max_u64(k->record_seq, local_log_append_change(c, log->state.name, &trim, fx));
    } else if (is_settled) {
        log->notes.settled_question = question;
        log->notes.settled_seq = min_u64(cut->wanted_seq, min_u64(cut->hold_seq, cut->limit_seq));
    }
}

void keeper_cuts_found(struct core *c, struct core_effects *fx) {
    struct keeper *k = &c->keeper;
    for (unsigned i = 0; i < k->n_cuts && core_may_propose(c) && k->term == raft_term(c->raft); i++)
        take_cut(c, &k->cuts[i], k->questions[i], fx);
    k->n_cuts = 0;
}

uint64_t keeper_held_bytes(const struct core *c, const struct consumer *consumer, uint64_t upto) {
    const struct keeper *k = &c->keeper;
    uint64_t after_seq = consumer->next_seq - 1;
    if (!core_has_logs(c))
        return local_log_bytes_above(c, after_seq) - local_log_bytes_above(c, upto);
    uint64_t stored_bytes = after_seq == k->held_seq ? k->held_bytes : 0;
    return stored_bytes +
           wal_shares(c->wal, max_u64(after_seq, core_carried(c)->last_seq), upto).own_bytes;
}
