/* sim_oracle_parts.c: compares the records of each committed block with their request, and adds
 * them to the models of their logs. A block without BLOCK_PARTS counts as one part. */
#include <inttypes.h>

#include "record/levels.h"
#include "sim_oracle_impl.h"

/* Returns the part with readable records. */
static struct part plain_part(const struct oracle *o, struct part part) {
    if (part.flags & BLOCK_PACKED) part.records.data = o->unpacked->data + BLOCK_HEADER_BYTES;
    part.flags &= (uint16_t)~BLOCK_PACKED;
    return part;
}

/* Checks that the part has exactly the records of the append, and a COMMIT at the end. */
static void check_content(struct oracle *o, const struct part *part, uint32_t number) {
    const struct sim_append *p = &o->appends[number].plan;
    replog_record r;
    uint32_t index = 0;
    bool commit = false;
    const struct part plain = plain_part(o, *part);
    for (struct block_walk walk = {0}; part_next_record(&plain, &walk, &r); index++) {
        struct slice key = {r.key, r.key_bytes}, value = {r.value, r.value_bytes};
        if (index == p->n_records) {
            commit = r.op == REPLOG_OP_COMMIT;
        } else if (index > p->n_records || !oracle_matches(o, number, index, r.op, key, value)) {
            sim_fail(o->sim,
                     "[whole-batch] record %" PRIu64 " in the log is not record %" PRIu32 " of "
                     "append %" PRIu32,
                     r.seq, index, number);
        } else if (sim_extras_hash(block_extras_of(&r)) !=
                   sim_extras_hash(sim_oracle_extras(o->sim, number, index))) {
            sim_fail(o->sim, "[extras] record %" PRIu64 " is logged with other extras", r.seq);
        }
    }
    if (commit == p->single || index != p->n_records + (p->single ? 0 : 1))
        sim_fail(o->sim,
                 "[whole-batch] append %" PRIu32 " of %u records is logged with %" PRIu32 "%s: "
                 "incomplete",
                 number, p->n_records, index, commit ? " and COMMIT" : "");
}

static void write_keys(struct oracle *o, struct oracle_key *keys, const struct block_header *h,
                       const struct part *part, uint32_t append) {
    replog_record r;
    for (struct block_walk walk = {0}; part_next_record(part, &walk, &r);) {
        if (r.key_bytes == 0) continue;
        struct oracle_key *k = &keys[oracle_key_number(o, (struct slice){r.key, r.key_bytes})];
        k->writes = oracle_grow(k->writes, k->n, &k->capacity, sizeof *k->writes);
        k->writes[k->n++] = (struct oracle_write){.seq = r.seq,
                                                  .block_last_seq = block_last_seq(h),
                                                  .append = append,
                                                  .index = walk.index - 1,
                                                  .deleted = r.op == REPLOG_OP_DELETE};
    }
}

struct oracle_block oracle_stored_block(const struct block_header *h, const struct part *part) {
    struct buffer bytes = {0};
    if (!(h->flags & BLOCK_PARTS)) return oracle_block_of(h, REPLOG_OP_PUT);
    CHECK(buffer_extend(&bytes, BLOCK_HEADER_BYTES));
    buffer_append(&bytes, part->records.data, part->records.size_bytes);
    buffer_append(&bytes, part->log.data, part->log.size_bytes);
    buffer_u8(&bytes, (uint8_t)part->log.size_bytes);
    struct block_header own = {.length = (uint32_t)bytes.size_bytes,
                               .n_records = part->n_records,
                               .flags = part->flags | BLOCK_LOG,
                               .first_seq = part->first_seq,
                               .term = h->term,
                               .timestamp_us = h->timestamp_us,
                               .prev_chain = h->hash};
    if (part->kind == PART_TXN_PRODUCED) {
        own.flags |= BLOCK_TXN;
        own.session_seq = part->txn;
    }
    (void)block_seal(bytes.data, &own);
    buffer_free(&bytes);
    return oracle_block_of(&own, REPLOG_OP_PUT);
}

static void enter_log(struct oracle *o, struct oracle_log *log, const struct block_header *h,
                      const struct part *part, uint32_t append) {
    struct oracle_block b = oracle_stored_block(h, part);
    b.append = append;
    oracle_txn_batch(o, part, append);
    if (part->txn || log->first_txn_seq) {
        oracle_add_undecided(o, log, &b, part->txn);
        return;
    }
    const struct part plain = plain_part(o, *part);
    write_keys(o, log->keys, h, &plain, append);
    oracle_log_add(o, log, &b, &plain);
    oracle_jobs_enter(o, log->name, &b);
}

static void add_requested(struct oracle *o, const struct block_header *h, const struct part *part,
                          uint32_t append) {
    const struct sim_append *p = &o->appends[append].plan;
    struct oracle_log *log = oracle_log_of_part(o, part);
    if (p->log != (log ? log->name : 0))
        sim_fail(o->sim, "[log-name] append %" PRIu32 " to log '%s' is in another log, at %" PRIu64,
                 append, sim_log_name(p->log), part->first_seq);
    check_content(o, part, append);
    if (log && (log->no_kv || log->first_txn_seq) && oracle_has_ttl(o, append))
        sim_fail(o->sim, "[no-kv] append %" PRIu32 " has a TTL in a log without keys", append);
    if (!log)
        write_keys(o, o->keys, h, part, append);
    else if (p->delay_ms || p->at_ms)
        oracle_timer_set(o, log, append, part);
    else
        enter_log(o, log, h, part, append);
}

void oracle_add_records(struct oracle *o, const struct block_header *h, const uint8_t *bytes,
                        uint32_t append) {
    struct part part = {.n_records = h->n_records,
                        .records.data = bytes + BLOCK_HEADER_BYTES,
                        .first_seq = h->first_seq};
    uint32_t n = 0, n_parts = 1 + o->appends[append].plan.n_further;
    if (!(h->flags & BLOCK_LOG)) add_requested(o, h, &part, append + n++);
    for (struct part_walk at = {0}; parts_next(bytes, h, &at, &part); n++)
        if (n < n_parts) add_requested(o, h, &part, append + n);
    if (n != n_parts)
        sim_fail(o->sim,
                 "[whole-batch] append %" PRIu32 " has %" PRIu32 " parts, and its block %" PRIu32,
                 append, n_parts, n);
    sim_counters(o->sim)->with_parts += n > 1;
}

bool oracle_ends_timers(const struct block_header *h, const uint8_t *bytes) {
    struct part first;
    return parts_next(bytes, h, &(struct part_walk){0}, &first) && part_ends_timer(&first);
}

void oracle_end_timers(struct oracle *o, const struct block_header *h, const uint8_t *bytes) {
    struct part part;
    for (struct part_walk at = {0}; parts_next(bytes, h, &at, &part);) {
        struct oracle_log *log = oracle_log_of_part(o, &part);
        struct part_walk after = at;
        struct part next;
        bool is_early = part.kind == PART_CANCELLED && parts_next(bytes, h, &after, &next);
        uint32_t append = oracle_timer_end(o, log, &part, is_early);
        if (is_early) CHECK(parts_next(bytes, h, &at, &part) && part.kind == PART_PLAIN);
        if (append == ORACLE_NO_APPEND) continue;
        check_content(o, &part, append);
        enter_log(o, log, h, &part, append);
    }
}
