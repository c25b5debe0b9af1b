#include "wire/header.h"

#include "replog.fields.h"

static size_t content_bytes(const struct record_header *h) {
    return pb_bytes_field_bytes(h->name.size_bytes) + pb_bytes_field_bytes(h->value.size_bytes) +
           pb_varint_field_bytes(h->is_null);
}

void header_encode_all(struct buffer *out, uint32_t number, struct slice headers) {
    for (struct record_header h; extras_next_header(&headers, &h);) {
        pb_put_bytes_header(out, number, content_bytes(&h));
        if (h.name.size_bytes) pb_put_bytes(out, PB_HEADER_NAME, h.name.data, h.name.size_bytes);
        if (h.value.size_bytes)
            pb_put_bytes(out, PB_HEADER_VALUE, h.value.data, h.value.size_bytes);
        if (h.is_null) pb_put_varint(out, PB_HEADER_NULL_VALUE, true);
    }
}

size_t header_all_bytes(uint32_t number, struct slice headers) {
    size_t size_bytes = 0, tag_bytes = pb_varint_bytes((uint64_t)number << 3);
    for (struct record_header h; extras_next_header(&headers, &h);)
        size_bytes += tag_bytes + pb_varint_bytes(content_bytes(&h)) + content_bytes(&h);
    return size_bytes;
}

bool header_decode(const struct pb_field *field, struct record_header *header) {
    if (field->wire_type != PB_BYTES) return false;
    struct pb_reader r = pb_read(field->bytes.data, field->bytes.size_bytes);
    bool ok = true;
    *header = (struct record_header){0};
    for (struct pb_field f; ok && pb_next(&r, &f);) {
        if (f.number == PB_HEADER_NAME) ok = pb_get_bytes(&f, &header->name);
        if (f.number == PB_HEADER_VALUE) ok = pb_get_bytes(&f, &header->value);
        if (f.number == PB_HEADER_NULL_VALUE) ok = pb_get_bool(&f, &header->is_null);
    }
    return ok && !r.failed;
}
