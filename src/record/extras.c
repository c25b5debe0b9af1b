#include "record/extras.h"

#include <inttypes.h>

#include "base/error.h"
#include "base/json.h"

enum { HEAD_BYTES = 6, ALL_FLAGS = 2 * EXTRA_NULL_VALUE - 1 };
#define NULL_LENGTH UINT32_MAX

static replog_status check_header(const struct record_header *h, size_t n_before, size_t all_bytes,
                                  replog_error *err) {
    if (n_before >= REPLOG_MAX_HEADERS)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the record has more than %u headers: move some into its value",
                         REPLOG_MAX_HEADERS);
    if (h->name.size_bytes > REPLOG_MAX_HEADER_NAME_BYTES)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the name of a header has %zu bytes, limit %u: shorten it",
                         h->name.size_bytes, REPLOG_MAX_HEADER_NAME_BYTES);
    all_bytes = max_u64(all_bytes, h->value.size_bytes); /* the sum may have overflowed */
    if (all_bytes > REPLOG_MAX_HEADERS_BYTES)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the headers of a record have at least %zu bytes, limit %u: move some "
                         "into its value",
                         all_bytes, REPLOG_MAX_HEADERS_BYTES);
    if (h->is_null && h->value.size_bytes)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a header has both a value and null_value: remove one");
    if (h->name.size_bytes && !json_is_utf8(h->name.data, h->name.size_bytes))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the name of a header is not UTF-8: only its value may have other bytes");
    return REPLOG_OK;
}

replog_status extras_add_header(struct buffer *headers, size_t n_before,
                                const struct record_header *header, replog_error *err) {
    struct slice name = header->name, value = header->value;
    size_t size_bytes = HEAD_BYTES + name.size_bytes + value.size_bytes;
    replog_status status = check_header(header, n_before, headers->size_bytes + size_bytes, err);
    if (status != REPLOG_OK) return status;
    uint8_t *at = buffer_extend(headers, size_bytes);
    if (!at) return error_no_memory(err, "a header");
    put_u16(at, (uint16_t)name.size_bytes);
    put_u32(at + 2, header->is_null ? NULL_LENGTH : (uint32_t)value.size_bytes);
    if (name.size_bytes) memcpy(at + HEAD_BYTES, name.data, name.size_bytes);
    if (value.size_bytes) memcpy(at + HEAD_BYTES + name.size_bytes, value.data, value.size_bytes);
    return REPLOG_OK;
}

bool extras_next_header(struct slice *headers, struct record_header *header) {
    if (headers->size_bytes < HEAD_BYTES) return false;
    const uint8_t *at = headers->data;
    bool is_null = get_u32(at + 2) == NULL_LENGTH;
    size_t name_bytes = get_u16(at), value_bytes = is_null ? 0 : get_u32(at + 2);
    uint64_t size_bytes = (uint64_t)HEAD_BYTES + name_bytes + value_bytes;
    if (size_bytes > headers->size_bytes) return false;
    *header = (struct record_header){
        {at + HEAD_BYTES, name_bytes}, {at + HEAD_BYTES + name_bytes, value_bytes}, is_null};
    *headers = (struct slice){at + size_bytes, headers->size_bytes - size_bytes};
    return true;
}

replog_status extras_check(const struct extras *e, replog_op op, size_t key_bytes,
                           size_t value_bytes, replog_error *err) {
    if (e->flags > ALL_FLAGS || e->headers.size_bytes > REPLOG_MAX_HEADERS_BYTES)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "the extras of a record are malformed");
    if ((e->flags & EXTRA_TTL) && (op != REPLOG_OP_PUT || key_bytes == 0))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a TTL needs a PUT with a key: other records end by the log's retention");
    if (e->ttl_ms > REPLOG_MAX_DELAY_MS)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the TTL is %" PRIu64 " ms, limit %llu (3,660 days): shorten or omit it",
                         e->ttl_ms, REPLOG_MAX_DELAY_MS);
    if ((e->flags & (EXTRA_EMPTY_KEY | EXTRA_NULL_VALUE)) && key_bytes)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "empty_key and null_value are for records without a key: a key without a "
                         "value is a DELETE");
    if ((e->flags & EXTRA_NULL_VALUE) && value_bytes)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "a record has both a value and null_value: remove one");
    return REPLOG_OK;
}

size_t extras_bytes(const struct extras *e) {
    return (e->flags & EXTRA_TIME ? 8u : 0u) + (e->flags & EXTRA_TTL ? 8u : 0u) +
           (e->flags & EXTRA_HEADERS ? 4 + e->headers.size_bytes : 0);
}

void extras_encode(const struct extras *e, uint8_t *out) {
    if (e->flags & EXTRA_TIME) {
        put_u64(out, (uint64_t)e->time_ms);
        out += 8;
    }
    if (e->flags & EXTRA_TTL) {
        put_u64(out, e->ttl_ms);
        out += 8;
    }
    if (!(e->flags & EXTRA_HEADERS)) return;
    put_u32(out, (uint32_t)e->headers.size_bytes);
    if (e->headers.size_bytes) memcpy(out + 4, e->headers.data, e->headers.size_bytes);
}

struct extras extras_decode(struct cursor *c, unsigned flags) {
    struct extras e = {.flags = flags};
    if (flags & EXTRA_TIME) e.time_ms = (int64_t)cursor_u64(c);
    if (flags & EXTRA_TTL) e.ttl_ms = cursor_u64(c);
    if (!(flags & EXTRA_HEADERS)) return e;
    e.headers.size_bytes = cursor_u32(c);
    e.headers.data = cursor_bytes(c, e.headers.size_bytes);
    return e;
}
