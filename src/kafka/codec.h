/* codec.h: decodes and encodes the messages of messages.h, according to their tables. */
#ifndef KAFKA_CODEC_H
#define KAFKA_CODEC_H

#include "base/bytes.h"

/* Returns a big-endian integer of 1 to 8 bytes, with its sign. */
static inline int64_t kafka_get(const uint8_t *at, unsigned width) {
    uint64_t value = at[0] & 0x80 ? UINT64_MAX : 0;
    for (unsigned i = 0; i < width; i++) value = value << 8 | at[i];
    return (int64_t)value;
}
static inline void kafka_put(uint8_t *at, unsigned width, int64_t value) {
    for (unsigned i = 0; i < width; i++) at[i] = (uint8_t)((uint64_t)value >> 8 * (width - 1 - i));
}

/* Memory that is freed as a whole. Set limit_bytes, and leave the rest zero. */
struct kafka_arena {
    size_t limit_bytes, size_bytes;
    bool failed; /* at the limit, or out of memory */
    struct kafka_chunk *chunks;
};
/* Returns n items that are all zero, also if n is 0. Returns NULL and sets `failed` otherwise. */
void *kafka_allocate(struct kafka_arena *arena, size_t n, size_t item_bytes);
void kafka_arena_free(struct kafka_arena *arena);
/* Gives an array of a message n items. Evaluates to false if the arena has failed. */
#define KAFKA_FILL(arena, array, count)                                                            \
    ((array).items = kafka_allocate(arena, count, sizeof *(array).items),                          \
     (array).n = (array).items ? (count) : 0, (array).items != NULL)

enum kafka_kind { KAFKA_END, KAFKA_INTEGER, KAFKA_SLICE, KAFKA_ARRAY };
struct kafka_field {
    uint8_t kind;  /* enum kafka_kind */
    uint8_t width; /* of the integer, the length or the count */
    bool may_be_null;
    int8_t first_version, last_version;
    const struct kafka_type *item;
};
struct kafka_type {
    size_t size_bytes;                /* of its struct, in which the fields have no gaps */
    const struct kafka_field *fields; /* ends with KAFKA_END */
};
struct kafka_array {
    void *items;
    size_t n;
};

/* Decodes a message into a struct that is all zero. Its slices point into the bytes of `in`.
 * Returns false if the message is malformed, or the arena has failed. */
bool kafka_decode(const struct kafka_type *type, int version, struct cursor *in,
                  struct kafka_arena *arena, void *message);
/* Appends a message. Its strings must be shorter than 32 KiB. */
void kafka_encode(const struct kafka_type *type, int version, const void *message,
                  struct buffer *out);

/* The large slices of a message, which are sent from their own memory. */
enum { KAFKA_GAP_BYTES = 32 << 10, KAFKA_MAX_GAPS = 128 };
struct kafka_gaps {
    size_t n, size_bytes; /* of all items */
    struct kafka_gap {
        size_t offset; /* the slice belongs before this byte of the buffer */
        struct slice bytes;
    } items[KAFKA_MAX_GAPS];
};
/* Appends a message, but adds slices of at least KAFKA_GAP_BYTES to `gaps` instead, unless that is
 * NULL or full. */
void kafka_encode_with_gaps(const struct kafka_type *type, int version, const void *message,
                            struct buffer *out, struct kafka_gaps *gaps);

#endif
