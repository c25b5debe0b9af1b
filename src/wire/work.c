#include "wire/work.h"

#include <inttypes.h>

#include "base/error.h"
#include "base/json.h"
#include "replog.fields.h"
#include "replog.pb-c.h"
#include "wire/consumer.h"
#include "wire/message.h"
#include "wire/request.h"

#define SAME(a, b) _Static_assert((int)(a) == (int)(b), #a " and " #b " share code")
SAME(PB_WORK_REQUEST_DONE + LEASE_RELEASE, PB_WORK_REQUEST_RELEASE);
SAME(PB_WORK_REQUEST_DONE + LEASE_RENEW, PB_WORK_REQUEST_RENEW);
SAME(PB_WORK_REQUEST_DONE + LEASE_UNUSED, PB_WORK_REQUEST_UNUSED);
SAME(PB_LOST_LEASE_SEQ, PB_LEASE_SEQ);
SAME(PB_LOST_LEASE_TOKEN, PB_LEASE_TOKEN);
SAME(PB_LOST_LEASE_FINISHED, PB_LEASE_DELAY_MS);
SAME(PB_JOB_RECORD, PB_READ_REPLY_RECORDS);
SAME(PB_LIST_JOBS_REQUEST_CONSUMER, PB_SKIP_JOB_REQUEST_CONSUMER);
SAME(PB_LIST_JOBS_REQUEST_FROM_SEQ, PB_SKIP_JOB_REQUEST_SEQ);
SAME(PB_RETRY_JOBS_REQUEST_CONSUMER, PB_SKIP_JOB_REQUEST_CONSUMER);
SAME(PB_RETRY_JOBS_REQUEST_SEQ, PB_SKIP_JOB_REQUEST_SEQ);
SAME(PB_RETRY_JOBS_REPLY_RETRIED, PB_SKIP_JOB_REPLY_SKIPPED);
SAME(JOB_PENDING, REPLOG_JOB_PENDING);
SAME(JOB_LEASED, REPLOG_JOB_LEASED);
SAME(JOB_PARKED, REPLOG_JOB_PARKED);

/* ---- Leases */

/* Returns the size of the character at an offset; 0: it is NUL, or not UTF-8. */
static size_t char_bytes(struct slice text, size_t at) {
    uint8_t first = text.data[at];
    if (first < 0x80) return first != 0;
    size_t n = first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
    return n <= text.size_bytes - at && json_is_utf8(text.data + at, n) ? n : 0;
}

/* Returns the beginning of a reason that can be kept. A release must not fail for its text. */
static struct slice cut_reason(struct slice text) {
    size_t at = 0;
    text.size_bytes = min_u64(text.size_bytes, REPLOG_MAX_REASON_BYTES);
    for (size_t n; at < text.size_bytes && (n = char_bytes(text, at));) at += n;
    return (struct slice){text.data, at};
}

/* Encodes the beginning of a reason, with '?' for bytes that are no characters. */
static void encode_reason(struct buffer *out, struct slice reason) {
    char text[REPLOG_MAX_REASON_BYTES + 1] = "";
    for (size_t at = 0, n; at < reason.size_bytes; at += n) {
        size_t valid_bytes = char_bytes(reason, at);
        n = valid_bytes ? valid_bytes : 1;
        if (at + n > REPLOG_MAX_REASON_BYTES) break;
        text[at] = '?';
        memcpy(text + at, reason.data + at, valid_bytes);
    }
    pb_put_text(out, PB_LEASE_REASON, text);
}

/* `last` is delay_ms of a Lease, or `finished` of a LostLease. */
static void encode_lease(struct buffer *out, uint32_t number, const struct work_lease *lease,
                         uint32_t last) {
    size_t content = pb_begin(out, number);
    pb_put_varint(out, PB_LEASE_SEQ, lease->seq);
    pb_put_varint(out, PB_LEASE_TOKEN, lease->token);
    pb_put_varint(out, PB_LEASE_DELAY_MS, last);
    if (lease->reason.size_bytes) encode_reason(out, lease->reason);
    pb_put_varint(out, PB_LEASE_INTERRUPTED, lease->is_interrupted);
    pb_put_varint(out, PB_LEASE_NO_RETRY, lease->no_retry);
    pb_end(out, content);
}

