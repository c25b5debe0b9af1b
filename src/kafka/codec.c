#include "kafka/codec.h"

#include <stdlib.h>

#include "base/check.h"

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
    /* A large chunk is full at once, so the first chunk of the list stays in use. */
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

/* ---- Fields. The depth of each recursion below is that of messages.def. */

static size_t size_in_struct(const struct kafka_field *f) {
    _Static_assert(sizeof(struct slice) == sizeof(struct kafka_array), "both have two words");
    return f->kind == KAFKA_INTEGER || f->kind == KAFKA_UUID ? max_u64(f->width, sizeof(int64_t))
                                                             : sizeof(struct slice);
}

static bool is_in(const struct kafka_field *f, int version) {
    return f->first_version <= version && version <= f->last_version;
}

// NOLINTNEXTLINE(misc-no-recursion)
void kafka_each_error(const struct kafka_type *type, int version, const void *message,
                      void (*fn)(void *user, int64_t code), void *user) {
    const uint8_t *field = message;
    for (const struct kafka_field *f = type->fields; f->kind; field += size_in_struct(f++)) {
        if (f->kind == KAFKA_INTEGER && f->width == 2) {
            int64_t code = *(const int64_t *)(const void *)field;
            if (code && is_in(f, version) && strcmp(f->name, "error_code") == 0) fn(user, code);
        } else if (f->item && !f->item->is_item && is_in(f, version)) {
            const struct kafka_array *a = (const void *)field;
            const uint8_t *items = a->items;
            for (size_t i = 0; items && i < a->n; i++)
                kafka_each_error(f->item, version, items + i * f->item->size_bytes, fn, user);
        }
    }
}

/* ---- Decoding */
// NOLINTBEGIN(misc-no-recursion)

struct decoder {
    int version;
    bool is_flexible;
    struct kafka_arena *arena;
};
static bool decode_fields(const struct decoder *d, const struct kafka_type *type, struct cursor *in,
                          uint8_t *message);

static bool take_number(struct cursor *in, unsigned width, int64_t *number) {
    const uint8_t *bytes = cursor_bytes(in, width);
    if (bytes) *number = kafka_get(bytes, width);
    return bytes != NULL;
}

static bool take_varint(struct cursor *in, int64_t *number) {
    const uint8_t *byte;
    *number = 0;
    for (unsigned shift = 0; shift < 32 && (byte = cursor_bytes(in, 1)); shift += 7) {
        *number |= (int64_t)(*byte & 0x7f) << shift;
        if (*byte < 0x80) return *number <= INT32_MAX;
    }
    return false;
}

/* Takes the length of a slice, or the number of items; -1: null. */
static bool take_count(const struct decoder *d, const struct kafka_field *f, struct cursor *in,
                       int64_t *n) {
    if (f->kind == KAFKA_STRUCT) {
        *n = 1;
        return !f->may_be_null || (take_number(in, 1, n) && (*n == 1 || *n == -1));
    }
    if (!d->is_flexible) return take_number(in, f->width, n);
    return take_varint(in, n) && --*n <= (f->width == 2 ? INT16_MAX : INT32_MAX);
}

static bool decode_field(const struct decoder *d, const struct kafka_field *f, struct cursor *in,
                         void *field) {
    struct kafka_uuid *uuid = field;
    int64_t count;
    if (f->kind == KAFKA_INTEGER) return take_number(in, f->width, field);
    if (f->kind == KAFKA_UUID)
        return take_number(in, 8, &uuid->high) && take_number(in, 8, &uuid->low);
    if (!take_count(d, f, in, &count)) return false;
    /* Kafka itself takes a null array for an empty one in some places, and clients rely on it. */
    bool takes_null = d->version >= f->first_null_version || f->first_null_version == INT8_MAX;
    if (count < 0) return count == -1 && ((f->may_be_null && takes_null) || f->kind == KAFKA_ARRAY);
    size_t n = (size_t)count;
    if (n > in->size_bytes - in->offset) return false; /* every item has at least one byte */
    if (f->kind == KAFKA_SLICE) {
        *(struct slice *)field = (struct slice){cursor_bytes(in, n), n};
        return true;
    }
    uint8_t *items = kafka_allocate(d->arena, n, f->item->size_bytes);
    *(struct kafka_array *)field = (struct kafka_array){items, items ? n : 0};
    for (size_t i = 0; items && i < n; i++)
        if (!decode_fields(d, f->item, in, items + i * f->item->size_bytes)) return false;
    return items != NULL;
}

/* Decodes the tagged fields that are among `fields`, and skips all others. */
static bool decode_tags(const struct decoder *d, const struct kafka_field *fields,
                        struct cursor *in, uint8_t *message) {
    int64_t n, tag, size_bytes;
    if (!take_varint(in, &n)) return false;
    for (; n > 0; n--) {
        if (!take_varint(in, &tag) || !take_varint(in, &size_bytes)) return false;
        struct cursor value = {.data = cursor_bytes(in, (size_t)size_bytes),
                               .size_bytes = (size_t)size_bytes};
        uint8_t *field = message;
        if (!value.data) return false;
        for (const struct kafka_field *f = fields; f->kind; field += size_in_struct(f++))
            if (f->is_tagged && f->tag == tag && is_in(f, d->version) &&
                !decode_field(d, f, &value, field))
                return false;
    }
    return true;
}

