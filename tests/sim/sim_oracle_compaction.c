/* sim_oracle_compaction.c: follows the kept records of compacted logs. Their first offset is 0. */
#include <inttypes.h>

#include "record/log_record.h"
#include "sim_oracle_impl.h"

static bool is_kept(const struct oracle_log *log, uint64_t offset) {
    return offset < log->kept.size_bytes && log->kept.data[offset];
}

bool oracle_is_compacted(const struct oracle_log *log, uint64_t offset) {
    return log->compacts && offset < oracle_offset_after(log, log->n_dropped) &&
           !is_kept(log, offset);
}

static const struct oracle_part *part_of(const struct oracle_log *log,
                                         const struct oracle_write *w) {
    return &log->parts[oracle_find_part(log, w->seq)];
}

static uint64_t offset_of(const struct oracle_log *log, const struct oracle_write *w) {
    return part_of(log, w)->records - 1 - (part_of(log, w)->block.data_seq - w->seq);
}

/* Returns NULL if a key may lack its last record, otherwise why not. */
static const char *judge(const struct oracle *o, const struct oracle_log *log, unsigned key) {
    const struct oracle_key *k = &log->keys[key];
    const struct oracle_write *last = &k->writes[k->n - 1];
    uint64_t gone_seq = max_u64(log->put_gone_seq[key], part_of(log, last)->dropped_at);
    if (!last->deleted) return "that is its value";
    for (const struct oracle_write *w = k->writes; w < last; w++)
        if (!w->deleted && is_kept(log, offset_of(log, w))) return "an earlier PUT is left";
    if (gone_seq > o->end_seq || sim_relayed_age_ms(o->sim, gone_seq) < log->tombstone_ms)
        return "a reader may just have got an earlier PUT";
    return NULL;
}

/* Checks that the newest removed PUT of a key was replaced by a record that is old enough. */
static void check_lag(const struct oracle *o, const struct oracle_log *log, unsigned key,
                      uint64_t seq) {
    const struct oracle_key *k = &log->keys[key];
    for (size_t i = k->n; i-- > 1;) {
        if (k->writes[i - 1].deleted ||
            !oracle_is_compacted(log, offset_of(log, &k->writes[i - 1])))
            continue;
        if (sim_relayed_age_ms(o->sim, k->writes[i].seq) < log->min_lag_ms)
            sim_fail(o->sim,
                     "[compaction] after seq %" PRIu64 ", seq %" PRIu64
                     " has replaced a record before min.compaction.lag.ms",
                     seq, k->writes[i].seq);
        return;
    }
}

void oracle_check_kept(const struct oracle *o, const struct oracle_log *log, uint64_t seq) {
    if (log->records && oracle_is_compacted(log, log->records - 1))
        sim_fail(o->sim, "[compaction] seq %" PRIu64 " removes the last record of a log", seq);
    for (unsigned key = 0; key < o->n_keys; key++) {
        const struct oracle_key *k = &log->keys[key];
        bool is_gone = k->n && oracle_is_compacted(log, offset_of(log, &k->writes[k->n - 1]));
        const char *why = is_gone ? judge(o, log, key) : NULL;
        if (log->min_lag_ms) check_lag(o, log, key, seq);
        if (why)
            sim_fail(o->sim,
                     "[compaction] after seq %" PRIu64 ", key %u lacks its last record, but %s",
                     seq, key, why);
    }
}

void oracle_keep(struct oracle *o, struct oracle_log *log, uint64_t seq, struct slice kept) {
    struct oracle_record r;
    struct slice stored;
    sim_counters(o->sim)->keeps++;
    while (log->kept.size_bytes < log->records) buffer_u8(&log->kept, 0);
    for (uint64_t offset; kept_record_next(&kept, &offset, &stored);) {
        CHECK(offset < log->records);
        uint64_t own_seq = oracle_seq_of_offset(log, offset);
        const struct oracle_block *b = &log->parts[oracle_find_part(log, own_seq)].block;
        oracle_record(o, b->append, (uint32_t)(own_seq - b->first_seq), &r);
        if (!stored.size_bytes && r.op == REPLOG_OP_PUT && r.key_number < ORACLE_MAX_KEYS)
            log->put_gone_seq[r.key_number] = seq;
        log->kept.data[offset] = stored.size_bytes > 0;
    }
    oracle_check_kept(o, log, seq);
}

bool oracle_keeps_too_much(const struct oracle_log *log) {
    for (const struct oracle_key *k = log->keys; log->compacts && k < log->keys + ORACLE_MAX_KEYS;
         k++)
        for (size_t i = 1; i < k->n && k->writes[i].seq <= log->lost_seq; i++)
            if (!k->writes[i - 1].deleted && is_kept(log, offset_of(log, &k->writes[i - 1])))
                return true;
    return false;
}
