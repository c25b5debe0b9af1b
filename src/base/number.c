#include "base/number.h"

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
static const struct suffix durations[] = {{"ms msec millisecond milliseconds ", 1},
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

static const char digits[] = "0123456789", too_large[] = "it is too large";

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

/* Parses a number with its unit, and advances *text. `above` is the factor of the previous term, or
 * 0. Returns the cause of a failure, or NULL. */
static const char *parse_term(const char **text, enum quantity_unit unit, uint64_t *above,
                              uint64_t *value) {
    const char *at = *text;
    uint64_t whole = 0;
    if (*at == '-' || *at == '+') return "it has a sign";
    if (!strspn(at + (*at == '.'), digits))
        return *above ? "text follows the unit" : "it does not begin with a digit";
    if (*at != '.' && !number_parse(at, &whole, &at)) return too_large;
    if (unit == UNIT_NONE && *at) return "only digits are permitted";
    if (*at == ',') return "it has a comma; write 1.5 or 1500";
    const char *fraction = at + (*at == '.');
    size_t n_fraction = strspn(fraction, digits);
    if (n_fraction) at = fraction + n_fraction;
    at += strspn(at, " ");
    size_t n = strcspn(at, "0123456789 ");
    if (!n && (*at || *above || n_fraction)) return "a unit is missing";
    if (unit != UNIT_BYTES && n == 1 && *at == 'M')
        return "M may be minutes or months; write m or d";
    uint64_t factor = n ? factor_of(units[unit].suffixes, at, n) : units[unit].factor;
    if (!factor && unit == UNIT_BYTES) return "the units are B, K, M, G, T and P";
    if (!factor) return "the units are ms, s, m, h, d and w";
    if (*above && unit == UNIT_BYTES) return "text follows the unit";
    if (*above && factor >= *above) return "each unit must be smaller than the previous one";
    bool is_exact = true;
    uint64_t part = scale_fraction(fraction, n_fraction, factor, &is_exact);
    if (whole > (UINT64_MAX - part) / factor) return too_large;
    *value = whole * factor + part;
    if (unit == UNIT_BYTES && (factor == 1 ? n_fraction > 0 : !is_exact && !*value))
        return "it has a fraction of a byte";
    if (unit != UNIT_BYTES && !is_exact) return "it has a fraction of a millisecond";
    *above = factor;
    *text = at + n + strspn(at + n, " ");
    return NULL;
}

/* Parses a text into bytes or milliseconds. Returns the cause of a failure, or NULL. */
static const char *parse_terms(const char *text, enum quantity_unit unit, uint64_t *sum) {
    uint64_t above = 0, term;
    *sum = 0;
    do {
        const char *cause = parse_term(&text, unit, &above, &term);
        if (cause) return cause;
        if (term > UINT64_MAX - *sum) return too_large;
        *sum += term;
    } while (*text);
    return NULL;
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
    const char *cause = parse_terms(text, unit, &sum);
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
    if (!number_parse(text, &v, &rest) || *rest || v == 0 || v >= plausible) return false;
    (void)error_set(
        hint, REPLOG_OK,
        "%" PRIu64 " means %" PRIu64 " %s: add a unit, as in %" PRIu64 "%s or %" PRIu64 "%s", v, v,
        units[unit].name, v, unit == UNIT_BYTES ? "B" : "ms", v, unit == UNIT_BYTES ? "M" : "s");
    return true;
}
