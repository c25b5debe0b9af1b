#include "client/kafka_import/source.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "client/kafka_import/connection.h"

enum {
    SURVEY_PARTITIONS = 512, /* in one request: the lists of librdkafka take quadratic time */
    READ_PARTITIONS = 256,   /* at the same time */
    POLL_MS = 100,
    DRY_MS = 5, /* before wake_fetchers */
    MENDED_PAUSE = 0x02020000,
    STALL_MS = 2 * SOURCE_TIMEOUT_MS
};

/* ---- Topics */

static replog_status ask_metadata(struct import *im, const rd_kafka_metadata_t **metadata) {
    rd_kafka_resp_err_t code = rd_kafka_metadata(im->source, 1, NULL, metadata, SOURCE_TIMEOUT_MS);
    return code ? connection_fail(im, code, "its topics") : REPLOG_OK;
}

static int compare_topics(const void *a, const void *b) {
    return strcmp(((const struct import_topic *)a)->name, ((const struct import_topic *)b)->name);
}

replog_status source_list(struct import *im) {
    if (ask_metadata(im, &im->metadata)) return im->k.err.status;
    const rd_kafka_metadata_t *m = im->metadata;
    char *cluster = rd_kafka_clusterid(im->source, SOURCE_TIMEOUT_MS);
    if (!cluster) return connection_fail(im, RD_KAFKA_RESP_ERR__TIMED_OUT, "its cluster id");
    im->source_id = hash64(cluster, strlen(cluster));
    rd_kafka_mem_free(im->source, cluster);
    size_t n_partitions = 0;
    if (!(im->topics = calloc((size_t)m->topic_cnt + 1, sizeof *im->topics)))
        return error_no_memory(&im->k.err, "the topics");
    for (const rd_kafka_metadata_topic_t *t = m->topics; t < m->topics + m->topic_cnt; t++) {
        if (!import_selects(im, t->topic)) continue;
        if (t->err || t->partition_cnt < 1)
            return connection_fail(im, t->err ? t->err : RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE,
                                   t->topic);
        im->topics[im->n_topics++] =
            (struct import_topic){t->topic, .n_partitions = (size_t)t->partition_cnt};
        n_partitions += (size_t)t->partition_cnt;
    }
    qsort(im->topics, im->n_topics, sizeof *im->topics, compare_topics);
    if (!(im->partitions = calloc(n_partitions + 1, sizeof *im->partitions)))
        return error_no_memory(&im->k.err, "the partitions");
    EACH_TOPIC (im, t) {
        if (!(t->handle = rd_kafka_topic_new(im->source, t->name, NULL)))
            return connection_fail(im, rd_kafka_last_error(), t->name);
        t->partitions = im->partitions + im->n_partitions;
        for (size_t i = 0; i < t->n_partitions; i++)
            im->partitions[im->n_partitions++] =
                (struct import_partition){.topic = t, .index = (int32_t)i};
    }
    return REPLOG_OK;
}

replog_status source_check_list(struct import *im, bool *has_changed) {
    const rd_kafka_metadata_t *m;
    size_t n = 0;
    if (ask_metadata(im, &m)) return im->k.err.status;
    *has_changed = false;
    for (const rd_kafka_metadata_topic_t *t = m->topics; t < m->topics + m->topic_cnt; t++) {
        if (!import_selects(im, t->topic)) continue;
        const struct import_topic *known = import_find(im, t->topic);
        *has_changed |= !known || known->n_partitions != (size_t)t->partition_cnt;
        n++;
    }
    *has_changed |= n != im->n_topics;
    rd_kafka_metadata_destroy(m);
    return REPLOG_OK;
}

/* ---- Offsets */

enum bound { BOUND_LOW, BOUND_END, BOUND_HIGH };

