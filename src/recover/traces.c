#include "recover/traces.h"

#include "record/block_parts.h"
#include "runs/readable.h"
#include "runs/remains.h"

static replog_status no_memory(replog_error *err) {
    return error_no_memory(err, "a list of logs");
}

struct trace *traces_get(struct traces *t, struct slice name) {
    size_t i = 0;
    name.size_bytes = min_u64(name.size_bytes, REPLOG_MAX_NAME_BYTES);
    ARRAY_SKIP_WHILE(i, t->n, slice_compare(slice_of_text(t->items[i].state.name), name) < 0);
    if (i < t->n && slice_is(name, t->items[i].state.name)) return &t->items[i];
    if (!ARRAY_GROW(t->items, t->n, t->capacity)) return NULL;
    memmove(&t->items[i + 1], &t->items[i], (t->n++ - i) * sizeof *t->items);
    t->items[i] = (struct trace){0};
    memcpy(t->items[i].state.name, name.data, name.size_bytes);
    return &t->items[i];
}

static replog_status read_catalog(struct traces *t, replog_error *err) {
    struct store *index = t->j->index;
    struct buffer bounds[2] = {{0}};
    struct store_scan *scan = NULL;
    struct store_op op;
    history_put_name(&bounds[0], slice_of_text("\1"), NULL); /* after the default log */
    buffer_u8(&bounds[1], HISTORY_CATALOG + 1);
    replog_status status =
        history_open_scan(index, bounds, (struct store_range){0}, &scan, &(uint64_t){0}, err);
    while (!status && !(status = index->ops->scan_next(scan, &op, err))) {
        const uint8_t *name = op.key.data + 1;
        struct trace *log =
            traces_get(t, (struct slice){name, strnlen((const char *)name, op.key.size_bytes - 1)});
        status = log ? history_decode_log(&op, &log->state, err) : no_memory(err);
        if (status == REPLOG_NOT_FOUND) status = REPLOG_OK; /* a consumer */
        if (status != REPLOG_OK) break;
        log->exists = true;
        log->is_listed = log->state.id;
        log->listed_seq = log->state.last_seq;
    }
    if (scan) index->ops->scan_close(scan);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* Drops the state of a log that was deleted before that seq. A later one may have its name. */
static void forget(struct traces *t, struct trace *log, uint64_t seq) {
    struct log_state empty = {0};
    memcpy(empty.name, log->state.name, sizeof empty.name);
    buffer_u64(&t->deleted_ids, log->state.id);
    log->state = empty;
    log->is_listed = false;
    log->listed_seq = log->flags = 0;
    log->floor_seq = max_u64(log->floor_seq, seq);
}

/* Widens a state to a block with a known mark. Such blocks arrive in any order. */
static void add_block(struct trace *log, const struct block_header *h, struct log_mark before) {
    struct log_state *s = &log->state;
    if (!log->is_listed && (!s->last_seq || h->first_seq < s->first_seq)) {
        s->first_seq = h->first_seq;
        s->dropped = before;
    }
    if (h->first_seq > s->last_seq) {
        s->last_seq = block_last_seq(h);
        s->end = before;
        log_mark_add(&s->end, log_mark_of(h));
    }
    log->flags |= h->flags;
    log->exists = true;
}

/* ---- The store. Its blocks have marks. */

struct search {
    struct traces *t;
    struct store *index;
    struct run_dir dir;
    struct blob *memory;
    uint64_t id, floor_seq, known_seq; /* of the log whose entries are being read */
    struct buffer files;               /* the file of each run that is accounted for */
};

static replog_status take_items(void *user, struct slice items, replog_error *err) {
    struct search *s = user;
    struct history_block b;
    for (struct run_item item; run_item_take(&items, &item);) {
        if (run_item_decode(1, &item, &b, NULL) || !(b.header.flags & BLOCK_LOG)) continue;
        struct trace *log = traces_get(s->t, block_log_name(b.bytes, b.header.length));
        if (!log) return no_memory(err);
        log->floor_seq = max_u64(log->floor_seq, s->floor_seq);
        if (s->id && log->state.id == s->id) s->known_seq = log->listed_seq;
        if (item.key_seq < log->floor_seq || item.key_seq <= log->listed_seq ||
            item.key_seq > s->t->j->whole_seq)
            continue;
        bool begins_anew = !b.before.bytes && b.header.first_seq > log->state.last_seq;
        if (s->id ? log->state.id && log->state.id < s->id : begins_anew && log->state.end.bytes)
            forget(s->t, log, log->state.last_seq + 1);
        log->state.id = max_u64(log->state.id, s->id);
        add_block(log, &b.header, b.before);
    }
    return REPLOG_OK;
}

static uint64_t meta_of(const struct search *s, enum index_meta kind, uint64_t number) {
    const struct run_key key = index_meta_key((int)kind, number);
    uint64_t seq;
    return s->index->ops->get_log(s->index, run_key_slice(&key), NULL, &seq, NULL) ? 0 : seq;
}

static replog_status take_entry(void *user, const struct store_op *op, const struct run *entry,
                                replog_error *err) {
    struct search *s = user;
    const struct run_place last = run_place_of(op->type, op->key);
    struct buffer plain = {0};
    struct run run = *entry;
    if (last.id != s->id) {
        s->id = last.id;
        s->floor_seq = meta_of(s, INDEX_META_FLOOR, last.id);
        s->known_seq = 0;
    }
    if (op->seq != RUN_ENTRY_SEQ) {
        run_item_append(&plain, &(struct run_item){last.seq, op->seq, op->value});
        run.bytes = slice_of(&plain);
    }
    replog_status status = plain.failed ? no_memory(err) : REPLOG_OK;
    if (!status && last.seq > s->known_seq && !(status = run_read(&s->dir, &run, &s->memory, err)))
        status = take_items(s, run.bytes, err);
    if (!status && run.file) buffer_u64(&s->files, run.file);
    buffer_free(&plain);
    return status == REPLOG_DATA_LOSS ? REPLOG_OK : status;
}

/* Reads the files that have runs without a readable entry. Any others may have dropped ones. */
static replog_status search_files(struct search *s, replog_error *err) {
    struct buffer all = {0};
    const size_t n = s->files.size_bytes / 8;
    replog_status status = s->files.failed ? no_memory(err) : run_dir_list(&s->dir, &all, err);
    if (n) qsort(s->files.data, n, 8, array_compare_u64);
    s->id = s->floor_seq = 0;
    for (size_t at = 0; status == REPLOG_OK && at < all.size_bytes; at += 8) {
        uint64_t file = get_u64(all.data + at), offset = 0;
        size_t n_runs = array_count_below(s->files.data, n, 8, file + 1) -
                        array_count_below(s->files.data, n, 8, file);
        if (s->index && n_runs && n_runs == meta_of(s, INDEX_META_FILE, file)) continue;
        while (status == REPLOG_OK)
            status = remains_read(&s->dir, file, &offset, take_items, s, err);
        if (status == REPLOG_NOT_FOUND) status = REPLOG_OK;
    }
    buffer_free(&all);
    return status;
}

static replog_status search_store(struct traces *t, struct store *index, replog_error *err) {
    struct search s = {t, index, .dir = run_dir_of(t->j->io->disk, t->j->doubtful->store_dir.text)};
    struct readable walk = {.index = index, .dir = s.dir, .take = take_entry, .user = &s};
    replog_status status = index ? readable_walk(&walk, err) : REPLOG_OK;
    if (status == REPLOG_OK) status = search_files(&s, err);
    free(walk.hidden);
    blob_unref(s.memory);
    buffer_free(&s.files);
    return status;
}

/* ---- The WAL */

typedef bool block_fn(struct traces *t, const struct block_header *h, const uint8_t *bytes);

/* Notes the creations, deletions and trims of logs in a block. Ignores trims after state_seq,
 * because the replay applies those. */
static bool take_changes(struct traces *t, const struct block_header *h, const uint8_t *bytes) {
    const struct slice name =
        h->flags & BLOCK_LOG ? block_log_name(bytes, h->length) : (struct slice){0};
    struct log_record change;
    replog_record r;
    if (!name.size_bytes || !(h->flags & BLOCK_CONTROL)) return true;
    for (struct block_walk walk = {0}; block_next(bytes, h, &walk, &r);) {
        if (r.op != REPLOG_OP_LOG ||
            log_record_decode((struct slice){r.value, r.value_bytes}, &change, NULL))
            continue;
        struct trace *log = traces_get(t, name);
        if (!log) return false;
        if (change.change == LOG_TRIM && r.seq <= t->j->state_seq)
            log->floor_seq = max_u64(log->floor_seq, change.seq);
        if (change.change == LOG_DELETE && change.id >= log->state.id) {
            if (r.seq <= t->j->state_seq)
                forget(t, log, r.seq);
            else if (!log->state.id)
                log->state.id = change.id; /* for the replay */
            buffer_u64(&t->deleted_ids, change.id);
            log->floor_seq = r.seq;
            log->created_seq = 0;
        }
        if (change.change == LOG_CREATE && !log->created_seq) {
            log->created_seq = r.seq;
            log->creation = change;
        }
    }
    return true;
}

/* Returns the first seq from which the WAL has all blocks up to `seq`. */
static uint64_t unbroken_from(const struct job *j, uint64_t seq) {
    uint64_t from_seq = wal_first_seq(j->wal);
    for (size_t i = 0; i < j->n_lost && j->lost[i].to < seq; i++) from_seq = j->lost[i].to + 1;
    return from_seq;
}

/* Counts on from the end of the log. Blocks after whole_seq only show that it exists. */
static void add_unmarked(const struct job *j, struct trace *log, const struct block_header *h) {
    struct log_state *s = &log->state;
    bool is_first = !s->last_seq && log->created_seq && log->created_seq < h->first_seq;
    if (h->first_seq <= s->last_seq || h->first_seq < log->floor_seq ||
        (is_first && log->created_seq > j->state_seq))
        return;
    log->exists = true;
    if (h->first_seq > j->whole_seq) return;
    uint64_t from_seq = max_u64(is_first ? log->created_seq : s->last_seq + 1, log->floor_seq);
    uint64_t unbroken_seq = unbroken_from(j, h->first_seq);
    if (from_seq < unbroken_seq)
        log->uncounted = (struct seq_range){log->uncounted.from ? log->uncounted.from : from_seq,
                                            unbroken_seq - 1};
    if (is_first) s->end.records = log->creation.mark.records;
    add_block(log, h, s->end);
}

static bool take_parts(struct traces *t, const struct block_header *h, const uint8_t *bytes) {
    struct part part;
    for (struct part_walk walk = {0}; parts_next(bytes, h, &walk, &part);) {
        if (!part.log.size_bytes || !part_enters_log(&part)) continue;
        struct trace *log = traces_get(t, part.log);
        const struct block_header own = part_header(h, &part);
        if (!log) return false;
        add_unmarked(t->j, log, &own);
    }
    return true;
}

static replog_status walk_wal(struct traces *t, block_fn *take, replog_error *err) {
    struct wal_reader *reader = NULL;
    struct block_header h;
    const uint8_t *bytes;
    replog_status status = wal_reader_open(t->j->wal, wal_first_seq(t->j->wal), &reader, err);
    while (!status && !(status = wal_reader_next(reader, t->j->tail_seq, &h, &bytes, err)))
        if (!take(t, &h, bytes)) status = no_memory(err);
    wal_reader_close(reader);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

replog_status traces_find(struct traces *t, struct store *index, replog_error *err) {
    replog_status status = read_catalog(t, err);
    if (status == REPLOG_OK) status = walk_wal(t, take_changes, err);
    if (status == REPLOG_OK) status = search_store(t, index, err);
    if (status == REPLOG_OK) status = walk_wal(t, take_parts, err);
    return status || !t->deleted_ids.failed ? status : no_memory(err);
}
