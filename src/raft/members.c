/* The members in force, and quorums. The core keeps two configurations: the one in force, and the
 * one before it. A leader appends a CONFIG only after the previous one is committed, so a
 * tail truncation can drop only the newest. */
#include "raft/raft_impl.h"

#include <string.h>

#include "base/check.h"

/* ---- Lists of members */
bool raft_members_are_valid(const struct raft_members *m) {
    if (m->n > RAFT_MAX_MEMBERS || m->voters == 0) return false;
    if ((m->voters | m->old_voters) >> m->n != 0) return false;
    for (unsigned i = 0; i < m->n; i++) {
        if (m->ids[i] <= (i > 0 ? m->ids[i - 1] : 0)) return false;
    }
    return true;
}

int raft_members_find(const struct raft_members *m, uint64_t id) {
    for (unsigned i = 0; i < m->n; i++) {
        if (m->ids[i] == id) return (int)i;
    }
    return -1;
}

/* Returns true if the members in set_a of `a` are those in set_b of `b`. */
static bool same_set(const struct raft_members *a, uint32_t set_a, const struct raft_members *b,
                     uint32_t set_b) {
    unsigned n_common = 0;
    for (unsigned i = 0; i < a->n; i++) {
        if (!(set_a >> i & 1)) continue;
        int k = raft_members_find(b, a->ids[i]);
        if (k < 0 || !(set_b >> k & 1)) return false;
        n_common++;
    }
    return n_common == (unsigned)__builtin_popcount(set_b);
}

static bool same_members(const struct raft_members *a, const struct raft_members *b) {
    return a->n == b->n && a->voters == b->voters && a->old_voters == b->old_voters &&
           memcmp(a->ids, b->ids, a->n * sizeof a->ids[0]) == 0;
}

/* ---- The members in force */
static void use_members(struct raft *r, const struct raft_members_at *at) {
    r->current = *at;
    int i = raft_members_find(&at->members, r->config.self);
    r->self_index = i >= 0 ? (unsigned)i : RAFT_MAX_MEMBERS;
}

bool raft_add_members(struct raft *r, uint64_t seq, const struct raft_members *members) {
    CHECK(raft_members_are_valid(members));
    if (same_members(members, &r->current.members)) return false;
    r->previous = r->current;
    use_members(r, &(struct raft_members_at){.seq = seq, .members = *members});
    return true;
}

void raft_start_members(struct raft *r, const struct raft_start *start) {
    use_members(r, &(struct raft_members_at){0});
    for (size_t i = 0; i < start->n_members; i++) {
        const struct raft_members_at *at = &start->members[i];
        CHECK(at->seq <= start->last_seq && (i == 0 || at->seq > at[-1].seq));
        raft_add_members(r, at->seq, &at->members);
        if (i == 0) r->previous = r->current;
    }
}

void raft_members_truncate_tail(struct raft *r, uint64_t seq) {
    if (seq < r->current.seq) use_members(r, &r->previous);
}

const struct raft_members *raft_current_members(const struct raft *r) {
    return &r->current.members;
}

bool raft_may_append_members(const struct raft *r, const struct raft_members *next) {
    const struct raft_members *now = &r->current.members;
    if (r->role != RAFT_LEADER || !raft_members_are_valid(next)) return false;
    if (same_members(next, now)) return true;
    if (!raft_ready(r) || r->current.seq > r->commit) return false;
    int self = raft_members_find(next, r->config.self);
    if (self < 0 || !((next->voters | next->old_voters) >> self & 1)) return false;
    if (next->old_voters == 0) return same_set(next, next->voters, now, now->voters);
    return now->old_voters == 0 && same_set(next, next->old_voters, now, now->voters);
}

/* ---- Quorums */
static bool has_majority(uint32_t set, uint32_t members) {
    unsigned n = (unsigned)__builtin_popcount(set & members);
    return n >= raft_majority((unsigned)__builtin_popcount(set));
}

bool raft_is_quorum(const struct raft *r, uint32_t members) {
    const struct raft_members *m = &r->current.members;
    return has_majority(m->voters, members) &&
           (m->old_voters == 0 || has_majority(m->old_voters, members));
}

/* Returns the largest value that a majority of the set has reached. */
static uint64_t majority_value(uint32_t set, const uint64_t *values, unsigned n_values) {
    uint64_t sorted[RAFT_MAX_MEMBERS]; /* descending */
    unsigned n = 0;
    sorted[0] = 0; /* result for an empty set */
    for (unsigned i = 0; i < n_values; i++) {
        if (!(set >> i & 1)) continue;
        unsigned k = n++;
        for (; k > 0 && sorted[k - 1] < values[i]; k--) sorted[k] = sorted[k - 1];
        sorted[k] = values[i];
    }
    return sorted[raft_majority(n) - 1];
}

uint64_t raft_quorum_value(const struct raft *r, const uint64_t *values) {
    const struct raft_members *m = &r->current.members;
    uint64_t value = majority_value(m->voters, values, m->n);
    if (m->old_voters == 0) return value;
    uint64_t old_value = majority_value(m->old_voters, values, m->n);
    return value < old_value ? value : old_value;
}
