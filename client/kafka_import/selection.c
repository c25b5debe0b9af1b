#include "client/kafka_import/selection.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"

enum { MAX_BYTES = 16 << 20 }; /* of all parts, including those that are split again */

/* ---- Items. An item is a character, an escape, a class, or a group. */

static const char *skip_escape(const char *at) {
    if (at[1] != 'Q') return at + (at[1] ? 2 : 1);
    const char *end = strstr(at + 2, "\\E");
    return end ? end + 2 : at + strlen(at);
}

static const char *skip_character(const char *at) {
    return at + (*at == '\\' && at[1] ? 2 : *at != '\0');
}

/* A ']' at the beginning is a character, and so is a '[' at the end of a range. */
static const char *skip_class(const char *at) {
    at += at[1] == '^' ? 2 : 1;
    do {
        const char *end = strncmp(at, "[:", 2) ? NULL : strstr(at + 2, ":]");
        at = end ? end + 2 : skip_character(at);
        if (!end && at[0] == '-' && at[1] != ']') at = skip_character(at + 1);
    } while (*at && *at != ']');
    return at + (*at != '\0');
}

static const char *skip_item(const char *at) {
    for (size_t depth = 0; *at;) {
        depth += *at == '(';
        depth -= depth && *at == ')';
        at = *at == '\\' ? skip_escape(at) : *at == '[' ? skip_class(at) : at + 1;
        if (!depth) break;
    }
    return at;
}

/* Returns the content of a group, or NULL for another item. Flags such as (?i) are no group. */
static const char *enter(const char *at) {
    if (*at != '(') return NULL;
    if (at[1] != '?') return at + 1;
    at += strcspn(at, ":>)");
    return *at && *at != ')' ? at + 1 : NULL;
}

/* Returns true if a count may apply to the item that ends here. It skips (?i) and an empty \Q\E. */
static bool may_repeat(const char *end) {
    while ((*end == '(' && !enter(end)) || !strncmp(end, "\\Q\\E", 4)) end = skip_item(end);
    return *end && strchr("?*+{", *end);
}

/* Returns the end of the alternative that begins at `at`. */
static const char *skip_alternative(const char *at) {
    while (*at && *at != '|' && *at != ')') at = skip_item(at);
    return at;
}

/* Flags such as (?i) also apply to the later alternatives of their group. */
static bool can_split(const char *content) {
    bool has_bar = false;
    for (const char *at = content; *at && *at != ')'; at = skip_item(at)) {
        if (*at == '(' && !enter(at)) return false;
        has_bar |= *at == '|';
    }
    return has_bar;
}

/* Returns the first alternative of the first list that can be split, or NULL. */
static const char *find_list(const char *pattern) {
    if (can_split(pattern)) return pattern;
    for (const char *at = pattern; *at;) {
        const char *end = skip_item(at), *content = may_repeat(end) ? NULL : enter(at);
        if (content && can_split(content)) return content;
        at = content ? content : end;
    }
    return NULL;
}

/* ---- Parts */

/* Returns the one character of a topic's name that an item matches, or 0. */
static char literal_of(const char *at) {
    if (isalnum((unsigned char)*at) || *at == '_' || *at == '-') return *at;
    bool is_quoted = *at == '\\' || (*at == '[' && at[1] && at[2] == ']');
    return (char)(is_quoted && at[1] && strchr("._-", at[1]) ? at[1] : 0);
}

/* Returns true if the prefix is the whole pattern. */
static bool find_prefix(const char *pattern, char *prefix) {
    const char *at = pattern;
    if (*skip_alternative(at)) return false;
    while (*at && !may_repeat(skip_item(at))) {
        size_t n = strncmp(at, "(?:", 3) ? *at == '(' && at[1] != '?' : 3;
        if (n && *skip_alternative(at + n) == '|') break;
        if (!n && !strchr("^$)", *at) && !(*prefix++ = literal_of(at))) break;
        at = n ? at + n : skip_item(at);
    }
    return !*at;
}

/* Adds a part that consists of these three texts. */
static bool add(struct selection *s, struct slice before, struct slice alternative,
                const char *rest) {
    char *text;
    if (!ARRAY_GROW(s->parts, s->n, s->capacity) ||
        asprintf(&text, "%.*s%.*s%s", (int)before.size_bytes, (const char *)before.data,
                 (int)alternative.size_bytes, (const char *)alternative.data, rest) < 0)
        return false;
    s->parts[s->n++] = (struct selection_part){.pattern = text};
    return true;
}

static struct slice between(const char *from, const char *to) {
    return (struct slice){(const uint8_t *)from, (size_t)(to - from)};
}

static replog_status split(struct selection *s, const char *pattern, const char *list,
                           size_t *size_bytes, replog_error *err) {
    const char *rest = skip_alternative(list);
    while (*rest == '|') rest = skip_alternative(rest + 1);
    for (const char *at = list, *end; at <= rest; at = end + 1) {
        end = skip_alternative(at);
        if (!add(s, between(pattern, list), between(at, end), rest))
            return error_no_memory(err, "a pattern");
        *size_bytes += sizeof *s->parts + strlen(s->parts[s->n - 1].pattern);
        if (*size_bytes > MAX_BYTES)
            return error_set(err, REPLOG_INVALID_ARGUMENT,
                             "the pattern has too many combinations of alternatives: shorten it");
    }
    return REPLOG_OK;
}

replog_status selection_split(struct selection *s, const char *pattern, replog_error *err) {
    size_t size_bytes = 0;
    if (!add(s, slice_of_text(""), slice_of_text(""), pattern))
        return error_no_memory(err, "a pattern");
    for (size_t i = 0; i < s->n;) {
        char *text = s->parts[i].pattern;
        const char *list = find_list(text);
        if (list) {
            replog_status status = split(s, text, list, &size_bytes, err);
            if (status) return status;
            s->parts[i] = s->parts[--s->n];
            free(text);
            continue;
        }
        struct selection_part *part = &s->parts[i++];
        if (!(part->prefix = calloc(strlen(text) + 1, 1))) return error_no_memory(err, "a pattern");
        part->is_name = find_prefix(text, part->prefix);
    }
    return REPLOG_OK;
}

void selection_free(struct selection *s) {
    for (size_t i = 0; i < s->n; i++) {
        free(s->parts[i].pattern);
        free(s->parts[i].prefix);
    }
    free(s->parts);
}
