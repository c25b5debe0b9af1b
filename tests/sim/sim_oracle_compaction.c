/* sim_oracle_compaction.c: follows the kept records of compacted logs. Their first offset is 0. */
#include <inttypes.h>

#include "record/levels.h"
#include "sim_oracle_impl.h"
#include "state/compaction/kept_slab.h"

/* The flags of an offset in oracle_log.kept. */
enum { HAS_RECORD = 1, IN_ENTRY = 2, ENDS_ENTRY = 4 };

static bool is_kept(const struct oracle_log *log, uint64_t offset) {
    return offset < log->kept.size_bytes && (log->kept.data[offset] & HAS_RECORD);
}

bool oracle_is_compacted(const struct oracle_log *log, uint64_t offset) {
    return offset < log->kept_offset && !is_kept(log, offset);
}

/* Returns true if compaction has removed a record that consumers could still ask for. */
static bool is_removed(const struct oracle_log *log, uint64_t offset) {
    return offset >= log->start_offset && oracle_is_compacted(log, offset);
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
        if (!w->deleted && offset_of(log, w) >= log->start_offset &&
            is_kept(log, offset_of(log, w)))
            return "an earlier PUT is left";
    if (gone_seq > o->end_seq || sim_relayed_age_ms(o->sim, gone_seq) < log->tombstone_ms)
        return "a reader may just have got an earlier PUT";
    return NULL;
}

