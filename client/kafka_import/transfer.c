/* A hidden record costs 8 bytes, and the old part of a compacted partition may lack billions of
 * offsets. So that part becomes kept records (LOG_IMPORT), whose gaps cost nothing. replog compacts
 * these at once. So they end at the first record that is young, or that a group has yet to read.
 *
 * Each record takes the codec of its batch along, with which replog compresses it again. */
#include "client/kafka_import/transfer.h"

#include <inttypes.h>

#include "base/clock.h"
#include "base/error.h"
#include "client/kafka_import/source.h"
#include "client/kafka_import/target.h"
#include "client/kafka_import/unread.h"
#include "client/lib/calls/batch.h"
#include "client/lib/calls/probe.h"
#include "client/lib/calls/record_extras.h"
#include "record/levels.h"

enum {
    ROUND_MS = 10000, /* so the comparison finds the records in the caches of both sides */
    BATCH_BYTES = 256 << 10,
    PAGE_BYTES = 1 << 20,
    PACE_PAGES = 8, /* between two waits for the target's store */
    OLD_MS = 3600000
};

/* The records of one partition that are not yet sent: a batch, or else a page of kept records. */
struct transfer {
    struct import *im;
    struct import_partition *partition;
    replog_batch *batch;
    enum kafka_codec codec; /* of the records in `batch` */
    struct buffer page;
    uint64_t page_offset, n_pages;
    bool has_sent, has_hidden;
    bool keeps_codecs; /* the target has LEVEL_KEPT_CODECS */
};

/* With compact,delete, the check of retention.bytes could not count kept records. */
static bool takes_kept(const struct import_partition *p) {
    return !p->has_appends &&
           settings_record(&p->topic->settings).topic[TOPIC_POLICY] == TOPIC_COMPACTS;
}

/* ---- Appends */

/* An append that the target may refuse travels alone, since later ones would take its offsets. */
static replog_status send_batch(struct transfer *x, bool is_first_of_kind, replog_error *err) {
    struct import *im = x->im;
    replog_client *log;
    if (!replog_batch_count(x->batch)) return REPLOG_OK;
    bool is_alone =
        is_first_of_kind || !x->has_sent || replog_batch_bytes(x->batch) > REPLOG_MAX_VALUE_BYTES;
    if (replog_client_log(im->cli.client, partition_log(x->partition).text, &log, err))
        return err->status;
    client_batch_set_codec(x->batch, x->codec);
    x->codec = KAFKA_PLAIN;
    window_send(&im->window, log, x->batch, (replog_append_options){0});
    replog_client_close(log);
    x->has_sent = x->partition->has_appends = true;
    return target_await(im, is_alone ? 0 : REPLOG_MAX_INFLIGHT - 1, err);
}

static replog_status hide(struct transfer *x, uint64_t upto, replog_error *err) {
    struct import_partition *p = x->partition;
    replog_status status = p->next < upto ? send_batch(x, false, err) : REPLOG_OK;
    while (!status && p->next < upto) {
        uint64_t n = min_u64(upto - p->next, WINDOW_GAP_RECORDS);
        status = client_batch_hide(x->batch, n, err);
        if (!status) status = send_batch(x, !x->has_hidden, err);
        x->has_hidden = true;
        p->next += n;
    }
    return status;
}

/* ---- Kept records */

static replog_status send_page(struct transfer *x, replog_error *err) {
    struct import *im = x->im;
    const struct log_name name = partition_log(x->partition);
    const struct log_record record = {.change = LOG_IMPORT,
                                      .id = x->partition->receipt.log_id,
                                      .from_offset = x->page_offset,
                                      .mark.records = x->partition->next,
                                      .kept = {x->page.data, x->page.size_bytes}};
    if (x->page.failed) return error_no_memory(err, "kept records");
    if (record.from_offset == record.mark.records) return REPLOG_OK;
    replog_status status = client_import_kept(im->cli.client, name.text, &record, err);
    if (!status && ++x->n_pages % PACE_PAGES == 0)
        status = client_find_log(im->cli.client, name.text, 0, &(struct listed_log){0}, err);
    x->page_offset = x->partition->next;
    buffer_clear(&x->page);
    return status;
}

/* Its time of append is the present one, so that a tombstone stays as long as it may in Kafka. */
static replog_status keep(struct transfer *x, const struct import_record *r, replog_error *why) {
    struct block_builder b;
    block_begin(&b);
    b.may_be_large = true;
    replog_status status =
        block_add_with(&b, r->op, r->key, r->value, &r->extras->draft->fields, why);
    if (!status)
        kept_record_encode(&(struct kept_record){r->offset,
                                                 0,
                                                 clock_wall_us(),
                                                 {b.blob->data + BLOCK_HEADER_BYTES,
                                                  b.blob->size_bytes - BLOCK_HEADER_BYTES},
                                                 x->keeps_codecs ? (uint8_t)r->codec : 0},
                           &x->page);
    block_builder_free(&b);
    return status;
}

static bool is_old(const struct transfer *x, const struct import_record *r) {
    int64_t time_ms = 0, now_ms = (int64_t)x->im->surveyed_ms;
    int64_t lag_ms = x->partition->topic->settings.values[SETTING_MIN_LAG_MS];
    (void)replog_extras_event_time(r->extras, &time_ms);
    return time_ms < now_ms - (lag_ms > OLD_MS ? lag_ms : OLD_MS);
}

/* ---- A round */

static replog_status flush(struct transfer *x, replog_error *err) {
    if (!x->partition) return REPLOG_OK;
    return takes_kept(x->partition) && !replog_batch_count(x->batch) ? send_page(x, err)
                                                                     : send_batch(x, false, err);
}

