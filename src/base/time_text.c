#include "base/time_text.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "base/error.h"
#include "base/number.h"

/* The functions that return a string return the cause of a failure, or NULL. */

enum { MILLION = 1000000, DAY_S = 86400 };
static const char digits[] = "0123456789";

static bool skip(const char **at, char c) {
    if (**at != c) return false;
    ++*at;
    return true;
}

/* Reads 1 to `most` digits. Returns -1 if there are none. */
static int take_digits(const char **at, int most) {
    int value = 0, n = 0;
    for (; n < most && **at >= '0' && **at <= '9'; n++) value = 10 * value + *(*at)++ - '0';
    return n ? value : -1;
}

/* Reads the fraction of a second, if there is one, and returns its microseconds. */
static uint64_t take_fraction(const char **at) {
    uint64_t us = 0;
    if (!skip(at, '.')) return 0;
    for (uint64_t weight = MILLION / 10; **at >= '0' && **at <= '9'; weight /= 10)
        us += weight * (uint64_t)(*(*at)++ - '0');
    return us;
}

static const char *parse_number(const char *at, uint64_t *time_us, enum time_doubt *doubt) {
    const uint64_t max_s = UINT64_C(100000000000); /* the year 5138 */
    uint64_t v = 0;
    if (*at != '.' && !number_parse(at, &v, &at)) return "the number is too large";
    if (v < max_s) {
        *time_us = v * MILLION + take_fraction(&at);
        if (*time_us && v < 1000000000) *doubt = TIME_EARLY;
        return NULL;
    }
    bool is_ms = v >= 10 * max_s && v < 100 * max_s;
    if (*at || (!is_ms && (v < 1000 * max_s || v >= MILLION * max_s)))
        return "since 1970, seconds have 10 digits, milliseconds 13, and microseconds 16";
    *time_us = is_ms ? v * 1000 : v;
    return NULL;
}

static const char *take_date(const char **at, struct tm *t) {
    int year = take_digits(at, 4);
    int month = skip(at, '-') ? take_digits(at, 2) : -1;
    int day = skip(at, '-') ? take_digits(at, 2) : -1;
    if (month < 0 || day < 0 || strspn(*at, digits)) return "write the date as YYYY-MM-DD";
    *t = (struct tm){.tm_year = year - 1900, .tm_mon = month - 1, .tm_mday = day};
    (void)timegm(t); /* moves a day that does not exist into another month */
    return t->tm_mon == month - 1 && t->tm_mday == day ? NULL : "this day does not exist";
}

static const char *take_clock(const char **at, struct tm *t, uint64_t *fraction_us) {
    bool has_t = skip(at, 'T') || skip(at, 't');
    *at += strspn(*at, " ");
    if (!has_t && !strspn(*at, digits)) return NULL;
    t->tm_hour = take_digits(at, 2);
    t->tm_min = skip(at, ':') ? take_digits(at, 2) : -1;
    if (skip(at, ':')) {
        t->tm_sec = take_digits(at, 2);
        *fraction_us = take_fraction(at);
    }
    if (t->tm_hour < 0 || t->tm_min < 0 || t->tm_sec < 0) return "write the time as HH:MM[:SS]";
    if (t->tm_hour > 23 || t->tm_min > 59 || t->tm_sec > 60) /* 60: a leap second */
        return "hours go up to 23, minutes and seconds up to 59";
    return NULL;
}

static const char *parse_zone(const char *at, int64_t *offset_s) {
    *offset_s = 0;
    if (!strcasecmp(at, "Z") || !strcasecmp(at, "UTC") || !strcasecmp(at, "GMT")) return NULL;
    int64_t sign = skip(&at, '-') ? -1 : skip(&at, '+');
    size_t n = strspn(at, digits);
    int hours = take_digits(&at, 2), minutes = 0;
    if (n == 4 || (strspn(at + (*at == ':'), digits) == 2 && skip(&at, ':')))
        minutes = take_digits(&at, 2);
    if (!sign || (n != 2 && n != 4) || *at)
        return "only a zone may follow: Z, UTC, or an offset such as +0100";
    if (hours > 23 || minutes > 59) return "an offset goes up to 23:59";
    *offset_s = sign * (hours * 3600 + minutes * 60);
    return NULL;
}

static int64_t local_offset_at(int64_t time_s) {
    struct tm t;
    return localtime_r(&(time_t){time_s}, &t) ? t.tm_gmtoff : 0;
}

