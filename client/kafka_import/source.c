#include "client/kafka_import/source.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "kafka/batches/committed.h"

#define LIST_OFFSETS BROKER_API(list_offsets, 2, 2, 7)
#define FETCH        BROKER_API(fetch, 1, 4, 12)

enum {
    NO_LEADER = -1,
    CONSUMER = -1, /* in the place of a replica's id */
    EARLIEST = -2,
    LATEST = -1,
    FETCH_PARTITIONS = 256,
    FETCH_BYTES = 4 << 20,
    PARTITION_BYTES = 1 << 20,
    /* Each fetch asks for records that exist, so only a remote tier takes this time. Before Kafka
     * 3.8, it is also the limit for reading from there. */
    FETCH_WAIT_MS = SOURCE_TIMEOUT_MS / 2,
    PAUSE_MS = 200,
    STALL_MS = 2 * SOURCE_TIMEOUT_MS
};

static replog_status fail_call(replog_error *err, const replog_error *why) {
    return error_set(err, why->status, "source: %s", why->text);
}

/* ---- Topics */

struct import_topic *source_find(const struct import *im, struct slice name) {
    return import_find(im, import_name_of(name).text);
}

static struct import_partition *find_partition(struct import_topic *t, int64_t index) {
    return t && (uint64_t)index < t->n_partitions ? &t->partitions[index] : NULL;
}

/* Ignores the metadata of a broker that has not yet learnt of a change. */
static void take_leaders(struct import_topic *t, const struct kafka_metadata_topic *listed) {
    for (size_t i = 0; i < listed->partitions.n; i++) {
        const struct kafka_metadata_partition *item = &listed->partitions.items[i];
        struct import_partition *p = find_partition(t, item->partition_index);
        if (!p || (item->leader_epoch >= 0 && item->leader_epoch < p->leader_epoch)) continue;
        p->leader = item->leader_id;
        p->leader_epoch = item->leader_epoch;
    }
}

static int compare_topics(const void *a, const void *b) {
    return strcmp(((const struct import_topic *)a)->name, ((const struct import_topic *)b)->name);
}

static replog_status add_topic(struct import *im, struct kafka_metadata_topic *listed,
                               replog_error *err) {
    char *name = kafka_allocate(&im->metadata_memory.arena, listed->name.size_bytes + 1, 1);
    if (!name) return error_no_memory(err, "the topics");
    if (listed->name.data) memcpy(name, listed->name.data, listed->name.size_bytes);
    listed->name = slice_of_text(name);
    if (!import_selects(im, name)) return REPLOG_OK;
    if (listed->error_code || !listed->partitions.n)
        return import_fail(listed->error_code ? listed->error_code : KAFKA_LEADER_NOT_AVAILABLE,
                           name, err);
    im->topics[im->n_topics++] =
        (struct import_topic){name, .id = listed->topic_id, .n_partitions = listed->partitions.n};
    return REPLOG_OK;
}

replog_status source_list(struct import *im, replog_error *err) {
    const struct kafka_metadata_reply *m = &im->metadata;
    replog_error why;
    size_t n_partitions = 0;
    if (brokers_describe(&im->brokers, NULL, 0, &im->metadata_memory, &im->metadata, &why))
        return fail_call(err, &why);
    if (!m->cluster_id.size_bytes)
        return error_set(err, REPLOG_UNAVAILABLE, "source: it has no cluster id");
    im->source_id = hash64(m->cluster_id.data, m->cluster_id.size_bytes);
    if (!(im->topics = calloc(m->topics.n + 1, sizeof *im->topics)))
        return error_no_memory(err, "the topics");
    for (size_t i = 0; i < m->topics.n; i++) {
        replog_status status = add_topic(im, &m->topics.items[i], err);
        if (status) return status;
    }
    qsort(im->topics, im->n_topics, sizeof *im->topics, compare_topics);
    EACH_TOPIC (im, t) n_partitions += t->n_partitions;
    if (!(im->partitions = calloc(n_partitions + 1, sizeof *im->partitions)))
        return error_no_memory(err, "the partitions");
    EACH_TOPIC (im, t) {
        t->partitions = im->partitions + im->n_partitions;
        for (size_t i = 0; i < t->n_partitions; i++)
            im->partitions[im->n_partitions++] =
                (struct import_partition){.topic = t, .index = (int32_t)i, .leader = NO_LEADER};
    }
    for (size_t i = 0; i < m->topics.n; i++)
        take_leaders(source_find(im, m->topics.items[i].name), &m->topics.items[i]);
    return REPLOG_OK;
}

