#include "client/cli/import/append_values.h"

#include <ctype.h>
#include <errno.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <yajl/yajl_parse.h>

#include "base/error.h"
#include "base/json.h"

/* ---- Syntax */

struct parser {
    struct slice text;
    value_visitor *visit;
    void *user;
    replog_error *err;
    yajl_handle yajl;
    size_t depth;
    size_t end; /* of the last token at the depths 0 and 1 */
    struct value name;
    replog_status status;
    bool has_ended;
};

static replog_status malformed(const struct parser *p, size_t at, const char *cause) {
    return error_set(p->err, REPLOG_INVALID_ARGUMENT,
                     "expected one JSON object in UTF-8; byte %zu: %.*s", at + 1,
                     (int)strcspn(cause, "\n"), cause);
}

/* Returns the place of the first byte from `at` on that is neither white space nor in `also`. */
static size_t skip(struct slice text, size_t at, const char *also) {
    for (uint8_t byte; at < text.size_bytes && (byte = text.data[at]); at++)
        if (!isspace(byte) && !strchr(also, byte)) break;
    return at;
}

int value_first_byte(struct slice text) {
    size_t at = skip(text, 0, "");
    return at < text.size_bytes ? text.data[at] : -1;
}

/* Returns the text from the last token at depth 1 to the present place. */
static struct slice take_text(struct parser *p) {
    size_t begin = skip(p->text, p->end, ",:");
    p->end = yajl_get_bytes_consumed(p->yajl);
    return (struct slice){p->text.data + begin, p->end - begin};
}

/* YAJL would silently replace half of a surrogate pair. The escapes of `text` are complete. */
static bool has_lone_surrogate(struct slice text) {
    bool needs_low = false;
    if (!memmem(text.data, text.size_bytes, "\\u", 2)) return false;
    for (size_t i = 0; i < text.size_bytes; i++) {
        const uint8_t *b = text.data + i;
        bool is_surrogate = b[0] == '\\' && b[1] == 'u' && tolower(b[2]) == 'd' && b[3] >= '8';
        bool is_low = is_surrogate && tolower(b[3]) >= 'c';
        if (is_low != needs_low) return true;
        needs_low = is_surrogate && !is_low;
        i += is_surrogate ? 5 : b[0] == '\\';
    }
    return false;
}

static struct value take_string(struct parser *p, const uint8_t *bytes, size_t size_bytes) {
    const struct value v = {IS_STRING, take_text(p), blob_new(size_bytes + 1)};
    if (!v.string) {
        p->status = error_no_memory(p->err, "a string");
    } else if (has_lone_surrogate(v.text)) {
        p->status = malformed(p, p->end - 1, "a string has half of a Unicode surrogate pair");
    } else {
        memcpy(v.string->data, bytes, size_bytes);
        v.string->data[size_bytes] = '\0';
        v.string->size_bytes = size_bytes;
    }
    return v;
}

/* The callbacks of YAJL return 0 to stop it. */
static int pass_on(struct parser *p, struct value v) {
    if (!p->status) p->status = p->visit(p->user, &p->name, &v);
    blob_unref(v.string);
    blob_unref(p->name.string);
    p->name = (struct value){0};
    return !p->status;
}

static int on_scalar(struct parser *p, struct value v) {
    if (p->depth > 1) return 1;
    v.text = take_text(p);
    return pass_on(p, v);
}

static int on_null(void *p) {
    return on_scalar(p, (struct value){.kind = IS_NULL});
}

static int on_boolean(void *p, int is_true) {
    return on_scalar(p, (struct value){.kind = is_true ? IS_TRUE : IS_FALSE});
}

static int on_number(void *p, const char *digits, size_t n) {
    (void)digits;
    (void)n;
    return on_scalar(p, (struct value){.kind = IS_NUMBER});
}

static int on_string(void *user, const uint8_t *bytes, size_t size_bytes) {
    struct parser *p = user;
    return p->depth > 1 || pass_on(p, take_string(p, bytes, size_bytes));
}

static int on_name(void *user, const uint8_t *bytes, size_t size_bytes) {
    struct parser *p = user;
    if (p->depth == 1) p->name = take_string(p, bytes, size_bytes);
    return !p->status;
}

static int on_open(void *user) {
    struct parser *p = user;
    if (p->depth++ == 0) (void)take_text(p);
    return 1;
}

static int on_close(void *user) {
    struct parser *p = user;
    p->has_ended = --p->depth == 0;
    if (p->has_ended) (void)take_text(p);
    return p->has_ended || on_scalar(p, (struct value){.kind = IS_NESTED});
}

