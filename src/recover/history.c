/* Gives the new store its history. The files of runs in the first directory get a second name. None
 * of their bytes changes: a damaged run becomes a gap, and a gap is filled into a new file. */
#include "record/levels.h"
#include "recover/recover_impl.h"
#include "runs/readable.h"
#include "runs/rescue.h"
#include "runs/salvage.h"

struct gaps {
    struct hole *items; /* without blocks */
    size_t n, capacity;
};

/* Without a header, all blocks up to the state would become entries of the index. */
static replog_status begin_runs(struct job *j, const struct run_dir *dir, replog_error *err) {
    struct store_batch batch = {0};
    if (j->level < LEVEL_RUNS || run_dir_prepare(dir, NULL)) return REPLOG_OK;
    runs_header_put(&batch, &(struct runs_header){.whole_seq = UINT64_MAX});
    replog_status status = store_batch_write(&batch, j->index, j->state_seq, err);
    store_batch_free(&batch);
    return status;
}

replog_status history_inherit(struct job *j, replog_error *err) {
    const struct disk *disk = j->io->disk;
    const struct run_dir to = run_dir_of(disk, j->store_dir.text);
    const struct place *own = NULL;
    struct holes ignored;
    uint64_t last_file = 0;
    if (j->state_seq == 0) return REPLOG_OK;
    for (const struct place *s = j->sources; s < j->sources + PLACES; s++) {
        uint64_t file = s->has_store ? runs_last_file(disk, s->store_dir.text) : 0;
        if (file > last_file) own = s;
        last_file = max_u64(last_file, file);
    }
    struct salvage_job job = {.disk = disk, .index = j->index, .holes = &ignored};
    replog_status status = own ? sources_open_index(j, own, &job.old, err) : REPLOG_OK;
    if (status || !job.old) return status ? status : begin_runs(j, &to, err);
    job.old_dir = own->store_dir.text;
    job.may_lack_tables = job.old != own->index;
    holes_init(&ignored);
    status = j->r->link_files(run_dir_of(disk, job.old_dir).path, to.path, err);
    if (status == REPLOG_OK) status = runs_salvage(&job, err);
    holes_free(&ignored);
    sources_close_index(j, own, job.old);
    return status;
}

/* ---- Sources that can be searched by seq */

static void take_from_index(const struct job *j, const struct place *s, struct hole *h) {
    const struct run_dir dir = run_dir_of(j->io->disk, s->store_dir.text);
    struct store_scan *scan = NULL;
    struct blob *memory = NULL;
    struct buffer plain = {0};
    struct store_op op;
    if (readable_scan(s->index, run_block_key((struct run_place){h->log.id, h->next_seq}),
                      run_block_key((struct run_place){h->log.id + 1, 0}), &scan, NULL))
        return;
    while (!hole_is_ready(h) && s->index->ops->scan_next(scan, &op, NULL) == REPLOG_OK) {
        struct run run = {.first_seq = run_place_of(op.type, op.key).seq};
        if (op.seq == RUN_ENTRY_SEQ && run_decode(&op, &run, NULL)) continue;
        if (run.first_seq > h->to_seq) break;
        if (op.seq != RUN_ENTRY_SEQ) {
            buffer_clear(&plain);
            run_item_append(&plain, &(struct run_item){run.first_seq, op.seq, op.value});
            run.bytes = (struct slice){plain.data, plain.size_bytes};
        }
        bool is_taken = !run_read(&dir, &run, &memory, NULL) && !hole_take(h, run.bytes, NULL);
        if (!is_taken && h->items.size_bytes) break;
    }
    s->index->ops->scan_close(scan);
    blob_unref(memory);
    buffer_free(&plain);
}

/* The offsets of blocks from the WAL are counted, so none may be lost among them. */
static void take_blocks(const struct job *j, struct hole *h) {
    for (const struct place *s = j->sources; s < j->sources + j->n_sources; s++)
        if (s->index && !hole_is_ready(h)) take_from_index(j, s, h);
    for (size_t i = 0; i < j->n_lost; i++)
        if (j->lost[i].from <= h->to_seq && j->lost[i].to >= h->next_seq) return;
    if (!hole_is_ready(h)) hole_take_from_wal(h, j->wal);
}

/* Mends the place at which a read has failed, or adds it to `gaps` and moves *seq past it. */
static replog_status mend(struct job *j, const struct log_state *log, uint64_t *seq,
                          struct gaps *gaps, replog_error *err) {
    struct hole h;
    replog_status status = hole_find(j->store, log, *seq, &h, err);
    if (status == REPLOG_NOT_FOUND)
        return error_set(err, REPLOG_DATA_LOSS,
                         "the blocks of log %s do not fit its state at seq %" PRIu64, log->name,
                         *seq);
    if (status || h.is_run) return status ? status : hole_open_gap(j->store, &h, err);
    take_blocks(j, &h);
    if (h.items.failed || !ARRAY_GROW(gaps->items, gaps->n, gaps->capacity)) {
        status = error_no_memory(err, "a gap");
    } else if (h.items.size_bytes) {
        status = hole_fill(j->store, &h, &(bool){false}, err);
    } else {
        gaps->items[gaps->n++] = h;
        *seq = h.to_seq + 1;
    }
    buffer_free(&h.items);
    return status;
}

