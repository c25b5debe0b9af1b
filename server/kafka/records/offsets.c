/* ListOffsets, OffsetForLeaderEpoch and DeleteRecords. */
#include "base/check.h"
#include "server/kafka/records/handlers.h"
#include "server/kafka/topics/plans.h"
#include "server/kafka/records/time_search.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"

enum { LATEST = -1, EARLIEST = -2, MAX_TIMESTAMP = -3, EARLIEST_LOCAL = -4 };
enum { SEARCH_MS = 60000, ARCHIVE_MS = 100 };

struct search {
    struct partitions list;
    struct archive_wait archive;
    size_t next; /* the partition whose turn it is */
    struct time_search time;
    int64_t most_ms; /* for MAX_TIMESTAMP: no record has a later time */
    bool reads_committed;
    bool has_begun;     /* the search in the partition `next` */
    struct plans plans; /* for DeleteRecords, one for each partition */
};

static void leave(struct request *r) {
    reader_leave(r, &((struct search *)r->state)->archive);
}

static void refuse(struct request *r, struct partition *p, enum kafka_error error,
                   const char *text) {
    p->error = error;
    request_log_refusal(r, p->log, text);
}

/* Moves to the next partition, unless the search in this one has to go on. */
static enum step after(struct request *r, enum read_result result) {
    struct search *x = r->state;
    bool goes_on = result == READ_AGAIN || result == READ_PENDING;
    if (goes_on && r->c->now_ms < r->began_ms + SEARCH_MS && !r->c->closing_ms &&
        !r->c->has_ended) {
        r->due_ms = r->c->now_ms + ARCHIVE_MS;
        return result == READ_AGAIN ? STEP_AGAIN : STEP_WAIT;
    }
    if (goes_on)
        refuse(r, &x->list.items[x->next], KAFKA_TIMED_OUT,
               "the search has not ended within 60 s, or before its connection: retry");
    request_report_progress(r, ++x->next, x->list.n);
    x->has_begun = false;
    return STEP_AGAIN;
}

static enum step ask_index(struct request *r, unsigned flags, step_fn *next) {
    struct search *x = r->state;
    r->leave = leave;
    if (replica_topics(r->s->replica).leads) return partitions_index(r, x->list, flags, next);
    partitions_fail(x->list, KAFKA_NOT_LEADER);
    return request_continue(r, next);
}

/* ---- ListOffsets */

static enum read_result search_time(struct request *r, struct partition *p) {
    struct kafka_listed_partition *out = p->out;
    struct search *x = r->state;
    enum read_result result = time_search_step(&x->time, r, p, &x->archive);
    if (result != READ_OK) return result;
    out->offset = (int64_t)x->time.found_offset;
    out->timestamp = x->time.found_ms;
    return READ_OK;
}

/* Halves the range of the latest time with each search. The reply has the best record so far. */
static enum read_result search_latest(struct request *r, struct partition *p) {
    const struct kafka_listed_partition *best = p->out;
    struct search *x = r->state;
    enum read_result result = search_time(r, p);
    if (result != READ_OK && result != READ_ENDS) return result;
    if (result == READ_ENDS) x->most_ms = x->time.time_ms - 1;
    if (best->timestamp >= x->most_ms) return READ_OK;
    x->time.time_ms = x->most_ms - (x->most_ms - best->timestamp) / 2;
    x->time.offset = (uint64_t)best->offset;
    x->time.seq = 0;
    return READ_AGAIN;
}

static bool needs_search(const struct kafka_list_partition *in) {
    return in->timestamp >= 0 || in->timestamp == MAX_TIMESTAMP;
}

/* Answers a partition, or prepares its search. */
static void begin_partition(struct request *r, struct partition *p) {
    const struct kafka_list_partition *in = p->in;
    struct kafka_listed_partition *out = p->out;
    struct search *x = r->state;
    int64_t lowest = r->version >= 8 ? EARLIEST_LOCAL : r->version == 7 ? MAX_TIMESTAMP : EARLIEST;
    partitions_check_epoch(p, in->current_leader_epoch);
    if (!p->error && in->timestamp < lowest)
        refuse(r, p, KAFKA_UNSUPPORTED_VERSION,
               "ask for the earliest offset, the latest one, or that of a time");
    out->timestamp = out->offset = -1;
    if (in->timestamp == LATEST)
        out->offset = (int64_t)partitions_readable_end(p, x->reads_committed);
    if (in->timestamp == EARLIEST) out->offset = (int64_t)p->start_offset;
    if (in->timestamp == EARLIEST_LOCAL)
        out->offset = (int64_t)max_u64(p->start_offset, p->archived_offset);
    x->has_begun = !p->error && needs_search(in);
    x->time = (struct time_search){.time_ms = in->timestamp > 0 ? in->timestamp : 0,
                                   .reads_committed = x->reads_committed};
    x->most_ms = INT64_MAX;
}

static enum step list_next(struct request *r) {
    struct search *x = r->state;
    for (; x->next < x->list.n; x->next++) {
        struct partition *p = &x->list.items[x->next];
        const struct kafka_list_partition *in = p->in;
        if (!x->has_begun) begin_partition(r, p);
        if (x->has_begun) return after(r, (in->timestamp < 0 ? search_latest : search_time)(r, p));
    }
    for (const struct partition *p = x->list.items; p < x->list.items + x->list.n; p++) {
        struct kafka_listed_partition *out = p->out;
        out->error_code = p->error;
        if (p->error) out->timestamp = out->offset = -1;
        out->leader_epoch = out->offset < 0 ? -1 : p->leader_epoch;
    }
    return STEP_DONE;
}

