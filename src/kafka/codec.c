#include "kafka/codec.h"

#include <stdlib.h>

/* ---- The arena */

enum { CHUNK_BYTES = 2048 };

struct kafka_chunk {
    struct kafka_chunk *next;
    size_t used_bytes, capacity;
    uint64_t data[];
};

static struct kafka_chunk *add_chunk(struct kafka_arena *arena, size_t size_bytes) {
    size_t capacity = max_u64(size_bytes, CHUNK_BYTES);
    struct kafka_chunk *chunk = capacity <= arena->limit_bytes - arena->size_bytes
                                    ? calloc(1, sizeof *chunk + capacity)
                                    : NULL;
    if (!chunk) return NULL;
    /* A large chunk is full at once, so the first one stays in use. */
    struct kafka_chunk **at =
        arena->chunks && size_bytes >= CHUNK_BYTES ? &arena->chunks->next : &arena->chunks;
    chunk->next = *at;
    chunk->capacity = capacity;
    *at = chunk;
    arena->size_bytes += capacity;
    return chunk;
}

void *kafka_allocate(struct kafka_arena *arena, size_t n, size_t item_bytes) {
    struct kafka_chunk *chunk = arena->chunks;
    size_t size_bytes = (n * item_bytes + 7) & ~(size_t)7;
    if (n > arena->limit_bytes / item_bytes)
        chunk = NULL;
    else if (!chunk || size_bytes > chunk->capacity - chunk->used_bytes)
        chunk = add_chunk(arena, size_bytes);
    if (!chunk) {
        arena->failed = true;
        return NULL;
    }
    chunk->used_bytes += size_bytes;
    return (uint8_t *)chunk->data + chunk->used_bytes - size_bytes;
}

void kafka_arena_free(struct kafka_arena *arena) {
    for (struct kafka_chunk *next; arena->chunks; arena->chunks = next) {
        next = arena->chunks->next;
        free(arena->chunks);
    }
    arena->size_bytes = 0;
}

/* ---- Messages. The depth of the recursion is that of messages.def. */

static size_t size_in_struct(const struct kafka_field *f) {
    _Static_assert(sizeof(struct slice) == sizeof(struct kafka_array), "both have two words");
    return f->kind == KAFKA_INTEGER ? sizeof(int64_t) : sizeof(struct slice);
}

static bool is_in(const struct kafka_field *f, int version) {
    return f->first_version <= version && version <= f->last_version;
}

// NOLINTNEXTLINE(misc-no-recursion)
static bool decode_field(const struct kafka_field *f, int version, struct cursor *in,
                         struct kafka_arena *arena, void *field) {
    const uint8_t *bytes = cursor_bytes(in, f->width);
    if (!bytes) return false;
    int64_t number = kafka_get(bytes, f->width);
    if (f->kind == KAFKA_INTEGER) {
        *(int64_t *)field = number;
        return true;
    }
    /* Kafka itself takes a null array for an empty one in some places, and clients rely on it. */
    if (number < 0) return number == -1 && (f->may_be_null || f->kind == KAFKA_ARRAY);
    size_t n = (size_t)number;
    if (n > in->size_bytes - in->offset) return false; /* every item has at least one byte */
    if (f->kind == KAFKA_SLICE) {
        *(struct slice *)field = (struct slice){cursor_bytes(in, n), n};
        return true;
    }
    uint8_t *items = kafka_allocate(arena, n, f->item->size_bytes);
    *(struct kafka_array *)field = (struct kafka_array){items, items ? n : 0};
    for (size_t i = 0; items && i < n; i++)
        if (!kafka_decode(f->item, version, in, arena, items + i * f->item->size_bytes))
            return false;
    return items != NULL;
}

// NOLINTNEXTLINE(misc-no-recursion)
bool kafka_decode(const struct kafka_type *type, int version, struct cursor *in,
                  struct kafka_arena *arena, void *message) {
    uint8_t *field = message;
    for (const struct kafka_field *f = type->fields; f->kind; field += size_in_struct(f++))
        if (is_in(f, version) && !decode_field(f, version, in, arena, field)) return false;
    return true;
}

static void put_number(const struct kafka_field *f, int64_t number, struct buffer *out) {
    uint8_t *at = buffer_extend(out, f->width);
    if (at) kafka_put(at, f->width, number);
}

// NOLINTNEXTLINE(misc-no-recursion)
static void encode_field(const struct kafka_field *f, int version, const void *field,
                         struct buffer *out, struct kafka_gaps *gaps) {
    if (f->kind == KAFKA_INTEGER) {
        put_number(f, *(const int64_t *)field, out);
    } else if (f->kind == KAFKA_SLICE) {
        const struct slice *s = field;
        put_number(f, !s->data && f->may_be_null ? -1 : (int64_t)s->size_bytes, out);
        if (gaps && gaps->n < KAFKA_MAX_GAPS && s->size_bytes >= KAFKA_GAP_BYTES) {
            gaps->items[gaps->n++] = (struct kafka_gap){out->size_bytes, *s};
            gaps->size_bytes += s->size_bytes;
        } else {
            buffer_append(out, s->data, s->size_bytes);
        }
    } else {
        const struct kafka_array *a = field;
        put_number(f, !a->items && f->may_be_null ? -1 : (int64_t)a->n, out);
        for (size_t i = 0; a->items && i < a->n; i++)
            kafka_encode_with_gaps(f->item, version, (uint8_t *)a->items + i * f->item->size_bytes,
                                   out, gaps);
    }
}

// NOLINTNEXTLINE(misc-no-recursion)
void kafka_encode_with_gaps(const struct kafka_type *type, int version, const void *message,
                            struct buffer *out, struct kafka_gaps *gaps) {
    const uint8_t *field = message;
    for (const struct kafka_field *f = type->fields; f->kind; field += size_in_struct(f++))
        if (is_in(f, version)) encode_field(f, version, field, out, gaps);
}

void kafka_encode(const struct kafka_type *type, int version, const void *message,
                  struct buffer *out) {
    kafka_encode_with_gaps(type, version, message, out, NULL);
}
