/* bytes.h: little-endian integers, shared byte strings (blobs), and a growing buffer. */
#ifndef BASE_BYTES_H
#define BASE_BYTES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

static inline void put_u16(uint8_t *p, uint16_t v) {
    p[0] = (uint8_t)v;
    p[1] = (uint8_t)(v >> 8);
}
static inline void put_u32(uint8_t *p, uint32_t v) {
    for (int i = 0; i < 4; i++) p[i] = (uint8_t)(v >> (8 * i));
}
static inline void put_u64(uint8_t *p, uint64_t v) {
    for (int i = 0; i < 8; i++) p[i] = (uint8_t)(v >> (8 * i));
}
static inline uint16_t get_u16(const uint8_t *p) {
    return (uint16_t)(p[0] | p[1] << 8);
}
static inline uint32_t get_u32(const uint8_t *p) {
    return (uint32_t)p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16 | (uint32_t)p[3] << 24;
}
static inline uint64_t get_u64(const uint8_t *p) {
    return (uint64_t)get_u32(p) | (uint64_t)get_u32(p + 4) << 32;
}

static inline uint64_t min_u64(uint64_t a, uint64_t b) {
    return a < b ? a : b;
}
static inline uint64_t max_u64(uint64_t a, uint64_t b) {
    return a > b ? a : b;
}

/* A reference to bytes that belong to another object. */
struct slice {
    const uint8_t *data;
    size_t size_bytes;
};

/* Returns the bytes of a string, without its NUL. */
static inline struct slice slice_of_text(const char *text) {
    return (struct slice){(const uint8_t *)text, strlen(text)};
}
/* Compares byte by byte, like memcmp. If one is the beginning of the other, it comes first. */
static inline int slice_compare(struct slice a, struct slice b) {
    size_t common = a.size_bytes < b.size_bytes ? a.size_bytes : b.size_bytes;
    // NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): a slice without data has size 0
    int order = common ? memcmp(a.data, b.data, common) : 0;
    return order ? order : (a.size_bytes > b.size_bytes) - (a.size_bytes < b.size_bytes);
}
/* Returns true if the bytes are those of a string. */
static inline bool slice_is(struct slice s, const char *text) {
    return slice_compare(s, slice_of_text(text)) == 0;
}

/* Immutable bytes with several owners. The creator writes them before it shares the blob. blob_ref
 * and blob_unref are thread-safe; the blob is freed with its last reference. */
struct blob {
    _Atomic uint32_t refs;
    uint32_t reserved;
    size_t size_bytes; /* bytes in use, at most `capacity`; set by the creator */
    size_t capacity;
    uint8_t data[];
};

/* Returns a blob with one reference and undefined content, size_bytes = capacity; NULL if out of
 * memory. */
struct blob *blob_new(size_t capacity);
struct blob *blob_copy(const void *data, size_t size_bytes);
/* Adds a reference and returns the blob. Accepts NULL, as blob_unref does. */
struct blob *blob_ref(struct blob *blob);
void blob_unref(struct blob *blob);
/* Returns true if the caller has the only reference, and may therefore write to the blob again. */
bool blob_is_ours(const struct blob *blob);

/* A part of a blob. Holds one reference to the blob. */
struct blob_slice {
    struct blob *blob;
    size_t offset, size_bytes;
};

/* A growing buffer. A zero-initialised one is empty. If memory runs out, `failed` is set and later
 * appends are ignored, so it is enough to check `failed` at the end. Not thread-safe. */
struct buffer {
    uint8_t *data;
    size_t size_bytes, capacity;
    bool failed;
};
void buffer_free(struct buffer *b);
/* Appends n uninitialised bytes and returns their address, or NULL if out of memory. */
uint8_t *buffer_extend(struct buffer *b, size_t n);
void buffer_append(struct buffer *b, const void *data, size_t n);
void buffer_u8(struct buffer *b, uint8_t v);
void buffer_u32(struct buffer *b, uint32_t v);
void buffer_u64(struct buffer *b, uint64_t v);
void buffer_printf(struct buffer *b, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Empties the buffer and keeps its memory. */
static inline void buffer_clear(struct buffer *b) {
    b->size_bytes = 0;
}

/* Reads a byte string from front to back. Reading beyond its end returns 0 and sets `failed`. */
struct cursor {
    const uint8_t *data;
    size_t size_bytes, offset;
    bool failed;
};
uint8_t cursor_u8(struct cursor *c);
uint32_t cursor_u32(struct cursor *c);
uint64_t cursor_u64(struct cursor *c);
/* Returns the next n bytes, or NULL and sets `failed`. */
static inline const uint8_t *cursor_bytes(struct cursor *c, size_t n) {
    static const uint8_t nothing[1];
    if (c->failed || n > c->size_bytes - c->offset) {
        c->failed = true;
        return NULL;
    }
    const uint8_t *at = c->data ? c->data + c->offset : nothing;
    c->offset += n;
    return at;
}

#endif
