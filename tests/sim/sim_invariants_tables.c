/* sim_invariants_tables.c: the invariants of the tables that follow from the log: sessions, named
 * logs and consumers. A member whose store is being filled has only a part of them. */
#include <string.h>

#include "sim_invariants_impl.h"

/* ---- Sessions */

/* A feature level may lower a limit, which evicts no session. A truncation or a new store may then
 * bring back an excess. */
void invariants_session_limits(const struct core *c, const struct core_before *before) {
    const struct session_table *t = c->log.sessions;
    if (before->was_seeding || c->raft->epoch != before->epoch) return;
    ORDERED("sessions without a name never grow beyond their limit", count_unnamed(t),
            max_u64(before->allowed.sessions, t->limits.sessions));
    if (t->lists[SESSIONS_WITH_RESULTS].n == 1) return; /* a session never evicts itself */
    ORDERED("results of sessions never grow beyond their limit", t->n_results,
            max_u64(before->allowed.results, t->limits.results));
}

static size_t check_session(const struct raft *r, const struct session *s) {
    uint64_t seq = s->id;
    ORDERED("a session keeps results up to its last number", 1, s->first_kept, s->last + 1);
    ORDERED("the results of a session are limited", s->n_counted, SESSION_WINDOW);
    for (size_t i = 0; i < session_kept(s); i++) {
        const struct session_answer *a = &s->answers[i];
        ORDERED("appends enter the log in the order of their numbers", seq + 1, a->first_seq,
                a->last_seq);
        seq = a->last_seq;
    }
    ORDERED("a session has only appends that are in the log", seq, s->used_seq, r->log.last_seq);
    for (size_t i = 0; i < s->n_rejections; i++)
        ORDERED("a rejection belongs to a kept result", s->first_kept, s->rejections[i].number,
                s->last);
    if (s->ended_seq)
        ORDERED("an ended session stays until its end is committed", r->commit + 1, s->ended_seq,
                r->log.last_seq);
    if (s->is_evicted)
        ALWAYS("eviction ends only sessions without a name", s->ended_seq && !s->name);
    return 1 + session_kept(s);
}

static enum session_list_kind kind_of(const struct session *s) {
    if (s->ended_seq) return SESSIONS_ENDED;
    return s->name ? SESSIONS_NAMED : s->n_counted ? SESSIONS_WITH_RESULTS : SESSIONS_EMPTY;
}

size_t invariants_sessions(const struct core *c) {
    const struct session_table *t = c->log.sessions;
    size_t n_visited = 0, n_results = 0, n_of_kind[SESSION_LISTS] = {0};
    if (c->seeding.is_needed) return 0;
    EQUAL("the sessions know the commit seq", t->commit_seq, c->raft->commit);
    for (size_t i = 0; i < t->n; i++) {
        const struct session *s = t->items[i].session;
        enum session_list_kind kind = kind_of(s);
        ALWAYS("sessions are sorted by id",
               s->id == t->items[i].id && (i == 0 || t->items[i - 1].id < s->id));
        ALWAYS("a session is in the list of its kind",
               s->newer ? s->newer->older == s && kind_of(s->newer) == kind
                        : t->lists[kind].newest == s);
        if (s->newer && kind <= SESSIONS_WITH_RESULTS && !t->is_unsorted)
            ORDERED("sessions are evicted in the order of their last use", s->used_seq,
                    s->newer->used_seq);
        n_of_kind[kind]++;
        if (kind == SESSIONS_WITH_RESULTS) n_results += s->n_counted;
        n_visited += check_session(c->raft, s);
    }
    for (int kind = 0; kind < SESSION_LISTS; kind++)
        EQUAL("each list counts its sessions", t->lists[kind].n, n_of_kind[kind]);
    EQUAL("the sessions count their results", t->n_results, n_results);
    if (t->first_undo < t->n_undo)
        ORDERED("only uncommitted appends can be undone", c->raft->commit + 1,
                t->undo[t->first_undo].seq, t->undo[t->n_undo - 1].seq, c->raft->log.last_seq);
    return n_visited;
}

/* ---- Logs and consumers */

