#include "wire/consumer.h"

#include <inttypes.h>

#include "base/error.h"
#include "replog.fields.h"
#include "replog.pb-c.h"
#include "wire/message.h"
#include "wire/request.h"
#include "wire/request.h"

/* ---- Consumer */

void consumer_from_record(const struct consumer *consumer, replog_consumer *out) {
    *out = (replog_consumer){.next_seq = consumer->next_seq,
                             .hold = consumer->holds,
                             .hold_limit_bytes = consumer->hold_limit_bytes,
                             .lost = consumer->is_given_up};
    (void)snprintf(out->name, sizeof out->name, "%s", consumer->name);
}

void consumer_describe(const struct consumer *consumer, replog_consumer_v3 *out) {
    *out = (replog_consumer_v3){.sharing = {consumer->is_shared, consumer->is_ordered,
                                            consumer->lease_ms, consumer->attempts}};
    consumer_from_record(consumer, &out->base);
}

static void encode_whole(struct buffer *out, uint32_t number, const replog_consumer_v3 *consumer,
                         bool has_jobs) {
    const replog_consumer *base = &consumer->base;
    const replog_sharing *sharing = &consumer->sharing;
    const replog_job_counts *n = &consumer->jobs;
    Replog__V1__JobCounts jobs = MESSAGE(job_counts, .waiting = n->waiting, .open = n->open,
                                         .parked = n->parked, .oldest_ms = n->oldest_ms);
    Replog__V1__Consumer m =
        MESSAGE(consumer, .name = (char *)base->name, .next_seq = base->next_seq,
                .hold = base->hold, .hold_limit_bytes = base->hold_limit_bytes, .lost = base->lost,
                .deleted = base->deleted, .lag = consumer->lag, .shared = sharing->shared,
                .ordered = sharing->ordered, .lease_ms = sharing->lease_ms,
                .attempts = sharing->attempts, .jobs = has_jobs ? &jobs : NULL);
    message_pack_field(out, number, &m.base);
}

void consumer_encode(struct buffer *out, uint32_t number, const replog_consumer *consumer) {
    encode_whole(out, number, &(replog_consumer_v3){.base = *consumer}, false);
}

static void take_consumer(replog_consumer_v3 *consumer, const Replog__V1__Consumer *m) {
    *consumer = (replog_consumer_v3){.base = {.next_seq = m->next_seq,
                                              .hold = m->hold,
                                              .hold_limit_bytes = m->hold_limit_bytes,
                                              .lost = m->lost,
                                              .deleted = m->deleted},
                                     .lag = m->lag,
                                     .sharing = {m->shared, m->ordered, m->lease_ms, m->attempts}};
    MESSAGE_TEXT(consumer->base.name, m->name);
    if (m->jobs)
        consumer->jobs = (replog_job_counts){m->jobs->waiting, m->jobs->open, m->jobs->parked,
                                             m->jobs->oldest_ms};
}

static bool decode_whole(const struct pb_field *field, replog_consumer_v3 *consumer) {
    struct unpacked u = {0};
    take_consumer(consumer,
                  MESSAGE_UNPACK(&u, consumer, field->bytes.data, field->bytes.size_bytes));
    return message_finish(&u) && field->wire_type == PB_BYTES;
}

bool consumer_decode(const struct pb_field *field, replog_consumer *consumer) {
    replog_consumer_v3 whole;
    bool ok = decode_whole(field, &whole);
    *consumer = whole.base;
    return ok;
}

/* ---- Requests */

void create_consumer_encode_request(struct buffer *out, const replog_consumer_v3 *consumer) {
    encode_whole(out, PB_CREATE_CONSUMER_REQUEST_CONSUMER,
                 &(replog_consumer_v3){.base = consumer->base, .sharing = consumer->sharing},
                 false);
}

bool create_consumer_decode_request(const uint8_t *bytes, size_t size_bytes,
                                    struct consumer_record *record) {
    struct unpacked u = {.accepts = name_is_valid};
    const Replog__V1__CreateConsumerRequest *m =
        MESSAGE_UNPACK(&u, create_consumer_request, bytes, size_bytes);
    *record = (struct consumer_record){.change = CONSUMER_CREATE};
    if (m->consumer) {
        MESSAGE_TEXT(record->consumer.name, m->consumer->name);
        record->consumer.next_seq = m->consumer->next_seq;
        record->consumer.holds = m->consumer->hold || m->consumer->shared;
        record->consumer.is_shared = m->consumer->shared;
        record->consumer.is_ordered = m->consumer->ordered;
        record->consumer.lease_ms = m->consumer->lease_ms;
        record->consumer.attempts = m->consumer->attempts;
        record->consumer.hold_limit_bytes = m->consumer->hold_limit_bytes;
    }
    return message_finish(&u) && record->consumer.name[0];
}

