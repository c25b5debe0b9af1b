/* Merges the states of several stores, range by range.
 *
 * The applier never reads the keys and the kept records that it writes. So these may come from any
 * store that has applied at least as much as the *start*: the replay from there brings all of them
 * to one seq. All other entries must come from stores with exactly the seq of the start.
 *
 * A damaged block fails all scans that touch its range. If that is so in all stores, the range is
 * reported, and its keys are fetched one by one, because a get passes most damaged blocks. Without
 * a sound store, all entries are fetched like that (answers.c). */
#include "recover/recover_impl.h"
#include "runs/salvage.h"

enum { BATCH_BYTES = 1 << 20, SHOWN_BYTES = 64 };
/* The cost of a start is the sum of these, and of its risk. */
#define COST_OF_RANGE   UINT64_C(4)
#define COST_OF_GETS    (UINT64_C(1) << 29) /* of a range of the catalog, if they all succeed */
#define COST_OF_DOUBT   (UINT64_C(1) << 32)
#define COST_OF_EARLIER (UINT64_C(7) << 30) /* if an earlier store has to answer some */
#define COST_OF_CATALOG (UINT64_C(1) << 33)

/* Of the tables of a damaged store. The first two probably have all entries. */
#define RISK_OF_EARLY_TABLES UINT64_C(1)
#define RISK_OF_NO_LIST      UINT64_C(2)
#define RISK_OF_LOST_TABLE   COST_OF_DOUBT
#define RISK_OF_SUBSET       (COST_OF_DOUBT + COST_OF_DOUBT / 4) /* the whole store opens, too */
#define RISK_OF_LOST_BULK    (COST_OF_DOUBT + COST_OF_DOUBT / 2)

#define BOUND(text)                                                                                \
    { (const uint8_t *)(text), sizeof(text) - 1 }
/* Leaves out the entries of src/runs. src/state/README.md lists the kinds. */
static const struct section {
    struct slice from, to;
    enum entry_kind kind;
    const char *what; /* NULL: history.c reports its gaps */
} sections[] = {{BOUND(""), BOUND(""), ENTRY_USER_KEY, "keys of the default log"},
                {BOUND("a"), BOUND("c"), ENTRY_OF_STATE, "pieces of the archive"},
                {BOUND("c"), BOUND("d"), ENTRY_OF_CATALOG, "named logs and their consumers"},
                {BOUND("d"), BOUND("i"), ENTRY_OF_STATE, "epochs and settings of logs"},
                {BOUND("i"), BOUND("j"), ENTRY_OF_DATA, "records that compaction has kept"},
                {BOUND("j"), BOUND("k"), ENTRY_OF_STATE, "jobs"},
                {BOUND("k"), BOUND("l"), ENTRY_LOG_KEY, "keys without a record"},
                {BOUND("l"), BOUND("r"), ENTRY_OF_STATE,
                 "time indexes, job counts, archive objects, producers or transactions"},
                {BOUND("r"), BOUND("r\0\0\0\0\0\0\0\1"), ENTRY_OF_DATA, NULL},
                {BOUND("s"), BOUND("y"), ENTRY_OF_STATE, "timers, transactions or archive objects"},
                {BOUND("y"), BOUND(""), ENTRY_OF_STATE, "users and ACLs"}};
enum { N_SECTIONS = sizeof sections / sizeof *sections };
static const struct section *const catalog = &sections[2], *const log_keys = &sections[6];
static const struct section meta = {.what = "consumers of the default log, and named sessions"};

struct merge {
    struct job *j;
    const struct reader *start;
    struct store *to; /* NULL: the merge only finds its cost */
    const struct section *section;
    struct store_batch batch;
    uint64_t cost;
    bool has_doubts;   /* about the keys that were fetched for the last range */
    uint64_t get_cost; /* of the worst one among them, if they are of the catalog */
    uint64_t log_id;   /* of the last call of has_log */
    bool has_log;
    replog_error failure; /* not OK: the merge has ended, but not at damage */
};

static bool is_source(const struct merge *m, const struct reader *r) {
    return r->is_sound && answers_fit(m->j, r, m->start, m->section->kind);
}

