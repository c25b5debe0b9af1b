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

struct kafka_uuid {
    int64_t high, low; /* both 0: none */
};

enum kafka_kind { KAFKA_END, KAFKA_INTEGER, KAFKA_UUID, KAFKA_SLICE, KAFKA_ARRAY, KAFKA_STRUCT };
struct kafka_field {
    const char *name;
    const struct kafka_type *item; /* of an array or a struct */
    uint8_t kind;                  /* enum kafka_kind */
    uint8_t width; /* of the integer, or of the length or count before the flexible versions */
    int8_t first_version, last_version;
    bool may_be_null;
    int8_t first_null_version; /* before it, null is sent as empty. INT8_MAX: it is only read */
    bool is_tagged;            /* it is only sent if it differs from its default, or has items */
    uint8_t tag;
    int32_t default_value; /* of an integer that a message lacks */
};
struct kafka_type {
    size_t size_bytes;                /* of its struct, in which the fields have no gaps */
    int8_t first_flexible_version;    /* of a whole message; its parts follow the message */
    bool is_item;                     /* a single value, which no tagged fields follow */
    const struct kafka_field *fields; /* ends with KAFKA_END */
};
static inline bool kafka_is_flexible(const struct kafka_type *type, int version) {
    return version >= type->first_flexible_version;
}
struct kafka_array {
    void *items;
    size_t n;
};

/* Decodes a message into a struct that is all zero. Its slices point into the bytes of `in`.
 * Returns false if the message is malformed, or the arena has failed. */
bool kafka_decode(const struct kafka_type *type, int version, struct cursor *in,
                  struct kafka_arena *arena, void *message);
/* Skips the tagged fields at the end of a header. Returns false if they are malformed. */
bool kafka_skip_tags(struct cursor *in);
/* Appends a message. Its strings must be shorter than 32 KiB. */
void kafka_encode(const struct kafka_type *type, int version, const void *message,
                  struct buffer *out);

/* Calls fn for each field `error_code` of a message and its parts, unless it is 0. */
void kafka_each_error(const struct kafka_type *type, int version, const void *message,
                      void (*fn)(void *user, int64_t code), void *user);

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
