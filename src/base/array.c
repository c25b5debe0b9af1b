#include "base/array.h"

#include <stdlib.h>
#include <string.h>

enum { FIRST_CAPACITY = 4 };

bool array_grow(void *array, size_t *capacity, size_t item_bytes) {
    void *items;
    memcpy(&items, array, sizeof items); /* memcpy, because the pointer may have any type */
    size_t wanted = *capacity ? 2 * *capacity : FIRST_CAPACITY;
    items = realloc(items, wanted * item_bytes);
    if (!items) return false;
    memcpy(array, &items, sizeof items);
    *capacity = wanted;
    return true;
}

size_t array_count_below(const void *array, size_t n, size_t item_bytes, uint64_t number) {
    size_t i = 0;
    ARRAY_SKIP_WHILE(
        i, n, *(const uint64_t *)(const void *)((const char *)array + i * item_bytes) < number);
    return i;
}

int array_compare_u64(const void *a, const void *b) {
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}
