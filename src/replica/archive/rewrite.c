#include "replica/archive/rewrite.h"

#include "base/check.h"
#include "base/error.h"
#include "base/hash.h"
#include "state/entries/archived.h"

struct rewriting {
    struct duty *duty;
    struct store *store;
    const struct log_state *log;
    struct archive_record *record;
    struct buffer *blocks, piece;
    bool has_change;
};

static replog_status from_store(struct rewriting *w, replog_status status, replog_error *err) {
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(w->duty->replica, err);
    return status == REPLOG_OK || status == REPLOG_NOT_FOUND ? status : REPLOG_UNAVAILABLE;
}

/* Finds the first object that the log uses. Earlier ones may not be retired yet. */
static replog_status find_object(struct rewriting *w, struct archive_range *range,
                                 replog_error *err) {
    for (uint64_t seq = 0;; seq = range->last_seq + 1) {
        replog_status status = archived_find_object(w->store, w->log->id, seq, range, err);
        if (status != REPLOG_OK) return from_store(w, status, err);
        if (range->log_id != w->log->id) return REPLOG_NOT_FOUND;
        if (range->last_seq >= w->log->first_seq) return REPLOG_OK;
    }
}

static replog_status read_once(struct rewriting *w, const struct archived_piece *p,
                               replog_error *err) {
    replog_status status = archive_link_get(w->duty->link, p->object, p->offset,
                                            p->piece.part.bytes, &w->piece, &(unsigned){0}, err);
    if (status != REPLOG_OK || hash64(w->piece.data, w->piece.size_bytes) == p->piece.hash)
        return status;
    struct archive_name name = duty_name(w->duty, IN_LOGS);
    name.history = p->object;
    return error_set(err, REPLOG_DATA_LOSS, "%s is damaged in the archive",
                     archive_path(&name).text);
}

static replog_status read_piece(struct rewriting *w, const struct archived_piece *p,
                                replog_error *err) {
    replog_status status = read_once(w, p, err);
    if (status == REPLOG_DATA_LOSS) status = read_once(w, p, err); /* a proxy may have failed */
    if (status != REPLOG_DATA_LOSS) return status;
    archive_link_report(w->duty->link, WORK_OF_READS, err);
    return REPLOG_NOT_FOUND;
}

/* Returns true if a truncation or retain_ms covers the block. The result only divides a piece:
 * trimmer.c drops blocks, according to monotonic clocks. */
static bool should_go(const struct rewriting *w, const struct block_header *h) {
    uint64_t now_us = archive_view_now_us(&w->duty->view);
    uint64_t age_ms = now_us > h->timestamp_us ? (now_us - h->timestamp_us) / 1000 : 0;
    if (!w->log->id) return block_last_seq(h) <= w->duty->view.dropping_seq;
    return log_mark_of(h).data_seq <= w->log->drop_upto ||
           (w->log->retain_ms && age_ms >= w->log->retain_ms);
}

/* Takes over the blocks of an old piece that are not dropped. They become two pieces if the log
 * begins with blocks that should go, and those end within it. */
static replog_status add_piece(struct rewriting *w, const struct archived_piece *old) {
    struct archive_record *r = w->record;
    struct archive_piece *p = NULL;
    struct block_header h;
    bool goes = r->n == 0;
    for (size_t at = 0; at < w->piece.size_bytes; at += h.length) {
        const uint8_t *bytes = w->piece.data + at;
        CHECK(block_peek(bytes, w->piece.size_bytes - at, &h, NULL) == REPLOG_OK);
        if (old->before.bytes + at < w->log->dropped.bytes) continue;
        bool divides = p && goes && p->part.records && !should_go(w, &h);
        goes = goes && should_go(w, &h);
        w->has_change |= divides;
        if ((!p || divides) && r->n == ARCHIVE_MAX_ITEMS) return REPLOG_NOT_FOUND;
        if (!p || divides) (p = &r->pieces[r->n++])->first_seq = h.first_seq;
        archive_piece_add(p, &h);
        buffer_append(w->blocks, bytes, h.length);
    }
    if (p) p->last_seq = old->piece.last_seq;
    return REPLOG_OK;
}

/* Each piece must continue the blocks so far, or the store lacks one. */
static replog_status add_pieces(struct rewriting *w, const struct archive_range *range,
                                replog_error *err) {
    const struct log_state *log = w->log;
    uint64_t drop_upto = log->id ? log->drop_upto : w->duty->view.dropping_seq;
    bool may_divide = log->retain_ms || drop_upto >= log->first_seq;
    struct archived_piece p;
    for (uint64_t seq = log->first_seq; seq <= range->last_seq; seq = p.piece.last_seq + 1) {
        replog_status status = from_store(w, archived_find(w->store, log->id, seq, &p, err), err);
        if (status != REPLOG_OK) return status;
        if (p.object.id != range->object.id ||
            p.before.bytes > log->dropped.bytes + w->blocks->size_bytes)
            return REPLOG_NOT_FOUND;
        w->has_change |= p.before.bytes - p.offset < log->dropped.bytes;
        status = w->has_change || may_divide ? read_piece(w, &p, err) : REPLOG_NOT_FOUND;
        if (status == REPLOG_OK) status = add_piece(w, &p);
        if (status != REPLOG_OK) return status;
        if (w->blocks->failed) return error_no_memory(err, "an object");
        may_divide = false;
    }
    return w->has_change && w->record->n > 0 ? REPLOG_OK : REPLOG_NOT_FOUND;
}

replog_status rewrite_prepare(struct duty *d, struct store *store, const struct log_state *log,
                              struct archive_record *r, struct buffer *blocks, replog_error *err) {
    struct rewriting w = {.duty = d, .store = store, .log = log, .record = r, .blocks = blocks};
    struct archive_range range;
    replog_status status =
        log_state_archived_bytes(log) ? find_object(&w, &range, err) : REPLOG_NOT_FOUND;
    if (status != REPLOG_OK) return status;
    *r = (struct archive_record){.change = ARCHIVE_REWRITE,
                                 .add = {.log_id = log->id,
                                         .upto_seq = range.last_seq,
                                         .before = log->dropped,
                                         .replaced = {range.object, range.first_seq}}};
    status = add_pieces(&w, &range, err);
    r->add.after_seq = r->pieces[0].first_seq - 1;
    buffer_free(&w.piece);
    return status;
}

bool rewrite_is_current(struct store *store, const struct archive_record *r) {
    struct archived_piece p;
    return archived_find(store, r->add.log_id, r->add.upto_seq, &p, NULL) == REPLOG_OK &&
           p.object.id == r->add.replaced.object.id;
}
