/* sim_watch_sessions.c: checks that no committed block evicts a session in use. Only runs with few
 * sessions evict any. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "sim_watch_impl.h"
#include "state/tables/session.h"

/* A member has reported a session as unknown, at a commit seq that the checkers have not seen. */
struct claim {
    uint64_t member, session, seq;
};

struct session_watch {
    struct session_table *table; /* as of the last committed block */
    uint64_t seq;                /* the end of that block */
    uint32_t level;
    struct claim *claims;
    size_t n_claims, capacity;
};

static struct session_watch *watch_of(struct sim *sim) {
    if (sim->watch->sessions) return sim->watch->sessions;
    struct session_watch *w = sim->watch->sessions = calloc(1, sizeof *w);
    CHECK(w && (w->table = session_table_new(sim->max_sessions)));
    return w;
}

void watch_sessions_free(struct session_watch *w) {
    if (!w) return;
    session_table_free(w->table);
    free(w->claims);
    free(w);
}

/* Checks a session that has ended, and is still in the table. */
static void check_ended(uint64_t session, void *user) {
    struct sim *sim = user;
    const struct session_watch *w = watch_of(sim);
    struct session_answer unused;
    struct buffer stored = {0};
    uint64_t ended_seq;
    if (w->level < LEVEL_PROOFS || w->level > LEVEL_LAST ||
        session_check(w->table, session, 0, 0, &unused, &ended_seq) != SESSION_UNKNOWN)
        return;
    CHECK(session_encode(w->table, session, &stored) && !stored.failed);
    uint64_t used_seq = get_u64(stored.data + 8), ms = sim_age_ms(sim, used_seq);
    buffer_free(&stored);
    if (ms < sim->core_options.session_use_ms)
        sim_fail(sim,
                 "[in-use] seq %" PRIu64 " evicts session %" PRIu64 ", which was used %" PRIu64
                 " ms ago, at seq %" PRIu64,
                 ended_seq, session, ms, used_seq);
}

bool sim_session_is_gone(struct sim *sim, uint64_t id, uint64_t session) {
    struct session_info unused;
    struct replica_view view;
    if (sim_max_sessions(sim) >= SESSION_MAX) return false;
    struct session_watch *w = watch_of(sim);
    sim_node_snapshot(sim, id, &view);
    if (view.commit_seq <= w->seq) return !session_find(w->table, session, &unused);
    CHECK(ARRAY_GROW(w->claims, w->n_claims, w->capacity));
    w->claims[w->n_claims++] = (struct claim){id, session, view.commit_seq};
    return true;
}

static void check_claims(struct sim *sim, struct session_watch *w) {
    struct session_info unused;
    for (size_t i = w->n_claims; i-- > 0;) {
        struct claim c = w->claims[i];
        if (c.seq > w->seq) continue;
        w->claims[i] = w->claims[--w->n_claims];
        if (session_find(w->table, c.session, &unused) && !sim_has_lost(sim))
            sim_fail(sim,
                     "[session] member %" PRIu64 " did not know session %" PRIu64
                     ", which was not evicted up to seq %" PRIu64,
                     c.member, c.session, c.seq);
    }
}

void watch_sessions_committed(struct sim *sim, const struct block_header *h, const uint8_t *bytes) {
    if (sim_max_sessions(sim) >= SESSION_MAX) return;
    struct session_watch *w = watch_of(sim);
    struct block_walk walk = {0};
    struct session_record change;
    struct config config;
    replog_record r;
    if (config_find_in_block(bytes, h, &config)) {
        session_set_level(w->table, w->level = config.level);
        if (config.is_adoption) session_clear(w->table, NULL, NULL);
    }
    while ((h->flags & BLOCK_CONTROL) && block_next(bytes, h, &walk, &r)) {
        if (r.op != REPLOG_OP_SESSION) continue;
        CHECK(!session_record_decode((struct slice){r.value, r.value_bytes}, &change, NULL));
        CHECK(!session_change(w->table, r.seq, &change));
    }
    CHECK(!session_append_block(w->table, h, bytes, NULL));
    session_remove_ended(w->table, block_last_seq(h), check_ended, sim);
    w->seq = block_last_seq(h);
    check_claims(sim, w);
}
