#include "base/term_runs.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/check.h"

void term_runs_free(struct term_runs *runs) {
    free(runs->items);
    *runs = (struct term_runs){0};
}

bool term_runs_reserve(struct term_runs *runs, size_t extra) {
    if (runs->capacity - runs->n >= extra) return true;
    size_t capacity = runs->capacity * 2 + extra;
    struct term_run *items = realloc(runs->items, capacity * sizeof *items);
    if (!items) return false;
    runs->items = items;
    runs->capacity = capacity;
    return true;
}

void term_runs_add(struct term_runs *runs, uint64_t term, uint64_t first_seq) {
    if (runs->n && runs->items[runs->n - 1].term == term) return;
    CHECK(runs->n < runs->capacity);
    runs->items[runs->n++] = (struct term_run){.term = term, .first_seq = first_seq};
}

void term_runs_truncate_tail(struct term_runs *runs, uint64_t last_seq) {
    while (runs->n && runs->items[runs->n - 1].first_seq > last_seq) runs->n--;
}

size_t term_runs_find(const struct term_runs *runs, uint64_t seq) {
    /* Most searches are for the last run. */
    if (runs->n && runs->items[runs->n - 1].first_seq <= seq) return runs->n - 1;
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, runs->n, runs->items[i].first_seq <= seq);
    return i ? i - 1 : SIZE_MAX;
}

void term_runs_trim_head(struct term_runs *runs, uint64_t first_seq, uint64_t last_seq) {
    if (first_seq > last_seq) {
        runs->n = 0;
        return;
    }
    size_t n_gone = term_runs_find(runs, first_seq);
    if (n_gone == SIZE_MAX || n_gone == 0) return;
    runs->n -= n_gone;
    memmove(runs->items, runs->items + n_gone, runs->n * sizeof *runs->items);
}

uint64_t term_runs_term_at(const struct term_runs *runs, uint64_t seq) {
    size_t i = term_runs_find(runs, seq);
    return i == SIZE_MAX ? 0 : runs->items[i].term;
}
