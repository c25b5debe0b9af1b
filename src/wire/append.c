#include "wire/append.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/error.h"
#include "base/protobuf.h"
#include "replog.fields.h"
#include "replog.pb-c.h"
#include "record/control_record.h"
#include "wire/consumer.h"
#include "wire/frozen.h"
#include "wire/request.h"

/* ---- AppendRequest: encoding */

void append_encode_request(struct buffer *out, const struct append_request *request) {
    pb_put_varint(out, PB_APPEND_REQUEST_SESSION, request->session);
    pb_put_varint(out, PB_APPEND_REQUEST_SEQUENCE, request->sequence);
    pb_put_varint(out, PB_APPEND_REQUEST_ACKED_BELOW, request->acked_below);
    pb_put_varint(out, PB_APPEND_REQUEST_ACK, (uint64_t)request->ack);
    pb_put_varint(out, PB_APPEND_REQUEST_BATCH, request->batch);
    pb_put_varint(out, PB_APPEND_REQUEST_CLUSTER_ID, request->cluster_id);
}

void append_encode_condition(struct buffer *out, struct slice key, uint64_t seq) {
    append_encode_condition_of(out, (struct slice){0}, key, seq);
}

void append_encode_condition_of(struct buffer *out, struct slice log, struct slice key,
                                uint64_t seq) {
    size_t condition = pb_begin(out, PB_APPEND_REQUEST_CONDITIONS);
    if (key.size_bytes > 0) pb_put_bytes(out, PB_CONDITION_KEY, key.data, key.size_bytes);
    pb_put_varint(out, PB_CONDITION_SEQ, seq);
    if (log.size_bytes > 0) pb_put_bytes(out, PB_CONDITION_LOG, log.data, log.size_bytes);
    pb_end(out, condition);
}

void append_encode_hidden(struct buffer *out) {
    pb_put_varint(out, PB_APPEND_REQUEST_HIDDEN, true);
}

void append_encode_codec(struct buffer *out, unsigned codec) {
    pb_put_varint(out, PB_APPEND_REQUEST_PRODUCER_CODEC, codec);
}

void append_encode_job(struct buffer *out, const struct block_job *job) {
    size_t content = pb_begin(out, PB_APPEND_REQUEST_JOB);
    pb_put_varint(out, PB_JOB_LEASE_SEQ, job->seq);
    pb_put_varint(out, PB_JOB_LEASE_TOKEN, job->token);
    pb_put_bytes(out, PB_JOB_LEASE_CONSUMER, job->consumer.data, job->consumer.size_bytes);
    if (job->log.size_bytes)
        pb_put_bytes(out, PB_JOB_LEASE_LOG, job->log.data, job->log.size_bytes);
    pb_end(out, content);
}

/* ---- AppendRequest: decoding */

replog_status append_find_job(struct slice request, struct block_job *job, replog_error *err) {
    struct pb_field f;
    if (!request_find(request, PB_APPEND_REQUEST_JOB, &f)) return REPLOG_NOT_FOUND;
    struct pb_reader r = pb_read(f.bytes.data, f.bytes.size_bytes);
    bool ok = f.wire_type == PB_BYTES;
    *job = (struct block_job){0};
    while (ok && pb_next(&r, &f)) {
        if (f.number == PB_JOB_LEASE_SEQ) ok = pb_get_u64(&f, &job->seq);
        if (f.number == PB_JOB_LEASE_TOKEN) ok = pb_get_u64(&f, &job->token);
        if (f.number == PB_JOB_LEASE_CONSUMER) ok = pb_get_bytes(&f, &job->consumer);
        if (f.number == PB_JOB_LEASE_LOG) ok = pb_get_bytes(&f, &job->log);
    }
    if (ok && !r.failed && job->seq && job->token && name_is_valid(job->consumer) &&
        (job->log.size_bytes == 0 || name_is_valid(job->log)))
        return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT,
                     "`job` needs its seq, its token and the name of its consumer: " NAME_RULES);
}

