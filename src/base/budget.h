/* budget.h: an allocator with a limit, in the form that protobuf-c takes. Freed memory still counts
 * towards the budget, which therefore limits the work as well as the memory. Not thread-safe. */
#ifndef BASE_BUDGET_H
#define BASE_BUDGET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct budget {
    size_t left_bytes; /* of the heap */
    bool memory_is_short;
    uint8_t *room; /* optional, aligned like max_align_t: is used before the heap */
    size_t room_bytes, used_bytes;
};

/* Returns NULL if the budget is spent, or if out of memory (sets memory_is_short). */
void *budget_alloc(void *budget, size_t size_bytes);
void budget_free(void *budget, void *p);

#endif