replog_status create_consumer_check(const struct consumer *c, replog_error *err) {
    if (!c->is_shared && (c->is_ordered || c->lease_ms || c->attempts))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "ordered, lease_ms and attempts are settings of a shared consumer: set "
                         "shared, too");
    if (c->is_shared && c->hold_limit_bytes)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a shared consumer keeps all unfinished jobs: remove the hold limit");
    if (c->lease_ms && (c->lease_ms < REPLOG_MIN_LEASE_MS || c->lease_ms > REPLOG_MAX_LEASE_MS))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "lease_ms is %" PRIu32 ": use %u to %u. A worker renews the lease of a "
                         "long job",
                         c->lease_ms, REPLOG_MIN_LEASE_MS, REPLOG_MAX_LEASE_MS);
    if (c->attempts > REPLOG_MAX_ATTEMPTS)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "attempts is %" PRIu32 ", limit %u",
                         c->attempts, REPLOG_MAX_ATTEMPTS);
    return REPLOG_OK;
}

void commit_position_encode_request(struct buffer *out, const char *name, uint64_t next_seq,
                                    bool seek, struct position_origin origin) {
    MESSAGE_PACK(out, commit_position_request, .name = (char *)name, .next_seq = next_seq,
                 .seek = seek, .cluster_id = origin.cluster_id,
                 .consumer_as_of_seq = origin.as_of_seq);
}

bool commit_position_decode_request(const uint8_t *bytes, size_t size_bytes,
                                    struct consumer_record *record,
                                    struct position_origin *origin) {
    struct unpacked u = {.accepts = name_is_valid};
    const Replog__V1__CommitPositionRequest *m =
        MESSAGE_UNPACK(&u, commit_position_request, bytes, size_bytes);
    *record = (struct consumer_record){.change = m->seek ? CONSUMER_SEEK : CONSUMER_MOVE,
                                       .consumer.next_seq = m->next_seq};
    MESSAGE_TEXT(record->consumer.name, m->name);
    *origin = (struct position_origin){m->cluster_id, m->consumer_as_of_seq};
    return message_finish(&u) && record->consumer.name[0] && record->consumer.next_seq > 0;
}

void delete_consumer_encode_request(struct buffer *out, const char *name) {
    MESSAGE_PACK(out, delete_consumer_request, .name = (char *)name);
}

bool delete_consumer_decode_request(const uint8_t *bytes, size_t size_bytes,
                                    struct consumer_record *record) {
    struct unpacked u = {.accepts = name_is_valid};
    const Replog__V1__DeleteConsumerRequest *m =
        MESSAGE_UNPACK(&u, delete_consumer_request, bytes, size_bytes);
    *record = (struct consumer_record){.change = CONSUMER_DELETE};
    MESSAGE_TEXT(record->consumer.name, m->name);
    return message_finish(&u) && record->consumer.name[0];
}

/* ---- Replies: both have the consumer in the same field. */

_Static_assert((int)PB_CREATE_CONSUMER_REPLY_CONSUMER == (int)PB_COMMIT_POSITION_REPLY_CONSUMER,
               "CreateConsumerReply and CommitPositionReply are alike");

void consumer_encode_reply(struct buffer *out, const replog_consumer_v3 *consumer) {
    encode_whole(out, PB_CREATE_CONSUMER_REPLY_CONSUMER, consumer, false);
}

bool consumer_decode_reply(const uint8_t *bytes, size_t size_bytes, replog_consumer_v3 *consumer) {
    struct unpacked u = {0};
    const Replog__V1__CreateConsumerReply *m =
        MESSAGE_UNPACK(&u, create_consumer_reply, bytes, size_bytes);
    *consumer = (replog_consumer_v3){0};
    if (m->consumer) take_consumer(consumer, m->consumer);
    return message_finish(&u) && consumer->base.name[0];
}

/* ---- Changes in two calls */

_Static_assert((int)PB_COMMIT_POSITION_REQUEST_PREPARE == (int)PB_DELETE_CONSUMER_REQUEST_PREPARE &&
                   (int)PB_COMMIT_POSITION_REQUEST_PREPARED_SEQ ==
                       (int)PB_DELETE_CONSUMER_REQUEST_PREPARED_SEQ &&
                   (int)PB_COMMIT_POSITION_REPLY_PREPARED_SEQ ==
                       (int)PB_DELETE_CONSUMER_REPLY_PREPARED_SEQ,
               "seeks and deletions are prepared alike");

static uint64_t find_number(struct slice message, uint32_t field) {
    struct pb_field f;
    uint64_t value;
    return request_find(message, field, &f) && pb_get_u64(&f, &value) ? value : 0;
}

