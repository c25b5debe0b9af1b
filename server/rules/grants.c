#include "server/rules/grants.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/error.h"
#include "record/control_record.h"
#include "record/topic_names.h"
#include "wire/consumer.h"

#define ID_RULES "A group or a transactional id has up to 255 bytes: write others in hex, like %%20"

enum { ID_BYTES = 255, ESCAPE_BYTES = 3 };

static const char letters[] = {[ROLE_READ] = 'r', [ROLE_APPEND] = 'w', [ROLE_ADMIN] = 'a'};
static const char topic_letters[] = {[ROLE_READ] = 'R', [ROLE_APPEND] = 'W', [ROLE_ADMIN] = 'A'};

struct grant {
    enum role level; /* ROLE_NONE: malformed */
    struct slice name;
    enum { ONE_NAME, PREFIX, TOPIC } form;
    bool has_escapes; /* it applies only to groups and transactional ids */
    struct slice log; /* the stored name for `name` */
};

static void set_pattern(struct grant *g, struct slice pattern, bool is_topic) {
    size_t n = pattern.size_bytes;
    g->form = is_topic ? TOPIC : n > 0 && pattern.data[n - 1] == '*' ? PREFIX : ONE_NAME;
    g->name = (struct slice){pattern.data, n - (g->form == PREFIX)};
}

static bool is_plain(uint8_t c) {
    return name_is_valid((struct slice){&c, 1});
}

/* Replaces each %XX by its byte. Returns an empty name if the text is malformed or too long. */
static struct slice unescape(struct slice text, uint8_t id[ID_BYTES]) {
    size_t n = 0;
    for (size_t i = 0; i < text.size_bytes; n++) {
        const uint8_t *at = text.data + i;
        bool is_escape =
            *at == '%' && i + ESCAPE_BYTES <= text.size_bytes && isxdigit(at[1]) && isxdigit(at[2]);
        if (n == ID_BYTES || (!is_escape && !is_plain(*at))) return (struct slice){0};
        id[n] = is_escape ? (uint8_t)strtoul((char[]){(char)at[1], (char)at[2], 0}, NULL, 16) : *at;
        i += is_escape ? ESCAPE_BYTES : 1;
    }
    return (struct slice){id, n};
}

/* ---- The access file */

/* Takes the next word of a grant. Returns an empty one at a comma or the end. */
static struct slice take_word(const char **text) {
    const char *word = *text + strspn(*text, " \t");
    *text = word + strcspn(word, " \t,");
    return (struct slice){(const uint8_t *)word, (size_t)(*text - word)};
}

static bool is_keyword(struct slice word, const char *keyword) {
    return strlen(keyword) == word.size_bytes &&
           !strncasecmp(keyword, (const char *)word.data, word.size_bytes);
}

/* Parses the first n bytes of `text`, which are followed by a comma or the end. Only a third word
 * makes "topic" a keyword, because a log may have that name. */
static replog_status parse_grant(const char *text, size_t n, struct grant *g, replog_error *err) {
    const char *rest = text;
    const struct slice level = take_word(&rest);
    struct slice pattern = take_word(&rest);
    struct slice surplus = take_word(&rest);
    bool is_topic = surplus.size_bytes > 0 && is_keyword(pattern, "topic");
    if (is_topic) {
        pattern = surplus;
        surplus = take_word(&rest);
    }
    *g = (struct grant){.level = ROLE_NONE};
    for (enum role role = ROLE_READ; role <= ROLE_ADMIN; role++)
        if (is_keyword(level, role_name(role))) g->level = role;
    set_pattern(g, pattern, is_topic);
    if (level.size_bytes == 0)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "no grant precedes a comma: remove it");
    if (g->level == ROLE_NONE || pattern.size_bytes == 0 || surplus.size_bytes > 0)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "\"%.*s\" is no grant: write read, append or admin, and then a log, "
                         "PREFIX* or topic NAME. Separate grants with commas%s",
                         (int)(text + n - (const char *)level.data), (const char *)level.data,
                         pattern.size_bytes ? ", and write %20 for a space in the name of a group"
                                            : ". " GRANTS_QUOTE);
    if (is_topic && !topics_is_name(pattern))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "\"%.*s\" is no topic: " TOPICS_NAME_RULES
                         ". For one log or PREFIX*, omit the word topic",
                         (int)pattern.size_bytes, (const char *)pattern.data);
    g->has_escapes = memchr(g->name.data, '%', g->name.size_bytes) != NULL;
    if (g->name.size_bytes > 0 && unescape(g->name, (uint8_t[ID_BYTES]){0}).size_bytes == 0)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "\"%.*s\" is neither a log nor PREFIX*: " NAME_RULES ". " ID_RULES,
                         (int)pattern.size_bytes, (const char *)pattern.data);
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
        size += (size_t)snprintf(
            grants + size, GRANTS_BYTES - size, "%s%c%c%.*s%s", size ? " " : "",
            (g.form == TOPIC ? topic_letters : letters)[g.level], g.has_escapes ? '%' : ':',
            (int)g.name.size_bytes, (const char *)g.name.data, g.form == PREFIX ? "*" : "");
        value += n;
        if (!value[strspn(value, ", \t")]) return REPLOG_OK;
    }
}

