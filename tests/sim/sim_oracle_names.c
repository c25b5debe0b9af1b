/* sim_oracle_names.c: models of the consumers, and of the sessions with a name, as the control
 * records in the log make them. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "sim_oracle_impl.h"
#include "record/control_record.h"
#include "wal/wal.h"

/* ---- Sessions */

static void open_session(struct oracle *o, uint64_t seq, struct slice name) {
    struct oracle_session fresh = {.id = seq};
    memcpy(fresh.name, name.data ? (const char *)name.data : "", name.size_bytes);
    for (size_t i = 0; name.size_bytes > 0 && i < o->n_sessions; i++) {
        struct oracle_session *old = &o->sessions[i];
        if (old->has_ended || strcmp(old->name, fresh.name) != 0) continue;
        old->has_ended = true;
        fresh.last_sequence = fresh.first_number = old->last_sequence;
        fresh.last_seq = fresh.before_seq = old->last_seq;
    }
    o->sessions =
        oracle_grow(o->sessions, o->n_sessions, &o->sessions_capacity, sizeof *o->sessions);
    o->sessions[o->n_sessions++] = fresh;
}

static void note_session(struct oracle *o, const replog_record *r) {
    struct session_record record;
    CHECK(session_record_decode((struct slice){r->value, r->value_bytes}, &record, NULL) ==
          REPLOG_OK);
    if (record.change == SESSION_OPENS) {
        open_session(o, r->seq, record.name);
        return;
    }
    struct oracle_session *s = oracle_find_session(o, record.session);
    if (s) s->has_ended = true;
}

/* A rejected append uses its number, too. */
static void note_rejected(struct oracle *o, const struct block_header *h) {
    struct oracle_session *s = oracle_find_session(o, h->session);
    if (!s) return;
    if (h->session_seq != s->last_sequence + 1)
        sim_fail(o->sim,
                 "[session] a REJECTED record at %" PRIu64 " has number %" PRIu64
                 " in session %" PRIu64 ", whose last number was %" PRIu64,
                 h->first_seq, h->session_seq, s->id, s->last_sequence);
    s->last_sequence = h->session_seq;
    s->last_seq = block_last_seq(h);
}

void sim_oracle_session_opened(struct sim *sim, const replog_session *session) {
    struct oracle *o = oracle_of(sim);
    const struct oracle_session *s = oracle_find_session(o, session->session);
    if (!s || sim_has_lost(sim)) return;
    if (s->first_number != session->last_sequence || s->before_seq != session->last_seq)
        sim_fail(sim,
                 "[session] session %" PRIu64 " (%s) was told that its predecessor made %" PRIu64
                 " appends, the last at seq %" PRIu64 ", but it made %" PRIu64 ", the last at "
                 "seq %" PRIu64,
                 s->id, s->name, session->last_sequence, session->last_seq, s->first_number,
                 s->before_seq);
}

bool sim_oracle_session_has_ended(struct sim *sim, uint64_t session) {
    const struct oracle_session *s = oracle_find_session(oracle_of(sim), session);
    return s && s->has_ended;
}

/* ---- Consumers */

static struct oracle_consumer *find_consumer(const struct oracle *o, const char *name) {
    for (size_t i = 0; i < o->n_consumers; i++)
        if (strcmp(o->consumers[i].name, name) == 0) return &o->consumers[i];
    return NULL;
}

/* Raises the seq up to which members may truncate. */
static void drop(struct oracle *o) {
    uint64_t upto = o->safe_seq < o->drop_upto ? o->safe_seq : o->drop_upto;
    for (size_t i = 0; i < o->n_consumers; i++) {
        const struct oracle_consumer *c = &o->consumers[i];
        if (c->holds && !c->is_given_up && c->next_seq <= upto) upto = c->next_seq - 1;
    }
    if (upto > o->dropped_seq) o->dropped_seq = upto;
}

static void create(struct oracle *o, const struct consumer_record *record) {
    const struct consumer *wanted = &record->consumer;
    struct oracle_consumer fresh = {.next_seq = wanted->next_seq, .holds = wanted->holds};
    if (fresh.next_seq == 0) fresh.next_seq = o->dropped_seq + 1;
    if (fresh.next_seq <= o->dropped_seq) return;
    memcpy(fresh.name, wanted->name, sizeof fresh.name);
    o->consumers =
        oracle_grow(o->consumers, o->n_consumers, &o->consumers_capacity, sizeof *o->consumers);
    o->consumers[o->n_consumers++] = fresh;
    oracle_jobs_consumer(o, 0, record, fresh.next_seq);
}

/* A consumer that reads its own moves must not make new ones for ever. */
static void check_move(const struct oracle *o, const struct oracle_consumer *c, uint64_t seq,
                       uint64_t next_seq) {
    if (next_seq <= c->next_seq) return; /* a client has repeated the request */
    /* The leader may have decided before the previous move was committed. */
    if (next_seq <= c->moved_seq) return;
    bool is_useful = o->last_data_seq >= c->next_seq || o->drop_upto >= c->next_seq ||
                     o->most_truncated >= c->next_seq || c->is_given_up;
    /* A member that starts with a damaged log may not know where the last data is. */
    if (!is_useful && !sim_has_lost(o->sim) && !oracle_any_rot(o))
        sim_fail(o->sim,
                 "[idle-move] the record at %" PRIu64 " moves consumer %s from %" PRIu64
                 ", after which there were only control records",
                 seq, c->name, c->next_seq);
}

