#include "replica/repair/remedy.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/logger.h"
#include "replica/repair/disk_probe.h"
#include "replica/repair/gap_check.h"
#include "replica/repair/opening.h"
#include "replica/repair/plan.h"
#include "replica/repair/state_mender.h"
#include "replica/repair/table_check.h"
#include "replica/replica_impl.h"
#include "runs/orphans.h"
#include "wal/repair.h"

enum {
    LOOK_MS = 100,
    HAND_OVER_MS = 3000,
    FIRST_PAUSE_MS = 500, /* between two attempts to open what was set aside; it doubles */
    MOST_PAUSE_MS = 8000,
    REST_TIMES = 4, /* it is at least this multiple of the attempt */
    ORDER_AGAIN_MS = 1000,
    CLEAN_AGAIN_MS = 60000
};

struct remedy {
    struct replica *replica;
    struct gap_check gaps;
    struct table_check tables;
    struct disk_probe disk;
    struct state_mender *state;
    enum repair_action action; /* of the last step */
    uint64_t hand_over_until_ms;
    uint64_t probe_ms, probe_pause_ms, clean_ms;
    bool old_directory_opens, old_store_opens;
    bool has_joined, is_filled, has_dropped_aside; /* since the start */
    uint64_t goal_seq; /* the member is complete once its store is durable up to here */
};

struct remedy *remedy_new(struct replica *r) {
    struct remedy *m = calloc(1, sizeof *m);
    if (!m) return NULL;
    m->replica = m->gaps.replica = m->tables.replica = r;
    m->state = state_mender_new(r);
    if (m->state) return m;
    free(m);
    return NULL;
}

void remedy_close(struct remedy *m) {
    gap_check_cancel(&m->gaps);
    state_mender_close(m->state);
}

void remedy_free(struct remedy *m) {
    if (!m) return;
    gap_check_cancel(&m->gaps);
    table_check_reset(&m->tables);
    state_mender_free(m->state);
    free(m);
}

/* ---- Facts */

static bool is_leader_whole(const struct replica_view *view) {
    for (const struct replica_member *p = view->peers; p < view->peers + view->n_peers; p++)
        if (p->incarnation == view->leader_incarnation && p->online && !view->has_diverged)
            return p->wholeness == WHOLENESS_PROVEN;
    return false;
}

/* Tries again to open what was set aside, while its successor is empty or unfinished. */
static void probe(struct remedy *m, const struct replica_view *v) {
    struct replica *r = m->replica;
    uint64_t began_ms = clock_mono_ms(), seq;
    if (v->bootstrap != WAL_EMPTY) m->old_directory_opens = false;
    if (!v->is_seeding) m->old_store_opens = false;
    if ((v->bootstrap != WAL_EMPTY && !v->is_seeding) || began_ms < m->probe_ms) return;
    m->old_directory_opens = aside_find_wal(r->io, &r->options, r->wal);
    m->old_store_opens = v->is_seeding && aside_find_store(r->io, &r->options, r->wal, false, &seq);
    r->stats.has_wal_aside = aside_awaits_wal(r->io, r->wal);
    uint64_t now_ms = clock_mono_ms();
    m->probe_pause_ms = min_u64(max_u64(2 * m->probe_pause_ms, FIRST_PAUSE_MS), MOST_PAUSE_MS);
    m->probe_ms = now_ms + max_u64(m->probe_pause_ms, REST_TIMES * (now_ms - began_ms));
}

/* Writes down the steps after which an old WAL must not return, and an old state is an error. */
static void note_progress(struct remedy *m, const struct replica_view *v) {
    struct replica *r = m->replica;
    if (v->bootstrap != WAL_BOOTSTRAPPED) return;
    bool has_marked = true;
    for (unsigned n = 1; !m->has_joined && n <= ASIDE_MAX; n++)
        if (aside_exists(r->io, wal_dir(r->wal), n))
            has_marked &= !disk_put_mark(r->io->disk, aside_path(wal_dir(r->wal), n).text,
                                         ASIDE_STAYS, 0, NULL);
    m->has_joined = has_marked;
    r->stats.has_wal_aside = false;
    if (!m->is_filled && !v->is_seeding)
        m->is_filled = !disk_remove_mark(r->io->disk, r->store_space.dir.text, STORE_FILLING, NULL);
}