static void flush(struct merge *m) {
    if (m->to && !m->failure.status) (void)store_batch_write(&m->batch, m->to, 0, &m->failure);
    store_batch_clear(&m->batch);
}

static void put(struct merge *m, const struct store_op *op) {
    if (m->to) store_batch_add(&m->batch, op->type, op->seq, op->key, op->value);
    if (m->batch.bytes.size_bytes >= BATCH_BYTES) flush(m);
}

/* Returns the first entry from a key on. Close the scan with end_scan. */
static replog_status begin_scan(const struct merge *m, const struct reader *r, struct slice from,
                                struct slice to, struct store_scan **scan, struct store_op *op,
                                replog_error *err) {
    const struct store_range range = {.from = from, .to = to, .is_of_logs = m->section != sections};
    *scan = NULL;
    replog_status status = r->store->ops->scan_open(r->store, &range, scan, &(uint64_t){0}, err);
    return status ? status : r->store->ops->scan_next(*scan, op, err);
}

static void end_scan(struct merge *m, const struct reader *r, struct store_scan *scan,
                     replog_status status, const replog_error *err) {
    if (scan) r->store->ops->scan_close(scan);
    if (status == REPLOG_RESOURCE_EXHAUSTED) m->failure = *err;
}

/* Copies entries, and moves *at past them. Returns true at the end of the section. */
static bool copy_from(struct merge *m, const struct reader *r, struct buffer *at, bool *has_moved) {
    struct store_scan *scan;
    struct store_op op;
    replog_error err;
    replog_status status = begin_scan(m, r, slice_of(at), m->section->to, &scan, &op, &err);
    for (; !status && !m->failure.status; status = r->store->ops->scan_next(scan, &op, &err)) {
        put(m, &op);
        buffer_clear(at);
        buffer_append(at, op.key.data, op.key.size_bytes);
        buffer_u8(at, 0);
        *has_moved = true;
    }
    end_scan(m, r, scan, status, &err);
    return status == REPLOG_NOT_FOUND;
}

/* ---- Ranges that no store can scan. As in runs/readable.c, the text of an error identifies the
 * damaged block. */

static replog_status probe(struct merge *m, const struct reader *r, struct slice key,
                           replog_error *err) {
    struct store_scan *scan;
    if (m->section->to.size_bytes && slice_compare(key, m->section->to) >= 0)
        return REPLOG_NOT_FOUND;
    replog_status status = begin_scan(m, r, key, m->section->to, &scan, &(struct store_op){0}, err);
    end_scan(m, r, scan, status, err);
    return status;
}

static bool is_hidden(struct merge *m, const struct reader *r, struct slice at,
                      const struct buffer *key, const replog_error *damage) {
    replog_error err;
    if (slice_compare(slice_of(key), at) <= 0) return true;
    replog_status status = probe(m, r, slice_of(key), &err);
    return status && status != REPLOG_NOT_FOUND && strcmp(err.text, damage->text) == 0;
}

/* Sets *key to the first key after the damage at `at`, byte by byte. Leaves it empty if the damage
 * reaches the end of the section. */
static void pass_damage(struct merge *m, const struct reader *r, struct slice at,
                        struct buffer *key) {
    enum { MOST_FULL_BYTES = 16 };
    replog_error damage = {0};
    size_t n_full = 0;
    (void)probe(m, r, at, &damage);
    for (buffer_u8(key, 0); !key->failed && is_hidden(m, r, at, key, &damage); buffer_u8(key, 0)) {
        uint8_t *last = &key->data[key->size_bytes - 1];
        for (uint8_t bit = 0x80; bit; bit >>= 1) {
            *last |= bit;
            if (!is_hidden(m, r, at, key, &damage)) *last ^= bit;
        }
        n_full = *last == UINT8_MAX && key->size_bytes > at.size_bytes ? n_full + 1 : 0;
        if (n_full < MOST_FULL_BYTES) continue;
        /* No key with this prefix can be read, so the next prefix follows. */
        while (key->size_bytes && key->data[key->size_bytes - 1] == UINT8_MAX) key->size_bytes--;
        if (key->size_bytes) key->data[key->size_bytes - 1]++;
        break;
    }
    if (key->failed) (void)error_no_memory(&m->failure, "a key");
    if (m->section->to.size_bytes && slice_compare(slice_of(key), m->section->to) >= 0)
        buffer_clear(key);
}