static void note_consumer(struct oracle *o, const replog_record *r) {
    struct consumer_record record;
    CHECK(consumer_record_decode((struct slice){r->value, r->value_bytes}, &record, NULL) ==
          REPLOG_OK);
    uint64_t next_seq = record.consumer.next_seq;
    struct oracle_consumer *c = find_consumer(o, record.consumer.name);
    if (oracle_jobs_absorb(o, 0, &record)) return;
    if (record.change == CONSUMER_CREATE && !c) create(o, &record);
    if (!c) return;
    if (record.change == CONSUMER_SEEK ? next_seq > o->dropped_seq
                                       : record.change != CONSUMER_CREATE)
        oracle_jobs_consumer(o, 0, &record, next_seq);
    switch (record.change) {
    case CONSUMER_CREATE:
    case CONSUMER_SET:
        break;
    case CONSUMER_MOVE:
        check_move(o, c, r->seq, next_seq);
        c->moved_seq = r->seq;
        if (next_seq > c->next_seq) c->next_seq = next_seq;
        if (next_seq == c->next_seq && next_seq > o->dropped_seq) c->is_given_up = false;
        break;
    case CONSUMER_SEEK:
        if (next_seq <= o->dropped_seq) break;
        c->next_seq = next_seq;
        c->is_given_up = false;
        break;
    case CONSUMER_DELETE:
        *c = o->consumers[--o->n_consumers];
        break;
    case CONSUMER_GIVE_UP:
        c->is_given_up = true;
    }
    drop(o);
}

void oracle_move_shared(struct oracle *o, uint64_t next_seq) {
    struct oracle_consumer *c = find_consumer(o, SIM_SHARED_NAME);
    if (next_seq > c->next_seq) c->next_seq = next_seq;
    drop(o);
}

static void note_checkpoint(struct oracle *o, const struct block_header *h,
                            const replog_record *r) {
    struct checkpoint_record record;
    CHECK(checkpoint_decode((struct slice){r->value, r->value_bytes}, &record, NULL) == REPLOG_OK);
    oracle_check_retention(o, h, record);
    o->safe_seq = record.safe_seq;
    o->drop_upto = record.drop_upto;
    drop(o);
}

static void note_config(struct oracle *o, const replog_record *r) {
    struct config config;
    CHECK(config_decode((struct slice){r->value, r->value_bytes}, &config, NULL) == REPLOG_OK);
    if (config.level < o->level || (o->level && !o->lacks_floor && !config_has_floor(&config)))
        sim_fail(o->sim, "[version] the CONFIG at %" PRIu64 " lowers the level", r->seq);
    o->level = config.level;
    if (o->level >= LEVEL_POLICIES) oracle_upgrade_logs(o, r->seq);
    o->lacks_floor = !config_has_floor(&config);
    if (o->released_seq == UINT64_MAX) o->released_seq = r->seq;
    for (uint32_t i = 0; i < config.n_members; i++)
        if (config.members[i].is_released) o->released_seq = UINT64_MAX;
}

void oracle_note_control(struct oracle *o, const struct block_header *h, const replog_record *r) {
    if (r->op == REPLOG_OP_SESSION) note_session(o, r);
    if (r->op == REPLOG_OP_REJECTED && h->session) note_rejected(o, h);
    if (r->op == REPLOG_OP_REJECTED) oracle_log_rejected(o, h, r);
    if (r->op == REPLOG_OP_CONSUMER) note_consumer(o, r);
    if (r->op == REPLOG_OP_CHECKPOINT) note_checkpoint(o, h, r);
    if (r->op == REPLOG_OP_CONFIG) note_config(o, r);
}

void sim_oracle_trimmed(struct sim *sim, uint64_t id, uint64_t base_seq) {
    const struct oracle *o = oracle_of(sim);
    if (sim_has_lost(sim) || base_seq <= o->carried_seq) return;
    for (size_t i = 0; i < o->n_consumers; i++) {
        const struct oracle_consumer *c = &o->consumers[i];
        if (c->holds && !c->is_given_up && c->next_seq <= base_seq && !sim_is_ahead(sim))
            sim_fail(sim,
                     "[hold] member %" PRIu64 " truncates its log up to %" PRIu64
                     ", but consumer %s needs seq %" PRIu64,
                     id, base_seq, c->name, c->next_seq);
    }
}

bool sim_oracle_is_held(struct sim *sim, uint64_t upto) {
    const struct oracle *o = oracle_of(sim);
    for (size_t i = 0; i < o->n_consumers; i++)
        if (o->consumers[i].holds && o->consumers[i].next_seq <= upto) return true;
    return false;
}

void sim_oracle_consumer_read(struct sim *sim, const struct sim_consumer_range *range,
                              uint64_t first_seq) {
    struct oracle *o = oracle_of(sim);
    if (sim_has_lost(sim) || first_seq > o->end_seq) return;
    uint64_t low_seq = oracle_next_data(o, range->low_seq - 1);
    uint64_t high_seq = oracle_next_data(o, range->high_seq - 1);
    /* Records before the position may be truncated, if it does not hold them. */
    bool is_early = low_seq && first_seq < low_seq;
    bool is_late = range->holds && high_seq && first_seq > high_seq;
    if (is_early || is_late)
        sim_fail(sim,
                 "[consumer] a read of consumer %s begins with seq %" PRIu64 ", but its position "
                 "lies between %" PRIu64 " and %" PRIu64,
                 range->name, first_seq, range->low_seq, range->high_seq);
}
