#include "wire/peers/log_change.h"

#include "base/protobuf.h"
#include "peer.fields.h"
#include "record/control_record.h"
#include "record/given.h"

void log_change_encode_request(struct buffer *out, const struct log_change_request *request) {
    uint8_t record[LOG_RECORD_MAX_BYTES];
    struct log_record rest = request->record;
    rest.topic_mask &= ~(1u << TOPIC_COMPRESSION);
    pb_put_text(out, PB_CHANGE_LOG_REQUEST_LOG, request->log);
    struct buffer whole = {0};
    buffer_append(&whole, record, log_record_encode(&rest, record));
    buffer_append(&whole, rest.kept.data, rest.kept.size_bytes);
    pb_put_bytes(out, PB_CHANGE_LOG_REQUEST_RECORD, whole.data, whole.size_bytes);
    out->failed |= whole.failed;
    buffer_free(&whole);
    if (rest.topic_mask != request->record.topic_mask)
        pb_put_varint(out, PB_CHANGE_LOG_REQUEST_COMPRESSION, rest.topic[TOPIC_COMPRESSION] + 1);
    if (rest.given.size_bytes)
        pb_put_bytes(out, PB_CHANGE_LOG_REQUEST_GIVEN, rest.given.data, rest.given.size_bytes);
}

bool log_change_decode_request(const uint8_t *bytes, size_t size_bytes,
                               struct log_change_request *request) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    struct slice log = {0}, record = {0}, given = {0};
    uint64_t compression = 0;
    *request = (struct log_change_request){0};
    for (struct pb_field f; pb_next(&r, &f);) {
        if (f.number == PB_CHANGE_LOG_REQUEST_LOG) (void)pb_get_bytes(&f, &log);
        if (f.number == PB_CHANGE_LOG_REQUEST_RECORD) (void)pb_get_bytes(&f, &record);
        if (f.number == PB_CHANGE_LOG_REQUEST_COMPRESSION) (void)pb_get_u64(&f, &compression);
        if (f.number == PB_CHANGE_LOG_REQUEST_GIVEN) (void)pb_get_bytes(&f, &given);
    }
    if (r.failed || log_record_decode(record, &request->record, NULL) != REPLOG_OK) return false;
    if (request->record.change == LOG_ACCESS) return record.size_bytes <= REPLOG_MAX_VALUE_BYTES;
    if (!log.data || !name_is_valid(log) || !given_is_valid(given)) return false;
    memcpy(request->log, log.data, log.size_bytes);
    request->record.given = given;
    if (!compression) return request->record.change <= LOG_DELETE;
    log_record_set_topic(&request->record, TOPIC_COMPRESSION, compression - 1);
    return request->record.change <= LOG_SET && compression - 1 <= TOPIC_ZSTD;
}

void log_change_encode_reply(struct buffer *out, struct log_change_reply reply) {
    pb_put_varint(out, PB_CHANGE_LOG_REPLY_IS_NEW, reply.is_new);
    pb_put_varint(out, PB_CHANGE_LOG_REPLY_HAS_RECORDS, reply.has_records);
}

bool log_change_decode_reply(const uint8_t *bytes, size_t size_bytes,
                             struct log_change_reply *reply) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    bool ok = true;
    *reply = (struct log_change_reply){0};
    for (struct pb_field f; ok && pb_next(&r, &f);) {
        if (f.number == PB_CHANGE_LOG_REPLY_IS_NEW) ok = pb_get_bool(&f, &reply->is_new);
        if (f.number == PB_CHANGE_LOG_REPLY_HAS_RECORDS) ok = pb_get_bool(&f, &reply->has_records);
    }
    return ok && !r.failed;
}