/* An earlier store may have the keys of a log that was deleted since. */
static bool has_log(struct merge *m, struct slice key) {
    uint64_t id = history_key_number(key, 0);
    if (id != m->log_id) {
        flush(m);
        m->has_log = history_find_id(m->to, id, &(struct log_state){0}, NULL) == REPLOG_OK;
    }
    m->log_id = id;
    return m->has_log;
}

static bool is_answer(replog_status status) {
    return status == REPLOG_OK || status == REPLOG_NOT_FOUND;
}

/* Takes the entry that a source has for this key, or else asks all stores. Without an answer, an
 * entry of the start is taken. */
static void fetch(struct merge *m, struct store_op op, bool is_of_start, struct buffer *value) {
    const struct reader *from = NULL;
    struct store_op found = op;
    replog_status status = REPLOG_DATA_LOSS;
    for (size_t i = 0; i < m->j->n_readers && !is_answer(status); i++)
        if (is_source(m, &m->j->readers[i])) status = answers_get(&m->j->readers[i], &found, value);
    if (!is_answer(status) && m->start->is_sound && !is_source(m, m->start))
        status = answers_get(m->start, &found, value);
    if (!is_answer(status))
        status = answers_decide(m->j, m->start, m->section->kind, &found, value, &from);
    if (status == REPLOG_RESOURCE_EXHAUSTED) (void)error_no_memory(&m->failure, "an entry");
    if (!status && from && from->seq < m->start->seq && m->section == log_keys &&
        !has_log(m, op.key))
        return;
    bool is_earlier = m->section == catalog && from && from->seq < m->start->seq;
    if (m->to && !status && from && m->section == catalog)
        m->j->whole_seq = min_u64(m->j->whole_seq, from->has_ends ? from->whole_seq : UINT64_MAX);
    m->has_doubts |= is_earlier || (from && !from->is_sound);
    if (is_earlier || !is_answer(status))
        m->get_cost = max_u64(m->get_cost, is_earlier ? COST_OF_EARLIER : COST_OF_CATALOG);
    found.value = slice_of(value);
    if (status == REPLOG_OK || (!is_answer(status) && is_of_start)) put(m, status ? &op : &found);
}

static void fetch_key(struct slice key, void *user) {
    struct merge *m = user;
    struct buffer value = {0};
    fetch(m,
          (struct store_op){.type = m->section == sections ? STORE_PUT : STORE_LOG_PUT, .key = key},
          false, &value);
    buffer_free(&value);
}

static void fetch_table_keys(struct merge *m, const struct reader *r,
                             const struct store_range *range) {
    if (r->store->ops->each_table_key &&
        !r->store->ops->each_table_key(r->store, range, fetch_key, m))
        (void)error_no_memory(&m->failure, "a key");
}

/* Returns true if damage has ended the scan of a start that is no source of this section. */
static bool fetch_range(struct merge *m, struct slice from, struct slice to) {
    const struct store_range range = {.from = from, .to = to, .is_of_logs = m->section != sections};
    struct buffer value = {0};
    bool is_start_hidden = false;
    for (const struct reader *r = m->j->readers; r < m->j->readers + m->j->n_readers; r++) {
        struct store_scan *scan;
        struct store_op op;
        replog_error err;
        if (is_source(m, r)) fetch_table_keys(m, r, &range);
        if (!r->store || is_source(m, r)) continue;
        replog_status status = begin_scan(m, r, from, to, &scan, &op, &err);
        for (; !status; status = r->store->ops->scan_next(scan, &op, &err)) {
            struct store_op known = op; /* no damage ends the scan of a second store */
            if (r == m->start || m->start->is_sound || answers_get(m->start, &known, &value))
                fetch(m, op, r == m->start, &value);
        }
        end_scan(m, r, scan, status, &err);
        if (!r->is_sound || status == REPLOG_NOT_FOUND) continue;
        fetch_table_keys(m, r, &range);
        is_start_hidden |= r == m->start;
    }
    buffer_free(&value);
    return is_start_hidden;
}