/* Renews the leaders. Counts the topics that are still the same, and the selected ones. */
static replog_status renew(struct import *im, size_t *n_same, size_t *n_selected,
                           replog_error *err) {
    struct broker_answer answer = {0};
    struct kafka_metadata_reply m;
    replog_error why;
    replog_status status = brokers_describe(&im->brokers, NULL, 0, &answer, &m, &why);
    *n_same = *n_selected = 0;
    for (size_t i = 0; !status && i < m.topics.n; i++) {
        const struct kafka_metadata_topic *listed = &m.topics.items[i];
        const struct import_name name = import_name_of(listed->name);
        struct import_topic *t = import_find(im, name.text);
        *n_selected += t || import_selects(im, name.text);
        if (!t || memcmp(&t->id, &listed->topic_id, sizeof t->id) != 0) continue;
        *n_same += t->n_partitions == listed->partitions.n;
        take_leaders(t, listed);
    }
    broker_answer_free(&answer);
    return status ? fail_call(err, &why) : REPLOG_OK;
}

replog_status source_check_list(struct import *im, bool *has_changed, replog_error *err) {
    size_t n_same, n_selected;
    replog_status status = renew(im, &n_same, &n_selected, err);
    *has_changed = n_same != im->n_topics || n_selected != im->n_topics;
    return status;
}

/* Prepares the repetition of a request that has failed with *why. Otherwise returns that error. */
static replog_status recover(struct import *im, uint64_t until_ms, const replog_error *why,
                             replog_error *err) {
    size_t n_same, n_selected;
    if (why->status == REPLOG_UNAVAILABLE) thread_sleep_ms(PAUSE_MS);
    if (import_check_signal(err)) return REPLOG_CANCELLED;
    bool is_hopeless = why->status != REPLOG_UNAVAILABLE || clock_mono_ms() > until_ms ||
                       (!renew(im, &n_same, &n_selected, NULL) && n_same != im->n_topics);
    return is_hopeless ? error_copy(err, why) : REPLOG_OK;
}

static replog_status call_leader(struct import *im, const struct import_partition *p,
                                 struct broker_api api, const void *request,
                                 struct broker_answer *answer, void *reply, replog_error *err) {
    replog_error why;
    if (p->leader < 0) return import_fail(KAFKA_LEADER_NOT_AVAILABLE, partition_log(p).text, err);
    return brokers_call(&im->brokers, p->leader, api, request, answer, reply, &why)
               ? fail_call(err, &why)
               : REPLOG_OK;
}

/* ---- Offsets */

enum bound { BOUND_LOW, BOUND_END, BOUND_HIGH };

struct survey {
    struct import *im;
    enum bound bound;
    struct kafka_list_topic *topics;
    struct kafka_list_partition *items;
    bool *is_found; /* for each partition */
    struct broker_answer answer;
};

static replog_status take_bounds(struct survey *s, const struct kafka_listed_topic *listed,
                                 replog_error *err) {
    struct import_topic *t = source_find(s->im, listed->name);
    replog_status status = REPLOG_OK;
    for (size_t i = 0; i < listed->partitions.n; i++) {
        const struct kafka_listed_partition *item = &listed->partitions.items[i];
        struct import_partition *p = find_partition(t, item->partition_index);
        if (!p) continue;
        if (item->error_code || item->offset < 0) {
            status = import_fail(item->error_code ? item->error_code : KAFKA_LEADER_NOT_AVAILABLE,
                                 partition_log(p).text, err);
            continue;
        }
        *(s->bound == BOUND_LOW   ? &p->low
          : s->bound == BOUND_END ? &p->end
                                  : &p->high) = (uint64_t)item->offset;
        s->is_found[p - s->im->partitions] = true;
    }
    return status;
}

/* Asks for that partition, and for all others with its leader that lack their bound. */
static replog_status ask_leader(struct survey *s, const struct import_partition *first,
                                replog_error *err) {
    struct import *im = s->im;
    struct kafka_list_offsets_request request = {CONSUMER, s->bound != BOUND_HIGH, {s->topics, 0}};
    struct kafka_list_offsets_reply reply = {0};
    struct kafka_list_partition *item = s->items;
    EACH_TOPIC (im, t) {
        struct kafka_list_topic asked = {slice_of_text(t->name), {item, 0}};
        EACH_PARTITION (t, p)
            if (p->leader == first->leader && !s->is_found[p - im->partitions])
                *item++ = (struct kafka_list_partition){
                    p->index, -1, s->bound == BOUND_LOW ? EARLIEST : LATEST, 0};
        asked.partitions.n = (size_t)(item - asked.partitions.items);
        if (asked.partitions.n) s->topics[request.topics.n++] = asked;
    }
    replog_status status = call_leader(im, first, LIST_OFFSETS, &request, &s->answer, &reply, err);
    for (size_t i = 0; !status && i < reply.topics.n; i++)
        status = take_bounds(s, &reply.topics.items[i], err);
    if (status || s->is_found[first - im->partitions]) return status;
    return import_fail(KAFKA_UNKNOWN_TOPIC, partition_log(first).text, err);
}

