/* sorted.h: sorted arrays of pointers to items that begin with their names. */
#ifndef SERVER_KAFKA_GROUPS_SORTED_H
#define SERVER_KAFKA_GROUPS_SORTED_H

#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"

/* Sets *at to the place of the name, and returns its item, or NULL. */
static inline void *sorted_search(const void *array, size_t n, struct slice name, size_t *at) {
    struct slice *const *items = array;
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, n, slice_compare(*items[i], name) < 0);
    *at = i;
    return i < n && slice_compare(*items[i], name) == 0 ? items[i] : NULL;
}

/* The array must have room. */
static inline void sorted_insert(void *array, size_t *n, size_t at, void *item) {
    void **items = array;
    memmove(items + at + 1, items + at, ((*n)++ - at) * sizeof *items);
    items[at] = item;
}

/* Frees the item. */
static inline void sorted_remove(void *array, size_t *n, size_t at) {
    void **items = array;
    free(items[at]);
    memmove(items + at, items + at + 1, (--*n - at) * sizeof *items);
}

#endif