static void show_key(const struct merge *m, const char *word, struct slice key,
                     struct buffer *out) {
    struct log_state log;
    size_t skip = m->section == log_keys ? HISTORY_PREFIX_BYTES : m->section == catalog;
    if (key.size_bytes <= skip || (!skip && m->section != sections)) return;
    buffer_printf(out, " %s ", word);
    if (m->section == log_keys) {
        uint64_t id = history_key_number(key, 0);
        if (history_find_id(m->to, id, &log, NULL) == REPLOG_OK)
            buffer_printf(out, "log %s, key ", log.name);
        else
            buffer_printf(out, "the log created at seq %" PRIu64 ", key ", id);
    }
    if (key.data[key.size_bytes - 1] == 0) key.size_bytes--;
    buffer_u8(out, '"');
    for (size_t i = skip; i < min_u64(key.size_bytes, skip + SHOWN_BYTES); i++) {
        uint8_t c = key.data[i];
        buffer_printf(out, c >= ' ' && c <= '~' && c != '"' && c != '\\' ? "%c" : "\\x%02x", c);
    }
    buffer_u8(out, '"');
}

static void note_missing(struct merge *m, struct slice from, struct slice to) {
    struct buffer text = {0};
    m->cost += m->section == catalog ? max_u64(m->get_cost, COST_OF_GETS) : COST_OF_RANGE;
    if (!m->to || !m->section->what) return;
    flush(m);
    if (m->section == catalog) m->j->doubtful = m->start->place;
    if ((m->section == log_keys || m->section == sections) &&
        !keys_note_lost(m->j, m->section == log_keys, from, to))
        (void)error_no_memory(&m->failure, "a key");
    show_key(m, "after", from, &text);
    show_key(m, "up to", to, &text);
    if (m->has_doubts)
        buffer_printf(&text, ": another damaged store has supplied some, which may be outdated, "
                             "or back after their deletion");
    m->has_doubts = false;
    job_report(m->j, "from a damaged table, any %s%.*s", m->section->what, (int)text.size_bytes,
               text.data ? (const char *)text.data : "");
    buffer_free(&text);
}

/* Moves *at past the range that begins there. Returns true at the end of the section. */
static bool pass_range(struct merge *m, struct buffer *at) {
    struct buffer end = {0};
    bool has_source = false;
    for (const struct reader *r = m->j->readers; r < m->j->readers + m->j->n_readers; r++) {
        struct buffer key = {0};
        if (!is_source(m, r)) continue;
        has_source = true;
        pass_damage(m, r, slice_of(at), &key);
        if (key.size_bytes &&
            (!end.size_bytes || slice_compare(slice_of(&key), slice_of(&end)) < 0)) {
            buffer_free(&end);
            end = key;
        } else {
            buffer_free(&key);
        }
    }
    m->get_cost = 0;
    if (m->to || m->section == catalog)
        has_source |=
            fetch_range(m, slice_of(at), end.size_bytes ? slice_of(&end) : m->section->to);
    if (has_source && (m->start->is_sound ||
                       (m->section->kind >= ENTRY_OF_DATA && m->start->risk >= COST_OF_DOUBT)))
        note_missing(m, slice_of(at), slice_of(&end));
    else if (m->section == catalog)
        m->cost += m->get_cost;
    buffer_free(at);
    *at = end;
    return end.size_bytes == 0;
}

/* ---- Merging */

static void merge_section(struct merge *m) {
    struct buffer at = {0};
    buffer_append(&at, m->section->from.data, m->section->from.size_bytes);
    for (bool is_done = false; !is_done && !m->failure.status;) {
        bool has_moved = false;
        for (size_t i = 0; !is_done && i < m->j->n_readers; i++)
            if (is_source(m, &m->j->readers[i]))
                is_done = copy_from(m, &m->j->readers[i], &at, &has_moved);
        if (at.failed) (void)error_no_memory(&m->failure, "a key");
        if (!is_done && !has_moved) is_done = pass_range(m, &at);
    }
    buffer_free(&at);
}

