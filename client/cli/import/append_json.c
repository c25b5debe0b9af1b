#include "client/cli/import/append_json.h"

#include <stdio.h>
#include <strings.h>

#include "base/error.h"
#include "base/parsers/number.h"
#include "base/parsers/time_text.h"
#include "client/cli/import/append_names.h"
#include "client/cli/import/append_values.h"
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

bool append_is_from_kcat(struct slice text) {
    static const char first[] = "{\"topic\":\"", last[] = ",\"payload\":";
    return text.size_bytes > strlen(first) && memcmp(text.data, first, strlen(first)) == 0 &&
           memmem(text.data, text.size_bytes, last, strlen(last));
}

/* ---- Fields */

/* The fields of one object. */
struct parser {
    bool is_item;  /* the object is a header or a condition */
    bool is_topic; /* it is a record for a topic */
    bool is_from_kcat;
    struct value exact[N_FIELDS], other_case[N_FIELDS];
    struct value near_miss[N_FIELDS]; /* the first unknown name that resembles the field */
    struct value delete_mark;         /* the first unknown name with which other tools delete */
    replog_error *err;
};

#define REFUSE(p, ...) error_set((p)->err, REPLOG_INVALID_ARGUMENT, __VA_ARGS__)

static bool equals_in_any_case(const struct value *v, const char *text) {
    return value_string(v).size_bytes == strlen(text) && strcasecmp(value_chars(v), text) == 0;
}

static bool is_known(const struct parser *p, enum field f) {
    if (p->is_item) return f <= NAME_B64;
    return f < NAME || f == PARTITION || f == OFFSET || (p->is_topic && f > OFFSET && f < N_FIELDS);
}

static replog_status keep_field(void *user, const struct value *name, const struct value *v) {
    struct parser *p = user;
    enum field f = field_named(value_string(name));
    if (!is_known(p, f)) {
        f = value_is_set(v) ? field_resembling(value_string(name)) : N_FIELDS;
        if (f < N_FIELDS && !p->near_miss[f].kind) p->near_miss[f] = value_keep(name);
        if (!p->delete_mark.kind && value_is_set(v) &&
            field_marks_delete(value_string(name), v->string ? value_string(v) : v->text))
            p->delete_mark = value_keep(name);
        return REPLOG_OK;
    }
    const char *text = value_chars(name);
    bool is_exact = strcmp(text, field_names[f]) == 0;
    /* Only replog itself writes a scan. */
    if (!is_exact && !p->is_item && (f == SEQ || f == AS_OF_SEQ)) return REPLOG_OK;
    struct value *place = is_exact ? &p->exact[f] : &p->other_case[f];
    if (place->kind)
        return error_set(p->err, REPLOG_INVALID_ARGUMENT, "duplicate field \"%s\"", text);
    *place = value_keep(v);
    return REPLOG_OK;
}

static void free_fields(struct parser *p) {
    blob_unref(p->delete_mark.string);
    for (enum field f = 0; f < N_FIELDS; f++) {
        blob_unref(p->exact[f].string);
        blob_unref(p->other_case[f].string);
        blob_unref(p->near_miss[f].string);
    }
}

/* ---- Values */

/* Returns the value of a field. Prefers the name in lower case. */
static const struct value *find(const struct parser *p, enum field f) {
    return p->exact[f].kind ? &p->exact[f] : &p->other_case[f];
}

/* Returns true if the field is present, also as null. */
static bool is_given(const struct parser *p, enum field f) {
    return find(p, f)->kind != IS_ABSENT;
}

/* Returns true if the field is present, and not null. */
static bool has(const struct parser *p, enum field f) {
    return value_is_set(find(p, f));
}

/* Returns true for a line of an export. Its values are those of a stored record, however odd. */
static bool is_exported(const struct parser *p) {
    return has(p, SEQ) || has(p, OFFSET) || p->is_from_kcat;
}

static replog_status must_be(const struct parser *p, enum field f, const char *form) {
    return error_set(p->err, REPLOG_INVALID_ARGUMENT, "\"%s\" must be %s", field_names[f], form);
}

