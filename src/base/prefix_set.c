#include "base/prefix_set.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"

static int compare(struct slice a, struct slice b) {
    size_t n = a.size_bytes < b.size_bytes ? a.size_bytes : b.size_bytes;
    int order = n ? memcmp(a.data, b.data, n) : 0;
    return order ? order : (a.size_bytes > b.size_bytes) - (a.size_bytes < b.size_bytes);
}

/* Returns how many of the first `end` items are not above the key. */
static size_t count_up_to(const struct prefix_set *set, struct slice key, size_t end) {
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, end, compare(*set->items[i], key) <= 0);
    return i;
}

struct slice *prefix_set_find(const struct prefix_set *set, struct slice prefix) {
    size_t n = count_up_to(set, prefix, set->n);
    return n > 0 && compare(*set->items[n - 1], prefix) == 0 ? set->items[n - 1] : NULL;
}

bool prefix_set_add(struct prefix_set *set, struct slice *item) {
    if (set->n == set->capacity && !array_grow(&set->items, &set->capacity, sizeof(void *)))
        return false;
    size_t at = count_up_to(set, *item, set->n);
    memmove(&set->items[at + 1], &set->items[at], (set->n++ - at) * sizeof(void *));
    set->items[at] = item;
    return true;
}

void prefix_set_remove(struct prefix_set *set, const struct slice *item) {
    size_t after = count_up_to(set, *item, set->n);
    memmove(&set->items[after - 1], &set->items[after], (set->n-- - after) * sizeof(void *));
    if (set->n > 0) return;
    free(set->items);
    *set = (struct prefix_set){0};
}

/* Each prefix of the key is also one of the last item that is not above the key. So only the bytes
 * that these two have in common matter for the rest of the search. */
struct slice *prefix_set_next(const struct prefix_set *set, struct slice *key, size_t *end) {
    while ((*end = count_up_to(set, *key, *end)) > 0) {
        struct slice *item = set->items[--*end];
        size_t n = 0;
        while (n < item->size_bytes && n < key->size_bytes && item->data[n] == key->data[n]) n++;
        key->size_bytes = n;
        if (n == item->size_bytes) return item;
    }
    return NULL;
}