static replog_status find_bounds(struct import *im, struct import_partition *partitions, size_t n,
                                 enum bound bound) {
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new((int)n);
    for (struct import_partition *p = partitions; p < partitions + n; p++) {
        if (p->topic->stage == STAGE_REFUSED) continue;
        rd_kafka_topic_partition_t *item =
            rd_kafka_topic_partition_list_add(list, p->topic->name, p->index);
        item->offset = bound == BOUND_LOW ? RD_KAFKA_OFFSET_BEGINNING : RD_KAFKA_OFFSET_END;
    }
    rd_kafka_t *handle = bound == BOUND_HIGH ? im->uncommitted : im->source;
    rd_kafka_resp_err_t code = list->cnt
                                   ? rd_kafka_offsets_for_times(handle, list, SOURCE_TIMEOUT_MS)
                                   : RD_KAFKA_RESP_ERR_NO_ERROR;
    for (const rd_kafka_topic_partition_t *item = list->elems;
         !code && item < list->elems + list->cnt; item++) {
        struct import_partition *p = &import_find(im, item->topic)->partitions[item->partition];
        code = item->err || item->offset >= 0 ? item->err : RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE;
        *(bound == BOUND_LOW   ? &p->low
          : bound == BOUND_END ? &p->end
                               : &p->high) = (uint64_t)item->offset;
    }
    rd_kafka_topic_partition_list_destroy(list);
    return code ? connection_fail(im, code, "the offsets of its partitions") : REPLOG_OK;
}

replog_status source_survey(struct import *im, bool finds_high) {
    im->surveyed_ms = clock_wall_us() / 1000;
    (void)rd_kafka_poll(im->source, 0);
    (void)rd_kafka_poll(im->uncommitted, 0);
    for (size_t at = 0; at < im->n_partitions; at += SURVEY_PARTITIONS)
        for (enum bound b = BOUND_LOW; b <= (finds_high ? BOUND_HIGH : BOUND_END); b++)
            if (find_bounds(im, im->partitions + at,
                            min_u64(im->n_partitions - at, SURVEY_PARTITIONS), b))
                return im->k.err.status;
    im->source_error = (replog_error){0};
    return REPLOG_OK;
}

bool source_has_grown(struct import *im, const struct import_partition *p) {
    int64_t low, high;
    return !rd_kafka_get_watermark_offsets(im->source, p->topic->name, p->index, &low, &high) &&
           high > (int64_t)p->end;
}

/* ---- Records */

struct read {
    struct import *im;
    struct source_reading of;
    rd_kafka_queue_t *queue;
    replog_extras *extras;
    struct import_topic *topic; /* of the last message */
    size_t first, n_passed, n_reading;
};

static replog_status convert(const rd_kafka_message_t *m, replog_extras *x,
                             struct import_record *record, replog_error *err) {
    rd_kafka_headers_t *headers = NULL;
    const char *name;
    const void *value;
    size_t n;
    *record = (struct import_record){(uint64_t)m->offset,
                                     m->key_len && !m->payload ? REPLOG_OP_DELETE : REPLOG_OP_PUT,
                                     {m->key, m->key_len},
                                     {m->payload, m->len},
                                     x};
    replog_extras_clear(x);
    rd_kafka_resp_err_t code = rd_kafka_message_headers(m, &headers);
    if (code && code != RD_KAFKA_RESP_ERR__NOENT)
        return error_set(err, REPLOG_DATA_LOSS, "its headers are malformed");
    for (size_t i = 0; !code && !rd_kafka_header_get_all(headers, i, &name, &value, &n); i++)
        if (replog_extras_add_header(x, name, strlen(name), value, n, err)) return err->status;
    replog_extras_set_event_time(x, rd_kafka_message_timestamp(m, NULL));
    if (m->key && !m->key_len) replog_extras_set_empty_key(x, true);
    if (!m->key_len && !m->payload) replog_extras_set_null_value(x, true);
    return REPLOG_OK;
}

/* After some errors, librdkafka continues with the next batch. So each one ends the read. */
static replog_status take_error(struct import *im, struct import_partition *p,
                                const rd_kafka_message_t *m) {
    bool lasts =
        m->err == RD_KAFKA_RESP_ERR__BAD_MSG || m->err == RD_KAFKA_RESP_ERR__BAD_COMPRESSION ||
        m->err == RD_KAFKA_RESP_ERR__NOT_IMPLEMENTED || m->err == RD_KAFKA_RESP_ERR_INVALID_MSG ||
        m->err == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE ||
        m->err == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
    if (!lasts) return connection_fail(im, m->err, partition_log(p).text);
    import_stop(im, p, "Kafka does not deliver offset %" PRIu64 ": %s", p->from,
                rd_kafka_message_errstr(m));
    return REPLOG_OK;
}