/* A store that is built from the WAL is not being filled, but has to catch up all the same. */
static bool is_complete(struct remedy *m, const struct replica_view *v) {
    struct replica *r = m->replica;
    const struct config_member *self =
        config_find_directory(&v->config, wal_identity(r->wal).incarnation);
    if (!m->goal_seq && v->is_current) m->goal_seq = v->commit_seq;
    return v->bootstrap == WAL_BOOTSTRAPPED && !v->is_seeding && self && self->needed_seq == 0 &&
           !self->is_released && self->role <= MEMBER_LEARNER && m->goal_seq &&
           v->applied_seq >= m->goal_seq && !replica_is_damaged(r);
}

static struct repair_facts gather(struct remedy *m, const struct replica_view *v) {
    struct replica *r = m->replica;
    const struct table_check *check = &m->tables;
    enum state_outcome outcome = state_mender_outcome(m->state);
    bool is_patient = !check->is_lasting;
    return (struct repair_facts){
        .is_patient = is_patient && m->action != REPAIR_COPY_STATE,
        .disk_fails =
            !is_patient && disk_probe_fails(&m->disk, r->io->disk, r->store_space.dir.text),
        .has_others = v->config.n_members > 1,
        .wal_has_all = wal_base(r->wal).seq == 0 && !wal_damaged_seq(r->wal),
        .old_directory_opens = m->old_directory_opens,
        .old_store_opens = m->old_store_opens,
        .tables = r->damage.tables,
        .tables_were_read = check->has_passed,
        .stops_writes = r->damage.stops_writes,
        .compacts = !r->skips_compactions,
        .lacks_entries = m->gaps.found == WHOLENESS_GAP,
        .is_filling = v->is_seeding,
        .has_new_state = outcome == STATE_IS_WHOLE,
        .lacks_room = outcome == STATE_LACKS_ROOM,
        .leader_is_whole = is_leader_whole(v),
        .is_complete = is_complete(m, v)};
}

/* ---- Actions */

/* Returns true while a leader waits for its successor. */
static bool hands_over(struct remedy *m, const struct replica_view *v) {
    uint64_t now_ms = clock_mono_ms();
    if (!m->hand_over_until_ms) m->hand_over_until_ms = now_ms + HAND_OVER_MS;
    if (v->role != RAFT_LEADER || v->config.n_members < 2 || now_ms >= m->hand_over_until_ms)
        return false;
    replica_transfer(m->replica, 0);
    return true;
}

/* A store that lacks entries is kept for a person, because the proof covers no keys or
 * consumers. */
static replog_status order(struct remedy *m, const struct repair_facts *f, replog_error *err) {
    struct replica *r = m->replica;
    uint64_t base_seq = f->wal_has_all ? 0 : wal_base(r->wal).seq;
    bool keeps_history = base_seq > 0 && !f->lacks_entries;
    store_space_before_open(&r->store_space); /* the marks and the next store need the reserve */
    if (f->has_new_state) return opening_order(r, HEIR_HAS_STATE, state_mender_seq(m->state), err);
    replog_status status =
        f->lacks_entries ? disk_put_mark(r->io->disk, r->store_space.dir.text, ASIDE_KEPT, 0, err)
                         : REPLOG_OK;
    return status
               ? status
               : opening_order(r, keeps_history ? HEIR_HAS_HISTORY : HEIR_IS_EMPTY, base_seq, err);
}