static void put_meta(struct slice key, struct slice value, void *m) {
    put(m, &(struct store_op){.type = STORE_META_PUT, .key = key, .value = value});
}

/* The applier needs the level, so a CONFIG comes first, in case no store has one. */
static void merge_meta(struct merge *m) {
    struct store *start = m->start->store;
    struct apply_config config = {0};
    m->section = &meta;
    for (const struct reader *r = m->j->readers; r < m->j->readers + m->j->n_readers; r++)
        // NOLINTNEXTLINE(clang-analyzer-core.NullDereference): each source has a store
        if (is_source(m, r) && !r->store->ops->meta_each(r->store, put_meta, m, NULL)) return;
    if (m->start->is_sound) note_missing(m, (struct slice){0}, (struct slice){0});
    if (!m->to) return;
    wal_base_config(m->j->wal, &config.config);
    config.config.level = m->j->level;
    apply_put_config(&m->batch, &config);
    if (start) (void)start->ops->meta_each(start, put_meta, m, NULL);
}

static replog_status merge(struct merge *m, replog_error *err) {
    m->cost = m->start->risk + (m->start->has_ends ? 0 : COST_OF_DOUBT);
    for (size_t i = 0; m->start->store && i < N_SECTIONS; i++) {
        m->section = &sections[i];
        merge_section(m);
    }
    if (m->start->seq) merge_meta(m);
    flush(m);
    store_batch_free(&m->batch);
    return m->failure.status ? error_copy(err, &m->failure) : REPLOG_OK;
}

/* ---- Choosing the start: the one that reaches furthest, then the cheapest, then the newest */

/* A state without a durable seq may be an unfinished copy. */
static void add_reader(struct job *j, struct store *store, const struct place *s, bool is_sound) {
    struct runs_header header;
    struct reader *r = &j->readers[j->n_readers++];
    bool has_header = runs_header_get(store, &header, NULL) == REPLOG_OK;
    uint64_t seq = has_header && !header.whole_seq ? 0 : store->ops->applied(store);
    uint64_t whole_seq = has_header ? min_u64(header.whole_seq, seq) : seq;
    bool has_ends = has_header && best_log_reach(j, whole_seq) >= seq;
    *r = (struct reader){store, s, seq, whole_seq, is_sound, .has_ends = has_ends};
}

static replog_status choose_from(struct job *j, size_t first, uint64_t *cost, replog_error *err) {
    for (struct reader *r = j->readers + first; r < j->readers + j->n_readers; r++) {
        struct merge m = {.j = j, .start = r};
        uint64_t reach = best_log_reach(j, r->seq);
        bool is_newer = r->seq > j->start->seq;
        if (!r->seq || reach < j->tail_seq || (reach == j->tail_seq && !*cost && !is_newer))
            continue;
        replog_status status = merge(&m, err);
        if (status != REPLOG_OK) return status;
        if (reach == j->tail_seq && (m.cost == *cost ? !is_newer : m.cost > *cost)) continue;
        j->start = r;
        j->tail_seq = reach;
        *cost = m.cost;
    }
    return REPLOG_OK;
}

static bool has_state(const struct job *j, const struct place *s) {
    return s->has_store && !disk_has_mark(j->io->disk, s->store_dir.text, STORE_DISCARDED, NULL);
}

/* Sets *failure if space or memory is short, because the tables would otherwise count as lost. */
static struct reader *add_tables(struct job *j, const struct place *s, enum store_access access,
                                 replog_error *failure) {
    struct store *store;
    struct store_scan *scan = NULL;
    replog_error err;
    replog_status status = j->io->open_store(j->io->ctx, s->store_dir.text, access, &store, &err);
    if (status == REPLOG_RESOURCE_EXHAUSTED) *failure = err;
    if (status != REPLOG_OK) return NULL;
    add_reader(j, store, s, false);
    struct reader *r = &j->readers[j->n_readers - 1];
    if (store->ops->scan_open(store, NULL, &scan, &(uint64_t){0}, NULL)) return r;
    while (store->ops->scan_next(scan, &(struct store_op){0}, NULL) == REPLOG_OK) r->n_entries++;
    store->ops->scan_close(scan);
    return r;
}

