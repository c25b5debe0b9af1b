#include "client/kafka_import/source.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "client/kafka_import/connection.h"

enum {
    SURVEY_LANES = 512, /* in one request: the lists of librdkafka take quadratic time */
    READ_LANES = 256,   /* at the same time */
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
    size_t n_lanes = 0;
    if (!(im->topics = calloc((size_t)m->topic_cnt + 1, sizeof *im->topics)))
        return error_no_memory(&im->k.err, "the topics");
    for (const rd_kafka_metadata_topic_t *t = m->topics; t < m->topics + m->topic_cnt; t++) {
        if (!import_selects(im, t->topic)) continue;
        if (t->err || t->partition_cnt < 1)
            return connection_fail(im, t->err ? t->err : RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE,
                                   t->topic);
        im->topics[im->n_topics++] =
            (struct import_topic){t->topic, .n_lanes = (size_t)t->partition_cnt};
        n_lanes += (size_t)t->partition_cnt;
    }
    qsort(im->topics, im->n_topics, sizeof *im->topics, compare_topics);
    if (!(im->lanes = calloc(n_lanes + 1, sizeof *im->lanes)))
        return error_no_memory(&im->k.err, "the partitions");
    EACH_TOPIC (im, t) {
        if (!(t->handle = rd_kafka_topic_new(im->source, t->name, NULL)))
            return connection_fail(im, rd_kafka_last_error(), t->name);
        t->lanes = im->lanes + im->n_lanes;
        for (size_t i = 0; i < t->n_lanes; i++)
            im->lanes[im->n_lanes++] = (struct lane){.topic = t, .index = (int32_t)i};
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
        *has_changed |= !known || known->n_lanes != (size_t)t->partition_cnt;
        n++;
    }
    *has_changed |= n != im->n_topics;
    rd_kafka_metadata_destroy(m);
    return REPLOG_OK;
}

/* ---- Offsets */

enum bound { BOUND_LOW, BOUND_END, BOUND_HIGH };

static replog_status find_bounds(struct import *im, struct lane *lanes, size_t n,
                                 enum bound bound) {
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new((int)n);
    for (struct lane *l = lanes; l < lanes + n; l++) {
        if (l->topic->stage == STAGE_REFUSED) continue;
        rd_kafka_topic_partition_t *p =
            rd_kafka_topic_partition_list_add(list, l->topic->name, l->index);
        p->offset = bound == BOUND_LOW ? RD_KAFKA_OFFSET_BEGINNING : RD_KAFKA_OFFSET_END;
    }
    rd_kafka_t *handle = bound == BOUND_HIGH ? im->uncommitted : im->source;
    rd_kafka_resp_err_t code = list->cnt
                                   ? rd_kafka_offsets_for_times(handle, list, SOURCE_TIMEOUT_MS)
                                   : RD_KAFKA_RESP_ERR_NO_ERROR;
    for (const rd_kafka_topic_partition_t *p = list->elems; !code && p < list->elems + list->cnt;
         p++) {
        struct lane *l = &import_find(im, p->topic)->lanes[p->partition];
        code = p->err || p->offset >= 0 ? p->err : RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE;
        *(bound == BOUND_LOW   ? &l->low
          : bound == BOUND_END ? &l->end
                               : &l->high) = (uint64_t)p->offset;
    }
    rd_kafka_topic_partition_list_destroy(list);
    return code ? connection_fail(im, code, "the offsets of its partitions") : REPLOG_OK;
}

replog_status source_survey(struct import *im, bool finds_high) {
    im->surveyed_ms = clock_wall_us() / 1000;
    (void)rd_kafka_poll(im->source, 0);
    (void)rd_kafka_poll(im->uncommitted, 0);
    for (size_t at = 0; at < im->n_lanes; at += SURVEY_LANES)
        for (enum bound b = BOUND_LOW; b <= (finds_high ? BOUND_HIGH : BOUND_END); b++)
            if (find_bounds(im, im->lanes + at, min_u64(im->n_lanes - at, SURVEY_LANES), b))
                return im->k.err.status;
    im->source_error = (replog_error){0};
    return REPLOG_OK;
}

