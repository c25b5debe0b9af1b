#include "client/cli/import/append_values.h"

#include <ctype.h>
#include <errno.h>
#include <openssl/evp.h>
#include <stdlib.h>

#include "base/error.h"

/* ---- Syntax */

struct parser {
    struct slice text;
    size_t at;
    value_visitor *visit;
    void *user;
    replog_error *err;
    bool takes_bytes; /* strings need not be UTF-8 */
};

static replog_status malformed(const struct parser *p, const char *cause) {
    return error_set(p->err, REPLOG_INVALID_ARGUMENT,
                     "expected one JSON object in UTF-8; byte %zu: %s", p->at + 1, cause);
}

/* Skips white space. Returns the next byte, or -1 at the end. */
static int peek(struct parser *p) {
    for (; p->at < p->text.size_bytes; p->at++) {
        uint8_t byte = p->text.data[p->at];
        if (byte != ' ' && byte != '\t' && byte != '\r' && byte != '\n') return byte;
    }
    return -1;
}

static bool take(struct parser *p, int byte) {
    if (peek(p) != byte) return false;
    p->at++;
    return true;
}

/* Decodes the escape after a backslash, and moves *at to its last byte. Returns -1 unless it is
 * one for ASCII. */
static int unescape(struct slice text, size_t *at) {
    static const char letters[] = "\"\\/bfnrt", bytes[] = "\"\\/\b\f\n\r\t";
    const uint8_t *b = text.data + *at;
    size_t left = text.size_bytes - *at;
    const char *letter = left && *b ? strchr(letters, *b) : NULL;
    if (letter) return bytes[letter - letters];
    if (left < 5 || memcmp(b, "u00", 3) != 0 || b[3] < '0' || b[3] > '7' || !isxdigit(b[4]))
        return -1;
    *at += 4;
    return (int)strtol((const char[]){(char)b[3], (char)b[4], '\0'}, NULL, 16);
}

/* Parses a string whose bytes above ASCII stand for themselves. Returns NULL for other text. */
static json_t *parse_bytes(struct parser *p) {
    struct buffer bytes = {0};
    json_t *string = NULL;
    for (size_t at = p->at + 1; at < p->text.size_bytes && p->text.data[at] >= ' '; at++) {
        int byte = p->text.data[at];
        if (byte == '"') {
            if (!bytes.failed)
                string = json_stringn_nocheck((const char *)bytes.data, bytes.size_bytes);
            if (string) p->at = at + 1;
            break;
        }
        if (byte == '\\') {
            at++;
            byte = unescape(p->text, &at);
        }
        if (byte < 0) break;
        buffer_u8(&bytes, (uint8_t)byte);
    }
    buffer_free(&bytes);
    return string;
}

static replog_status parse_scalar(struct parser *p, json_t **value) {
    /* Some numbers exceed the signed integers of Jansson. */
    size_t flags =
        JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL;
    json_error_t error;
    *value =
        json_loadb((const char *)p->text.data + p->at, p->text.size_bytes - p->at, flags, &error);
    if (*value)
        p->at += (size_t)error.position;
    else if (p->takes_bytes && peek(p) == '"')
        *value = parse_bytes(p);
    return *value ? REPLOG_OK : malformed(p, error.text);
}

/* Parses a name with its colon. */
static replog_status parse_name(struct parser *p, struct value *name) {
    if (peek(p) != '"') return malformed(p, "expected a name in double quotes");
    replog_status status = parse_scalar(p, &name->json);
    return status || take(p, ':') ? status : malformed(p, "expected ':'");
}

/* Parses a value into *json. Visits its members if `depth` is 0. */
static replog_status parse_value(struct parser *p, int depth, json_t **json) {
    bool is_object = take(p, '{');
    if (!is_object && !take(p, '[')) return parse_scalar(p, json);
    if (depth == JSON_PARSER_MAX_DEPTH)
        return malformed(p, "arrays and objects are nested too deeply");
    *json = json_null();
    int end = is_object ? '}' : ']';
    if (take(p, end)) return REPLOG_OK;
    do {
        struct value name = {0}, v = {0};
        replog_status status = is_object ? parse_name(p, &name) : REPLOG_OK;
        (void)peek(p);
        size_t begin = p->at;
        if (!status) status = parse_value(p, depth + 1, &v.json);
        v.text = (struct slice){p->text.data + begin, p->at - begin};
        if (!status && !depth) status = p->visit(p->user, &name, &v);
        json_decref(name.json);
        json_decref(v.json);
        if (status) return status;
    } while (take(p, ','));
    if (take(p, end)) return REPLOG_OK;
    return malformed(p, is_object ? "expected ',' or '}'" : "expected ',' or ']'");
}

