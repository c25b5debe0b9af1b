/* sim_oracle_logs_read.c: checks the answers about named logs against their models. Answers that
 * may depend on blocks which the oracle does not know yet are not checked. */
#include <inttypes.h>
#include <string.h>

#include "sim_oracle_impl.h"

const struct oracle_log *oracle_candidate(const struct oracle_log *log, unsigned name,
                                          uint64_t floor) {
    while (log && (log->name != name || log->deleted_seq <= floor)) log = log->earlier;
    return log;
}

/* Returns true if the oracle knows all that an answer with this seq can depend on. */
static bool is_known(const struct oracle *o, uint64_t seq) {
    sim_counters(o->sim)->client_checks++;
    return !sim_has_lost(o->sim) && !sim_excuse(o->sim, EXCUSE_UNSEEN, seq > o->end_seq);
}

size_t oracle_find_part(const struct oracle_log *log, uint64_t seq) {
    size_t low = 0, high = log->n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (log->parts[middle].block.last_seq < seq)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* ---- Offsets and extras */

const struct oracle_part *oracle_part_at(const struct oracle *o, uint64_t seq) {
    for (const struct oracle_log *log = o->logs; log; log = log->earlier) {
        size_t i = oracle_find_part(log, seq);
        if (i < log->n && log->parts[i].block.first_seq <= seq &&
            seq <= log->parts[i].block.data_seq)
            return &log->parts[i];
    }
    return NULL;
}

void oracle_check_details(struct oracle *o, uint64_t seq, const struct sim_details *got) {
    const struct oracle_part *p = oracle_part_at(o, seq);
    uint64_t offset = p ? p->records - 1 - (p->block.data_seq - seq) : 0;
    struct extras extras = {0};
    if (got->has_offset != (p != NULL) || got->offset != offset)
        sim_fail(o->sim, "[offset] seq %" PRIu64 " arrives with offset %" PRId64 ", not %" PRId64,
                 seq, got->has_offset ? (int64_t)got->offset : -1, p ? (int64_t)offset : -1);
    if (p)
        extras = sim_oracle_extras(o->sim, p->block.append, (uint32_t)(seq - p->block.first_seq));
    if (got->extras_hash != sim_extras_hash(extras))
        sim_fail(o->sim, "[extras] seq %" PRIu64 " arrives with other headers, times or nulls",
                 seq);
}

uint64_t oracle_offset_after(const struct oracle_log *log, size_t n) {
    return n ? log->parts[n - 1].records : log->first_offset;
}

uint64_t oracle_seq_of_offset(const struct oracle_log *log, uint64_t offset) {
    if (offset < log->first_offset || offset > log->records) return 0;
    for (size_t i = 0; i < log->n; i++)
        if (offset < log->parts[i].records)
            return log->parts[i].block.first_seq + (offset - oracle_offset_after(log, i));
    return (log->n ? log->parts[log->n - 1].block.last_seq : log->id) + 1;
}

void sim_oracle_log_created(struct sim *sim, uint64_t id, uint64_t first_offset) {
    for (const struct oracle_log *log = oracle_of(sim)->logs; log; log = log->earlier)
        if (log->id == id && log->first_offset != first_offset && !sim_has_lost(sim))
            sim_fail(sim, "[offset] log '%s' begins at offset %" PRIu64 " instead of %" PRIu64,
                     sim_log_name(log->name), log->first_offset, first_offset);
}

/* ---- Appends and errors */

void sim_oracle_append_declined(struct sim *sim, uint32_t append, uint32_t condition,
                                uint64_t actual_seq) {
    struct rejected_record *known = &oracle_of(sim)->appends[append].rejected;
    if (known->condition && (known->condition != condition || known->actual_seq != actual_seq) &&
        !sim_has_lost(sim))
        sim_fail(sim,
                 "[condition] append %" PRIu32 " is rejected with reason %" PRIu32 " and seq "
                 "%" PRIu64 ", and with reason %" PRIu32 " and seq %" PRIu64,
                 append, known->condition, known->actual_seq, condition, actual_seq);
    *known = (struct rejected_record){.condition = condition, .actual_seq = actual_seq};
}

static void check_absent(const struct oracle *o, unsigned name, uint64_t floor, const char *text) {
    const struct oracle_log *log = oracle_candidate(o->logs, name, floor);
    if (log && log->id <= floor && !log->may_be_deleted)
        sim_fail(o->sim,
                 "[no-log] log '%s' has existed since seq %" PRIu64 ", but a call after seq "
                 "%" PRIu64 " does not find it: %s",
                 sim_log_name(name), log->id, floor, text);
}

bool sim_oracle_log_error(struct sim *sim, unsigned name, uint64_t floor, replog_status status,
                          const char *text) {
    const struct oracle *o = oracle_of(sim);
    bool is_absent = status == REPLOG_NOT_FOUND && strstr(text, "there is no log") == text;
    bool lacks_kv = status == REPLOG_FAILED_PRECONDITION && strstr(text, "no_kv");
    if (!is_known(o, 0)) return is_absent || lacks_kv;
    if (is_absent) check_absent(o, name, floor, text);
    const struct oracle_log *log = oracle_candidate(o->logs, name, floor);
    while (log && !log->no_kv && !log->first_txn_seq && floor >= log->view_seq)
        log = oracle_candidate(log->earlier, name, floor);
    if (lacks_kv && !log && !sim_is_ahead(sim))
        sim_fail(sim, "[no-kv] log '%s' keeps keys, but a call fails: %s", sim_log_name(name),
                 text);
    return is_absent || lacks_kv;
}

/* ---- Descriptions */

/* Returns the seq of the record at the start offset; 0: no block has it. */
static uint64_t start_of(const struct oracle_log *log) {
    return log->start_offset > log->first_offset ? oracle_seq_of_offset(log, log->start_offset) : 0;
}

static bool has_figures(const struct oracle_log *log, uint64_t floor, const replog_log_info *info) {
    const struct oracle_part none = {.records = log->first_offset};
    size_t n = info->last_seq ? oracle_find_part(log, info->last_seq) + 1 : 0;
    size_t n_dropped = oracle_find_part(log, info->first_seq);
    if (n > log->n || n < oracle_find_part(log, floor + 1)) return false;
    if (n_dropped > n && info->first_seq > start_of(log)) return false;
    n_dropped = min_u64(n_dropped, n);
    const struct oracle_part *last = n ? &log->parts[n - 1] : &none;
    const struct oracle_part *gone = n_dropped ? &log->parts[n_dropped - 1] : &none;
    uint64_t offset = last->records - info->records; /* of the first record */
    bool is_whole = offset == gone->records && info->bytes == last->bytes - gone->bytes;
    bool hides = offset >= gone->records && offset <= log->start_offset &&
                 info->bytes >= last->bytes - gone->bytes;
    bool may_lack_view = log->no_kv || floor < log->view_seq;
    return (info->settings.no_kv ? may_lack_view : !log->no_kv) &&
           info->last_seq == last->block.data_seq && info->appended_records == last->records &&
           info->appended_bytes == last->bytes && (is_whole || hides);
}

void sim_oracle_log_described(struct sim *sim, unsigned name, uint64_t floor,
                              const replog_log_info *info) {
    const struct oracle *o = oracle_of(sim);
    if (!is_known(o, !info ? 0 : info->last_seq > info->id ? info->last_seq : info->id)) return;
    if (!info) {
        check_absent(o, name, floor, "it is not listed");
        return;
    }
    const struct oracle_log *log = oracle_candidate(o->logs, name, floor);
    while (log && log->id != info->id) log = oracle_candidate(log->earlier, name, floor);
    /* It has no figures if it was deleted before the reply. */
    if (!log || (info->first_seq ? !has_figures(log, floor, info) && !sim_is_ahead(sim)
                                 : !log->may_be_deleted))
        sim_fail(sim,
                 "[log-info] after seq %" PRIu64 ", log '%s' never had id %" PRIu64 " and %" PRIu64
                 " records from %" PRIu64 " to %" PRIu64,
                 floor, sim_log_name(name), info->id, info->records, info->first_seq,
                 info->last_seq);
}

/* ---- Keys */

/* Returns true if the write has this value. */
static bool has_value(struct oracle *o, const struct oracle_write *w, struct slice value) {
    struct oracle_record r;
    oracle_record(o, w->append, w->index, &r);
    return slice_compare(r.value, value) == 0;
}

/* Returns true if a value that a key has had since `floor` may have expired. */
static bool may_be_hidden(const struct oracle *o, const struct oracle_log *log,
                          const struct oracle_key *k, uint64_t floor) {
    for (size_t i = k->n; i-- > 0;) {
        if (oracle_may_have_expired(o, log, k->writes[i].seq, floor)) return true;
        if (k->writes[i].seq <= floor) break;
    }
    return false;
}

/* Returns true if a read may have this result for a key whose last write is `w`, or NULL. */
static bool shows(struct oracle *o, const struct oracle_log *log, const struct oracle_write *w,
                  uint64_t floor, struct get_reply got) {
    if (!got.seq) return !w || oracle_may_have_expired(o, log, w->seq, floor);
    if (!w || got.seq != w->seq || !has_value(o, w, got.value)) return false;
    oracle_check_valid(o, log, got.seq, floor, got.expires_us);
    return true;
}

/* Returns true if a call after `floor` may see the keys as of that seq. */
static bool has_view(const struct oracle_log *log, uint64_t floor, uint64_t seq) {
    return log && !log->no_kv && seq >= oracle_owed_seq(log, floor) &&
           (!log->settled_seq || seq <= log->settled_seq);
}

/* Returns true if a SETTLE up to that seq may be committed, although the oracle has not seen it. */
static bool may_lack_settle(struct sim *sim, const struct oracle_log *log, uint64_t seq) {
    return log && log->settled_seq && seq > log->settled_seq && sim_is_ahead(sim);
}

void sim_oracle_log_get(struct sim *sim, unsigned name, const struct sim_get *g) {
    struct oracle *o = oracle_of(sim);
    const char *why = "no log with keys had this name";
    if (!is_known(o, g->seq) || (!g->found && sim_is_ahead(sim))) return;
    for (const struct oracle_log *log = oracle_candidate(o->logs, name, g->floor); log;
         log = oracle_candidate(log->earlier, name, g->floor)) {
        const struct oracle_key *k = &log->keys[g->key];
        if (log->no_kv) continue;
        if (!g->found && may_be_hidden(o, log, k, g->floor)) return;
        uint64_t owed_seq = oracle_owed_seq(log, g->floor);
        if (may_lack_settle(sim, log, max_u64(owed_seq, g->seq))) return;
        why = has_view(log, g->floor, max_u64(owed_seq, g->seq))
                  ? oracle_impossible(k, g->found, g->seq, owed_seq)
                  : "it precedes its SETTLE";
        if (why) continue;
        if (!g->found || shows(o, log, oracle_value_at(k, g->seq), g->floor,
                               (struct get_reply){{0}, g->value, g->seq, g->expires_us}))
            return;
        why = "the value differs";
    }
    sim_fail(sim,
             "[get] key %u of log '%s' is %s, seq %" PRIu64 "; the call must see everything up to "
             "%" PRIu64 ": %s",
             g->key, sim_log_name(name), g->found ? "found" : "not found", g->seq, g->floor, why);
}

void sim_oracle_log_get_many(struct sim *sim, const struct sim_get_many *g) {
    struct oracle *o = oracle_of(sim);
    const struct oracle_log *log = oracle_candidate(o->logs, g->log, g->as_of_seq);
    if (!is_known(o, g->as_of_seq)) return;
    while (log && log->id > g->as_of_seq)
        log = oracle_candidate(log->earlier, g->log, g->as_of_seq);
    if (may_lack_settle(sim, log, g->as_of_seq)) return;
    bool is_right = has_view(log, g->floor, g->as_of_seq);
    for (unsigned i = 0; is_right && i < g->n; i++) {
        const struct oracle_write *w = oracle_value_at(&log->keys[g->keys[i]], g->as_of_seq);
        is_right = shows(o, log, w, g->floor,
                         (struct get_reply){{0}, g->values[i], g->seqs[i], g->expires_us[i]});
    }
    if (!is_right)
        sim_fail(sim,
                 "[get-many] a get in log '%s' after seq %" PRIu64 " returns values as of %" PRIu64
                 ", which are too old or wrong",
                 sim_log_name(g->log), g->floor, g->as_of_seq);
}

void sim_oracle_log_scan(struct sim *sim, unsigned name, uint64_t floor, uint64_t as_of_seq,
                         const struct get_reply *pairs, size_t n) {
    struct oracle *o = oracle_of(sim);
    const struct oracle_log *log = oracle_candidate(o->logs, name, as_of_seq);
    size_t at = 0;
    if (!is_known(o, as_of_seq)) return;
    while (log && log->id > as_of_seq) log = oracle_candidate(log->earlier, name, as_of_seq);
    if (may_lack_settle(sim, log, as_of_seq)) return;
    bool is_right = has_view(log, floor, as_of_seq);
    for (unsigned key = 0; is_right && key < o->n_keys; key++) {
        const struct oracle_write *w = oracle_value_at(&log->keys[key], as_of_seq);
        bool is_listed = at < n && oracle_key_number(o, pairs[at].key) == key;
        is_right = shows(o, log, w, floor, is_listed ? pairs[at++] : (struct get_reply){0});
    }
    if (!is_right || at < n)
        sim_fail(sim,
                 "[scan] a scan of log '%s' after seq %" PRIu64 " returns %zu keys as of %" PRIu64
                 ", which that log did not have",
                 sim_log_name(name), floor, n, as_of_seq);
}

/* ---- Reads */

/* Returns the first record from `seq` on that a read returns; UINT64_MAX: there is none. */
static uint64_t next_record(const struct oracle_log *log, uint64_t seq, bool markers) {
    for (size_t i = oracle_find_part(log, seq); i < log->n; i++) {
        const struct oracle_block *b = &log->parts[i].block;
        if (log->parts[i].is_aborted) continue;
        if (markers || seq <= b->data_seq) return seq > b->first_seq ? seq : b->first_seq;
    }
    return UINT64_MAX;
}

/* Returns true if the consumer was lost at `floor` or later. */
static bool was_lost(const struct oracle_log *log, const struct sim_log_read *read) {
    for (size_t i = log->n_moves; i-- > 0;) {
        const struct oracle_move *c = &log->moves[i];
        if (c->consumer != read->consumer) continue;
        if (c->next_seq && (c->is_given_up || c->next_seq <= log->lost_seq)) return true;
        if (c->next_seq && !c->holds && c->next_seq < start_of(log)) return true;
        if (c->seq <= read->floor) break;
    }
    return log->may_be_deleted; /* the position may be that of another log than the records */
}

/* Returns true if the read may end with OUT_OF_RANGE before its first reply. */
static bool may_refuse(const struct oracle_log *log, const struct sim_log_read *read) {
    if (read->from > read->floor + 1 || (!read->follow && read->to > read->floor)) return true;
    if (read->consumer) return was_lost(log, read);
    if (read->by_offset)
        return read->from_offset <
                   max_u64(oracle_offset_after(log, log->n_dropped), log->start_offset) ||
               read->from_offset > oracle_offset_after(log, oracle_find_part(log, read->floor + 1));
    if (!read->from) return read->kept_number && log->kept_offset && !read->omits_kept;
    if (read->from < start_of(log)) return true;
    return read->from == 1 ? log->n_dropped > 0 : read->from && read->from <= log->lost_seq;
}

/* Returns the seq at which the read had to begin; 0: it had to fail. */
static uint64_t begin_of(const struct oracle_log *log, const struct sim_log_read *read) {
    uint64_t seq = read->from == 1 ? log->id + 1 : read->from;
    uint64_t got_seq = read->n ? read->entries[0].seq : UINT64_MAX;
    if (read->by_offset) return oracle_seq_of_offset(log, read->from_offset);
    if (read->consumer) {
        struct oracle_move c = oracle_log_consumer(log, read->consumer, read->as_of_seq);
        seq = c.is_given_up || read->as_of_seq < read->floor ? 0 : c.next_seq;
    } else if (seq == 0) { /* each member has its own beginning */
        size_t i = oracle_find_part(log, got_seq);
        if (i > log->n_dropped) i = log->n_dropped;
        seq = (i ? log->parts[i - 1].block.last_seq : log->id) + 1;
        seq = max_u64(seq, min_u64(got_seq, start_of(log)));
    }
    /* A position at the COMMIT of a dropped block has missed nothing. */
    size_t i = oracle_find_part(log, seq);
    if (i < log->n_dropped && seq > log->parts[i].block.data_seq && got_seq != seq) seq++;
    return seq > log->id ? seq : 0;
}

/* Returns true if a read from the beginning would have had kept records at its floor. */
static bool has_kept(const struct oracle_log *log, uint64_t floor) {
    const struct oracle_part *p = log->n_dropped ? &log->parts[log->n_dropped - 1] : NULL;
    return p && p->is_compacted && p->dropped_at <= floor && p->records > log->start_offset;
}

/* Returns true if a read may continue among the kept records at the offset that it was given. */
static bool may_continue(const struct oracle_log *log, const struct sim_log_read *read) {
    uint64_t offset = read->kept_number - 1, seq = read->next_seq ? read->next_seq : read->from;
    if (!seq) return offset <= log->start_offset;
    return offset == 0 || oracle_seq_of_offset(log, offset - 1) < seq;
}

/* Returns NULL if the read was one of this log, otherwise why not. */
static const char *explain(struct oracle *o, const struct oracle_log *log,
                           const struct sim_log_read *read) {
    if (read->kept_number && !read->by_offset && !may_continue(log, read))
        return "it is referred to kept records after its position";
    if (!read->next_seq)
        return read->status != REPLOG_OUT_OF_RANGE || may_refuse(log, read) ? NULL
                                                                            : "it is in the range";
    uint64_t seq = begin_of(log, read);
    if (seq == 0) return "its position is not valid in this log";
    if (!(read->from || read->by_offset || read->consumer || read->omits_kept) &&
        has_kept(log, read->floor) && !sim_is_ahead(o->sim))
        return "it omits kept records unasked";
    for (size_t i = 0; i < read->n; i++) {
        const replog_entry *e = &read->entries[i];
        if (e->seq != next_record(log, seq, read->markers) || (read->to && e->seq > read->to))
            return "it skips a record, or returns a foreign one";
        const struct oracle_part *p = &log->parts[oracle_find_part(log, e->seq)];
        if (e->seq >= oracle_stable_seq(log)) return "it passes the stable place";
        if (p->dropped_at <= read->floor) return "it returns a record that was dropped before";
        if (log->start_seq <= read->floor && e->seq <= min_u64(log->hidden_seq, p->block.data_seq))
            return "it returns a record that was deleted before";
        if (!oracle_is_entry(o, &p->block, e)) return "a record has another content";
        oracle_check_details(o, e->seq, &read->details[i]);
        seq = e->seq + 1;
    }
    uint64_t due = next_record(log, seq, read->markers);
    if (read->to && due > read->to) due = UINT64_MAX;
    if (due < read->next_seq) return "its position has passed a record";
    if (read->status == REPLOG_OK &&
        due <= (read->to ? read->to : oracle_owed_seq(log, read->floor)))
        return "it ends before the last record";
    if (read->status == REPLOG_OUT_OF_RANGE && read->next_seq > log->lost_seq &&
        read->next_seq >= start_of(log))
        return "it is in the range";
    return NULL;
}

void sim_oracle_log_read(struct sim *sim, const struct sim_log_read *read) {
    struct oracle *o = oracle_of(sim);
    const char *why = "no log had this name";
    uint64_t stable_seq = oracle_stable_seq(oracle_find_log(o, read->log));
    if (read->next_seq > stable_seq && sim_is_ahead(sim)) return; /* its end may be unknown here */
    bool is_refused = read->status == REPLOG_OUT_OF_RANGE;
    sim_counters(sim)->reads += read->n;
    if ((!read->next_seq && !is_refused) || (is_refused && sim_is_ahead(sim)) ||
        !is_known(o, read->next_seq > read->as_of_seq ? read->next_seq - 1 : read->as_of_seq))
        return;
    for (const struct oracle_log *log = oracle_candidate(o->logs, read->log, read->floor);
         log && why; log = oracle_candidate(log->earlier, read->log, read->floor))
        why = explain(o, log, read);
    if (why)
        sim_fail(sim,
                 "[read] a read of log '%s' from %" PRIu64 " after seq %" PRIu64 " returns %zu "
                 "records, position %" PRIu64 " and %s, but %s",
                 sim_log_name(read->log), read->from, read->floor, read->n, read->next_seq,
                 replog_status_name(read->status), why);
}
