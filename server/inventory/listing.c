#include "server/inventory/listing.h"

#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <wchar.h>
#include <wctype.h>

#include "base/json.h"
#include "base/parsers/number.h"
#include "server/inventory/inventory.h"

enum { BY_ID, BY_NAME, BY_LAG, N_COMMON };
static const struct listing_field common[N_COMMON] = {
    {"id", LISTING_NUMBER, offsetof(struct inventory_row, id)},
    {"name", LISTING_NAME, offsetof(struct inventory_row, name)},
    {"lag", LISTING_SUM, offsetof(struct inventory_row, lag)}};

/* Returns NULL after the last field. */
static const struct listing_field *field_at(const struct listing *l, size_t i) {
    const struct listing_field *f = i < N_COMMON ? &common[i] : &l->fields[i - N_COMMON];
    return f->name ? f : NULL;
}

static const struct inventory_row *row_at(const struct listing *l, size_t i) {
    return (const void *)((const char *)l->rows + i * l->row_bytes);
}

/* Returns 0 for a text. */
static uint64_t number_of(const void *row, const struct listing_field *f) {
    const void *value = (const char *)row + f->offset;
    if (f->kind >= LISTING_TEXT) return 0;
    return f->kind == LISTING_FLAG ? *(const bool *)value : *(const uint64_t *)value;
}

/* Returns NULL for a number. */
static const char *text_of(const void *row, const struct listing_field *f) {
    const void *value = (const char *)row + f->offset;
    return f->kind >= LISTING_TEXT ? *(const char *const *)value : NULL;
}

uint64_t listing_number(const char *text, uint64_t otherwise) {
    uint64_t n;
    return text && number_parse(text, &n, &text) && !*text ? n : otherwise;
}

const void *listing_find(const struct listing *l, const char *text) {
    const uint64_t id = listing_number(text, UINT64_MAX);
    const struct inventory_row *named = NULL;
    for (size_t i = 0; i < l->n; i++) {
        const struct inventory_row *row = row_at(l, i);
        if (row->id == id) return row;
        if (!named && row->name && strcmp(row->name, text) == 0) named = row;
    }
    return named;
}

/* Only a rate of 0 is written as 0. */
static void put_number(struct buffer *out, const struct listing_field *f, uint64_t n) {
    json_number_member(out, f->name,
                       f->kind == LISTING_RATE && n ? max_u64((n + 500) / 1000, 1) : n);
}

void listing_put_row(struct buffer *out, const struct listing *l, const void *row) {
    const struct listing_field *f;
    for (size_t i = 0; (f = field_at(l, i)); i++) {
        if (text_of(row, f)) {
            json_text_member(out, f->name, text_of(row, f));
        } else if (f->kind == LISTING_FLAG) {
            json_bool_member(out, f->name, number_of(row, f));
        } else if (f->kind < LISTING_FLAG && number_of(row, f) != UINT64_MAX) {
            put_number(out, f, number_of(row, f));
        }
    }
}

/* A row with its keys for sorting, which all ascend. */
struct match {
    const struct inventory_row *row;
    bool is_inexact;
    uint64_t calmness, number;
    const char *text;
};

static int compare_texts(const char *a, const char *b) {
    return a && b ? strverscmp(a, b) : !a - !b;
}

static int compare(const void *left, const void *right) {
    const struct match *a = left, *b = right;
    if (a->is_inexact != b->is_inexact) return a->is_inexact ? 1 : -1;
    if (a->calmness != b->calmness) return a->calmness < b->calmness ? -1 : 1;
    if (a->number != b->number) return a->number < b->number ? -1 : 1;
    int order = compare_texts(a->text, b->text);
    return order ? order : (a->row->id > b->row->id) - (a->row->id < b->row->id);
}

enum { FOLDED_CHARS = 320 }; /* more than any name has */

/* Converts a text to lower case, according to the thread's locale. Invalid bytes stay. */
static void fold(const char *text, wchar_t folded[FOLDED_CHARS]) {
    size_t i = 0;
    for (size_t left = strlen(text), n; left && i < FOLDED_CHARS - 1; left -= n, text += n) {
        wchar_t c = (uint8_t)*text;
        n = c < 0x80 ? 1 : mbrtowc(&c, text, left, &(mbstate_t){0});
        if (n > left) n = 1;
        folded[i++] = (wchar_t)towlower((wint_t)c);
    }
    folded[i] = 0;
}

