/* sim_oracle_txns_logs.c: the model of a log with transactions. A block that is not aborted becomes
 * jobs and writes when the stable place passes it. A SETTLE then brings it into the view. */
#include "sim_oracle_impl.h"
#include "sim_oracle_txns.h"

/* ---- Questions */

uint64_t oracle_stable_seq(const struct oracle_log *log) {
    bool is_held = log && log->first_txn_seq && log->n_stable < log->n;
    return is_held ? log->parts[log->n_stable].block.first_seq : UINT64_MAX;
}

uint64_t sim_oracle_stable_seq(struct sim *sim, unsigned log) {
    return oracle_stable_seq(oracle_find_log(oracle_of(sim), log));
}

uint64_t oracle_stable_offset(const struct oracle_log *log, uint64_t seq) {
    size_t n = 0;
    while (n < log->n && max_u64(log->parts[n].block.last_seq, log->parts[n].decided_at) <= seq)
        n++;
    return oracle_offset_after(log, n);
}

uint64_t oracle_owed_seq(const struct oracle_log *log, uint64_t seq) {
    if (!log->view_seq && (!log->first_txn_seq || seq < log->first_txn_seq)) return seq;
    for (size_t i = oracle_find_part(log, seq + 1); i-- > 0;)
        if (log->parts[i].decided_at <= seq && !log->parts[i].is_aborted)
            return log->parts[i].block.last_seq;
    return log->id;
}

bool oracle_is_aborted(const struct oracle_log *log, uint64_t offset) {
    return log->first_txn_seq && offset < log->records &&
           log->parts[oracle_find_part(log, oracle_seq_of_offset(log, offset))].is_aborted;
}

struct block_header sim_oracle_aborted_block(struct sim *sim, unsigned name, uint64_t seq) {
    const struct oracle_log *log = oracle_find_log(oracle_of(sim), name);
    for (size_t i = log ? oracle_find_part(log, seq) : 0; log && i < log->n; i++)
        if (log->parts[i].is_aborted)
            return (struct block_header){.flags = BLOCK_TXN,
                                         .first_seq = log->parts[i].block.first_seq,
                                         .session_seq = log->parts[i].txn};
    return (struct block_header){0};
}

/* ---- The content of the stores */

uint64_t oracle_txn_entry(char kind, uint64_t id, uint64_t txn, uint64_t seq, struct slice value) {
    uint8_t rest[8];
    put_u64(rest, __builtin_bswap64(txn));
    return oracle_entry_hash(kind, id, (struct slice){rest, sizeof rest}, seq, value);
}

static uint64_t aborted_entry(const struct oracle_log *log, const struct oracle_part *last) {
    return oracle_txn_entry('q', log->id, last->txn, last->block.last_seq, slice_of_text(""));
}

/* Returns the last of the first n blocks that belongs to an open transaction, or NULL. */
static struct oracle_part *last_of(const struct oracle_log *log, uint64_t txn, size_t n) {
    while (n-- > log->n_stable)
        if (log->parts[n].txn == txn) return &log->parts[n];
    return NULL;
}

uint64_t oracle_log_txns_content(const struct oracle *o, const struct oracle_log *log) {
    uint64_t sum = 0;
    if (!log->first_txn_seq) return 0;
    struct log_txns state = {.owed_seq = oracle_owed_seq(log, o->end_seq),
                             .settled_seq = log->settled_seq,
                             .n_aborted = log->n_aborted,
                             .is_building = log->is_building};
    for (size_t i = log->n; i-- > log->n_stable;) {
        const struct oracle_part *p = &log->parts[i];
        uint8_t value[16];
        if (p->decided_at != UINT64_MAX || last_of(log, p->txn, i)) continue;
        put_u64(value, state.stable_seq = p->block.first_seq);
        put_u64(value + 8, state.stable_offset = oracle_offset_after(log, i));
        state.n_open++;
        sum += oracle_txn_entry('w', log->id, p->txn, last_of(log, p->txn, log->n)->block.last_seq,
                                (struct slice){value, sizeof value});
    }
    return sum + sim_txns_hash(log->id, &state);
}

/* ---- Changes */

static void add_writes(struct oracle *o, struct oracle_log *log, const struct oracle_block *b) {
    for (uint32_t i = 0; b->first_seq + i <= b->data_seq; i++) {
        struct oracle_record r;
        oracle_record(o, b->append, i, &r);
        if (r.key.size_bytes == 0) continue;
        struct oracle_key *k = &log->keys[r.key_number];
        k->writes = oracle_grow(k->writes, k->n, &k->capacity, sizeof *k->writes);
        k->writes[k->n++] = (struct oracle_write){b->first_seq + i, b->last_seq, b->append, i,
                                                  r.op == REPLOG_OP_DELETE};
    }
}

static void move_stable_place(struct oracle *o, struct oracle_log *log) {
    while (log->n_stable < log->n && log->parts[log->n_stable].decided_at != UINT64_MAX) {
        const struct oracle_part *p = &log->parts[log->n_stable++];
        if (p->is_aborted) continue;
        add_writes(o, log, &p->block);
        oracle_jobs_enter(o, log->name, &p->block);
    }
}

