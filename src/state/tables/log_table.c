/* Applies LOG, CARRY and ARCHIVE records to the table of logs, without any I/O. The core and the
 * applier both call these functions, so they reach the same verdicts.
 *
 * Two sorted arrays point to the logs: one by name, and one by the hash of the name. */
#include "state/tables/log_table.h"

#include <stddef.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "record/bookmark.h"
#include "base/hash.h"
#include "record/given.h"
#include "record/levels.h"

struct log_slot {
    uint64_t hash;
    struct named_log *log;
};

struct log_table {
    struct named_log default_log;
    struct log_slot *by_name, *by_hash;
    size_t n, names_capacity, hashes_capacity;
    size_t n_consumers; /* of all named logs */
    struct archive_state archive;
    struct open_txns txns;
    struct rights *rights;
};

_Static_assert(offsetof(struct log_table, default_log) == 0, "for log_table_default");

/* Takes over the consumers of the default log, which are NULL if out of memory. */
static struct log_table *new_table(struct consumer_table *consumers) {
    struct log_table *t = consumers ? calloc(1, sizeof *t) : NULL;
    if (t)
        t->default_log = (struct named_log){.state.first_seq = 1, .consumers = consumers};
    else
        consumer_table_free(consumers);
    return t;
}

struct log_table *log_table_new(void) {
    return new_table(consumer_table_new());
}

static void free_log(struct named_log *log) {
    consumer_table_free(log->consumers);
    blob_unref(log->given);
    free(log->shares.items);
    free(log);
}

void log_table_free(struct log_table *t) {
    if (!t) return;
    for (size_t i = 0; i < t->n; i++) free_log(t->by_name[i].log);
    consumer_table_free(t->default_log.consumers);
    open_txns_free(&t->txns);
    rights_unref(t->rights);
    free(t->by_name);
    free(t->by_hash);
    free(t);
}

/* ---- Figures */

struct log_rates log_rates_of(const struct named_log *log, uint64_t now_ms) {
    const struct log_sample *then = &log->observed.samples[0];
    if (then->ms == 0) return (struct log_rates){0};
    const uint64_t ms = now_ms > then->ms + 1000 ? now_ms - then->ms : 1000;
    return (struct log_rates){((log->state.end.records - then->records) * 1000000 + ms - 1) / ms,
                              ((log->state.end.bytes - then->bytes) * 1000000 + ms - 1) / ms};
}

void log_describe(const struct named_log *log, uint64_t now_ms, replog_log_info *info) {
    const struct log_state *s = &log->state;
    *info = (replog_log_info){
        .id = s->id,
        .settings = {.retain_ms = s->retain_ms, .retain_bytes = s->retain_bytes, .no_kv = s->no_kv},
        .first_seq = s->first_seq,
        .last_seq = s->end.data_seq,
        .records = s->end.records - log_state_first_offset(s),
        .bytes = s->end.bytes - s->dropped.bytes,
        .appended_records = s->end.records,
        .appended_bytes = s->end.bytes,
        .consumers = (uint32_t)consumer_table_count(log->consumers)};
    memcpy(info->name, s->name, sizeof info->name);
    for (size_t i = 0; i < info->consumers; i++) {
        const struct consumer *c = consumer_table_at(log->consumers, i);
        info->lost_consumers += log_has_lost(s, c) && !bookmark_has_name(c->name);
    }
    const struct log_rates rates = log_rates_of(log, now_ms);
    info->records_per_s = (rates.records + 999) / 1000;
    info->bytes_per_s = (rates.bytes + 999) / 1000;
}

uint64_t log_slowest_seq(const struct named_log *log) {
    const struct consumer *c;
    uint64_t seq = UINT64_MAX;
    for (size_t i = 0; (c = consumer_table_at(log->consumers, i)); i++)
        if (c->next_seq < seq && !log_has_lost(&log->state, c) && !bookmark_has_name(c->name))
            seq = c->next_seq;
    return seq;
}

/* ---- Finding logs */

uint64_t log_name_hash(struct slice name) {
    return name.size_bytes ? hash64(name.data, name.size_bytes) | 1 : 0;
}

static size_t find_hash(const struct log_table *t, uint64_t hash) {
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, t->n, t->by_hash[i].hash < hash);
    return i;
}