static replog_status find_bounds(struct survey *s, replog_error *err) {
    struct import *im = s->im;
    uint64_t until_ms = clock_mono_ms() + SOURCE_TIMEOUT_MS;
    replog_status status = REPLOG_OK;
    replog_error why;
    EACH_PARTITION (im, p) s->is_found[p - im->partitions] = p->topic->stage == STAGE_REFUSED;
    EACH_PARTITION (im, p)
        while (!status && !s->is_found[p - im->partitions])
            if (ask_leader(s, p, &why)) status = recover(im, until_ms, &why, err);
    return status;
}

replog_status source_survey(struct import *im, bool finds_high, replog_error *err) {
    struct survey s = {im, BOUND_LOW, .topics = calloc(im->n_topics + 1, sizeof *s.topics),
                       .items = calloc(im->n_partitions + 1, sizeof *s.items),
                       .is_found = calloc(im->n_partitions + 1, sizeof *s.is_found)};
    replog_status status = REPLOG_OK;
    im->surveyed_ms = clock_wall_us() / 1000;
    for (; !status && s.bound <= (finds_high ? BOUND_HIGH : BOUND_END); s.bound++)
        status = s.topics && s.items && s.is_found ? find_bounds(&s, err)
                                                   : error_no_memory(err, "the offsets");
    free(s.topics);
    free(s.items);
    free(s.is_found);
    broker_answer_free(&s.answer);
    return status;
}

/* ---- Records */

struct read {
    struct import *im;
    struct source_reading of;
    replog_extras *extras;
    struct broker_answer answer;
    struct import_partition *partition; /* of `committed` */
    struct kafka_committed committed;
    bool has_moved;       /* the last fetch has raised a `from`, or stopped a partition */
    replog_error failure; /* ends the read */
    replog_error delay;   /* of the last fetch, which is then repeated */
};

static replog_status convert(const struct kafka_record *r, replog_extras *x, replog_error *err) {
    struct slice headers = r->extras.headers;
    replog_status status = REPLOG_OK;
    replog_extras_clear(x);
    for (struct record_header h; !status && extras_next_header(&headers, &h);)
        status = replog_extras_add_header(x, (const char *)h.name.data, h.name.size_bytes,
                                          h.is_null ? NULL : h.value.data, h.value.size_bytes, err);
    replog_extras_set_event_time(x, r->extras.time_ms);
    if (r->extras.flags & EXTRA_EMPTY_KEY) replog_extras_set_empty_key(x, true);
    if (r->extras.flags & EXTRA_NULL_VALUE) replog_extras_set_null_value(x, true);
    return status;
}

static void take_record(void *user, uint64_t offset, const struct kafka_record *record,
                        enum kafka_codec codec) {
    struct read *r = user;
    struct import_partition *p = r->partition;
    const struct import_record converted = {offset,        record->op, record->key,
                                            record->value, r->extras,  codec};
    replog_error why;
    p->from = offset + 1;
    if (convert(record, r->extras, &why) || r->of.visit(r->of.user, p, &converted, &why))
        r->failure = why;
    r->committed.end_offset = r->failure.status || p->is_stopped ? 0 : p->to;
}

static bool is_due(const struct import_partition *p) {
    return p->from < p->to && !p->is_stopped;
}

static void take_error(struct read *r, struct import_partition *p, int64_t code) {
    bool lasts = code == KAFKA_CORRUPT_MESSAGE || code == KAFKA_UNSUPPORTED_COMPRESSION_TYPE ||
                 code == KAFKA_TOPIC_AUTHORIZATION_FAILED;
    if (lasts)
        import_stop(r->im, p, "Kafka does not deliver offset %" PRIu64 ": %s", p->from,
                    rd_kafka_err2str((rd_kafka_resp_err_t)code));
    else
        (void)import_fail(code, partition_log(p).text,
                          code == KAFKA_OFFSET_OUT_OF_RANGE ? &r->failure : &r->delay);
}

