/* Compares each transaction in the committed log with the attempt of its producer. */
#include "sim_oracle_txns.h"

#include <inttypes.h>
#include <stdlib.h>

#include "kafka/groups/txn_record.h"
#include "record/levels.h"
#include "sim_oracle_impl.h"

enum { MOST_IDS = 8 };

struct attempt {
    unsigned n_batches;
    bool may_commit, has_input, is_committed;
};

struct logged_txn {
    uint64_t number; /* 0: none is open */
    uint64_t content;
    uint32_t attempt; /* of its batches and its offset; 0: it has none */
    unsigned n_batches;
    bool has_input, is_mixed;
};

struct oracle_txns {
    struct logged_id {
        uint64_t key_hash;
        int64_t producer_id, epoch;
        struct logged_txn open;
    } ids[MOST_IDS];
    struct attempt *attempts;
    size_t n, capacity;
    uint64_t last_number;
    int64_t n_inputs;
};

void oracle_txn_require(const struct oracle *o, bool holds, const char *rule, const char *fault) {
    if (!holds)
        sim_fail(o->sim, "[%s] the block after seq %" PRIu64 " %s", rule, o->end_seq, fault);
}

static struct oracle_txns *txns_of(struct oracle *o) {
    if (!o->txns) o->txns = calloc(1, sizeof *o->txns);
    CHECK(o->txns);
    return o->txns;
}

void oracle_txns_free(struct oracle *o) {
    if (o->txns) free(o->txns->attempts);
    free(o->txns);
}

uint64_t oracle_txns_content(const struct oracle *o) {
    uint64_t sum = 0;
    for (size_t i = 0; o->txns && i < MOST_IDS; i++) sum += o->txns->ids[i].open.content;
    return sum;
}

/* ---- Producers */

uint32_t sim_oracle_attempt(struct sim *sim) {
    struct oracle_txns *k = txns_of(oracle_of(sim));
    k->attempts = oracle_grow(k->attempts, k->n, &k->capacity, sizeof *k->attempts);
    k->attempts[k->n++] = (struct attempt){0};
    return (uint32_t)k->n;
}

void sim_oracle_commit_asked(struct sim *sim, uint32_t attempt, unsigned n_batches,
                             bool has_input) {
    oracle_of(sim)->txns->attempts[attempt - 1] =
        (struct attempt){n_batches, .may_commit = true, .has_input = has_input};
}

void sim_oracle_commit_acked(struct sim *sim, uint32_t attempt, uint64_t commit_seq) {
    struct oracle *o = oracle_of(sim);
    sim_counters(sim)->client_checks++;
    if (o->txns->attempts[attempt - 1].is_committed || sim_has_lost(sim)) return;
    if (commit_seq > o->end_seq && !oracle_catch_up(o)) return;
    if (!o->txns->attempts[attempt - 1].is_committed)
        sim_fail(sim, "[txn-acked] attempt %" PRIu32 " is acknowledged, but not committed",
                 attempt);
}

bool sim_oracle_txns_are_settled(struct sim *sim) {
    const struct oracle *o = oracle_of(sim);
    for (const struct oracle_log *log = o->logs; log; log = log->earlier)
        if (log->deleted_seq == UINT64_MAX && log->settled_seq && log->n_settled < log->n)
            return false;
    return oracle_txns_content(o) == 0;
}

/* ---- The committed log */

static struct logged_id *find_open(struct oracle *o, uint64_t number) {
    struct logged_id *id = txns_of(o)->ids;
    while (id->open.number != number)
        oracle_txn_require(o, ++id < o->txns->ids + MOST_IDS, "txn-open",
                           "belongs to a transaction that is not open");
    return id;
}

static void join(struct logged_txn *x, uint32_t attempt) {
    x->is_mixed |= x->attempt && x->attempt != attempt;
    x->attempt = attempt;
}

