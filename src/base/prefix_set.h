/* prefix_set.h: a set of byte strings that finds those with which a key begins. A search costs a
 * few binary searches, and one more for each result. A zero-initialised set is empty. Not
 * thread-safe. */
#ifndef BASE_PREFIX_SET_H
#define BASE_PREFIX_SET_H

#include "base/bytes.h"

struct prefix_set {
    struct slice **items; /* borrowed; in the order of their bytes */
    size_t n, capacity;
};

/* Returns the item with the same bytes, or NULL. */
struct slice *prefix_set_find(const struct prefix_set *set, struct slice prefix);
/* Adds an item whose bytes are not in the set. Returns false if out of memory. */
bool prefix_set_add(struct prefix_set *set, struct slice *item);
/* Removes an item of the set. An empty set has no memory. */
void prefix_set_remove(struct prefix_set *set, const struct slice *item);

/* Returns the next item with which *key begins, the longest first; NULL after the last one. *end is
 * set->n at the first call. Changes both. */
struct slice *prefix_set_next(const struct prefix_set *set, struct slice *key, size_t *end);

#endif