/* Finds the offset at which local clocks show `shown_s`. Tries those of the adjacent days. */
static const char *find_local_offset(int64_t shown_s, int64_t *offset_s) {
    tzset();
    int64_t before = local_offset_at(shown_s - DAY_S), after = local_offset_at(shown_s + DAY_S);
    bool fits_before = local_offset_at(shown_s - before) == before;
    bool fits_after = local_offset_at(shown_s - after) == after;
    if (!fits_before && !fits_after) return "local clocks skip it; add a zone, such as Z or +0100";
    if (fits_before && fits_after && before != after)
        return "local clocks show it twice; add a zone, such as Z or +0100";
    *offset_s = fits_before ? before : after;
    return NULL;
}

static const char *parse_date(const char *at, uint64_t *time_us, enum time_doubt *doubt) {
    struct tm t;
    uint64_t fraction_us = 0;
    int64_t offset_s = 0;
    const char *cause = take_date(&at, &t);
    if (!cause && *at == '-') cause = "put a space before the time, or before the offset";
    if (!cause) cause = take_clock(&at, &t, &fraction_us);
    if (cause) return cause;
    at += strspn(at, " ");
    int64_t shown_s = timegm(&t);
    cause = *at ? parse_zone(at, &offset_s) : find_local_offset(shown_s, &offset_s);
    if (!*at && offset_s) *doubt = TIME_LOCAL;
    *time_us = shown_s < offset_s ? 0 : (uint64_t)(shown_s - offset_s) * MILLION + fraction_us;
    return cause;
}

/* Parses a duration before now. Changes the text. The cause is in *why. */
static const char *parse_age(char *text, uint64_t now_us, uint64_t *time_us, replog_error *why) {
    size_t n = strlen(text);
    uint64_t ms = 0, now_ms = now_us / 1000;
    if (n > 4 && strcasecmp(text + n - 4, " ago") == 0) text[n - 4] = '\0';
    if (!text[strspn(text, "0123456789 ")]) return "a unit is missing, as in 90m";
    if (strcasecmp(text, "now") != 0 &&
        quantity_parse(text, UNIT_MS, 0, now_ms - now_ms % (UINT64_C(1000) * DAY_S), &ms, why))
        return why->text;
    *time_us = now_us - ms * 1000;
    return NULL;
}

replog_status time_parse(const char *text, uint64_t now_us, uint64_t *time_us,
                         enum time_doubt *doubt, replog_error *err) {
    char copy[128];
    replog_error why;
    const char *cause = "write it as 2026-12-26, \"2026-12-26 10:00:00\", 2026-12-26T10:00:00Z, 1h "
                        "for an hour ago, or in seconds since 1970";
    size_t length = (size_t)snprintf(copy, sizeof copy, "%s", text + strspn(text, " "));
    while (length > 0 && length < sizeof copy && copy[length - 1] == ' ') copy[--length] = '\0';
    size_t n = strspn(copy, digits);
    size_t n_number = n + (copy[n] == '.' ? 1 + strspn(copy + n + 1, digits) : 0);
    bool has_digits = n > 0 || n_number > 1;
    *doubt = TIME_CERTAIN;
    if (length >= sizeof copy)
        cause = "it has more than 127 characters";
    else if (has_digits && !copy[n_number])
        cause = parse_number(copy, time_us, doubt);
    else if (n == 4 && copy[n] == '-')
        cause = parse_date(copy, time_us, doubt);
    else if (has_digits && strchr("-/.", copy[n_number]))
        cause = "such a date is ambiguous; write it as YYYY-MM-DD";
    else if (has_digits && copy[n_number] == ':')
        cause = "the date is missing; begin with YYYY-MM-DD";
    else if (copy[0] == '-' || copy[0] == '+')
        cause = "it has a sign; 1h means an hour ago";
    else if (has_digits || strcasecmp(copy, "now") == 0)
        cause = parse_age(copy, now_us, time_us, &why);
    if (!cause) return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT, "\"%.60s\" is not a time: %s", text, cause);
}

struct time_text time_format(uint64_t time_us) {
    struct time_text t;
    time_t seconds = (time_t)(time_us / 1000000);
    struct tm utc;
    gmtime_r(&seconds, &utc);
    size_t n = strftime(t.text, sizeof t.text, "%Y-%m-%dT%H:%M:%S", &utc);
    (void)snprintf(t.text + n, sizeof t.text - n, ".%06uZ", (unsigned)(time_us % 1000000));
    return t;
}
