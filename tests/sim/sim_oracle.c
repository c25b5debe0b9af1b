/* sim_oracle.c: checks appends, the committed log, and the end of a run. */
#include "sim_oracle.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "state/tables/session.h"
#include "record/levels.h"
#include "sim_oracle_impl.h"
#include "tally.h"
#include "wal/wal.h"
#include "kafka/batches/packed.h"

static struct oracle the_oracle;

struct oracle *oracle_of(struct sim *sim) {
    CHECK(the_oracle.sim == sim);
    return &the_oracle;
}

void *oracle_grow(void *items, size_t n, size_t *capacity, size_t item_bytes) {
    if (n < *capacity) return items;
    *capacity = *capacity ? 2 * *capacity : 64;
    items = realloc(items, *capacity * item_bytes);
    CHECK(items != NULL);
    return items;
}

void sim_oracle_begin(struct sim *sim, bool retains) {
    struct oracle *o = &the_oracle;
    memset(o, 0, sizeof *o);
    o->sim = sim;
    if (retains) o->most_truncated = UINT64_MAX - 1; /* members may truncate any part */
    o->rng = sim_fork_rng(sim, "oracle");
    static const unsigned n_keys[] = {1, 3, 8, ORACLE_MAX_KEYS};
    o->n_keys = n_keys[rng_between(&o->rng, 0, 3)];
    bool long_keys = rng_between(&o->rng, 1, 4) == 1;
    if (long_keys) o->long_key_bytes = (uint32_t)rng_between(&o->rng, 100, REPLOG_MAX_KEY_BYTES);
}

void sim_oracle_end(struct sim *sim) {
    struct oracle *o = oracle_of(sim);
    oracle_letters_free(o);
    free(o->appends);
    free(o->blocks);
    free(o->sessions);
    free(o->pending);
    free(o->expected);
    free(o->consumers);
    oracle_logs_free(o);
    oracle_jobs_free(o);
    for (unsigned i = 0; i < ORACLE_MAX_KEYS; i++) free(o->keys[i].writes);
    memset(o, 0, sizeof *o);
}

uint64_t sim_oracle_floor(struct sim *sim) {
    return oracle_of(sim)->floor;
}

uint64_t sim_oracle_released_seq(struct sim *sim) {
    return oracle_of(sim)->released_seq;
}

uint64_t sim_oracle_log_end(struct sim *sim) {
    return oracle_of(sim)->end_seq;
}

static const char *ack_name(enum replog_ack ack) {
    return ack == REPLOG_ACK_ALL ? "ALL" : ack == REPLOG_ACK_LEADER ? "LEADER" : "QUORUM";
}

/* ---- Answers to clients */

uint32_t sim_oracle_append(struct sim *sim, const struct sim_append *append) {
    struct oracle *o = oracle_of(sim);
    o->appends = oracle_grow(o->appends, o->n_appends, &o->appends_capacity, sizeof *o->appends);
    uint64_t after_seq = append->log && o->end_seq > o->floor ? o->end_seq : o->floor;
    o->appends[o->n_appends] =
        (struct oracle_append){.plan = *append, .seed = rng_next(&o->rng), .after_seq = after_seq};
    return o->n_appends++;
}

uint32_t sim_oracle_part(struct sim *sim, const struct sim_append *part) {
    uint32_t number = sim_oracle_append(sim, part);
    oracle_of(sim)->appends[number].state = APPEND_UNKNOWN;
    return number;
}

const struct sim_append *sim_oracle_plan(struct sim *sim, uint32_t append) {
    return &oracle_of(sim)->appends[append].plan;
}

static void not_taken(struct oracle *o, uint32_t number, const char *why) {
    struct oracle_append *a = &o->appends[number];
    a->state = APPEND_NOT_TAKEN;
    if (a->log_first_seq && !sim_has_lost(o->sim))
        sim_fail(o->sim,
                 "[not-appended] append %" PRIu32 " is in the log at %" PRIu64 ", but its client "
                 "was told that nothing was appended: %s",
                 number, a->log_first_seq, why);
}

void sim_oracle_append_refused(struct sim *sim, uint32_t append) {
    not_taken(oracle_of(sim), append, "replog_append_async returned an error");
}

void sim_oracle_append_lost(struct sim *sim, uint32_t append) {
    struct oracle *o = oracle_of(sim);
    CHECK(o->appends[append].state == APPEND_OPEN);
    o->appends[append].state = APPEND_UNKNOWN;
    sim_counters(sim)->appends_unknown++;
}

