#include "base/parsers/number.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/error.h"

bool number_parse(const char *text, uint64_t *value, const char **rest) {
    if (*text < '0' || *text > '9') return false;
    char *end;
    errno = 0;
    unsigned long long v = strtoull(text, &end, 10);
    if (errno != 0) return false;
    *value = v;
    *rest = end;
    return true;
}

/* The spellings of a unit, each followed by a space. quantity_format writes the first one. */
struct suffix {
    const char *names;
    uint64_t factor; /* bytes, or milliseconds */
};
static const struct suffix sizes[] = {{"B byte bytes ", 1},
                                      {"K KB Ki KiB ", UINT64_C(1) << 10},
                                      {"M MB Mi MiB ", UINT64_C(1) << 20},
                                      {"G GB Gi GiB ", UINT64_C(1) << 30},
                                      {"T TB Ti TiB ", UINT64_C(1) << 40},
                                      {"P PB Pi PiB ", UINT64_C(1) << 50},
                                      {0}};
static const struct suffix durations[] = {{"ms msec msecs millis millisecond milliseconds ", 1},
                                          {"s sec secs second seconds ", 1000},
                                          {"m min mins minute minutes ", 60000},
                                          {"h hr hrs hour hours ", 3600000},
                                          {"d day days ", 86400000},
                                          {"w week weeks ", 604800000},
                                          {0}};

static const struct {
    const char *noun, *name;
    const struct suffix *suffixes;
    uint64_t factor;
} units[] = {[UNIT_NONE] = {"number", "", NULL, 1},
             [UNIT_BYTES] = {"size", "bytes", sizes, 1},
             [UNIT_MS] = {"duration", "milliseconds", durations, 1},
             [UNIT_SECONDS] = {"duration", "seconds", durations, 1000},
             [UNIT_DAYS] = {"duration", "days", durations, 86400000}};

static const char digits[] = "0123456789", blanks[] = " \t\r\n", too_large[] = "it is too large";

/* Returns the factor of a unit's name, or 0 if it is unknown. */
static uint64_t factor_of(const struct suffix *s, const char *name, size_t name_bytes) {
    for (; s->names; s++)
        for (const char *at = s->names; *at; at = strchr(at, ' ') + 1)
            if (strcspn(at, " ") == name_bytes && strncasecmp(at, name, name_bytes) == 0)
                return s->factor;
    return 0;
}

/* Returns the product of a factor and the digits after a point, rounded down. */
static uint64_t scale_fraction(const char *fraction, size_t n, uint64_t factor, bool *is_exact) {
    uint64_t carry = 0;
    while (n-- > 0) {
        carry += (uint64_t)(fraction[n] - '0') * factor;
        if (carry % 10) *is_exact = false;
        carry /= 10;
    }
    return carry;
}

/* The functions that return a string return the cause of a failure, or NULL. */

struct decimal {
    uint64_t whole;
    const char *fraction; /* the digits after the point */
    size_t n_fraction;
};

/* The terms of a text so far. */
struct sum {
    uint64_t value;  /* in bytes or milliseconds, rounded down */
    uint64_t factor; /* of the last term; 0: none */
    bool is_exact;
};

static const char *take_decimal(const char **at, const struct sum *sum, struct decimal *d) {
    *d = (struct decimal){0};
    if (**at == '-' || **at == '+') return "it has a sign";
    if (!strspn(*at + (**at == '.'), digits))
        return sum->factor ? "text follows the unit" : "it does not begin with a digit";
    if (**at != '.' && !number_parse(*at, &d->whole, at)) return too_large;
    d->fraction = *at + (**at == '.');
    d->n_fraction = strspn(d->fraction, digits);
    if (d->n_fraction) *at = d->fraction + d->n_fraction;
    return NULL;
}

static const char *add_term(struct sum *sum, struct decimal d, uint64_t factor) {
    if (sum->factor && factor >= sum->factor)
        return "each unit must be smaller than the previous one";
    uint64_t part = scale_fraction(d.fraction, d.n_fraction, factor, &sum->is_exact);
    if (d.whole > (UINT64_MAX - part) / factor || d.whole * factor + part > UINT64_MAX - sum->value)
        return too_large;
    sum->value += d.whole * factor + part;
    sum->factor = factor;
    return NULL;
}

/* Adds the hours, and the ":MM:SS" after them. */
static const char *take_clock(const char **at, struct decimal hours, struct sum *sum) {
    static const char form[] = "write it as H:MM:SS, or like 1h30m";
    struct decimal d = hours;
    const char *cause = add_term(sum, d, 3600000);
    for (uint64_t factor = 60000; !cause && factor >= 1000; factor /= 60) {
        if (**at != ':') return "it may begin with hours or minutes; write 1h30m or 1m30s";
        if (d.n_fraction || strspn(++*at, digits) != 2) return form;
        cause = take_decimal(at, sum, &d);
        if (!cause) cause = d.whole < 60 ? add_term(sum, d, factor) : form;
    }
    return cause;
}

