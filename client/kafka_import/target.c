/* The key of a topic in IMPORT_LOG is its name. The value has little-endian numbers of 8 bytes:
 * those of struct head, and those of struct receipt for each partition. The topic's id in Kafka
 * follows, except in the states of version 0.8. */
#include "client/kafka_import/target.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "client/cli/topics/lookup.h"
#include "client/lib/appends/halt.h"
#include "client/lib/calls/probe.h"
#include "kafka/topic_id.h"

enum {
    HEAD_BYTES = 24,
    RECEIPT_BYTES = 40,
    STATE_LOG_BYTES = 1 << 20,
    PATIENCE_MS = 5000,
    STEP_MS = 250
};

struct head {
    uint64_t source_id, mark_id, is_finished;
};

/* ---- The session */

replog_status target_claim(struct import *im, replog_error *err) {
    const replog_log_settings settings = {.retain_bytes = STATE_LOG_BYTES};
    replog_session session;
    client_halt_at_failure(im->cli.client);
    if (replog_create_log(im->cli.client, IMPORT_LOG, &settings, 0, NULL, NULL, err) ||
        replog_get_session(im->cli.client, 0, &session, err))
        return err->status;
    im->session = session.session;
    return REPLOG_OK;
}

replog_status target_check_claim(struct import *im, replog_error *err) {
    replog_session *all;
    size_t n;
    bool is_owner = false;
    if (replog_list_sessions(im->cli.client, 0, &all, &n, err)) return err->status;
    for (size_t i = 0; i < n; i++) is_owner |= all[i].session == im->session;
    free(all);
    if (is_owner) return REPLOG_OK;
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "another replog-import has taken over: a cluster has one at a time");
}

replog_status target_await(struct import *im, uint64_t appends, replog_error *err) {
    replog_error why;
    for (uint64_t waited_ms = STEP_MS;
         window_await(&im->window, im->cli.client, appends, STEP_MS, &why); waited_ms += STEP_MS) {
        if (why.status != REPLOG_DEADLINE_EXCEEDED)
            return target_check_claim(im, err) == REPLOG_FAILED_PRECONDITION
                       ? REPLOG_FAILED_PRECONDITION
                       : error_set(err, REPLOG_ABORTED, "target: %s", why.text);
        if (import_check_signal(err)) return REPLOG_CANCELLED;
        if (waited_ms == PATIENCE_MS)
            import_say(im, "waiting", "target", "it takes no records: %s",
                       client_last_failure(im->cli.client).text);
    }
    return REPLOG_OK;
}

/* ---- The saved state */

static replog_status save_topic(struct import *im, struct import_topic *t, replog_batch *batch,
                                bool is_finished, replog_error *err) {
    struct buffer value = {0};
    replog_client *log = NULL;
    buffer_u64(&value, im->source_id);
    buffer_u64(&value, t->mark_id);
    buffer_u64(&value, is_finished);
    uint64_t hash = is_finished;
    EACH_PARTITION (t, p) {
        struct receipt *r = &p->receipt;
        r->end = p->next;
        const uint64_t numbers[] = {r->log_id, r->anchor, r->needs_keys, r->end, r->reached_ms};
        for (size_t i = 0; i < RECEIPT_BYTES / 8; i++) buffer_u64(&value, numbers[i]);
        hash = hash128(numbers, RECEIPT_BYTES - 8, hash).low; /* the time alone is no change */
    }
    buffer_append(&value, &t->id, sizeof t->id);
    replog_status status = value.failed ? error_no_memory(err, "the state") : REPLOG_OK;
    if (!status && hash != t->saved_hash &&
        !(status = replog_batch_put(batch, t->name, strlen(t->name), value.data, value.size_bytes,
                                    err)) &&
        !(status = replog_client_log(im->cli.client, IMPORT_LOG, &log, err))) {
        window_send(&im->window, log, batch, (replog_append_options){0});
        status = target_await(im, REPLOG_MAX_INFLIGHT - 1, err);
        t->saved_hash = hash;
    }
    replog_client_close(log);
    buffer_free(&value);
    return status;
}

static replog_status save(struct import *im, bool is_finished, replog_error *err) {
    replog_batch *batch = replog_batch_new();
    replog_status status = batch ? REPLOG_OK : error_no_memory(err, "a batch");
    EACH_TOPIC (im, t)
        if (!status && t->stage == STAGE_BEGUN) status = save_topic(im, t, batch, is_finished, err);
    replog_batch_free(batch);
    return status ? status : target_await(im, 0, err);
}

