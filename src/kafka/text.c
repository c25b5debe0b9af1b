#include "kafka/text.h"

#include "base/json.h"

/* Returns the character at *at, or U+FFFD for an invalid byte. Moves *at past it. */
static struct slice next(struct slice text, size_t *at) {
    const struct slice c = {text.data + *at,
                            json_char_bytes(text.data + *at, text.size_bytes - *at)};
    *at += max_u64(c.size_bytes, 1);
    return c.size_bytes ? c : slice_of_text("\xef\xbf\xbd");
}

/* Returns the size of the copy, and writes it unless `out` is NULL. */
static size_t convert(struct slice text, size_t limit_bytes, uint8_t *out) {
    size_t n = 0;
    for (size_t at = 0; at < text.size_bytes;) {
        const struct slice c = next(text, &at);
        if (n + c.size_bytes > limit_bytes) break;
        if (out) memcpy(out + n, c.data, c.size_bytes);
        n += c.size_bytes;
    }
    return n;
}

struct slice kafka_text_copy(struct kafka_arena *arena, struct slice text, size_t limit_bytes) {
    uint8_t *copy = text.data ? kafka_allocate(arena, convert(text, limit_bytes, NULL), 1) : NULL;
    return (struct slice){copy, copy ? convert(text, limit_bytes, copy) : 0};
}

struct slice kafka_text_cut(struct slice text, size_t limit_bytes) {
    size_t n = 0;
    if (text.size_bytes <= limit_bytes) return text;
    for (size_t at = 0; at <= limit_bytes; (void)next(text, &at)) n = at;
    return (struct slice){text.data, n};
}

size_t kafka_text_length(struct slice text) {
    size_t n = 0;
    for (size_t at = 0; at < text.size_bytes;) n += next(text, &at).size_bytes == 4 ? 2 : 1;
    return n;
}
