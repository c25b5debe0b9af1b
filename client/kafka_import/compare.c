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

/* Visits the records of a partition's log from an offset to its present end. */
static replog_status read_target(struct import *im, struct import_partition *p, uint64_t offset,
                                 source_visit *visit, void *user, replog_error *err) {
    replog_client *log = NULL;
    replog_reader *reader = NULL;
    replog_entry e;
    replog_status status = replog_client_log(im->cli.client, partition_log(p).text, &log, err);
    if (!status)
        status = replog_reader_open(
            log, &(replog_read_options){.has_from_offset = true, .from_offset = offset}, &reader,
            err);
    while (!status && !(status = replog_reader_next(reader, 0, &e, err))) {
        struct import_record r = {0,
                                  e.op,
                                  {e.key, e.key_bytes},
                                  {e.value, e.value_bytes},
                                  replog_reader_extras(reader),
                                  KAFKA_PLAIN};
        (void)replog_reader_offset(reader, &r.offset);
        status = visit(user, p, &r, err);
        if (!status) status = import_check_signal(err);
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

static replog_status note_key(void *user, struct import_partition *p, const struct import_record *r,
                              replog_error *err) {
    struct pass *pass = user;
    (void)err;
    uint64_t hash = fold(0, r->key.data, r->key.size_bytes);
    bool has_key = r->key.size_bytes || replog_extras_empty_key(r->extras);
    if (pass->side == 0) p->last_record = r->offset;
    if (!has_key || (hash >> 32) % pass->n_parts != pass->part || pass->is_full) return REPLOG_OK;
    struct key *key =
        pass->keys.n < MOST_KEYS ? copy_table_add(&pass->keys, sizeof *key, hash) : NULL;
    bool deletes = r->op == REPLOG_OP_DELETE || replog_extras_null_value(r->extras);
    if (key) key->digests[pass->side] = deletes ? 0 : fold_record(0, r);
    pass->is_full = !key;
    if (pass->is_full) p->to = p->from;
    return REPLOG_OK;
}

static replog_status run_pass(struct import *im, struct import_partition *p, struct pass *pass,
                              uint64_t *n_different, replog_error *err) {
    p->from = p->low;
    p->to = p->next;
    pass->side = 0;
    replog_status status = source_read(im, (struct source_reading){p, 1, note_key, pass, 0}, err);
    pass->side = 1;
    if (!status && !pass->is_full && !p->is_stopped)
        status = read_target(im, p, p->low, note_key, pass, err);
    const struct key *keys = pass->keys.items;
    for (size_t i = 0; i < pass->keys.n && !pass->is_full; i++)
        *n_different += keys[i].digests[0] != keys[i].digests[1];
    copy_table_clear(&pass->keys);
    return status;
}

/* A difference proves nothing if Kafka has later records, which may have replaced some. */
static replog_status compare_keys(struct import *im, struct import_partition *p,
                                  replog_error *err) {
    struct pass pass = {.n_parts = 1};
    uint64_t n_different = 0;
    p->last_record = p->low;
    while (pass.part < pass.n_parts && !p->is_stopped) {
        if (run_pass(im, p, &pass, &n_different, err)) return err->status;
        if (pass.is_full && pass.n_parts > UINT16_MAX) return error_no_memory(err, "the keys");
        if (pass.is_full) n_different = 0;
        pass = pass.is_full ? (struct pass){.n_parts = 4 * pass.n_parts}
                            : (struct pass){.part = pass.part + 1, .n_parts = pass.n_parts};
    }
    p->has_tried_keys = true;
    if (n_different && !source_has_grown(p))
        import_stop(im, p,
                    "it has changed underneath: %" PRIu64
                    " keys differ. Kafka may have removed tombstones "
                    "before they were copied (delete.retention.ms). To go on, " IMPORT_AGAIN,
                    n_different);
    if (n_different || p->is_stopped) return REPLOG_OK;
    p->has_tried_keys = false;
    p->receipt.needs_keys = 0;
    p->receipt.anchor = p->last_record;
    p->compared = p->next;
    return REPLOG_OK;
}

/* ---- Ranges */

static replog_status note_source(void *user, struct import_partition *p,
                                 const struct import_record *r, replog_error *err) {
    (void)err;
    ((struct import *)user)->n_compared += r->offset >= p->compared;
    p->tally = fold_record(p->tally, r);
    p->last_record = r->offset;
    return REPLOG_OK;
}

static replog_status note_target(void *user, struct import_partition *p,
                                 const struct import_record *r, replog_error *err) {
    (void)p, (void)err;
    *(uint64_t *)user = fold_record(*(uint64_t *)user, r);
    return REPLOG_OK;
}

static uint64_t range_start(const struct import_partition *p) {
    return max_u64(p->receipt.anchor, p->low);
}

static replog_status compare_range(struct import *im, struct import_partition *p,
                                   replog_error *err) {
    uint64_t digest = 0;
    if (read_target(im, p, range_start(p), note_target, &digest, err)) return err->status;
    if (digest == p->tally) {
        p->receipt.anchor = p->last_record;
        p->compared = p->next;
    } else if (partition_compacts(p)) {
        p->receipt.needs_keys = 1;
    } else {
        import_stop(
            im, p,
            "it has changed underneath: the records between the offsets %" PRIu64 " and %" PRIu64
            " differ. Kafka's topic was truncated or created again, or a program writes to the copy. To go on, " IMPORT_AGAIN,
            range_start(p), p->next);
    }
    return REPLOG_OK;
}

replog_status compare_round(struct import *im, replog_error *err) {
    EACH_PARTITION (im, p) {
        bool is_due = partition_is_open(p) && !p->receipt.needs_keys && p->compared < p->next &&
                      p->low < p->next;
        p->from = p->last_record = range_start(p);
        p->to = is_due ? p->next : 0;
        p->tally = 0;
    }
    if (source_read(
            im, (struct source_reading){im->partitions, im->n_partitions, note_source, im, 0}, err))
        return err->status;
    EACH_PARTITION (im, p) {
        if (!partition_is_open(p)) continue;
        if (p->to && compare_range(im, p, err)) return err->status;
        if (p->receipt.needs_keys && p->next == p->end && !p->has_tried_keys &&
            compare_keys(im, p, err))
            return err->status;
    }
    return REPLOG_OK;
}