static replog_status walk(struct job *j, const struct log_state *log, uint64_t seq, uint64_t to_seq,
                          struct gaps *gaps, replog_error *err) {
    replog_status status = REPLOG_OK;
    while (status == REPLOG_OK && seq <= to_seq) {
        struct history_cursor c;
        struct history_block b;
        status = history_open(&c, j->store, log, seq, err);
        while (!status && seq <= to_seq && !(status = history_next(&c, &b, err)))
            seq = block_last_seq(&b.header) + 1;
        history_close(&c);
        if (status == REPLOG_DATA_LOSS) status = mend(j, log, &seq, gaps, err);
    }
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* ---- All other bytes */

static replog_status search_source(const struct job *j, const struct place *s,
                                   struct rescue *rescue, replog_error *err) {
    const struct run_dir dir = run_dir_of(j->io->disk, s->store_dir.text);
    struct buffer files = {0};
    replog_status status = run_dir_list(&dir, &files, err);
    if (files.size_bytes) qsort(files.data, files.size_bytes / 8, 8, array_compare_u64);
    for (size_t at = 0; status == REPLOG_OK && at < files.size_bytes; at += 8) {
        for (uint64_t offset = 0; status == REPLOG_OK;)
            status = rescue_from_file(rescue, &dir, get_u64(files.data + at), &offset, err);
        if (status == REPLOG_NOT_FOUND) status = REPLOG_OK;
    }
    buffer_free(&files);
    struct store *index = NULL;
    if (status == REPLOG_OK) status = sources_open_index(j, s, &index, err);
    if (status || !index) return status;
    status = rescue_from_index(rescue, index, &dir, err);
    sources_close_index(j, s, index);
    return status;
}

/* Fills the gaps as far as possible. If none has shrunk, saves them for the member. */
static replog_status search(struct job *j, struct gaps *gaps, bool *is_final, replog_error *err) {
    struct gaps old = *gaps;
    struct holes holes;
    struct rescue rescue = {.store = j->store, .holes = &holes};
    replog_status status = REPLOG_OK;
    holes_init(&holes);
    for (const struct hole *h = old.items; h < old.items + old.n; h++) {
        (void)holes_add(&holes, h->log.id, h->to_seq, 0);
        (void)holes_note_failure(&holes, (struct run_place){h->log.id, h->to_seq}, h, HOLE_WAITS, 1,
                                 &(struct unrepaired){0});
    }
    *gaps = (struct gaps){0};
    for (const struct place *s = j->sources; !status && s < j->sources + j->n_sources; s++)
        if (s->has_store) status = search_source(j, s, &rescue, err);
    /* Only the block before a gap shows that control records are missing. */
    for (const struct hole *h = old.items; !status && h < old.items + old.n; h++)
        status = walk(j, &h->log,
                      h->log.id || !h->previous.first_seq ? h->from_seq : h->previous.first_seq,
                      h->to_seq, gaps, err);
    *is_final = rescue.filled_bytes == 0;
    if (!status && *is_final) status = holes_save(&holes, j->io->disk, j->store_dir.text, err);
    holes_free(&holes);
    free(old.items);
    return status;
}

static void report(struct job *j, const struct hole *h) {
    uint64_t first_seq = max_u64(h->before.data_seq + 1, h->from_seq);
    if (h->log.id == 0)
        job_report(j, "any records of the default log among seqs %" PRIu64 " to %" PRIu64,
                   first_seq, h->to_seq);
    else
        job_report(
            j, "log %s, offsets %" PRIu64 " to %" PRIu64 ", among seqs %" PRIu64 " to %" PRIu64,
            h->log.name, h->before.records, h->after.records - 1, first_seq, h->after.data_seq);
}

replog_status history_complete(struct job *j, const struct log_table *logs, replog_error *err) {
    struct gaps gaps = {0};
    replog_status status = REPLOG_OK;
    const struct named_log *log = log_table_default(logs);
    for (size_t i = 0; !status && log; log = log_table_at(logs, i++))
        status =
            walk(j, &log->state, log_state_local_seq(&log->state), log->state.last_seq, &gaps, err);
    for (bool is_final = false; !status && gaps.n && !is_final;)
        status = search(j, &gaps, &is_final, err);
    for (size_t i = 0; !status && i < gaps.n; i++) report(j, &gaps.items[i]);
    free(gaps.items);
    return status;
}