static replog_status get_integer(const struct parser *p, enum field f, int64_t *number) {
    bool is_signed = f == EVENT_TIME_MS || f == AT_MS;
    enum rounding rounding = f == SEQ ? ROUND_NEVER : f == EVENT_TIME_MS ? ROUND_DOWN : ROUND_UP;
    if (value_to_integer(find(p, f), rounding, number) && (is_signed || *number >= 0))
        return REPLOG_OK;
    return must_be(p, f,
                   is_signed ? "a whole number of 64 bits"
                             : "a whole number of 63 bits, without a sign");
}

/* Decodes the field `f`, or the one after it, which has base64. */
static replog_status get_bytes(const struct parser *p, enum field f, struct buffer *out,
                               replog_error *err) {
    const struct value *fields =
        value_is_set(&p->exact[f]) || value_is_set(&p->exact[f + 1]) ? p->exact : p->other_case;
    bool is_plain = value_is_set(&fields[f]), is_coded = value_is_set(&fields[f + 1]);
    if (is_given(p, f) && !is_plain && !is_coded)
        return must_be(p, f,
                       f == VALUE ? "a string, not null: write \"\", or \"op\":\"DELETE\""
                                  : "a string, not null: write \"\" for none");
    if (is_plain == is_coded)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "%s needs either \"%s\" or \"%s\"",
                         p->is_item ? "it" : "record", field_names[f], field_names[f + 1]);
    if (is_plain) value_to_bytes(&fields[f], out);
    if (is_coded && !value_from_base64(&fields[f + 1], out))
        return must_be(p, f + 1, "padded base64");
    return out->failed ? error_no_memory(err, "a record") : REPLOG_OK;
}

static bool has_key(const struct parser *p) {
    return has(p, KEY) || has(p, KEY_B64);
}

/* Returns the field with the value of a record. kcat calls it "payload". */
static enum field value_field(const struct parser *p) {
    return is_given(p, PAYLOAD) && !is_given(p, VALUE) && !is_given(p, VALUE_B64) ? PAYLOAD : VALUE;
}

/* Writes the field "log". Writes "" for the log of the defaults. */
static replog_status get_log(const struct parser *p, const struct append_defaults *defaults,
                             char log[REPLOG_MAX_NAME_BYTES + 1]) {
    const char *name = value_chars(find(p, LOG));
    if (!name || !name_is_valid(value_string(find(p, LOG))))
        return must_be(p, LOG, "the name of a log: " NAME_RULES);
    bool is_default = defaults->log && strcmp(name, defaults->log) == 0;
    (void)snprintf(log, REPLOG_MAX_NAME_BYTES + 1, "%s", is_default ? "" : name);
    return REPLOG_OK;
}

/* ---- Headers and conditions. The key and the value of the line hold those of each header. */

/* The state of a visit of HEADERS or IF. */
struct items {
    const struct append_defaults *defaults;
    struct append_line *line;
    size_t n, n_in_pair;
    bool is_flat;       /* the headers are ["a","b"], as kcat writes them */
    bool has_equals;    /* a name in that form has a '=' */
    size_t n_like_item; /* headers of an object that are called "name" or "value" */
    replog_error cause;
};

static replog_status add_header(struct append_line *line, bool is_null, replog_error *err) {
    const struct buffer *name = &line->key, *value = &line->value;
    if (name->failed || value->failed) return error_no_memory(err, "a header");
    const char *bytes = value->data ? (const char *)value->data : "";
    return replog_extras_add_header(line->extras, (const char *)name->data, name->size_bytes,
                                    is_null ? NULL : bytes, is_null ? 0 : value->size_bytes, err);
}

static replog_status get_header(const struct parser *p, struct append_line *line) {
    bool is_null = is_given(p, VALUE) && !has(p, VALUE) && !has(p, VALUE_B64);
    bool is_entry = has(p, KEY) && !has(p, NAME) && !has(p, NAME_B64); /* from jq's to_entries */
    replog_status status = get_bytes(p, is_entry ? KEY : NAME, &line->key, p->err);
    if (!status && !is_null) status = get_bytes(p, VALUE, &line->value, p->err);
    return status ? status : add_header(line, is_null, p->err);
}

static replog_status take_header_value(void *user, const struct value *name,
                                       const struct value *v) {
    struct items *items = user;
    (void)name;
    value_to_bytes(v, &items->line->value);
    return add_header(items->line, !value_is_set(v), &items->cause);
}

