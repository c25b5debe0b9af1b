#include "client/cli/copy/copy_kept.h"

#include "base/error.h"
#include "base/hash.h"
#include "client/cli/copy/copy_timers.h"

enum {
    PACE_PAGES = 8, /* between two waits for the target's store */
    ROUNDS = 16     /* to catch up with the source's compaction */
};

/* ---- Preparing */

static replog_status check_target(struct copy *c, const replog_log_info *target) {
    if (!topic_has_kept(c->found_topic))
        return error_set(
            &c->err, REPLOG_FAILED_PRECONDITION,
            "the source is a compacted partition, and log %s cannot hold its older records: " START_AGAIN,
            c->name);
    if (target->records && start_of(target) == 0)
        return copy_refuse_target(c, "it lacks the older records of the source");
    if (!target->consumers || target->appended_records >= start_of(&c->original)) return REPLOG_OK;
    return error_set(
        &c->err, REPLOG_FAILED_PRECONDITION,
        "the consumers of log %s would miss the older records of the source: delete them, and create them after the copy",
        c->name);
}

replog_status copy_kept_prepare(struct copy *c, const replog_log_info *target) {
    struct kept_page page = {.max_bytes = 1};
    if (!has_kept_records(c)) return REPLOG_OK;
    if (target->id && check_target(c, target)) return c->err.status;
    replog_status status = client_export_kept(c->source, &c->original, &page, &c->err);
    blob_unref(page.message);
    if (status) return copy_explain(c, c->source, status);
    /* No log has this id, so the call changes no log. A refusal comes before the target exists. */
    status =
        client_import_kept(c->target, c->name, &(struct log_record){.id = UINT64_MAX}, &c->err);
    c->imports = true;
    return copy_explain_end(c, c->target, status);
}

/* ---- Comparing */

struct kept_reader {
    replog_client *client;
    const replog_log_info *log;
    struct kept_page page;
    struct kept_record record; /* its offset is UINT64_MAX after the last one */
};

/* Moves to the first record with at least that offset. */
static replog_status advance(struct copy *c, struct kept_reader *r, uint64_t offset) {
    struct log_record *page = &r->page.record;
    while (!r->page.message || r->record.offset < offset) {
        while (!kept_record_take(&page->kept, &r->record)) {
            replog_status status = client_export_kept(r->client, r->log, &r->page, &c->err);
            r->record.offset = UINT64_MAX;
            if (status || page->mark.records == page->from_offset)
                return copy_explain(c, r->client, status);
        }
    }
    return REPLOG_OK;
}

/* Without a view, no member can look a key up. A log may lack a PUT of the other log only if it has
 * a later record of that key. A `lack` is a key for which that record is still to be found. */
enum { SOURCE, TARGET };
struct lack {
    uint64_t hash;
    bool is_in[2];
};
struct lacks {
    struct copy_table table;
    uint64_t n[2];
};

static void set_lack(struct lacks *all, struct lack *lack, int side, bool lacks) {
    all->n[side] = all->n[side] + lacks - lack->is_in[side];
    lack->is_in[side] = lacks;
}

/* Notes a record that one log has, or both. Returns false if the table is full. */
static bool note_record(struct lacks *all, const struct kept_record *record, const bool has[2]) {
    replog_record r;
    (void)block_read_record(record->bytes.data, &r);
    bool is_put = r.op == REPLOG_OP_PUT, adds = is_put && has[SOURCE] != has[TARGET];
    if (!r.key_bytes && !(block_extras_of(&r).flags & EXTRA_EMPTY_KEY)) return true;
    uint64_t hash = hash64(r.key, r.key_bytes);
    struct lack *lack = adds ? copy_table_add(&all->table, sizeof *lack, hash)
                             : copy_table_find(&all->table, sizeof *lack, hash);
    for (int side = SOURCE; lack && side <= TARGET; side++) /* a DELETE does not replace a lack */
        set_lack(all, lack, side, has[side] ? lack->is_in[side] && !is_put && !has[!side] : is_put);
    return lack || !adds;
}

