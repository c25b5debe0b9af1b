#include "base/parsers/date_text.h"

#include <string.h>
#include <strings.h>
#include <time.h>

/* The functions that return a string return the cause of a failure, or NULL. */

enum { MILLION = 1000000, DAY_S = 86400 };
static const char digits[] = "0123456789";
static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
static const char only_a_zone[] = "only a zone may follow: Z, UTC, or an offset such as +0100";
static const char *const months[] = {"january",  "february", "march",  "april",     "may",
                                     "june",     "july",     "august", "september", "october",
                                     "november", "december", NULL};
static const char *const weekdays[] = {"sunday",   "monday", "tuesday",  "wednesday",
                                       "thursday", "friday", "saturday", NULL};
static const char *const near_days[] = {"yesterday", "today", "tomorrow", NULL};
static const char *const halves[] = {"am", "pm", NULL};
static const char *const utc_names[] = {"z", "ut", "utc", "gmt", NULL};

struct date {
    int year, month, day, weekday; /* -1: missing. January is 1, Sunday is 0 */
    int clock_s;                   /* since midnight */
    uint64_t fraction_us;
    bool has_clock, has_offset;
    int64_t offset_s;
    char zone[8]; /* an abbreviation such as CET, or empty */
};

/* ---- Words and numbers */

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

static void skip_gap(const char **at) {
    if (strncmp(*at, ", ", 2) == 0) ++*at;
    *at += strspn(*at, " ");
}

/* Reads one of the words, or at least three of its letters. Returns its index, or -1. */
static int take_word(const char **at, const char *const *words) {
    size_t n = strspn(*at, letters);
    for (int i = 0; words[i]; i++) {
        if (strncasecmp(*at, words[i], n) != 0 || (n < 3 && words[i][n])) continue;
        *at += n;
        skip_gap(at);
        return i;
    }
    return -1;
}

uint64_t date_take_fraction(const char **at) {
    uint64_t millionths = 0;
    if (!skip(at, '.') && !skip(at, ',')) return 0;
    for (uint64_t weight = MILLION / 10; **at >= '0' && **at <= '9'; weight /= 10)
        millionths += weight * (uint64_t)(*(*at)++ - '0');
    return millionths;
}

/* ---- The parts of a date */

/* Reads the time of day, if there is one. `is_iso`: it follows a T, and needs no colons. */
static const char *take_clock(const char **at, bool is_iso, struct date *d) {
    skip_gap(at);
    if (strncasecmp(*at, "at ", 3) == 0 && strspn(*at + 3, digits)) *at += 3;
    size_t n = strspn(*at, digits);
    if (!is_iso && !n) return NULL;
    bool is_compact = is_iso && (n == 4 || n == 6);
    int hour = take_digits(at, 2), second = 0;
    bool has_minute = is_compact || skip(at, ':');
    int minute = has_minute ? take_digits(at, 2) : 0;
    if (is_compact ? n == 6 : skip(at, ':')) {
        second = take_digits(at, 2);
        d->fraction_us = date_take_fraction(at);
    }
    bool has_more_digits = strspn(*at, digits) > 0;
    skip_gap(at);
    int half = take_word(at, halves);
    if (hour < 0 || minute < 0 || second < 0 || has_more_digits ||
        !(has_minute || half >= 0 || (is_iso && n == 2)))
        return "write the time as HH:MM[:SS]";
    if (hour > 23 || minute > 59 || second > 60) /* 60: a leap second */
        return "hours go up to 23, minutes and seconds up to 59";
    if (half >= 0 && (hour < 1 || hour > 12)) return "with AM or PM, hours go from 1 to 12";
    if (half >= 0) hour = hour % 12 + 12 * half;
    d->clock_s = hour * 3600 + minute * 60 + second;
    d->has_clock = true;
    return NULL;
}

static const char *take_offset(const char **at, int64_t *offset_s) {
    int64_t sign = skip(at, '-') ? -1 : skip(at, '+');
    size_t n = strspn(*at, digits);
    int hours = take_digits(at, 2), minutes = 0;
    if (n == 4 || (**at == ':' && strspn(*at + 1, digits) == 2 && skip(at, ':')))
        minutes = take_digits(at, 2);
    if (!sign || (n != 2 && n != 4)) return only_a_zone;
    if (hours > 23 || minutes > 59) return "an offset goes up to 23:59";
    *offset_s = sign * (hours * 3600 + minutes * 60);
    skip_gap(at);
    return NULL;
}

/* Reads the zone, if there is one. Go prints its offset, and then its abbreviation, which may be
 * the offset again. */
static const char *take_zone(const char **at, struct date *d) {
    d->has_offset = take_word(at, utc_names) >= 0;
    if (**at == '+' || **at == '-') {
        const char *cause = take_offset(at, &d->offset_s), *next = *at;
        int64_t again_s = 0;
        if (cause) return cause;
        if (!take_offset(&next, &again_s) && again_s == d->offset_s) *at = next;
        d->has_offset = true;
    } else if (d->has_offset) {
        return NULL;
    }
    size_t n = strspn(*at, letters);
    if (n < 3 || n >= sizeof d->zone) return NULL;
    memcpy(d->zone, *at, n);
    *at += n;
    skip_gap(at);
    return NULL;
}

/* Returns true for "(name of the zone)" of JavaScript, "[name]" of Java, and "m=+0.1" of Go. */
static bool is_remark(const char *at) {
    if (*at == '(' || *at == '[') return at[strlen(at) - 1] == (*at == '(' ? ')' : ']');
    return strncmp(at, "m=", 2) == 0 && !at[2 + strspn(at + 2, "+-.0123456789")];
}

/* ---- Forms */

