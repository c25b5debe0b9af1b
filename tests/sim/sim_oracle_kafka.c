#include "sim_oracle_kafka.h"

#include <inttypes.h>

#include "core/requests/reads.h"
#include "kafka/batches/batch.h"
#include "kafka/codec.h"
#include "sim_oracle_impl.h"
#include "sim_thread.h"
#include "kafka/batches/records.h"
#include "state/compaction/kept_slab.h"

enum { LOOK_US = 5000, SETTLES_US = 200000 };

/* The member that has answered may have died before any other one knew what it had committed. The
 * next block that the oracle learns of follows all that. */
bool oracle_catch_up(struct oracle *o) {
    uint64_t seq = o->end_seq;
    uint64_t until_us = max_u64(sim_now_us(o->sim), sim_healed_us(o->sim)) + SETTLES_US;
    while (sim_now_us(o->sim) < until_us && (o->end_seq == seq || sim_is_ahead(o->sim)))
        sim_thread_sleep(LOOK_US);
    bool may_lag = o->end_seq == seq ? sim_n_destroyed(o->sim) > 0 : sim_is_ahead(o->sim);
    return !sim_has_lost(o->sim) && !sim_excuse(o->sim, EXCUSE_UNSEEN, may_lag);
}

/* ---- Produce */

void oracle_check_batch(const struct oracle *o, uint32_t append) {
    uint32_t before = o->appends[append].plan.follows;
    sim_counters(o->sim)->batches++;
    if (before && !o->appends[before - 1].log_first_seq && !sim_has_lost(o->sim))
        sim_fail(o->sim,
                 "[kafka-sequence] batch %" PRIu32 " is logged without the earlier batch %" PRIu32
                 " of its producer",
                 append, before - 1);
}

void sim_oracle_batch_acked(struct sim *sim, uint32_t append, uint64_t offset) {
    struct oracle *o = oracle_of(sim);
    sim_counters(sim)->client_checks++;
    if (sim_has_lost(sim) || (!o->appends[append].log_first_seq && !oracle_catch_up(o))) return;
    const struct oracle_append *a = &o->appends[append];
    const struct oracle_part *p = oracle_part_at(o, a->log_first_seq);
    if (!p || (p->records - a->plan.n_records != offset && !a->is_repeated))
        sim_fail(sim,
                 "[kafka-acked] batch %" PRIu32 " was acknowledged at offset %" PRIu64
                 ", but is %s",
                 append, offset, p ? "at another one" : "not committed");
}

void sim_oracle_batch_refused(struct sim *sim, uint32_t append) {
    if (oracle_of(sim)->appends[append].log_first_seq) sim_oracle_append_refused(sim, append);
}

/* ---- Records */

/* Returns the offset of the first record that is left after the record at `seq`. Only the last
 * DeleteRecords is known, so it may be too low for an earlier seq. */
static int64_t start_at(const struct oracle_log *log, uint64_t seq) {
    size_t n = log->n_dropped;
    while (n > 0 && (log->parts[n - 1].dropped_at > seq || log->parts[n - 1].is_compacted)) n--;
    return (int64_t)max_u64(oracle_offset_after(log, n),
                            log->start_seq <= seq ? log->start_offset : 0);
}

/* A record as Kafka's clients see it: always with a time, and never with a TTL. */
struct seen {
    const struct oracle_block *block;
    uint32_t index;
    struct extras extras;
};

static struct seen seen_at(struct oracle *o, const struct oracle_log *log, int64_t offset) {
    uint64_t seq = oracle_seq_of_offset(log, (uint64_t)offset);
    const struct oracle_block *b = &log->parts[oracle_find_part(log, seq)].block;
    struct seen s = {b, (uint32_t)(seq - b->first_seq), {0}};
    s.extras = sim_oracle_extras(o->sim, b->append, s.index);
    if (!(s.extras.flags & EXTRA_TIME)) s.extras.time_ms = (int64_t)(b->time_us / 1000);
    s.extras.flags = (s.extras.flags | EXTRA_TIME) & ~(unsigned)EXTRA_TTL;
    s.extras.ttl_ms = 0;
    return s;
}