/* Reads one of the logs from `offset` on, until it has no lack left. */
static replog_status read_later(struct copy *c, struct lacks *all, int side, uint64_t offset) {
    replog_client *client = side == SOURCE ? c->source : c->target;
    replog_reader *reader = NULL;
    replog_entry e;
    if (!all->n[side]) return REPLOG_OK;
    replog_status status = replog_reader_open(
        client, &(replog_read_options){.has_from_offset = true, .from_offset = offset}, &reader,
        &c->err);
    while (!status && all->n[side] && !(status = replog_reader_next(reader, 0, &e, &c->err))) {
        struct lack *lack = copy_table_find(&all->table, sizeof *lack, hash64(e.key, e.key_bytes));
        if (lack) set_lack(all, lack, side, false);
    }
    replog_reader_close(reader);
    return copy_explain_end(c, client, status);
}

static replog_status compare_without_view(struct copy *c, uint64_t end_offset, bool *is_equal) {
    struct kept_reader logs[2] = {{.client = c->source, .log = &c->original},
                                  {.client = c->target, .log = &c->found}};
    const struct kept_record *source = &logs[SOURCE].record, *target = &logs[TARGET].record;
    struct lacks all = {0};
    replog_status status = REPLOG_OK;
    *is_equal = true;
    c->kept_records = 0;
    for (uint64_t offset = 0; !status && *is_equal; offset++) {
        status = advance(c, &logs[SOURCE], offset);
        if (!status) status = advance(c, &logs[TARGET], offset);
        offset = min_u64(source->offset, target->offset);
        if (status || offset >= end_offset) break;
        const bool has[2] = {source->offset == offset, target->offset == offset};
        *is_equal = !has[SOURCE] || !has[TARGET] || !slice_compare(source->bytes, target->bytes);
        c->kept_records += has[SOURCE];
        copy_show(c, "comparing older offsets", offset, end_offset);
        if (!note_record(&all, has[SOURCE] ? source : target, has))
            status = error_set(&c->err, REPLOG_RESOURCE_EXHAUSTED,
                               "the compaction of the two logs differs in too many keys, limit %d: "
                               "run the same command again when it has caught up",
                               COPY_MAX_ITEMS);
    }
    for (int side = SOURCE; side <= TARGET; side++) {
        if (!status && *is_equal) status = read_later(c, &all, side, end_offset);
        *is_equal &= all.n[side] == 0;
        blob_unref(logs[side].page.message);
    }
    copy_table_clear(&all.table);
    return status;
}

/* Returns true if the target has a record of the source, or its compaction may have removed it. */
static bool matches(const struct copy *c, const struct kept_record *source,
                    const struct kept_record *target) {
    if (target->offset == source->offset) return slice_compare(source->bytes, target->bytes) == 0;
    return source->seq == 0 || source->bytes.data[0] == REPLOG_OP_DELETE ||
           copy_timers_is_renewed(c, source);
}

/* Compares the records below end_offset, and counts them. A further record in the target is either
 * replaced, or shows in the comparison of the keys. `renews` also gives the keys their TTLs. */
static replog_status compare(struct copy *c, uint64_t end_offset, bool renews, bool *is_equal) {
    if (c->original.settings.no_kv) return compare_without_view(c, end_offset, is_equal);
    struct kept_reader source = {.client = c->source, .log = &c->original},
                       target = {.client = c->target, .log = &c->found};
    replog_status status = advance(c, &source, 0);
    *is_equal = true;
    c->kept_records = 0;
    while (!status && *is_equal && source.record.offset < end_offset) {
        status = advance(c, &target, source.record.offset);
        if (status) break;
        bool is_match = matches(c, &source.record, &target.record);
        if (!is_match && !source.page.marks_replaced) { /* only now are lookups worth their cost */
            blob_unref(source.page.message);
            source.page = (struct kept_page){.record.mark.records = source.record.offset,
                                             .marks_replaced = true};
            status = advance(c, &source, source.record.offset);
            continue;
        }
        *is_equal = is_match;
        c->kept_records++;
        copy_show(c, "comparing older offsets", source.record.offset, end_offset);
        if (renews && is_match) status = copy_timers_renew(c, &source.record);
        if (!status) status = advance(c, &source, source.record.offset + 1);
    }
    blob_unref(source.page.message);
    blob_unref(target.page.message);
    return status;
}