static bool decode_lease(const struct pb_field *field, struct work_lease *lease, uint64_t *last) {
    struct pb_reader r = pb_read(field->bytes.data, field->bytes.size_bytes);
    bool ok = field->wire_type == PB_BYTES;
    *lease = (struct work_lease){0};
    *last = 0;
    for (struct pb_field f; ok && pb_next(&r, &f);) {
        if (f.number == PB_LEASE_SEQ) ok = pb_get_u64(&f, &lease->seq);
        if (f.number == PB_LEASE_TOKEN) ok = pb_get_u64(&f, &lease->token);
        if (f.number == PB_LEASE_DELAY_MS) ok = pb_get_u64(&f, last);
        if (f.number == PB_LEASE_REASON && (ok = f.wire_type == PB_BYTES))
            lease->reason = cut_reason(f.bytes);
        if (f.number == PB_LEASE_INTERRUPTED) ok = pb_get_bool(&f, &lease->is_interrupted);
        if (f.number == PB_LEASE_NO_RETRY) ok = pb_get_bool(&f, &lease->no_retry);
    }
    return ok && !r.failed && lease->seq && lease->token;
}

/* ---- WorkRequest */

void work_encode_request(struct buffer *out, const struct work_ask *ask,
                         const struct work_lease *leases) {
    pb_put_text(out, PB_WORK_REQUEST_CONSUMER, ask->consumer);
    for (uint32_t i = 0; i < ask->n_leases; i++)
        encode_lease(out, PB_WORK_REQUEST_DONE + (uint32_t)leases[i].use, &leases[i],
                     leases[i].delay_ms);
    pb_put_varint(out, PB_WORK_REQUEST_TAKE, ask->take);
    pb_put_varint(out, PB_WORK_REQUEST_WAIT_MS, ask->wait_ms);
    pb_put_text(out, PB_WORK_REQUEST_WORKER, ask->worker);
    pb_put_varint(out, PB_WORK_REQUEST_CLUSTER_ID, ask->cluster_id);
}

static bool take_request_field(const struct pb_field *f, struct work_ask *ask) {
    if (f->number == PB_WORK_REQUEST_CONSUMER)
        return f->wire_type == PB_BYTES &&
               (!name_is_valid(f->bytes) || pb_get_text(f, ask->consumer, sizeof ask->consumer));
    if (f->number == PB_WORK_REQUEST_TAKE) return pb_get_u32(f, &ask->take);
    if (f->number == PB_WORK_REQUEST_WAIT_MS) return pb_get_u32(f, &ask->wait_ms);
    return f->number != PB_WORK_REQUEST_CLUSTER_ID || pb_get_u64(f, &ask->cluster_id);
}

static bool take_worker(const struct pb_field *f, struct work_ask *ask) {
    return f->wire_type == PB_BYTES && f->bytes.size_bytes < sizeof ask->worker &&
           (f->bytes.size_bytes == 0 || name_is_valid(f->bytes)) &&
           pb_get_text(f, ask->worker, sizeof ask->worker);
}

static replog_status take_lease(const struct pb_field *f, struct work_lease *lease,
                                replog_error *err) {
    uint64_t delay_ms;
    if (!decode_lease(f, lease, &delay_ms))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a lease needs the seq and the token of its job");
    lease->use = (enum lease_use)(f->number - PB_WORK_REQUEST_DONE);
    if (delay_ms && lease->use != LEASE_RELEASE)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "delay_ms is only for a lease in `release`: remove it from the others");
    if ((lease->reason.size_bytes || lease->is_interrupted || lease->no_retry) &&
        lease->use != LEASE_RELEASE)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "reason, interrupted and no_retry are only for a lease in `release`: "
                         "remove them from the others");
    if (lease->no_retry && (delay_ms || lease->is_interrupted))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a job with no_retry does not return: remove delay_ms and interrupted");
    if (delay_ms > REPLOG_MAX_JOB_DELAY_MS)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the delay of a job is %" PRIu64 " ms, limit %u (12 hours): finish the "
                         "job with a record for later instead",
                         delay_ms, REPLOG_MAX_JOB_DELAY_MS);
    lease->delay_ms = (uint32_t)delay_ms;
    return REPLOG_OK;
}

static replog_status check_limit(const char *what, uint32_t value, uint32_t limit,
                                 replog_error *err) {
    if (value <= limit) return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT,
                     "%s is %" PRIu32 ", limit %" PRIu32 ": use several calls", what, value, limit);
}

