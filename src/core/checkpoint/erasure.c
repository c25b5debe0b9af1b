#include "core/checkpoint/erasure.h"

#include <stdio.h>

#include "core/common/effects.h"
#include "core/common/members.h"
#include "core/common/queries.h"
#include "record/levels.h"

enum { LOOKS = 360 }; /* within erase_ms */

/* A CARRY that is under way may have blocks that were dropped since, and would follow the round. */
static bool may_begin(struct core *c) {
    return core_may_propose(c) && !c->carry.is_running &&
           c->carry.record_seq <= raft_commit(c->raft);
}

/* Old CARRY records count only if the default log has lost a PUT or DELETE since the last round.
 * Nor does a TRIM of that log. Otherwise the records of each round would cause the next one. */
static void begin(struct core *c, bool is_urgent) {
    struct erasure *e = &c->erasure;
    uint64_t seq = raft_commit(c->raft),
             base_seq = max_u64(core_uncarried_seq(c), e->round.base_seq);
    uint64_t dropped_seq = consumer_table_dropped_seq(core_default_consumers(c));
    bool has_lost_data = min_u64(dropped_seq, c->log.last_data_seq) > e->dropped_seq;
    if ((has_lost_data || c->log.last_named_seq > base_seq) &&
        wal_may_have_named(c->wal, base_seq, seq, has_lost_data))
        base_seq = seq;
    e->dropped_seq = dropped_seq;
    if (base_seq || is_urgent) /* without a base, no record was ever dropped */
        e->round = (struct erase_round){seq, base_seq, is_urgent};
}

void erasure_tick(struct core *c) {
    struct erasure *e = &c->erasure;
    bool is_looking = core_is_leader(c) && e->looks_ms && c->now_ms >= e->looks_ms && may_begin(c);
    if (is_looking || !core_is_leader(c) || !e->looks_ms)
        e->looks_ms = c->now_ms + c->options.erase_ms / LOOKS;
    if (is_looking && ages_find(&c->times.ages, c->options.erase_ms, c->now_ms) > e->round.seq)
        begin(c, false);
    uint64_t trimmed_seq = c->checkpoints.retrim_ms ? c->log.base.seq : c->checkpoints.trim_done;
    bool is_ready = !c->seeding.is_needed && c->replay.applied_seq >= e->round.seq &&
                    trimmed_seq >= e->round.base_seq;
    if (!is_ready || (e->ready.seq == e->round.seq && e->ready.is_urgent >= e->round.is_urgent))
        return;
    e->ready = e->round;
    c->publish = true;
}

/* Sets *delay, and returns true unless the member has erased all that `seq` asks for. */
static bool is_delayed(struct core *c, const struct config_member *m, uint64_t seq,
                       enum erase_delay *delay) {
    bool is_self = m->incarnation == c->bootstrap.incarnation;
    const struct core_peer *p = is_self ? NULL : core_find_peer(c, m->incarnation);
    struct erase_report report = p ? p->report.erased : (struct erase_report){0};
    if (is_self) report = c->erasure.report;
    uint64_t hold_seq = holds_of(c, m->incarnation, HOLD_WAL);
    if (!is_self && !(p && core_peer_online(c, p)))
        *delay = ERASE_IS_ABSENT;
    else if (m->needed_seq || report.delay >= ERASE_IS_DAMAGED)
        *delay = ERASE_IS_DAMAGED;
    else if (hold_seq && hold_seq <= c->erasure.round.base_seq)
        *delay = ERASE_HAS_READER;
    else if (p ? p->report.space_low : c->space.is_low)
        *delay = ERASE_LACKS_SPACE;
    else
        *delay = (enum erase_delay)report.delay;
    return report.seq < seq;
}

static bool has_records(const struct core *c, const struct named_log *log, uint64_t upto) {
    return log->state.first_seq <= min_u64(upto, log->state.last_seq) &&
           !core_is_trimmed(c, log, upto);
}

/* Returns a log that has not dropped all records that a client has truncated, or NULL. */
static const struct named_log *find_truncation(const struct core *c) {
    const struct named_log *log = log_table_default(c->catalog.table);
    uint64_t dropped_seq = consumer_table_dropped_seq(log->consumers);
    if (dropped_seq < c->log.logged.drop_upto || has_records(c, log, dropped_seq)) return log;
    for (size_t i = 0; (log = log_table_at(c->catalog.table, i)); i++)
        if (has_records(c, log, log->state.drop_upto)) return log;
    return NULL;
}

void erasure_request(struct core *c, const struct core_event *event, struct core_effects *fx) {
    const struct erase_round *round = &c->erasure.round;
    if (!core_is_leader(c)) {
        core_not_leader(c, fx, event->token);
        return;
    }
    uint64_t commit_seq = raft_commit(c->raft),
             seq = event->erase_seq ? event->erase_seq : commit_seq;
    bool begins = !round->is_urgent || round->seq < seq;
    if (!core_can_serve(c) || (begins && !may_begin(c))) {
        fx_refuse(c, fx, event->token, REPLOG_UNAVAILABLE, "the leader is not ready: retry");
    } else if (members_committed(c)->config.level < LEVEL_ERASURE) {
        fx_refuse(c, fx, event->token, REPLOG_FAILED_PRECONDITION,
                  "version 0.8 cannot erase on request: run 'replog upgrade' first");
    } else if (seq > commit_seq) {
        fx_refuse(c, fx, event->token, REPLOG_OUT_OF_RANGE, "that seq is not committed");
    } else {
        if (begins) begin(c, true);
        const struct config *config = &c->members.current.config;
        const struct named_log *log = find_truncation(c);
        struct erase_progress *p = &fx_reply(fx, event->token)->erase;
        *p = (struct erase_progress){.seq = seq, .has_truncation = log};
        if (log) (void)snprintf(p->log, sizeof p->log, "%s", log->state.name);
        for (uint32_t i = 0; i < config->n_members; i++) {
            p->members[p->n_members].id = config->members[i].id;
            p->n_members +=
                is_delayed(c, &config->members[i], seq, &p->members[p->n_members].delay);
        }
    }
}

void erasure_follow(struct core *c, struct erase_round round) {
    if (round.seq) c->erasure.round = round;
}

void erasure_note_report(struct core *c, struct erase_report report) {
    c->erasure.report = report;
}
