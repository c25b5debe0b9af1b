#include "archive/reach.h"

#include <stdlib.h>

#include "archive/layout.h"
#include "backup/format.h"
#include "base/array.h"
#include "base/error.h"

enum { HEAD_BYTES = 4096 /* holds BEGIN and the block with seq 1 */ };

/* ---- Bases */

static replog_status read_head(void *user, void *data, size_t size_bytes, size_t *got,
                               replog_error *err) {
    struct slice *rest = user;
    (void)err;
    *got = (size_t)min_u64(size_bytes, rest->size_bytes);
    if (*got == 0) return REPLOG_OK;
    memcpy(data, rest->data, *got);
    *rest = (struct slice){rest->data + *got, rest->size_bytes - *got};
    return REPLOG_OK;
}

/* Lets the range begin with seq 1, if this first part of a base does. */
static replog_status extend_back(struct objects *o, const struct archive_name *part,
                                 struct reach_range *range, replog_error *err) {
    struct buffer head = {0};
    struct backup_item item;
    replog_error ignored;
    replog_status status = o->ops->get(o, archive_path(part).text, 0, HEAD_BYTES, &head, err);
    struct slice rest = {head.data, head.size_bytes};
    struct backup_reader *reader = backup_reader_new(read_head, &rest);
    if (!reader) status = error_no_memory(err, "a base");
    bool has_begun = status == REPLOG_OK && backup_next(reader, &item, &ignored) == REPLOG_OK;
    if (has_begun && backup_next(reader, &item, &ignored) == REPLOG_OK &&
        item.type == BACKUP_BLOCK && item.header.first_seq == 1)
        range->first_seq = backup_first_target(backup_reader_summary(reader), &range->first_us);
    backup_reader_free(reader);
    buffer_free(&head);
    return status == REPLOG_NOT_FOUND ? REPLOG_DATA_LOSS : status;
}

/* Adds a range for a base, unless a part is missing. */
static replog_status add_base(struct objects *o, const struct archive_name *base, bool is_first,
                              struct reach *r, replog_error *err) {
    uint64_t seq = base->base.store_seq, us = base->base.time_us;
    struct reach_range range = {seq, us, seq, us, seq};
    struct archive_walk w = archive_walk_parts(o, base);
    replog_status status = REPLOG_OK;
    for (uint64_t part = 1; part <= base->base.n_parts && status == REPLOG_OK; part++) {
        status = archive_walk_part(&w, base, part, err);
        if (status == REPLOG_OK && is_first && part == 1)
            status = extend_back(o, &w.last, &range, err);
    }
    archive_walk_end(&w);
    r->known_seq = max_u64(r->known_seq, seq);
    if (status != REPLOG_OK) return status == REPLOG_DATA_LOSS ? REPLOG_OK : status;
    if (!ARRAY_GROW(r->ranges, r->n, r->capacity)) return error_no_memory(err, "a list of bases");
    size_t at = r->n++;
    for (; at > 0 && r->ranges[at - 1].base_seq > seq; at--) r->ranges[at] = r->ranges[at - 1];
    r->ranges[at] = range;
    return REPLOG_OK;
}

/* ---- The WAL */

/* Extends each range that an object continues. The objects are ordered by their ends. */
static replog_status add_wal(struct objects *o, uint64_t cluster_id, struct reach *r,
                             replog_error *err) {
    struct archive_walk w = archive_walk_wal(o, cluster_id, 0);
    replog_status status;
    while ((status = archive_walk_next(&w, err)) == REPLOG_OK) {
        uint64_t last_seq = w.last.wal.last_seq;
        r->known_seq = max_u64(r->known_seq, last_seq);
        for (size_t i = 0; i < r->n && r->ranges[i].base_seq < last_seq; i++)
            if (w.last.wal.first_seq - 1 <= r->ranges[i].last_seq) r->ranges[i].last_seq = last_seq;
    }
    archive_walk_end(&w);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

static void join_ranges(struct reach *r) {
    size_t n = 0;
    for (size_t i = 0; i < r->n; i++) {
        struct reach_range next = r->ranges[i];
        if (n > 0 && next.first_seq - 1 <= r->ranges[n - 1].last_seq) {
            n--;
            next.first_seq = min_u64(next.first_seq, r->ranges[n].first_seq);
            next.first_us = min_u64(next.first_us, r->ranges[n].first_us);
        }
        r->ranges[n++] = next;
    }
    r->n = n;
}

/* Reads the time of the last block. Ends the range earlier if its last objects are damaged. */
static replog_status date_end(struct objects *o, uint64_t cluster_id, struct reach_range *range,
                              replog_error *err) {
    struct buffer blocks = {0};
    struct block_header h;
    replog_status status = REPLOG_DATA_LOSS;
    while (status == REPLOG_DATA_LOSS && range->last_seq > range->base_seq) {
        struct archive_walk w = archive_walk_wal(o, cluster_id, range->last_seq);
        status = archive_walk_next(&w, err);
        if (status == REPLOG_NOT_FOUND || (!status && w.last.wal.first_seq - 1 >= range->last_seq))
            status = error_set(err, REPLOG_ABORTED, "objects were deleted meanwhile: retry");
        if (status == REPLOG_OK) status = archive_get(o, &w.last, &blocks, err);
        if (status == REPLOG_DATA_LOSS)
            range->last_seq = max_u64(range->base_seq, w.last.wal.first_seq - 1);
        archive_walk_end(&w);
    }
    for (size_t at = 0; status == REPLOG_OK && at < blocks.size_bytes; at += h.length) {
        if (block_peek(blocks.data + at, blocks.size_bytes - at, &h, NULL) != REPLOG_OK) break;
        if (h.first_seq <= range->last_seq)
            range->last_us = max_u64(range->last_us, h.timestamp_us);
    }
    buffer_free(&blocks);
    return status == REPLOG_DATA_LOSS ? REPLOG_OK : status;
}

replog_status reach_find(struct objects *o, uint64_t cluster_id, struct reach *r,
                         replog_error *err) {
    struct archive_list bases = {0};
    replog_status status = archive_list(o, IN_BASES, cluster_id, &bases, err);
    for (size_t i = 0; i < bases.n && status == REPLOG_OK; i++)
        status = add_base(o, &bases.items[i], i == 0, r, err);
    free(bases.items);
    if (status == REPLOG_OK) status = add_wal(o, cluster_id, r, err);
    join_ranges(r);
    for (size_t i = 0; i < r->n && status == REPLOG_OK; i++)
        status = date_end(o, cluster_id, &r->ranges[i], err);
    return status;
}

uint64_t reach_hole_end(const struct reach *r, size_t range) {
    uint64_t seq = range + 1 < r->n ? r->ranges[range + 1].first_seq - 1 : r->known_seq;
    return seq > r->ranges[range].last_seq ? seq : 0;
}
