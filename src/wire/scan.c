#include "wire/scan.h"

#include "base/error.h"
#include "replog.fields.h"

/* ---- ScanRequest */

static void put_key(struct buffer *out, uint32_t number, struct slice key) {
    if (key.size_bytes) pb_put_bytes(out, number, key.data, key.size_bytes);
}

void scan_encode_request(struct buffer *out, const struct scan_request *request) {
    put_key(out, PB_SCAN_REQUEST_PREFIX, request->prefix);
    put_key(out, PB_SCAN_REQUEST_FROM_KEY, request->from_key);
    put_key(out, PB_SCAN_REQUEST_TO_KEY, request->to_key);
    pb_put_varint(out, PB_SCAN_REQUEST_STALE, request->stale);
    pb_put_varint(out, PB_SCAN_REQUEST_LIMIT, request->limit);
    pb_put_varint(out, PB_SCAN_REQUEST_REVERSE, request->reverse);
}

static bool take_request_field(const struct pb_field *f, struct scan_request *request) {
    switch (f->number) {
    case PB_SCAN_REQUEST_PREFIX:
        return pb_get_bytes(f, &request->prefix);
    case PB_SCAN_REQUEST_FROM_KEY:
        return pb_get_bytes(f, &request->from_key);
    case PB_SCAN_REQUEST_TO_KEY:
        return pb_get_bytes(f, &request->to_key);
    case PB_SCAN_REQUEST_STALE:
        return pb_get_bool(f, &request->stale);
    case PB_SCAN_REQUEST_LIMIT:
        return pb_get_u64(f, &request->limit);
    case PB_SCAN_REQUEST_REVERSE:
        return pb_get_bool(f, &request->reverse);
    default:
        return true; /* unknown field: from a later version */
    }
}

static replog_status check_key(const char *name, struct slice key, replog_error *err) {
    if (key.size_bytes <= REPLOG_MAX_KEY_BYTES) return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT, "%s has %zu bytes, limit %u", name,
                     key.size_bytes, REPLOG_MAX_KEY_BYTES);
}

replog_status scan_check_request(const struct scan_request *request, replog_error *err) {
    replog_status status = check_key("prefix", request->prefix, err);
    if (!status) status = check_key("from_key", request->from_key, err);
    if (!status) status = check_key("to_key", request->to_key, err);
    if (!status && request->to_key.size_bytes &&
        slice_compare(request->from_key, request->to_key) > 0)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "from_key lies after to_key");
    return status;
}

replog_status scan_decode_request(const uint8_t *bytes, size_t size_bytes,
                                  struct scan_request *request, replog_error *err) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    struct pb_field f;
    bool is_valid = true;
    *request = (struct scan_request){0};
    while (is_valid && pb_next(&r, &f)) is_valid = take_request_field(&f, request);
    if (!is_valid || r.failed)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "malformed scan request");
    return scan_check_request(request, err);
}

/* ---- ScanReply */

/* Computes the size first, so that no byte is copied twice. */
void scan_encode_pair(struct buffer *out, const struct get_reply *pair) {
    pb_put_bytes_header(
        out, PB_SCAN_REPLY_PAIRS,
        pb_bytes_field_bytes(pair->key.size_bytes) + pb_bytes_field_bytes(pair->value.size_bytes) +
            pb_varint_field_bytes(pair->seq) + pb_varint_field_bytes(pair->expires_us));
    get_encode_reply(out, pair);
}

void scan_encode_end(struct buffer *out, uint64_t as_of_seq, bool reverse) {
    pb_put_varint(out, PB_SCAN_REPLY_AS_OF_SEQ, as_of_seq);
    pb_put_varint(out, PB_SCAN_REPLY_REVERSE, reverse);
}

bool scan_decode_reply(const uint8_t *bytes, size_t size_bytes, struct scan_reply *reply) {
    struct pb_reader r = pb_read(bytes, size_bytes);
    struct pb_field f;
    bool is_valid = true;
    *reply = (struct scan_reply){.at = r};
    while (is_valid && pb_next(&r, &f)) {
        if (f.number == PB_SCAN_REPLY_AS_OF_SEQ) is_valid = pb_get_u64(&f, &reply->as_of_seq);
        if (f.number == PB_SCAN_REPLY_REVERSE) is_valid = pb_get_bool(&f, &reply->reverse);
    }
    reply->at.failed = !is_valid || r.failed;
    return !reply->at.failed;
}

bool scan_decode_pair(struct scan_reply *reply, struct get_reply *pair) {
    struct pb_field f;
    while (pb_next(&reply->at, &f)) {
        if (f.number != PB_SCAN_REPLY_PAIRS) continue;
        if (f.wire_type == PB_BYTES && get_decode_reply(f.bytes.data, f.bytes.size_bytes, pair))
            return true;
        reply->at.failed = true;
        return false;
    }
    return false;
}