replog_status work_decode_request(const uint8_t *bytes, size_t size_bytes, struct work_ask *ask,
                                  struct work_lease *leases, replog_error *err) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    bool has_delay = false;
    *ask = (struct work_ask){0};
    for (struct pb_field f; pb_next(&r, &f);) {
        struct work_lease lease;
        if (f.number == PB_WORK_REQUEST_WORKER && !take_worker(&f, ask))
            return error_set(err, REPLOG_INVALID_ARGUMENT,
                             "worker must be a name of up to %u characters: letters, digits, and "
                             ".-_:/@+=#",
                             REPLOG_MAX_WORKER_BYTES);
        if (f.number < PB_WORK_REQUEST_DONE || f.number > PB_WORK_REQUEST_UNUSED) {
            if (take_request_field(&f, ask)) continue;
            r.failed = true;
            break;
        }
        replog_status status = take_lease(&f, &lease, err);
        if (status != REPLOG_OK) return status;
        has_delay |= lease.delay_ms > 0;
        ask->reason_bytes += lease.reason.size_bytes;
        if (leases) leases[ask->n_leases] = lease;
        ask->n_leases++;
    }
    if (r.failed) return error_set(err, REPLOG_INVALID_ARGUMENT, "malformed WorkRequest");
    if (!ask->consumer[0])
        return error_set(err, REPLOG_INVALID_ARGUMENT, "name the consumer: " NAME_RULES);
    if (has_delay && request_log(bytes, size_bytes).size_bytes == 0)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a delay needs a named log: release a job of the default log without one");
    replog_status status = check_limit("the number of leases", ask->n_leases, WORK_MAX_LEASES, err);
    if (status == REPLOG_OK) status = check_limit("take", ask->take, WORK_MAX_TAKE, err);
    return status ? status : check_limit("wait_ms", ask->wait_ms, WORK_MAX_WAIT_MS, err);
}

bool work_may_wait(struct slice request) {
    struct pb_field f;
    return request_find(request, PB_WORK_REQUEST_WAIT_MS, &f);
}

/* ---- WorkReply */

void work_encode_job(struct buffer *out, const replog_record *record, const struct read_more *more,
                     uint64_t time_us, uint32_t attempt, uint64_t token) {
    size_t content = pb_begin(out, PB_WORK_REPLY_JOBS);
    read_encode_record(out, record, more, time_us, false);
    pb_put_varint(out, PB_JOB_ATTEMPT, attempt);
    pb_put_varint(out, PB_JOB_TOKEN, token);
    pb_end(out, content);
}

void work_encode_lost(struct buffer *out, const struct work_lease *lease) {
    encode_lease(out, PB_WORK_REPLY_LOST,
                 &(struct work_lease){.seq = lease->seq, .token = lease->token}, lease->has_ended);
}

void work_encode_end(struct buffer *out, uint32_t lease_ms, uint64_t cluster_id) {
    pb_put_varint(out, PB_WORK_REPLY_LEASE_MS, lease_ms);
    pb_put_varint(out, PB_WORK_REPLY_CLUSTER_ID, cluster_id);
}

void work_encode_throttled(struct buffer *out) {
    pb_put_varint(out, PB_WORK_REPLY_THROTTLED, 1);
}

static bool decode_job(const struct pb_field *field, replog_job *job,
                       struct read_details *details) {
    struct pb_reader r = pb_read(field->bytes.data, field->bytes.size_bytes);
    struct read_record record;
    bool ok = field->wire_type == PB_BYTES;
    *job = (replog_job){0};
    for (struct pb_reader before = r; ok; before = r) {
        struct pb_field f;
        if (!pb_next(&r, &f)) break;
        if (f.number == PB_JOB_ATTEMPT) ok = pb_get_u32(&f, &job->attempt);
        if (f.number == PB_JOB_TOKEN) ok = pb_get_u64(&f, &job->token);
        if (f.number != PB_JOB_RECORD) continue;
        ok = read_decode_record(&(struct read_reply){.at = before}, &record);
        if (ok) job->entry = record.entry;
        if (ok) *details = record.details;
    }
    job->entry.consumer = NULL;
    return ok && !r.failed && job->entry.seq && job->token;
}