/* The tables from before a damaged one are the safest start, because the replay repeats all later
 * changes. A table that is deleted with the list of tables goes unnoticed, unless it is large. */
static replog_status add_unsound_readers(struct job *j, replog_error *err) {
    replog_error failure = {0};
    struct reader *const first = j->readers + j->n_readers;
    uint64_t most_entries = 0;
    for (const struct place *s = j->sources; s < j->sources + j->n_sources; s++) {
        /* A store that opens knows which keys a damaged block may have deleted. */
        enum store_access access = s->index ? STORE_INTACT_TABLES : STORE_INTACT_BLOCKS;
        struct reader *all = has_state(j, s) ? add_tables(j, s, access, &failure) : NULL;
        if (!all) continue;
        struct reader *early = add_tables(j, s, STORE_EARLY_TABLES, &failure);
        all->lacks_table = s->lacks_table;
        all->risk =
            all->store->lacks_tables || s->lacks_table ? RISK_OF_LOST_TABLE : RISK_OF_NO_LIST;
        if (s->index && all->risk == RISK_OF_LOST_TABLE) all->risk = RISK_OF_SUBSET;
        if (early) {
            early->lacks_table = s->lacks_table;
            /* Of two with copies of damaged tables, the earlier one gets deletions from the WAL. */
            early->risk = early->store->lacks_tables ? all->risk++ : RISK_OF_EARLY_TABLES;
        }
        most_entries = max_u64(most_entries, all->n_entries);
    }
    for (struct reader *r = first; r < j->readers + j->n_readers; r++)
        if (r->n_entries < most_entries / 2) {
            r->risk = RISK_OF_LOST_BULK;
            r->lacks_table = true;
        }
    return failure.status ? error_copy(err, &failure) : REPLOG_OK;
}

/* Begins with no entry, before the last stretch of the WAL. The runs then supply the logs. */
static void choose_runs(struct job *j) {
    uint64_t last_file = 0;
    for (const struct place *s = j->sources; s < j->sources + j->n_sources; s++) {
        uint64_t file = s->has_store ? runs_last_file(j->io->disk, s->store_dir.text) : 0;
        if (file <= last_file || !j->end.seq) continue;
        uint64_t seq = best_log_reach_back(j, j->end.seq);
        *j->start = (struct reader){NULL, s, seq, seq, .risk = RISK_OF_LOST_BULK, .has_ends = true};
        j->tail_seq = j->end.seq;
        last_file = file;
    }
}

replog_status state_choose(struct job *j, replog_error *err) {
    const struct place *const end = j->sources + j->n_sources;
    uint64_t cost = 0;
    j->start = j->readers = calloc(1 + 3 * j->n_sources, sizeof *j->readers);
    if (!j->readers) return error_no_memory(err, "the list of stores");
    j->readers[j->n_readers++] = (struct reader){.is_sound = true, .has_ends = true};
    j->tail_seq = best_log_reach(j, 0);
    for (const struct place *s = j->sources; s < end; s++)
        if (s->index && has_state(j, s)) add_reader(j, s->index, s, true);
    size_t n_sound = j->n_readers;
    replog_status status = choose_from(j, 1, &cost, err);
    bool is_enough = !cost && j->tail_seq >= max_u64(max_u64(j->end.seq, j->known_seq), 1);
    if (!status && !is_enough) status = add_unsound_readers(j, err);
    if (status == REPLOG_OK) status = choose_from(j, n_sound, &cost, err);
    if (!j->tail_seq) choose_runs(j);
    j->state_seq = j->start->seq;
    j->whole_seq = j->start->has_ends ? j->start->whole_seq : j->state_seq;
    for (const struct reader *r = j->readers; r < j->readers + j->n_readers; r++)
        if (r->is_sound && answers_fit(j, r, j->start, ENTRY_OF_CATALOG))
            j->whole_seq = min_u64(j->whole_seq, r->whole_seq);
    if (status || j->tail_seq) return status;
    return error_set(err, REPLOG_DATA_LOSS,
                     "no store can be read, and no WAL begins at seq 1: add the directory of "
                     "another member, or restore a backup");
}