static replog_status parse_text(struct parser p) {
    if (peek(&p) != '{' && peek(&p) != '[') return malformed(&p, "expected '{'");
    replog_status status = parse_value(&p, 0, &(json_t *){NULL});
    return status || peek(&p) < 0 ? status : malformed(&p, "expected the end of the line");
}

replog_status value_each(struct slice text, value_visitor *visit, void *user, replog_error *err) {
    return parse_text((struct parser){text, 0, visit, user, err, .takes_bytes = true});
}

replog_status value_each_in_utf8(struct slice text, value_visitor *visit, void *user,
                                 replog_error *err) {
    return parse_text((struct parser){text, 0, visit, user, err, .takes_bytes = false});
}

int value_first_byte(struct slice text) {
    return peek(&(struct parser){.text = text});
}

/* ---- Conversions */

bool value_is_set(const struct value *v) {
    return v->json && v->text.data[0] != 'n';
}

struct slice value_string(const struct value *v) {
    return (struct slice){(const uint8_t *)json_string_value(v->json), json_string_length(v->json)};
}

bool value_to_integer(const struct value *v, enum rounding rounding, int64_t *number) {
    char digits[24] = "", *end;
    struct slice text = json_is_number(v->json) ? v->text : value_string(v);
    if (!text.size_bytes) return false;
    if (text.size_bytes < sizeof digits) memcpy(digits, text.data, text.size_bytes);
    errno = 0;
    *number = strtoll(digits, &end, 10);
    if ((size_t)(end - digits) == text.size_bytes) return errno == 0;
    double real = json_number_value(v->json); /* forms like 5e3 need an exact double */
    if (!json_is_number(v->json) || real <= -0x1p53 || real >= 0x1p53) return false;
    *number = (int64_t)real;
    if (rounding == ROUND_UP) *number += (double)*number < real;
    if (rounding == ROUND_DOWN) *number -= (double)*number > real;
    return rounding != ROUND_NEVER || (double)*number == real;
}

static void write_compact(struct slice text, struct buffer *out) {
    bool in_string = false, is_escaped = false;
    buffer_clear(out);
    for (size_t i = 0; i < text.size_bytes; i++) {
        uint8_t byte = text.data[i];
        if (in_string || byte > ' ') buffer_u8(out, byte);
        if (byte == '"' && !is_escaped) in_string = !in_string;
        is_escaped = !is_escaped && byte == '\\';
    }
}

static replog_status add_byte(void *user, const struct value *name, const struct value *v) {
    int64_t byte;
    if (name->json || !json_is_number(v->json) || !value_to_integer(v, ROUND_NEVER, &byte) ||
        byte < 0 || byte > UINT8_MAX)
        return REPLOG_INVALID_ARGUMENT;
    buffer_u8(user, (uint8_t)byte);
    return REPLOG_OK;
}

/* The members of {"type":"Buffer","data":[1,2]}. */
struct node_buffer {
    bool has_type;
    struct slice data;
};

static bool value_is(const struct value *v, const char *text) {
    return slice_is(value_string(v), text);
}

static replog_status note_member(void *user, const struct value *name, const struct value *v) {
    struct node_buffer *b = user;
    if (value_is(name, "type") && value_is(v, "Buffer"))
        b->has_type = true;
    else if (value_is(name, "data") && value_first_byte(v->text) == '[')
        b->data = v->text;
    else
        return REPLOG_INVALID_ARGUMENT;
    return REPLOG_OK;
}

void value_to_bytes(const struct value *v, struct buffer *out) {
    struct node_buffer b = {0};
    buffer_clear(out);
    if (json_is_string(v->json))
        buffer_append(out, json_string_value(v->json), json_string_length(v->json));
    else if (value_each(v->text, note_member, &b, NULL) || !b.has_type ||
             value_each(b.data, add_byte, out, NULL))
        write_compact(v->text, out);
}

/* OpenSSL alone accepts '=' in any place. */
bool value_from_base64(const struct value *v, struct buffer *out) {
    const char *text = json_string_value(v->json);
    size_t size_bytes = json_string_length(v->json);
    if (!text) return false;
    buffer_clear(out);
    size_t digits =
        strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/");
    size_t padding = strspn(text + digits, "=");
    if (size_bytes % 4 || padding > 2 || digits + padding != size_bytes) return false;
    uint8_t *bytes = size_bytes ? buffer_extend(out, size_bytes / 4 * 3) : NULL;
    if (!bytes) return true; /* the caller checks out->failed */
    out->size_bytes -= padding;
    return EVP_DecodeBlock(bytes, (const uint8_t *)text, (int)size_bytes) >= 0;
}
