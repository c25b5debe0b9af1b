#include "base/protobuf.h"

enum { VARINT_MAX_BYTES = 10 };

/* ---- Reading */

static bool read_long_varint(struct pb_reader *r, uint64_t *value) {
    const uint8_t *at = r->data;
    const size_t left = (size_t)(r->end - at);
    uint64_t v = 0;
#pragma GCC unroll 10
    for (unsigned i = 0; i < VARINT_MAX_BYTES; i++) {
        if (i == left) return false;
        if (i == VARINT_MAX_BYTES - 1 && at[i] > 1) return false; /* more than 64 bits */
        v |= (uint64_t)(at[i] & 0x7f) << 7 * i;
        if (!(at[i] & 0x80)) {
            r->data += i + 1;
            *value = v;
            return true;
        }
    }
    return false;
}

static inline bool read_varint(struct pb_reader *r, uint64_t *value) {
    const uint8_t *at = r->data;
    if (r->end - at < 2 || (at[0] & at[1] & 0x80)) return read_long_varint(r, value);
    bool has_two = at[0] & 0x80;
    *value = has_two ? (at[0] & 0x7fu) | (uint64_t)at[1] << 7 : at[0];
    r->data += 1 + has_two;
    return true;
}

static bool read_fixed(struct pb_reader *r, size_t n, uint64_t *value) {
    if ((size_t)(r->end - r->data) < n) return false;
    *value = n == 8 ? get_u64(r->data) : get_u32(r->data);
    r->data += n;
    return true;
}

static bool read_bytes(struct pb_reader *r, struct slice *bytes) {
    uint64_t size;
    if (!read_varint(r, &size) || size > (uint64_t)(r->end - r->data)) return false;
    bytes->data = r->data;
    bytes->size_bytes = (size_t)size;
    r->data += size;
    return true;
}

bool pb_next_any(struct pb_reader *r, struct pb_field *field) {
    if (r->failed || r->data == r->end) return false;
    struct pb_field f = {0};
    uint64_t key;
    bool ok = read_varint(r, &key) && key >> 3 != 0 && key >> 3 < 1u << 29;
    if (ok) {
        f.number = (uint32_t)(key >> 3);
        f.wire_type = (uint32_t)(key & 7);
        switch (f.wire_type) {
        case PB_VARINT:
            ok = read_varint(r, &f.value);
            break;
        case PB_FIXED64:
            ok = read_fixed(r, 8, &f.value);
            break;
        case PB_BYTES:
            ok = read_bytes(r, &f.bytes);
            break;
        case PB_FIXED32:
            ok = read_fixed(r, 4, &f.value);
            break;
        default:
            ok = false; /* a group, which proto3 does not support */
        }
    }
    if (!ok) {
        r->failed = true;
        return false;
    }
    *field = f;
    return true;
}

bool pb_get_text(const struct pb_field *f, char *text, size_t capacity) {
    if (f->wire_type != PB_BYTES) return false;
    size_t n = f->bytes.size_bytes < capacity ? f->bytes.size_bytes : capacity - 1;
    memcpy(text, f->bytes.data, n);
    text[n] = '\0';
    return true;
}

bool pb_get_u64_list(const struct pb_field *f, uint64_t *values, uint32_t max, uint32_t *n) {
    uint64_t value;
    if (f->wire_type == PB_VARINT) {
        if (*n < max) values[(*n)++] = f->value;
        return true;
    }
    if (f->wire_type != PB_BYTES) return false;
    struct pb_reader r = pb_read(f->bytes.data, f->bytes.size_bytes);
    while (r.data < r.end) {
        if (!read_varint(&r, &value)) return false;
        if (*n < max) values[(*n)++] = value;
    }
    return true;
}

/* ---- Writing */

static size_t write_varint(uint8_t *at, uint64_t v) {
    size_t n = 0;
    for (; v > 0x7f; v >>= 7) at[n++] = (uint8_t)(v | 0x80);
    at[n++] = (uint8_t)v;
    return n;
}

static size_t write_key(uint8_t *at, uint32_t number, enum pb_wire_type wire_type) {
    return write_varint(at, (uint64_t)number << 3 | wire_type);
}

/* Writes a key and a varint. That happens in place if the buffer has room for the longest ones. */
static inline void put_pair(struct buffer *b, uint32_t number, enum pb_wire_type wire_type,
                            uint64_t value) {
    uint8_t pair[2 * VARINT_MAX_BYTES];
    const bool has_room = !b->failed && b->capacity >= b->size_bytes + sizeof pair;
    uint8_t *at = has_room ? b->data + b->size_bytes : pair;
    size_t n = write_key(at, number, wire_type);
    n += write_varint(at + n, value);
    if (has_room)
        b->size_bytes += n;
    else
        buffer_append(b, pair, n);
}

void pb_put_varint(struct buffer *b, uint32_t number, uint64_t value) {
    if (value) pb_put_present(b, number, value);
}

void pb_put_present(struct buffer *b, uint32_t number, uint64_t value) {
    put_pair(b, number, PB_VARINT, value);
}

void pb_put_fixed64(struct buffer *b, uint32_t number, uint64_t value) {
    if (!value) return;
    uint8_t field[VARINT_MAX_BYTES + 8];
    size_t n = write_key(field, number, PB_FIXED64);
    put_u64(field + n, value);
    buffer_append(b, field, n + 8);
}

void pb_put_bytes_header(struct buffer *b, uint32_t number, size_t size_bytes) {
    put_pair(b, number, PB_BYTES, size_bytes);
}

void pb_put_bytes(struct buffer *b, uint32_t number, const void *data, size_t size_bytes) {
    pb_put_bytes_header(b, number, size_bytes);
    if (size_bytes) buffer_append(b, data, size_bytes);
}

void pb_put_text(struct buffer *b, uint32_t number, const char *text) {
    if (*text) pb_put_bytes(b, number, text, strlen(text));
}

void pb_put_u64_list(struct buffer *b, uint32_t number, const uint64_t *values, size_t n) {
    size_t size_bytes = 0;
    for (size_t i = 0; i < n; i++) size_bytes += pb_varint_bytes(values[i]);
    if (size_bytes == 0) return;
    pb_put_bytes_header(b, number, size_bytes);
    uint8_t *at = buffer_extend(b, size_bytes);
    for (size_t i = 0; at && i < n; i++) at += write_varint(at, values[i]);
}

size_t pb_begin(struct buffer *b, uint32_t number) {
    pb_put_bytes_header(b, number, 0); /* reserves one byte for the length; pb_end inserts more if
                                          necessary */
    return b->size_bytes;
}

void pb_end(struct buffer *b, size_t content) {
    if (b->failed) return;
    uint8_t length[VARINT_MAX_BYTES];
    size_t size_bytes = b->size_bytes - content;
    size_t more = write_varint(length, size_bytes) - 1;
    if (more > 0) {
        if (!buffer_extend(b, more)) return;
        memmove(b->data + content + more, b->data + content, size_bytes);
    }
    memcpy(b->data + content - 1, length, more + 1);
}