/* Returns the reason for a new start, or NULL if the action needs none. */
static const char *reason_for(const struct repair_facts *f, enum repair_action action) {
    switch (action) {
    case REPAIR_RETURN_DIRECTORY:
        return "the log that was set aside opens again";
    case REPAIR_RETURN_STORE:
        return "the store that was set aside opens again";
    case REPAIR_REPLACE_STORE:
        return "the store is damaged, and its replacement is at hand";
    case REPAIR_ADOPT_STATE:
        return "a table is damaged, and a whole state was copied";
    case REPAIR_REOPEN_STORE:
        return "a table cannot be read, so the store goes on without compactions";
    case REPAIR_TRUST_TABLES:
        return f->compacts && !f->stops_writes ? NULL : "all tables can be read again";
    default:
        return NULL;
    }
}

/* A store that is kept for a person has passed its runs on, so the orphans stay as long as it. */
static void clean_up(struct remedy *m) {
    struct replica *r = m->replica;
    replog_error err;
    if (clock_mono_ms() < m->clean_ms) return;
    if (!m->has_dropped_aside && r->io->drop_aside) {
        r->io->drop_aside(r->io->ctx, r->store_space.dir.text, false);
        r->io->drop_aside(r->io->ctx, wal_dir(r->wal), false);
    }
    m->has_dropped_aside = m->has_dropped_aside || !aside_is_kept(r->io, r->store_space.dir.text);
    if (m->has_dropped_aside && runs_free_orphans(r->store, &err) == REPLOG_OK) return;
    m->clean_ms = clock_mono_ms() + CLEAN_AGAIN_MS;
    if (m->has_dropped_aside)
        log_problem(r->io->log, LOG_WARN, "store_frees_no_space", log_text("error", err.text));
}

static uint64_t carry_out(struct remedy *m, const struct repair_facts *f,
                          const struct replica_view *v) {
    struct replica *r = m->replica;
    const char *reason = reason_for(f, m->action);
    replog_error err;
    if (!reason) m->hand_over_until_ms = 0;
    if (reason && hands_over(m, v)) return LOOK_MS;
    if (m->action == REPAIR_CLEAN_UP) clean_up(m);
    if (m->action == REPAIR_TRUST_TABLES) {
        enum condition was = CONDITION_UNREADABLE;
        if (!atomic_compare_exchange_strong(&r->damage.tables, &was, CONDITION_WHOLE)) return 0;
        log_event(r->io->log, LOG_INFO, "store_readable_again");
    }
    if ((m->action == REPAIR_REPLACE_STORE || m->action == REPAIR_ADOPT_STATE) &&
        order(m, f, &err) != REPLOG_OK) {
        log_problem(r->io->log, LOG_WARN, "state_not_repaired", log_text("error", err.text));
        return ORDER_AGAIN_MS;
    }
    if (!reason) return WORKER_SLEEPS;
    if (m->action == REPAIR_REOPEN_STORE) store_space_before_open(&r->store_space);
    (void)damage_save(&r->damage, r->io->disk, r->wal, r->store_space.dir.text, true);
    replica_start_again(r, reason);
    return WORKER_SLEEPS;
}

uint64_t remedy_step(struct remedy *m) {
    struct replica *r = m->replica;
    struct replica_view v;
    if (atomic_load(&r->draining) || atomic_load(&r->must_restart)) return WORKER_SLEEPS;
    replica_view(r, &v);
    uint64_t wait_ms = gap_check_step(&m->gaps, m->action == REPAIR_AWAIT_PROOF);
    wait_ms = min_u64(wait_ms, table_check_step(&m->tables));
    note_progress(m, &v);
    probe(m, &v);
    const struct repair_facts f = gather(m, &v);
    m->action = repair_plan(&f);
    /* Room may have been made since the last attempt. */
    bool copies = m->action == REPAIR_COPY_STATE || m->action == REPAIR_ADOPT_STATE ||
                  (m->action == REPAIR_AWAIT_PROOF && f.lacks_room);
    wait_ms = min_u64(wait_ms, state_mender_step(m->state, copies));
    r->stats.has_lost_state =
        f.tables == CONDITION_DAMAGED || !f.is_patient
            ? f.tables && (!f.has_others || state_mender_outcome(m->state) == STATE_IS_LOST)
            : false;
    return min_u64(wait_ms, carry_out(m, &f, &v));
}
