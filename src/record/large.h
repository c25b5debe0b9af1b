/* large.h: the limit of the values in a named log.
 *
 * A log takes values above REPLOG_MAX_VALUE_BYTES if its given list (given.h) has GIVEN_LARGE: the
 * max.message.bytes that was set for it, as a decimal text. Version 0.7 stores and copies that item
 * but never writes it, so a limit from that version permits no large value. */
#ifndef RECORD_LARGE_H
#define RECORD_LARGE_H

#include "record/given.h"
#include "replog/limits.h"

enum { GIVEN_LARGE = GIVEN_NUMBERS - 2 };
/* Kafka's default of max.message.bytes. Only a higher one asks for large values. */
enum { LARGE_ABOVE_BYTES = REPLOG_MAX_VALUE_BYTES + 12 };

/* The end of the error for a caller without the header replog-large. */
#define LARGE_REFUSAL                                                                              \
    "has a value above 1 MiB: use a client of version 0.8, in C with replog_client_take_large"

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