static bool decode_fields(const struct decoder *d, const struct kafka_type *type, struct cursor *in,
                          uint8_t *message) {
    uint8_t *field = message;
    for (const struct kafka_field *f = type->fields; f->kind; field += size_in_struct(f++)) {
        if (f->default_value) *(int64_t *)(void *)field = f->default_value;
        if (is_in(f, d->version) && !f->is_tagged && !decode_field(d, f, in, field)) return false;
    }
    CHECK(field == message + type->size_bytes);
    return !d->is_flexible || type->is_item || decode_tags(d, type->fields, in, message);
}

bool kafka_decode(const struct kafka_type *type, int version, struct cursor *in,
                  struct kafka_arena *arena, void *message) {
    const struct decoder d = {version, kafka_is_flexible(type, version), arena};
    return decode_fields(&d, type, in, message);
}

bool kafka_skip_tags(struct cursor *in) {
    return decode_tags(&(struct decoder){0}, &(struct kafka_field){0}, in, NULL);
}

/* ---- Encoding */

struct encoder {
    int version;
    bool is_flexible;
    struct buffer *out;
    struct kafka_gaps *gaps;
};
static void encode_fields(const struct encoder *e, const struct kafka_type *type,
                          const uint8_t *message);

static void put_number(struct buffer *out, unsigned width, int64_t number) {
    uint8_t *at = buffer_extend(out, width);
    if (at) kafka_put(at, width, number);
}

static void put_varint(struct buffer *out, uint64_t number) {
    for (; number >= 0x80; number >>= 7) buffer_u8(out, (uint8_t)(number | 0x80));
    buffer_u8(out, (uint8_t)number);
}

static void put_count(const struct encoder *e, const struct kafka_field *f, const void *items,
                      size_t n) {
    bool is_null = !items && f->may_be_null && e->version >= f->first_null_version;
    CHECK(f->kind != KAFKA_STRUCT || is_null || n == 1);
    if (f->kind == KAFKA_STRUCT && !f->may_be_null) return;
    if (e->is_flexible && f->kind != KAFKA_STRUCT)
        put_varint(e->out, is_null ? 0 : n + 1);
    else
        put_number(e->out, f->width, is_null ? -1 : (int64_t)n);
}

static void encode_field(const struct encoder *e, const struct kafka_field *f, const void *field) {
    if (f->kind == KAFKA_INTEGER) {
        put_number(e->out, f->width, *(const int64_t *)field);
    } else if (f->kind == KAFKA_UUID) {
        put_number(e->out, 8, ((const struct kafka_uuid *)field)->high);
        put_number(e->out, 8, ((const struct kafka_uuid *)field)->low);
    } else if (f->kind == KAFKA_SLICE) {
        const struct slice *s = field;
        put_count(e, f, s->data, s->size_bytes);
        if (e->gaps && e->gaps->n < KAFKA_MAX_GAPS && s->size_bytes >= KAFKA_GAP_BYTES) {
            e->gaps->items[e->gaps->n++] = (struct kafka_gap){e->out->size_bytes, *s};
            e->gaps->size_bytes += s->size_bytes;
        } else {
            buffer_append(e->out, s->data, s->size_bytes);
        }
    } else {
        const struct kafka_array *a = field;
        put_count(e, f, a->items, a->n);
        for (size_t i = 0; a->items && i < a->n; i++)
            encode_fields(e, f->item, (const uint8_t *)a->items + i * f->item->size_bytes);
    }
}

/* Appends a tagged field, unless it has its default. Returns true if it has appended it. */
static bool encode_tag(const struct encoder *e, const struct kafka_field *f, const void *field) {
    struct buffer value = {0};
    CHECK(e->is_flexible && (f->kind == KAFKA_INTEGER || f->item));
    if (f->item ? ((const struct kafka_array *)field)->n == 0
                : *(const int64_t *)field == f->default_value)
        return false;
    encode_field(&(struct encoder){e->version, true, &value, NULL}, f, field);
    put_varint(e->out, f->tag);
    put_varint(e->out, value.size_bytes);
    buffer_append(e->out, value.data, value.size_bytes);
    e->out->failed |= value.failed;
    buffer_free(&value);
    return true;
}

static void encode_fields(const struct encoder *e, const struct kafka_type *type,
                          const uint8_t *message) {
    const struct kafka_field *f = type->fields;
    for (; f->kind && !f->is_tagged; message += size_in_struct(f++))
        if (is_in(f, e->version)) encode_field(e, f, message);
    if (!e->is_flexible || type->is_item) return;
    size_t count_at = e->out->size_bytes;
    buffer_u8(e->out, 0);
    for (; f->kind; message += size_in_struct(f++))
        if (is_in(f, e->version) && encode_tag(e, f, message) && !e->out->failed)
            e->out->data[count_at]++;
}
// NOLINTEND(misc-no-recursion)

void kafka_encode_with_gaps(const struct kafka_type *type, int version, const void *message,
                            struct buffer *out, struct kafka_gaps *gaps) {
    encode_fields(&(struct encoder){version, kafka_is_flexible(type, version), out, gaps}, type,
                  message);
}

void kafka_encode(const struct kafka_type *type, int version, const void *message,
                  struct buffer *out) {
    kafka_encode_with_gaps(type, version, message, out, NULL);
}
