#include "client/cli/common/extras_json.h"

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

void extras_json_headers(struct buffer *b, const char *name, const replog_extras *extras,
                         bool all_base64) {
    replog_header h;
    json_open_array(b, name);
    for (size_t at = 0; replog_extras_next_header(extras, &at, &h);) {
        json_open_object(b, NULL);
        write_bytes(b, "name", "name_b64", h.name, h.name_bytes, all_base64);
        if (!h.value)
            json_null_member(b, "value");
        else
            write_bytes(b, "value", "value_b64", h.value, h.value_bytes, all_base64);
        json_close_object(b);
    }
    json_close_array(b);
}

void extras_json_members(struct buffer *b, const replog_extras *extras) {
    int64_t time_ms;
    if (replog_extras_next_header(extras, &(size_t){0}, &(replog_header){0}))
        extras_json_headers(b, "headers", extras, false);
    if (replog_extras_event_time(extras, &time_ms))
        json_members(b, JSON_SIGNED("event_time_ms", time_ms));
    if (replog_extras_ttl(extras)) json_number_member(b, "ttl_ms", replog_extras_ttl(extras));
    if (replog_extras_empty_key(extras)) json_bool_member(b, "empty_key", true);
    if (replog_extras_null_value(extras)) json_bool_member(b, "null_value", true);
}