size_t log_table_lower_bound(const struct log_table *t, struct slice name) {
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, t->n,
                     slice_compare(slice_of_text(t->by_name[i].log->state.name), name) < 0);
    return i;
}

struct named_log *log_table_find_hash(const struct log_table *t, uint64_t hash) {
    size_t i = find_hash(t, hash);
    return i < t->n && t->by_hash[i].hash == hash ? t->by_hash[i].log : NULL;
}

struct named_log *log_table_find(const struct log_table *t, struct slice name) {
    struct named_log *log = log_table_find_hash(t, log_name_hash(name));
    return log && slice_compare(slice_of_text(log->state.name), name) == 0 ? log : NULL;
}

struct named_log *log_table_find_any(const struct log_table *t, struct slice name) {
    return name.size_bytes ? log_table_find(t, name) : log_table_default(t);
}

struct named_log *log_table_find_id(const struct log_table *t, uint64_t id) {
    for (size_t i = 0; id && i < t->n; i++)
        if (t->by_name[i].log->state.id == id) return t->by_name[i].log;
    return id ? NULL : log_table_default(t);
}

struct archive_state *log_table_archive(const struct log_table *t) {
    return (struct archive_state *)&t->archive;
}

struct open_txns *log_table_txns(const struct log_table *t) {
    return (struct open_txns *)&t->txns;
}

struct rights *log_table_rights(const struct log_table *t) {
    return t->rights;
}

size_t log_table_count(const struct log_table *t) {
    return t->n;
}

struct named_log *log_table_at(const struct log_table *t, size_t i) {
    return i < t->n ? t->by_name[i].log : NULL;
}

/* Finds the largest group within `outer`, by the next part of the names. */
static struct log_group largest_within(const struct log_table *t, const struct log_group *outer) {
    struct log_group best = {0};
    size_t skip = strlen(outer->prefix),
           at = log_table_lower_bound(t, slice_of_text(outer->prefix));
    for (size_t end = at + outer->n; at < end;) {
        const char *name = t->by_name[at].log->state.name;
        size_t first = at++, length = skip + strcspn(name + skip, ".-_:/@+=#") + 1;
        while (at < end && strncmp(t->by_name[at].log->state.name, name, length) == 0) at++;
        if (!name[length - 1] || at - first <= best.n) continue;
        best = (struct log_group){.n = at - first};
        memcpy(best.prefix, name, length);
    }
    return best;
}

struct log_group log_table_largest_group(const struct log_table *t) {
    enum { MAX_PARTS = 6 };
    struct log_group group = largest_within(t, &(struct log_group){.n = t->n});
    for (unsigned i = 1; i < MAX_PARTS; i++) {
        struct log_group inner = largest_within(t, &group);
        if (inner.n <= group.n / 2) break;
        group = inner;
    }
    return group;
}

const struct consumer *log_table_find_consumer(const struct log_table *t, struct slice log,
                                               const char *name) {
    const struct named_log *found = log_table_find_any(t, log);
    return found ? consumer_table_find(found->consumers, name) : NULL;
}

replog_status log_table_find_shared(const struct log_table *t, const char *log, const char *name,
                                    const struct consumer **consumer, replog_error *err) {
    *consumer = log_table_find_consumer(t, slice_of_text(log), name);
    if (*consumer && (*consumer)->is_shared) return REPLOG_OK;
    if (*consumer)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "consumer %s is not shared, and has no jobs: create another one with "
                         "--shared",
                         name);
    if (!log_table_find_any(t, slice_of_text(log)))
        return error_caused(err, REPLOG_NOT_FOUND, REPLOG_CAUSE_NO_LOG, HISTORY_NO_LOG,
                            (int)strlen(log), log);
    return error_caused(err, REPLOG_NOT_FOUND, REPLOG_CAUSE_NO_CONSUMER,
                        "there is no consumer %s in %s%s: check the log, or create it with 'replog "
                        "consumer create --shared'",
                        name, log[0] ? "log " : "the default log", log);
}

/* ---- Adding and removing logs */

/* Makes the log's consumer table refuse positions before the log's beginning. */
static void bound_consumers(struct named_log *log) {
    uint64_t lost_seq = log_state_bounds(&log->state).lost_seq;
    consumer_table_checkpoint(log->consumers, &(struct checkpoint_record){lost_seq, lost_seq});
}