static replog_status no_header(struct items *items) {
    return error_set(&items->cause, REPLOG_INVALID_ARGUMENT,
                     "it must be like {\"name\":\"a\",\"value\":\"b\"} or [\"a\",\"b\"]");
}

static replog_status take_half_of_pair(void *user, const struct value *name,
                                       const struct value *v) {
    struct items *items = user;
    if (items->n_in_pair++) return take_header_value(items, name, v);
    value_to_bytes(v, &items->line->key);
    return v->string ? REPLOG_OK : no_header(items);
}

static replog_status take_header(void *user, const struct value *name, const struct value *v) {
    struct items *items = user;
    int first = value_first_byte(v->text);
    if (!items->n++) items->is_flat = items->defaults->is_topic && !name->kind && first == '"';
    if (items->is_flat) {
        items->n_in_pair %= 2;
        items->has_equals |= !items->n_in_pair && memchr(v->text.data, '=', v->text.size_bytes);
        return take_half_of_pair(items, name, v);
    }
    if (name->kind) {
        items->n_like_item += equals_in_any_case(name, "name") || equals_in_any_case(name, "value");
        value_to_bytes(name, &items->line->key);
        return first == '[' ? value_each(v->text, take_header_value, items, &items->cause)
                            : take_header_value(items, name, v);
    }
    if (first == '[') {
        items->n_in_pair = 0;
        replog_status status = value_each(v->text, take_half_of_pair, items, &items->cause);
        return status || items->n_in_pair == 2 ? status : no_header(items);
    }
    if (first != '{') return no_header(items);
    struct parser item = {.is_item = true, .err = &items->cause};
    replog_status status = value_each(v->text, keep_field, &item, item.err);
    if (!status) status = get_header(&item, items->line);
    free_fields(&item);
    return status;
}

static replog_status get_condition(const struct parser *p, const struct append_defaults *defaults,
                                   struct append_line *line) {
    if (line->n_conditions == REPLOG_MAX_CONDITIONS)
        return error_set(p->err, REPLOG_INVALID_ARGUMENT, "the limit is %u conditions: remove some",
                         REPLOG_MAX_CONDITIONS);
    if (!has(p, SEQ)) return must_be(p, SEQ, "the last seq of the key, or 0 for an absent key");
    struct line_condition *c = &line->conditions[line->n_conditions++];
    int64_t seq = 0;
    replog_status status = get_integer(p, SEQ, &seq);
    c->seq = (uint64_t)seq;
    memcpy(c->log, line->log, sizeof c->log);
    if (!status && has(p, LOG)) status = get_log(p, defaults, c->log);
    return status ? status : get_bytes(p, KEY, &c->key, p->err);
}

static replog_status take_condition(void *user, const struct value *name, const struct value *v) {
    struct items *items = user;
    struct parser item = {.is_item = true, .err = &items->cause};
    (void)name;
    items->n++;
    if (value_first_byte(v->text) != '{')
        return error_set(item.err, REPLOG_INVALID_ARGUMENT,
                         "it must be like {\"log\":\"a\",\"key\":\"k\",\"seq\":7}");
    replog_status status = value_each(v->text, keep_field, &item, item.err);
    if (!status) status = get_condition(&item, items->defaults, items->line);
    free_fields(&item);
    return status;
}

/* Adds the items of HEADERS or IF to the line. */
static replog_status get_items(const struct parser *p, enum field f,
                               const struct append_defaults *defaults, struct append_line *line) {
    if (!has(p, f)) return REPLOG_OK;
    const struct value *v = find(p, f);
    int first = value_first_byte(v->text);
    if (first != '[' && first != '{')
        return must_be(p, f,
                       f == IF ? "an array like [{\"log\":\"a\",\"key\":\"k\",\"seq\":7}]"
                               : "an object like {\"a\":\"b\"}, or an array of pairs");
    struct items items = {.defaults = defaults, .line = line};
    replog_status status =
        f == IF && first == '{'
            ? take_condition(&items, NULL, v)
            : value_each(v->text, f == IF ? take_condition : take_header, &items, &items.cause);
    if (!status && items.is_flat && items.n % 2) status = no_header(&items);
    if (status)
        return error_set(p->err, status, "item %zu of \"%s\": %s", items.n, field_names[f],
                         items.cause.text);
    if (items.n == 2 && items.n_like_item == 2)
        return REFUSE(
            p,
            "\"name\" and \"value\" would become two headers: for one, put the object into an array, and for two, write pairs like [[\"a\",\"b\"]]");
    if (items.has_equals && !is_exported(p))
        return REFUSE(
            p,
            "strings in \"headers\" are names and values in turn, but a name has a '=': write pairs like [[\"a\",\"b\"]]");
    return REPLOG_OK;
}

