#include "server/inventory/listing.h"

#include <stdio.h>
#include <stdlib.h>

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

const void *listing_find(const struct listing *l, uint64_t id) {
    for (size_t i = 0; i < l->n; i++)
        if (row_at(l, i)->id == id) return row_at(l, i);
    return NULL;
}

void listing_put_row(struct buffer *out, const struct listing *l, const void *row) {
    const struct listing_field *f;
    for (size_t i = 0; (f = field_at(l, i)); i++) {
        if (text_of(row, f)) {
            json_text_member(out, f->name, text_of(row, f));
        } else if (f->kind == LISTING_FLAG) {
            json_bool_member(out, f->name, number_of(row, f));
        } else if (f->kind < LISTING_FLAG && number_of(row, f) != UINT64_MAX) {
            json_number_member(out, f->name, number_of(row, f));
        }
    }
}

/* A row with its keys for sorting, which all ascend. */
struct match {
    const struct inventory_row *row;
    uint64_t calmness, number;
    const char *text;
};

static int compare_texts(const char *a, const char *b) {
    return a && b ? strverscmp(a, b) : !a - !b;
}

static int compare(const void *left, const void *right) {
    const struct match *a = left, *b = right;
    if (a->calmness != b->calmness) return a->calmness < b->calmness ? -1 : 1;
    if (a->number != b->number) return a->number < b->number ? -1 : 1;
    int order = compare_texts(a->text, b->text);
    return order ? order : (a->row->id > b->row->id) - (a->row->id < b->row->id);
}

static bool has_text(const struct listing *l, const void *row, const char *search) {
    const struct listing_field *f;
    for (size_t i = 0; (f = field_at(l, i)); i++) {
        const char *name = f->kind == LISTING_NAME ? text_of(row, f) : NULL;
        if (name && strcasestr(name, search)) return true;
    }
    return false;
}

/* Fills `matches` in their order, and returns their number. */
static size_t choose(const struct listing *l, const char *search, const char *sort,
                     struct match *matches) {
    const struct listing_field *by = &common[BY_LAG], *f;
    uint64_t id = listing_number(search, 0);
    size_t n = 0;
    for (size_t i = 0; sort && (f = field_at(l, i)); i++)
        if (strcmp(f->name, sort) == 0) by = f;
    for (size_t i = 0; i < l->n; i++) {
        const struct inventory_row *row = row_at(l, i);
        if (search && *search && row->id != id && row->id != l->found_id &&
            !has_text(l, row, search))
            continue;
        matches[n++] =
            (struct match){row, by == &common[BY_LAG] ? ~row->urgency : 0,
                           by->kind == LISTING_NUMBER ? number_of(row, by) : ~number_of(row, by),
                           by->kind >= LISTING_TEXT ? text_of(row, by) : row->name};
    }
    qsort(matches, n, sizeof *matches, compare);
    return n;
}

static void put_total(struct buffer *out, const struct listing *l, const struct match *matches,
                      size_t n) {
    const struct listing_field *f;
    json_open_object(out, "total");
    for (size_t i = 0; (f = field_at(l, i)); i++) {
        if (f->kind != LISTING_SUM && f->kind != LISTING_MAX) continue;
        uint64_t total = 0;
        for (size_t k = 0; k < n; k++) {
            uint64_t value = number_of(matches[k].row, f);
            total = f->kind == LISTING_SUM ? total + value : max_u64(total, value);
        }
        json_number_member(out, f->name, total);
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
    size_t n =
        choose(l, query->get(query->user, "search"), own_parameter(l, query, "sort"), matches);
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