/* Inserts a log at these indexes. Takes over `consumers`, which is NULL if out of memory. */
static struct named_log *insert(struct log_table *t, const struct log_state *state,
                                struct consumer_table *consumers, size_t name_at, size_t hash_at) {
    struct named_log *log = consumers ? malloc(sizeof *log) : NULL;
    if (!log || !ARRAY_GROW(t->by_name, t->n, t->names_capacity) ||
        !ARRAY_GROW(t->by_hash, t->n, t->hashes_capacity)) {
        consumer_table_free(consumers);
        free(log);
        return NULL;
    }
    *log = (struct named_log){.state = *state, .consumers = consumers};
    /* Not counted in the rate. */
    log->observed.samples[0].records = log->observed.samples[1].records = state->end.records;
    bound_consumers(log);
    struct log_slot slot = {log_name_hash(slice_of_text(state->name)), log};
    memmove(&t->by_name[name_at + 1], &t->by_name[name_at], (t->n - name_at) * sizeof slot);
    memmove(&t->by_hash[hash_at + 1], &t->by_hash[hash_at], (t->n - hash_at) * sizeof slot);
    t->by_name[name_at] = t->by_hash[hash_at] = slot;
    t->n++;
    return log;
}

struct named_log *log_table_load(struct log_table *t, const struct log_state *state) {
    if (state->name[0]) return insert(t, state, consumer_table_new(), t->n, t->n);
    t->default_log.state = *state;
    return &t->default_log;
}

void log_table_load_rights(struct log_table *t, struct rights *rights) {
    rights_unref(t->rights);
    t->rights = rights;
}

static int compare_hashes(const void *a, const void *b) {
    uint64_t x = ((const struct log_slot *)a)->hash, y = ((const struct log_slot *)b)->hash;
    return (x > y) - (x < y);
}

void log_table_loaded(struct log_table *t) {
    if (t->n) qsort(t->by_hash, t->n, sizeof *t->by_hash, compare_hashes);
    t->n_consumers = 0;
    for (size_t i = 0; i < t->n; i++)
        t->n_consumers += consumer_table_count(t->by_name[i].log->consumers);
}

/* Returns false if out of memory. */
static bool copy_txns(const struct log_table *t, struct log_table *copy) {
    for (size_t i = 0; i < t->txns.n; i++)
        if (!open_txns_begin(&copy->txns, &t->txns.items[i])) return false;
    for (size_t i = 0; i < t->n; i++)
        for (size_t k = 0; k < t->by_name[i].log->shares.n; k++)
            if (!open_txns_share(&copy->txns, t->by_name[i].hash, &copy->by_name[i].log->shares,
                                 t->by_name[i].log->shares.items[k]))
                return false;
    return true;
}

struct log_table *log_table_copy(const struct log_table *t) {
    struct log_table *copy = new_table(consumer_table_copy(t->default_log.consumers));
    if (!copy) return NULL;
    copy->default_log.state = t->default_log.state;
    copy->default_log.epochs = t->default_log.epochs;
    copy->archive = t->archive;
    copy->rights = rights_ref(t->rights);
    for (size_t i = 0; i < t->n; i++) {
        const struct named_log *log = t->by_name[i].log;
        struct named_log *twin =
            insert(copy, &log->state, consumer_table_copy(log->consumers), i, i);
        if (!twin) {
            log_table_free(copy);
            return NULL;
        }
        twin->epochs = log->epochs;
        twin->given = blob_ref(log->given);
    }
    log_table_loaded(copy);
    if (copy_txns(t, copy)) return copy;
    log_table_free(copy);
    return NULL;
}

static enum log_verdict create(struct log_table *t, struct slice name, uint64_t seq,
                               const struct log_record *r) {
    uint64_t hash = log_name_hash(name);
    if (name.size_bytes == 0) return LOG_UNKNOWN;
    if (log_table_find_hash(t, hash)) return LOG_COLLIDES;
    if (t->n >= REPLOG_MAX_LOGS) return LOG_TOO_MANY;
    struct log_state state = {.no_kv = r->flags & LOG_NO_KV,
                              .id = seq,
                              .retain_ms = r->retain_ms,
                              .retain_bytes = r->retain_bytes,
                              .first_seq = seq + 1,
                              .last_seq = seq,
                              .dropped.records = r->mark.records, /* the first offset */
                              .end.records = r->mark.records};
    memcpy(state.name, name.data, name.size_bytes);
    memcpy(state.topic, r->topic, sizeof state.topic);
    struct blob *given = NULL;
    if (!given_merge(&given, r->given)) return LOG_NO_MEMORY;
    struct named_log *log =
        insert(t, &state, consumer_table_new(), log_table_lower_bound(t, name), find_hash(t, hash));
    uint64_t base = t->default_log.epochs.base;
    if (log && base) epochs_break(&log->epochs, base, r->term, state.end.records);
    if (log) log->given = blob_ref(given);
    blob_unref(given);
    return log ? LOG_DONE : LOG_NO_MEMORY;
}

