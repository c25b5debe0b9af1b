/* Tests how replog-import splits the pattern of --topics, with RE2 as the reference. The input has
 * the name of a topic, a space, and a pattern. */
#include "client/kafka_import/selection.h"
#include "fuzz.h"
#include "record/topic_names.h"
#include "server/kafka/patterns/pattern.h"

enum { MOST_PARTS = 64 };

/* Returns 1 for a match, 0 for none, and -1 if the pattern is refused. */
static int try(const char *text, const char *name) {
    struct pattern *p;
    int result = pattern_new(slice_of_text(text), &p, NULL)
                     ? -1
                     : !pattern_match(p, slice_of_text(name), NULL, NULL);
    pattern_free(p);
    return result;
}

static bool matches_part(const struct selection_part *part, const char *name) {
    int result = try(part->pattern, name);
    CHECK(result >= 0);
    if (result) CHECK(strncmp(name, part->prefix, strlen(part->prefix)) == 0);
    if (result && part->is_name) CHECK(strcmp(name, part->prefix) == 0);
    return result;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    char *name = strndup((const char *)data, size_bytes), *text = name ? strchr(name, ' ') : NULL;
    struct selection s = {0};
    if (text) *text++ = '\0';
    int result = text && topics_is_name(slice_of_text(name)) ? try(text, name) : -1;
    fuzz_accepted(result >= 0);
    if (result >= 0 && !selection_split(&s, text, NULL) && s.n <= MOST_PARTS) {
        bool has_match = false;
        for (size_t i = 0; i < s.n; i++) has_match |= matches_part(&s.parts[i], name);
        CHECK(has_match == result);
    }
    selection_free(&s);
    free(name);
    return 0;
}
