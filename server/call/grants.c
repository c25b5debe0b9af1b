#include "server/call/grants.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/error.h"
#include "record/control_record.h"
#include "wire/consumer.h"

static const char letters[] = {[ROLE_READ] = 'r', [ROLE_APPEND] = 'w', [ROLE_ADMIN] = 'a'};

struct grant {
    enum role level; /* ROLE_NONE: malformed */
    struct slice name;
    bool is_prefix;
};

static void set_pattern(struct grant *g, const char *pattern, size_t n) {
    g->is_prefix = n > 0 && pattern[n - 1] == '*';
    g->name = (struct slice){(const uint8_t *)pattern, n - g->is_prefix};
}

/* ---- The access file */

/* Parses the first n bytes of `text`, which are followed by a comma or the end. */
static replog_status parse_grant(const char *text, size_t n, struct grant *g, replog_error *err) {
    static const char spaces[] = " \t", ends[] = " \t,";
    const char *level = text + strspn(text, spaces);
    size_t level_bytes = strcspn(level, ends);
    const char *pattern = level + level_bytes + strspn(level + level_bytes, spaces);
    size_t pattern_bytes = strcspn(pattern, ends);
    const char *end = pattern + pattern_bytes + strspn(pattern + pattern_bytes, spaces);
    *g = (struct grant){.level = ROLE_NONE};
    for (enum role role = ROLE_READ; role <= ROLE_ADMIN; role++)
        if (strlen(role_name(role)) == level_bytes &&
            !strncasecmp(role_name(role), level, level_bytes))
            g->level = role;
    set_pattern(g, pattern, pattern_bytes);
    if (level_bytes == 0)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "no grant precedes a comma: remove it");
    if (g->level == ROLE_NONE || pattern_bytes == 0 || end != text + n)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "\"%.*s\" is no grant: write read, append or admin, and then a log or "
                         "PREFIX*. Separate grants with commas%s",
                         (int)(text + n - level), level, pattern_bytes ? "" : ". " GRANTS_QUOTE);
    if (g->name.size_bytes > 0 && !name_is_valid(g->name))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "\"%.*s\" is neither a log nor PREFIX*: " NAME_RULES, (int)pattern_bytes,
                         pattern);
    return REPLOG_OK;
}

/* Copies a text with ordinary spaces for no-break ones, which come with text from web pages. */
static const char *with_plain_spaces(const char *text, char copy[GRANTS_BYTES]) {
    (void)snprintf(copy, GRANTS_BYTES, "%s", text);
    for (char *at = copy; (at = strstr(at, "\xc2\xa0"));) at[0] = at[1] = ' ';
    return copy;
}

replog_status grants_parse(const char *value, char grants[GRANTS_BYTES], replog_error *err) {
    if (strlen(value) >= GRANTS_BYTES)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the grants are longer than %d bytes: use prefixes", GRANTS_BYTES - 1);
    if (!value[0] || strcasecmp(value, "none") == 0)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "to take all grants away, remove the line");
    char copy[GRANTS_BYTES];
    value = with_plain_spaces(value, copy);
    /* Each grant is shorter in the list than in the value. */
    for (size_t size = 0;; value++) {
        struct grant g;
        size_t n = strcspn(value, ",");
        replog_status status = parse_grant(value, n, &g, err);
        if (status != REPLOG_OK) return status;
        size += (size_t)snprintf(grants + size, GRANTS_BYTES - size, "%s%c:%.*s%s", size ? " " : "",
                                 letters[g.level], (int)g.name.size_bytes,
                                 (const char *)g.name.data, g.is_prefix ? "*" : "");
        value += n;
        if (!value[strspn(value, ", \t")]) return REPLOG_OK;
    }
}

/* ---- Lists */

/* Takes the first grant from a list. Returns false at its end. */
static bool take(const char **grants, struct grant *g) {
    const char *text = *grants;
    if (!*text) return false;
    size_t n = strcspn(text, " ");
    *grants += n + (text[n] != '\0');
    *g = (struct grant){.level = ROLE_NONE};
    if (n < 3 || text[1] != ':') return true;
    for (enum role role = ROLE_READ; role <= ROLE_ADMIN; role++)
        if (text[0] == letters[role]) g->level = role;
    set_pattern(g, text + 2, n - 2);
    return true;
}

static bool applies(const struct grant *g, struct slice log) {
    size_t n = g->name.size_bytes;
    return log.size_bytes > 0 && (g->is_prefix ? log.size_bytes >= n : log.size_bytes == n) &&
           memcmp(log.data, g->name.data, n) == 0;
}

enum role grants_level(const char *grants, struct slice log) {
    enum role highest = ROLE_NONE;
    for (struct grant g; take(&grants, &g);)
        if (g.level > highest && applies(&g, log)) highest = g.level;
    return highest;
}

enum role grants_highest(const char *grants) {
    enum role highest = ROLE_NONE;
    for (struct grant g; take(&grants, &g);)
        if (g.level > highest) highest = g.level;
    return highest;
}

static bool sorts_before(struct slice a, struct slice b) {
    size_t n = a.size_bytes < b.size_bytes ? a.size_bytes : b.size_bytes;
    int order = n ? memcmp(a.data, b.data, n) : 0;
    return order ? order < 0 : a.size_bytes < b.size_bytes;
}

bool grants_next(const char *grants, struct slice log, struct slice *next) {
    bool is_found = false;
    for (struct grant g; take(&grants, &g);) {
        if (!sorts_before(log, g.name) || (is_found && !sorts_before(g.name, *next))) continue;
        *next = g.name;
        is_found = true;
    }
    return is_found;
}