static bool is_sealed(struct slice batch) {
    struct buffer copy = {0};
    buffer_append(&copy, batch.data, batch.size_bytes);
    kafka_batch_seal(copy.data, copy.size_bytes);
    bool is_same = memcmp(copy.data, batch.data, KAFKA_BATCH_HEADER_BYTES) == 0;
    buffer_free(&copy);
    return is_same;
}

static bool is_omitted(const struct oracle_log *log, const struct sim_partition *a,
                       int64_t offset) {
    return oracle_is_compacted(log, (uint64_t)offset) ||
           (a->reads_committed && oracle_is_aborted(log, (uint64_t)offset));
}

/* Returns true if a filler passes only omitted records, and moves *offset behind them. */
static bool is_filler(const struct oracle_log *log, const struct sim_partition *a,
                      struct slice batch, int64_t *offset) {
    int64_t last = kafka_get(batch.data, 8);
    if (!log->first_txn_seq || *offset > last || !is_sealed(batch)) return false;
    while (*offset <= last && is_omitted(log, a, *offset)) ++*offset;
    return *offset > last;
}

/* Returns true if the batch has the records from *offset on, and moves *offset behind them. */
static bool is_batch(struct oracle *o, const struct oracle_log *log, const struct sim_partition *a,
                     struct slice batch, int64_t *offset) {
    struct kafka_records records = {0};
    int64_t first = kafka_get(batch.data, 8);
    if (kafka_get(batch.data + KAFKA_AT_ATTRIBUTES, 2) & KAFKA_CONTROL) {
        sim_counters(o->sim)->fillers++;
        return is_filler(log, a, batch, offset);
    }
    bool is_right = is_sealed(batch) && !kafka_records_open(&records, batch);
    for (struct kafka_record r; is_right && records.n_left > 0; ++*offset) {
        int64_t own = kafka_records_next(&records, &r) ? -1 : first + r.delta;
        while (*offset < own && is_omitted(log, a, *offset)) ++*offset;
        is_right = *offset == own && own < (int64_t)log->records && !records.flaw &&
                   !(a->reads_committed && oracle_is_aborted(log, (uint64_t)own));
        if (!is_right) break;
        if (kafka_get(batch.data + KAFKA_AT_ATTRIBUTES, 2) & KAFKA_APPEND_TIME)
            r.extras.time_ms = kafka_get(batch.data + KAFKA_AT_LATEST_TIME, 8);
        const struct seen s = seen_at(o, log, *offset);
        is_right = sim_extras_hash(s.extras) == sim_extras_hash(r.extras) &&
                   oracle_matches(o, s.block->append, s.index, r.op, r.key, r.value);
        sim_counters(o->sim)->fetched++;
    }
    kafka_records_close(&records);
    return is_right && *offset == first + kafka_get(batch.data + KAFKA_AT_LAST_DELTA, 4) + 1;
}

static const char *explain_fetch(struct oracle *o, const struct oracle_log *log,
                                 const struct sim_partition *a) {
    int64_t offset = a->offset;
    if (offset < start_at(log, a->floor) || offset > a->end_offset) return "it is out of range";
    for (struct slice rest = a->batches; rest.size_bytes > 0;) {
        size_t n = KAFKA_AT_LEADER_EPOCH + (size_t)kafka_get(rest.data + KAFKA_AT_LENGTH, 4);
        if (n > rest.size_bytes || !is_batch(o, log, a, (struct slice){rest.data, n}, &offset))
            return "it skips a record, or returns a wrong one";
        rest = (struct slice){rest.data + n, rest.size_bytes - n};
    }
    if (a->reads_committed && offset > a->offset && offset > a->stable_offset)
        return "it returns records after its stable offset";
    return offset > a->end_offset ? "it returns records after its end" : NULL;
}