replog_status target_save(struct import *im, replog_error *err) {
    return save(im, false, err);
}

static const struct listed_log *find_log(const struct import *im, const char *topic,
                                         uint64_t index) {
    return catalog_partition(&im->catalog, slice_of_text(topic), index);
}

static uint64_t find_mark(const struct import *im, const char *topic) {
    const struct listed_log *mark =
        catalog_log(&im->catalog, slice_of_text(lookup_log(topic, TOPICS_COPY_MARK).text));
    return mark && mark->topic[TOPIC_LAST_PARTITION] ? mark->info.id : 0;
}

static void refuse(struct import *im, struct import_topic *t, const char *why) {
    import_say(im, "refused", t->name, "%s", why);
    t->stage = STAGE_REFUSED;
}

/* A topic that was created again may have the same record at an anchor, and others before it. */
static void check_id(struct import_topic *t, struct slice saved) {
    const struct kafka_uuid unknown = {0};
    struct kafka_uuid id = unknown;
    if (saved.size_bytes == sizeof id) memcpy(&id, saved.data, sizeof id);
    if (kafka_uuid_equals(id, t->id)) return;
    EACH_PARTITION (t, p) p->receipt.anchor = 0;
    t->is_replaced = t->stage == STAGE_FINISHED && !kafka_uuid_equals(id, unknown) &&
                     !kafka_uuid_equals(t->id, unknown);
}

/* Ignores the state of a topic that was deleted in replog since. */
static void take_state(struct import *im, const replog_pair *pair) {
    struct cursor c = {.data = pair->value, .size_bytes = pair->value_bytes};
    struct log_name name = {""};
    struct head head;
    head.source_id = cursor_u64(&c);
    head.mark_id = cursor_u64(&c);
    head.is_finished = cursor_u64(&c);
    if (c.failed || !topics_is_name((struct slice){pair->key, pair->key_bytes})) return;
    memcpy(name.text, pair->key, pair->key_bytes);
    struct import_topic *t = import_find(im, name.text);
    const struct listed_log *first = find_log(im, name.text, 0);
    size_t n = (c.size_bytes - HEAD_BYTES) / RECEIPT_BYTES;
    uint64_t mark_id = find_mark(im, name.text);
    bool is_finished = !mark_id && head.is_finished && n && first &&
                       first->info.id == get_u64(c.data + HEAD_BYTES);
    if ((!is_finished && mark_id != head.mark_id) || !import_selects(im, name.text)) return;
    if (!t && !is_finished && head.source_id == im->source_id)
        import_say(
            im, "refused", name.text,
            "Kafka no longer shows it: delete its unfinished copy with 'replog topic delete'");
    if (!t || t->stage == STAGE_REFUSED) return;
    t->stage = is_finished ? STAGE_FINISHED : STAGE_BEGUN;
    t->mark_id = mark_id;
    for (size_t i = 0; i < n && i < t->n_partitions; i++) {
        struct receipt *r = &t->partitions[i].receipt;
        uint64_t *const numbers[] = {&r->log_id, &r->anchor, &r->needs_keys, &r->end,
                                     &r->reached_ms};
        for (size_t k = 0; k < RECEIPT_BYTES / 8; k++) *numbers[k] = cursor_u64(&c);
    }
    const size_t id_at = HEAD_BYTES + n * RECEIPT_BYTES;
    check_id(t, (struct slice){c.data + id_at, c.size_bytes - id_at});
    if (head.source_id != im->source_id)
        refuse(
            im, t,
            "replog has this topic from another cluster of Kafka: check --from, or " IMPORT_AGAIN);
}