static replog_status malformed(replog_error *err, const char *message, uint32_t number) {
    return error_set(err, REPLOG_INVALID_ARGUMENT, "malformed %s: field %u has the wrong type",
                     message, number);
}

bool append_next_log(struct pb_reader *at, struct slice *log, bool *is_of_condition) {
    for (struct pb_field f, name; pb_next(at, &f);) {
        *is_of_condition = f.number == PB_APPEND_REQUEST_CONDITIONS;
        if (f.wire_type != PB_BYTES || !(*is_of_condition || f.number == PB_APPEND_REQUEST_RECORDS))
            continue;
        uint32_t number = *is_of_condition ? (uint32_t)PB_CONDITION_LOG : PB_WRITE_RECORD_LOG;
        if (request_find(f.bytes, number, &name) && pb_get_bytes(&name, log) && log->size_bytes)
            return true;
    }
    return false;
}

static bool decode_condition(struct slice bytes, struct append_condition *condition) {
    struct pb_reader r = pb_read(bytes.data, bytes.size_bytes);
    struct pb_field f;
    *condition = (struct append_condition){0};
    while (pb_next(&r, &f)) {
        if (f.number == PB_CONDITION_KEY && !pb_get_bytes(&f, &condition->key)) return false;
        if (f.number == PB_CONDITION_SEQ && !pb_get_u64(&f, &condition->seq)) return false;
        if (f.number == PB_CONDITION_LOG && !pb_get_bytes(&f, &condition->log)) return false;
    }
    return !r.failed;
}

static replog_status count_condition(struct slice bytes, struct record_sink *sink,
                                     struct append_request *request, replog_error *err) {
    struct append_condition condition;
    if (!decode_condition(bytes, &condition))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "malformed condition");
    if (condition.key.size_bytes > REPLOG_MAX_KEY_BYTES)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the key of a condition has %zu bytes, limit %u", condition.key.size_bytes,
                         REPLOG_MAX_KEY_BYTES);
    if (++request->n_conditions > REPLOG_MAX_CONDITIONS)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "the append has more than %u conditions",
                         REPLOG_MAX_CONDITIONS);
    sink->has_later_field |= condition.log.size_bytes && !sink->log.size_bytes;
    return route_check(&(struct route){.log = condition.log}, err);
}

void append_decode_conditions(const uint8_t *bytes, size_t size_bytes,
                              struct append_condition *conditions) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    struct pb_field f;
    while (pb_next(&r, &f))
        if (f.number == PB_APPEND_REQUEST_CONDITIONS) (void)decode_condition(f.bytes, conditions++);
}

static bool take_field(const struct pb_field *f, struct append_request *request, uint64_t *ack) {
    switch (f->number) {
    case PB_APPEND_REQUEST_SESSION:
        return pb_get_u64(f, &request->session);
    case PB_APPEND_REQUEST_SEQUENCE:
        return pb_get_u64(f, &request->sequence);
    case PB_APPEND_REQUEST_ACKED_BELOW:
        return pb_get_u64(f, &request->acked_below);
    case PB_APPEND_REQUEST_ACK:
        return pb_get_u64(f, ack);
    case PB_APPEND_REQUEST_BATCH:
        return pb_get_bool(f, &request->batch);
    case PB_APPEND_REQUEST_CLUSTER_ID:
        return pb_get_u64(f, &request->cluster_id);
    case PB_APPEND_REQUEST_JOB:
        request->has_job = true;
        return true;
    case PB_APPEND_REQUEST_HIDDEN:
        request->has_later_field = true;
        return pb_get_bool(f, &request->is_hidden);
    case PB_APPEND_REQUEST_PRODUCER_CODEC:
        request->has_later_field = true;
        return pb_get_u64(f, &request->producer_codec);
    case REQUEST_RESERVED_FIELD:
        return false;
    default:
        request->has_later_field = true;
        return f->number != PB_APPEND_REQUEST_RECORDS && f->number != PB_APPEND_REQUEST_CONDITIONS;
    }
}

