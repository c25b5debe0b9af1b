/* copy_table.h: a table of items that begin with their uint64_t hash, for a copy. */
#ifndef CLIENT_CLI_COPY_COPY_TABLE_H
#define CLIENT_CLI_COPY_COPY_TABLE_H

#include <stddef.h>
#include <stdint.h>

enum { COPY_MAX_ITEMS = 1 << 26 };

/* Begins as zeros. Each call must give the same item_bytes. */
struct copy_table {
    void *items; /* in the order of their addition */
    size_t n, capacity;
    uint32_t *slots; /* the index of an item, plus 1 */
    size_t n_slots;
};

/* Returns the item with that hash, or NULL. */
void *copy_table_find(const struct copy_table *t, size_t item_bytes, uint64_t hash);
/* Does the same, but adds a missing item with zeros. That may move the other ones. Returns NULL if
 * out of memory, or at COPY_MAX_ITEMS. */
void *copy_table_add(struct copy_table *t, size_t item_bytes, uint64_t hash);
/* Frees all items, and leaves an empty table. */
void copy_table_clear(struct copy_table *t);

#endif
