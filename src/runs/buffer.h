/* buffer.h: the newest blocks of named logs in memory, in the form that they have in a run. The
 * bytes of a block never move, so scans may point to them. Not thread-safe. */
#ifndef RUNS_BUFFER_H
#define RUNS_BUFFER_H

#include "runs/format.h"

/* The blocks of one log in a buffer, in the order of their seqs. */
struct run_list {
    uint64_t id;
    uint32_t *offsets; /* of its blocks in `bytes` */
    size_t n, capacity;
};

struct run_buffer {
    unsigned refs;
    bool aligns;            /* its owner has counted the blocks with run_buffer_room */
    uint64_t after_seq;     /* the applied seq before its first block */
    struct run_list *lists; /* in the order of their ids */
    size_t n_lists, lists_capacity;
    size_t used_bytes, capacity;
    uint8_t *bytes; /* begins at a page, in the memory of this struct */
};

/* With `aligns`, a large block begins at a page, so that the disk can take it from the buffer. */
enum { RUN_LARGE_BYTES = 64 << 10 };
/* Returns the most room that a block with a value of that size takes. */
static inline size_t run_buffer_room(size_t value_bytes) {
    return RUN_ITEM_HEAD_BYTES + value_bytes +
           (value_bytes >= RUN_LARGE_BYTES ? RUN_PAGE_BYTES : 0);
}

/* Returns NULL if out of memory. */
struct run_buffer *run_buffer_new(size_t capacity);
void run_buffer_clear(struct run_buffer *b);
void run_buffer_free(struct run_buffer *b); /* NULL is ignored */
/* Adds a block that fits. `tail` continues its value. */
void run_buffer_add(struct run_buffer *b, uint64_t id, const struct run_item *item,
                    struct slice tail);

static inline struct run_item run_buffer_item(const struct run_buffer *b,
                                              const struct run_list *list, size_t i) {
    return run_item_at(b->bytes + list->offsets[i]);
}
/* Counts the blocks of a list that end below `seq`. */
size_t run_buffer_count_below(const struct run_buffer *b, const struct run_list *list,
                              uint64_t seq);
/* Finds the first block at `from` or later, and returns its place, or else RUN_PLACE_END. */
struct run_place run_buffer_find(const struct run_buffer *b, struct run_place from,
                                 struct run_item *item);

#endif