bool append_is_repeatable(const uint8_t *bytes, size_t size_bytes) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    struct append_request request = {0};
    struct pb_field f;
    uint64_t ack = REPLOG_ACK_QUORUM;
    while (pb_next(&r, &f))
        if (!take_field(&f, &request, &ack) && f.number != PB_APPEND_REQUEST_RECORDS &&
            f.number != REQUEST_RESERVED_FIELD)
            return false;
    return !r.failed && request.session && request.sequence && ack != REPLOG_ACK_LEADER;
}

static replog_status decode_fields(struct pb_reader *r, bool takes_log, struct record_sink *sink,
                                   struct append_request *request, replog_error *err) {
    struct pb_field f;
    uint64_t ack = REPLOG_ACK_QUORUM;
    while (pb_next(r, &f)) {
        if (f.number == PB_APPEND_REQUEST_RECORDS && f.wire_type == PB_BYTES) {
            replog_status status = record_sink_add(sink, f.bytes, err);
            if (status != REPLOG_OK) return status;
        } else if (f.number == PB_APPEND_REQUEST_CONDITIONS && f.wire_type == PB_BYTES) {
            replog_status status = count_condition(f.bytes, sink, request, err);
            if (status != REPLOG_OK) return status;
        } else if (!take_field(&f, request, &ack)) {
            bool is_later = f.number == PB_APPEND_REQUEST_HIDDEN ||
                            f.number == PB_APPEND_REQUEST_PRODUCER_CODEC;
            if (is_later && !takes_log) continue; /* see frozen_check */
            if (f.number == REQUEST_RESERVED_FIELD && takes_log) continue;
            if (f.number == REQUEST_RESERVED_FIELD)
                return error_set(err, REPLOG_INVALID_ARGUMENT, REQUEST_RESERVED_TEXT);
            return malformed(err, "append", f.number);
        }
    }
    if (r->failed) return error_set(err, REPLOG_INVALID_ARGUMENT, "malformed append");
    if (ack > REPLOG_ACK_ALL) {
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "unknown ack %" PRIu64 "; it must be QUORUM (0), LEADER (1) or ALL (2)",
                         ack);
    }
    request->ack = (replog_ack)ack;
    return REPLOG_OK;
}

static replog_status check(const struct append_request *request, const struct record_sink *sink,
                           replog_error *err) {
    if (record_sink_is_empty(sink)) {
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the append is empty; it must hold at least one record");
    }
    if ((request->session == 0) != (request->sequence == 0)) {
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "session %" PRIu64 " with sequence %" PRIu64
                         ": either both are given (sequences begin at 1) or neither",
                         request->session, request->sequence);
    }
    if (request->has_job && request->ack == REPLOG_ACK_LEADER)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "an append that finishes a job needs ack QUORUM or ALL: with LEADER, it "
                         "may be lost");
    if (request->n_conditions > 0 && request->ack == REPLOG_ACK_LEADER) {
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "conditions need ack QUORUM or ALL: with LEADER, an append that was "
                         "decided by them may be lost");
    }
    return REPLOG_OK;
}

/* A valid bundle is taken apart before it reaches the decoder (bundle.h). */
static replog_status refuse_bundle(struct slice request, replog_error *err) {
    if (!request_find(request, PB_APPEND_REQUEST_BUNDLE, &(struct pb_field){0})) return REPLOG_OK;
    return error_caused(err, REPLOG_INVALID_ARGUMENT, REPLOG_CAUSE_UNKNOWN_FIELD,
                        "AppendRequest has the unknown field 13, or an invalid bundle: send one "
                        "only after a reply with bundle_bytes, with at most that size and %u "
                        "appends, and with all records and logs inside these",
                        REPLOG_MAX_INFLIGHT);
}