bool source_has_grown(struct import *im, const struct lane *l) {
    int64_t low, high;
    return !rd_kafka_get_watermark_offsets(im->source, l->topic->name, l->index, &low, &high) &&
           high > (int64_t)l->end;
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
static replog_status take_error(struct import *im, struct lane *l, const rd_kafka_message_t *m) {
    bool lasts =
        m->err == RD_KAFKA_RESP_ERR__BAD_MSG || m->err == RD_KAFKA_RESP_ERR__BAD_COMPRESSION ||
        m->err == RD_KAFKA_RESP_ERR__NOT_IMPLEMENTED || m->err == RD_KAFKA_RESP_ERR_INVALID_MSG ||
        m->err == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE ||
        m->err == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
    if (!lasts) return connection_fail(im, m->err, lane_log(l).text);
    import_stop(im, l, "Kafka does not deliver offset %" PRIu64 ": %s", l->from,
                rd_kafka_message_errstr(m));
    return REPLOG_OK;
}

static replog_status take_message(struct read *r, struct lane *l, const rd_kafka_message_t *m) {
    uint64_t offset = (uint64_t)m->offset;
    struct import_record record;
    replog_error why;
    if (m->err && m->err != RD_KAFKA_RESP_ERR__PARTITION_EOF) return take_error(r->im, l, m);
    if (offset < l->from) return REPLOG_OK;
    l->from = min_u64(offset, l->to);
    if (m->err || l->from == l->to) return REPLOG_OK;
    if (convert(m, r->extras, &record, &why)) {
        import_stop(r->im, l, "the record at offset %" PRIu64 ": %s", offset, why.text);
        return REPLOG_OK;
    }
    l->from++;
    return r->of.visit(r->of.user, l, &record);
}

static void end_lane(struct read *r, struct lane *l) {
    (void)rd_kafka_consume_stop(l->topic->handle, l->index);
    l->is_reading = false;
    r->n_reading--;
}

static replog_status begin_lanes(struct read *r) {
    while (r->n_reading < READ_LANES && r->n_passed < r->of.n_lanes) {
        struct lane *l = &r->of.lanes[(r->first + r->n_passed++) % r->of.n_lanes];
        if (l->from >= l->to || l->is_stopped) continue;
        if (rd_kafka_consume_start_queue(l->topic->handle, l->index, (int64_t)l->from, r->queue))
            return connection_fail(r->im, rd_kafka_last_error(), lane_log(l).text);
        l->is_reading = true;
        r->n_reading++;
    }
    return REPLOG_OK;
}

static replog_status dispatch(struct read *r, const rd_kafka_message_t *m) {
    if (m->rkt && (!r->topic || r->topic->handle != m->rkt))
        r->topic = import_find(r->im, rd_kafka_topic_name(m->rkt));
    if (!m->rkt || !r->topic || (size_t)m->partition >= r->topic->n_lanes)
        return m->err ? connection_fail(r->im, m->err, "its records") : REPLOG_OK;
    struct lane *l = &r->topic->lanes[m->partition];
    if (!l->is_reading) return REPLOG_OK;
    replog_status status = take_message(r, l, m);
    if (status || (l->from < l->to && !l->is_stopped)) return status;
    end_lane(r, l);
    return begin_lanes(r);
}

/* After its queue was full, librdkafka before 2.2 fetches again only a second later, or when it has
 * another request for that broker. */
static void wake_fetchers(struct read *r) {
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new((int)r->n_reading);
    EACH_LANE (&r->of, l)
        if (l->is_reading)
            rd_kafka_topic_partition_list_add(list, l->topic->name, l->index)->offset =
                RD_KAFKA_OFFSET_END;
    (void)rd_kafka_offsets_for_times(r->im->source, list, POLL_MS);
    rd_kafka_topic_partition_list_destroy(list);
}

replog_status source_read(struct import *im, struct source_reading reading) {
    struct read r = {im, reading, rd_kafka_queue_new(im->source), replog_extras_new(),
                     .first = reading.limit_ms ? im->turn : 0};
    uint64_t began_ms = clock_mono_ms(), moved_ms = began_ms;
    replog_status status = r.extras ? begin_lanes(&r) : error_no_memory(&im->k.err, "a record");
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
    EACH_LANE (&reading, l)
        if (l->is_reading) end_lane(&r, l);
    if (reading.limit_ms && reading.n_lanes) im->turn = (r.first + r.n_passed) % reading.n_lanes;
    rd_kafka_queue_destroy(r.queue);
    replog_extras_free(r.extras);
    return status;
}