struct search {
    uint64_t id, partition;
    wchar_t text[FOLDED_CHARS];
};
enum fit { FITS_NOT, FITS_PARTLY, FITS_EXACTLY };

static enum fit fit_of(const struct listing *l, const struct inventory_row *row,
                       const struct search *search) {
    const struct listing_field *f;
    enum fit fit = FITS_NOT;
    if (row->id == search->id || row->id == l->found_id) return FITS_EXACTLY;
    for (size_t i = 0; (f = field_at(l, i)); i++) {
        wchar_t name[FOLDED_CHARS];
        /* The name of partition 0 lacks its number. */
        if (strcmp(f->name, "partition") == 0 && number_of(row, f) == search->partition)
            return FITS_EXACTLY;
        if (f->kind != LISTING_NAME || !text_of(row, f)) continue;
        fold(text_of(row, f), name);
        if (i == BY_NAME && wcscmp(name, search->text) == 0) return FITS_EXACTLY;
        if (wcsstr(name, search->text)) fit = FITS_PARTLY;
    }
    return fit;
}

/* Fills `matches` in their order, and returns their number. */
static size_t choose(const struct listing *l, const char *text, const char *sort,
                     struct match *matches) {
    const struct listing_field *by = &common[BY_LAG], *f;
    struct search search = {.id = listing_number(text, 0),
                            .partition =
                                listing_number(*text == '#' ? text + 1 : NULL, UINT64_MAX)};
    const locale_t utf8 = *text ? newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0) : (locale_t)0;
    const locale_t before = uselocale(utf8); /* 0 changes nothing */
    fold(text, search.text);
    size_t n = 0;
    for (size_t i = 0; sort && (f = field_at(l, i)); i++)
        if (strcmp(f->name, sort) == 0) by = f;
    for (size_t i = 0; i < l->n; i++) {
        const struct inventory_row *row = row_at(l, i);
        const enum fit fit = *text ? fit_of(l, row, &search) : FITS_PARTLY;
        if (fit == FITS_NOT) continue;
        matches[n++] = (struct match){
            row, !sort && fit != FITS_EXACTLY, by == &common[BY_LAG] ? ~row->urgency : 0,
            by->kind == LISTING_NUMBER ? number_of(row, by) : ~number_of(row, by),
            by->kind >= LISTING_TEXT ? text_of(row, by) : row->name};
    }
    (void)uselocale(before);
    if (utf8) freelocale(utf8);
    qsort(matches, n, sizeof *matches, compare);
    return n;
}

static void put_total(struct buffer *out, const struct listing *l, const struct match *matches,
                      size_t n) {
    const struct listing_field *f;
    json_open_object(out, "total");
    for (size_t i = 0; (f = field_at(l, i)); i++) {
        if (f->kind < LISTING_SUM || f->kind > LISTING_MAX) continue;
        uint64_t total = 0;
        for (size_t k = 0; k < n; k++) {
            uint64_t value = number_of(matches[k].row, f);
            total = f->kind == LISTING_MAX ? max_u64(total, value) : total + value;
        }
        put_number(out, f, total);
    }
    json_close_object(out);
}

static const char *own_parameter(const struct listing *l, const struct listing_query *q,
                                 const char *suffix) {
    char name[64];
    (void)snprintf(name, sizeof name, "%s.%s", l->name, suffix);
    return q->get(q->user, name);
}

void listing_put(struct buffer *out, const struct listing *l, const struct listing_query *query) {
    struct match *matches = calloc(l->n + 1, sizeof *matches);
    out->failed |= !matches;
    if (!matches) return;
    const char *search = query->get(query->user, "search");
    size_t n = choose(l, search ? search : "", own_parameter(l, query, "sort"), matches);
    size_t limit = min_u64(listing_number(query->get(query->user, "limit"), LISTING_USUAL_ROWS),
                           LISTING_MAX_ROWS);
    size_t from = listing_number(own_parameter(l, query, "from"), 0);
    if (from >= n) from = n - min_u64(n, limit);
    json_open_object(out, l->name);
    json_members(out, JSON_NUMBER("count", l->n), JSON_NUMBER("matches", n),
                 JSON_NUMBER("from", from), JSON_NUMBER("limit", limit));
    put_total(out, l, matches, n);
    json_open_array(out, "rows");
    for (size_t i = from; i < n && i < from + limit; i++) {
        json_open_object(out, NULL);
        listing_put_row(out, l, matches[i].row);
        json_close_object(out);
    }
    json_close_array(out);
    json_close_object(out);
    free(matches);
}