enum step list_offsets_begin(struct request *r) {
    const struct kafka_list_offsets_request *in = r->in;
    struct kafka_list_offsets_reply *out = r->out;
    struct search *x = r->state = REQUEST_NEW(r, struct search);
    if (!x || !PARTITIONS_LIST(r, in->topics, out->topics, ACL_DESCRIBE, &x->list))
        return STEP_DONE;
    unsigned flags = 0;
    x->reads_committed = in->isolation_level != 0;
    for (size_t i = 0; i < x->list.n; i++)
        if (needs_search(x->list.items[i].in)) flags = INDEX_APPLIED;
    if (r->version == 0) request_log_refusal(r, NULL, REQUEST_TOO_OLD);
    if (r->version == 0) partitions_fail(x->list, KAFKA_UNSUPPORTED_VERSION);
    return ask_index(r, flags, list_next);
}

/* ---- OffsetForLeaderEpoch. Only a break changes records, so an epoch without a later break
 * reaches to the end of the partition. */

static enum step find_epoch_ends(struct request *r) {
    const struct search *x = r->state;
    for (struct partition *p = x->list.items; p < x->list.items + x->list.n; p++) {
        const struct kafka_epoch_partition *in = p->in;
        struct kafka_epoch_end_offset *out = p->out;
        partitions_check_epoch(p, in->current_leader_epoch);
        out->error_code = p->error;
        out->leader_epoch = out->end_offset = -1;
        if (p->error || in->leader_epoch < 0 || in->leader_epoch > p->leader_epoch) continue;
        const struct topic_log *log = topics_find(r->topics, slice_of_text(p->log));
        CHECK(log && log->id == p->log_id);
        out->leader_epoch = in->leader_epoch;
        out->end_offset =
            (int64_t)min_u64(epochs_valid_end(&log->epochs, in->leader_epoch), p->end_offset);
    }
    return STEP_DONE;
}

enum step offset_for_leader_epoch_begin(struct request *r) {
    const struct kafka_offset_for_leader_epoch_request *in = r->in;
    struct kafka_offset_for_leader_epoch_reply *out = r->out;
    struct search *x = r->state = REQUEST_NEW(r, struct search);
    if (!x ||
        !PARTITIONS_LIST(r, in->topics, out->topics,
                         rights_over_cluster(r, ACL_CLUSTER_ACTION) ? ACL_NOTHING : ACL_DESCRIBE,
                         &x->list))
        return STEP_DONE;
    return ask_index(r, INDEX_TOPICS, find_epoch_ends);
}

/* ---- DeleteRecords. It sets the start offset, and requests a truncation, which drops whole blocks
 * when all members permit it. The leader refuses it while a hold needs those records. */

static enum step finish_deletion(struct request *r) {
    const struct search *x = r->state;
    for (size_t i = 0; i < x->list.n; i++) {
        const struct partition *p = &x->list.items[i];
        const struct plan *plan = &x->plans.items[i];
        struct kafka_deleted_records *out = p->out;
        out->error_code = p->error ? p->error : plan->error;
        if (out->error_code == KAFKA_NOT_CONTROLLER) out->error_code = KAFKA_NOT_LEADER;
        uint64_t offset = max_u64(p->start_offset, plan->record.topic[TOPIC_START_OFFSET]);
        out->low_watermark = out->error_code ? -1 : (int64_t)offset;
    }
    return STEP_DONE;
}

static enum read_result plan_deletion(struct request *r, struct partition *p, struct plan *plan) {
    const struct kafka_delete_records_partition *in = p->in;
    struct search *x = r->state;
    struct reader reader;
    uint64_t offset = in->offset == LATEST ? p->end_offset : (uint64_t)in->offset;
    if (p->only_compacts)
        refuse(r, p, KAFKA_POLICY_VIOLATION,
               "the records of a compacted topic cannot be deleted: write tombstones");
    else if (offset > p->end_offset)
        refuse(r, p, KAFKA_OFFSET_OUT_OF_RANGE,
               "the offset is beyond the partition's end: use -1 to delete all records");
    if (!p->error && offset <= p->start_offset && r->holds_erasure) p->error = KAFKA_NOT_LEADER;
    if (p->error || offset <= p->start_offset) return READ_OK;
    uint64_t last_seq = p->end_seq - 1;
    if (offset < p->end_offset) {
        enum read_result result = reader_open(&reader, r, p, false, &x->archive);
        if (result == READ_OK && offset > p->start_offset)
            result = reader_find_record(&reader, offset - 1);
        reader_close(&reader);
        if (result != READ_OK || offset <= p->start_offset) return result;
        last_seq = reader.seq;
    }
    plan->topic = p->topic;
    plan->operation = ACL_DELETE;
    plan->first = p->index;
    plan->end = p->index + 1;
    plan->record = (struct log_record){.change = LOG_SET, .id = p->log_id, .seq = last_seq};
    log_record_set_topic(&plan->record, TOPIC_START_OFFSET, offset);
    (void)plan_permit(r, &x->plans, plan);
    return READ_OK;
}

static enum step plan_next(struct request *r) {
    struct search *x = r->state;
    while (x->next < x->list.n && x->list.items[x->next].error) x->next++;
    if (x->next == x->list.n) return plans_run(r, x->plans, finish_deletion);
    return after(r, plan_deletion(r, &x->list.items[x->next], &x->plans.items[x->next]));
}

enum step delete_records_begin(struct request *r) {
    const struct kafka_delete_records_request *in = r->in;
    struct kafka_delete_records_reply *out = r->out;
    struct search *x = r->state = REQUEST_NEW(r, struct search);
    if (!x || !PARTITIONS_LIST(r, in->topics, out->topics, ACL_DELETE, &x->list) ||
        !KAFKA_FILL(&r->arena, x->plans, x->list.n))
        return STEP_DONE;
    return ask_index(r, INDEX_APPLIED, plan_next);
}