static size_t check_consumers(const struct consumer_table *t, uint64_t dropped_seq,
                              uint64_t commit_seq) {
    const char *previous = "";
    size_t n = consumer_table_count(t);
    ORDERED("consumers are limited", n, REPLOG_MAX_NAMES);
    for (size_t i = 0; i < n; i++) {
        const struct consumer *k = consumer_table_at(t, i);
        ALWAYS("consumers are sorted by name", strcmp(previous, k->name) < 0);
        ORDERED("a consumer has passed only committed records", 1, k->next_seq, commit_seq + 1);
        ORDERED("a committed record has placed each consumer", k->placed_seq, commit_seq);
        if (k->holds && !k->is_given_up)
            ORDERED("the records that a consumer holds are not dropped", dropped_seq + 1,
                    k->next_seq);
        if (k->is_shared)
            ALWAYS("a shared consumer holds its jobs, and limits their leases",
                   k->holds && k->lease_ms && k->attempts);
        previous = k->name;
    }
    return n;
}

static void check_log(const struct log_state *s, uint64_t commit_seq) {
    struct log_mark local = log_state_local_mark(s);
    ORDERED("a log has committed records after its creation", s->id, s->first_seq, s->last_seq + 1,
            commit_seq + 1);
    ORDERED("a log is dropped from its head", s->dropped.data_seq, s->end.data_seq, s->last_seq);
    ORDERED("only existing blocks are archived", s->archived_seq, s->last_seq);
    ORDERED("dropped, archived and local bytes add up", s->dropped.bytes, local.bytes,
            s->end.bytes);
    ORDERED("dropped, archived and local records add up", s->dropped.records, local.records,
            s->end.records);
    ORDERED("only decided records are settled, and only settled ones are dropped",
            s->dropped.data_seq, log_state_final_seq(s), log_state_decided_seq(s), s->last_seq);
    ALWAYS("timers have a size and a floor",
           !s->timers.n == !s->timers.bytes && !s->timers.n == !s->timers.bound.due_us);
    if (s->timers.bound.seq)
        ORDERED("timers are committed records of their named log", 1, s->id,
                s->timers.bound.seq - 1, commit_seq - 1);
}

static size_t check_uncommitted(const struct core *c) {
    const struct local_log *l = &c->log;
    const struct catalog *k = &c->catalog;
    const struct checkpoint_record *last = &l->committed;
    uint64_t seq = c->raft->commit, end_seq = c->raft->log.last_seq;
    for (size_t i = 0; i < l->n_records; i++) {
        const struct pending_record *r = &l->records[i];
        ORDERED("pending control records are uncommitted, and in the log", seq + 1, r->seq,
                r->block_end_seq, end_seq);
        if (r->op == REPLOG_OP_CHECKPOINT) last = &r->checkpoint;
        seq = r->seq;
    }
    ALWAYS("the logged CHECKPOINT is the last one in the log",
           l->logged.safe_seq == last->safe_seq && l->logged.drop_upto == last->drop_upto);
    seq = c->raft->commit;
    for (size_t i = k->first; i < k->n; i++) {
        const struct named_block *b = &k->blocks[i];
        ORDERED("pending blocks of named logs are uncommitted, and in the log", seq + 1,
                b->first_seq, b->last_seq, end_seq);
        ALWAYS("a pending part has records, or changes timers",
               b->part.records || b->timers.added.n || b->timers.ended_bytes);
        seq = b->last_seq;
    }
    return l->n_records + k->n - k->first;
}

size_t invariants_catalog(const struct core *c) {
    const struct log_table *t = c->catalog.table;
    const struct consumer_table *of_default = core_default_consumers(c);
    const char *previous = "";
    /* A copied store may have records whose commit the leader has not announced yet. */
    uint64_t commit_seq = max_u64(c->raft->commit, c->replay.applied_seq);
    size_t n_visited = check_uncommitted(c), n_logs = log_table_count(t), n_consumers = 0;
    if (c->seeding.is_needed) return n_visited;
    check_log(&log_table_default(t)->state, commit_seq);
    n_visited += check_consumers(of_default, consumer_table_dropped_seq(of_default), commit_seq);
    for (size_t i = 0; i < n_logs; i++) {
        const struct named_log *log = log_table_at(t, i);
        ALWAYS("logs are sorted by name", strcmp(previous, log->state.name) < 0);
        ALWAYS("each log is found by its name",
               log_table_find(t, slice_of_text(log->state.name)) == log);
        check_log(&log->state, commit_seq);
        n_consumers += check_consumers(log->consumers, log->state.dropped.data_seq, commit_seq);
        previous = log->state.name;
    }
    ALWAYS("named logs and their consumers are limited",
           n_logs <= REPLOG_MAX_LOGS && n_consumers <= REPLOG_MAX_LOG_CONSUMERS);
    return n_visited + n_logs + n_consumers;
}
