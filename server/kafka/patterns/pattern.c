#include "server/kafka/patterns/pattern.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>
#include <stdlib.h>

#include "base/error.h"
#include "server/kafka/patterns/automaton.h"

enum {
    ALL_STEPS = 1 << 29,
    /* The others apply to PCRE2. */
    PCRE_BYTES = 8000,    /* with its callouts, a longer text would exceed the code size */
    GROUPS_PER_STEP = 16, /* each step copies the positions of all named groups */
    HEAP_KIB = 4096,
    NAME_STEPS = 1 << 18,
    ALL_PCRE_STEPS = 1 << 25
};

struct pattern {
    struct automaton *automaton; /* unused if there is `code` */
    pcre2_code *code;
    pcre2_match_data *data;
    pcre2_match_context *context;
    size_t n_steps, most_steps, weight; /* a step counts `weight` times */
};

/* Counts each item that PCRE2 tries. Its match limit counts only the points of backtracking. */
static int count_step(pcre2_callout_block *block, void *user) {
    struct pattern *p = user;
    p->n_steps += p->weight + block->next_item_length / 4; /* a class may be long */
    return p->n_steps > p->most_steps ? PCRE2_ERROR_CALLOUT : 0;
}

static replog_status compile_pcre(struct pattern *p, struct slice text, replog_error *err) {
    const uint32_t options = PCRE2_ANCHORED | PCRE2_ENDANCHORED | PCRE2_NO_AUTO_CAPTURE |
                             PCRE2_NEVER_UTF | PCRE2_NEVER_UCP | PCRE2_AUTO_CALLOUT;
    PCRE2_UCHAR reason[128];
    uint32_t n_groups = 0;
    size_t at;
    int code;
    if (text.size_bytes > PCRE_BYTES)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the pattern is invalid in the syntax of RE2J: correct it");
    if (!(p->data = pcre2_match_data_create(1, NULL)) ||
        !(p->context = pcre2_match_context_create(NULL)))
        return error_no_memory(err, "a pattern");
    (void)pcre2_set_heap_limit(p->context, HEAP_KIB);
    (void)pcre2_set_match_limit(p->context, NAME_STEPS);
    (void)pcre2_set_callout(p->context, count_step, p);
    if ((p->code = pcre2_compile(text.data, text.size_bytes, options, &code, &at, NULL))) {
        (void)pcre2_pattern_info(p->code, PCRE2_INFO_CAPTURECOUNT, &n_groups);
        p->weight = 1 + n_groups / GROUPS_PER_STEP;
        return REPLOG_OK;
    }
    if (code == PCRE2_ERROR_HEAP_FAILED) return error_no_memory(err, "a pattern");
    (void)pcre2_get_error_message(code, reason, sizeof reason);
    return error_set(err, REPLOG_INVALID_ARGUMENT, "the pattern is invalid at byte %zu: %s", at,
                     (const char *)reason);
}

replog_status pattern_new(struct slice text, struct pattern **pattern, replog_error *err) {
    struct pattern *p = *pattern = calloc(1, sizeof *p);
    replog_status status = p ? automaton_new(text, &p->automaton) : REPLOG_RESOURCE_EXHAUSTED;
    if (status == REPLOG_OK) return REPLOG_OK;
    if (status == REPLOG_RESOURCE_EXHAUSTED) return error_no_memory(err, "a pattern");
    bool is_large = status == REPLOG_INVALID_ARGUMENT;
    status = compile_pcre(p, text, err);
    if (status != REPLOG_INVALID_ARGUMENT || !is_large) return status;
    return error_set(err, REPLOG_INVALID_ARGUMENT,
                     "the pattern is too large, limit %d states: nest fewer repetitions",
                     AUTOMATON_MAX_STATES);
}

void pattern_free(struct pattern *p) {
    if (!p) return;
    automaton_free(p->automaton);
    pcre2_code_free(p->code);
    pcre2_match_data_free(p->data);
    pcre2_match_context_free(p->context);
    free(p);
}

static replog_status match_pcre(struct pattern *p, struct slice name, replog_error *err) {
    p->most_steps = p->n_steps + NAME_STEPS;
    int result = pcre2_match(p->code, name.data, name.size_bytes, 0, 0, p->data, p->context);
    if (result >= PCRE2_ERROR_NOMATCH) return result >= 0 ? REPLOG_OK : REPLOG_NOT_FOUND;
    if (result == PCRE2_ERROR_NOMEMORY) return error_no_memory(err, "a pattern");
    return error_set(err, REPLOG_INVALID_ARGUMENT,
                     "the pattern needs more than %d steps for a topic: use only the syntax of "
                     "RE2J, or nest no repetitions",
                     NAME_STEPS);
}

replog_status pattern_match(struct pattern *p, struct slice name, size_t *n_steps,
                            replog_error *err) {
    size_t n_before = p->n_steps, n_most = p->code ? ALL_PCRE_STEPS : ALL_STEPS;
    if (n_before > n_most)
        return error_set(err, REPLOG_OUT_OF_RANGE,
                         "the pattern needs more than %zu steps for all topics: shorten it",
                         n_most);
    replog_status status = p->code ? match_pcre(p, name, err)
                           : automaton_matches(p->automaton, name, &p->n_steps) ? REPLOG_OK
                                                                                : REPLOG_NOT_FOUND;
    *n_steps += p->n_steps - n_before;
    return status;
}