enum work_part work_decode_part(struct work_reply *reply, replog_job *job,
                                struct work_lease *lost) {
    bool ok = true;
    uint64_t finished;
    for (struct pb_field f; ok && pb_next(&reply->at, &f);) {
        if (f.number == PB_WORK_REPLY_JOBS && (ok = decode_job(&f, job, &reply->details)))
            return WORK_PART_JOB;
        if (f.number == PB_WORK_REPLY_LOST && (ok = decode_lease(&f, lost, &finished))) {
            lost->has_ended = finished != 0;
            lost->is_lost = true;
            return WORK_PART_LOST;
        }
        if (f.number == PB_WORK_REPLY_LEASE_MS) ok = pb_get_u32(&f, &reply->lease_ms);
        if (f.number == PB_WORK_REPLY_CLUSTER_ID) ok = pb_get_u64(&f, &reply->cluster_id);
        if (f.number == PB_WORK_REPLY_THROTTLED) ok = pb_get_bool(&f, &reply->is_throttled);
    }
    if (!ok) reply->at.failed = true;
    return WORK_PART_END;
}

/* ---- ListJobs, RetryJobs and SkipJob */

void jobs_encode_request(struct buffer *out, const struct jobs_ask *ask) {
    MESSAGE_PACK(out, skip_job_request, .consumer = (char *)ask->consumer, .seq = ask->seq,
                 .parked = ask->is_parked);
}

bool jobs_decode_request(const uint8_t *bytes, size_t size_bytes, struct jobs_ask *ask) {
    struct unpacked u = {.accepts = name_is_valid};
    const Replog__V1__SkipJobRequest *m = MESSAGE_UNPACK(&u, skip_job_request, bytes, size_bytes);
    *ask = (struct jobs_ask){.seq = m->seq, .is_parked = m->parked};
    MESSAGE_TEXT(ask->consumer, m->consumer);
    return message_finish(&u) && ask->consumer[0];
}

static void encode_info(struct buffer *out, const struct job_state *job, struct job_texts texts) {
    struct job_details d = {0};
    if (texts.worker.size_bytes) memcpy(d.worker, texts.worker.data, texts.worker.size_bytes);
    if (texts.reason.size_bytes) memcpy(d.reason, texts.reason.data, texts.reason.size_bytes);
    Replog__V1__JobInfo m =
        MESSAGE(job_info, .seq = job->seq, .state = (Replog__V1__JobState)job->stage,
                .attempts = job->attempts, .time_us = job->time_us, .worker = d.worker,
                .reason = d.reason, .due_us = job->stage == JOB_PENDING ? job->at_us : 0,
                .leased_us = job->stage == JOB_LEASED ? job->at_us : 0);
    message_pack_field(out, PB_LIST_JOBS_REPLY_JOBS, &m.base);
}

void list_jobs_encode_reply(struct buffer *out, struct slice jobs) {
    struct cursor c = {.data = jobs.data, .size_bytes = jobs.size_bytes};
    struct job_state job;
    struct job_texts texts;
    for (size_t n = 0; job_state_next(&c, &job, &texts) && job.stage != JOB_SKIPPED; n++) {
        if (n == LIST_JOBS_MAX) {
            pb_put_varint(out, PB_LIST_JOBS_REPLY_NEXT_SEQ, job.seq);
            return;
        }
        encode_info(out, &job, texts);
    }
}

void list_jobs_encode_waiting(struct buffer *out, uint64_t waiting_seq, struct slice jobs) {
    struct cursor c = {.data = jobs.data, .size_bytes = jobs.size_bytes};
    pb_put_varint(out, PB_LIST_JOBS_REPLY_WAITING_SEQ, waiting_seq);
    for (struct job_state job; job_state_next(&c, &job, NULL);)
        if (job.stage == JOB_SKIPPED) pb_put_varint(out, PB_LIST_JOBS_REPLY_SKIPPED, job.seq);
}

void list_jobs_encode_marks(struct buffer *out, uint64_t retried_seq, unsigned changed_settings) {
    pb_put_varint(out, PB_LIST_JOBS_REPLY_RETRIED_SEQ, retried_seq);
    pb_put_varint(out, PB_LIST_JOBS_REPLY_CHANGED_SETTINGS, changed_settings);
}