void oracle_add_undecided(struct oracle *o, struct oracle_log *log, const struct oracle_block *b,
                          uint64_t txn) {
    if (!log->first_txn_seq) {
        log->first_txn_seq = b->first_seq;
        log->n_stable = log->n_settled = log->n;
    }
    if (txn && !log->no_kv && log->n_settled == log->n) log->settled_seq = b->first_seq - 1;
    log->is_building &= !txn;
    oracle_add_part(log, b);
    log->parts[log->n - 1].txn = txn;
    log->parts[log->n - 1].decided_at = txn ? UINT64_MAX : 0;
    sim_counters(o->sim)->named_appends++;
    move_stable_place(o, log);
}

void oracle_begin_view(struct oracle_log *log, uint64_t seq, bool ends_lag) {
    log->no_kv = false;
    log->view_seq = seq;
    if (!log->first_txn_seq) {
        if (ends_lag && log->n_dropped == log->n) return;
        log->first_txn_seq = seq;
        log->n_stable = log->n;
        log->is_building = ends_lag;
    }
    log->n_settled = log->n_dropped;
    log->settled_seq = max_u64(log->trimmed_seq, log->id);
}

void oracle_decide(struct oracle *o, struct oracle_log *log, const struct part *end) {
    struct oracle_part *last = last_of(log, end->txn, log->n);
    if (!last) return;
    for (struct oracle_part *p = log->parts + log->n_stable; p <= last; p++) {
        if (p->txn != end->txn) continue;
        p->decided_at = end->first_seq;
        p->is_aborted = end->kind == PART_ABORT;
    }
    last->has_entry = last->is_aborted;
    log->n_aborted += last->has_entry;
    if (last->has_entry) log->content += aborted_entry(log, last);
    move_stable_place(o, log);
}

static void update_view(struct oracle *o, struct oracle_log *log, const struct oracle_block *b,
                        uint64_t start_seq) {
    for (uint32_t i = 0; b->first_seq + i <= b->data_seq; i++) {
        struct oracle_record r;
        oracle_record(o, b->append, i, &r);
        if (r.key.size_bytes == 0) continue;
        uint64_t hash = r.op == REPLOG_OP_PUT && b->first_seq + i >= start_seq
                            ? oracle_entry_hash('k', log->id, r.key, b->first_seq + i, r.value)
                            : 0;
        log->content += hash - log->key_content[r.key_number];
        log->key_content[r.key_number] = hash;
    }
}

void oracle_settle(struct oracle *o, struct oracle_log *log, const struct log_record *r) {
    struct slice rest = r->kept;
    struct block_header h = {0};
    if (r->mark.data_seq != log->settled_seq) return;
    oracle_txn_require(o, log->settled_seq && r->seq < oracle_stable_seq(log), "txn-settle",
                       "settles undecided records");
    oracle_txn_require(o,
                       !r->mark.records || log->start_offset >= log->records ||
                           r->mark.records <= oracle_seq_of_offset(log, log->start_offset),
                       "txn-settle", "leaves out records after the start offset");
    log->keyless_seq = max_u64(log->keyless_seq, r->mark.records);
    while (log->n_settled < log->n && log->parts[log->n_settled].block.last_seq <= r->seq) {
        const struct oracle_part *p = &log->parts[log->n_settled++];
        if (p->is_aborted) continue;
        oracle_txn_require(
            o, !block_peek(rest.data, rest.size_bytes, &h, NULL) && h.hash == p->block.chain,
            "txn-settle", "settles other blocks than the plain and committed ones");
        rest = (struct slice){rest.data + h.length, rest.size_bytes - h.length};
        update_view(o, log, &p->block, r->mark.records);
    }
    oracle_txn_require(o, rest.size_bytes == 0, "txn-settle", "settles an aborted block");
    log->settled_seq = r->seq;
    if (log->is_building && log->n_settled == log->n) {
        log->first_txn_seq = log->settled_seq = 0;
        log->is_building = false;
    }
    sim_counters(o->sim)->settles++;
}

void oracle_trim_txns(struct oracle *o, struct oracle_log *log, size_t n,
                      const struct log_record *r) {
    uint64_t n_before = log->n_aborted;
    oracle_txn_require(o, n <= (log->no_kv ? log->n_stable : log->n_settled), "txn-trim",
                       "trims records that are not decided, or not settled");
    if (!r->n_forgotten || r->from_offset != oracle_offset_after(log, log->n_dropped)) return;
    for (struct oracle_part *p = log->parts; p < log->parts + n; p++) {
        if (!p->has_entry) continue;
        p->has_entry = false;
        log->n_aborted--;
        log->content -= aborted_entry(log, p);
    }
    oracle_txn_require(o, r->n_forgotten == n_before - log->n_aborted, "txn-trim",
                       "forgets other transactions than those that lose their last blocks");
    sim_counters(o->sim)->txn_trims++;
}
