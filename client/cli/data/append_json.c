#include "client/cli/data/append_json.h"

#include <jansson.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <strings.h>

#include "base/error.h"

int append_op_named(struct slice name) {
    for (int op = 1; op <= UINT8_MAX; op++) {
        const char *known = replog_op_name((replog_op)op);
        if (*known != '?' && strlen(known) == name.size_bytes &&
            memcmp(known, name.data, name.size_bytes) == 0)
            return op;
    }
    return 0;
}

/* ---- Fields. Jansson parses only strings, numbers and literals. Its tree of a whole line would
 * need 230 bytes for each "{}" in a field that is ignored. */

enum field { OP, KEY, KEY_B64, VALUE, VALUE_B64, ENDS_BATCH, SEQ, AS_OF_SEQ, LOG, N_FIELDS };
static const char *const names[N_FIELDS] = {"op",         "key", "key_b64",   "value", "value_b64",
                                            "ends_batch", "seq", "as_of_seq", "log"};
enum { MAX_DEPTH = JSON_PARSER_MAX_DEPTH };

struct parser {
    struct slice text;
    size_t at;
    /* NULL: absent. Arrays and objects are stored as null. */
    json_t *exact[N_FIELDS], *other_case[N_FIELDS];
    replog_error *err;
};

static replog_status malformed(const struct parser *p, const char *cause) {
    return error_set(p->err, REPLOG_INVALID_ARGUMENT,
                     "expected one JSON object in UTF-8; byte %zu: %s", p->at + 1, cause);
}

/* Skips white space. Returns the next byte, or -1 at the end. */
static int peek(struct parser *p) {
    for (; p->at < p->text.size_bytes; p->at++) {
        uint8_t byte = p->text.data[p->at];
        if (byte != ' ' && byte != '\t' && byte != '\r') return byte;
    }
    return -1;
}

static bool take(struct parser *p, int byte) {
    if (peek(p) != byte) return false;
    p->at++;
    return true;
}

static replog_status parse_scalar(struct parser *p, json_t **value) {
    /* No number is used, and some exceed the signed integers of Jansson. */
    size_t flags =
        JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL;
    json_error_t error;
    *value =
        json_loadb((const char *)p->text.data + p->at, p->text.size_bytes - p->at, flags, &error);
    if (!*value) return malformed(p, error.text);
    p->at += (size_t)error.position;
    return REPLOG_OK;
}

static bool is_text_in_any_case(const json_t *string, const char *text) {
    return json_string_length(string) == strlen(text) &&
           strcasecmp(json_string_value(string), text) == 0;
}

/* Returns the place for the value of a field, or NULL if the field is ignored. */
static json_t **place_of(struct parser *p, const json_t *name) {
    for (enum field f = 0; f < N_FIELDS; f++) {
        if (!is_text_in_any_case(name, names[f])) continue;
        if (f == LOG && p->exact[f]) return NULL; /* it only causes a warning, and may repeat */
        if (strcmp(json_string_value(name), names[f]) == 0) return &p->exact[f];
        return f < SEQ ? &p->other_case[f] : NULL; /* only replog itself writes the others */
    }
    return NULL;
}

/* Parses a name with its colon. Sets *place, unless `place` is NULL. */
static replog_status parse_name(struct parser *p, json_t ***place) {
    json_t *name = NULL;
    replog_status status =
        peek(p) == '"' ? parse_scalar(p, &name) : malformed(p, "expected a name in double quotes");
    if (status) return status;
    if (place && (*place = place_of(p, name)) && **place)
        status = error_set(p->err, REPLOG_INVALID_ARGUMENT, "duplicate field \"%s\"",
                           json_string_value(name));
    json_decref(name);
    return status || take(p, ':') ? status : malformed(p, "expected ':'");
}

/* Parses a value, and stores it in *kept unless that is NULL. */
static replog_status parse_value(struct parser *p, int depth, json_t **kept) {
    bool is_object = take(p, '{');
    if (!is_object && !take(p, '[')) {
        json_t *ignored = NULL;
        replog_status status = parse_scalar(p, kept ? kept : &ignored);
        json_decref(ignored);
        return status;
    }
    if (depth == MAX_DEPTH) return malformed(p, "arrays and objects are nested too deeply");
    if (kept) *kept = json_null();
    int end = is_object ? '}' : ']';
    if (take(p, end)) return REPLOG_OK;
    do {
        json_t **place = NULL;
        replog_status status = is_object ? parse_name(p, depth ? NULL : &place) : REPLOG_OK;
        if (!status) status = parse_value(p, depth + 1, place);
        if (status) return status;
    } while (take(p, ','));
    if (take(p, end)) return REPLOG_OK;
    return malformed(p, is_object ? "expected ',' or '}'" : "expected ',' or ']'");
}

/* Returns the value of a field, or NULL. Prefers the name in lower case. */
static const json_t *get(const struct parser *p, enum field f) {
    return p->exact[f] ? p->exact[f] : p->other_case[f];
}