bool list_jobs_decode_waiting(const uint8_t *bytes, size_t size_bytes, struct waiting_jobs *w) {
    struct pb_reader at = pb_read(bytes, size_bytes);
    bool is_valid = true;
    w->seq = w->retried_seq = w->changed_settings = w->n_skipped = 0;
    for (struct pb_field f; is_valid && pb_next(&at, &f);) {
        if (f.number == PB_LIST_JOBS_REPLY_WAITING_SEQ) is_valid = pb_get_u64(&f, &w->seq);
        if (f.number == PB_LIST_JOBS_REPLY_RETRIED_SEQ) is_valid = pb_get_u64(&f, &w->retried_seq);
        if (f.number == PB_LIST_JOBS_REPLY_CHANGED_SETTINGS)
            is_valid = pb_get_u64(&f, &w->changed_settings);
        if (f.number == PB_LIST_JOBS_REPLY_SKIPPED)
            is_valid = pb_get_u64_list(&f, w->skipped, REPLOG_MAX_SKIPPED_JOBS, &w->n_skipped);
    }
    return is_valid && !at.failed;
}

bool list_jobs_decode(struct pb_reader *at, replog_job_info *job, struct job_details *details,
                      uint64_t *next_seq) {
    for (struct pb_field f; pb_next(at, &f);) {
        if (f.number == PB_LIST_JOBS_REPLY_NEXT_SEQ) (void)pb_get_u64(&f, next_seq);
        if (f.number != PB_LIST_JOBS_REPLY_JOBS) continue;
        struct unpacked u = {0};
        const Replog__V1__JobInfo *m =
            MESSAGE_UNPACK(&u, job_info, f.bytes.data, f.bytes.size_bytes);
        *job = (replog_job_info){.seq = m->seq,
                                 .state = (replog_job_state)m->state,
                                 .attempts = m->attempts,
                                 .time_us = m->time_us};
        *details = (struct job_details){.due_us = m->due_us, .leased_us = m->leased_us};
        MESSAGE_TEXT(details->worker, m->worker);
        MESSAGE_TEXT(details->reason, m->reason);
        at->failed = !message_finish(&u) || f.wire_type != PB_BYTES;
        return !at->failed;
    }
    return false;
}

void retry_jobs_encode_reply(struct buffer *out, uint64_t n_retried) {
    MESSAGE_PACK(out, retry_jobs_reply, .retried = n_retried);
}

bool retry_jobs_decode_reply(const uint8_t *bytes, size_t size_bytes, uint64_t *n_retried) {
    struct unpacked u = {0};
    *n_retried = MESSAGE_UNPACK(&u, retry_jobs_reply, bytes, size_bytes)->retried;
    return message_finish(&u);
}

/* ---- RetryDeadLetters */

void letters_encode_request(struct buffer *out, const struct letters_ask *ask) {
    MESSAGE_PACK(out, retry_dead_letters_request, .consumer = (char *)ask->consumer,
                 .from_seq = ask->from_seq, .to_seq = ask->to_seq, .again = ask->is_again);
}

bool letters_decode_request(const uint8_t *bytes, size_t size_bytes, struct letters_ask *ask) {
    struct unpacked u = {.accepts = name_is_valid};
    const Replog__V1__RetryDeadLettersRequest *m =
        MESSAGE_UNPACK(&u, retry_dead_letters_request, bytes, size_bytes);
    *ask = (struct letters_ask){.from_seq = m->from_seq, .to_seq = m->to_seq, .is_again = m->again};
    MESSAGE_TEXT(ask->consumer, m->consumer);
    return message_finish(&u) && ask->consumer[0];
}

void letters_encode_reply(struct buffer *out, uint64_t n_retried, const struct letters_ask *next) {
    MESSAGE_PACK(out, retry_dead_letters_reply, .retried = n_retried, .from_seq = next->from_seq,
                 .to_seq = next->to_seq, .earlier_log = (char *)next->earlier_log);
}

bool letters_decode_reply(const uint8_t *bytes, size_t size_bytes, uint64_t *n_retried,
                          struct letters_ask *next) {
    struct unpacked u = {.accepts = name_is_valid};
    const Replog__V1__RetryDeadLettersReply *m =
        MESSAGE_UNPACK(&u, retry_dead_letters_reply, bytes, size_bytes);
    *n_retried = m->retried;
    next->from_seq = m->from_seq;
    next->to_seq = m->to_seq;
    MESSAGE_TEXT(next->earlier_log, m->earlier_log);
    return message_finish(&u);
}
