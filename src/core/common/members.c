/* The members of the cluster, as the CONFIG records in the log list them. The newest CONFIG is in
 * force, committed or not. Truncating it restores the previous CONFIG. */
#include "core/common/members.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"

static int by_incarnation(const void *a, const void *b) {
    const struct config_member *x = *(const struct config_member *const *)a;
    const struct config_member *y = *(const struct config_member *const *)b;
    return (x->incarnation > y->incarnation) - (x->incarnation < y->incarnation);
}

void members_to_raft(const struct config *config, struct raft_members *out) {
    const struct config_member *sorted[CONFIG_MAX_MEMBERS];
    uint32_t n = config->n_members, outgoing = 0, incoming = 0, voters = 0;
    _Static_assert((int)CONFIG_MAX_MEMBERS == (int)RAFT_MAX_MEMBERS, "room for all members");
    for (uint32_t i = 0; i < n; i++) sorted[i] = &config->members[i];
    if (n) qsort(sorted, n, sizeof sorted[0], by_incarnation);
    *out = (struct raft_members){.n = n};
    for (uint32_t i = 0; i < n; i++) {
        out->ids[i] = sorted[i]->incarnation;
        if (sorted[i]->role == MEMBER_VOTER) voters |= 1u << i;
        if (sorted[i]->role == MEMBER_INCOMING) incoming |= 1u << i;
        if (sorted[i]->role == MEMBER_OUTGOING) outgoing |= 1u << i;
    }
    out->voters = voters | incoming;
    if (incoming | outgoing) out->old_voters = voters | outgoing;
}

static uint64_t needed_limit(const struct config *config) {
    uint64_t limit = UINT64_MAX;
    for (uint32_t i = 0; i < config->n_members; i++) {
        uint64_t needed_seq = config->members[i].needed_seq;
        if (needed_seq && needed_seq - 1 < limit) limit = needed_seq - 1;
    }
    return limit;
}

void members_set_address(struct core *c, uint64_t incarnation, const char *address) {
    struct config_member *m =
        (struct config_member *)config_find_directory(&c->members.current.config, incarnation);
    if (!m || !address[0] || strcmp(m->address, address) == 0) return;
    snprintf(m->address, sizeof m->address, "%s", address);
    c->members.moved_ms = c->now_ms ? c->now_ms : 1;
}

void members_added(struct core *c, uint64_t seq, const struct config *config) {
    struct members *m = &c->members;
    if (seq > 0 && seq <= m->current.seq) return; /* known already */
    /* A CONFIG that raises the level, or sets one of its flags, keeps the members and their
     * roles. */
    bool is_rise =
        m->changed_seq &&
        (config->level > m->current.config.level || config->packs > m->current.config.packs ||
         config->large > m->current.config.large) &&
        config_cluster_id(config) == config_cluster_id(&m->current.config);
    if (!is_rise) m->changed_seq = seq;
    m->previous = m->current;
    m->current = (struct config_at){.seq = seq, .config = *config};
    m->current.config.is_adoption = false; /* applies only to the record itself */
    m->is_filling = needed_limit(&m->current.config) != UINT64_MAX ||
                    needed_limit(&m->previous.config) != UINT64_MAX;
    members_to_raft(config, &m->raft);
    m->has_standbys = config_has_standbys(config);
    m->moved_ms = 0;
    members_set_address(c, c->bootstrap.incarnation, c->options.address);
    for (unsigned i = 0; i < c->n_peers; i++)
        if (c->peers[i].is_announced)
            members_set_address(c, c->peers[i].incarnation, c->peers[i].address);
}

void members_load(struct core *c, uint64_t seq, const struct config *config) {
    c->members.first_seq = seq;
    members_added(c, seq, config);
}

void members_truncate_tail(struct core *c, uint64_t keep_seq) {
    struct members *m = &c->members;
    if (m->current.seq <= keep_seq) return;
    m->current = m->previous;
    if (m->changed_seq > m->current.seq) m->changed_seq = m->current.seq;
    members_to_raft(&m->current.config, &m->raft);
    m->has_standbys = config_has_standbys(&m->current.config);
}

const struct config_at *members_committed(const struct core *c) {
    const struct members *m = &c->members;
    bool is_committed =
        m->current.seq <= m->first_seq || (c->raft && m->current.seq <= raft_commit(c->raft));
    return is_committed ? &m->current : &m->previous;
}

uint64_t members_number(const struct core *c, uint64_t incarnation) {
    if (incarnation == 0) return 0;
    if (incarnation == c->bootstrap.incarnation) return c->options.self;
    const struct config_member *m = config_find_directory(&c->members.current.config, incarnation);
    if (m) return m->id;
    for (unsigned i = 0; i < c->n_peers; i++)
        if (c->peers[i].incarnation == incarnation) return c->peers[i].id;
    return 0;
}

void members_list(const struct core *c, uint32_t set, char *text, size_t size) {
    const struct config *config = &c->members.current.config;
    size_t used = 0;
    text[0] = '\0';
    for (uint32_t i = 0; i < config->n_members && used < size; i++)
        if (set >> i & 1)
            used += (size_t)snprintf(text + used, size - used, "%s%" PRIu64, used ? ", " : "",
                                     config->members[i].id);
}

bool members_are_quorum(const struct core *c, uint32_t set) {
    const struct config *config = &c->members.current.config;
    uint32_t raft_set = 0; /* the raft core has another order */
    for (uint32_t i = 0; i < config->n_members; i++) {
        int at = raft_members_find(raft_current_members(c->raft), config->members[i].incarnation);
        if ((set >> i & 1) && at >= 0) raft_set |= 1u << at;
    }
    return raft_is_quorum(c->raft, raft_set);
}

bool members_is_standby(const struct core *c, uint64_t incarnation) {
    const struct config_member *m =
        c->members.has_standbys ? config_find_directory(&c->members.current.config, incarnation)
                                : NULL;
    return m && config_is_standby(m);
}

bool members_counts(const struct config_member *member) {
    return member->needed_seq == 0 && !member->is_released;
}

/* Until the newest CONFIG is committed, a tail truncation may restore the previous CONFIG. So the
 * limits of both apply. */
uint64_t members_needed_limit(const struct core *c) {
    if (!c->members.is_filling) return UINT64_MAX;
    const struct config_at *committed = members_committed(c);
    uint64_t limit = needed_limit(&c->members.current.config);
    if (committed == &c->members.current) return limit;
    uint64_t before = needed_limit(&committed->config);
    return before < limit ? before : limit;
}