/* Checks that the newest removed PUT of a key was replaced by a record that is old enough. */
static void check_lag(const struct oracle *o, const struct oracle_log *log, unsigned key,
                      uint64_t seq) {
    const struct oracle_key *k = &log->keys[key];
    for (size_t i = k->n; i-- > 1;) {
        if (k->writes[i - 1].deleted || !is_removed(log, offset_of(log, &k->writes[i - 1])))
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
    if (log->records && is_removed(log, log->records - 1) &&
        !oracle_is_aborted(log, log->records - 1))
        sim_fail(o->sim, "[compaction] seq %" PRIu64 " removes the last record of a log", seq);
    for (unsigned key = 0; key < o->n_keys; key++) {
        const struct oracle_key *k = &log->keys[key];
        bool is_gone = k->n && is_removed(log, offset_of(log, &k->writes[k->n - 1]));
        const char *why = is_gone ? judge(o, log, key) : NULL;
        if (log->min_lag_ms) check_lag(o, log, key, seq);
        if (why)
            sim_fail(o->sim,
                     "[compaction] after seq %" PRIu64 ", key %u lacks its last record, but %s",
                     seq, key, why);
    }
}

/* Forgets the entry that ends at an offset, if there is one. */
static void remove_entry(struct oracle_log *log, uint64_t offset) {
    uint8_t *flags = log->kept.data;
    CHECK(offset < log->records);
    if (!(flags[offset] & ENDS_ENTRY)) return;
    do flags[offset] = 0;
    while (offset-- > 0 && flags[offset] && !(flags[offset] & ENDS_ENTRY));
}

static const struct oracle_block *block_at(const struct oracle_log *log, uint64_t offset,
                                           uint32_t *index) {
    uint64_t seq = oracle_seq_of_offset(log, offset);
    const struct oracle_block *b = &log->parts[oracle_find_part(log, seq)].block;
    *index = (uint32_t)(seq - b->first_seq);
    return b;
}

/* Returns NULL, or the fault of the entry. */
static const char *add_entry(struct oracle *o, struct oracle_log *log, const struct kept_entry *e) {
    struct kept_list list = {0};
    const char *why = kept_list_add_entry(&list, e, NULL) ? "has a malformed slab" : NULL;
    for (uint64_t offset = e->first_offset; offset <= e->last_offset; offset++) {
        if (log->kept.data[offset]) why = "leaves entries that overlap";
        log->kept.data[offset] = IN_ENTRY;
    }
    log->kept.data[e->last_offset] |= ENDS_ENTRY;
    for (size_t i = 0; i < list.n; i++) {
        const struct kept_record k = kept_list_at(&list, i);
        uint32_t index;
        replog_record r;
        const struct oracle_block *b = block_at(log, k.offset, &index);
        (void)block_read_record(k.bytes.data, &r);
        if ((k.seq != b->first_seq + index && (k.seq || r.op != REPLOG_OP_DELETE)) ||
            !oracle_matches(o, b->append, index, r.op, (struct slice){r.key, r.key_bytes},
                            (struct slice){r.value, r.value_bytes}))
            why = "changes a record";
        if (oracle_is_aborted(log, k.offset) || b->first_seq >= oracle_stable_seq(log))
            why = "keeps an aborted or undecided record";
        log->kept.data[k.offset] |= HAS_RECORD;
    }
    kept_list_free(&list);
    return why;
}

void oracle_keep(struct oracle *o, struct oracle_log *log, uint64_t seq, struct slice kept) {
    struct buffer before = {0};
    struct kept_entry entry;
    struct slice stored;
    const char *why = NULL;
    uint64_t offset;
    sim_counters(o->sim)->keeps++;
    sim_counters(o->sim)->keep_bytes += kept.size_bytes;
    while (log->kept.size_bytes < log->records) buffer_u8(&log->kept, 0);
    buffer_append(&before, log->kept.data, log->kept.size_bytes);
    for (struct slice rest = kept; kept_record_next(&rest, &offset, &stored);)
        remove_entry(log, offset);
    while (!why && kept_record_next(&kept, &offset, &stored))
        if (kept_entry_decode(offset, stored, &entry)) why = add_entry(o, log, &entry);
    for (offset = oracle_offset_after(log, log->n_dropped); offset-- > 0;) {
        struct oracle_record r;
        uint32_t index;
        if (is_kept(log, offset) == (before.data[offset] & HAS_RECORD)) continue;
        if (is_kept(log, offset)) why = "brings a removed record back";
        if (!oracle_compacts(log) && offset >= log->start_offset) why = "compacts with delete";
        const struct oracle_block *b = block_at(log, offset, &index);
        oracle_record(o, b->append, index, &r);
        if (r.op == REPLOG_OP_PUT && r.key_number < ORACLE_MAX_KEYS)
            log->put_gone_seq[r.key_number] = seq;
    }
    buffer_free(&before);
    if (why) sim_fail(o->sim, "[compaction] the KEEP at seq %" PRIu64 " %s", seq, why);
    oracle_check_kept(o, log, seq);
}

/* ---- The retention of kept records */

static bool has_expired(const struct oracle *o, const struct oracle_log *log, uint64_t offset) {
    uint64_t seq = oracle_seq_of_offset(log, offset);
    if (log->policy == TOPIC_COMPACTS) return false;
    if (log->policy == TOPIC_HAS_COMPACTED && seq <= log->drop_upto) return true;
    /* The oracle does not know the size of slabs. test_state_compaction checks that limit. */
    return log->retain_bytes ||
           (log->retain_ms && sim_relayed_age_ms(o->sim, seq) >= log->retain_ms);
}

void oracle_expire(struct oracle *o, struct oracle_log *log, uint64_t seq,
                   const struct log_record *r) {
    const char *why = o->level < LEVEL_POLICIES ? "precedes its feature level" : NULL;
    struct slice keys = r->kept, key;
    for (uint64_t offset = log->start_offset; offset < r->mark.records; offset++)
        if (!oracle_is_compacted(log, offset) && !has_expired(o, log, offset))
            why = "drops a record that the retention keeps";
    if (r->mark.records > log->start_offset) {
        log->start_offset = r->mark.records;
        log->start_seq = seq;
        sim_counters(o->sim)->kept_expiries++;
    }
    for (uint64_t offset; kept_record_next(&keys, &offset, &key);) {
        struct oracle_record record;
        uint32_t index;
        const struct oracle_block *b = block_at(log, offset, &index);
        oracle_record(o, b->append, index, &record);
        const struct oracle_key *k = &log->keys[record.key_number];
        size_t n = k->n;
        while (n > 0 && log->settled_seq && k->writes[n - 1].seq > log->settled_seq) n--;
        if (slice_compare(key, record.key) != 0 ||
            (n > 0 && !k->writes[n - 1].deleted &&
             offset_of(log, &k->writes[n - 1]) >= log->start_offset))
            why = "deletes a key that was written again";
        log->keyless_seq = max_u64(log->keyless_seq, b->first_seq + index + 1);
        log->content -= log->key_content[record.key_number];
        log->key_content[record.key_number] = 0;
    }
    if (why) sim_fail(o->sim, "[expiry] the EXPIRE at seq %" PRIu64 " %s", seq, why);
}

bool oracle_keeps_expired(const struct oracle *o, const struct oracle_log *log) {
    bool is_brief =
        log->policy != TOPIC_COMPACTS && log->retain_ms && log->retain_ms < SIM_LONG_RETENTION_MS;
    if (o->level < LEVEL_POLICIES) return false;
    for (uint64_t offset = 0; offset < log->kept_offset; offset++)
        if (is_kept(log, offset) && (is_brief || offset < log->start_offset)) return true;
    for (unsigned i = 0; oracle_keeps(log) && i < ORACLE_MAX_KEYS; i++) {
        const struct oracle_key *k = &log->keys[i];
        if (log->key_content[i] && k->n && offset_of(log, &k->writes[k->n - 1]) < log->start_offset)
            return true;
    }
    return false;
}

/* With a minimum lag, a pass may not know the age of an untrimmed write. Without a view, it does
 * not know that write. It then removes a record only if a later one is kept. Returns true if the
 * writes from index i on permit that delay. */
static bool awaits_trim(const struct oracle_log *log, const struct oracle_key *k, size_t i) {
    if (!log->min_lag_ms && !log->no_kv) return false;
    for (; i < k->n && k->writes[i].seq <= log->lost_seq; i++)
        if (is_kept(log, offset_of(log, &k->writes[i]))) return false;
    return i < k->n;
}

bool oracle_keeps_too_much(const struct oracle_log *log) {
    for (const struct oracle_key *k = log->keys;
         oracle_compacts(log) && k < log->keys + ORACLE_MAX_KEYS; k++)
        for (size_t i = 1; i < k->n && k->writes[i].seq <= log->lost_seq; i++)
            if (!k->writes[i - 1].deleted && is_kept(log, offset_of(log, &k->writes[i - 1])) &&
                !awaits_trim(log, k, i))
                return true;
    return false;
}
