#include "wire/log_change.h"

#include "base/protobuf.h"
#include "peer.fields.h"
#include "record/control_record.h"

void log_change_encode_request(struct buffer *out, const struct log_change_request *request) {
    uint8_t record[LOG_RECORD_MAX_BYTES];
    pb_put_text(out, PB_CHANGE_LOG_REQUEST_LOG, request->log);
    pb_put_bytes(out, PB_CHANGE_LOG_REQUEST_RECORD, record,
                 log_record_encode(&request->record, record));
}

bool log_change_decode_request(const uint8_t *bytes, size_t size_bytes,
                               struct log_change_request *request) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    struct slice log = {0}, record = {0};
    *request = (struct log_change_request){0};
    for (struct pb_field f; pb_next(&r, &f);) {
        if (f.number == PB_CHANGE_LOG_REQUEST_LOG) (void)pb_get_bytes(&f, &log);
        if (f.number == PB_CHANGE_LOG_REQUEST_RECORD) (void)pb_get_bytes(&f, &record);
    }
    if (r.failed || !log.data || !name_is_valid(log)) return false;
    memcpy(request->log, log.data, log.size_bytes);
    return log_record_decode(record, &request->record, NULL) == REPLOG_OK &&
           request->record.change <= LOG_DELETE;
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