static void take_batches(struct read *r, struct import_partition *p,
                         struct kafka_fetched_partition *fetched) {
    replog_error why;
    r->partition = p;
    r->committed = (struct kafka_committed){p->from, p->to, take_record, r};
    p->fetched_high = (uint64_t)fetched->high_watermark;
    replog_status status = kafka_committed_visit(&r->committed, fetched, &why);
    p->from = r->committed.offset;
    if (status == REPLOG_RESOURCE_EXHAUSTED)
        r->failure = why;
    else if (status && !r->failure.status)
        import_stop(r->im, p,
                    "replog cannot take the record at offset %" PRIu64 ": %s. " SOURCE_LEAVE_OUT,
                    p->from, why.text);
}

static void take_topic(struct read *r, const struct kafka_fetched_topic *fetched) {
    struct import_topic *t = source_find(r->im, fetched->name);
    for (size_t i = 0; i < fetched->partitions.n && !r->failure.status; i++) {
        struct kafka_fetched_partition *item = &fetched->partitions.items[i];
        struct import_partition *p = find_partition(t, item->partition_index);
        if (!p || p < r->of.partitions || p >= r->of.partitions + r->of.n_partitions || !is_due(p))
            continue;
        uint64_t from = p->from;
        if (item->error_code)
            take_error(r, p, item->error_code);
        else
            take_batches(r, p, item);
        r->has_moved |= p->from > from || p->is_stopped;
    }
}

/* Fetches the partition at that place, and further ones with its leader. Only the first one is sure
 * to get a whole batch, or records of a remote tier. */
static void fetch(struct read *r, size_t place) {
    struct kafka_fetch_topic topics[FETCH_PARTITIONS];
    struct kafka_fetch_partition items[FETCH_PARTITIONS];
    struct kafka_fetch_request request = {.replica_id = CONSUMER,
                                          .max_wait_ms = FETCH_WAIT_MS,
                                          .min_bytes = 1,
                                          .max_bytes = FETCH_BYTES,
                                          .isolation_level = 1,
                                          .session_epoch = -1,
                                          .topics = {topics, 0},
                                          .rack_id = slice_of_text("")};
    struct kafka_fetch_reply reply = {0};
    const struct import_partition *first = &r->of.partitions[place], *last = NULL;
    for (size_t i = 0, n = 0; i < r->of.n_partitions && n < FETCH_PARTITIONS; i++) {
        const struct import_partition *p = &r->of.partitions[(place + i) % r->of.n_partitions];
        if (!is_due(p) || p->leader != first->leader) continue;
        if (!last || last->topic != p->topic)
            topics[request.topics.n++] =
                (struct kafka_fetch_topic){slice_of_text(p->topic->name), {0}, {&items[n], 0}};
        topics[request.topics.n - 1].partitions.n++;
        items[n++] =
            (struct kafka_fetch_partition){p->index, -1, (int64_t)p->from, -1, -1, PARTITION_BYTES};
        last = p;
    }
    r->has_moved = false;
    r->delay.status = REPLOG_OK;
    if (call_leader(r->im, first, FETCH, &request, &r->answer, &reply, &r->delay)) return;
    if (reply.error_code) (void)import_fail(reply.error_code, partition_log(first).text, &r->delay);
    for (size_t i = 0; i < reply.responses.n; i++) take_topic(r, &reply.responses.items[i]);
    if (!r->has_moved && !r->delay.status)
        (void)error_set(&r->delay, REPLOG_UNAVAILABLE,
                        "source: %s: Kafka sends nothing from offset %" PRIu64 " on",
                        partition_log(first).text, first->from);
}

/* Moves *place to the next partition with offsets to read. Returns false if none has any. */
static bool find_due(const struct source_reading *of, size_t *place) {
    for (size_t i = 0; i < of->n_partitions; i++, ++*place)
        if (is_due(&of->partitions[ *place %= of->n_partitions])) return true;
    return false;
}

replog_status source_read(struct import *im, struct source_reading reading, replog_error *err) {
    struct read r = {im, reading, .extras = replog_extras_new()};
    uint64_t began_ms = clock_mono_ms(), moved_ms = began_ms;
    size_t place = reading.limit_ms ? im->turn : 0;
    replog_status status = r.extras ? REPLOG_OK : error_no_memory(err, "a record");
    while (!status && find_due(&reading, &place) && !(status = import_check_signal(err))) {
        fetch(&r, place++);
        if (r.has_moved) moved_ms = clock_mono_ms();
        if (r.failure.status)
            status = error_copy(err, &r.failure);
        else if (r.delay.status)
            status = recover(im, moved_ms + STALL_MS, &r.delay, err);
        if (reading.limit_ms && moved_ms > began_ms + reading.limit_ms) break;
    }
    if (reading.limit_ms) im->turn = place;
    broker_answer_free(&r.answer);
    replog_extras_free(r.extras);
    return status;
}
