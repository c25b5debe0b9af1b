#include "raft/raft_impl.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"

bool raft_log_init(struct raft_log *log, const struct raft_start *start) {
    *log = (struct raft_log){
        .base_seq = start->base_seq, .base_term = start->base_term, .last_seq = start->last_seq};
    if (!term_runs_reserve(&log->runs, start->n_runs > 16 ? start->n_runs : 16)) return false;
    for (size_t i = 0; i < start->n_runs; i++) {
        uint64_t end = i + 1 < start->n_runs ? start->runs[i + 1].first_seq - 1 : start->last_seq;
        if (end <= start->base_seq) continue;
        struct term_run run = start->runs[i];
        if (log->runs.n == 0 && run.first_seq <= start->base_seq)
            run.first_seq = start->base_seq + 1;
        uint64_t term_before = log->runs.n > 0 ? log->runs.items[log->runs.n - 1].term : 0;
        CHECK(run.term > term_before && run.term >= start->base_term && run.first_seq <= end);
        term_runs_add(&log->runs, run.term, run.first_seq);
    }
    CHECK(log->runs.n > 0 ? log->runs.items[0].first_seq == start->base_seq + 1
                          : start->last_seq == start->base_seq);
    return true;
}

void raft_log_free(struct raft_log *log) {
    term_runs_free(&log->runs);
}

uint64_t raft_log_last_term(const struct raft_log *log) {
    return log->runs.n > 0 ? log->runs.items[log->runs.n - 1].term : log->base_term;
}

void raft_log_append(struct raft_log *log, const struct raft_entry *entry) {
    CHECK(entry->first_seq == log->last_seq + 1 && entry->last_seq >= entry->first_seq);
    CHECK(entry->term >= raft_log_last_term(log) && entry->term > 0);
    CHECK_MEMORY(term_runs_reserve(&log->runs, 1));
    term_runs_add(&log->runs, entry->term, entry->first_seq);
    log->last_seq = entry->last_seq;
}

void raft_log_truncate_tail(struct raft_log *log, uint64_t seq) {
    CHECK(seq >= log->base_seq && seq <= log->last_seq);
    term_runs_truncate_tail(&log->runs, seq);
    log->last_seq = seq;
}

void raft_log_set_base(struct raft_log *log, uint64_t base_seq, uint64_t base_term) {
    if (base_seq <= log->base_seq) return;
    CHECK(base_seq <= log->last_seq && raft_log_term_at(log, base_seq) == base_term);
    term_runs_trim_head(&log->runs, base_seq + 1, log->last_seq);
    if (log->runs.n > 0) log->runs.items[0].first_seq = base_seq + 1;
    log->base_seq = base_seq;
    log->base_term = base_term;
}

uint64_t raft_log_term_at(const struct raft_log *log, uint64_t seq) {
    if (seq == log->base_seq) return log->base_term;
    if (seq < log->base_seq || seq > log->last_seq) return 0;
    return term_runs_term_at(&log->runs, seq);
}

/* Returns the index of the last run whose term is at most `term`, SIZE_MAX if there is none. */
static size_t run_up_to_term(const struct raft_log *log, uint64_t term) {
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, log->runs.n, log->runs.items[i].term <= term);
    return i > 0 ? i - 1 : SIZE_MAX;
}

static uint64_t run_end(const struct raft_log *log, size_t i) {
    return i + 1 < log->runs.n ? log->runs.items[i + 1].first_seq - 1 : log->last_seq;
}

struct position raft_log_reject_hint(const struct raft_log *log, struct position probe) {
    size_t i = run_up_to_term(log, probe.term);
    size_t at = term_runs_find(&log->runs, probe.seq);
    if (i == SIZE_MAX || at == SIZE_MAX)
        return (struct position){.seq = log->base_seq, .term = log->base_term};
    if (at < i) i = at;
    uint64_t end = run_end(log, i);
    return (struct position){.seq = end < probe.seq ? end : probe.seq,
                             .term = log->runs.items[i].term};
}

/* If this log has a run of the hint's term, both logs contain the same blocks of that term, up to
 * the end of the shorter run. That position is the end of a block in both logs, and is probed next.
 * Otherwise only the ends of runs are certain to be ends of blocks, so the end of the last run with
 * a lower term is probed. The last probe had at least the hint's term, so the new position is
 * lower. The follower's next hint then has a lower term. */
uint64_t raft_log_next_probe(const struct raft_log *log, struct position hint) {
    size_t i = run_up_to_term(log, hint.term);
    if (i == SIZE_MAX) return log->base_seq;
    uint64_t end = run_end(log, i);
    const struct term_run *run = &log->runs.items[i];
    if (run->term != hint.term) return end;
    if (hint.seq < run->first_seq) return run->first_seq - 1;
    return hint.seq < end ? hint.seq : end;
}
