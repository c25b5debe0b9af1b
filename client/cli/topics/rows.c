#include "client/cli/topics/rows.h"

#include <inttypes.h>

#include "base/json.h"
#include "client/cli/common/table.h"
#include "client/cli/common/terminal.h"

void rows_list(struct rows *r, const char *label, const char *titles) {
    bool follows_table = table_is_open();
    table_end();
    if (follows_table) (void)cli_write("\n", 1);
    table_begin(r->is_json, titles);
    r->label = label;
}

void rows_details(struct rows *r, const char *name, const char *label, const char *titles) {
    if (!r->is_json) {
        if (r->is_open) rows_end(r);
        rows_list(r, label, titles);
        return;
    }
    if (r->is_nested) json_close_array(&r->line);
    json_open_array(&r->line, name);
    r->is_nested = true;
    r->is_open = false;
}

void rows_end(struct rows *r) {
    if (r->is_json) json_close_object(&r->line);
    r->is_open = false;
    if (r->is_nested) return;
    (void)cli_print(&r->line);
    buffer_clear(&r->line);
}

void rows_close(struct rows *r) {
    if (r->is_nested) {
        json_close_array(&r->line);
        cli_finish_object(&r->line);
    }
    buffer_free(&r->line);
}

static void begin_field(struct rows *r) {
    struct buffer *b = &r->line;
    if (r->is_json && !r->is_open)
        json_open_object(b, NULL);
    else if (!r->is_json && r->is_open)
        buffer_u8(b, '\t');
    else if (!r->is_json && *r->label && !table_is_open())
        buffer_printf(b, "%s\t", r->label);
    r->is_open = true;
}

void rows_bytes(struct rows *r, const char *name, struct slice text) {
    char name_b64[32];
    (void)snprintf(name_b64, sizeof name_b64, "%s_b64", name);
    if (!text.data) text = slice_of_text("");
    begin_field(r);
    if (r->is_json)
        json_bytes_member(&r->line, name, name_b64, text.data, text.size_bytes);
    else
        terminal_field(&r->line, text.data, text.size_bytes);
}

void rows_text(struct rows *r, const char *name, const char *text) {
    rows_bytes(r, name, slice_of_text(text));
}

void rows_number(struct rows *r, const char *name, int64_t value) {
    begin_field(r);
    if (r->is_json)
        json_members(&r->line, JSON_SIGNED(name, value));
    else
        buffer_printf(&r->line, "%" PRId64, value);
}

void rows_quantity(struct rows *r, const char *name, int64_t value, enum quantity_unit unit) {
    char text[QUANTITY_BYTES];
    begin_field(r);
    if (r->is_json)
        json_optional_member(&r->line, name, value >= 0, (uint64_t)value);
    else if (value < 0)
        buffer_u8(&r->line, '-');
    else if (unit == UNIT_NONE || !table_is_open())
        json_number(&r->line, (uint64_t)value);
    else if (unit == UNIT_BYTES)
        buffer_printf(&r->line, "%s", cli_format_size("", (uint64_t)value, text));
    else
        buffer_printf(&r->line, "%s", quantity_format((uint64_t)value, unit, text));
}
