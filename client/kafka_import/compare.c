/* Each side's records in a range of offsets give one digest. Compaction may change such a range at
 * any time, on either side. A compacted partition that differs is therefore compared once more as a
 * whole, by the last record of each key. */
#include "client/kafka_import/compare.h"

#include <inttypes.h>

#include "base/error.h"
#include "base/hash.h"
#include "client/cli/copy/copy_table.h"
#include "client/kafka_import/source.h"

enum { MOST_KEYS = 1 << 22 }; /* in one pass; they take 128 MiB */

static uint64_t fold(uint64_t digest, const void *data, size_t size_bytes) {
    return hash128(size_bytes ? data : "", size_bytes, digest).low;
}

static uint64_t fold_record(uint64_t digest, const struct import_record *r) {
    int64_t time_ms = 0;
    replog_header h;
    bool has_time = replog_extras_event_time(r->extras, &time_ms);
    const uint64_t fields[] = {r->offset,
                               r->op,
                               has_time,
                               (uint64_t)time_ms,
                               replog_extras_empty_key(r->extras),
                               replog_extras_null_value(r->extras)};
    digest = fold(digest, fields, sizeof fields);
    digest = fold(fold(digest, r->key.data, r->key.size_bytes), r->value.data, r->value.size_bytes);
    for (size_t cursor = 0; replog_extras_next_header(r->extras, &cursor, &h);)
        digest = fold(fold(digest, h.name, h.name_bytes) + !h.value, h.value, h.value_bytes);
    return digest;
}

