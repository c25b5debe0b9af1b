/* sim_oracle_read.c: checks Gets, reads of the log, and truncation. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "sim_oracle_archive.h"
#include "sim_oracle_impl.h"
#include "wal/wal.h"

/* ---- The store that results from the log */

/* Returns how many writes to the key have a seq of at most `seq`. */
static size_t writes_upto(const struct oracle_key *k, uint64_t seq) {
    size_t low = 0, high = k->n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (k->writes[middle].seq <= seq)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Returns the index of the next write, from `n` on, that deletes the key and is not replaced within
 * the same block. Returns k->n if there is none. */
static size_t next_delete(const struct oracle_key *k, size_t n) {
    for (; n < k->n; n++) {
        bool shown = n + 1 == k->n || k->writes[n + 1].seq > k->writes[n].block_last_seq;
        if (k->writes[n].deleted && shown) break;
    }
    return n;
}

/* Returns the lowest seq that a store without that key must have applied, given that it has applied
 * everything up to `floor`. */
static uint64_t absent_since(struct oracle *o, unsigned key, uint64_t floor) {
    const struct oracle_key *k = &o->keys[key];
    size_t n = writes_upto(k, floor);
    if (n == 0 || k->writes[n - 1].deleted) return floor;
    n = next_delete(k, n);
    return n < k->n ? k->writes[n].seq : floor;
}

const char *oracle_impossible(const struct oracle_key *k, bool found, uint64_t seq,
                              uint64_t floor) {
    size_t n = writes_upto(k, found ? seq : floor);
    if (!found) {
        if (n == 0 || k->writes[n - 1].deleted || next_delete(k, n) < k->n) return NULL;
        return "the key was never deleted";
    }
    if (n == 0 || k->writes[n - 1].seq != seq || k->writes[n - 1].deleted)
        return "the committed log has no such value";
    if (n == k->n) return NULL;
    const struct oracle_write *next = &k->writes[n];
    if (next->seq <= k->writes[n - 1].block_last_seq) return "it shows half of a batch";
    return next->seq <= floor ? "a newer value was acknowledged or read before" : NULL;
}

static bool same_value(struct oracle *o, unsigned key, uint64_t seq, struct slice value,
                       uint64_t hash) {
    const struct oracle_key *k = &o->keys[key];
    size_t n = writes_upto(k, seq);
    struct oracle_record r;
    if (n == 0) return false;
    oracle_record(o, k->writes[n - 1].append, k->writes[n - 1].index, &r);
    if (!value.data) return hash64(r.value.data, r.value.size_bytes) == hash;
    return r.value.size_bytes == value.size_bytes &&
           memcmp(r.value.data, value.data, value.size_bytes) == 0;
}

static void check_get(struct oracle *o, const struct sim_get *g, uint64_t hash) {
    const char *why =
        oracle_impossible(&o->keys[g->key], g->found, g->seq, g->stale ? 0 : g->floor);
    if (!why && g->found && !same_value(o, g->key, g->seq, g->value, hash))
        why = "the value differs";
    if (why)
        sim_fail(o->sim,
                 "[get] client %u got key %u%s: %s, seq %" PRIu64 "; it must see everything up "
                 "to %" PRIu64 ": %s",
                 g->who, g->key, g->stale ? " (stale)" : "", g->found ? "found" : "not found",
                 g->seq, g->stale ? 0 : g->floor, why);
}

/* ---- Answers that cannot be checked yet */

bool oracle_any_rot(const struct oracle *o) {
    for (uint64_t id = 1; id <= sim_n_nodes(o->sim); id++)
        if (sim_node_damage(o->sim, id) & SIM_DISK_DAMAGED) return true;
    return false;
}

/* Checks that a seq in an answer is committed. Members report commits to sim_watch first, except
 * for those with a damaged log, which it cannot read. */
static void check_committed(struct oracle *o, unsigned who, uint64_t seq) {
    if (seq <= o->end_seq || oracle_any_rot(o)) return;
    sim_fail(o->sim,
             "[uncommitted] client %u got seq %" PRIu64 ", but only %" PRIu64 " is committed", who,
             seq, o->end_seq);
}

/* Returns the highest seq that a running member knows to be committed. If logs are damaged, this
 * may be more than sim_watch has reported. */
static uint64_t max_commit(const struct oracle *o) {
    uint64_t most = 0;
    for (uint64_t id = 1; oracle_any_rot(o) && id <= sim_n_nodes(o->sim); id++) {
        uint64_t seq = sim_node_running(o->sim, id) ? sim_node_commit(o->sim, id) : 0;
        if (seq > most) most = seq;
    }
    return most;
}

/* Checks answers after a loss (sim_has_lost), when the log is not known. A value must still be one
 * that somebody has appended. */
static void check_genuine(struct oracle *o, unsigned who, uint64_t seq, unsigned key,
                          struct slice value) {
    struct oracle_record r;
    if (value.size_bytes < ORACLE_ID_BYTES) return;
    uint32_t append = oracle_append_number(o, value.data, value.size_bytes);
    uint32_t index = get_u32(value.data + 8);
    bool genuine = append == ORACLE_PROBE;
    if (append < o->n_appends && index < o->appends[append].plan.n_records) {
        oracle_record(o, append, index, &r);
        genuine = r.key_number == key && r.value.size_bytes == value.size_bytes &&
                  memcmp(r.value.data, value.data, value.size_bytes) == 0;
    }
    if (!genuine)
        sim_fail(o->sim,
                 "[exactly-once] client %u got a value at seq %" PRIu64 " that nobody has "
                 "appended",
                 who, seq);
}

/* Makes later reads see everything up to `seq`. */
static void raise_floor(struct oracle *o, uint64_t seq) {
    if (seq > o->floor) o->floor = seq;
}

static struct oracle_pending *add_pending(struct oracle *o, uint64_t needs_seq) {
    o->pending = oracle_grow(o->pending, o->n_pending, &o->pending_capacity, sizeof *o->pending);
    struct oracle_pending *d = &o->pending[o->n_pending++];
    *d = (struct oracle_pending){.needs_seq = needs_seq};
    return d;
}

void sim_oracle_get_answered(struct sim *sim, const struct sim_get *get) {
    struct oracle *o = oracle_of(sim);
    uint64_t needs = get->stale ? 0 : get->floor;
    sim_counters(sim)->gets++;
    sim_counters(sim)->client_checks++;
    if (sim_has_lost(sim)) {
        if (get->found) check_genuine(o, get->who, get->seq, get->key, get->value);
        return;
    }
    if (get->found && get->seq > needs) needs = get->seq;
    check_committed(o, get->who, needs);
    /* the key may be deleted there */
    if (!get->found && max_commit(o) > needs) needs = max_commit(o);
    if (needs <= o->end_seq) {
        check_get(o, get, 0);
        if (!get->found && !get->stale) raise_floor(o, absent_since(o, get->key, get->floor));
    } else {
        struct oracle_pending *d = add_pending(o, needs);
        d->is_get = true;
        d->get = *get;
        d->hash = hash64(get->value.data, get->value.size_bytes);
        d->get.value = (struct slice){0};
    }
    /* later reads must not go back */
    if (!get->stale && get->found) raise_floor(o, get->seq);
}

void sim_oracle_get_served(struct sim *sim, const struct sim_get_served *g) {
    struct oracle *o = oracle_of(sim);
    struct oracle_node *n = &o->nodes[g->node];
    unsigned key = oracle_key_number(o, g->key);
    CHECK(key < ORACLE_MAX_KEYS);
    if (n->life != g->life) n->served_seq = 0;
    n->life = g->life;
    if (g->found && g->seq > g->commit_seq)
        sim_fail(sim,
                 "[get] member %" PRIu64 " returns seq %" PRIu64 " of key %u, but only %" PRIu64
                 " is committed",
                 g->node, g->seq, key, g->commit_seq);
    if (sim_has_lost(sim)) return;
    if (g->found && g->seq > o->end_seq && !oracle_any_rot(o))
        sim_fail(sim,
                 "[get] member %" PRIu64 " returns seq %" PRIu64 " of key %u, which nobody has "
                 "committed",
                 g->node, g->seq, key);
    if ((g->found && g->seq > o->end_seq) || n->served_seq > o->end_seq) return;
    /* the key may be deleted in blocks that sim_watch could not read */
    if (!g->found && g->commit_seq > o->end_seq && oracle_any_rot(o)) return;
    const char *why = oracle_impossible(&o->keys[key], g->found, g->seq, n->served_seq);
    if (why)
        sim_fail(sim,
                 "[get] member %" PRIu64 " returns key %u: %s, seq %" PRIu64 ", after it had "
                 "shown seq %" PRIu64 ": %s",
                 g->node, key, g->found ? "found" : "not found", g->seq, n->served_seq, why);
    uint64_t shows = g->found ? g->seq : absent_since(o, key, n->served_seq);
    if (shows > n->served_seq) n->served_seq = shows;
}

/* ---- Scans of the store */

/* Returns the number of the next key that the scan must return, or scan->to. */
static unsigned next_key(const struct oracle *o, const struct sim_scan *scan, uint64_t as_of_seq) {
    unsigned number = scan->n_seen > scan->from ? scan->n_seen : scan->from;
    for (; number < scan->to; number++) {
        const struct oracle_key *k = &o->keys[number];
        size_t n = writes_upto(k, as_of_seq);
        if (n > 0 && !k->writes[n - 1].deleted) break;
    }
    return number;
}

void sim_oracle_scan_pair(struct sim *sim, struct sim_scan *scan, uint64_t as_of_seq,
                          const replog_pair *pair) {
    struct oracle *o = oracle_of(sim);
    unsigned key = oracle_key_number(o, (struct slice){pair->key, pair->key_bytes});
    struct slice value = {pair->value, pair->value_bytes};
    if (sim_has_lost(sim)) {
        check_genuine(o, scan->who, pair->seq, key, value);
        return;
    }
    check_committed(o, scan->who, as_of_seq);
    if (scan->n_seen > 0 && as_of_seq != scan->as_of_seq)
        sim_fail(sim, "[scan] the scan of client %u is as of %" PRIu64 ", and then as of %" PRIu64,
                 scan->who, scan->as_of_seq, as_of_seq);
    scan->as_of_seq = as_of_seq;
    if (as_of_seq > o->end_seq) return; /* a damaged log: sim_watch could not read it */
    unsigned due = next_key(o, scan, as_of_seq);
    if (key != due)
        sim_fail(sim, "[scan] client %u gets key %u, but as of %" PRIu64 " key %u is next",
                 scan->who, key, as_of_seq, due);
    const struct oracle_key *k = &o->keys[key];
    uint64_t seq = k->writes[writes_upto(k, as_of_seq) - 1].seq;
    if (pair->seq != seq || !same_value(o, key, seq, value, 0))
        sim_fail(sim,
                 "[scan] client %u gets key %u of seq %" PRIu64 ", but as of %" PRIu64
                 " it has the value of seq %" PRIu64,
                 scan->who, key, pair->seq, as_of_seq, seq);
    scan->n_seen = key + 1;
}

void sim_oracle_scan_ended(struct sim *sim, const struct sim_scan *scan, uint64_t as_of_seq) {
    struct oracle *o = oracle_of(sim);
    sim_counters(sim)->client_checks++;
    if (sim_has_lost(sim)) return;
    check_committed(o, scan->who, as_of_seq);
    if (!scan->stale && as_of_seq < scan->floor)
        sim_fail(sim,
                 "[scan] client %u scans the store as of %" PRIu64 ", but it must see everything "
                 "up to %" PRIu64,
                 scan->who, as_of_seq, scan->floor);
    if (as_of_seq == 0 || as_of_seq > o->end_seq) return;
    const struct oracle_block *b = oracle_block_at(o, as_of_seq, NULL);
    if (b->last_seq != as_of_seq)
        sim_fail(sim, "[scan] client %u scans the store as of %" PRIu64 ", within a batch",
                 scan->who, as_of_seq);
    unsigned due = next_key(o, scan, as_of_seq);
    if (due < scan->to)
        sim_fail(sim, "[scan] a scan as of %" PRIu64 " ended, but client %u did not get key %u",
                 as_of_seq, scan->who, due);
    raise_floor(o, as_of_seq);
}

/* ---- Reads of the log */

/* Returns true if a read returns that record: those of users with its prefix, and with markers all
 * others. */
static bool shown(struct oracle *o, const struct oracle_block *b, uint64_t seq,
                  const struct sim_read *read) {
    size_t prefix_bytes = strlen(read->prefix);
    struct oracle_record r;
    if (b->is_foreign) return false;
    if (b->append == ORACLE_PROBE) return prefix_bytes == 0;
    if (b->append == ORACLE_NO_APPEND || seq >= b->first_seq + o->appends[b->append].plan.n_records)
        return read->markers;
    if (prefix_bytes == 0) return true;
    oracle_record(o, b->append, (uint32_t)(seq - b->first_seq), &r);
    return r.key.size_bytes >= prefix_bytes && memcmp(r.key.data, read->prefix, prefix_bytes) == 0;
}

/* Returns the next seq after `seq` that a read returns, or 0 if there is none. */
static uint64_t next_shown(struct oracle *o, uint64_t seq, const struct sim_read *read,
                           size_t *hint) {
    for (uint64_t at = seq + 1; at <= o->end_seq; at++) {
        const struct oracle_block *b = oracle_block_at(o, at, hint);
        if (shown(o, b, at, read)) return at;
        /* the rest of the block is not shown either */
        if (b->append == ORACLE_NO_APPEND || b->is_foreign) at = b->last_seq;
    }
    return 0;
}

uint64_t oracle_next_data(struct oracle *o, uint64_t seq) {
    size_t hint = 0;
    return next_shown(o, seq, &(struct sim_read){0}, &hint);
}

void sim_oracle_append_rejected(struct sim *sim, uint32_t append, uint64_t actual_seq) {
    struct oracle *o = oracle_of(sim);
    const struct oracle_append *a = &o->appends[append];
    const struct sim_append *p = &a->plan;
    if (!p->has_condition || actual_seq == p->condition_seq)
        sim_fail(sim, "[condition] append %" PRIu32 " was rejected, but its condition holds",
                 append);
    if (sim_has_lost(sim) || p->condition_key == SIM_ANY_KEY || p->log) return;
    if (sim_excuse(sim, EXCUSE_UNSEEN, actual_seq > o->end_seq) ||
        (actual_seq == 0 && oracle_any_rot(o)))
        return;
    const char *why =
        oracle_impossible(&o->keys[p->condition_key], actual_seq != 0, actual_seq, a->after_seq);
    if (why && !sim_is_ahead(sim))
        sim_fail(sim,
                 "[condition] append %" PRIu32 " was rejected because key %u was last written at "
                 "%" PRIu64 ": %s",
                 append, p->condition_key, actual_seq, why);
}

static uint64_t entry_hash(const replog_entry *e) {
    uint64_t parts[3] = {(uint64_t)e->op, hash64(e->key, e->key_bytes),
                         hash64(e->value ? e->value : "", e->value_bytes)};
    return hash64(parts, sizeof parts);
}

/* Returns true for a read from the beginning that has returned nothing. Each member has its own
 * beginning. */
static bool starts_at_head(const struct sim_read *read) {
    return read->last == 0 && read->from == 0;
}

/* Returns the seq after which the read continues. At the beginning of the log, returns what some
 * member has truncated. */
static uint64_t position_of(struct oracle *o, const struct sim_read *read) {
    if (!starts_at_head(read)) return read->last ? read->last : read->from - 1;
    oracle_note_first_seqs(o);
    return o->highest_first_seq ? o->highest_first_seq - 1 : 0;
}

/* Returns the committed record, which is valid until the next call. */
static replog_entry entry_at(struct oracle *o, const struct oracle_block *b, uint64_t seq) {
    replog_entry e = {.op = b->marker, .key = "", .value = ""};
    uint64_t index = seq - b->first_seq;
    struct oracle_record r;
    bool of_user = b->append < o->n_appends;
    if (b->append == ORACLE_PROBE) {
        e.value = ORACLE_PROBE_TEXT;
        e.value_bytes = sizeof ORACLE_PROBE_TEXT;
    } else if (of_user && index < o->appends[b->append].plan.n_records) {
        oracle_record(o, b->append, (uint32_t)index, &r);
        e.op = r.op;
        e.key = r.key.data;
        e.key_bytes = r.key.size_bytes;
        e.value = r.value.data;
        e.value_bytes = r.value.size_bytes;
    } else if (of_user) {
        e.op = REPLOG_OP_COMMIT;
    }
    return e;
}

bool oracle_is_entry(struct oracle *o, const struct oracle_block *b, const replog_entry *entry) {
    replog_entry e = entry_at(o, b, entry->seq);
    return entry_hash(&e) == entry_hash(entry) && entry->term == b->term;
}

static void check_record(struct oracle *o, struct sim_read *read, uint64_t seq, uint64_t term,
                         uint64_t hash) {
    uint64_t after = position_of(o, read), due = next_shown(o, after, read, &read->hint);
    const struct oracle_block *b = oracle_block_at(o, seq, &read->hint);
    if (b->is_foreign || (starts_at_head(read) ? due && seq > due : due != seq))
        sim_fail(o->sim,
                 "[read] client %u reads after %" PRIu64 " and gets %" PRIu64 ", but %" PRIu64 " "
                 "is next",
                 read->who, after, seq, due);
    replog_entry e = entry_at(o, b, seq);
    if (entry_hash(&e) != hash || term != b->term)
        sim_fail(o->sim,
                 "[read] client %u reads %" PRIu64 " as %s of term %" PRIu64 " or with another "
                 "content than the committed one (%s of term %" PRIu64 ")",
                 read->who, seq, "a record", term, replog_op_name(e.op), b->term);
}

void sim_oracle_read_record(struct sim *sim, struct sim_read *read, const replog_entry *entry) {
    struct oracle *o = oracle_of(sim);
    sim_counters(sim)->reads++;
    if (entry->seq <= read->last || entry->seq < read->from)
        sim_fail(sim,
                 "[read] client %u has read up to %" PRIu64 " from %" PRIu64 " and gets %" PRIu64,
                 read->who, read->last, read->from, entry->seq);
    if (read->to && entry->seq > read->to)
        sim_fail(sim, "[read] client %u reads up to %" PRIu64 " and gets %" PRIu64, read->who,
                 read->to, entry->seq);
    if (sim_has_lost(sim)) {
        unsigned key = oracle_key_number(o, (struct slice){entry->key, entry->key_bytes});
        struct slice value = {entry->value, entry->value_bytes};
        if (entry->op == REPLOG_OP_PUT) check_genuine(o, read->who, entry->seq, key, value);
        read->last = entry->seq;
        return;
    }
    uint64_t hash = entry_hash(entry);
    check_committed(o, read->who, entry->seq);
    if (entry->seq <= o->end_seq) {
        check_record(o, read, entry->seq, entry->term, hash);
    } else {
        struct oracle_pending *d = add_pending(o, entry->seq);
        d->read = *read;
        d->seq = entry->seq;
        d->hash = hash;
        d->get.floor = entry->term;
    }
    read->last = entry->seq;
    raise_floor(o, entry->seq);
}

void oracle_check_pending(struct oracle *o) {
    for (size_t i = 0; i < o->n_pending;) {
        struct oracle_pending *d = &o->pending[i];
        if (d->needs_seq > o->end_seq) {
            i++;
            continue;
        }
        if (d->is_get) {
            check_get(o, &d->get, d->hash);
        } else {
            check_record(o, &d->read, d->seq, d->get.floor, d->hash);
        }
        *d = o->pending[--o->n_pending];
    }
}

/* The default log begins where a WAL does, unless the stores have the records before that. */
void oracle_note_first_seqs(struct oracle *o) {
    for (uint64_t id = 1; id <= sim_n_nodes(o->sim); id++) {
        struct wal *wal = sim_node_running(o->sim, id) ? sim_node_wal(o->sim, id) : NULL;
        uint64_t first = wal ? wal_first_seq(wal) : 0;
        if (first <= o->highest_base_seq) continue;
        o->highest_base_seq = first - 1;
        /* After a loss, the oracle sees no CARRY. An erasure carries without named logs, too. */
        bool may_be_carried = first - 1 <= o->carried_seq ||
                              (sim_has_lost(o->sim) &&
                               (o->may_have_logs || first - 1 <= sim_node_carried(o->sim, id)));
        if (first - 1 > o->most_truncated && !may_be_carried)
            sim_fail(o->sim,
                     "[truncation] the log of member %" PRIu64 " begins at %" PRIu64 ", but "
                     "truncation was requested only up to %" PRIu64,
                     id, first, o->most_truncated);
    }
    uint64_t gone_seq = o->highest_base_seq;
    if (gone_seq <= o->carried_seq && gone_seq > o->dropped_seq) gone_seq = o->dropped_seq;
    if (gone_seq >= o->highest_first_seq) o->highest_first_seq = gone_seq + 1;
}

static void end_of_read(struct oracle *o, const struct sim_read *read) {
    uint64_t upto = read->to ? read->to : read->local ? 0 : read->floor;
    uint64_t after = position_of(o, read);
    size_t hint = 0;
    if (read->follow && !read->to)
        sim_fail(o->sim, "[read] client %u follows the log, but its read ended", read->who);
    if (upto > o->end_seq) return;
    uint64_t due = next_shown(o, after, read, &hint);
    if (due && due <= upto)
        sim_fail(o->sim,
                 "[read] the read of client %u ended after %" PRIu64 "; %" PRIu64 " was missing, "
                 "up to %" PRIu64,
                 read->who, after, due, upto);
}

void sim_oracle_read_ended(struct sim *sim, const struct sim_read *read, replog_status status,
                           const char *text) {
    struct oracle *o = oracle_of(sim);
    uint64_t next = read->last ? read->last + 1 : read->from;
    sim_counters(sim)->client_checks++;
    oracle_note_first_seqs(o);
    if (status == REPLOG_NOT_FOUND && !sim_has_lost(sim)) {
        end_of_read(o, read);
    } else if (status == REPLOG_OUT_OF_RANGE && !sim_has_lost(sim)) {
        bool truncated = next < o->highest_first_seq;
        bool above = !read->follow && !truncated &&
                     (read->local || next > read->floor + 1 || read->to > read->floor);
        if (!truncated && !above)
            sim_fail(sim,
                     "[read] client %u, who reads from %" PRIu64 " to %" PRIu64 ", now at %" PRIu64
                     ", got an error: out of range: %s; no log begins after %" PRIu64 ", "
                     "and %" PRIu64 " was committed before",
                     read->who, read->from, read->to, next, text, o->highest_first_seq,
                     read->floor);
    } else if (status == REPLOG_DATA_LOSS) {
        if (!oracle_any_rot(o) && !sim_had_read_errors(sim) &&
            !sim_excuse(sim, EXCUSE_ARCHIVE_FAULT, sim_oracle_blames_archive(sim, text)))
            sim_fail(sim,
                     "[read] client %u got an error about damage, but no disk "
                     "is damaged: %s",
                     read->who, text);
    }
}

/* ---- Truncation */

void sim_oracle_truncate_asked(struct sim *sim, uint64_t upto) {
    struct oracle *o = oracle_of(sim);
    if (upto > o->most_truncated) o->most_truncated = upto;
    if (upto > o->most_requested) o->most_requested = upto;
}

bool sim_oracle_is_truncated(struct sim *sim, uint64_t upto) {
    const struct oracle_block *b = oracle_block_at(oracle_of(sim), upto, NULL);
    if (!b || oracle_has_carried(oracle_of(sim), upto)) return false;
    uint64_t first_seq = b->last_seq == upto ? upto + 1 : b->first_seq;
    for (uint64_t id = 1; id <= sim_n_nodes(sim); id++) {
        struct wal *wal = sim_node_running(sim, id) ? sim_node_wal(sim, id) : NULL;
        if (!wal || wal_first_seq(wal) < first_seq) return false;
    }
    return true;
}

void sim_oracle_truncate_answered(struct sim *sim, const replog_truncate_result *result) {
    struct oracle *o = oracle_of(sim);
    sim_counters(sim)->truncations++;
    if (result->requested > o->most_truncated)
        sim_fail(sim,
                 "[truncation] a truncation up to %" PRIu64 " is reported, but only %" PRIu64 " "
                 "was requested",
                 result->requested, o->most_truncated);
    if (result->first_seq > o->most_truncated + 1)
        sim_fail(sim,
                 "[truncation] the log begins at %" PRIu64 ", but truncation was requested only "
                 "up to %" PRIu64,
                 result->first_seq, o->most_truncated);
    if (result->first_seq > o->highest_first_seq) o->highest_first_seq = result->first_seq;
}