/* Checks that the append is in the log at the place that its client received. */
static void check_place(struct oracle *o, uint32_t number) {
    const struct oracle_append *a = &o->appends[number];
    if (a->log_first_seq != a->first_seq || a->log_last_seq != a->last_seq ||
        (a->log_term != a->term && a->term != SIM_NO_TERM))
        sim_fail(o->sim,
                 "[acked] append %" PRIu32 " was acknowledged (%s) at %" PRIu64 "..%" PRIu64 " "
                 "of term %" PRIu64 ", but is at %" PRIu64 "..%" PRIu64 " of term %" PRIu64,
                 number, ack_name(a->plan.ack), a->first_seq, a->last_seq, a->term,
                 a->log_first_seq, a->log_last_seq, a->log_term);
}

/* Checks whether another block is in the place of an acknowledged append. */
static void check_lost(struct oracle *o, uint32_t number) {
    const struct oracle_append *a = &o->appends[number];
    const struct oracle_block *b = oracle_block_at(o, a->first_seq, NULL);
    if (!b) return;
    /* An append with ACK LEADER may be lost with its leader, if a later leader has replaced it.
     * sim_watch checks that it is lost in no other way. */
    if (a->plan.ack == REPLOG_ACK_LEADER && b->term > a->term) return;
    if (sim_has_lost(o->sim)) return;
    sim_fail(o->sim,
             "[acked] append %" PRIu32 " was acknowledged (%s) at %" PRIu64 "..%" PRIu64 " of "
             "term %" PRIu64 ", where the committed log has another block (%" PRIu64 "..%" PRIu64
             " of term %" PRIu64 "): acknowledged and lost",
             number, ack_name(a->plan.ack), a->first_seq, a->last_seq, a->term, b->first_seq,
             b->last_seq, b->term);
}

static void expect(struct oracle *o, uint32_t number) {
    o->expected =
        oracle_grow(o->expected, o->n_expected, &o->expected_capacity, sizeof *o->expected);
    o->expected[o->n_expected++] = number;
}

static void acked(struct oracle *o, uint32_t number, const replog_append_result *r) {
    struct oracle_append *a = &o->appends[number];
    const struct sim_append *p = &a->plan;
    a->state = APPEND_ACKED;
    a->first_seq = r->first_seq;
    a->last_seq = r->last_seq;
    a->term = r->term;
    uint64_t n_seqs = 0;
    for (uint32_t i = 0; i <= p->n_further; i++) n_seqs += a[i].plan.n_records + !p->single;
    if (!p->is_produced && r->last_seq - r->first_seq + 1 != n_seqs)
        sim_fail(o->sim,
                 "[acked] append %" PRIu32 " has %u records, but was acknowledged at %" PRIu64
                 "..%" PRIu64,
                 number, p->n_records, r->first_seq, r->last_seq);
    /* The client does not know how many members were removed and not yet added again: a minority.
     * Of the others, a majority was not released. */
    unsigned n = sim_n_nodes(o->sim), n_least = (n - (n - 1) / 2) / 2 + 1;
    if (p->ack == REPLOG_ACK_ALL && sim_sync_mode(o->sim) != SIM_SYNC_NONE &&
        r->n_durable_on < n_least)
        sim_fail(o->sim,
                 "[acked] append %" PRIu32 " was acknowledged (ALL), but is durable on "
                 "%u of %u",
                 number, r->n_durable_on, sim_n_nodes(o->sim));
    if (p->ack != REPLOG_ACK_LEADER && !p->log && r->last_seq > o->floor) o->floor = r->last_seq;
    sim_counters(o->sim)->appends_acked++;
    sim_counters(o->sim)->records_acked += p->is_produced ? 1 : p->n_records;
    if (sim_has_lost(o->sim)) return;
    if (a->log_first_seq) {
        check_place(o, number);
    } else {
        check_lost(o, number);
        expect(o, number);
    }
}

/* Returns true if the append may be in the log after this error. See "What a failed append means"
 * in replog/client.h. */
static bool outcome_open(const struct sim_append *p, replog_status status, const char *text,
                         replog_outcome outcome) {
    if (strstr(text, "nothing was appended") || outcome == REPLOG_OUTCOME_NOT_APPLIED) return false;
    switch (status) {
    case REPLOG_UNAVAILABLE:
        return !p->numbered;
    case REPLOG_DEADLINE_EXCEEDED:
    case REPLOG_FAILED_PRECONDITION:
    case REPLOG_CANCELLED:
        return true;
    default:
        return false;
    }
}