/* ---- Times and other extras */

/* Parses a string like the value of --time, --ttl, --delay or --at. `f` is the field in ms. */
static replog_status parse_ms(const struct value *v, enum field f, uint64_t now_us, int64_t *ms,
                              replog_error *err) {
    const char *text = value_chars(v);
    uint64_t n = 0;
    enum time_doubt doubt;
    if (!text || strlen(text) != value_string(v).size_bytes ||
        !text[strspn(text, "0123456789. \t\r\n")])
        return error_set(err, REPLOG_INVALID_ARGUMENT, "it has no unit, or is too large");
    if (f == TTL_MS || f == DELAY_MS) {
        replog_status status =
            quantity_parse(text, UNIT_MS, f == TTL_MS, REPLOG_MAX_DELAY_MS, &n, err);
        *ms = (int64_t)n;
        return status;
    }
    replog_status status =
        (f == AT_MS ? time_parse_due : time_parse)(text, now_us, &n, &doubt, err);
    if (status) return status;
    if (!n && f == EVENT_TIME_MS)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "write a time up to 1970 as a number");
    if (doubt == TIME_LOCAL) return error_set(err, REPLOG_INVALID_ARGUMENT, "it " TIME_ZONE_ADVICE);
    *ms = (int64_t)((f == AT_MS ? n + 999 : n) / 1000);
    return REPLOG_OK;
}

/* Reads a field from EVENT_TIME_MS to AT_MS. */
static replog_status get_ms(const struct parser *p, enum field f, uint64_t now_us, int64_t *ms) {
    const int64_t ten_digits = 1000000000;
    replog_error cause;
    if (find(p, f)->string && !value_to_integer(find(p, f), ROUND_NEVER, ms))
        return parse_ms(find(p, f), f, now_us, ms, &cause)
                   ? error_set(p->err, cause.status, "\"%s\" needs another value: %s",
                               field_names[f], cause.text)
                   : REPLOG_OK;
    replog_status status = get_integer(p, f, ms);
    if (status || f == TTL_MS || f == DELAY_MS || is_exported(p)) return status;
    const char *doubt = NULL;
    if (*ms >= ten_digits && *ms < 10 * ten_digits)
        doubt = "has 10 digits, and lies in 1970: multiply seconds by 1000";
    else if (*ms >= 1000000 * ten_digits && *ms < 5 * ten_digits * ten_digits)
        doubt = "has 16 to 19 digits: divide microseconds by 1000, and nanoseconds by 1000000";
    else if (f == AT_MS && *ms > 1 && *ms < ten_digits)
        doubt = "lies in 1970, which means at once: use \"delay_ms\" for a duration";
    if (!doubt) return REPLOG_OK;
    return REFUSE(p, "\"%s\" %s, or confirm by adding \"offset\":0, as in an export",
                  field_names[f], doubt);
}

/* The values of the fields from EVENT_TIME_MS to NULL_VALUE, whichever field has given them. */
struct scalars {
    bool has[N_FIELDS];
    int64_t value[N_FIELDS];
};

/* Takes the event time from a field of kcat or rpk. Other data has such names with any unit, so a
 * number must look like milliseconds. Kafka has -1 for no time. */
static replog_status get_kafka_time(const struct parser *p, struct scalars *s) {
    const int64_t thirteen_digits = 1000000000000;
    enum field f = has(p, TS) ? TS : TIMESTAMP;
    int64_t *ms = &s->value[EVENT_TIME_MS];
    if (s->has[EVENT_TIME_MS] || !has(p, f)) return REPLOG_OK;
    bool is_number = value_to_integer(find(p, f), ROUND_NEVER, ms);
    if (is_number && *ms == -1) return REPLOG_OK;
    s->has[EVENT_TIME_MS] =
        is_number && (p->is_from_kcat || (*ms >= thirteen_digits && *ms < 10 * thirteen_digits));
    if (s->has[EVENT_TIME_MS]) return REPLOG_OK;
    return REFUSE(p,
                  "\"%s\" lacks the 13 digits of milliseconds: use \"event_time_ms\", or remove it",
                  field_names[f]);
}