/* Adds a number with its unit. */
static const char *take_term(const char **at, enum quantity_unit unit, struct sum *sum) {
    struct decimal d;
    const char *cause = take_decimal(at, sum, &d);
    if (cause) return cause;
    if (unit == UNIT_NONE && (**at || d.n_fraction)) return "only digits are permitted";
    if (**at == ',') return "it has a comma; write 1.5 or 1500";
    if (unit != UNIT_BYTES && **at == ':') return take_clock(at, d, sum);
    if (unit != UNIT_BYTES && **at == '-') return "it looks like a date, or a range";
    const char *name = *at + strspn(*at, blanks);
    size_t n = strcspn(name, "0123456789, \t\r\n");
    if (!n && (*name || sum->factor || d.n_fraction)) return "a unit is missing";
    if (unit != UNIT_BYTES && n == 1 && *name == 'M')
        return "M may be minutes or months; write m or d";
    uint64_t factor = n ? factor_of(units[unit].suffixes, name, n) : units[unit].factor;
    if (!factor && unit == UNIT_BYTES) return "the units are B, K, M, G, T and P";
    if (!factor) return "the units are ms, s, m, h, d and w";
    if (sum->factor && unit == UNIT_BYTES) return "text follows the unit";
    if (unit == UNIT_BYTES && factor == 1 && d.n_fraction) return "it has a fraction of a byte";
    *at = name + n;
    return add_term(sum, d, factor);
}

static const char *parse_terms(const char *at, enum quantity_unit unit, struct sum *sum) {
    for (;;) {
        const char *cause = take_term(&at, unit, sum);
        at += strspn(at, blanks);
        if (cause || !*at) return cause;
        if (strncmp(at, ", ", 2) == 0) at += 2;
        if (strncasecmp(at, "and ", 4) == 0) at += 4;
    }
}

/* Parses the text after the P of an ISO 8601 duration. */
static const char *parse_period(const char *at, struct sum *sum) {
    static const char form[] = "write it like 1h30m, PT1H30M or P7D";
    bool has_t = false;
    do {
        struct decimal d;
        if (!has_t && (*at == 'T' || *at == 't')) {
            has_t = true;
            at++;
        }
        if (take_decimal(&at, sum, &d) || !*at || !strchr(has_t ? "HMShms" : "YMWDymwd", *at))
            return form;
        uint64_t factor = has_t || strchr("WDwd", *at) ? factor_of(durations, at, 1) : 0;
        if (!factor && (d.whole || d.n_fraction))
            return "months and years differ in length; write days, or minutes after a T";
        const char *cause = factor ? add_term(sum, d, factor) : NULL;
        if (cause) return cause;
        at++;
    } while (at[strspn(at, blanks)]);
    return NULL;
}

/* Parses a text into bytes or milliseconds. */
static const char *parse_sum(const char *text, enum quantity_unit unit, uint64_t *value) {
    struct sum sum = {.is_exact = true};
    bool is_duration = units[unit].suffixes == durations;
    if (is_duration) text += strspn(text, blanks);
    const char *cause = is_duration && (*text == 'P' || *text == 'p')
                            ? parse_period(text + 1, &sum)
                            : parse_terms(text, unit, &sum);
    *value = sum.value;
    if (cause || sum.is_exact) return cause;
    if (!is_duration) return sum.value ? NULL : "it has a fraction of a byte";
    if (!sum.value) return "it is a fraction of a millisecond";
    return ++*value ? NULL : too_large;
}

const char *quantity_format(uint64_t value, enum quantity_unit unit, char text[QUANTITY_BYTES]) {
    const char *name = "";
    uint64_t base = units[unit].factor, divisor = 1;
    for (const struct suffix *s = units[unit].suffixes; value && s && s->names; s++) {
        if (s->factor < base || value % (s->factor / base) != 0 || s->names[0] == 'w') continue;
        name = s->names;
        divisor = s->factor / base;
    }
    (void)snprintf(text, QUANTITY_BYTES, "%" PRIu64 "%.*s", value / divisor,
                   (int)strcspn(name, " "), name);
    return text;
}

replog_status quantity_parse(const char *text, enum quantity_unit unit, uint64_t low, uint64_t high,
                             uint64_t *value, replog_error *err) {
    char from[QUANTITY_BYTES], to[QUANTITY_BYTES], result[2 * QUANTITY_BYTES] = "";
    uint64_t sum;
    const char *cause = parse_sum(text, unit, &sum);
    uint64_t v = sum / units[unit].factor;
    quantity_format(low, unit, from);
    quantity_format(high, unit, to);
    if (cause)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "\"%.60s\" is not a %s from %s to %s: %s",
                         text, units[unit].noun, from, to, cause);
    if (sum % units[unit].factor)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "\"%.60s\" is not a whole number of %s from %s to %s", text,
                         units[unit].name, from, to);
    if (v >= low && v <= high) {
        *value = v;
        return REPLOG_OK;
    }
    if (unit != UNIT_NONE && !text[strspn(text, digits)])
        (void)snprintf(result, sizeof result, " %s", units[unit].name);
    return error_set(err, REPLOG_INVALID_ARGUMENT, "%.60s%s is not between %s and %s", text, result,
                     from, to);
}

bool quantity_is_doubtful(const char *text, enum quantity_unit unit, uint64_t plausible,
                          replog_error *hint) {
    uint64_t v;
    const char *rest;
    if (!number_parse(text + strspn(text, blanks), &v, &rest) || rest[strspn(rest, blanks)] ||
        v == 0 || v >= plausible)
        return false;
    (void)error_set(
        hint, REPLOG_OK,
        "%" PRIu64 " means %" PRIu64 " %s: add a unit, as in %" PRIu64 "%s or %" PRIu64 "%s", v, v,
        units[unit].name, v, unit == UNIT_BYTES ? "B" : "ms", v, unit == UNIT_BYTES ? "M" : "s");
    return true;
}