static replog_status load_states(struct import *im, replog_error *err) {
    replog_client *log = NULL;
    replog_scan *scan = NULL;
    replog_pair pair;
    if (!catalog_log(&im->catalog, slice_of_text(IMPORT_LOG))) return REPLOG_OK;
    replog_status status = replog_client_log(im->cli.client, IMPORT_LOG, &log, err);
    if (!status) status = replog_scan_open(log, NULL, &scan, err);
    while (!status && !(status = replog_scan_next(scan, &pair, err))) take_state(im, &pair);
    replog_scan_close(scan);
    replog_client_close(log);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* ---- Inspection */

static void take_log(struct import_partition *p, const struct listed_log *log) {
    const replog_log_info *info = &log->info;
    p->start = catalog_offsets(log).start_offset;
    p->next = info->appended_records;
    p->has_appends = info->appended_bytes > 0;
    p->max_value_bytes = log->max_value_bytes;
    if (p->receipt.log_id != info->id) p->receipt = (struct receipt){.log_id = info->id};
}

/* Returns the reason for which the logs of a topic cannot take it, or NULL. */
static const char *inspect_logs(struct import *im, struct import_topic *t) {
    const struct log_record wanted = settings_record(&t->settings);
    const struct listed_log *first = find_log(im, t->name, 0);
    if (t->stage == STAGE_BEGUN && first && first->topic[TOPIC_LAST_PARTITION] >= t->n_partitions)
        return "it has fewer partitions in Kafka than before: " IMPORT_AGAIN;
    if (t->stage == STAGE_NEW && !find_mark(im, t->name) &&
        catalog_log(&im->catalog, slice_of_text(lookup_log(t->name, TOPICS_COPY_MARK).text)))
        return "a log has the name of its mark, with " TOPICS_COPY_SUFFIX ": delete that log";
    EACH_PARTITION (t, p) {
        const struct listed_log *log =
            catalog_log(&im->catalog, slice_of_text(partition_log(p).text));
        if (!log) p->receipt = (struct receipt){0};
        if (!log) continue;
        if (t->stage == STAGE_NEW || log->info.id < t->mark_id)
            return "replog has a topic or a log with this name: delete it, or leave it out with --topics";
        if (topic_policy_of(log->topic) != wanted.topic[TOPIC_POLICY] ||
            log->info.settings.no_kv != ((wanted.flags & LOG_NO_KV) != 0))
            return "its import began with another cleanup.policy or " TOPIC_VIEW_SETTING
                   ": give the same --config, or " IMPORT_AGAIN;
        take_log(p, log);
    }
    return NULL;
}

replog_status target_list(struct import *im, replog_error *err) {
    free(im->catalog.logs);
    im->catalog = (struct catalog){0};
    return client_list_logs(im->cli.client, NULL, 0, &im->catalog.logs, &im->catalog.n, err);
}

replog_status target_inspect(struct import *im, replog_error *err) {
    if (target_list(im, err) || load_states(im, err)) return err->status;
    size_t n_logs = im->catalog.n + !catalog_log(&im->catalog, slice_of_text(IMPORT_LOG));
    EACH_TOPIC (im, t) {
        if (t->stage > STAGE_BEGUN) continue;
        const char *why =
            topics_is_name(slice_of_text(t->name)) ? inspect_logs(im, t) : TOPICS_NAME_RULES;
        if (why) refuse(im, t, why);
        if (why) continue;
        n_logs += !find_mark(im, t->name);
        EACH_PARTITION (t, p) n_logs += !p->receipt.log_id;
    }
    if (n_logs <= REPLOG_MAX_LOGS) return REPLOG_OK;
    return error_set(
        err, REPLOG_FAILED_PRECONDITION,
        "the import needs %zu logs, limit %u: each partition is one, and each unfinished "
        "topic has one more. Choose fewer with --topics",
        n_logs, REPLOG_MAX_LOGS);
}

/* ---- Changes */

/* The log has no retention, so it neither drops nor compacts the appended records. */
static replog_status create_log(struct import *im, struct import_partition *p, replog_error *err) {
    struct settings s = p->topic->settings;
    struct log_record record = settings_record(&s);
    struct listed_log log;
    record.change = LOG_CREATE;
    record.retain_ms = record.retain_bytes = 0;
    if (record.topic[TOPIC_POLICY] == TOPIC_DOES_BOTH)
        record.topic[TOPIC_MIN_LAG_MS] = IMPORT_LAG_MS + 1;
    record.mark.records = record.topic[TOPIC_START_OFFSET] = p->low;
    record.topic[TOPIC_LAST_PARTITION] = p->index ? (uint64_t)p->index : p->topic->n_partitions - 1;
    if (!record.topic[TOPIC_COMPRESSION]) record.topic_mask &= ~(1u << TOPIC_COMPRESSION);
    s.own |= UINT64_C(1) << SETTING_MAX_BYTES;
    record.max_message_bytes = (uint32_t)settings_large_bytes(&s);
    if (client_change_log(im->cli.client, partition_log(p).text, &record, 0, &log, NULL, err))
        return err->status;
    *p = (struct import_partition){p->topic,
                                   p->index,
                                   .low = p->low,
                                   .end = p->end,
                                   .high = p->high,
                                   .leader = p->leader,
                                   .leader_epoch = p->leader_epoch};
    take_log(p, &log);
    return REPLOG_OK;
}

static replog_status set_bounds(struct import *im, struct import_partition *p, replog_error *err) {
    replog_log_info log = {.id = p->receipt.log_id};
    const uint64_t topic[TOPIC_SETTINGS] = {
        [TOPIC_LAST_PARTITION] = p->index ? (uint64_t)p->index : p->topic->n_partitions - 1,
        [TOPIC_START_OFFSET] = min_u64(p->low, p->next)};
    memcpy(log.name, partition_log(p).text, sizeof log.name);
    return client_set_partition(im->cli.client, &log, topic, (struct slice){0}, err);
}

/* Frees the space before the source's first offset. Hidden offsets from there on must stay, so the
 * truncation ends at a record. */
static replog_status drop_head(struct import *im, struct import_partition *p, replog_error *err) {
    replog_client *log = NULL;
    replog_entry e;
    uint64_t offset = UINT64_MAX;
    replog_status status = replog_client_log(im->cli.client, partition_log(p).text, &log, err);
    for (uint64_t back = 1; !status && offset >= p->low && back <= p->low - p->start; back *= 2) {
        replog_reader *reader = NULL;
        status = replog_reader_open(
            log, &(replog_read_options){.has_from_offset = true, .from_offset = p->low - back},
            &reader, err);
        if (!status) status = replog_reader_next(reader, 0, &e, err);
        if (!status) (void)replog_reader_offset(reader, &offset);
        if (status == REPLOG_NOT_FOUND) status = REPLOG_OK;
        replog_reader_close(reader);
    }
    if (!status && offset < p->low)
        status = replog_truncate(log, e.seq + e.ends_batch, 0, NULL, err);
    replog_client_close(log);
    return status;
}

bool target_check_offsets(struct import *im, struct import_partition *p) {
    if (p->low >= p->start && p->end >= p->next) return true;
    import_stop(im, p,
                "it has changed underneath: Kafka has the offsets %" PRIu64 " to %" PRIu64
                ", and the copy %" PRIu64 " to %" PRIu64 ". To go on, " IMPORT_AGAIN,
                p->low, p->end, p->start, p->next);
    return false;
}

static replog_status align_partition(struct import *im, struct import_partition *p,
                                     replog_error *err) {
    if (!p->receipt.log_id) return create_log(im, p, err);
    if (!target_check_offsets(im, p)) return REPLOG_OK;
    if (p->low > p->next) {
        import_say(im, "differs", p->topic->name,
                   "partition %d: Kafka has dropped the offsets %" PRIu64 " to %" PRIu64
                   " before they were copied, so the copy begins after them, too",
                   p->index, p->next, p->low - 1);
        if (client_delete_log(im->cli.client, partition_log(p).text, p->receipt.log_id, false, 0,
                              err))
            return err->status;
        return create_log(im, p, err);
    } else if (p->low > p->start) {
        bool keeps = settings_record(&p->topic->settings).topic[TOPIC_POLICY] == TOPIC_COMPACTS;
        if ((!keeps && drop_head(im, p, err)) || set_bounds(im, p, err)) return err->status;
        p->start = p->low;
    }
    return REPLOG_OK;
}

/* A log follows the saved id of its mark. So a mark without logs is free, whoever has made it. */
replog_status target_align(struct import *im, replog_error *err) {
    bool has_new = false;
    EACH_TOPIC (im, t) {
        if (t->stage != STAGE_NEW) continue;
        if (import_check_signal(err) || lookup_set_mark(im->cli.client, t->name, &t->mark_id, err))
            return err->status;
        t->stage = STAGE_BEGUN;
        has_new = true;
    }
    if (has_new && target_save(im, err)) return err->status;
    EACH_PARTITION (im, p) {
        if (!partition_is_open(p)) continue;
        /* Partition 0 has the number of partitions, which may have risen in Kafka. */
        const struct listed_log *first = p->receipt.log_id ? NULL : find_log(im, p->topic->name, 0);
        bool grows = first && first->topic[TOPIC_LAST_PARTITION] + 1 == (uint64_t)p->index;
        if (import_check_signal(err) || (grows && set_bounds(im, p->topic->partitions, err)) ||
            align_partition(im, p, err))
            return err->status;
    }
    return REPLOG_OK;
}

replog_status target_release(struct import *im, replog_error *err) {
    if (save(im, true, err)) return err->status;
    EACH_TOPIC (im, t)
        if (t->stage == STAGE_BEGUN &&
            client_delete_log(im->cli.client, lookup_log(t->name, TOPICS_COPY_MARK).text,
                              t->mark_id, false, 0, err))
            return err->status;
    return REPLOG_OK;
}
