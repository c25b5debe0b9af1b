#include "server/kafka/patterns/pattern.h"

#include <stdlib.h>

#include "base/error.h"
#include "server/kafka/patterns/regex.h"

enum {
    PROGRAM_BYTES = 1 << 20,
    MAX_WEIGHT = 1 << 16,
    MAX_COUNT = 1000,   /* RE2 refuses a larger one */
    CLASS_WEIGHT = 200, /* of a class of Unicode, such as \pL */
    ALL_STEPS_LOG2 = 32
};

struct pattern {
    struct regex *regex;
    uint64_t n_steps;
};

/* Estimates the work of RE2's parser, which expands counts and classes before it checks any limit.
 * 32 kB of a{0,1000} would take 400 MiB. */
static size_t weigh(struct slice text) {
    size_t weight = text.size_bytes;
    for (size_t i = 1; i < text.size_bytes; i++) {
        uint8_t before = text.data[i - 1];
        size_t count = 0;
        if (before == '\\' && (text.data[i] == 'p' || text.data[i] == 'P')) weight += CLASS_WEIGHT;
        if (before != '{' && before != ',') continue;
        for (size_t k = i; k < text.size_bytes && text.data[k] >= '0' && text.data[k] <= '9'; k++)
            count = min_u64(count * 10 + text.data[k] - '0', MAX_COUNT);
        weight += count;
    }
    return weight;
}

replog_status pattern_new(struct slice text, struct pattern **pattern, replog_error *err) {
    struct pattern *p = *pattern = calloc(1, sizeof *p);
    if (!p) return error_no_memory(err, "a pattern");
    replog_status status =
        weigh(text) > MAX_WEIGHT
            ? REPLOG_OUT_OF_RANGE
            : regex_new((const char *)text.data, text.size_bytes, PROGRAM_BYTES, &p->regex);
    if (status == REPLOG_OUT_OF_RANGE)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the pattern is too large: shorten it, or write * or + in place of large "
                         "counts");
    if (status == REPLOG_INVALID_ARGUMENT)
        return error_set(err, status, "the pattern is invalid in the syntax of RE2: %.200s",
                         regex_error(p->regex));
    return status ? error_no_memory(err, "a pattern") : REPLOG_OK;
}

void pattern_free(struct pattern *p) {
    if (p) regex_free(p->regex);
    free(p);
}

replog_status pattern_match(struct pattern *p, struct slice name, size_t *n_steps,
                            replog_error *err) {
    if (n_steps) {
        size_t n = regex_size(p->regex) * (name.size_bytes + 1);
        *n_steps += n;
        if ((p->n_steps += n) >> ALL_STEPS_LOG2)
            return error_set(err, REPLOG_OUT_OF_RANGE,
                             "the pattern may need more than 2^%d steps for all topics: shorten it",
                             ALL_STEPS_LOG2);
    }
    replog_status status = regex_match(p->regex, (const char *)name.data, name.size_bytes);
    return status == REPLOG_RESOURCE_EXHAUSTED ? error_no_memory(err, "a pattern") : status;
}
