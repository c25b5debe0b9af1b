#include "client/cli/copy/copy_table.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"

static uint64_t *item_at(const struct copy_table *t, size_t item_bytes, size_t index) {
    return (uint64_t *)t->items + index * (item_bytes / sizeof(uint64_t));
}

/* Returns the slot of a hash, or the empty one that it would get. */
static uint32_t *slot_of(const struct copy_table *t, size_t item_bytes, uint64_t hash) {
    size_t at = hash % t->n_slots;
    while (t->slots[at] && *item_at(t, item_bytes, t->slots[at] - 1) != hash)
        at = (at + 1) % t->n_slots;
    return &t->slots[at];
}

void *copy_table_find(const struct copy_table *t, size_t item_bytes, uint64_t hash) {
    uint32_t number = t->n ? *slot_of(t, item_bytes, hash) : 0;
    return number ? item_at(t, item_bytes, number - 1) : NULL;
}

static bool add_slots(struct copy_table *t, size_t item_bytes) {
    uint32_t *slots = calloc(2 * t->capacity, sizeof *slots);
    if (!slots) return false;
    free(t->slots);
    t->slots = slots;
    t->n_slots = 2 * t->capacity;
    for (size_t i = 0; i < t->n; i++)
        *slot_of(t, item_bytes, *item_at(t, item_bytes, i)) = (uint32_t)i + 1;
    return true;
}

void *copy_table_add(struct copy_table *t, size_t item_bytes, uint64_t hash) {
    uint64_t *item = copy_table_find(t, item_bytes, hash);
    if (item || t->n == COPY_MAX_ITEMS) return item;
    if (t->n == t->capacity && !array_grow(&t->items, &t->capacity, item_bytes)) return NULL;
    if (t->n_slots < 2 * t->capacity && !add_slots(t, item_bytes)) return NULL;
    item = memset(item_at(t, item_bytes, t->n), 0, item_bytes);
    *item = hash;
    *slot_of(t, item_bytes, hash) = (uint32_t)++t->n;
    return item;
}

void copy_table_clear(struct copy_table *t) {
    free(t->items);
    free(t->slots);
    *t = (struct copy_table){0};
}