static replog_status turn_to(struct transfer *x, struct import_partition *p, replog_error *err) {
    replog_status status = x->partition == p ? REPLOG_OK : flush(x, err);
    if (x->partition != p) x->page_offset = p->next;
    x->partition = p;
    return status;
}

/* Extends the kept records of the partition over a gap, at most up to that offset. */
static void keep_gap(struct import_partition *p, uint64_t offset) {
    p->next = max_u64(p->next, min_u64(offset, p->unread));
}

/* Ends them there, unless they have ended. */
static replog_status end_kept(struct transfer *x, uint64_t offset, replog_error *err) {
    if (!takes_kept(x->partition)) return REPLOG_OK;
    keep_gap(x->partition, offset);
    replog_status status = send_page(x, err);
    x->partition->has_appends = true;
    return status;
}

/* Kafka may have values above its present limit, or compressed ones. */
static replog_status permit_value(struct import *im, struct import_partition *p, size_t size_bytes,
                                  replog_error *err) {
    uint8_t list[GIVEN_MAX_BYTES];
    replog_log_info log = {.id = p->receipt.log_id};
    if (size_bytes <= max_u64(p->max_value_bytes, REPLOG_MAX_VALUE_BYTES) ||
        size_bytes > REPLOG_MAX_LARGE_VALUE_BYTES)
        return REPLOG_OK;
    memcpy(log.name, partition_log(p).text, sizeof log.name);
    p->max_value_bytes = (uint32_t)max_u64(size_bytes, LARGE_ABOVE_BYTES + 1);
    return client_set_partition(im->cli.client, &log, (const uint64_t[TOPIC_SETTINGS]){0},
                                large_change(p->max_value_bytes, list), err);
}

static replog_status take_record(void *user, struct import_partition *p,
                                 const struct import_record *r, replog_error *err) {
    struct transfer *x = user;
    struct import *im = x->im;
    size_t size_bytes = r->key.size_bytes + r->value.size_bytes + replog_extras_bytes(r->extras);
    replog_error why;
    if (turn_to(x, p, err) || permit_value(im, p, r->value.size_bytes, err)) return err->status;
    bool is_kept = takes_kept(p) && r->offset < p->unread && is_old(x, r);
    bool is_full =
        is_kept ? x->page.size_bytes + size_bytes > PAGE_BYTES
                : replog_batch_bytes(x->batch) + size_bytes > BATCH_BYTES || r->codec != x->codec;
    if ((!is_kept && (end_kept(x, r->offset, err) || hide(x, r->offset, err))) ||
        (is_full && flush(x, err)))
        return err->status;
    if (is_kept ? keep(x, r, &why)
                : client_batch_add(x->batch, r->op, r->key, r->value, r->extras, &why)) {
        if (why.status != REPLOG_INVALID_ARGUMENT) return error_copy(err, &why);
        import_stop(im, p,
                    "replog cannot take the record at offset %" PRIu64 ": %s. " SOURCE_LEAVE_OUT,
                    r->offset, why.text);
        return REPLOG_OK;
    }
    if (!is_kept) x->codec = r->codec;
    p->next = r->offset + 1;
    im->n_copied++;
    im->copied_bytes += size_bytes;
    return REPLOG_OK;
}

/* A copy that was too slow may have missed a tombstone. That concerns all records after the saved
 * end, also those of an interrupted round. */
static void note_time(const struct import *im, struct import_partition *p) {
    if (p->next > p->receipt.end && partition_compacts(p) &&
        clock_wall_us() / 1000 - p->receipt.reached_ms >= p->topic->source_tombstone_ms)
        p->receipt.needs_keys = 1;
    if (p->next == p->end) p->receipt.reached_ms = im->surveyed_ms;
}

static replog_status prepare_kept(struct transfer *x, replog_error *err) {
    struct status_reply reply;
    bool is_needed = false;
    EACH_PARTITION (x->im, p) is_needed |= p->from < p->to && takes_kept(p);
    if (!is_needed) return REPLOG_OK;
    replog_status status = client_get_status(x->im->cli.client, 0, &reply, err);
    x->keeps_codecs = !status && reply.feature_level >= LEVEL_KEPT_CODECS;
    return status ? status : unread_find(x->im, err);
}

/* Passes the offsets after the last record of a round. The last offset of a partition is always
 * appended, or Kafka's consumers could not reach the end. */
static replog_status pass_gap(struct transfer *x, struct import_partition *p, replog_error *err) {
    replog_status status = turn_to(x, p, err);
    if (!status && takes_kept(p) && p->from < p->end) keep_gap(p, p->from);
    if (status || p->next == p->from) return status;
    status = end_kept(x, p->from - 1, err);
    return status ? status : hide(x, p->from, err);
}

replog_status transfer_round(struct import *im, replog_error *err) {
    struct transfer x = {im, .batch = replog_batch_new()};
    if (!x.batch) return error_no_memory(err, "a batch");
    replog_batch_take_large(x.batch);
    EACH_PARTITION (im, p) {
        p->from = p->next;
        p->to = partition_is_open(p) ? p->end : 0;
        if (p->next == p->start) p->receipt.reached_ms = im->surveyed_ms;
    }
    replog_status status = prepare_kept(&x, err);
    if (!status)
        status = source_read(
            im,
            (struct source_reading){im->partitions, im->n_partitions, take_record, &x, ROUND_MS},
            err);
    EACH_PARTITION (im, p) {
        if (status || !partition_is_open(p)) continue;
        if (p->from > p->next) status = pass_gap(&x, p, err);
        note_time(im, p);
    }
    if (!status) status = flush(&x, err);
    if (!status) status = target_await(im, 0, err);
    replog_batch_free(x.batch);
    buffer_free(&x.page);
    return status;
}
