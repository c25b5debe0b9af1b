#include "wire/request.h"

bool request_find(struct slice message, uint32_t number, struct pb_field *field) {
    if (message.size_bytes == 0) return false; /* `data` may be NULL */
    struct pb_reader r = pb_read(message.data, message.size_bytes);
    bool is_found = false;
    for (struct pb_field f; pb_next(&r, &f);) {
        if (f.number != number) continue;
        *field = f;
        is_found = true;
    }
    return is_found;
}

bool request_has_reserved(struct slice message) {
    struct pb_field ignored;
    return request_find(message, REQUEST_RESERVED_FIELD, &ignored);
}