static void remove_log(struct log_table *t, struct named_log *log, struct slice name) {
    size_t name_at = log_table_lower_bound(t, name), hash_at = find_hash(t, log_name_hash(name));
    if (log->epochs.base && log->epochs.base == t->default_log.epochs.base)
        t->default_log.epochs.base++; /* for the next log with this name */
    t->n--;
    memmove(&t->by_name[name_at], &t->by_name[name_at + 1], (t->n - name_at) * sizeof *t->by_name);
    memmove(&t->by_hash[hash_at], &t->by_hash[hash_at + 1], (t->n - hash_at) * sizeof *t->by_hash);
    t->n_consumers -= consumer_table_count(log->consumers);
    free_log(log);
}

/* ---- Changes */

void log_state_add(struct log_state *s, uint64_t first_seq, uint64_t last_seq, struct log_mark part,
                   uint64_t txn) {
    if (s->txns.owed_seq && !txn) s->txns.owed_seq = last_seq;
    if (s->end.bytes == s->dropped.bytes) s->first_seq = first_seq;
    s->last_seq = last_seq;
    log_mark_add(&s->end, part);
}

static void set_policy(struct log_state *s, uint64_t policy) {
    bool has_kept = topic_has_kept(s->topic);
    if (policy == TOPIC_EXPIRES) s->topic[TOPIC_START_OFFSET] = log_state_start_offset(s);
    /* The truncations of a compacted log have only asked for its compaction. */
    if (policy == TOPIC_DELETES && log_state_compacts(s)) s->drop_upto = 0;
    s->topic[TOPIC_POLICY] = policy == TOPIC_DELETES && has_kept ? TOPIC_HAS_COMPACTED : policy;
}

bool log_state_is_upgraded(const struct log_state *s, struct epoch_config config) {
    return config.level >= LEVEL_POLICIES && s->topic[TOPIC_POLICY] == TOPIC_DOES_BOTH;
}

bool log_table_configure(struct log_table *t, struct epoch_config config) {
    uint64_t *base = &t->default_log.epochs.base;
    for (size_t i = 0; i < t->n; i++) {
        struct log_state *s = &t->by_name[i].log->state;
        if (log_state_is_upgraded(s, config))
            set_policy(s, log_state_prevents_compaction(s) ? TOPIC_DELETES : TOPIC_EXPIRES);
    }
    if (config.level < LEVEL_EPOCHS || (*base && !config.is_adoption)) return false;
    *base = epochs_next_base(*base, config.time_us);
    for (size_t i = 0; i < t->n; i++) {
        struct named_log *log = t->by_name[i].log;
        epochs_break(&log->epochs, *base, config.term, log->state.end.records);
    }
    return true;
}

bool log_table_carry(struct log_table *t, uint64_t seq, const struct carry_record *r) {
    struct log_state *s = &t->default_log.state;
    if (r->after_seq < s->last_seq) return false;
    if (r->after_seq > s->last_seq) {
        s->end.data_seq = r->data_seq;
        s->dropped = s->end;
        s->first_seq = r->after_seq + 1;
    }
    log_mark_add(&s->end, r->part);
    s->last_seq = r->upto_seq;
    s->carried_at = seq;
    return true;
}

/* Applies a TRIM: the log begins at r->seq from now on.
 *
 * Checks the holds of a named log again, because a consumer may have been created or moved back
 * since the leader decided. The TRIM then changes nothing on any member. The TRIM of the default
 * log needs no check: it follows a CHECKPOINT, which has respected the consumers. */
