/* number.h: numbers, sizes and durations in texts of users. Thread-safe. */
#ifndef BASE_PARSERS_NUMBER_H
#define BASE_PARSERS_NUMBER_H

#include <stdbool.h>
#include <stdint.h>

#include "replog/status.h"

/* Parses the digits at the beginning of a text, and sets *rest to the character after them. Returns
 * false if there are none, or if the number is too large. */
bool number_parse(const char *text, uint64_t *value, const char **rest);

/* The unit of a value, which is also that of a number without one. */
enum quantity_unit { UNIT_NONE, UNIT_BYTES, UNIT_MS, UNIT_SECONDS, UNIT_DAYS };

/* Parses a value from `low` to `high` in `unit`:
 *
 *   UNIT_NONE   digits
 *   UNIT_BYTES  "4096", "64M", "1.5 GiB", "1gb". K, M, G, T and P are powers of 1024 in each
 *               spelling. A fraction of a byte is dropped.
 *   others      "500", "5s", "1.5h", "1h30m", "7 days", "PT1H30M", "1 day, 2:30:00". More than
 *               1 ms is rounded up to milliseconds. The result must be a whole number.
 *
 * Returns INVALID_ARGUMENT with the text, the cause and the range, and then leaves *value alone. */
replog_status quantity_parse(const char *text, enum quantity_unit unit, uint64_t low, uint64_t high,
                             uint64_t *value, replog_error *err);

enum { QUANTITY_BYTES = 32 };
/* Writes a value in the largest unit that divides it, as in "64M" or "90m". Returns `text`. */
const char *quantity_format(uint64_t value, enum quantity_unit unit, char text[QUANTITY_BYTES]);

/* Returns true if the text of a size or duration has no unit, and its value is between 0 and
 * `plausible`, both excluded. The user has then probably meant another unit. Writes a hint. */
bool quantity_is_doubtful(const char *text, enum quantity_unit unit, uint64_t plausible,
                          replog_error *hint);
enum { PLAUSIBLE_RETAIN_MS = 3600000, PLAUSIBLE_RETAIN_BYTES = 64 << 10 }; /* of any log */

#endif
