#include "client/cli/common/extras_json.h"

#include <inttypes.h>

#include "client/cli/common/json_bytes.h"

static void write_bytes(struct buffer *b, const char *name, const char *name_b64, const void *data,
                        size_t size_bytes, bool as_base64) {
    if (as_base64) {
        json_member(b, name_b64);
        json_base64(b, data, size_bytes);
    } else {
        json_bytes_member(b, name, name_b64, data, size_bytes);
    }
}

static void write_literal(struct buffer *b, const char *name, const char *literal) {
    json_member(b, name);
    buffer_append(b, literal, strlen(literal));
}

void extras_json_headers(struct buffer *b, const replog_extras *extras, bool all_base64) {
    replog_header h;
    buffer_u8(b, '[');
    for (size_t i = 0, at = 0; replog_extras_next_header(extras, &at, &h); i++) {
        if (i) buffer_u8(b, ',');
        buffer_u8(b, '{');
        write_bytes(b, "name", "name_b64", h.name, h.name_bytes, all_base64);
        if (!h.value)
            write_literal(b, "value", "null");
        else
            write_bytes(b, "value", "value_b64", h.value, h.value_bytes, all_base64);
        buffer_u8(b, '}');
    }
    buffer_u8(b, ']');
}

void extras_json_members(struct buffer *b, const replog_extras *extras) {
    int64_t time_ms;
    if (replog_extras_next_header(extras, &(size_t){0}, &(replog_header){0})) {
        json_member(b, "headers");
        extras_json_headers(b, extras, false);
    }
    if (replog_extras_event_time(extras, &time_ms)) {
        json_member(b, "event_time_ms");
        buffer_printf(b, "%" PRId64, time_ms);
    }
    if (replog_extras_ttl(extras)) json_number_member(b, "ttl_ms", replog_extras_ttl(extras));
    if (replog_extras_empty_key(extras)) write_literal(b, "empty_key", "true");
    if (replog_extras_null_value(extras)) write_literal(b, "null_value", "true");
}