void sim_oracle_append_answered(struct sim *sim, uint32_t append, replog_status status,
                                const replog_append_result *result, const char *text,
                                replog_outcome outcome) {
    struct oracle *o = oracle_of(sim);
    struct oracle_append *a = &o->appends[append];
    if (a->state != APPEND_OPEN)
        sim_fail(sim, "[acked] append %" PRIu32 " was answered twice", append);
    sim_counters(sim)->client_checks++;
    if (status == REPLOG_OK) {
        acked(o, append, result);
        return;
    }
    if (!outcome_open(&a->plan, status, text, outcome)) {
        not_taken(o, append, text);
        sim_counters(sim)->appends_failed++;
        return;
    }
    a->state = APPEND_UNKNOWN;
    sim_counters(sim)->appends_unknown++;
    /* with ACK ALL, a timeout may report where the append was committed: that is a promise, too */
    const char *at = strstr(text, "committed at seq ");
    if (!at != (outcome != REPLOG_OUTCOME_APPLIED))
        sim_fail(sim, "[acked] append %" PRIu32 " has the outcome %d, but its client was told: %s",
                 append, (int)outcome, text);
    if (!at) return;
    a->last_seq = strtoull(at + strlen("committed at seq "), NULL, 10);
    a->first_seq = a->last_seq - a->plan.n_records + (a->plan.single ? 1 : 0);
    if (a->last_seq > o->floor) o->floor = a->last_seq;
    if (sim_has_lost(sim)) return;
    if (!a->log_last_seq) expect(o, append);
    if (a->log_last_seq && a->log_last_seq != a->last_seq)
        sim_fail(sim, "[acked] append %" PRIu32 " is at %" PRIu64 ", but its client was told: %s",
                 append, a->log_last_seq, text);
}

/* ---- The committed log */

