/* time_text.h: points in time in texts of users. Thread-safe. */
#ifndef BASE_TIME_TEXT_H
#define BASE_TIME_TEXT_H

#include <stdint.h>

#include "replog/status.h"

/* An assumption of the parser that the user may not expect. */
enum time_doubt {
    TIME_CERTAIN,
    TIME_LOCAL, /* the text has no zone, and the local one differs from UTC */
    TIME_EARLY  /* a number of seconds that lies before 2001, such as 3600 or 20261226 */
};

/* Parses a time into microseconds since 1970. Earlier times become 0. The forms are:
 *
 *   2026-12-26[ 10:00[:00[.5]]][ ZONE]  also with T. ZONE: Z, UTC, +01, +0100 or +01:00; default:
 *                                       the local one
 *   1h, 90m ago, now                    a duration (number.h) before now_us
 *   1798279200[.5]                      seconds since 1970. With 13 digits, milliseconds; with 15
 *                                       to 17, microseconds
 *
 * Returns INVALID_ARGUMENT with the text and the cause. */
replog_status time_parse(const char *text, uint64_t now_us, uint64_t *time_us,
                         enum time_doubt *doubt, replog_error *err);

struct time_text {
    char text[32];
};
/* Returns a time in microseconds since 1970 as in 2026-12-21T14:05:00.123456Z. */
struct time_text time_format(uint64_t time_us);

#endif
