#include "client/kafka_import/net/properties.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "base/json.h"
#include "base/parsers/text_file.h"

enum { PEM_LINE_BYTES = 64, FILE_BYTES = 4 << 20 };

void properties_free(struct properties *all) {
    for (size_t i = 0; i < all->n; i++) {
        free(all->items[i].name);
        free(all->items[i].value);
    }
    free(all->items);
}

replog_status properties_read_file(const char *path, struct buffer *content, replog_error *err) {
    FILE *file = fopen(path, "rbe");
    if (!file)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "cannot open %s: %s", path, strerror(errno));
    uint8_t *room = buffer_extend(content, FILE_BYTES);
    if (room) content->size_bytes = fread(room, 1, FILE_BYTES, file);
    bool is_whole = room && feof(file);
    (void)fclose(file);
    if (is_whole) return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT, "%s is no readable file of up to 4 MiB", path);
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

static bool is_unit(const char *at) {
    return strncmp(at, "\\u", 2) == 0 && strspn(at + 2, "0123456789abcdefABCDEF") >= 4;
}

/* Takes a series of \uXXXX, which is UTF-16. Returns false if it has half a character. */
static bool take_units(const char **at, struct buffer *out) {
    struct buffer units = {0};
    buffer_append(&units, "\xfe\xff", 2);
    for (; is_unit(*at); *at = skip_breaks(*at + 6))
        for (const char *digits = *at + 2; digits < *at + 6; digits += 2)
            buffer_u8(&units, (uint8_t)strtol((char[]){digits[0], digits[1], '\0'}, NULL, 16));
    replog_status status =
        text_decode_all(NULL, (struct slice){units.data, units.size_bytes}, out, NULL);
    out->failed |= units.failed;
    buffer_free(&units);
    return status == REPLOG_OK;
}

/* Takes the text before the first of `ends` that has no backslash. */
static replog_status take_text(const char **from, const char *ends, char **text,
                               replog_error *err) {
    static const char letters[] = "tnrf", controls[] = "\t\n\r\f";
    struct buffer out = {0};
    const char *at = *from;
    bool is_sound = true;
    while (is_sound && *(at = skip_breaks(at)) && !strchr(ends, *at)) {
        if (is_unit(at)) {
            is_sound = take_units(&at, &out);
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
    *text = (char *)out.data;
    if (out.failed) return error_no_memory(err, "the properties");
    if (is_sound && json_is_utf8(out.data, out.size_bytes)) return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT,
                     "a character is malformed: write it as \\uXXXX, or as a pair of these");
}

/* `is_ambiguous`: an editor would show other characters than Java reads, beyond those of ASCII. */
static replog_status take_entry(const char **at, bool is_ambiguous, struct property *p,
                                replog_error *err) {
    const char *first = *at;
    replog_status status = take_text(at, "=: \t\f\r\n", &p->name, err);
    *at = skip_breaks(skip_blanks(*at));
    *at = skip_blanks(*at + (**at == '=' || **at == ':'));
    if (!status) status = take_text(at, "\r\n", &p->value, err);
    for (; !status && is_ambiguous && first < *at; first++)
        if (!isascii(*first))
            return error_set(err, REPLOG_INVALID_ARGUMENT,
                             "it has UTF-8, but Java's properties are Latin-1: write other "
                             "characters than ASCII as \\uXXXX, or add a byte order mark");
    return status;
}

replog_status properties_parse(struct properties *all, struct slice file, replog_error *err) {
    struct buffer text = {0};
    replog_error why;
    replog_status status = text_decode_all("ISO-8859-1", file, &text, err);
    const char *at = status ? "" : (const char *)text.data, *counted = at;
    if (!status && strlen(at) < text.size_bytes)
        status = error_set(err, REPLOG_INVALID_ARGUMENT,
                           "it is binary, or in UTF-16 without a byte order mark: save the "
                           "properties as Latin-1");
    /* UTF-8 with a mark has become shorter. */
    bool is_ambiguous =
        text.size_bytes > file.size_bytes && json_is_utf8(file.data, file.size_bytes);
    for (size_t line = 1; !status && *(at += strspn(at, " \t\f\r\n"));) {
        for (; counted < at; counted++)
            line += *counted == '\n' || (*counted == '\r' && counted[1] != '\n');
        if (*at == '#' || *at == '!') {
            at += strcspn(at, "\r\n");
        } else if (!ARRAY_GROW(all->items, all->n, all->capacity)) {
            status = error_no_memory(err, "the properties");
        } else {
            all->items[all->n] = (struct property){.line = line};
            if (take_entry(&at, is_ambiguous, &all->items[all->n++], &why))
                status = error_set(err, why.status, "line %zu: %s", line, why.text);
        }
    }
    buffer_free(&text);
    return status;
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

const char *properties_take_value(struct properties *all, const char *name) {
    const char *value = properties_take(all, name);
    return value && *value ? value : NULL;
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