struct oracle_session *oracle_find_session(struct oracle *o, uint64_t id) {
    size_t low = 0, high = o->n_sessions;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (o->sessions[middle].id < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low < o->n_sessions && o->sessions[low].id == id ? &o->sessions[low] : NULL;
}

/* Returns true if both use the same session. Threads of a client share one. */
static bool same_lane(const struct sim_lane *a, const struct sim_lane *b) {
    return a->who == b->who && a->life == b->life && a->all == b->all;
}

/* Checks that request numbers have no gaps, and that appends are in the order of submission. */
static void check_session(struct oracle *o, const struct block_header *h, uint32_t number) {
    const struct sim_append *p = &o->appends[number].plan;
    if (!p->numbered) {
        if (h->session)
            sim_fail(o->sim,
                     "[session] append %" PRIu32 " was made without a session, but is logged "
                     "with %" PRIu64,
                     number, h->session);
        return;
    }
    struct oracle_session *s = oracle_find_session(o, h->session);
    if (!s)
        sim_fail(o->sim,
                 "[session] append %" PRIu32 " is logged with session %" PRIu64 ", which was "
                 "never opened",
                 number, h->session);
    if (s->has_ended)
        sim_fail(o->sim,
                 "[fenced] append %" PRIu32 " is logged at %" PRIu64 " with session %" PRIu64
                 " (%s), which had ended before",
                 number, h->first_seq, s->id, s->name);
    if (s->used && !same_lane(&s->lane, &p->lane))
        sim_fail(o->sim,
                 "[session] session %" PRIu64 " is used by two clients (append %" PRIu32 ")", s->id,
                 number);
    if (h->session_seq != s->last_sequence + 1)
        sim_fail(o->sim,
                 "[session] append %" PRIu32 " at %" PRIu64 " has number %" PRIu64
                 " in session %" PRIu64 ", whose last number was %" PRIu64,
                 number, h->first_seq, h->session_seq, s->id, s->last_sequence);
    uint32_t *last = &s->last_append[p->lane.thread];
    if (number < *last)
        sim_fail(o->sim,
                 "[session] append %" PRIu32 " is logged after append %" PRIu32 " of its session",
                 number, *last - 1);
    s->used = true;
    s->lane = p->lane;
    s->last_sequence = h->session_seq;
    s->last_seq = block_last_seq(h);
    *last = number + 1;
}

/* Checks the acknowledged appends that should be in this block, or before it. */
static void check_expected(struct oracle *o, const struct oracle_block *b) {
    for (size_t i = 0; i < o->n_expected;) {
        uint32_t number = o->expected[i];
        struct oracle_append *a = &o->appends[number];
        if (a->last_seq > b->last_seq && !a->log_first_seq) {
            i++;
            continue;
        }
        if (!a->log_first_seq && a->state == APPEND_ACKED) check_lost(o, number);
        if (a->state == APPEND_UNKNOWN && a->log_last_seq != a->last_seq && !sim_has_lost(o->sim))
            sim_fail(o->sim,
                     "[acked] append %" PRIu32 " was reported as committed at %" PRIu64 ", but "
                     "is not there",
                     number, a->last_seq);
        o->expected[i] = o->expected[--o->n_expected];
    }
}

/* Checks that the append's condition holds where it is logged. */
static void check_condition(struct oracle *o, const struct block_header *h, uint32_t number) {
    const struct sim_append *p = &o->appends[number].plan;
    if (!p->has_condition || sim_has_lost(o->sim)) return;
    const struct oracle_log *log = oracle_find_log(o, p->condition_log ? p->condition_log : p->log);
    if (p->log && !log)
        sim_fail(o->sim, "[no-log] append %" PRIu32 " is logged without the log of its condition",
                 number);
    oracle_txn_require(o, !log || !log->first_txn_seq || p->condition_key == SIM_ANY_KEY, "no-kv",
                       "has a condition on a key after transactions");
    uint64_t actual_seq = log ? log->data_seq : o->last_data_seq;
    if (p->condition_key != SIM_ANY_KEY) {
        const struct oracle_key *k = &(log ? log->keys : o->keys)[p->condition_key];
        if (log && log->no_kv)
            sim_fail(o->sim,
                     "[no-kv] append %" PRIu32 " has a condition with a key, and is logged at "
                     "%" PRIu64 " in a log without keys",
                     number, h->first_seq);
        size_t n = k->n;
        while (n > 0 && k->writes[n - 1].seq >= h->first_seq) n--;
        actual_seq = n > 0 && !k->writes[n - 1].deleted ? k->writes[n - 1].seq : 0;
    }
    if (!oracle_condition_finds(o, p->condition_key == SIM_ANY_KEY ? NULL : log, actual_seq,
                                p->condition_seq))
        sim_fail(o->sim,
                 "[condition] append %" PRIu32 " is logged at %" PRIu64 ", but its condition does "
                 "not hold there: key %u was last written at %" PRIu64 ", not at %" PRIu64,
                 number, h->first_seq, p->condition_key, actual_seq, p->condition_seq);
}

uint64_t sim_oracle_backlog_seq(struct sim *sim, uint32_t append) {
    const struct oracle *o = oracle_of(sim);
    uint64_t seq = 0;
    for (uint32_t i = 0; i < append; i++)
        if (o->appends[i].plan.lane.who == o->appends[append].plan.lane.who)
            seq = max_u64(seq, o->appends[i].log_first_seq);
    return seq;
}

uint64_t sim_oracle_last_write(struct sim *sim, unsigned key) {
    const struct oracle *o = oracle_of(sim);
    const struct oracle_key *k = &o->keys[key];
    if (key == SIM_ANY_KEY) return o->last_data_seq;
    return k->n > 0 && !k->writes[k->n - 1].deleted ? k->writes[k->n - 1].seq : 0;
}

/* Gives each record in the batch of a producer its own place. */
static void place_produced(struct oracle *o, const struct oracle_block *b) {
    for (uint32_t i = b->append; i < b->append + o->appends[b->append].plan.n_records; i++) {
        struct oracle_append *a = &o->appends[i];
        if (a->log_first_seq)
            sim_fail(o->sim, "[exactly-once] a producer has logged append %" PRIu32 " twice", i);
        a->log_first_seq = a->log_last_seq = b->first_seq + (i - b->append);
        if (a->state == APPEND_NOT_TAKEN) not_taken(o, i, "it was logged later");
        if (a->state == APPEND_ACKED) check_place(o, i);
    }
}

static void add_append(struct oracle *o, const struct block_header *h, const uint8_t *bytes,
                       const replog_record *first, struct oracle_block *b) {
    b->append = oracle_append_number(o, first->value, first->value_bytes);
    if (b->append == ORACLE_NO_APPEND)
        sim_fail(o->sim, "[exactly-once] record %" PRIu64 " in the log was appended by nobody",
                 h->first_seq);
    if (b->append == ORACLE_PROBE) return;
    struct oracle_append *a = &o->appends[b->append];
    a->is_repeated = a->plan.attempt && a->log_first_seq &&
                     a->log_first_seq < sim_oracle_log(o->sim, a->plan.log).id;
    if (a->log_first_seq && !a->is_repeated)
        sim_fail(o->sim,
                 "[exactly-once] append %" PRIu32 " (%s%s) is in the log twice, at %" PRIu64 " "
                 "and %" PRIu64,
                 b->append, ack_name(a->plan.ack), a->plan.numbered ? "" : ", without a session",
                 a->log_first_seq, h->first_seq);
    if (a->plan.is_produced)
        a->plan.n_records = (uint32_t)min_u64(h->n_records - 1, o->n_appends - b->append);
    if (a->plan.batch_ms) oracle_check_batch(o, b->append);
    check_condition(o, h, b->append);
    oracle_add_records(o, h, bytes, b->append);
    check_session(o, h, b->append);
    if (b->first_seq <= a->after_seq)
        sim_fail(o->sim,
                 "[exactly-once] append %" PRIu32 " is at %" PRIu64 ", but was submitted after "
                 "somebody knew %" PRIu64,
                 b->append, b->first_seq, a->after_seq);
    if (a->plan.is_produced) {
        place_produced(o, b);
        return;
    }
    a->log_first_seq = b->first_seq;
    a->log_last_seq = b->last_seq;
    a->log_term = b->term;
    if (a->state == APPEND_NOT_TAKEN) not_taken(o, b->append, "it was logged later");
    if (a->state == APPEND_ACKED) check_place(o, b->append);
}

void sim_oracle_committed(struct sim *sim, const struct block_header *header,
                          const uint8_t *bytes) {
    struct oracle *o = oracle_of(sim);
    struct block_walk walk = {0};
    replog_record first;
    struct block_header plain = *header;
    const uint8_t *plain_bytes = bytes;
    replog_op op = header->flags & BLOCK_CONTROL ? block_first_op(bytes) : REPLOG_OP_PUT;
    if (op != REPLOG_OP_TERM && op != REPLOG_OP_CONFIG && o->lacks_floor)
        sim_fail(sim, "[version] block %" PRIu64 " precedes the rise to the floor",
                 header->first_seq);
    sim_counters(sim)->large += (header->flags & BLOCK_LARGE) != 0;
    if (kafka_unpack(&plain_bytes, &plain, &o->unpacked, NULL) != REPLOG_OK)
        sim_fail(sim, "[whole-batch] block %" PRIu64 " cannot be unpacked", header->first_seq);
    sim_counters(sim)->packed += plain_bytes != bytes;
    CHECK(block_next(plain_bytes, &plain, &walk, &first));
    if (header->first_seq != o->end_seq + 1 || header->prev_chain != o->end_chain)
        sim_fail(sim,
                 "[log] block %" PRIu64
                 " does not continue the committed log, which ends at %" PRIu64,
                 header->first_seq, o->end_seq);
    struct oracle_block b = oracle_block_of(header, first.op);
    o->just_dropped_seq = 0;
    o->time_us = header->timestamp_us;
    if (oracle_ends_timers(header, bytes)) {
        oracle_end_timers(o, header, bytes);
    } else if (oracle_is_letter(header, bytes)) {
        oracle_add_letter(o, header, bytes);
    } else if (oracle_note_groups(o, header, bytes)) {
        sim_counters(sim)->group_blocks++;
    } else if (first.op == REPLOG_OP_PUT || first.op == REPLOG_OP_DELETE) {
        add_append(o, header, bytes, &first, &b);
        if (!b.is_foreign) o->last_data_seq = b.data_seq;
        oracle_jobs_add(o, &b, header);
    } else if (b.is_foreign && first.op != REPLOG_OP_SESSION) {
        oracle_note_foreign(o, header, bytes, &first);
    } else {
        oracle_note_control(o, header, &first);
    }
    blob_unref(o->unpacked);
    o->unpacked = NULL;
    o->blocks = oracle_grow(o->blocks, o->n_blocks, &o->blocks_capacity, sizeof *o->blocks);
    o->blocks[o->n_blocks++] = b;
    o->end_seq = b.last_seq;
    o->end_chain = b.chain;
    sim_counters(sim)->client_checks++;
    if (o->n_expected > 0) check_expected(o, &b);
    if (o->n_pending > 0) oracle_check_pending(o);
}

const struct oracle_block *oracle_block_at(const struct oracle *o, uint64_t seq, size_t *hint) {
    if (seq > o->end_seq || seq == 0) return NULL;
    size_t low = 0, high = o->n_blocks;
    if (hint) { /* the result is usually the block of the last call, or the next one */
        for (size_t i = *hint; i < o->n_blocks && i < *hint + 3; i++) {
            if (o->blocks[i].first_seq > seq || o->blocks[i].last_seq < seq) continue;
            *hint = i;
            return &o->blocks[i];
        }
    }
    while (high - low > 1) {
        size_t middle = low + (high - low) / 2;
        if (o->blocks[middle].first_seq <= seq)
            low = middle;
        else
            high = middle;
    }
    if (hint) *hint = low;
    return &o->blocks[low];
}

/* ---- Replies of members */

static uint64_t durable_seq(struct oracle *o, uint64_t id) {
    if (!sim_node_running(o->sim, id)) return o->nodes[id].down_durable_seq;
    struct wal *wal = sim_node_wal(o->sim, id);
    return wal ? wal_durable(wal).seq : o->nodes[id].down_durable_seq;
}

/* Returns true if a later leader may have truncated an append with ACK LEADER on a member that the
 * old leader still counts. */
static bool may_have_cut(const struct oracle *o, enum ack_level ack, uint64_t seq) {
    return ack == ACK_LEADER && seq > o->end_seq;
}

/* Counts the voters on which seq is durable, according to the view of the member that replied. */
static struct tally count_holders(struct oracle *o, const struct replica_view *view, uint64_t seq) {
    struct tally t = {0};
    for (uint32_t i = 0; i < view->config.n_members; i++) {
        const struct config_member *m = &view->config.members[i];
        bool was_there = sim_node_wiped_seq(o->sim, m->id) >= seq;
        tally_add(&t, m, was_there || durable_seq(o, m->id) >= seq);
    }
    return t;
}

/* Returns true if the member votes, did so before the change that is in progress, and has
 * everything. */
static bool is_voter(const struct replica_view *view, uint64_t id) {
    const struct config_member *m = config_find(&view->config, id);
    return m && m->role == MEMBER_VOTER && !m->is_released && !m->needed_seq;
}

void sim_oracle_node_acked(struct sim *sim, uint64_t id, enum ack_level ack,
                           const struct replica_reply *reply) {
    struct oracle *o = oracle_of(sim);
    struct replica_view view;
    bool self = false;
    unsigned n_voters = 0;
    sim_node_snapshot(sim, id, &view);
    for (uint64_t k = 1; k <= sim_n_nodes(sim); k++) n_voters += is_voter(&view, k);
    sim_counters(sim)->client_checks++;
    if (view.is_seeding)
        sim_fail(sim,
                 "[acked] member %" PRIu64 " acknowledges an append without a complete store: it "
                 "does not know the sessions",
                 id);
    for (unsigned i = 0; i < reply->append.n_durable_on; i++) {
        uint64_t member = reply->append.durable_on[i];
        if (member == id) self = true;
        /* wiped since then; other damage does not change the position */
        if (sim_node_wiped_seq(sim, member) >= reply->append.last_seq) continue;
        if (member != id && may_have_cut(o, ack, reply->append.last_seq)) continue;
        uint64_t durable = durable_seq(o, member);
        if (durable < reply->append.last_seq)
            sim_fail(sim,
                     "[durable-on] member %" PRIu64 " reports %" PRIu64 " as durable on %" PRIu64
                     ", which has %" PRIu64,
                     id, reply->append.last_seq, member, durable);
    }
    if (sim_sync_mode(sim) == SIM_SYNC_NONE) {
        if (reply->append.n_durable_on > 0)
            sim_fail(sim, "[durable-on] member %" PRIu64 " sets durable_on, with --sync none", id);
        return;
    }
    if (ack == ACK_LEADER && !self)
        sim_fail(sim,
                 "[durable-on] member %" PRIu64 " acknowledged %" PRIu64 " (LEADER), which is "
                 "not durable there",
                 id, reply->append.last_seq);
    if (ack == ACK_ALL && reply->append.n_durable_on < n_voters)
        sim_fail(sim,
                 "[durable-on] member %" PRIu64 " acknowledged %" PRIu64 " (ALL), durable on %u "
                 "of %u",
                 id, reply->append.last_seq, reply->append.n_durable_on, n_voters);
    if (ack == ACK_LEADER) return;
    struct tally holders = count_holders(o, &view, reply->append.last_seq);
    if (!tally_is_majority(&holders, reply->append.last_seq <= view.config_seq))
        sim_fail(sim,
                 "[durable-on] member %" PRIu64 " acknowledged %" PRIu64 " (QUORUM), durable on "
                 "%u of %u members",
                 id, reply->append.last_seq, holders.n_new, holders.new_voters);
}

/* A member must know every session in the log that has neither ended nor been evicted. */
void sim_oracle_node_refused(struct sim *sim, uint64_t id, uint64_t session, const char *text) {
    struct oracle *o = oracle_of(sim);
    if (!strstr(text, " is unknown")) return;
    const struct oracle_session *s = oracle_find_session(o, session);
    if (s && s->has_ended) return;
    if (sim_session_is_gone(sim, id, session)) {
        sim_counters(sim)->evicted++;
        return;
    }
    if (!s || sim_has_lost(sim)) return;
    sim_fail(sim,
             "[session] member %" PRIu64 " does not know session %" PRIu64 ", which is in the "
             "log, among %zu sessions in all",
             id, session, o->n_sessions);
}

void sim_oracle_node_checkpoint(struct sim *sim, uint64_t id, const struct replica_reply *reply) {
    struct oracle *o = oracle_of(sim);
    struct replica_view own;
    sim_node_snapshot(sim, id, &own);
    for (uint64_t k = 1; k <= sim_n_nodes(sim); k++) {
        uint64_t checkpoint = o->nodes[k].down_checkpoint_seq;
        if (!is_voter(&own, k)) continue;
        bool was_wiped = sim_node_damage(sim, k) & (SIM_DISK_WIPED | SIM_STORE_WIPED);
        if (sim_node_running(sim, k)) {
            struct replica_view view;
            sim_node_snapshot(sim, k, &view);
            checkpoint = view.checkpoint_seq;
        }
        if (checkpoint < reply->checkpoint.safe_seq &&
            !sim_excuse(sim, EXCUSE_NOT_AWAITED, was_wiped))
            sim_fail(sim,
                     "[checkpoint] member %" PRIu64 " reports %" PRIu64 " as safe, but the store "
                     "of %" PRIu64 " is durable up to %" PRIu64,
                     id, reply->checkpoint.safe_seq, k, checkpoint);
    }
    sim_counters(sim)->checkpoints++;
}

void sim_oracle_node_down(struct sim *sim, uint64_t id) {
    struct oracle *o = oracle_of(sim);
    struct replica_view view;
    struct wal *wal = sim_node_wal(sim, id);
    oracle_note_first_seqs(o);
    sim_node_snapshot(sim, id, &view);
    o->nodes[id].down_durable_seq = wal ? wal_durable(wal).seq : 0;
    o->nodes[id].down_checkpoint_seq = view.checkpoint_seq;
}

/* ---- The end */

/* Checks that all acknowledged appends are in the log. With ACK LEADER, one may be lost with its
 * term. */
static void check_all_there(struct oracle *o) {
    uint64_t last_term = o->n_blocks ? o->blocks[o->n_blocks - 1].term : 0;
    for (uint32_t i = 0; i < o->n_appends; i++) {
        const struct oracle_append *a = &o->appends[i];
        if (a->log_first_seq || sim_has_lost(o->sim)) continue;
        bool promised = a->state == APPEND_ACKED || (a->state == APPEND_UNKNOWN && a->last_seq);
        if (!promised) continue;
        if (a->plan.ack == REPLOG_ACK_LEADER && last_term > a->term) continue;
        sim_fail(o->sim,
                 "[acked] append %" PRIu32 " was acknowledged (%s) at %" PRIu64 "..%" PRIu64 ", "
                 "but is not in the log, which ends at %" PRIu64,
                 i, ack_name(a->plan.ack), a->first_seq, a->last_seq, o->end_seq);
    }
}

static size_t lane_slot(const struct sim_lane *l, size_t n_slots) {
    return (size_t)((l->who * 1000003ull + l->life) * 8 + l->all * 4 + l->thread) % n_slots;
}

/* Checks the order of acknowledged appends in each lane. Without request numbers, an append that
 * was refused and repeated may come later. */
static void check_lane_order(struct oracle *o) {
    enum { SLOTS = 4096 };
    struct slot {
        struct sim_lane lane;
        uint32_t last; /* number of the append + 1 */
    } *slots = calloc(SLOTS, sizeof *slots);
    CHECK(slots != NULL);
    for (uint32_t i = 0; i < o->n_appends; i++) {
        const struct oracle_append *a = &o->appends[i];
        if (a->state != APPEND_ACKED || !a->log_first_seq || !a->plan.numbered) continue;
        size_t at = lane_slot(&a->plan.lane, SLOTS);
        while (slots[at].last && (!same_lane(&slots[at].lane, &a->plan.lane) ||
                                  slots[at].lane.thread != a->plan.lane.thread))
            at = (at + 1) % SLOTS;
        if (slots[at].last && o->appends[slots[at].last - 1].log_first_seq > a->log_first_seq)
            sim_fail(o->sim,
                     "[order] append %" PRIu32 " is at %" PRIu64 ", before append %" PRIu32 ", "
                     "which its client had submitted earlier",
                     i, a->log_first_seq, slots[at].last - 1);
        slots[at].lane = a->plan.lane;
        slots[at].last = i + 1;
    }
    free(slots);
}

static void check_log_of(struct oracle *o, uint64_t id) {
    struct wal *wal = sim_node_wal(o->sim, id);
    struct wal_reader *reader;
    struct block_header h;
    const uint8_t *bytes;
    replog_error err = {.text = ""};
    uint64_t at = wal_first_seq(wal), end = sim_node_commit(o->sim, id);
    size_t hint = 0;
    replog_status status = wal_reader_open(wal, at, &reader, &err);
    while (status == REPLOG_OK) {
        status = wal_reader_next(reader, end, &h, &bytes, &err);
        if (status != REPLOG_OK) break;
        const struct oracle_block *b = oracle_block_at(o, at, &hint);
        if (!b || b->first_seq != at || h.first_seq != at || b->chain != h.hash)
            sim_fail(o->sim,
                     "[log] the log of member %" PRIu64 " differs at %" PRIu64 " from the "
                     "committed log",
                     id, at);
        at = b->last_seq + 1;
    }
    wal_reader_close(reader);
    if (status == REPLOG_DATA_LOSS && sim_node_damage(o->sim, id) & SIM_DISK_DAMAGED) return;
    if (status != REPLOG_NOT_FOUND || at != end + 1)
        sim_fail(o->sim,
                 "[log] the log of member %" PRIu64 " ends at %" PRIu64 " of %" PRIu64 ": %s", id,
                 at - 1, end, err.text);
}

struct walk_store {
    struct oracle *o;
    uint64_t applied, n;
    bool wrong; /* found a wrong entry: the first one */
    unsigned wrong_key;
    uint64_t wrong_seq, right_seq;
};

const struct oracle_write *oracle_value_at(const struct oracle_key *k, uint64_t applied) {
    const struct oracle_write *last = NULL;
    for (size_t i = k->n; i-- > 0 && !last;)
        if (k->writes[i].seq <= applied) last = &k->writes[i];
    return last && !last->deleted ? last : NULL;
}

static void check_entry(struct slice key, uint64_t seq, struct slice value, void *user) {
    struct walk_store *w = user;
    unsigned number = oracle_key_number(w->o, key);
    const struct oracle_write *last =
        number < ORACLE_MAX_KEYS ? oracle_value_at(&w->o->keys[number], w->applied) : NULL;
    bool right = last && last->seq == seq &&
                 oracle_matches(w->o, last->append, last->index, REPLOG_OP_PUT, key, value);
    w->n++;
    if (right || w->wrong) return;
    w->wrong = true;
    w->wrong_key = number;
    w->wrong_seq = seq;
    w->right_seq = last ? last->seq : 0;
}

static void check_store_of(struct oracle *o, uint64_t id) {
    struct store *store = sim_node_store(o->sim, id);
    struct walk_store w = {.o = o, .applied = store->ops->applied(store)};
    replog_error err;
    if (w.applied > o->end_seq)
        sim_fail(o->sim, "[store] the store of member %" PRIu64 " is ahead of the log", id);
    CHECK(store->ops->each(store, check_entry, &w, &err) == REPLOG_OK);
    if (w.wrong)
        sim_fail(o->sim,
                 "[store] the store of member %" PRIu64 " has key %u with seq %" PRIu64 " or "
                 "another value; after %" PRIu64 " it must have seq %" PRIu64,
                 id, w.wrong_key, w.wrong_seq, w.applied, w.right_seq);
    uint64_t n = 0;
    for (unsigned k = 0; k < o->n_keys; k++) n += oracle_value_at(&o->keys[k], w.applied) != NULL;
    if (n != w.n)
        sim_fail(o->sim, "[store] the store of member %" PRIu64 " has %" PRIu64 " keys of %" PRIu64,
                 id, w.n, n);
}

void sim_oracle_finish(struct sim *sim) {
    struct oracle *o = oracle_of(sim);
    oracle_note_first_seqs(o);
    for (uint32_t i = 0; i < o->n_appends; i++)
        if (o->appends[i].state == APPEND_OPEN)
            sim_fail(sim, "[answered] append %" PRIu32 " (%s) of client %u was never answered", i,
                     ack_name(o->appends[i].plan.ack), o->appends[i].plan.lane.who);
    if (sim_has_lost(sim)) return;
    if (sim_must_progress(sim)) {
        check_all_there(o);
        if (o->n_pending > 0)
            sim_fail(sim,
                     "[uncommitted] %zu answers refer to records such as %" PRIu64 ", but the "
                     "log ends at %" PRIu64,
                     o->n_pending, o->pending[0].needs_seq, o->end_seq);
    }
    check_lane_order(o);
    for (uint64_t id = 1; id <= sim_n_nodes(sim); id++) {
        if (!sim_node_running(sim, id)) continue;
        check_log_of(o, id);
        check_store_of(o, id);
    }
}