/* Reads EXPIRES_US or TIME_US. Another unit would end a key at once, or never. */
static replog_status get_us(const struct parser *p, enum field f, int64_t *us) {
    const int64_t sixteen_digits = 1000000000000000;
    replog_status status = get_integer(p, f, us);
    if (status || !*us || (*us >= sixteen_digits && *us < 10 * sixteen_digits)) return status;
    return must_be(p, f,
                   "microseconds since 1970, with 16 digits: multiply milliseconds by 1000, or "
                   "give only \"ttl_ms\"");
}

/* Sets the TTL to the remaining time, so that the key keeps its expiry. */
static replog_status keep_expiry(const struct parser *p, uint64_t now_us, struct scalars *s) {
    enum field f = has(p, EXPIRES_US) ? EXPIRES_US : TIME_US;
    uint64_t ttl_ms = f == TIME_US ? (uint64_t)s->value[TTL_MS] : 0;
    if (!has(p, f) || (f == TIME_US && (!ttl_ms || ttl_ms > REPLOG_MAX_DELAY_MS))) return REPLOG_OK;
    int64_t us = 0;
    replog_status status = get_us(p, f, &us);
    if (status || !us) return status;
    uint64_t left_ms = (max_u64((uint64_t)us + 1000 * ttl_ms, now_us) - now_us) / 1000;
    s->has[TTL_MS] = true;
    s->value[TTL_MS] = (int64_t)min_u64(max_u64(left_ms, 1), REPLOG_MAX_DELAY_MS);
    return REPLOG_OK;
}

static replog_status get_scalars(const struct parser *p, const struct append_defaults *defaults,
                                 struct append_line *line, struct scalars *s) {
    bool is_named = defaults->log || line->log[0];
    uint64_t now_us = defaults->clock_us ? defaults->clock_us() : 0;
    bool expires = line->kind != APPEND_LINE_DELETE && has(p, EXPIRES_US);
    for (enum field f = EVENT_TIME_MS; f <= EXPIRES_US && !is_named; f++)
        if (f == EXPIRES_US ? expires : f <= AT_MS && has(p, f))
            return REFUSE(p, "\"%s\" needs a named log: add --log, or remove that field",
                          field_names[f]);
    for (enum field f = EVENT_TIME_MS; f <= NULL_VALUE; f++) {
        s->has[f] = has(p, f);
        if (!s->has[f]) continue;
        s->value[f] = find(p, f)->kind == IS_TRUE;
        if (f > AT_MS && !value_is_boolean(find(p, f))) return must_be(p, f, "true or false");
        if (f <= AT_MS && get_ms(p, f, now_us, &s->value[f])) return REPLOG_INVALID_ARGUMENT;
    }
    if (get_kafka_time(p, s)) return REPLOG_INVALID_ARGUMENT;
    return line->kind == APPEND_LINE_DELETE ? REPLOG_OK : keep_expiry(p, now_us, s);
}

static replog_status set_scalar(replog_extras *extras, enum field f, int64_t value,
                                replog_error *err) {
    if (f == TTL_MS) return replog_extras_set_ttl(extras, (uint64_t)value, err);
    if (f == DELAY_MS) return replog_extras_set_delay(extras, (uint64_t)value, err);
    if (f == AT_MS) return replog_extras_set_due(extras, value, err);
    if (f == EVENT_TIME_MS) replog_extras_set_event_time(extras, value);
    if (f == EMPTY_KEY) replog_extras_set_empty_key(extras, value != 0);
    if (f == NULL_VALUE) replog_extras_set_null_value(extras, value != 0);
    return REPLOG_OK;
}

/* Returns true for a line of `wal dump`. Its "log" is the origin of the record. */
static bool is_dumped(const struct parser *p) {
    return has(p, SEQ) && has(p, OP) && find(p, LOG)->string;
}

