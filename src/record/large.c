#include "record/large.h"

#include <inttypes.h>
#include <stdio.h>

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
