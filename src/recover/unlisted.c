/* Gives each log with intact blocks or keys a state that has them. Nothing else would read them. */
#include <stdio.h>

#include "record/levels.h"
#include "record/topic_names.h"
#include "recover/traces.h"
#include "state/compaction/compaction.h"
#include "state/entries/archived.h"
#include "state/entries/txn_store.h"

/* Reads the entries of one kind from a log on. Sets *id to the log of the first one, or else to 0,
 * and counts that log's entries up to `most`. */
static replog_status find_entries(struct store *index, uint8_t kind, uint64_t *id, uint64_t most,
                                  uint64_t *n, replog_error *err) {
    struct buffer bounds[2] = {{0}};
    struct store_scan *scan = NULL;
    struct store_op op;
    history_put_prefix(&bounds[0], (enum history_kind)kind, *id);
    buffer_u8(&bounds[1], kind + 1);
    replog_status status =
        history_open_scan(index, bounds, (struct store_range){0}, &scan, &(uint64_t){0}, err);
    for (*n = *id = 0; !status && *n < most && !(status = index->ops->scan_next(scan, &op, err));
         ++*n) {
        if (*n && *id != history_key_number(op.key, 0)) break;
        *id = history_key_number(op.key, 0);
    }
    if (scan) index->ops->scan_close(scan);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

static replog_status count_entries(struct store *index, uint8_t kind, uint64_t id, uint64_t most,
                                   uint64_t *n, replog_error *err) {
    uint64_t found = id;
    replog_status status = find_entries(index, kind, &found, most, n, err);
    if (found != id) *n = 0;
    return status;
}

/* ---- Ids */

static bool is_taken(const struct traces *t, uint64_t id) {
    for (size_t at = 0; at < t->deleted_ids.size_bytes; at += 8)
        if (get_u64(t->deleted_ids.data + at) == id) return true;
    for (size_t i = 0; i < t->n; i++)
        if (t->items[i].state.id == id) return true;
    return false;
}

/* A CREATE of a log that exists changes nothing. */
static bool has_creation(const struct job *j, const struct trace *log) {
    const struct log_state *s = &log->state;
    if (!log->created_seq || log->created_seq > j->state_seq) return false;
    return s->id ? s->id == log->created_seq : !s->last_seq || log->created_seq < s->first_seq;
}

/* Only the blocks of a log have its name. */
static replog_status name_orphans(struct traces *t, uint8_t kind, replog_error *err) {
    replog_status status;
    char name[32];
    for (uint64_t id = 1;
         !(status = find_entries(t->j->index, kind, &id, 1, &(uint64_t){0}, err)) && id &&
         id <= t->j->state_seq;
         id++) {
        if (is_taken(t, id)) continue;
        (void)snprintf(name, sizeof name, "recovered.%" PRIu64, id);
        struct trace *log = traces_get(t, slice_of_text(name));
        if (!log) return error_no_memory(err, "a list of logs");
        log->state.id = id;
        log->exists = true;
    }
    return status;
}

static replog_status assign_ids(struct traces *t, replog_error *err) {
    for (struct trace *log = t->items; log < t->items + t->n; log++)
        if (log->exists && !log->is_listed && has_creation(t->j, log))
            log->state.id = log->created_seq;
    replog_status status = name_orphans(t, HISTORY_KEYS, err);
    if (status == REPLOG_OK) status = name_orphans(t, COMPACTION_KEPT, err);
    for (struct trace *log = t->items; !status && log < t->items + t->n; log++) {
        if (!log->exists || log->state.id) continue;
        uint64_t id = log->state.last_seq ? log->state.first_seq - 1 : t->j->whole_seq;
        while (id && is_taken(t, id)) id--;
        if (!id) return error_set(err, REPLOG_DATA_LOSS, "no id fits log %s", log->state.name);
        log->state.id = id;
    }
    return status;
}

/* ---- States */

static replog_status add_pieces(struct store *index, struct trace *log, replog_error *err) {
    struct log_state *s = &log->state;
    struct archived_cursor c;
    struct archived_piece p;
    replog_status status = archived_open(&c, index, s->id, s->archived_seq + 1, err);
    while (!status && !(status = archived_next(&c, &p, err)) && p.log_id == s->id) {
        if (p.piece.last_seq < max_u64(log->floor_seq, log->is_listed ? s->first_seq : 0)) continue;
        if (!log->is_listed && !s->archived_seq) {
            s->first_seq = p.piece.first_seq;
            s->dropped = p.before;
        }
        s->archived_seq = p.piece.last_seq;
        s->archived = p.before;
        log_mark_add(&s->archived, p.piece.part);
        if (s->archived_seq > s->last_seq) s->end = s->archived;
        s->last_seq = max_u64(s->last_seq, s->archived_seq);
    }
    archived_close(&c);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* Makes kept records readable. Without blocks, the log ends after them. */
static replog_status add_kept(struct store *index, struct log_state *s, replog_error *err) {
    struct store_scan *scan = NULL;
    struct kept_entry entry;
    replog_status status = compaction_open(index, s->id, 0, &scan, err);
    while (!status && !(status = compaction_next(index, scan, UINT64_MAX, &entry, err))) {
        if (s->topic[TOPIC_POLICY] == TOPIC_DELETES) s->topic[TOPIC_POLICY] = TOPIC_HAS_COMPACTED;
        if (s->end.bytes) break;
        s->dropped.records = s->end.records = entry.last_offset + 1;
    }
    if (scan) index->ops->scan_close(scan);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

static replog_status give_settings(struct job *j, struct trace *log, replog_error *err) {
    struct log_state *s = &log->state;
    uint64_t n_keys;
    replog_status status = count_entries(j->index, HISTORY_KEYS, s->id, 1, &n_keys, err);
    s->no_kv = !n_keys && (log->flags & BLOCK_PACKED);
    if (has_creation(j, log)) { /* a later SET may have ended the retention */
        s->no_kv = !n_keys && (log->creation.flags & LOG_NO_KV);
        s->topic[TOPIC_LAST_PARTITION] = log->creation.topic[TOPIC_LAST_PARTITION];
    }
    if (!strcmp(s->name, GROUP_LOG)) s->topic[TOPIC_POLICY] = TOPIC_HAS_GROUPS;
    if (!s->last_seq) {
        s->first_seq = s->id + 1;
        s->last_seq = s->id;
    }
    job_report(j,
               "log %s, its settings, perhaps consumers, and any records before seq %" PRIu64
               ": records after it are back if they were dropped, but still on the disk",
               s->name, s->first_seq);
    return status ? status : add_kept(j->index, s, err);
}

/* A lost abort would commit records. So the log counts one that the store lacks (visibility.h). */
static replog_status doubt_outcomes(struct job *j, struct log_state *s, replog_error *err) {
    replog_status status =
        count_entries(j->index, TXN_STORE_ABORTED, s->id, UINT64_MAX, &s->txns.n_aborted, err);
    s->txns.n_aborted++;
    job_report(j,
               "log %s, the outcomes of its transactions: copy it with "
               "isolation.level=read_uncommitted, and delete it",
               s->name);
    return status;
}

static replog_status restore(struct job *j, struct trace *log, replog_error *err) {
    struct log_state *s = &log->state;
    struct store_batch batch = {0};
    struct buffer keys[2] = {{0}};
    replog_status status = add_pieces(j->index, log, err);
    if (status || (log->is_listed && s->last_seq == log->listed_seq)) return status;
    if (!log->is_listed) status = give_settings(j, log, err);
    if (!status && (log->flags & BLOCK_TXN)) status = doubt_outcomes(j, s, err);
    if (s->txns.owed_seq || s->txns.n_aborted) s->txns.owed_seq = s->last_seq;
    if (j->level >= LEVEL_PACKS) s->time_bound = UINT64_MAX;
    if (log->uncounted.to)
        job_report(j,
                   "log %s, any records among seqs %" PRIu64 " to %" PRIu64
                   ": later records get their offsets",
                   s->name, max_u64(log->uncounted.from, 1), log->uncounted.to);
    history_put_prefix(&keys[0], HISTORY_KEYS, s->id);
    history_put_prefix(&keys[1], HISTORY_KEYS, s->id + 1);
    if (!status && (keys[0].failed || keys[1].failed ||
                    !keys_note_lost(j, true, slice_of(&keys[0]), slice_of(&keys[1]))))
        status = error_no_memory(err, "a key");
    history_put_name(store_batch_key(&batch, STORE_LOG_PUT, s->time_bound), slice_of_text(s->name),
                     NULL);
    history_put_state(store_batch_value(&batch), s);
    if (!status) status = store_batch_write(&batch, j->index, j->state_seq, err);
    store_batch_free(&batch);
    buffer_free(&keys[0]);
    buffer_free(&keys[1]);
    return status;
}

replog_status unlisted_restore(struct job *j, struct store *index, replog_error *err) {
    struct traces t = {.j = j};
    replog_status status = traces_find(&t, index, err);
    if (status == REPLOG_OK) status = assign_ids(&t, err);
    for (size_t i = 0; !status && i < t.n; i++)
        if (t.items[i].exists) status = restore(j, &t.items[i], err);
    free(t.items);
    buffer_free(&t.deleted_ids);
    return status;
}