static const char *take_numeric(const char **at, struct date *d) {
    size_t n = strspn(*at, digits);
    bool is_compact = n == 8 || n == 14;
    d->year = take_digits(at, 4);
    char separator = **at == '/' ? '/' : '-';
    d->month = is_compact || skip(at, separator) ? take_digits(at, 2) : -1;
    d->day = is_compact || skip(at, separator) ? take_digits(at, 2) : -1;
    if (d->month < 0 || d->day < 0 || (!is_compact && strspn(*at, digits)))
        return "write the date as YYYY-MM-DD";
    if (**at == '-') return "put a space before the time, or before the offset";
    const char *cause = take_clock(at, n == 14 || skip(at, 'T') || skip(at, 't'), d);
    return cause ? cause : take_zone(at, d);
}

static void take_year(const char **at, struct date *d) {
    if (d->year < 0 && strspn(*at, digits) == 4) d->year = take_digits(at, 4);
    skip_gap(at);
}

static const char *take_worded(const char **at, struct date *d) {
    d->day = take_digits(at, 2);
    skip_gap(at);
    d->month = take_word(at, months) + 1;
    if (d->day < 0 && strspn(*at, digits) <= 2) d->day = take_digits(at, 2);
    if (!d->month || d->day < 0) return "the day or the month is missing; write YYYY-MM-DD";
    skip_gap(at);
    take_year(at, d);
    const char *cause = take_clock(at, false, d);
    take_year(at, d);
    if (!cause) cause = take_zone(at, d);
    take_year(at, d);
    return cause || d->year >= 0 ? cause : "the year is missing; write its four digits";
}

/* Reads the rest of a time that lies `days` after the present day in its zone. */
static const char *take_near(const char **at, int days, time_t now_s, struct date *d) {
    struct tm t = {0};
    const char *cause = take_clock(at, false, d);
    if (!cause) cause = take_zone(at, d);
    if (cause) return cause;
    if (!d->has_clock) return "the time of day is missing; write it as in 'today 00:00'";
    (void)localtime_r(&now_s, &t);
    time_t shown_s = now_s + (d->has_offset ? d->offset_s : t.tm_gmtoff) + (time_t)days * DAY_S;
    (void)gmtime_r(&shown_s, &t);
    d->year = t.tm_year + 1900;
    d->month = t.tm_mon + 1;
    d->day = t.tm_mday;
    return NULL;
}

bool date_begins(const char *text) {
    size_t n = strspn(text, digits);
    const char *at = text + n;
    if (n == 4) return *at == '-' || *at == '/';
    if (n == 14) return *at == 'Z';
    skip_gap(&at);
    if (n == 8) return *at == 'T' || *at == 'Z' || strspn(at, digits);
    if (n <= 2 && take_word(&at, months) >= 0) return true;
    return !n && (take_word(&at, weekdays) >= 0 || take_word(&at, near_days) >= 0);
}

/* ---- Local time */

static int64_t local_offset_at(int64_t time_s) {
    struct tm t;
    return localtime_r(&(time_t){time_s}, &t) ? t.tm_gmtoff : 0;
}

/* Returns true if local clocks show `shown_s` with this offset, and with `zone` unless it is "". */
static bool is_shown(int64_t shown_s, int64_t offset_s, const char *zone) {
    struct tm t;
    return localtime_r(&(time_t){shown_s - offset_s}, &t) && t.tm_gmtoff == offset_s &&
           (!*zone || strcasecmp(zone, t.tm_zone) == 0);
}

/* Finds the offset at which local clocks show `shown_s`. Tries those of the adjacent days. */
static const char *find_local_offset(int64_t shown_s, const char *zone, int64_t *offset_s) {
    int64_t before = local_offset_at(shown_s - DAY_S), after = local_offset_at(shown_s + DAY_S);
    bool fits_before = is_shown(shown_s, before, zone), fits_after = is_shown(shown_s, after, zone);
    if (!fits_before && !fits_after)
        return *zone ? "the name of a zone is ambiguous unless local clocks have it at that time; "
                       "write an offset, such as +0100"
                     : "local clocks skip it; add a zone, such as Z or +0100";
    if (fits_before && fits_after && before != after)
        return "local clocks show it twice; add a zone, such as Z or +0100";
    *offset_s = fits_before ? before : after;
    return NULL;
}

const char *date_parse(const char *text, uint64_t now_us, uint64_t *time_us, bool *is_local) {
    tzset();
    struct date d = {.year = -1, .weekday = take_word(&text, weekdays)};
    int near = take_word(&text, near_days);
    const char *cause = near >= 0 ? take_near(&text, near - 1, (time_t)(now_us / MILLION), &d)
                        : strspn(text, digits) >= 4 ? take_numeric(&text, &d)
                                                    : take_worded(&text, &d);
    if (cause) return cause;
    if (*text && !(d.has_offset && is_remark(text))) return only_a_zone;
    struct tm t = {.tm_year = d.year - 1900, .tm_mon = d.month - 1, .tm_mday = d.day};
    int64_t shown_s = timegm(&t) + d.clock_s; /* moves a day that does not exist to another month */
    if (t.tm_mon != d.month - 1 || t.tm_mday != d.day) return "this day does not exist";
    if (d.weekday >= 0 && d.weekday != t.tm_wday) return "this date is another day of the week";
    if (!d.has_offset) cause = find_local_offset(shown_s, d.zone, &d.offset_s);
    *is_local = !d.has_offset && !d.zone[0] && d.offset_s;
    *time_us =
        shown_s < d.offset_s ? 0 : (uint64_t)(shown_s - d.offset_s) * MILLION + d.fraction_us;
    return cause;
}