static enum log_verdict trim(struct named_log *log, const struct log_record *r) {
    struct log_state *s = &log->state;
    bool is_held = s->id && consumer_table_limit(log->consumers) < r->mark.data_seq;
    if (is_held || r->seq <= s->first_seq || r->seq > s->last_seq + 1) return LOG_UNCHANGED;
    if (log_state_forgets(s, r)) s->txns.n_aborted -= r->n_forgotten;
    s->first_seq = r->seq;
    if (topic_has_kept(s->topic) && !log_state_keeps(s) && r->mark.records > s->dropped.records)
        s->topic[TOPIC_POLICY] = TOPIC_DELETES; /* the kept records were older */
    s->dropped = r->mark;
    if (s->id) bound_consumers(log);
    return LOG_DONE;
}

replog_status log_state_lacks_view(const struct log_state *s, replog_error *err) {
    return error_caused(
        err, REPLOG_FAILED_PRECONDITION, REPLOG_CAUSE_NO_KV,
        "log %s was created with no_kv, and keeps no keys: read its records instead%s", s->name,
        s->topic[TOPIC_POLICY] == TOPIC_COMPACTS ? ". Its topic has " TOPIC_VIEW_SETTING "=false"
                                                 : "");
}

bool log_state_takes_import(const struct log_state *s, const struct log_record *r) {
    return topic_has_kept(s->topic) && s->end.bytes == 0 && r->from_offset == s->end.records &&
           r->mark.records > r->from_offset;
}

/* Applies the IMPORT at `seq`, whose records count as written and dropped at that seq. */
static enum log_verdict import_offsets(struct named_log *log, uint64_t seq,
                                       const struct log_record *r) {
    struct log_state *s = &log->state;
    if (!log_state_takes_import(s, r)) return LOG_UNCHANGED;
    s->first_seq = seq + 1;
    s->last_seq = seq;
    if (s->txns.settled_seq) s->txns.settled_seq = s->txns.owed_seq = seq;
    s->dropped = s->end = (struct log_mark){.data_seq = seq, .records = r->mark.records};
    log->observed.samples[0].records = log->observed.samples[1].records = s->end.records;
    bound_consumers(log);
    return LOG_DONE;
}

static enum log_verdict settle(struct named_log *log, uint64_t seq, const struct log_record *r) {
    uint64_t *settled_seq = &log->state.txns.settled_seq;
    if (!*settled_seq || r->mark.data_seq != *settled_seq) return LOG_UNCHANGED;
    *settled_seq = r->seq;
    if (log->state.txns.is_building && r->seq >= log->state.last_seq) {
        log->state.txns = (struct log_txns){0};
        log->observed.built_seq = seq;
    }
    log->observed.released_seq = seq;
    return LOG_DONE;
}

/* The dropped records stay deleted. A new view lags like that of a log with transactions. */
static void begin_compaction(struct log_state *s, unsigned flags) {
    s->topic[TOPIC_START_OFFSET] = log_state_start_offset(s);
    if (!s->no_kv || (flags & LOG_NO_KV) || topic_has_kept(s->topic)) return;
    s->no_kv = false;
    bool is_plain = (flags & LOG_POLICY_RULES) && !s->txns.owed_seq;
    if (is_plain && s->first_seq > s->last_seq) return;
    s->txns.is_building = is_plain;
    s->txns.settled_seq = s->first_seq - 1;
    if (!s->txns.owed_seq) s->txns.owed_seq = s->last_seq;
}

void log_state_set(struct log_state *s, const struct log_record *r) {
    if (r->flags & LOG_BEGINS_COMPACTION) begin_compaction(s, r->flags);
    if (r->flags & LOG_SETS_MS) s->retain_ms = r->retain_ms;
    if (r->flags & LOG_SETS_BYTES) s->retain_bytes = r->retain_bytes;
    if (r->flags & LOG_OF_TOPIC) s->drop_upto = max_u64(s->drop_upto, r->seq);
    for (unsigned i = 0; i < TOPIC_SETTINGS; i++) {
        bool only_rises = i == TOPIC_LAST_PARTITION || i == TOPIC_START_OFFSET;
        if (!(r->topic_mask & 1u << i)) continue;
        if (i == TOPIC_POLICY && (r->flags & LOG_POLICY_RULES))
            set_policy(s, r->topic[i]);
        else
            s->topic[i] = only_rises ? max_u64(s->topic[i], r->topic[i]) : r->topic[i];
    }
}