void oracle_txn_batch(struct oracle *o, const struct part *part, uint32_t append) {
    const struct oracle_append *a = &o->appends[append];
    oracle_txn_require(o, !part->txn == !a->plan.attempt, "txn-open",
                       "and its request differ in their transactions");
    if (!part->txn) return;
    struct logged_id *id = find_open(o, part->txn);
    const struct producer p = producer_decode(part->producer);
    oracle_txn_require(o, (int64_t)p.id == id->producer_id && p.epoch == id->epoch, "txn-fenced",
                       "is the batch of a fenced producer");
    join(&id->open, a->plan.attempt);
    id->open.n_batches += !a->is_repeated;
}

void oracle_txn_offset(struct oracle *o, const struct part *part, int64_t offset,
                       uint32_t attempt) {
    oracle_txn_require(o, part->kind == PART_COMMIT, "txn-whole", "has an offset without a COMMIT");
    struct logged_txn *x = &find_open(o, part->txn)->open;
    join(x, attempt);
    x->has_input = true;
    oracle_txn_require(o, offset == ++o->txns->n_inputs, "txn-input", "repeats or skips an input");
    sim_counters(o->sim)->txn_inputs++;
}

static void begin(struct oracle *o, struct logged_id *id, const struct part *part,
                  struct slice name) {
    struct buffer value = {0};
    oracle_txn_require(o, !id->open.number && part->txn > o->txns->last_number, "txn-open",
                       "begins a second transaction of an id, or repeats a number");
    buffer_u64(&value, o->time_us);
    buffer_append(&value, name.data, name.size_bytes);
    id->open.number = o->txns->last_number = part->txn;
    id->open.content = oracle_txn_entry('v', 0, part->txn, part->first_seq,
                                        (struct slice){value.data, value.size_bytes});
    buffer_free(&value);
}

void oracle_txn_id(struct oracle *o, const struct part *part, struct slice key,
                   struct slice value) {
    struct logged_id *id = txns_of(o)->ids;
    struct kafka_arena arena = {0};
    struct kafka_stored_txn stored = {.producer_id = -1};
    struct slice name = {0};
    uint64_t hash = hash64(key.data, key.size_bytes) | 1;
    CHECK(!value.size_bytes || txn_record_decode(key, value, &arena, &name, &stored));
    while (id->key_hash && id->key_hash != hash) CHECK(++id < o->txns->ids + MOST_IDS);
    if (part->kind == PART_BEGIN) begin(o, id, part, name);
    bool stays_open = id->open.number && part->kind < PART_COMMIT;
    bool is_same = stored.producer_id == id->producer_id;
    oracle_txn_require(o,
                       stays_open ? is_same && stored.epoch == id->epoch
                                  : !is_same || stored.epoch >= id->epoch,
                       "txn-fenced", "lowers an epoch, or changes it within a transaction");
    *id = (struct logged_id){hash, stored.producer_id, stored.epoch, id->open};
    sim_counters(o->sim)->txn_timeouts +=
        part->kind == PART_ABORT && stored.outcome == TXN_TIMED_OUT;
    kafka_arena_free(&arena);
}

/* A delayed request may begin an empty transaction, which a repeated EndTxn then commits. */
void oracle_txn_end(struct oracle *o, const struct part *part) {
    struct logged_txn *x = &find_open(o, part->txn)->open;
    if (part->kind == PART_COMMIT && x->attempt) {
        struct attempt *a = &o->txns->attempts[x->attempt - 1];
        oracle_txn_require(o, !x->is_mixed, "txn-whole", "commits a foreign batch or offset");
        oracle_txn_require(o, a->may_commit && !a->is_committed, "txn-asked",
                           "commits without the request of its producer");
        oracle_txn_require(o, x->n_batches == a->n_batches && x->has_input == a->has_input,
                           "txn-whole", "commits only a part of a transaction");
        a->is_committed = true;
        sim_counters(o->sim)->txn_commits++;
    }
    sim_counters(o->sim)->txn_aborts += part->kind == PART_ABORT && x->n_batches;
    for (struct oracle_log *log = o->logs; log; log = log->earlier)
        if (log->deleted_seq == UINT64_MAX && log->first_txn_seq) oracle_decide(o, log, part);
    *x = (struct logged_txn){0};
}