/* ---- Records */

/* Returns false unless `text` is padded base64. OpenSSL alone accepts '=' in any place. */
static bool decode_base64(const char *text, size_t size_bytes, struct buffer *out) {
    size_t digits =
        strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/");
    size_t padding = strspn(text + digits, "=");
    if (size_bytes % 4 || padding > 2 || digits + padding != size_bytes) return false;
    uint8_t *bytes = size_bytes ? buffer_extend(out, size_bytes / 4 * 3) : NULL;
    if (!bytes) return true; /* the caller checks out->failed */
    out->size_bytes -= padding;
    return EVP_DecodeBlock(bytes, (const uint8_t *)text, (int)size_bytes) >= 0;
}

/* Decodes the field `f`, or the one after it, which has base64. */
static replog_status get_bytes(const struct parser *p, enum field f, struct buffer *out,
                               replog_error *err) {
    json_t *const *fields = p->exact[f] || p->exact[f + 1] ? p->exact : p->other_case;
    const json_t *plain = fields[f], *coded = fields[f + 1];
    const char *name = names[f], *name_b64 = names[f + 1];
    if (!plain == !coded)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "record needs either \"%s\" or \"%s\"", name,
                         name_b64);
    const char *text = json_string_value(plain ? plain : coded);
    size_t size_bytes = json_string_length(plain ? plain : coded);
    if (!text)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "\"%s\" must be a string",
                         plain ? name : name_b64);
    if (plain) buffer_append(out, text, size_bytes);
    if (coded && !decode_base64(text, size_bytes, out))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "\"%s\" must be padded base64", name_b64);
    return out->failed ? error_no_memory(err, "a record") : REPLOG_OK;
}

/* Returns the operation that a value names, or 0. */
static int op_of(const json_t *field) {
    const uint8_t *name = (const uint8_t *)json_string_value(field);
    if (is_text_in_any_case(field, "put")) return REPLOG_OP_PUT;
    if (is_text_in_any_case(field, "delete")) return REPLOG_OP_DELETE;
    return name ? append_op_named((struct slice){name, json_string_length(field)}) : 0;
}

static replog_status get_kind(const struct parser *p, enum append_line_kind *kind,
                              replog_error *err) {
    if (!get(p, OP)) {
        *kind = get(p, SEQ) ? APPEND_LINE_SCAN_PAIR : APPEND_LINE_PUT;
        if (!get(p, KEY) && !get(p, KEY_B64) && get(p, AS_OF_SEQ)) *kind = APPEND_LINE_SCAN_END;
        return REPLOG_OK;
    }
    int op = op_of(get(p, OP)), other = op_of(p->other_case[OP]);
    if (!op) return error_set(err, REPLOG_INVALID_ARGUMENT, "\"op\" must be \"PUT\" or \"DELETE\"");
    if (other && other != op)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "\"op\" occurs again in another letter case, with another value");
    *kind = op == REPLOG_OP_PUT      ? APPEND_LINE_PUT
            : op == REPLOG_OP_DELETE ? APPEND_LINE_DELETE
                                     : APPEND_LINE_MARKER;
    return REPLOG_OK;
}

static replog_status get_line(const struct parser *p, struct append_line *line, replog_error *err) {
    const json_t *ends = get(p, ENDS_BATCH);
    if (ends && !json_is_boolean(ends))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "\"ends_batch\" must be true or false");
    line->has_ends_batch = ends != NULL;
    line->ends_batch = json_is_true(ends);
    const char *log = json_string_value(get(p, LOG));
    if (log && json_string_length(get(p, LOG)) < sizeof line->log)
        (void)snprintf(line->log, sizeof line->log, "%s", log);
    replog_status status = get_kind(p, &line->kind, err);
    if (status || line->kind == APPEND_LINE_MARKER || line->kind == APPEND_LINE_SCAN_END)
        return status;
    status = get_bytes(p, KEY, &line->key, err);
    if (status || line->kind == APPEND_LINE_DELETE) return status;
    return get_bytes(p, VALUE, &line->value, err);
}

replog_status append_json_parse(struct slice text, struct append_line *line, replog_error *err) {
    *line = (struct append_line){.key = line->key, .value = line->value};
    buffer_clear(&line->key);
    buffer_clear(&line->value);
    struct parser p = {.text = text, .err = err};
    int first = peek(&p);
    if (first < 0) return REPLOG_OK;
    if (first == '[')
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "expected an object, got an array: split it with jq -c '.[]'");
    replog_status status = first == '{' ? parse_value(&p, 0, NULL) : malformed(&p, "expected '{'");
    if (!status && peek(&p) >= 0) status = malformed(&p, "expected the end of the line");
    if (!status) status = get_line(&p, line, err);
    for (enum field f = 0; f < N_FIELDS; f++) {
        json_decref(p.exact[f]);
        json_decref(p.other_case[f]);
    }
    return status;
}