bool log_state_has_settings(const struct log_state *s, const struct log_record *r) {
    /* The compression counts only if it is given. Alone, it does not make the log a topic. */
    const unsigned compression = 1u << TOPIC_COMPRESSION;
    unsigned compared = r->topic_mask == compression ? compression : r->topic_mask | ~compression;
    for (unsigned i = 0; i < TOPIC_SETTINGS && (r->flags & LOG_OF_TOPIC); i++) {
        if (!(compared & 1u << i)) continue;
        bool is_own_index = i == TOPIC_LAST_PARTITION && strchr(s->name, '#');
        if (s->topic[i] != r->topic[i] && !is_own_index) return false;
    }
    return s->retain_ms == r->retain_ms && s->retain_bytes == r->retain_bytes &&
           s->no_kv == ((r->flags & LOG_NO_KV) != 0);
}

static enum log_verdict change_rights(struct log_table *t, uint64_t seq,
                                      const struct log_record *r) {
    struct rights *next = rights_apply(t->rights, seq, r);
    if (!next) return LOG_NO_MEMORY;
    if (next->n_names > RIGHTS_MAX_USERS || next->n_acls > RIGHTS_MAX_ACLS ||
        next->n_quotas > RIGHTS_MAX_QUOTAS || next->n_settings > RIGHTS_MAX_SETTINGS) {
        rights_unref(next);
        return LOG_TOO_MANY;
    }
    log_table_load_rights(t, next);
    return LOG_DONE;
}

enum log_verdict log_table_apply(struct log_table *t, struct slice name, uint64_t seq,
                                 const struct log_record *r) {
    if (r->change == LOG_ACCESS) return change_rights(t, seq, r);
    bool is_default = name.size_bytes == 0 && r->change == LOG_TRIM;
    struct named_log *log = is_default ? &t->default_log : log_table_find(t, name);
    if (!log) return r->change == LOG_CREATE ? create(t, name, seq, r) : LOG_UNKNOWN;
    struct log_state *s = &log->state;
    bool has_id = r->change == LOG_DELETE || r->change >= LOG_TRIM ||
                  (r->change == LOG_SET && (r->flags & LOG_OF_TOPIC));
    if (has_id && r->id != s->id) return LOG_UNKNOWN;
    switch (r->change) {
    case LOG_CREATE:
        return log_state_has_settings(s, r) ? LOG_UNCHANGED : LOG_DIFFERS;
    case LOG_SET:
        if (((r->flags & LOG_BEGINS_COMPACTION) || r->topic[TOPIC_POLICY] == TOPIC_EXPIRES) &&
            log_state_prevents_compaction(s))
            return LOG_DIFFERS;
        if (!given_merge(&log->given, r->given)) return LOG_NO_MEMORY;
        log_state_set(s, r);
        break;
    case LOG_DELETE:
        remove_log(t, log, name);
        break;
    case LOG_TRUNCATE:
        if (r->seq > s->drop_upto) s->drop_upto = r->seq;
        break;
    case LOG_TRIM:
        return trim(log, r);
    case LOG_IMPORT:
        return import_offsets(log, seq, r);
    case LOG_SETTLE:
        return settle(log, seq, r);
    case LOG_EXPIRE:
        s->topic[TOPIC_START_OFFSET] = max_u64(s->topic[TOPIC_START_OFFSET], r->mark.records);
        break;
    case LOG_KEEP:
    case LOG_ACCESS:
        break;
    }
    return LOG_DONE;
}

enum consumer_verdict log_table_apply_consumer(struct log_table *t, struct named_log *log,
                                               const struct consumer_record *record,
                                               struct consumer *result) {
    *result = record->consumer;
    if (!log) return CONSUMER_NO_LOG;
    if (!log->state.id) return consumer_table_apply(log->consumers, record, result);
    struct consumer_record placed = *record;
    placed.consumer.next_seq = log_state_position(&log->state, record->consumer.next_seq);
    if (record->change == CONSUMER_CREATE && t->n_consumers >= REPLOG_MAX_LOG_CONSUMERS &&
        !consumer_table_find(log->consumers, record->consumer.name))
        return CONSUMER_LOGS_FULL;
    t->n_consumers -= consumer_table_count(log->consumers);
    enum consumer_verdict verdict = consumer_table_apply(log->consumers, &placed, result);
    t->n_consumers += consumer_table_count(log->consumers);
    return verdict;
}

/* ---- The archive */

