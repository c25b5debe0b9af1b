/* char_set.h: reads the parts of a pattern of RE2J that match one character. A set has only the
 * characters of ASCII, because topics have no others. */
#ifndef SERVER_KAFKA_PATTERNS_CHAR_SET_H
#define SERVER_KAFKA_PATTERNS_CHAR_SET_H

#include "base/bytes.h"

struct char_set {
    uint64_t bits[2];
};
static inline bool char_set_has(const struct char_set *set, uint8_t c) {
    return c < 128 && (set->bits[c / 64] >> c % 64 & 1);
}

/* Removes `prefix` from the text, if the text begins with it. */
bool char_set_skip(struct cursor *text, const char *prefix);
/* Both set `failed` of the text if it is malformed or at its end. With `folds`, the set has both
 * cases of its letters. The first one takes a character, an escape, a dot or a class. The second
 * one takes a character without any special meaning. */
struct char_set char_set_take(struct cursor *text, bool folds);
struct char_set char_set_take_literal(struct cursor *text, bool folds);

#endif
