#include "client/kafka_import/unread.h"

#include <inttypes.h>

#include "base/error.h"
#include "client/kafka_import/group_list.h"
#include "client/kafka_import/source.h"

static void begin(struct import_topic *t) {
    EACH_PARTITION (t, p) p->unread = UINT64_MAX;
}

/* Lowers `unread` to the positions of one group in the topic. */
static void note_group(struct import_topic *t, const struct position *items, size_t n) {
    EACH_PARTITION (t, p) p->tally = p->low;
    for (const struct position *item = items; item < items + n; item++)
        if (item->partition < t->n_partitions) t->partitions[item->partition].tally = item->offset;
    EACH_PARTITION (t, p) p->unread = min_u64(p->unread, max_u64(p->tally, p->low));
}

/* ---- During the copy */

static replog_status take_topic(struct import *im, const struct kafka_committed_topic *committed,
                                replog_error *err) {
    struct import_topic *t = source_find(im, committed->name);
    struct positions found = {0};
    replog_status status = REPLOG_OK;
    for (size_t i = 0; t && !status && i < committed->partitions.n; i++) {
        const struct kafka_committed_partition *item = &committed->partitions.items[i];
        const struct position position = {.partition = (uint64_t)item->partition_index,
                                          .offset = (uint64_t)item->committed_offset};
        if (item->committed_offset >= 0) status = positions_add(&found, position, err);
    }
    if (t && found.n) note_group(t, found.items, found.n);
    positions_free(&found);
    return status;
}

/* `finish` refuses a group whose positions Kafka hides. */
static replog_status take_group(void *user, const struct source_group *g, replog_error *err) {
    struct import *im = user;
    struct kafka_offset_fetch_reply reply;
    struct broker_answer answer = {0};
    if (import_omits(im, "group", g->name.text)) return REPLOG_OK;
    replog_status status = group_list_positions(im, g, false, &answer, &reply, err);
    if (!status && reply.error_code && reply.error_code != KAFKA_GROUP_AUTHORIZATION_FAILED &&
        reply.error_code != KAFKA_GROUP_ID_NOT_FOUND)
        status = import_fail(reply.error_code, g->name.text, err);
    for (size_t i = 0; !status && i < reply.topics.n; i++)
        status = take_topic(im, &reply.topics.items[i], err);
    broker_answer_free(&answer);
    return status;
}

replog_status unread_find(struct import *im, replog_error *err) {
    const size_t n_before = im->n_problems;
    EACH_TOPIC (im, t) begin(t);
    replog_status status = group_list_each(im, take_group, im, err);
    if (status || im->n_problems == n_before) return status;
    return error_set(err, REPLOG_PERMISSION_DENIED,
                     "no compacted topic is copied without the positions of its groups: see the "
                     "line with 'refused'");
}

/* ---- Before the release */

/* Returns the limits of the log's blocks with the topic's own settings: its retention by time, or
 * its history if it compacts (record/log_record.h). topic_settings_check_size checks the rest. */
static struct log_record limits_of(const struct import_topic *t) {
    const struct log_record own = settings_record(&t->settings);
    const int64_t *v = t->settings.values;
    if (!partition_compacts(t->partitions))
        return (struct log_record){LOG_SET, LOG_SETS_MS, .retain_ms = own.retain_ms};
    struct log_record limits = {LOG_SET, LOG_SETS_MS | LOG_SETS_BYTES,
                                .retain_ms = topic_history_ms((uint64_t)v[SETTING_MIN_LAG_MS],
                                                              (uint64_t)v[SETTING_MAX_LAG_MS]),
                                .retain_bytes = v[SETTING_MIN_LAG_MS] ? 0 : TOPIC_HISTORY_BYTES};
    if (own.topic[TOPIC_POLICY] != TOPIC_DOES_BOTH) return limits;
    if (own.retain_ms) limits.retain_ms = min_u64(limits.retain_ms, own.retain_ms);
    if (own.retain_bytes) /* 0 stands for no limit */
        limits.retain_bytes = min_u64(limits.retain_bytes - 1, (own.retain_bytes - 1) / 2) + 1;
    return limits;
}

static struct slice find_group(const struct import_partition *p, uint64_t offset) {
    const struct positions *all = &p->topic->positions;
    for (size_t i = 0; i < all->n; i++)
        if (all->items[i].partition == (uint64_t)p->index && all->items[i].offset <= offset)
            return all->items[i].group;
    return slice_of_text("with positions in other partitions");
}

static replog_status check_partition(struct import *im, struct import_partition *p,
                                     replog_error *err) {
    const struct log_name name = partition_log(p);
    const struct listed_log *log = catalog_log(&im->catalog, slice_of_text(name.text));
    const struct log_record limits = limits_of(p->topic);
    struct log_preview preview;
    const bool compacts = partition_compacts(p);
    if (!log || !(compacts || limits.retain_ms) || p->unread >= p->end) return REPLOG_OK;
    replog_status status =
        client_preview_set_log(im->cli.client, name.text, &limits, 0, &preview, err);
    if (status) return status;
    uint64_t kept_end = preview.log.info.appended_records - preview.log.info.records;
    const struct slice group = find_group(p, p->unread);
    if (p->unread < kept_end + preview.records)
        import_stop(im, p,
                    "the group %.*s has yet to read the offsets %" PRIu64 " to %" PRIu64
                    ", which replog %s at once: let it read them in Kafka, or "
                    "%s, or leave the group out with --without 'group:NAME'",
                    (int)group.size_bytes, (const char *)group.data, p->unread,
                    kept_end + preview.records - 1, compacts ? "compacts" : "drops",
                    p->unread < kept_end ? IMPORT_AGAIN
                    : !compacts          ? "give a longer --config TOPIC:retention.ms=TIME"
                                : "give a longer --config TOPIC:min.compaction.lag.ms=TIME");
    return REPLOG_OK;
}

replog_status unread_check(struct import *im, replog_error *err) {
    replog_status status = REPLOG_OK;
    EACH_TOPIC (im, t) {
        const struct position *items = t->positions.items;
        begin(t);
        for (size_t first = 0, end = 1; end <= t->positions.n; end++) {
            if (end < t->positions.n && !slice_compare(items[first].group, items[end].group))
                continue;
            note_group(t, items + first, end - first);
            first = end;
        }
    }
    EACH_PARTITION (im, p)
        if (!status && partition_is_open(p)) status = check_partition(im, p, err);
    return status;
}