static bool has_archived_blocks(const struct log_table *t) {
    for (size_t i = 0; i < t->n; i++)
        if (log_state_archived_bytes(&t->by_name[i].log->state)) return true;
    return log_state_archived_bytes(&t->default_log.state) > 0;
}

static enum log_verdict enable(struct log_table *t, const struct archive_record *r) {
    struct archive_state *a = &t->archive;
    if (!has_archived_blocks(t)) {
        a->n_inherited = 0;
    } else if (a->cluster_id != r->enable.cluster_id) {
        if (a->n_inherited == ARCHIVE_MAX_INHERITED) return LOG_TOO_MANY;
        memmove(a->inherited + 1, a->inherited, a->n_inherited++ * sizeof *a->inherited);
        a->inherited[0] = a->cluster_id;
    }
    a->cluster_id = r->enable.cluster_id;
    a->marker = r->enable.marker;
    a->keep_ms = r->enable.keep_ms;
    a->planned_id = 0;
    return LOG_DONE;
}

/* Applies an ADD, and returns false if it is outdated. The object must have the log's first block
 * that is still local. Earlier blocks of the object may have been trimmed since the upload
 * began. */
static bool add_object(struct log_table *t, struct log_state *s, uint64_t seq,
                       const struct archive_record *r, struct log_mark *before) {
    struct carry_record carry = {
        r->add.after_seq, r->add.upto_seq, r->add.before.data_seq, {0}, {0}};
    uint64_t local_seq = log_state_local_seq(s);
    for (size_t i = 0; i < r->n; i++) log_mark_add(&carry.part, r->pieces[i].part);
    *before = r->add.before;
    if (log_state_keeps(s)) return false; /* its policy has changed during the upload */
    if (r->add.is_from_wal) {
        bool continues = carry.after_seq == s->last_seq;
        if (continues) *before = s->end;
        if ((continues && log_state_local_bytes(s)) || !log_table_carry(t, seq, &carry))
            return false;
        if (!continues) *before = s->dropped;
    } else if (carry.after_seq < s->archived_seq || carry.after_seq >= local_seq ||
               carry.upto_seq < local_seq || carry.upto_seq > s->last_seq) {
        return false;
    }
    if (r->n == 0) return true;
    s->archived_seq = carry.upto_seq;
    s->archived = *before;
    log_mark_add(&s->archived, carry.part);
    return true;
}

/* Applies a REWRITE, and returns false if it is outdated. The new object must have the first block
 * of the log. If all its blocks were trimmed meanwhile, the replaced object may be retired
 * already. */
static bool rewrite_object(struct named_log *log, uint64_t seq, const struct archive_record *r,
                           struct log_mark *before) {
    const struct log_state *s = &log->state;
    if (r->add.upto_seq < s->first_seq || r->add.upto_seq > s->archived_seq) return false;
    if (r->add.before.bytes > s->dropped.bytes) return false;
    *before = r->add.before;
    log->observed.released_seq = seq;
    return true;
}

enum log_verdict log_table_apply_archive(struct log_table *t, struct slice name, uint64_t seq,
                                         const struct archive_record *r, struct log_mark *before) {
    struct archive_state *a = &t->archive;
    if (r->change == ARCHIVE_ENABLE) return enable(t, r);
    bool keeps_plans = r->open_id && r->open_id == a->planned_id;
    if (r->change == ARCHIVE_PLAN && !keeps_plans) a->planned_id = seq;
    if (r->change == ARCHIVE_ADOPTED) a->n_inherited = 0;
    if (r->change == ARCHIVE_CHECKED) a->checked_seq = seq;
    if (r->change == ARCHIVE_CHECKED) a->n_faults = r->checked.n_faults;
    if (r->change != ARCHIVE_ADD && r->change != ARCHIVE_REWRITE) return LOG_DONE;
    struct named_log *log = name.size_bytes ? log_table_find(t, name) : &t->default_log;
    if (r->n > 0 && (!a->planned_id || r->add.object.id != a->planned_id)) return LOG_UNCHANGED;
    a->planned_id = r->open_id;
    if (!log || log->state.id != r->add.log_id) return LOG_UNCHANGED;
    bool is_done = r->change == ARCHIVE_ADD ? add_object(t, &log->state, seq, r, before)
                                            : rewrite_object(log, seq, r, before);
    return is_done ? LOG_DONE : LOG_UNCHANGED;
}