static replog_status get_extras(const struct parser *p, const struct append_defaults *defaults,
                                struct append_line *line) {
    if (!line->extras) line->extras = replog_extras_new();
    if (!line->extras) return error_no_memory(p->err, "a record");
    struct scalars s = {0};
    replog_status status = has(p, LOG) ? get_log(p, defaults, line->log) : REPLOG_OK;
    if (!status && is_dumped(p) && defaults->log) {
        (void)snprintf(line->dumped_log, sizeof line->dumped_log, "%s", value_chars(find(p, LOG)));
        line->log[0] = '\0';
    }
    if (!status) status = get_scalars(p, defaults, line, &s);
    if (status) return status;
    line->has_timer = s.has[DELAY_MS] || s.has[AT_MS];
    status = replog_extras_copy(line->extras, line->has_timer ? defaults->immediate : defaults->all,
                                p->err);
    if (line->kind == APPEND_LINE_DELETE) replog_extras_clear_ttl(line->extras);
    if (!status && line->log[0]) status = replog_extras_set_log(line->extras, line->log, p->err);
    for (enum field f = EVENT_TIME_MS; !status && f <= NULL_VALUE; f++)
        if (s.has[f]) status = set_scalar(line->extras, f, s.value[f], p->err);
    return status ? status : get_items(p, HEADERS, defaults, line);
}

/* ---- Records */

/* Returns the operation that a value names, or 0. */
static int op_of(const struct value *field) {
    if (equals_in_any_case(field, "put")) return REPLOG_OP_PUT;
    if (equals_in_any_case(field, "delete")) return REPLOG_OP_DELETE;
    return field->string ? append_op_named(value_string(field)) : 0;
}

static replog_status get_kind(const struct parser *p, enum append_line_kind *kind,
                              replog_error *err) {
    if (!has(p, OP) && !value_is_set(&p->other_case[OP])) {
        *kind = has(p, SEQ) ? APPEND_LINE_SCAN_PAIR : APPEND_LINE_PUT;
        if (!has_key(p) && has(p, AS_OF_SEQ)) *kind = APPEND_LINE_SCAN_END;
        return REPLOG_OK;
    }
    int op = op_of(find(p, OP)), other = op_of(&p->other_case[OP]);
    if (!op) return error_set(err, REPLOG_INVALID_ARGUMENT, "\"op\" must be \"PUT\" or \"DELETE\"");
    if (other && other != op)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "\"op\" occurs again in another letter case, with another value");
    *kind = op == REPLOG_OP_PUT      ? APPEND_LINE_PUT
            : op == REPLOG_OP_DELETE ? APPEND_LINE_DELETE
                                     : APPEND_LINE_MARKER;
    return REPLOG_OK;
}

static bool is_python_bytes(const struct value *v) {
    struct slice s = value_string(v);
    return s.size_bytes >= 3 && s.data[0] == 'b' && s.data[1] == '\'' &&
           s.data[s.size_bytes - 1] == '\'';
}

static replog_status check_mistakes(const struct parser *p, enum append_line_kind kind) {
    enum field value = value_field(p);
    bool is_tombstone = p->is_topic && is_given(p, value) && !has(p, value) && !has(p, VALUE_B64);
    if (p->delete_mark.kind && kind != APPEND_LINE_DELETE && !is_tombstone && !is_dumped(p))
        return REFUSE(
            p,
            "the field \"%s\" is unknown, and would delete nothing: write \"op\":\"DELETE\", or remove it",
            value_chars(&p->delete_mark));
    for (enum field f = 0; f < N_FIELDS; f++)
        if (p->near_miss[f].kind && !has(p, f) && !is_dumped(p) &&
            !(has_key(p) && (f == KEY || f == KEY_B64)))
            return REFUSE(p, "the field \"%s\" is unknown: write \"%s\", or remove it",
                          value_chars(&p->near_miss[f]), field_names[f]);
    if (!is_exported(p) && (is_python_bytes(find(p, KEY)) || is_python_bytes(find(p, VALUE))))
        return REFUSE(
            p,
            "b'...' would be stored with the b and the quotes: decode Python's bytes for json.dumps, or use \"key_b64\" and \"value_b64\"");
    return REPLOG_OK;
}

