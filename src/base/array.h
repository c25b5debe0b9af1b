/* array.h: arrays that grow as items are added. */
#ifndef BASE_ARRAY_H
#define BASE_ARRAY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Makes room for one more item in a malloc'ed array with `n` items. `array` is a pointer and
 * `capacity` a size_t; both are changed. Evaluates to false if out of memory, and leaves the array
 * unchanged. Usage:
 *
 *     if (!ARRAY_GROW(t->items, t->n, t->capacity)) return false;
 *     t->items[t->n++] = item; */
#define ARRAY_GROW(array, n, capacity)                                                             \
    ((n) < (capacity) || array_grow(&(array), &(capacity), sizeof *(array)))

/* Doubles the capacity. `array` is the address of the pointer to the items. */
bool array_grow(void *array, size_t *capacity, size_t item_bytes);

/* Raises the size_t `i` to the first index for which is_before is false, or to `end`. This is a
 * binary search, so is_before must be false for all later indexes, too. Usage:
 *
 *     size_t i = 0;
 *     ARRAY_SKIP_WHILE(i, t->n, t->items[i].id < id); */
#define ARRAY_SKIP_WHILE(i, end, is_before)                                                        \
    do {                                                                                           \
        for (size_t search_end = (end); (i) < search_end;) {                                       \
            size_t search_begin = (i);                                                             \
            (i) += (search_end - search_begin) / 2;                                                \
            bool search_skips = (is_before);                                                       \
            if (!search_skips) search_end = (i);                                                   \
            (i) = search_skips ? (i) + 1 : search_begin;                                           \
        }                                                                                          \
    } while (0)

/* Counts the items whose first member, a uint64_t by which they are sorted, is below `number`. */
#define ARRAY_COUNT_BELOW(array, n, number) array_count_below(array, n, sizeof *(array), number)
size_t array_count_below(const void *array, size_t n, size_t item_bytes, uint64_t number);

/* Compares two elements that begin with a uint64_t, for qsort and bsearch. */
int array_compare_u64(const void *a, const void *b);

#endif