/* Visits the records of a lane's log from an offset to its present end. */
static replog_status read_target(struct import *im, struct lane *l, uint64_t offset,
                                 source_visit *visit, void *user) {
    replog_client *log = NULL;
    replog_reader *reader = NULL;
    replog_entry e;
    replog_status status = replog_client_log(im->k.client, lane_log(l).text, &log, &im->k.err);
    if (!status)
        status = replog_reader_open(
            log, &(replog_read_options){.has_from_offset = true, .from_offset = offset}, &reader,
            &im->k.err);
    if (!status) status = replog_reader_include_kept(reader, &im->k.err);
    while (!status && !(status = replog_reader_next(reader, 0, &e, &im->k.err))) {
        struct import_record r = {
            0, e.op, {e.key, e.key_bytes}, {e.value, e.value_bytes}, replog_reader_extras(reader)};
        (void)replog_reader_offset(reader, &r.offset);
        status = visit(user, l, &r);
        if (!status) status = import_check_signal(im);
    }
    replog_reader_close(reader);
    replog_client_close(log);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* ---- Keys */

struct key {
    uint64_t hash;
    uint64_t
        digests[2]; /* of its last record in the source and in the target; 0: it has no value */
};

/* A pass has the keys whose hashes have the remainder `part`. */
struct pass {
    struct copy_table keys;
    uint64_t part, n_parts;
    int side;
    bool is_full;
};

static replog_status note_key(void *user, struct lane *l, const struct import_record *r) {
    struct pass *p = user;
    uint64_t hash = fold(0, r->key.data, r->key.size_bytes);
    bool has_key = r->key.size_bytes || replog_extras_empty_key(r->extras);
    if (p->side == 0) l->last_record = r->offset;
    if (!has_key || (hash >> 32) % p->n_parts != p->part || p->is_full) return REPLOG_OK;
    struct key *key = p->keys.n < MOST_KEYS ? copy_table_add(&p->keys, sizeof *key, hash) : NULL;
    bool deletes = r->op == REPLOG_OP_DELETE || replog_extras_null_value(r->extras);
    if (key) key->digests[p->side] = deletes ? 0 : fold_record(0, r);
    p->is_full = !key;
    if (p->is_full) l->to = l->from;
    return REPLOG_OK;
}

static replog_status run_pass(struct import *im, struct lane *l, struct pass *p,
                              uint64_t *n_different) {
    l->from = l->low;
    l->to = l->next;
    p->side = 0;
    replog_status status = source_read(im, (struct source_reading){l, 1, note_key, p, 0});
    p->side = 1;
    if (!status && !p->is_full && !l->is_stopped) status = read_target(im, l, l->low, note_key, p);
    const struct key *keys = p->keys.items;
    for (size_t i = 0; i < p->keys.n && !p->is_full; i++)
        *n_different += keys[i].digests[0] != keys[i].digests[1];
    copy_table_clear(&p->keys);
    return status;
}

/* A difference proves nothing if Kafka has later records, which may have replaced some. */
static replog_status compare_keys(struct import *im, struct lane *l) {
    struct pass p = {.n_parts = 1};
    uint64_t n_different = 0;
    l->last_record = l->low;
    while (p.part < p.n_parts && !l->is_stopped) {
        if (run_pass(im, l, &p, &n_different)) return im->k.err.status;
        if (p.is_full && p.n_parts > UINT16_MAX) return error_no_memory(&im->k.err, "the keys");
        if (p.is_full) n_different = 0;
        p = p.is_full ? (struct pass){.n_parts = 4 * p.n_parts}
                      : (struct pass){.part = p.part + 1, .n_parts = p.n_parts};
    }
    l->has_tried_keys = true;
    if (n_different && !source_has_grown(im, l))
        import_stop(im, l,
                    "it has changed underneath: %" PRIu64
                    " keys differ. Kafka may have removed tombstones "
                    "before they were copied (delete.retention.ms). To go on, " IMPORT_AGAIN,
                    n_different);
    if (n_different || l->is_stopped) return REPLOG_OK;
    l->receipt.needs_keys = 0;
    l->receipt.anchor = l->last_record;
    l->compared = l->next;
    return REPLOG_OK;
}

/* ---- Ranges */

static replog_status note_source(void *user, struct lane *l, const struct import_record *r) {
    ((struct import *)user)->n_compared += r->offset >= l->compared;
    l->tally = fold_record(l->tally, r);
    l->last_record = r->offset;
    return REPLOG_OK;
}

static replog_status note_target(void *user, struct lane *l, const struct import_record *r) {
    (void)l;
    *(uint64_t *)user = fold_record(*(uint64_t *)user, r);
    return REPLOG_OK;
}

static uint64_t range_start(const struct lane *l) {
    return max_u64(l->receipt.anchor, l->low);
}

static replog_status compare_range(struct import *im, struct lane *l) {
    uint64_t digest = 0;
    if (read_target(im, l, range_start(l), note_target, &digest)) return im->k.err.status;
    if (digest == l->tally) {
        l->receipt.anchor = l->last_record;
        l->compared = l->next;
    } else if (lane_compacts(l)) {
        l->receipt.needs_keys = 1;
    } else {
        import_stop(
            im, l,
            "it has changed underneath: the records between the offsets %" PRIu64 " and %" PRIu64
            " differ. Kafka's topic was truncated or created again, or a program writes to the copy. To go on, " IMPORT_AGAIN,
            range_start(l), l->next);
    }
    return REPLOG_OK;
}

replog_status compare_round(struct import *im) {
    EACH_LANE (im, l) {
        bool is_due =
            lane_is_open(l) && !l->receipt.needs_keys && l->compared < l->next && l->low < l->next;
        l->from = l->last_record = range_start(l);
        l->to = is_due ? l->next : 0;
        l->tally = 0;
    }
    if (source_read(im, (struct source_reading){im->lanes, im->n_lanes, note_source, im, 0}))
        return im->k.err.status;
    EACH_LANE (im, l) {
        if (!lane_is_open(l)) continue;
        if (l->to && compare_range(im, l)) return im->k.err.status;
        if (l->receipt.needs_keys && l->next == l->end && !l->has_tried_keys && compare_keys(im, l))
            return im->k.err.status;
    }
    return REPLOG_OK;
}