replog_status append_decode_placed(const uint8_t *bytes, size_t size_bytes, const struct slice *log,
                                   struct placement *placement, bool may_be_large,
                                   struct blob *spare, struct append_request *request,
                                   struct append_block *block, replog_error *err) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    struct record_sink sink = {.log = log ? *log : (struct slice){0},
                               .placement = placement,
                               .routes_all = placement && placement->n_partitions > 1};
    *request = (struct append_request){0};
    block->blob = NULL;
    /* The overhead of a record is slightly larger in a block than in the message. The estimate is
     * too low only for very short records; the block then grows. */
    block_begin_sized(&sink.block, size_bytes + size_bytes / 8 + 64, spare);
    sink.block.may_be_large = may_be_large;
    replog_status status = decode_fields(&r, log != NULL, &sink, request, err);
    struct block_job job;
    request->has_later_field |= sink.has_later_field;
    if (status == REPLOG_OK && log && sink.has_later_field)
        status = error_set(err, REPLOG_INVALID_ARGUMENT,
                           "headers, event times, timers and further logs are not for the default "
                           "log: name a log in the request");
    /* A plain append needs no second pass. */
    if (status == REPLOG_OK && !log && (request->has_later_field || request->n_conditions > 0))
        status = frozen_check(&replog__v1__append_request__descriptor,
                              (struct slice){bytes, size_bytes}, err);
    if (status == REPLOG_OK && request->has_later_field)
        status = refuse_bundle((struct slice){bytes, size_bytes}, err);
    if (status == REPLOG_OK) status = check(request, &sink, err);
    if (status == REPLOG_OK && request->is_hidden) status = record_sink_hide(&sink, err);
    if (status == REPLOG_OK && request->has_job) {
        status = log ? append_find_job((struct slice){bytes, size_bytes}, &job, err)
                     : error_set(err, REPLOG_INVALID_ARGUMENT, REQUEST_JOBS_TEXT);
        if (status == REPLOG_OK && placement) placement->resolve(placement, &job.log);
    }
    if (status == REPLOG_OK)
        status =
            record_sink_finish(&sink, request->batch, request->has_job ? &job : NULL, block, err);
    record_sink_free(&sink);
    return status;
}

/* ---- AppendReply */

/* The reasons from REJECTED_NO_LOG on. */
static const struct {
    uint32_t field;
    replog_status status;
    replog_cause cause;
    const char *text;
} reasons[] = {
    {PB_APPEND_REPLY_NO_LOG, REPLOG_NOT_FOUND, REPLOG_CAUSE_NO_LOG,
     "there is no log with this name: create it with 'replog log create'"},
    {PB_APPEND_REPLY_NO_KV, REPLOG_FAILED_PRECONDITION, REPLOG_CAUSE_NO_KV,
     "the log has had transactions, or was created with no_kv, so a condition cannot have a key, nor a record a TTL"},
    {PB_APPEND_REPLY_NO_LEASE, REPLOG_ABORTED, REPLOG_CAUSE_LEASE_LOST,
     "the lease of the job has ended, and another worker may have it"}};

static bool has_no_seqs(uint32_t condition) {
    return condition >= REJECTED_NO_LOG && condition <= REJECTED_NO_LEASE;
}

replog_status append_describe_rejection(uint32_t condition, uint64_t actual_seq,
                                        replog_error *err) {
    if (condition == REJECTED_NO_KV && actual_seq)
        return error_caused(
            err, REPLOG_INVALID_ARGUMENT, REPLOG_CAUSE_LARGE_VALUE,
            "a value is too large for this log, limit %" PRIu64
            " bytes: split it, or use 'replog log set --max-message-bytes'; nothing was appended",
            actual_seq);
    if (has_no_seqs(condition)) {
        uint32_t i = condition - REJECTED_NO_LOG;
        return error_caused(err, reasons[i].status, reasons[i].cause, "%s; nothing was appended",
                            reasons[i].text);
    }
    if (actual_seq)
        return error_caused(err, REPLOG_ABORTED, REPLOG_CAUSE_CONDITION_FAILED,
                            "condition %" PRIu32 " does not hold: the last write has seq %" PRIu64
                            "; nothing was appended",
                            condition, actual_seq);
    return error_caused(err, REPLOG_ABORTED, REPLOG_CAUSE_CONDITION_FAILED,
                        "condition %" PRIu32 " does not hold: the record does not exist; nothing "
                        "was appended",
                        condition);
}

