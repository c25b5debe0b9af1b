/* date_text.h: dates of the calendar in texts of users, for time_text.h. Thread-safe. */
#ifndef BASE_PARSERS_DATE_TEXT_H
#define BASE_PARSERS_DATE_TEXT_H

#include <stdbool.h>
#include <stdint.h>

/* Returns true if the text begins like a date. */
bool date_begins(const char *text);

/* Parses a date into microseconds since 1970. Earlier times become 0. The forms are:
 *
 *   2026-12-26[ CLOCK][ ZONE]             also with T, with slashes, or as 20261226T100000Z
 *   [Sat,] 26 Dec 2026[ CLOCK][ ZONE]     in English; also Dec 26, and with the year after CLOCK
 *   tomorrow CLOCK                        also today and yesterday, according to now_us
 *
 *   CLOCK  10:00[:00[.5]][ PM]
 *   ZONE   Z, UTC, +01, +0100, +01:00, GMT+0100, or the abbreviation of the local zone
 *
 * Sets *is_local if the text has no zone, and the local one differs from UTC. Returns NULL, or the
 * cause of the failure in static storage. */
const char *date_parse(const char *text, uint64_t now_us, uint64_t *time_us, bool *is_local);

/* Reads a point or comma with digits, if there is one. Returns that fraction in millionths. */
uint64_t date_take_fraction(const char **at);

#endif
