#include "client/import/properties.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/json.h"

enum { PEM_LINE_BYTES = 64 };

void properties_free(struct properties *all) {
    for (size_t i = 0; i < all->n; i++) {
        free(all->items[i].name);
        free(all->items[i].value);
    }
    free(all->items);
}

/* ---- Entries. The parser's text ends with a NUL. */

static const char *skip_blanks(const char *at) {
    return at + strspn(at, " \t\f");
}

/* Skips the ends of lines that a backslash continues. */
static const char *skip_breaks(const char *at) {
    while (at[0] == '\\' && (at[1] == '\r' || at[1] == '\n'))
        at = skip_blanks(at + (at[1] == '\r' && at[2] == '\n' ? 3 : 2));
    return at;
}

/* Takes the digits of \uXXXX. Returns -1 if there are none. */
static long take_unit(const char **at) {
    if (strncmp(*at, "\\u", 2) != 0 || strspn(*at + 2, "0123456789abcdefABCDEF") < 4) return -1;
    const char digits[] = {(*at)[2], (*at)[3], (*at)[4], (*at)[5], '\0'};
    *at += 6;
    return strtol(digits, NULL, 16);
}

static void put_utf8(struct buffer *out, long code) {
    static const uint8_t marks[] = {0, 0xc0, 0xe0, 0xf0};
    int n = (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
    buffer_u8(out, (uint8_t)(marks[n] | code >> 6 * n));
    while (n-- > 0) buffer_u8(out, (uint8_t)(0x80 | (code >> 6 * n & 0x3f)));
}

/* Returns the text before the first of `ends` that has no backslash; NULL if out of memory. */
static char *take_text(const char **from, const char *ends) {
    static const char letters[] = "tnrf", controls[] = "\t\n\r\f";
    struct buffer out = {0};
    const char *at = *from;
    while (*(at = skip_breaks(at)) && !strchr(ends, *at)) {
        long code = take_unit(&at);
        const char *after = at;
        long low = code >> 10 == 0x36 ? take_unit(&after) : -1;
        if (low >> 10 == 0x37) {
            code = 0x10000 + ((code & 0x3ff) << 10) + (low & 0x3ff);
            at = after;
        }
        if (code >= 0) {
            put_utf8(&out, code);
            continue;
        }
        bool is_escaped = *at == '\\';
        if (is_escaped && !*++at) break;
        const char *letter = is_escaped ? strchr(letters, *at) : NULL;
        buffer_u8(&out, (uint8_t)(letter ? controls[letter - letters] : *at));
        at++;
    }
    *from = at;
    while (out.size_bytes && isspace(out.data[out.size_bytes - 1])) /* as in Kafka */
        out.size_bytes--;
    buffer_u8(&out, 0);
    if (out.failed) buffer_free(&out);
    return (char *)out.data;
}

/* Java reads Latin-1, in which a text is hardly ever valid UTF-8. Returns NULL if out of memory. */
static char *to_utf8(struct slice text) {
    struct buffer out = {0};
    if (json_is_utf8(text.data, text.size_bytes))
        buffer_append(&out, text.data, text.size_bytes);
    else
        for (size_t i = 0; i < text.size_bytes; i++) put_utf8(&out, text.data[i]);
    buffer_u8(&out, 0);
    if (out.failed) buffer_free(&out);
    return (char *)out.data;
}

bool properties_parse(struct properties *all, struct slice text) {
    bool has_bom = text.size_bytes >= 3 && memcmp(text.data, "\xef\xbb\xbf", 3) == 0;
    char *copy = to_utf8(has_bom ? (struct slice){text.data + 3, text.size_bytes - 3} : text);
    bool is_whole = copy != NULL;
    const char *at = copy, *counted = copy;
    size_t line = 1;
    while (is_whole && *(at += strspn(at, " \t\f\r\n"))) {
        if (*at == '#' || *at == '!') {
            at += strcspn(at, "\r\n");
            continue;
        }
        if (!(is_whole = ARRAY_GROW(all->items, all->n, all->capacity))) break;
        struct property *p = &all->items[all->n++];
        for (; counted < at; counted++)
            line += *counted == '\n' || (*counted == '\r' && counted[1] != '\n');
        *p = (struct property){.name = take_text(&at, "=: \t\f\r\n"), .line = line};
        at = skip_breaks(skip_blanks(at));
        at = skip_blanks(at + (*at == '=' || *at == ':'));
        p->value = take_text(&at, "\r\n");
        is_whole = p->name && p->value;
    }
    free(copy);
    return is_whole;
}

const char *properties_take(struct properties *all, const char *name) {
    const char *value = NULL;
    for (struct property *p = all->items; p && p < all->items + all->n; p++) {
        if (strcmp(p->name, name) != 0) continue;
        p->is_taken = true;
        value = p->value;
    }
    return value;
}

bool properties_may_show_name(const struct property *p) {
    static const char *const words[] = {"acks", "retries", "debug", "username", "password"};
    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        if (strcmp(p->name, words[i]) == 0) return true;
    return *p->value && strchr(p->name, '.') &&
           !p->name[strspn(p->name, "abcdefghijklmnopqrstuvwxyz0123456789._-")];
}

/* ---- Values */

/* Takes a word, or a text in quotes. `out` may be NULL. */
static const char *take_token(const char *at, struct buffer *out) {
    const char quote[] = {*at == '"' || *at == '\'' ? *at : '\0', '\0'};
    for (at += *quote != 0; *at && !strchr(*quote ? quote : "=; \t\r\n", *at); at++) {
        if (*quote && at[0] == '\\' && at[1]) at++;
        if (out) buffer_u8(out, (uint8_t)*at);
    }
    return at + (*quote && *at);
}

bool properties_jaas_option(const char *jaas, const char *name, struct buffer *value) {
    static const char blanks[] = " \t\r\n";
    for (const char *at = jaas; *(at += strspn(at, blanks)) && *at != ';';) {
        const char *word = at;
        at = take_token(at, NULL);
        bool is_wanted = (size_t)(at - word) == strlen(name) && !strncmp(word, name, strlen(name));
        at += strspn(at, blanks);
        if (*at != '=') continue;
        at = take_token(at + 1 + strspn(at + 1, blanks), is_wanted ? value : NULL);
        if (!is_wanted) continue;
        buffer_u8(value, 0);
        return !value->failed;
    }
    return false;
}

void properties_mend_pem(const char *text, struct buffer *pem) {
    for (size_t column = 0; *text;) {
        const char *end = strncmp(text, "-----", 5) == 0 ? strstr(text + 5, "-----") : NULL;
        if (column && (end || column == PEM_LINE_BYTES)) {
            buffer_u8(pem, '\n');
            column = 0;
        }
        if (end) {
            buffer_printf(pem, "%.*s\n", (int)(end + 5 - text), text);
            text = end + 5;
        } else if (!isspace((unsigned char)*text++)) {
            buffer_u8(pem, (uint8_t)text[-1]);
            column++;
        }
    }
    buffer_u8(pem, 0);
}