replog_status copy_report_other_keys(struct copy *c) {
    return error_set(
        &c->err, REPLOG_FAILED_PRECONDITION,
        "the keys of log %s differ from the source, whose compaction may have removed a tombstone since the copy began (delete.retention.ms): " START_AGAIN,
        c->name);
}

replog_status copy_kept_verify(struct copy *c) {
    bool is_equal;
    replog_status status = compare(c, c->first_offset, true, &is_equal);
    if (status || is_equal) return status;
    if (c->original.settings.no_kv) return copy_report_other_keys(c);
    return error_set(
        &c->err, REPLOG_DATA_LOSS,
        "the older records of log %s differ from the source after the copy: run 'replog verify' in both clusters",
        c->name);
}

/* ---- Importing */

/* Renews the state of a log, which must still have its id. The answer waits for the store. */
static replog_status renew(struct copy *c, replog_client *client, replog_log_info *log) {
    const replog_log_info before = *log;
    replog_status status = copy_find_log(c, client, before.name, log);
    if (status || log->id == before.id) return status;
    return copy_explain(
        c, client,
        error_set(&c->err, REPLOG_NOT_FOUND, "log %s was deleted during the copy", before.name));
}

/* Imports the page after *page. Prepares a smaller one instead if it exceeds the target's limit. */
static replog_status import_page(struct copy *c, struct kept_page *page) {
    replog_status status = client_export_kept(c->source, &c->original, page, &c->err);
    if (status) return copy_explain(c, c->source, status);
    page->record.id = c->found.id;
    status = client_import_kept(c->target, c->name, &page->record, &c->err);
    if (!status || replog_error_cause(&c->err) != REPLOG_CAUSE_MESSAGE_TOO_LARGE ||
        page->max_bytes == 1)
        return copy_explain(c, c->target, status);
    page->max_bytes /= 2;
    page->record.mark.records = page->record.from_offset;
    return REPLOG_OK;
}

/* Imports pages up to the first block of c->original, which may move on meanwhile. */
static replog_status import_round(struct copy *c) {
    struct kept_page page = {.record.mark.records = c->found.appended_records,
                             .max_bytes = KEPT_PAGE_BYTES};
    replog_status status = REPLOG_OK;
    for (uint64_t n = 1; !status && page.record.mark.records < start_of(&c->original); n++) {
        copy_show(c, "copying older offsets", page.record.mark.records, start_of(&c->original));
        status = import_page(c, &page);
        if (!status && n % PACE_PAGES == 0) status = renew(c, c->target, &c->found);
    }
    blob_unref(page.message);
    return status ? status : renew(c, c->target, &c->found);
}

replog_status copy_kept_records(struct copy *c) {
    bool is_equal = true;
    bool is_compared = c->first_offset == start_of(&c->found); /* or there is nothing to compare */
    replog_status status =
        is_compared ? REPLOG_OK : compare(c, start_of(&c->found), false, &is_equal);
    if (!status && !is_equal)
        return copy_refuse_target(c, "its older records differ from the source");
    for (int round = 0; !status && round < ROUNDS; round++) {
        status = renew(c, c->source, &c->original);
        c->first_offset = start_of(&c->original);
        if (status || start_of(&c->found) == c->first_offset) return status;
        if (c->found.appended_bytes || start_of(&c->found) > c->first_offset)
            return copy_refuse_target(c, "it has compacted other records than the source");
        status = import_round(c);
    }
    if (status) return status;
    return error_set(&c->err, REPLOG_ABORTED,
                     "source: its compaction is faster than the copy. " HOLD_SOURCE
                     ": create one, and run the same command again");
}
