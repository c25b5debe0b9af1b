#include "client/cli/data/append_json.h"

#include <errno.h>
#include <jansson.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "base/error.h"
#include "record/control_record.h"
#include "wire/consumer.h"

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

enum field {
    OP,
    KEY,
    KEY_B64,
    VALUE,
    VALUE_B64,
    ENDS_BATCH,
    SEQ,
    AS_OF_SEQ,
    LOG,
    IF,
    HEADERS,
    EVENT_TIME_MS,
    TTL_MS,
    DELAY_MS,
    AT_MS,
    EMPTY_KEY,
    NULL_VALUE,
    TIMER,
    TTL, /* this and the next two only cause a warning */
    DELAY,
    AT,
    NAME, /* this and the next one are only in a header */
    NAME_B64,
    N_FIELDS
};
static const char *const names[N_FIELDS] = {
    "op",     "key",       "key_b64", "value",     "value_b64",  "ends_batch",
    "seq",    "as_of_seq", "log",     "if",        "headers",    "event_time_ms",
    "ttl_ms", "delay_ms",  "at_ms",   "empty_key", "null_value", "timer",
    "ttl",    "delay",     "at",      "name",      "name_b64"};
enum { MAX_DEPTH = JSON_PARSER_MAX_DEPTH };

struct value {
    json_t *json;      /* NULL: absent. Arrays and objects are stored as null */
    struct slice text; /* as it is in the line */
};

struct parser {
    struct slice text;
    size_t at;
    bool is_item; /* the text is an object in an array of the line */
    struct value exact[N_FIELDS], other_case[N_FIELDS];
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
    /* Some numbers exceed the signed integers of Jansson. */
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
static struct value *place_of(struct parser *p, const json_t *name) {
    const char *text = json_string_value(name);
    for (enum field f = 0; f < (p->is_item ? N_FIELDS : NAME); f++) {
        if ((*text | ('a' - 'A')) != *names[f] || !is_text_in_any_case(name, names[f])) continue;
        if (strcmp(text, names[f]) == 0) return &p->exact[f];
        bool is_of_scan = !p->is_item && (f == SEQ || f == AS_OF_SEQ);
        return is_of_scan ? NULL : &p->other_case[f]; /* only replog itself writes a scan */
    }
    return NULL;
}

/* Parses a name with its colon. Sets *place, unless `place` is NULL. */
static replog_status parse_name(struct parser *p, struct value **place) {
    json_t *name = NULL;
    replog_status status =
        peek(p) == '"' ? parse_scalar(p, &name) : malformed(p, "expected a name in double quotes");
    if (status) return status;
    if (place && (*place = place_of(p, name)) && (*place)->json)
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
        struct value *place = NULL;
        replog_status status = is_object ? parse_name(p, depth ? NULL : &place) : REPLOG_OK;
        (void)peek(p);
        size_t begin = p->at;
        if (!status) status = parse_value(p, depth + 1, place ? &place->json : NULL);
        if (status) return status;
        if (place) place->text = (struct slice){p->text.data + begin, p->at - begin};
    } while (take(p, ','));
    if (take(p, end)) return REPLOG_OK;
    return malformed(p, is_object ? "expected ',' or '}'" : "expected ',' or ']'");
}

static void free_fields(struct parser *p) {
    for (enum field f = 0; f < N_FIELDS; f++) {
        json_decref(p->exact[f].json);
        json_decref(p->other_case[f].json);
    }
}

/* ---- Values */

/* Returns the value of a field. Prefers the name in lower case. */
static const struct value *find(const struct parser *p, enum field f) {
    return p->exact[f].json ? &p->exact[f] : &p->other_case[f];
}

/* Returns NULL if the field is absent. */
static const json_t *get(const struct parser *p, enum field f) {
    return find(p, f)->json;
}

/* Returns true if the field is present, and not null. */
static bool has(const struct parser *p, enum field f) {
    return get(p, f) && find(p, f)->text.data[0] != 'n';
}

