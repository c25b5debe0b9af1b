/* text.h: the strings of Kafka's protocol are UTF-8. A client may send other bytes, but some
 * clients fail when they receive them. */
#ifndef KAFKA_TEXT_H
#define KAFKA_TEXT_H

#include "kafka/codec.h"

/* Returns a copy with U+FFFD for each byte that is not UTF-8. The copy ends before a character that
 * would exceed limit_bytes. Returns null for null, or if the arena has failed. */
struct slice kafka_text_copy(struct kafka_arena *arena, struct slice text, size_t limit_bytes);
/* Returns the beginning of a text, with at most limit_bytes, and without a part of a character. */
struct slice kafka_text_cut(struct slice text, size_t limit_bytes);
/* Returns the length as Kafka counts it, in units of UTF-16. */
size_t kafka_text_length(struct slice text);

#endif