struct grant_text grants_for_partition(enum role level, const char *log) {
    struct grant_text grant;
    struct slice name;
    bool has_topic = topics_split_name(log, &name, &(uint64_t){0}) ||
                     topics_split_all(slice_of_text(log), &name);
    if (!has_topic) name = slice_of_text(log);
    (void)snprintf(grant.text, sizeof grant.text, "%s %s%.*s", role_name(level),
                   has_topic ? "topic " : "", (int)name.size_bytes, (const char *)name.data);
    return grant;
}

struct id_grant_text grants_for_id(enum role level, struct slice id) {
    struct id_grant_text grant;
    char *at = stpcpy(stpcpy(grant.text, role_name(level)), " ");
    const char *end = at + GRANTS_ADVISED_BYTES;
    size_t i = 0;
    for (; i < id.size_bytes; i++) {
        bool stays = is_plain(id.data[i]) && (i > 0 || id.data[i] != '#'); /* begins a comment */
        if (at + (stays ? 1 : ESCAPE_BYTES) > end) break;
        at += snprintf(at, ESCAPE_BYTES + 1, stays ? "%c" : "%%%02X", id.data[i]);
    }
    (void)stpcpy(at, i < id.size_bytes ? "*" : "");
    return grant;
}

/* ---- Lists */

/* Takes the first grant from a list. Returns false at its end. */
static bool take(const char **grants, struct grant *g) {
    const char *text = *grants;
    if (!*text) return false;
    size_t n = strcspn(text, " ");
    *grants += n + (text[n] != '\0');
    *g = (struct grant){.level = ROLE_NONE};
    if (n < 3 || !strchr(":%=", text[1])) return true;
    g->has_escapes = text[1] == '%';
    for (enum role role = ROLE_READ; role <= ROLE_ADMIN; role++)
        if (text[0] == letters[role] || text[0] == topic_letters[role]) g->level = role;
    set_pattern(g, (struct slice){(const uint8_t *)text + 2, n - 2},
                text[0] == topic_letters[g->level]);
    g->log = g->name;
    if (text[1] == '=' && g->form == ONE_NAME)
        (void)topics_split_suffix(g->name, TOPICS_FIRST_SUFFIX, &g->log);
    return true;
}

static bool begins_with(struct slice name, struct slice prefix) {
    return name.size_bytes >= prefix.size_bytes &&
           !memcmp(name.data, prefix.data, prefix.size_bytes);
}

/* Returns true if the grant is for a topic, and the name begins like its further partitions. */
static bool is_among_partitions(const struct grant *g, struct slice name) {
    return g->form == TOPIC && name.size_bytes > g->name.size_bytes &&
           name.data[g->name.size_bytes] == '#' && begins_with(name, g->name);
}

static bool is_partition(struct slice log) {
    struct log_name name = {""};
    if (!name_is_valid(log)) return false;
    memcpy(name.text, log.data, log.size_bytes);
    return topics_split_name(name.text, &(struct slice){0}, &(uint64_t){0});
}

static bool applies(const struct grant *g, struct slice name) {
    if (is_among_partitions(g, name))
        return is_partition(name) || topics_split_mark(name, &(struct slice){0}) ||
               topics_split_all(name, &(struct slice){0});
    return name.size_bytes > 0 && (g->form == PREFIX || name.size_bytes == g->name.size_bytes) &&
           begins_with(name, g->name);
}

/* Returns false for a grant that no access file can have. */
static bool is_sound(const struct grant *g) {
    return g->form != TOPIC || topics_is_name(g->name);
}

static enum role find_level(const char *grants, struct slice name, bool is_log) {
    enum role highest = ROLE_NONE;
    for (struct grant g; take(&grants, &g);) {
        uint8_t id[ID_BYTES];
        if (is_log ? g.has_escapes : g.form == TOPIC) continue;
        if (is_log) g.name = g.log;
        if (g.has_escapes && (g.name = unescape(g.name, id)).size_bytes == 0) continue;
        if (g.level > highest && applies(&g, name) && is_sound(&g)) highest = g.level;
    }
    return highest;
}

enum role grants_level(const char *grants, struct slice log) {
    return find_level(grants, log, true);
}

enum role grants_id_level(const char *grants, struct slice id) {
    return find_level(grants, id, false);
}

enum role grants_highest(const char *grants) {
    enum role highest = ROLE_NONE;
    for (struct grant g; take(&grants, &g);)
        if (g.level > highest && is_sound(&g)) highest = g.level;
    return highest;
}

bool grants_next(const char *grants, struct slice log, struct slice *next) {
    bool is_found = false;
    for (struct grant g; take(&grants, &g);) {
        if (is_among_partitions(&g, log)) { /* "a#1x" lies between "a#1" and "a#2" */
            *next = log;
            return true;
        }
        if (slice_compare(log, g.log) >= 0 || (is_found && slice_compare(g.log, *next) >= 0))
            continue;
        *next = g.log;
        is_found = true;
    }
    return is_found;
}

bool grants_rename(char *grants, bool (*is_renamed)(void *user, struct slice log), void *user) {
    bool has_changed = false;
    const char *rest = grants;
    struct grant g;
    for (char *at = grants; take(&rest, &g); at = grants + (rest - grants)) {
        if (g.level == ROLE_NONE || g.form != ONE_NAME || g.has_escapes) continue;
        const char sign = is_renamed(user, g.name) ? '=' : ':';
        has_changed |= at[1] != sign;
        at[1] = sign;
    }
    return has_changed;
}