static replog_status must_be(const struct parser *p, enum field f, const char *form) {
    return error_set(p->err, REPLOG_INVALID_ARGUMENT, "\"%s\" must be %s", names[f], form);
}

/* Returns false unless the value is a whole number. Forms like 5e3 need an exact double. */
static bool to_integer(const struct value *v, int64_t *number) {
    char *end;
    if (!json_is_number(v->json)) return false;
    errno = 0;
    *number = strtoll((const char *)v->text.data, &end, 10); /* a delimiter follows in the line */
    if ((const uint8_t *)end == v->text.data + v->text.size_bytes) return errno == 0;
    double real = json_number_value(v->json);
    if (real <= -0x1p53 || real >= 0x1p53) return false;
    *number = (int64_t)real;
    return (double)*number == real;
}

/* Returns 0 in *number for a field that is absent or null. */
static replog_status get_integer(const struct parser *p, enum field f, int64_t *number) {
    bool is_signed = f == EVENT_TIME_MS || f == AT_MS;
    *number = 0;
    if (!has(p, f) || (to_integer(find(p, f), number) && (is_signed || *number >= 0)))
        return REPLOG_OK;
    return must_be(p, f,
                   is_signed ? "a whole number of 64 bits, without quotes"
                             : "a whole number of 63 bits, without a sign or quotes");
}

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
    const struct value *fields =
        p->exact[f].json || p->exact[f + 1].json ? p->exact : p->other_case;
    const json_t *plain = fields[f].json, *coded = fields[f + 1].json;
    const char *name = names[f], *name_b64 = names[f + 1];
    if (!plain == !coded)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "%s needs either \"%s\" or \"%s\"",
                         p->is_item ? "it" : "record", name, name_b64);
    const char *text = json_string_value(plain ? plain : coded);
    size_t size_bytes = json_string_length(plain ? plain : coded);
    if (!text)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "\"%s\" must be a string",
                         plain ? name : name_b64);
    buffer_clear(out);
    if (plain) buffer_append(out, text, size_bytes);
    if (coded && !decode_base64(text, size_bytes, out))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "\"%s\" must be padded base64", name_b64);
    return out->failed ? error_no_memory(err, "a record") : REPLOG_OK;
}

/* Writes the field "log". Writes "" for the log of the defaults, which older members accept. */
static replog_status get_log(const struct parser *p, const struct append_defaults *defaults,
                             char log[REPLOG_MAX_NAME_BYTES + 1]) {
    const char *name = json_string_value(get(p, LOG));
    if (!name ||
        !name_is_valid((struct slice){(const uint8_t *)name, json_string_length(get(p, LOG))}))
        return must_be(p, LOG, "the name of a log: " NAME_RULES);
    bool is_default = defaults->log && strcmp(name, defaults->log) == 0;
    (void)snprintf(log, REPLOG_MAX_NAME_BYTES + 1, "%s", is_default ? "" : name);
    return REPLOG_OK;
}

/* ---- Headers, conditions and other extras */

/* Overwrites the key and the value of the line. */
static replog_status get_header(const struct parser *p, struct append_line *line) {
    struct buffer *name = &line->key, *value = &line->value;
    bool is_null = get(p, VALUE) && !has(p, VALUE) && !get(p, VALUE_B64);
    replog_status status = get_bytes(p, NAME, name, p->err);
    if (!status && !is_null) status = get_bytes(p, VALUE, value, p->err);
    if (status) return status;
    const char *bytes = value->data ? (const char *)value->data : "";
    return replog_extras_add_header(line->extras, (const char *)name->data, name->size_bytes,
                                    is_null ? NULL : bytes, is_null ? 0 : value->size_bytes,
                                    p->err);
}

