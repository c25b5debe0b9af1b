/* protobuf.h: reads and writes the fields of protobuf messages in place, without generated code,
 * copies or allocations other than the buffer's. The field numbers are generated from proto/ as
 * enums (NAME.fields.h). src/wire/ encodes and decodes whole messages. Not thread-safe: each thread
 * uses its own objects. */
#ifndef BASE_PROTOBUF_H
#define BASE_PROTOBUF_H

#include "base/bytes.h"

enum pb_wire_type { PB_VARINT = 0, PB_FIXED64 = 1, PB_BYTES = 2, PB_FIXED32 = 5 };

/* ---- Reading. Safe for any input. Returned slices point into the input. */

struct pb_reader {
    const uint8_t *data, *end;
    bool failed;
};
struct pb_field {
    uint32_t number, wire_type; /* enum pb_wire_type */
    uint64_t value;             /* of a varint or fixed field */
    struct slice bytes;         /* PB_BYTES */
};

/* Returns a reader at the first field of a message. An empty one may be NULL. */
static inline struct pb_reader pb_read(const void *message, size_t size_bytes) {
    const uint8_t *data = message;
    return (struct pb_reader){data, size_bytes ? data + size_bytes : data, false};
}
/* Reads the next field. Returns false at the end, or if the message is malformed (sets
 * `failed`). */
bool pb_next_any(struct pb_reader *r, struct pb_field *field);
/* Does the same, but is faster for the usual field of a record: short bytes with a low number. */
static inline bool pb_next(struct pb_reader *r, struct pb_field *field) {
    const uint8_t *at = r->data;
    if (at == r->end || r->failed) return false;
    if ((at[0] & 0x87) != PB_BYTES || at[0] < 8 || r->end - at < 2 || at[1] > 0x7f ||
        at[1] > r->end - at - 2)
        return pb_next_any(r, field);
    *field = (struct pb_field){at[0] >> 3, PB_BYTES, 0, {at + 2, at[1]}};
    r->data = at + 2 + at[1];
    return true;
}

/* Copies the value of a field. Returns false, and writes nothing, if the field has another wire
 * type or the value does not fit. The same applies to the functions below, except that a text is
 * truncated. */
static inline bool pb_get_u64(const struct pb_field *f, uint64_t *value) {
    if (f->wire_type != PB_VARINT) return false;
    *value = f->value;
    return true;
}
static inline bool pb_get_u32(const struct pb_field *f, uint32_t *value) {
    if (f->wire_type != PB_VARINT || f->value > UINT32_MAX) return false;
    *value = (uint32_t)f->value;
    return true;
}
static inline bool pb_get_bool(const struct pb_field *f, bool *value) {
    if (f->wire_type != PB_VARINT) return false;
    *value = f->value != 0;
    return true;
}
static inline bool pb_get_fixed64(const struct pb_field *f, uint64_t *value) {
    if (f->wire_type != PB_FIXED64) return false;
    *value = f->value;
    return true;
}
static inline bool pb_get_bytes(const struct pb_field *f, struct slice *bytes) {
    if (f->wire_type != PB_BYTES) return false;
    *bytes = f->bytes;
    return true;
}
/* Copies a string into `text`, with a NUL after it, and truncates it to `capacity`. */
bool pb_get_text(const struct pb_field *f, char *text, size_t capacity);
/* Appends the numbers of a `repeated uint64` field, packed or not, to values[*n]. Ignores further
 * numbers once *n has reached `max`. If a packed field is malformed, the numbers before the error
 * remain. */
bool pb_get_u64_list(const struct pb_field *f, uint64_t *values, uint32_t max, uint32_t *n);

/* ---- Writing: each function appends one field. If out of memory, sets the buffer's `failed`. */

void pb_put_varint(struct buffer *b, uint32_t number, uint64_t value);  /* omits 0 */
void pb_put_fixed64(struct buffer *b, uint32_t number, uint64_t value); /* omits 0 */
/* Writes a varint of a `oneof`, which is present also if it is 0. */
void pb_put_present(struct buffer *b, uint32_t number, uint64_t value);
void pb_put_bytes(struct buffer *b, uint32_t number, const void *data, size_t size_bytes);
void pb_put_text(struct buffer *b, uint32_t number, const char *text); /* omits "" */
/* Writes a packed `repeated uint64` field. Omits an empty one. */
void pb_put_u64_list(struct buffer *b, uint32_t number, const uint64_t *values, size_t n);
/* Writes the start of a bytes field. The caller adds its size_bytes bytes of content. */
void pb_put_bytes_header(struct buffer *b, uint32_t number, size_t size_bytes);

/* Starts a nested message and returns the offset of its content, which pb_end needs. Fields that
 * are appended before pb_end belong to the message. For large messages use pb_put_bytes_header,
 * because pb_end has to move a content of more than 127 bytes. */
size_t pb_begin(struct buffer *b, uint32_t number);
void pb_end(struct buffer *b, size_t content);

/* Returns the size of a varint. The functions below return the size of a field whose number is
 * below 16. They return 0 for a value that is 0 or empty, because such fields are omitted. */
static inline size_t pb_varint_bytes(uint64_t value) {
    size_t n = 1;
    while (value >>= 7) n++;
    return n;
}
static inline size_t pb_varint_field_bytes(uint64_t value) {
    return value ? 1 + pb_varint_bytes(value) : 0;
}
static inline size_t pb_bytes_field_bytes(size_t size_bytes) {
    return size_bytes ? 1 + pb_varint_bytes(size_bytes) + size_bytes : 0;
}

#endif
