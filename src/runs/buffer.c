/* Collects new blocks in memory, and lists them by log. */
#include "runs/buffer.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"

/* Uses malloc, which reuses a freed buffer. glibc's aligned_alloc would map new pages each time. */
struct run_buffer *run_buffer_new(size_t capacity) {
    struct run_buffer *b =
        capacity <= UINT32_MAX ? malloc(sizeof *b + RUN_PAGE_BYTES + run_padded(capacity)) : NULL;
    if (!b) return NULL;
    uint8_t *after = (uint8_t *)(b + 1);
    *b = (struct run_buffer){.capacity = capacity,
                             .bytes = after + -(uintptr_t)after % RUN_PAGE_BYTES};
    return b;
}

void run_buffer_clear(struct run_buffer *b) {
    while (b->n_lists > 0) free(b->lists[--b->n_lists].offsets);
    b->used_bytes = 0;
}

void run_buffer_free(struct run_buffer *b) {
    if (!b) return;
    run_buffer_clear(b);
    free(b->lists);
    free(b);
}

void run_buffer_add(struct run_buffer *b, uint64_t id, const struct run_item *item,
                    struct slice tail) {
    size_t at = ARRAY_COUNT_BELOW(b->lists, b->n_lists, id);
    if (at == b->n_lists || b->lists[at].id != id) {
        CHECK_MEMORY(ARRAY_GROW(b->lists, b->n_lists, b->lists_capacity));
        memmove(b->lists + at + 1, b->lists + at, (b->n_lists++ - at) * sizeof *b->lists);
        b->lists[at] = (struct run_list){.id = id};
    }
    struct run_list *list = &b->lists[at];
    size_t value_bytes = item->value.size_bytes + tail.size_bytes;
    if (b->aligns && value_bytes >= RUN_LARGE_BYTES) b->used_bytes = run_padded(b->used_bytes);
    CHECK(b->used_bytes + RUN_ITEM_HEAD_BYTES + value_bytes <= b->capacity);
    CHECK_MEMORY(ARRAY_GROW(list->offsets, list->n, list->capacity));
    list->offsets[list->n++] = (uint32_t)b->used_bytes;
    run_item_write(b->bytes + b->used_bytes, item, tail);
    b->used_bytes += RUN_ITEM_HEAD_BYTES + value_bytes;
}

size_t run_buffer_count_below(const struct run_buffer *b, const struct run_list *list,
                              uint64_t seq) {
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, list->n, run_buffer_item(b, list, i).key_seq < seq);
    return i;
}

struct run_place run_buffer_find(const struct run_buffer *b, struct run_place from,
                                 struct run_item *item) {
    for (size_t at = ARRAY_COUNT_BELOW(b->lists, b->n_lists, from.id); at < b->n_lists; at++) {
        const struct run_list *list = &b->lists[at];
        size_t i = list->id == from.id ? run_buffer_count_below(b, list, from.seq) : 0;
        if (i == list->n) continue;
        *item = run_buffer_item(b, list, i);
        return (struct run_place){list->id, item->key_seq};
    }
    return RUN_PLACE_END;
}
