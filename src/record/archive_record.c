#include "record/archive_record.h"

#include "base/error.h"

#define BYTES_OF(field) sizeof(((struct archive_record *)0)->field)

enum { HAS_OPEN_ID = 0x80 };

static const struct layout {
    const char *name;
    size_t head_bytes, item_bytes;
} layouts[ARCHIVE_LAST_CHANGE + 1] = {
    [ARCHIVE_ENABLE] = {"enable", BYTES_OF(enable), 0},
    [ARCHIVE_PLAN] = {"plan", BYTES_OF(plan), 0},
    [ARCHIVE_ADD] = {"add", BYTES_OF(add) - BYTES_OF(add.replaced), BYTES_OF(pieces[0])},
    [ARCHIVE_RETIRE] = {"retire", 0, BYTES_OF(retired[0])},
    [ARCHIVE_FORGET] = {"forget", 0, BYTES_OF(forgotten[0])},
    [ARCHIVE_ADOPTED] = {"adopted", 0, 0},
    [ARCHIVE_CHECKED] = {"checked", BYTES_OF(checked), 0},
    [ARCHIVE_REWRITE] = {"rewrite", BYTES_OF(add), BYTES_OF(pieces[0])},
};
_Static_assert(BYTES_OF(add) == BYTES_OF(fields), "the largest head");

const char *archive_change_name(enum archive_change change) {
    return layouts[change].name;
}

void archive_piece_add(struct archive_piece *piece, const struct block_header *h) {
    piece->last_seq = block_last_seq(h);
    piece->last_us = h->timestamp_us;
    log_mark_add(&piece->part, log_mark_of(h));
}

void archive_record_encode(const struct archive_record *r, struct buffer *out) {
    const struct layout *l = &layouts[r->change];
    buffer_u8(out, (uint8_t)(r->change | (r->open_id ? HAS_OPEN_ID : 0)));
    if (r->open_id) buffer_u64(out, r->open_id);
    for (size_t i = 0; i < l->head_bytes / 8; i++) buffer_u64(out, r->fields[i]);
    for (size_t i = 0; i < r->n * l->item_bytes / 8; i++) buffer_u64(out, r->item_fields[i]);
}

static bool is_sound_add(const struct archive_record *r) {
    uint64_t seq = r->add.after_seq;
    for (const struct archive_piece *p = r->pieces; p < r->pieces + r->n; p++) {
        if (p->first_seq <= seq || p->last_seq < p->first_seq) return false;
        if (p->part.bytes < BLOCK_HEADER_BYTES || p->part.bytes > 2ull * BLOCK_MAX_LARGE_BYTES)
            return false;
        seq = p->last_seq;
    }
    if (r->open_id && (r->n == 0 || r->open_id <= r->add.object.id)) return false;
    if (r->add.is_from_wal > 1 || (r->add.is_from_wal && r->add.log_id)) return false;
    return r->n ? seq == r->add.upto_seq : r->add.is_from_wal && seq < r->add.upto_seq;
}

static bool is_sound(const struct archive_record *r) {
    bool adds = r->change == ARCHIVE_ADD || r->change == ARCHIVE_REWRITE;
    if (r->open_id && !adds && r->change != ARCHIVE_PLAN) return false;
    if (r->change == ARCHIVE_ENABLE) return r->enable.cluster_id && r->enable.keep_ms;
    for (size_t i = 0; r->change == ARCHIVE_RETIRE && i < r->n; i++)
        if (r->retired[i].first_seq > r->retired[i].last_seq ||
            r->retired[i].last_seq == UINT64_MAX)
            return false;
    if (r->change == ARCHIVE_REWRITE)
        return !r->add.is_from_wal && r->add.replaced.object.id < r->add.object.id &&
               is_sound_add(r);
    return r->change != ARCHIVE_ADD || is_sound_add(r);
}

replog_status archive_record_decode(struct slice value, struct archive_record *r,
                                    replog_error *err) {
    struct cursor c = {.data = value.data, .size_bytes = value.size_bytes};
    uint8_t change = cursor_u8(&c);
    uint64_t open_id = change & HAS_OPEN_ID ? cursor_u64(&c) : 0;
    if (open_id) change ^= HAS_OPEN_ID;
    if (change >= ARCHIVE_ENABLE && change <= ARCHIVE_LAST_CHANGE) {
        const struct layout *l = &layouts[change];
        *r = (struct archive_record){.change = (enum archive_change)change, .open_id = open_id};
        for (size_t i = 0; i < l->head_bytes / 8; i++) r->fields[i] = cursor_u64(&c);
        if (l->item_bytes && !c.failed)
            r->n = min_u64((c.size_bytes - c.offset) / l->item_bytes, ARCHIVE_MAX_ITEMS);
        for (size_t i = 0; i < r->n * l->item_bytes / 8; i++) r->item_fields[i] = cursor_u64(&c);
        if (!c.failed && c.offset == c.size_bytes && is_sound(r)) return REPLOG_OK;
    }
    return error_set(err, REPLOG_DATA_LOSS, "ARCHIVE is malformed: it has %zu bytes",
                     value.size_bytes);
}
