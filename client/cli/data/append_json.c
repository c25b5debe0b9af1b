#include "client/cli/data/append_json.h"

#include <jansson.h>
#include <openssl/evp.h>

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

static replog_status get_bytes(const json_t *object, const char *name, const char *name_b64,
                               struct buffer *out, replog_error *err) {
    const json_t *plain = json_object_get(object, name), *coded = json_object_get(object, name_b64);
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

static replog_status get_kind(const json_t *object, enum append_line_kind *kind,
                              replog_error *err) {
    const json_t *field = json_object_get(object, "op");
    if (!field) {
        bool has_key = json_object_get(object, "key") || json_object_get(object, "key_b64");
        *kind = json_object_get(object, "seq") ? APPEND_LINE_SCAN_PAIR : APPEND_LINE_PUT;
        if (!has_key && json_object_get(object, "as_of_seq")) *kind = APPEND_LINE_SCAN_END;
        return REPLOG_OK;
    }
    const uint8_t *name = (const uint8_t *)json_string_value(field);
    int op = name ? append_op_named((struct slice){name, json_string_length(field)}) : 0;
    if (!op) return error_set(err, REPLOG_INVALID_ARGUMENT, "\"op\" must be \"PUT\" or \"DELETE\"");
    *kind = op == REPLOG_OP_PUT      ? APPEND_LINE_PUT
            : op == REPLOG_OP_DELETE ? APPEND_LINE_DELETE
                                     : APPEND_LINE_MARKER;
    return REPLOG_OK;
}

static replog_status get_line(const json_t *object, struct append_line *line, replog_error *err) {
    if (!json_is_object(object))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "expected an object, got an array: split it with jq -c '.[]'");
    const json_t *ends = json_object_get(object, "ends_batch");
    if (ends && !json_is_boolean(ends))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "\"ends_batch\" must be true or false");
    line->has_ends_batch = ends != NULL;
    line->ends_batch = json_is_true(ends);
    replog_status status = get_kind(object, &line->kind, err);
    if (status || line->kind == APPEND_LINE_MARKER || line->kind == APPEND_LINE_SCAN_END)
        return status;
    status = get_bytes(object, "key", "key_b64", &line->key, err);
    if (status || line->kind == APPEND_LINE_DELETE) return status;
    return get_bytes(object, "value", "value_b64", &line->value, err);
}

replog_status append_json_parse(struct slice text, struct append_line *line, replog_error *err) {
    *line = (struct append_line){.key = line->key, .value = line->value};
    buffer_clear(&line->key);
    buffer_clear(&line->value);
    size_t blanks = 0;
    while (blanks < text.size_bytes && (text.data[blanks] == ' ' || text.data[blanks] == '\t'))
        blanks++;
    if (blanks == text.size_bytes) return REPLOG_OK;
    /* No number is used, and some exceed the signed integers of Jansson. */
    size_t flags = JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL;
    json_error_t error;
    json_t *object = json_loadb((const char *)text.data, text.size_bytes, flags, &error);
    if (!object)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "expected one JSON object in UTF-8; column %d: %s", error.column,
                         error.text);
    replog_status status = get_line(object, line, err);
    json_decref(object);
    return status;
}