static replog_status parse(struct parser *p) {
    (void)yajl_config(p->yajl, yajl_dont_validate_strings, 1);
    (void)yajl_config(p->yajl, yajl_allow_trailing_garbage, 1);
    if (yajl_parse(p->yajl, p->text.data, p->text.size_bytes) == yajl_status_error) {
        uint8_t *cause = yajl_get_error(p->yajl, 0, NULL, 0);
        p->status = malformed(p, yajl_get_bytes_consumed(p->yajl), cause ? (char *)cause : "");
        yajl_free_error(p->yajl, cause);
    }
    if (p->status) return p->status;
    if (!p->has_ended) return malformed(p, p->text.size_bytes, "the object is cut off");
    size_t end = skip(p->text, p->end, "");
    return end == p->text.size_bytes ? REPLOG_OK
                                     : malformed(p, end, "expected the end of the line");
}

replog_status value_each(struct slice text, value_visitor *visit, void *user, replog_error *err) {
    static const yajl_callbacks callbacks = {on_null,   on_boolean, NULL,    NULL,
                                             on_number, on_string,  on_open, on_name,
                                             on_close,  on_open,    on_close};
    struct parser p = {.text = text, .visit = visit, .user = user, .err = err};
    int first = value_first_byte(text);
    if (first != '{' && first != '[') return malformed(&p, skip(text, 0, ""), "expected '{'");
    p.yajl = yajl_alloc(&callbacks, NULL, &p);
    replog_status status = parse(&p);
    blob_unref(p.name.string);
    yajl_free(p.yajl);
    return status;
}

replog_status value_each_in_utf8(struct slice text, value_visitor *visit, void *user,
                                 replog_error *err) {
    if (json_is_utf8(text.data, text.size_bytes)) return value_each(text, visit, user, err);
    return error_set(err, REPLOG_INVALID_ARGUMENT,
                     "expected one JSON object in UTF-8: convert the input, as with 'iconv -f "
                     "WINDOWS-1252 -t UTF-8', or write other bytes as \"value_b64\"");
}

/* ---- Conversions */

bool value_is_set(const struct value *v) {
    return v->kind > IS_NULL;
}

struct slice value_string(const struct value *v) {
    return v->string ? (struct slice){v->string->data, v->string->size_bytes} : (struct slice){0};
}

bool value_to_integer(const struct value *v, enum rounding rounding, int64_t *number) {
    char digits[24] = "", *end;
    struct slice text = v->kind == IS_NUMBER ? v->text : value_string(v);
    if (!text.size_bytes) return false;
    if (text.size_bytes < sizeof digits) memcpy(digits, text.data, text.size_bytes);
    errno = 0;
    *number = strtoll(digits, &end, 10);
    if ((size_t)(end - digits) == text.size_bytes) return errno == 0;
    if (v->kind != IS_NUMBER) return false;
    /* Forms like 5e3 need an exact double. A bracket, a comma or a blank follows the number. */
    double real = strtod((const char *)text.data, NULL);
    if (real <= -0x1p53 || real >= 0x1p53) return false;
    *number = (int64_t)real;
    if (rounding == ROUND_UP) *number += (double)*number < real;
    if (rounding == ROUND_DOWN) *number -= (double)*number > real;
    return rounding != ROUND_NEVER || (double)*number == real;
}

static void write_compact(struct slice text, struct buffer *out) {
    bool in_string = false, is_escaped = false;
    buffer_clear(out);
    uint8_t *to = buffer_extend(out, text.size_bytes);
    if (!to) return;
    for (size_t i = 0; i < text.size_bytes; i++) {
        uint8_t byte = text.data[i];
        if (in_string || byte > ' ') *to++ = byte;
        if (byte == '"' && !is_escaped) in_string = !in_string;
        is_escaped = !is_escaped && byte == '\\';
    }
    out->size_bytes = (size_t)(to - out->data);
}

static replog_status add_byte(void *user, const struct value *name, const struct value *v) {
    int64_t byte;
    if (name->kind || v->kind != IS_NUMBER || !value_to_integer(v, ROUND_NEVER, &byte) ||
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
    if (v->string)
        buffer_append(out, v->string->data, v->string->size_bytes);
    else if (value_each(v->text, note_member, &b, NULL) || !b.has_type ||
             value_each(b.data, add_byte, out, NULL))
        write_compact(v->text, out);
}

/* OpenSSL alone accepts '=' in any place. */
bool value_from_base64(const struct value *v, struct buffer *out) {
    const char *text = value_chars(v);
    size_t size_bytes = value_string(v).size_bytes;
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
