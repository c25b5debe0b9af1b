#include "base/budget.h"

#include <stdlib.h>

enum { ALIGNMENT = _Alignof(max_align_t) };

void *budget_alloc(void *budget, size_t size_bytes) {
    struct budget *b = budget;
    size_t start = (b->used_bytes + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
    if (start < b->room_bytes && size_bytes <= b->room_bytes - start) {
        b->used_bytes = start + size_bytes;
        return b->room + start;
    }
    if (size_bytes > b->left_bytes) return NULL;
    void *p = malloc(size_bytes ? size_bytes : 1);
    if (p)
        b->left_bytes -= size_bytes;
    else
        b->memory_is_short = true;
    return p;
}

void budget_free(void *budget, void *p) {
    const struct budget *b = budget;
    if ((uintptr_t)p - (uintptr_t)b->room >= b->room_bytes) free(p);
}