/* Reads the key and the value as Kafka means them: both may be null, and the key may be absent. */
static replog_status get_kafka_pair(const struct parser *p, struct append_line *line) {
    enum field f = value_field(p);
    if ((has(p, KEY_ERROR) && !has_key(p)) || (has(p, PAYLOAD_ERROR) && !has(p, f)))
        return error_set(p->err, REPLOG_INVALID_ARGUMENT,
                         "kcat could not decode this record: export it without -s");
    buffer_clear(&line->key);
    buffer_clear(&line->value);
    replog_status status = has_key(p) ? get_bytes(p, KEY, &line->key, p->err) : REPLOG_OK;
    if (status || line->kind == APPEND_LINE_DELETE) return status;
    /* In the lines of replog, "" is no key. */
    if (has_key(p) && !line->key.size_bytes && f == PAYLOAD)
        replog_extras_set_empty_key(line->extras, true);
    bool is_null = is_given(p, f) && !has(p, f) && !has(p, VALUE_B64);
    if (is_null && !line->key.size_bytes) {
        replog_extras_set_null_value(line->extras, true);
    } else if (is_null && !has(p, OP)) {
        line->kind = APPEND_LINE_DELETE;
    } else if (f == PAYLOAD && !is_null) {
        value_to_bytes(find(p, f), &line->value);
    } else {
        return get_bytes(p, VALUE, &line->value, p->err);
    }
    return line->value.failed ? error_no_memory(p->err, "a record") : REPLOG_OK;
}

static replog_status get_line(const struct parser *p, const struct append_defaults *defaults,
                              struct append_line *line, replog_error *err) {
    const struct value *ends = find(p, ENDS_BATCH);
    if (value_is_set(ends) && !value_is_boolean(ends))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "\"ends_batch\" must be true or false");
    line->has_ends_batch = value_is_set(ends);
    line->ends_batch = ends->kind == IS_TRUE;
    replog_status status = get_kind(p, &line->kind, err);
    if (status) return status;
    if (find(p, OMITS_TIMERS)->kind == IS_TRUE)
        return REFUSE(
            p,
            "this export lacks the records for later of its log: export with 'read --json --timers', or remove \"omits_timers\"");
    if (is_dumped(p) && equals_in_any_case(find(p, TIMER), "set"))
        return REFUSE(
            p,
            "this record for later may have fired, or was cancelled: remove the lines with \"timer\":\"set\", and append the waiting ones again");
    if (line->kind == APPEND_LINE_MARKER || line->kind == APPEND_LINE_SCAN_END)
        return has(p, IF) ? must_be(p, IF, "in the line of a PUT or DELETE") : REPLOG_OK;
    if (is_dumped(p) && (equals_in_any_case(find(p, TXN_STEP), "write") ||
                         equals_in_any_case(find(p, TXN_STEP), "hidden")))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "the transaction of this record may have aborted: import only the records "
                         "that count by 'replog wal --help', without their \"txn_step\"");
    status = check_mistakes(p, line->kind);
    if (!status) status = get_extras(p, defaults, line);
    if (!status) status = get_items(p, IF, defaults, line);
    int64_t partition;
    if (value_to_integer(find(p, PARTITION), ROUND_NEVER, &partition) && partition >= 0)
        line->partition = (uint64_t)partition;
    if (!status && p->is_topic) return get_kafka_pair(p, line);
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
    line->partition = APPEND_NO_PARTITION;
    line->log[0] = line->dumped_log[0] = '\0';
    free_conditions(line);
    int first = value_first_byte(text);
    if (first < 0) return REPLOG_OK;
    if (first != '{')
        return error_set(
            err, REPLOG_INVALID_ARGUMENT,
            "expected a JSON object like {\"key\":\"k\",\"value\":\"v\"}, or an array of them");
    struct parser p = {.is_topic = defaults->is_topic,
                       .is_from_kcat = defaults->is_topic && append_is_from_kcat(text),
                       .err = err};
    line->is_from_kcat = p.is_from_kcat;
    replog_status status =
        (p.is_from_kcat ? value_each : value_each_in_utf8)(text, keep_field, &p, err);
    if (!status) status = get_line(&p, defaults, line, err);
    free_fields(&p);
    return status;
}
