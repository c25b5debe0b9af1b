/* ListOffsets and DeleteRecords. */
#include "kafka/packed.h"
#include "server/kafka/apis.h"
#include "server/kafka/plans.h"
#include "server/kafka/reader.h"
#include "server/kafka/request.h"

enum { LATEST = -1, EARLIEST = -2, SEARCH_MS = 60000, STEP_BYTES = 1 << 20, ARCHIVE_MS = 100 };

struct search {
    struct partitions list;
    struct archive_wait archive;
    size_t next;         /* the partition whose turn it is */
    uint64_t offset;     /* no earlier record of that partition has the time */
    uint64_t seq;        /* at which the reading continues; 0: the search has to seek */
    uint64_t end_offset; /* at which the search seeks again */
    struct plans plans;  /* for DeleteRecords, one for each partition */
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
    if (goes_on && r->c->now_ms < r->began_ms + SEARCH_MS && !r->c->closing_ms) {
        r->due_ms = r->c->now_ms + ARCHIVE_MS;
        return result == READ_AGAIN ? STEP_AGAIN : STEP_WAIT;
    }
    if (goes_on)
        refuse(r, &x->list.items[x->next], KAFKA_TIMED_OUT,
               "the search has not ended within 60 s, or before its connection: retry");
    x->next++;
    x->seq = x->offset = 0;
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

/* Returns true if it has found the first record of the block with the time, or a later one. */
static bool find_time(const struct partition *p, const struct source_block *block) {
    const struct kafka_list_partition *in = p->in;
    struct kafka_listed_partition *out = p->out;
    uint64_t offset = block->offset, end = offset + block_data_count(&block->header);
    replog_record record;
    for (struct block_walk at = {0};
         offset < end && block_next(block->bytes, &block->header, &at, &record); offset++) {
        int64_t time_ms = kafka_time_of(&record, block->header.timestamp_us);
        if (offset < p->start_offset || time_ms < in->time_ms) continue;
        out->offset = (int64_t)offset;
        out->time_ms = time_ms;
        return true;
    }
    return false;
}

/* Reads the next blocks that may have the time. */
static enum read_result search_time(struct request *r, struct partition *p) {
    const struct kafka_list_partition *in = p->in;
    struct search *x = r->state;
    struct reader reader;
    struct source_block block;
    size_t until_bytes = r->c->work_bytes + STEP_BYTES;
    enum read_result result = reader_open(&reader, r, p, &x->archive);
    x->offset = max_u64(x->offset, p->start_offset);
    if (x->seq && x->offset < x->end_offset && !read_source_lacks(&reader.source, x->seq))
        reader.seq = x->seq;
    else if (result == READ_OK)
        result = reader_seek_time(&reader, x->offset, in->time_ms, &x->end_offset);
    while (result == READ_OK && (result = reader_next(&reader, &block)) == READ_OK) {
        bool is_older = (block.header.flags & BLOCK_PACKED) &&
                        kafka_latest_ms(block.bytes, &block.header) < in->time_ms;
        if (!is_older && ((result = reader_unpack(&reader, &block)) || find_time(p, &block))) break;
        x->offset = max_u64(x->offset, block.offset + block_data_count(&block.header));
        if (r->c->work_bytes >= until_bytes || x->offset >= x->end_offset) result = READ_AGAIN;
    }
    x->seq = reader.seq;
    reader_close(&reader);
    return result;
}

static enum step list_next(struct request *r) {
    struct search *x = r->state;
    for (; x->next < x->list.n; x->next++) {
        struct partition *p = &x->list.items[x->next];
        const struct kafka_list_partition *in = p->in;
        struct kafka_listed_partition *out = p->out;
        out->time_ms = out->offset = out->leader_epoch = -1;
        if (p->error) continue;
        if (in->time_ms >= 0) return after(r, search_time(r, p));
        if (in->time_ms < EARLIEST)
            refuse(r, p, KAFKA_UNSUPPORTED_VERSION,
                   "ask for the earliest offset, the latest one, or that of a time");
        if (in->time_ms == EARLIEST) out->offset = (int64_t)p->start_offset;
        if (in->time_ms == LATEST) out->offset = (int64_t)p->end_offset;
    }
    for (const struct partition *p = x->list.items; p < x->list.items + x->list.n; p++)
        ((struct kafka_listed_partition *)p->out)->error = p->error;
    return STEP_DONE;
}

enum step list_offsets_begin(struct request *r) {
    const struct kafka_list_offsets_request *in = r->in;
    struct kafka_list_offsets_reply *out = r->out;
    struct search *x = r->state = REQUEST_NEW(r, struct search);
    if (!x || !PARTITIONS_LIST(r, in->topics, out->topics, ROLE_READ, &x->list)) return STEP_DONE;
    unsigned flags = 0;
    for (size_t i = 0; i < x->list.n; i++)
        if (((const struct kafka_list_partition *)x->list.items[i].in)->time_ms >= 0)
            flags = INDEX_APPLIED;
    if (r->version == 0) request_log_refusal(r, NULL, REQUEST_TOO_OLD);
    if (r->version == 0) partitions_fail(x->list, KAFKA_UNSUPPORTED_VERSION);
    return ask_index(r, flags, list_next);
}

/* ---- DeleteRecords. It sets the start offset, and requests a truncation, which drops whole blocks
 * when all members and consumers permit it. */

static enum step finish_deletion(struct request *r) {
    const struct search *x = r->state;
    for (size_t i = 0; i < x->list.n; i++) {
        const struct partition *p = &x->list.items[i];
        const struct plan *plan = &x->plans.items[i];
        struct kafka_shortened_partition *out = p->out;
        out->error = p->error ? p->error : plan->error;
        if (out->error == KAFKA_NOT_CONTROLLER) out->error = KAFKA_NOT_LEADER;
        uint64_t offset = max_u64(p->start_offset, plan->record.topic[TOPIC_START_OFFSET]);
        out->start_offset = out->error ? -1 : (int64_t)offset;
    }
    return STEP_DONE;
}

static enum read_result plan_deletion(struct request *r, struct partition *p, struct plan *plan) {
    const struct kafka_cut_partition *in = p->in;
    struct search *x = r->state;
    struct reader reader;
    uint64_t offset = in->offset == LATEST ? p->end_offset : (uint64_t)in->offset;
    if (p->compacts)
        refuse(r, p, KAFKA_POLICY_VIOLATION,
               "the records of a compacted topic cannot be deleted: write tombstones");
    if (offset > p->end_offset)
        refuse(r, p, KAFKA_OFFSET_OUT_OF_RANGE,
               "the offset is beyond the partition's end: use -1 to delete all records");
    if (p->error || offset <= p->start_offset) return READ_OK;
    uint64_t seq = offset == p->end_offset ? p->end_seq : 0;
    if (!seq) {
        enum read_result result = reader_open(&reader, r, p, &x->archive);
        if (result == READ_OK && offset > p->start_offset) result = reader_seek(&reader, offset);
        reader_close(&reader);
        if (result != READ_OK || !reader.seq) return result;
        seq = reader.seq;
    }
    plan->topic = p->topic;
    plan->first = p->index;
    plan->end = p->index + 1;
    plan->record = (struct log_record){.change = LOG_SET, .id = p->log_id, .seq = seq - 1};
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
    if (!x || !PARTITIONS_LIST(r, in->topics, out->topics, ROLE_ADMIN, &x->list) ||
        !KAFKA_FILL(&r->arena, x->plans, x->list.n))
        return STEP_DONE;
    return ask_index(r, INDEX_APPLIED, plan_next);
}