static replog_status get_condition(const struct parser *p, const struct append_defaults *defaults,
                                   struct append_line *line) {
    if (line->n_conditions == REPLOG_MAX_CONDITIONS)
        return error_set(p->err, REPLOG_INVALID_ARGUMENT, "the limit is %u conditions: remove some",
                         REPLOG_MAX_CONDITIONS);
    if (!has(p, SEQ)) return must_be(p, SEQ, "the last seq of the key, or 0 for an absent key");
    struct line_condition *c = &line->conditions[line->n_conditions++];
    int64_t seq;
    replog_status status = get_integer(p, SEQ, &seq);
    c->seq = (uint64_t)seq;
    memcpy(c->log, line->log, sizeof c->log);
    if (!status && has(p, LOG)) status = get_log(p, defaults, c->log);
    return status ? status : get_bytes(p, KEY, &c->key, p->err);
}

/* Adds the items of HEADERS or IF to the line, one at a time. Their syntax is already checked. */
static replog_status get_items(const struct parser *p, enum field f,
                               const struct append_defaults *defaults, struct append_line *line) {
    if (!has(p, f)) return REPLOG_OK;
    const char *form = f == IF ? "an array like [{\"log\":\"a\",\"key\":\"k\",\"seq\":7}]"
                               : "an array like [{\"name\":\"a\",\"value\":\"b\"}]";
    struct parser array = {.text = find(p, f)->text};
    if (!take(&array, '[')) return must_be(p, f, form);
    for (size_t n = 1; !take(&array, ']'); n++) {
        (void)take(&array, ',');
        if (peek(&array) != '{') return must_be(p, f, form);
        replog_error cause;
        struct parser item = {.text = array.text, .at = array.at, .is_item = true, .err = &cause};
        replog_status status = parse_value(&item, 0, NULL);
        if (!status)
            status = f == IF ? get_condition(&item, defaults, line) : get_header(&item, line);
        free_fields(&item);
        if (status)
            return error_set(p->err, status, "item %zu of \"%s\": %s", n, names[f], cause.text);
        array.at = item.at;
    }
    return REPLOG_OK;
}

/* Sets the extra of a field from EVENT_TIME_MS to NULL_VALUE. */
static replog_status get_scalar_extra(const struct parser *p, enum field f, replog_extras *extras) {
    if (f == EMPTY_KEY) replog_extras_set_empty_key(extras, json_is_true(get(p, f)));
    if (f == NULL_VALUE) replog_extras_set_null_value(extras, json_is_true(get(p, f)));
    if (f == EMPTY_KEY || f == NULL_VALUE)
        return json_is_boolean(get(p, f)) ? REPLOG_OK : must_be(p, f, "true or false");
    int64_t ms;
    replog_status status = get_integer(p, f, &ms);
    if (status) return status;
    if (f == TTL_MS) return replog_extras_set_ttl(extras, (uint64_t)ms, p->err);
    if (f == DELAY_MS) return replog_extras_set_delay(extras, (uint64_t)ms, p->err);
    if (f == AT_MS) return replog_extras_set_due(extras, ms, p->err);
    replog_extras_set_event_time(extras, ms);
    return REPLOG_OK;
}

static bool looks_like_seconds(const struct parser *p, enum field f) {
    double number = json_number_value(get(p, f));
    return number >= 1e9 && number < 1e10;
}

/* Returns true for a line of `wal dump`. Its "log" is the origin of the record. */
static bool is_dumped(const struct parser *p) {
    return get(p, SEQ) && get(p, OP) && json_is_string(get(p, LOG));
}