void prepared_encode_request(struct buffer *out, uint64_t prepared_seq) {
    pb_put_varint(out, PB_COMMIT_POSITION_REQUEST_PREPARE, prepared_seq == 0);
    pb_put_varint(out, PB_COMMIT_POSITION_REQUEST_PREPARED_SEQ, prepared_seq);
}

void prepared_decode_request(struct slice request, bool *prepares, uint64_t *prepared_seq) {
    *prepares = find_number(request, PB_COMMIT_POSITION_REQUEST_PREPARE) != 0;
    *prepared_seq = find_number(request, PB_COMMIT_POSITION_REQUEST_PREPARED_SEQ);
}

void prepared_encode_reply(struct buffer *out, uint64_t prepared_seq) {
    pb_put_varint(out, PB_COMMIT_POSITION_REPLY_PREPARED_SEQ, prepared_seq);
}

uint64_t prepared_decode_reply(struct slice reply) {
    return find_number(reply, PB_COMMIT_POSITION_REPLY_PREPARED_SEQ);
}

/* ---- Lists. Their elements are unpacked one by one, so the budget does not limit their number. */

static bool next_element(struct pb_reader *at, uint32_t number, struct pb_field *f) {
    while (pb_next(at, f))
        if (f->number == number) return true;
    return false;
}

void list_consumers_encode(struct buffer *out, const replog_consumer_v3 *consumer) {
    encode_whole(out, PB_LIST_CONSUMERS_REPLY_CONSUMERS, consumer, consumer->sharing.shared);
}

bool list_consumers_decode(struct pb_reader *at, replog_consumer_v3 *consumer) {
    struct pb_field f;
    if (!next_element(at, PB_LIST_CONSUMERS_REPLY_CONSUMERS, &f)) return false;
    at->failed = !decode_whole(&f, consumer);
    return !at->failed;
}

void list_sessions_encode(struct buffer *out, const replog_session *session) {
    Replog__V1__Session m =
        MESSAGE(session, .name = (char *)session->name, .session = session->session,
                .last_sequence = session->last_sequence, .last_seq = session->last_seq);
    message_pack_field(out, PB_LIST_SESSIONS_REPLY_SESSIONS, &m.base);
}

bool list_sessions_decode(struct pb_reader *at, replog_session *session) {
    struct pb_field f;
    struct unpacked u = {0};
    if (!next_element(at, PB_LIST_SESSIONS_REPLY_SESSIONS, &f)) return false;
    const Replog__V1__Session *m = MESSAGE_UNPACK(&u, session, f.bytes.data, f.bytes.size_bytes);
    *session = (replog_session){
        .session = m->session, .last_sequence = m->last_sequence, .last_seq = m->last_seq};
    MESSAGE_TEXT(session->name, m->name);
    at->failed = !message_finish(&u) || f.wire_type != PB_BYTES;
    return !at->failed;
}

/* ---- Sessions */

/* Finds a name in the bytes of a request, which outlive the unpacked message. Returns false if it
 * is neither empty nor valid. */
static bool find_name(struct slice request, uint32_t number, struct slice *name) {
    struct pb_field f;
    *name = request_find(request, number, &f) ? f.bytes : (struct slice){0};
    return name->size_bytes == 0 || name_is_valid(*name);
}

void open_session_encode_request(struct buffer *out, const char *name) {
    MESSAGE_PACK(out, open_session_request, .name = (char *)name);
}

bool open_session_decode_request(const uint8_t *bytes, size_t size_bytes, struct slice *name) {
    struct unpacked u = {0};
    (void)MESSAGE_UNPACK(&u, open_session_request, bytes, size_bytes);
    return message_finish(&u) &&
           find_name((struct slice){bytes, size_bytes}, PB_OPEN_SESSION_REQUEST_NAME, name);
}

void close_session_encode_request(struct buffer *out, const struct close_session_request *request) {
    char name[REPLOG_MAX_NAME_BYTES + 2] = ""; /* a name that is too long stays too long */
    if (request->name.size_bytes)
        memcpy(name, request->name.data, message_min(sizeof name - 1, request->name.size_bytes));
    MESSAGE_PACK(out, close_session_request, .session = request->session, .name = name);
}

bool close_session_decode_request(const uint8_t *bytes, size_t size_bytes,
                                  struct close_session_request *request) {
    struct unpacked u = {0};
    const Replog__V1__CloseSessionRequest *m =
        MESSAGE_UNPACK(&u, close_session_request, bytes, size_bytes);
    *request = (struct close_session_request){.session = m->session};
    return message_finish(&u) &&
           find_name((struct slice){bytes, size_bytes}, PB_CLOSE_SESSION_REQUEST_NAME,
                     &request->name) &&
           (request->name.size_bytes > 0) != (request->session != 0);
}