void append_encode_reply(struct buffer *out, const struct append_reply *reply) {
    const replog_append_result *r = &reply->result;
    if (has_no_seqs(reply->failed_condition)) {
        pb_put_varint(out, PB_APPEND_REPLY_SEQUENCE, reply->sequence);
        pb_put_varint(out, reasons[reply->failed_condition - REJECTED_NO_LOG].field, true);
        pb_put_varint(out, PB_APPEND_REPLY_ACTUAL_SEQ, reply->actual_seq);
        return;
    }
    pb_put_varint(out, PB_APPEND_REPLY_FIRST_SEQ, r->first_seq);
    pb_put_varint(out, PB_APPEND_REPLY_LAST_SEQ, r->last_seq);
    pb_put_varint(out, PB_APPEND_REPLY_TERM, r->term);
    pb_put_u64_list(out, PB_APPEND_REPLY_DURABLE_ON, r->durable_on, r->n_durable_on);
    pb_put_varint(out, PB_APPEND_REPLY_SEQUENCE, reply->sequence);
    pb_put_varint(out, PB_APPEND_REPLY_FAILED_CONDITION, reply->failed_condition);
    pb_put_varint(out, PB_APPEND_REPLY_ACTUAL_SEQ, reply->actual_seq);
}

void append_encode_throttle(struct buffer *out, uint64_t wait_ms) {
    pb_put_varint(out, PB_APPEND_REPLY_THROTTLE_MS, wait_ms);
}

uint64_t append_find_throttle(struct slice reply) {
    struct pb_reader at = pb_read(reply.data, reply.size_bytes);
    struct pb_field f;
    uint64_t wait_ms = 0;
    if (reply.size_bytes && reply.data[0] >> 3 == PB_APPEND_REPLY_THROTTLE_MS && pb_next(&at, &f))
        (void)pb_get_u64(&f, &wait_ms);
    return wait_ms;
}

static bool take_reply_field(const struct pb_field *f, struct append_reply *reply) {
    replog_append_result *r = &reply->result;
    const uint32_t max_durable_on = sizeof r->durable_on / sizeof r->durable_on[0];
    switch (f->number) {
    case PB_APPEND_REPLY_FIRST_SEQ:
        return pb_get_u64(f, &r->first_seq);
    case PB_APPEND_REPLY_LAST_SEQ:
        return pb_get_u64(f, &r->last_seq);
    case PB_APPEND_REPLY_TERM:
        return pb_get_u64(f, &r->term);
    case PB_APPEND_REPLY_DURABLE_ON:
        return pb_get_u64_list(f, r->durable_on, max_durable_on, &r->n_durable_on);
    case PB_APPEND_REPLY_SEQUENCE:
        return pb_get_u64(f, &reply->sequence);
    case PB_APPEND_REPLY_FAILED_CONDITION:
        return pb_get_u32(f, &reply->failed_condition);
    case PB_APPEND_REPLY_ACTUAL_SEQ:
        return pb_get_u64(f, &reply->actual_seq);
    case PB_APPEND_REPLY_NO_LOG:
    case PB_APPEND_REPLY_NO_KV:
    case PB_APPEND_REPLY_NO_LEASE:
        for (uint32_t i = 0; f->value && has_no_seqs(REJECTED_NO_LOG + i); i++)
            if (reasons[i].field == f->number) reply->failed_condition = REJECTED_NO_LOG + i;
        return f->wire_type == PB_VARINT;
    default:
        return true; /* unknown field: from a later version */
    }
}

bool append_decode_reply(const uint8_t *bytes, size_t size_bytes, struct append_reply *reply) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    struct pb_field f;
    *reply = (struct append_reply){0};
    while (pb_next(&r, &f))
        if (!take_reply_field(&f, reply)) return false;
    const replog_append_result *result = &reply->result;
    if (has_no_seqs(reply->failed_condition)) return !r.failed;
    return !r.failed && result->first_seq > 0 && result->last_seq >= result->first_seq;
}