static replog_status take_message(struct read *r, struct import_partition *p,
                                  const rd_kafka_message_t *m) {
    uint64_t offset = (uint64_t)m->offset;
    struct import_record record;
    replog_error why;
    if (m->err && m->err != RD_KAFKA_RESP_ERR__PARTITION_EOF) return take_error(r->im, p, m);
    if (offset < p->from) return REPLOG_OK;
    p->from = min_u64(offset, p->to);
    if (m->err || p->from == p->to) return REPLOG_OK;
    if (convert(m, r->extras, &record, &why)) {
        import_stop(r->im, p, "the record at offset %" PRIu64 ": %s", offset, why.text);
        return REPLOG_OK;
    }
    p->from++;
    return r->of.visit(r->of.user, p, &record);
}

static void end_partition(struct read *r, struct import_partition *p) {
    (void)rd_kafka_consume_stop(p->topic->handle, p->index);
    p->is_reading = false;
    r->n_reading--;
}

static replog_status begin_partitions(struct read *r) {
    while (r->n_reading < READ_PARTITIONS && r->n_passed < r->of.n_partitions) {
        struct import_partition *p =
            &r->of.partitions[(r->first + r->n_passed++) % r->of.n_partitions];
        if (p->from >= p->to || p->is_stopped) continue;
        if (rd_kafka_consume_start_queue(p->topic->handle, p->index, (int64_t)p->from, r->queue))
            return connection_fail(r->im, rd_kafka_last_error(), partition_log(p).text);
        p->is_reading = true;
        r->n_reading++;
    }
    return REPLOG_OK;
}

static replog_status dispatch(struct read *r, const rd_kafka_message_t *m) {
    if (m->rkt && (!r->topic || r->topic->handle != m->rkt))
        r->topic = import_find(r->im, rd_kafka_topic_name(m->rkt));
    if (!m->rkt || !r->topic || (size_t)m->partition >= r->topic->n_partitions)
        return m->err ? connection_fail(r->im, m->err, "its records") : REPLOG_OK;
    struct import_partition *p = &r->topic->partitions[m->partition];
    if (!p->is_reading) return REPLOG_OK;
    replog_status status = take_message(r, p, m);
    if (status || (p->from < p->to && !p->is_stopped)) return status;
    end_partition(r, p);
    return begin_partitions(r);
}

/* After its queue was full, librdkafka before 2.2 fetches again only a second later, or when it has
 * another request for that broker. */
static void wake_fetchers(struct read *r) {
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new((int)r->n_reading);
    EACH_PARTITION (&r->of, p)
        if (p->is_reading)
            rd_kafka_topic_partition_list_add(list, p->topic->name, p->index)->offset =
                RD_KAFKA_OFFSET_END;
    (void)rd_kafka_offsets_for_times(r->im->source, list, POLL_MS);
    rd_kafka_topic_partition_list_destroy(list);
}

replog_status source_read(struct import *im, struct source_reading reading) {
    struct read r = {im, reading, rd_kafka_queue_new(im->source), replog_extras_new(),
                     .first = reading.limit_ms ? im->turn : 0};
    uint64_t began_ms = clock_mono_ms(), moved_ms = began_ms;
    replog_status status =
        r.extras ? begin_partitions(&r) : error_no_memory(&im->k.err, "a record");
    while (!status && r.n_reading && !(status = import_check_signal(im))) {
        bool may_pause = !moved_ms && rd_kafka_version() < MENDED_PAUSE;
        rd_kafka_message_t *m = rd_kafka_consume_queue(r.queue, may_pause ? DRY_MS : POLL_MS);
        uint64_t now_ms = clock_mono_ms();
        if (m) {
            status = dispatch(&r, m);
            rd_kafka_message_destroy(m);
            moved_ms = 0; /* the visitor may have waited long */
        } else if (!moved_ms) {
            moved_ms = now_ms;
            if (may_pause) wake_fetchers(&r);
        } else if (now_ms > moved_ms + STALL_MS) {
            status = connection_fail(im, RD_KAFKA_RESP_ERR__TIMED_OUT, "its records");
        }
        if (m && reading.limit_ms && now_ms > began_ms + reading.limit_ms) break;
    }
    EACH_PARTITION (&reading, p)
        if (p->is_reading) end_partition(&r, p);
    if (reading.limit_ms && reading.n_partitions)
        im->turn = (r.first + r.n_passed) % reading.n_partitions;
    rd_kafka_queue_destroy(r.queue);
    replog_extras_free(r.extras);
    return status;
}