/* After a crash, the states of the logs lack the blocks after whole_seq. An opening of the runs
 * derives them from the WAL. */
static replog_status store_ends(struct job *j, replog_error *err) {
    const struct run_key key = index_meta_key(INDEX_META_HEADER, 0);
    struct reader runs = {0};
    struct merge m = {.j = j, .section = catalog};
    struct store_scan *scan = NULL;
    struct store_op op;
    runs_header_put(&m.batch, &(struct runs_header){.whole_seq = j->whole_seq});
    replog_status status = store_batch_write(&m.batch, j->index, j->state_seq, err);
    store_batch_clear(&m.batch);
    if (!status)
        status = job_open_runs(j, j->index, j->wal, j->store_dir.text, true, &runs.store, err);
    if (!status) status = begin_scan(&m, &runs, catalog->from, catalog->to, &scan, &op, err);
    for (; !status; status = runs.store->ops->scan_next(scan, &op, err))
        store_batch_add(&m.batch, op.type, op.seq, op.key, op.value);
    end_scan(&m, &runs, scan, status, err);
    store_close(runs.store);
    store_batch_add(&m.batch, STORE_LOG_DELETE, 0, run_key_slice(&key), (struct slice){0});
    if (status == REPLOG_NOT_FOUND)
        status = store_batch_write(&m.batch, j->index, j->state_seq, err);
    store_batch_free(&m.batch);
    return status;
}

replog_status state_copy(struct job *j, replog_error *err) {
    bool lacks_blocks = !j->start->has_ends && j->start->whole_seq < j->state_seq;
    if (lacks_blocks)
        job_report(j,
                   "any records of named logs among seqs %" PRIu64 " to %" PRIu64
                   ", also intact ones: later records get their offsets",
                   j->start->whole_seq + 1, j->state_seq);
    if (!j->start->is_sound || (!j->start->has_ends && !lacks_blocks))
        job_report(
            j,
            "the proof that %s is whole at seq %" PRIu64 ": if a table is lost, keys, logs, "
            "users and ACLs may be missing, outdated, or back after their deletion. Copy the directories before you accept that",
            j->start->place->store_dir.text, j->state_seq);
    replog_status status = merge(&(struct merge){.j = j, .start = j->start, .to = j->index}, err);
    if (status == REPLOG_OK) status = j->index->ops->write(j->index, NULL, 0, j->state_seq, err);
    if (!status && !j->start->is_sound && !keys_note_lost(j, false, sections->from, sections->to))
        status = error_no_memory(err, "a key");
    /* After a gap in a log, its records would bring deleted keys back. So only damage counts. */
    if (!status && j->start->risk >= COST_OF_DOUBT &&
        !keys_note_lost(j, true, log_keys->from, log_keys->to))
        status = error_no_memory(err, "a key");
    if (!j->start->is_sound) j->doubtful = j->start->place;
    return status ? status : keys_replay(j, err);
}

replog_status state_complete(struct job *j, replog_error *err) {
    struct store *index = NULL;
    replog_status status =
        j->doubtful ? sources_open_index(j, j->doubtful, &index, err) : REPLOG_OK;
    if (!status && j->doubtful) status = unlisted_restore(j, index, err);
    if (index) sources_close_index(j, j->doubtful, index);
    if (!status && j->whole_seq != j->state_seq) status = store_ends(j, err);
    return status || !j->n_missing || !j->state_seq ? status : doubtful_complete(j, err);
}

void state_close(struct job *j) {
    for (size_t i = 0; i < j->n_readers; i++)
        if (!j->readers[i].is_sound && j->readers[i].store)
            j->io->close_store(j->io->ctx, j->readers[i].store);
    free(j->readers);
    j->readers = j->start = NULL;
    j->n_readers = 0;
}
