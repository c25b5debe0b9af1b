/* given.h: the settings of a topic as its administrator gave them, from LEVEL_EPOCHS on. Partition
 * 0 has their list. Except for GIVEN_LARGE, kafka/settings.h has their meaning.
 *
 * An item is the number of a setting (1), the size of its text (1), and that text in printable
 * ASCII. The numbers ascend. The list of a LOG record has only the changed settings, and the size
 * 255 removes one. So concurrent changes of different settings do not undo each other. */
#ifndef RECORD_GIVEN_H
#define RECORD_GIVEN_H

#include "base/bytes.h"
#include "replog/limits.h"

enum {
    GIVEN_NUMBERS = 64,
    GIVEN_TEXT_BYTES = 79,
    GIVEN_MAX_BYTES = GIVEN_NUMBERS * (2 + GIVEN_TEXT_BYTES)
};

struct given {
    struct slice texts[GIVEN_NUMBERS]; /* null: not given */
};
/* Applies a list to *given, which then points into the list. Returns false if it is malformed. */
bool given_decode(struct slice list, struct given *given);
static inline bool given_is_valid(struct slice list) {
    return given_decode(list, &(struct given){0});
}
/* Returns the list, in `out`. It removes each setting without a text whose bit is in `removed`. */
struct slice given_encode(const struct given *given, uint64_t removed,
                          uint8_t out[GIVEN_MAX_BYTES]);

/* Returns a stored list, which has no removals. Its blob is NULL if it is empty. */
static inline struct slice given_list(const struct blob *stored) {
    return stored ? (struct slice){stored->data, stored->size_bytes} : (struct slice){0};
}
/* Replaces *stored by a list with these valid changes. Returns false if out of memory. */
bool given_merge(struct blob **stored, struct slice changes);

/* ---- Large values. A log takes values above REPLOG_MAX_VALUE_BYTES if its own list has
 * GIVEN_LARGE: the max.message.bytes that was set for it, as a decimal text. Version 0.7 stores and
 * copies that item but never writes it, so a limit from that version permits no large value. */

enum { GIVEN_LARGE = GIVEN_NUMBERS - 2 };
/* Kafka's default of max.message.bytes. Only a higher one asks for large values. */
enum { LARGE_ABOVE_BYTES = REPLOG_MAX_VALUE_BYTES + 12 };

/* The end of the error for a caller without the header replog-large. */
#define LARGE_REFUSAL                                                                              \
    "has a value above 1 MiB: call replog_client_take_large in C, or send the header replog-large"

struct large_text {
    char text[24];
};
/* Sets GIVEN_LARGE for a max.message.bytes, or clears it. *given then points into *room. */
void large_put(struct given *given, uint64_t message_bytes, struct large_text *room);
/* Returns a list with only that change, in `out`. */
struct slice large_change(uint64_t message_bytes, uint8_t out[GIVEN_MAX_BYTES]);
/* Returns the largest value of a log with this list. */
uint32_t large_limit_bytes(struct slice list);

#endif