static replog_status get_extras(const struct parser *p, const struct append_defaults *defaults,
                                struct append_line *line) {
    if (!line->extras) line->extras = replog_extras_new();
    if (!line->extras) return error_no_memory(p->err, "a record");
    bool has_timer = has(p, DELAY_MS) || has(p, AT_MS);
    replog_status status =
        replog_extras_copy(line->extras, has_timer ? defaults->immediate : defaults->all, p->err);
    if (line->kind == APPEND_LINE_DELETE) replog_extras_clear_ttl(line->extras);
    if (has(p, LOG) && !json_is_string(get(p, LOG))) /* data of other programs may have that */
        line->warning = "\"log\" is ignored unless it is a string";
    if (looks_like_seconds(p, EVENT_TIME_MS) || looks_like_seconds(p, AT_MS))
        line->warning = "\"event_time_ms\" or \"at_ms\" lies in 1970: multiply seconds by 1000";
    if ((defaults->log || has(p, LOG)) && (has(p, TTL) || has(p, DELAY) || has(p, AT)))
        line->warning =
            "\"ttl\", \"delay\" and \"at\" are ignored: give a number as \"ttl_ms\", \"delay_ms\" or \"at_ms\"";
    bool ignores_log = is_dumped(p) && defaults->log;
    if (ignores_log && strcmp(json_string_value(get(p, LOG)), defaults->log) != 0)
        line->warning = "\"log\" is ignored in a line with \"seq\", which goes to the log of --log";
    if (!status && !ignores_log && json_is_string(get(p, LOG)))
        status = get_log(p, defaults, line->log);
    if (!status && line->log[0]) status = replog_extras_set_log(line->extras, line->log, p->err);
    for (enum field f = EVENT_TIME_MS; !status && f <= NULL_VALUE; f++)
        if (has(p, f)) status = get_scalar_extra(p, f, line->extras);
    return status ? status : get_items(p, HEADERS, defaults, line);
}

/* ---- Records */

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
    int op = op_of(get(p, OP)), other = op_of(p->other_case[OP].json);
    if (!op) return error_set(err, REPLOG_INVALID_ARGUMENT, "\"op\" must be \"PUT\" or \"DELETE\"");
    if (other && other != op)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "\"op\" occurs again in another letter case, with another value");
    *kind = op == REPLOG_OP_PUT      ? APPEND_LINE_PUT
            : op == REPLOG_OP_DELETE ? APPEND_LINE_DELETE
                                     : APPEND_LINE_MARKER;
    return REPLOG_OK;
}

static replog_status get_line(const struct parser *p, const struct append_defaults *defaults,
                              struct append_line *line, replog_error *err) {
    const json_t *ends = get(p, ENDS_BATCH);
    if (ends && !json_is_boolean(ends))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "\"ends_batch\" must be true or false");
    line->has_ends_batch = ends != NULL;
    line->ends_batch = json_is_true(ends);
    replog_status status = get_kind(p, &line->kind, err);
    if (status) return status;
    if (is_dumped(p) && is_text_in_any_case(get(p, TIMER), "set")) {
        line->kind = APPEND_LINE_MARKER;
        line->warning =
            "records for later are only imported from the lines in which they have fired";
    }
    if (line->kind == APPEND_LINE_MARKER || line->kind == APPEND_LINE_SCAN_END)
        return has(p, IF) ? must_be(p, IF, "in the line of a PUT or DELETE") : REPLOG_OK;
    status = get_extras(p, defaults, line);
    if (!status) status = get_items(p, IF, defaults, line);
    if (!status) status = get_bytes(p, KEY, &line->key, err);
    if (status || line->kind == APPEND_LINE_DELETE) return status;
    return get_bytes(p, VALUE, &line->value, err);
}

static void free_conditions(struct append_line *line) {
    while (line->n_conditions) buffer_free(&line->conditions[--line->n_conditions].key);
}

void append_line_free(struct append_line *line) {
    free_conditions(line);
    buffer_free(&line->key);
    buffer_free(&line->value);
    replog_extras_free(line->extras);
}

replog_status append_json_parse(struct slice text, const struct append_defaults *defaults,
                                struct append_line *line, replog_error *err) {
    line->kind = APPEND_LINE_EMPTY;
    line->has_ends_batch = line->ends_batch = false;
    line->warning = NULL;
    line->log[0] = '\0';
    free_conditions(line);
    struct parser p = {.text = text, .err = err};
    int first = peek(&p);
    if (first < 0) return REPLOG_OK;
    if (first == '[')
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "expected an object, got an array: split it with jq -c '.[]'");
    replog_status status = first == '{' ? parse_value(&p, 0, NULL) : malformed(&p, "expected '{'");
    if (!status && peek(&p) >= 0) status = malformed(&p, "expected the end of the line");
    if (!status) status = get_line(&p, defaults, line, err);
    free_fields(&p);
    return status;
}
