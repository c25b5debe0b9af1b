#include "wire/get_many.h"

#include "base/error.h"
#include "replog.fields.h"
#include "replog/limits.h"

void get_many_encode_key(struct buffer *out, struct slice key) {
    pb_put_bytes(out, PB_GET_MANY_REQUEST_KEYS, key.data, key.size_bytes);
}

void get_many_encode_stale(struct buffer *out, bool is_stale) {
    pb_put_varint(out, PB_GET_MANY_REQUEST_STALE, is_stale);
}

replog_status get_many_decode_request(struct slice message, struct get_many_request *request,
                                      replog_error *err) {
    struct pb_reader r = pb_read(message.data, message.size_bytes);
    size_t key_bytes = 0;
    bool ok = true;
    *request = (struct get_many_request){0};
    for (struct pb_field f; ok && pb_next(&r, &f);) {
        struct slice key = {0};
        if (f.number == PB_GET_MANY_REQUEST_STALE) ok = pb_get_bool(&f, &request->is_stale);
        if (f.number != PB_GET_MANY_REQUEST_KEYS) continue;
        ok = pb_get_bytes(&f, &key);
        request->n_keys++;
        key_bytes += key.size_bytes;
        if (ok && (key.size_bytes == 0 || key.size_bytes > REPLOG_MAX_KEY_BYTES))
            return error_set(err, REPLOG_INVALID_ARGUMENT,
                             "key %zu of the get has %zu bytes: a key needs 1 to %u",
                             request->n_keys, key.size_bytes, REPLOG_MAX_KEY_BYTES);
    }
    if (!ok || r.failed) return error_set(err, REPLOG_INVALID_ARGUMENT, "malformed GetManyRequest");
    if (request->n_keys <= REPLOG_MAX_GET_KEYS && key_bytes <= REPLOG_MAX_GET_BYTES)
        return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT,
                     "the get has %zu keys with %zu bytes, limits %u and %u: ask for fewer keys",
                     request->n_keys, key_bytes, REPLOG_MAX_GET_KEYS, REPLOG_MAX_GET_BYTES);
}

bool get_many_next_key(struct pb_reader *at, struct slice *key) {
    for (struct pb_field f; pb_next(at, &f);)
        if (f.number == PB_GET_MANY_REQUEST_KEYS) return pb_get_bytes(&f, key);
    return false;
}

void get_many_encode_value(struct buffer *out, struct slice value, uint64_t seq) {
    pb_put_bytes(out, PB_GET_MANY_REPLY_VALUES, value.data, value.size_bytes);
    pb_put_u64_list(out, PB_GET_MANY_REPLY_SEQS, &seq, 1);
}

void get_many_encode_expiry(struct buffer *out, uint64_t expires_us) {
    pb_put_u64_list(out, PB_GET_MANY_REPLY_EXPIRES_US, &expires_us, 1);
}

void get_many_encode_end(struct buffer *out, uint64_t as_of_seq) {
    pb_put_varint(out, PB_GET_MANY_REPLY_AS_OF_SEQ, as_of_seq);
}

bool get_many_decode_reply(struct slice message, size_t n, struct slice *values, uint64_t *seqs,
                           uint64_t *expires_us, uint64_t *as_of_seq) {
    struct pb_reader r = pb_read(message.data, message.size_bytes);
    uint32_t n_values = 0, n_seqs = 0, n_expiries = 0;
    bool ok = n <= REPLOG_MAX_GET_KEYS;
    *as_of_seq = 0;
    for (struct pb_field f; ok && pb_next(&r, &f);) {
        if (f.number == PB_GET_MANY_REPLY_VALUES)
            ok = n_values < n && pb_get_bytes(&f, &values[n_values++]);
        if (f.number == PB_GET_MANY_REPLY_SEQS)
            ok = n_seqs < n && pb_get_u64_list(&f, seqs, (uint32_t)n, &n_seqs);
        if (f.number == PB_GET_MANY_REPLY_EXPIRES_US)
            ok = n_expiries < n && pb_get_u64_list(&f, expires_us, (uint32_t)n, &n_expiries);
        if (f.number == PB_GET_MANY_REPLY_AS_OF_SEQ) ok = pb_get_u64(&f, as_of_seq);
    }
    while (ok && n_expiries < n) expires_us[n_expiries++] = 0;
    return ok && !r.failed && n_values == n && n_seqs == n && *as_of_seq > 0;
}
