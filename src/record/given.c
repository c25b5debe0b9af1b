#include "record/given.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"

enum { REMOVAL = 255 };

bool given_decode(struct slice list, struct given *given) {
    struct cursor c = {.data = list.data, .size_bytes = list.size_bytes};
    for (unsigned lowest = 0; c.offset < c.size_bytes;) {
        unsigned number = cursor_u8(&c), size_bytes = cursor_u8(&c);
        struct slice text = {0};
        if (size_bytes != REMOVAL) text = (struct slice){cursor_bytes(&c, size_bytes), size_bytes};
        if (c.failed || number < lowest || number >= GIVEN_NUMBERS ||
            text.size_bytes > GIVEN_TEXT_BYTES)
            return false;
        for (size_t i = 0; i < text.size_bytes; i++)
            if (text.data[i] < ' ' || text.data[i] > '~') return false;
        given->texts[number] = text;
        lowest = number + 1;
    }
    return true;
}

struct slice given_encode(const struct given *given, uint64_t removed,
                          uint8_t out[GIVEN_MAX_BYTES]) {
    size_t at = 0;
    for (unsigned number = 0; number < GIVEN_NUMBERS; number++) {
        const struct slice text = given->texts[number];
        CHECK(text.size_bytes <= GIVEN_TEXT_BYTES);
        if (!text.data && !(removed >> number & 1)) continue;
        out[at++] = (uint8_t)number;
        out[at++] = text.data ? (uint8_t)text.size_bytes : REMOVAL;
        if (text.data) memcpy(out + at, text.data, text.size_bytes);
        at += text.size_bytes;
    }
    return (struct slice){out, at};
}

bool given_merge(struct blob **stored, struct slice changes) {
    if (changes.size_bytes == 0) return true;
    struct given given = {0};
    uint8_t bytes[GIVEN_MAX_BYTES];
    CHECK(given_decode(given_list(*stored), &given));
    CHECK(given_decode(changes, &given));
    const struct slice list = given_encode(&given, 0, bytes);
    struct blob *merged = list.size_bytes ? blob_copy(list.data, list.size_bytes) : NULL;
    if (list.size_bytes && !merged) return false;
    blob_unref(*stored);
    *stored = merged;
    return true;
}

/* ---- Large values */

void large_put(struct given *given, uint64_t message_bytes, struct large_text *room) {
    (void)snprintf(room->text, sizeof room->text, "%" PRIu64, message_bytes);
    given->texts[GIVEN_LARGE] =
        message_bytes > LARGE_ABOVE_BYTES ? slice_of_text(room->text) : (struct slice){0};
}

struct slice large_change(uint64_t message_bytes, uint8_t out[GIVEN_MAX_BYTES]) {
    struct given given = {0};
    struct large_text room;
    large_put(&given, message_bytes, &room);
    return given_encode(&given, UINT64_C(1) << GIVEN_LARGE, out);
}

uint32_t large_limit_bytes(struct slice list) {
    struct given given = {0};
    uint64_t bytes = 0;
    (void)given_decode(list, &given);
    const struct slice text = given.texts[GIVEN_LARGE];
    for (size_t i = 0; i < text.size_bytes && text.data[i] >= '0' && text.data[i] <= '9'; i++)
        bytes = min_u64(10 * bytes + text.data[i] - '0', REPLOG_MAX_LARGE_VALUE_BYTES);
    return (uint32_t)max_u64(bytes, REPLOG_MAX_VALUE_BYTES);
}
