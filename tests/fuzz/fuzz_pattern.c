/* Tests the patterns of subscriptions (server/kafka/patterns). The input has the name of a topic,
 * a space, and a pattern. */
#include "fuzz.h"
#include "record/topic_names.h"
#include "server/kafka/patterns/pattern.h"

/* Returns 1 for a match, 0 for none, and -1 if the pattern is refused. */
static int try(const char *before, struct slice text, const char *after, struct slice name) {
    struct buffer whole = {0};
    struct pattern *p;
    size_t n_steps = 0;
    buffer_printf(&whole, "%s", before);
    buffer_append(&whole, text.data, text.size_bytes);
    buffer_printf(&whole, "%s", after);
    if (*before) text = (struct slice){whole.data, whole.size_bytes};
    int result = pattern_new(text, &p, NULL) ? -1 : !pattern_match(p, name, &n_steps, NULL);
    CHECK(n_steps <= (name.size_bytes + 1) << 17); /* the program has at most 1 MiB */
    if (result >= 0) CHECK((pattern_match(p, name, NULL, NULL) == REPLOG_OK) == result);
    pattern_free(p);
    buffer_free(&whole);
    return result;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    const uint8_t *space = size_bytes ? memchr(data, ' ', size_bytes) : NULL;
    if (!space) return 0;
    const struct slice name = {data, (size_t)(space - data)};
    const struct slice text = {space + 1, size_bytes - name.size_bytes - 1};
    int result = topics_is_name(name) ? try("", text, "", name) : -1;
    fuzz_accepted(result >= 0);
    if (result < 0 || memmem(text.data, text.size_bytes, "\\Q", 2)) return 0;
    /* These have the same names, or more. They may be too large. */
    CHECK(try("^(?:#|", text, "){0,1}$", name) != !result);
    CHECK(try("(?<n>", text, ")", name) != !result);
    CHECK(!result || try("(", text, ")+", name) != 0);
    return 0;
}