static const char *explain_search(struct oracle *o, const struct oracle_log *log,
                                  const struct sim_partition *a, int64_t least_end) {
    if (a->offset >= 0 &&
        (a->offset < start_at(log, a->floor) || a->offset >= (int64_t)log->records ||
         seen_at(o, log, a->offset).extras.time_ms < a->time_ms))
        return "no record with such a time is there";
    if (a->offset >= 0 && a->reads_committed &&
        (oracle_is_aborted(log, (uint64_t)a->offset) ||
         a->offset >= (int64_t)oracle_stable_offset(log, o->end_seq)))
        return "that record is aborted or undecided";
    for (int64_t offset = start_at(log, UINT64_MAX);
         offset < (a->offset >= 0 ? a->offset : least_end); offset++)
        if (seen_at(o, log, offset).extras.time_ms >= a->time_ms && !is_omitted(log, a, offset))
            return "an earlier record has such a time";
    return NULL;
}

/* Returns NULL if the answer is one for this log, otherwise why not. */
static const char *explain(struct oracle *o, const struct oracle_log *log,
                           const struct sim_partition *a) {
    int64_t least_end = (int64_t)oracle_offset_after(log, oracle_find_part(log, a->floor + 1));
    int64_t most_start = start_at(log, UINT64_MAX);
    if (a->error) return a->offset < most_start || a->offset > least_end ? NULL : "it is in range";
    if (a->end_offset > (int64_t)log->records) return "its end is not committed";
    if (a->end_offset >= 0 && a->end_offset < least_end) return "its end is stale";
    if (a->start_offset > most_start) return "its start is too high";
    if (a->start_offset >= 0 && a->start_offset < start_at(log, a->floor))
        return "its start is stale";
    int64_t least_stable = (int64_t)oracle_stable_offset(log, a->floor);
    if (a->stable_offset > most_start &&
        a->stable_offset > (int64_t)oracle_stable_offset(log, o->end_seq))
        return "its stable offset passes an open transaction";
    if (a->stable_offset >= 0 && a->stable_offset < least_stable)
        return "its stable offset is stale";
    if (a->time_ms >= 0)
        return explain_search(o, log, a, a->reads_committed ? least_stable : least_end);
    return a->batches.data ? explain_fetch(o, log, a) : NULL;
}

uint64_t sim_oracle_recent_floor(struct sim *sim) {
    struct oracle *o = oracle_of(sim);
    if (sim_now_us(sim) >= o->sampled_us + UINT64_C(1000) * READS_CLOCK_TIMES * READS_PROOF_MS) {
        o->recent_floor = o->sampled_floor;
        o->sampled_floor = o->end_seq;
        o->sampled_us = sim_now_us(sim);
    }
    return o->recent_floor;
}

static bool is_in_backlog(const struct sim_partition *a) {
    int64_t offset = a->offset;
    struct slice rest = a->batches;
    for (struct kept_batch b; kept_slab_next_batch(&rest, &b);) offset = (int64_t)b.last_offset + 1;
    return !a->error && a->batches.data &&
           offset < (a->reads_committed ? a->stable_offset : a->end_offset);
}

static const char *explain_by_any(struct oracle *o, const struct sim_partition *answer) {
    struct sim_partition relaxed = *answer, *a = &relaxed;
    const char *why = "no log had this name";
    if (is_in_backlog(a)) a->floor = min_u64(a->floor, a->recent_floor);
    for (const struct oracle_log *log = oracle_candidate(o->logs, a->log, a->floor); log && why;
         log = oracle_candidate(log->earlier, a->log, a->floor))
        why = explain(o, log, a);
    return why;
}

void sim_oracle_partition(struct sim *sim, const struct sim_partition *a) {
    struct oracle *o = oracle_of(sim);
    if (a->error == KAFKA_UNKNOWN_TOPIC) sim_oracle_log_described(sim, a->log, a->floor, NULL);
    if ((a->error && a->error != KAFKA_OFFSET_OUT_OF_RANGE) || sim_has_lost(sim)) return;
    sim_counters(sim)->client_checks++;
    const char *why = explain_by_any(o, a) && oracle_catch_up(o) ? explain_by_any(o, a) : NULL;
    if (why)
        sim_fail(sim,
                 "[kafka-read] after seq %" PRIu64 ", topic '%s' is answered with error %d, offset "
                 "%" PRId64 ", start %" PRId64 " and end %" PRId64 ", but %s",
                 a->floor, sim_log_name(a->log), (int)a->error, a->offset, a->start_offset,
                 a->end_offset, why);
}
