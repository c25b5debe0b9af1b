/* given.h: the settings of a topic as its administrator gave them, from LEVEL_EPOCHS on. Partition
 * 0 has their list. They only serve for descriptions: kafka/settings.h has their meaning.
 *
 * An item is the number of a setting (1), the size of its text (1), and that text in printable
 * ASCII. The numbers ascend. The list of a LOG record has only the changed settings, and the size
 * 255 removes one. So concurrent changes of different settings do not undo each other. */
#ifndef RECORD_GIVEN_H
#define RECORD_GIVEN_H

#include "base/bytes.h"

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

#endif
