#include "client/cli/common/table.h"

#include <locale.h>
#include <string.h>
#include <wchar.h>

#include "base/clock.h"
#include "client/cli/common/terminal.h"

enum {
    HELD_BYTES = 1 << 20,
    HELD_MS = 500,
    MAX_WIDTH = 128, /* a wider cell shifts only the rest of its own row */
    GAP = 2
};

static struct table {
    size_t n_columns; /* 0: no table is open */
    size_t widths[TABLE_MAX_COLUMNS];
    bool is_right[TABLE_MAX_COLUMNS];
    uint64_t due_ms;    /* of the held rows; 0: there are none */
    struct buffer held; /* lines that are not printed yet, at first the titles */
    locale_t utf8;      /* 0 if the system lacks it: each byte then counts as one place */
} table;

/* Returns the number of places that a text takes on a terminal. */
static size_t width_of(struct slice text) {
    size_t width = 0;
    for (size_t at = 0; at < text.size_bytes;) {
        wchar_t c;
        size_t left = text.size_bytes - at;
        size_t n = mbrtowc(&c, (const char *)text.data + at, left, &(mbstate_t){0});
        bool is_valid = n > 0 && n <= left;
        int places = is_valid ? wcwidth(c) : -1;
        width += places < 0 ? 1 : (size_t)places;
        at += is_valid ? n : 1;
    }
    return width;
}

struct cell {
    struct slice text;
    size_t column, next_at;
};

/* Moves to the next held cell. *c is all zero first. Returns false after the last one. */
static bool next_cell(struct cell *c) {
    const uint8_t *held = table.held.data;
    size_t at = c->next_at, end = at;
    while (end < table.held.size_bytes && held[end] != '\t' && held[end] != '\n') end++;
    if (end == table.held.size_bytes) return false;
    size_t column = at > 0 && held[at - 1] == '\t' ? c->column + 1 : 0;
    *c = (struct cell){{held + at, end - at}, column, end + 1};
    return true;
}

static void widen_columns(void) {
    for (struct cell c = {0}; next_cell(&c);) {
        if (c.column >= table.n_columns) continue;
        size_t width = width_of(c.text);
        if (width <= MAX_WIDTH && width > table.widths[c.column]) table.widths[c.column] = width;
    }
}

static void print_held(void) {
    locale_t previous = uselocale(table.utf8);
    size_t n_spaces = 0; /* printed only if a text follows in the same line */
    widen_columns();
    for (struct cell c = {0}; next_cell(&c);) {
        bool is_titled = c.column < table.n_columns;
        bool is_right = is_titled && table.is_right[c.column];
        size_t room = is_titled ? table.widths[c.column] : 0;
        size_t padding = room - min_u64(room, width_of(c.text));
        n_spaces = (c.column ? n_spaces + GAP : 0) + (is_right ? padding : 0);
        if (c.text.size_bytes) {
            printf("%*s", (int)n_spaces, "");
            (void)fwrite(c.text.data, 1, c.text.size_bytes, stdout); /* cli_flush checks stdout */
            n_spaces = 0;
        }
        if (!is_right) n_spaces += padding;
        if (c.text.data[c.text.size_bytes] == '\n') (void)fputc('\n', stdout);
    }
    buffer_clear(&table.held);
    table.due_ms = 0;
    uselocale(previous);
}

bool table_begin(bool is_json, const char *titles) {
    table_end();
    if (is_json || !terminal_is_guarded(stdout)) return false;
    table.utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
    for (table.n_columns = 1; *titles; titles++) {
        if (*titles == '>')
            table.is_right[table.n_columns - 1] = true;
        else
            buffer_u8(&table.held, (uint8_t)*titles);
        if (*titles == '\t' && table.n_columns < TABLE_MAX_COLUMNS) table.n_columns++;
    }
    buffer_u8(&table.held, '\n');
    return true;
}

bool table_is_open(void) {
    return table.n_columns > 0;
}

bool table_add(const struct buffer *rows) {
    buffer_append(&table.held, rows->data, rows->size_bytes);
    if (table.held.failed) return false;
    uint64_t now_ms = clock_mono_ms();
    if (!table.due_ms) table.due_ms = now_ms + HELD_MS;
    if (table.held.size_bytes >= HELD_BYTES || now_ms >= table.due_ms) print_held();
    return true;
}

void table_flush(void) {
    if (table.due_ms) print_held();
}

void table_end(void) {
    if (!table_is_open()) return;
    print_held();
    buffer_free(&table.held);
    if (table.utf8) freelocale(table.utf8);
    table = (struct table){0};
}
