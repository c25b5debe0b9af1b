#include "server/objects/s3_keys.h"

#include <jansson.h>

#include "base/error.h"
#include "base/parsers/time_text.h"
#include "server/objects/s3_xml.h"

static replog_status set(char *field, size_t size_bytes, const char *name, const char *value,
                         replog_error *err) {
    size_t n = 0;
    while (value[n] > ' ' && value[n] < 127) n++;
    if (value[n] || n >= size_bytes)
        return error_set(err, REPLOG_UNAVAILABLE,
                         "%s may have up to %zu visible ASCII characters, and no spaces", name,
                         size_bytes - 1);
    memcpy(field, value, n + 1);
    return REPLOG_OK;
}

replog_status s3_keys_set(struct s3_keys *keys, const char *id, const char *secret,
                          const char *token, replog_error *err) {
    keys->expiry_ms = 0;
    replog_status status = set(keys->id, sizeof keys->id, "aws_access_key_id", id, err);
    if (!status)
        status = set(keys->secret, sizeof keys->secret, "aws_secret_access_key", secret, err);
    if (status != REPLOG_OK) return status;
    return set(keys->token, sizeof keys->token, "aws_session_token", token ? token : "", err);
}

static const char *text_of(const json_t *fields, const char *name) {
    const char *text = json_string_value(json_object_get(fields, name));
    return text && *text ? text : NULL;
}

static replog_status take_fields(const json_t *fields, struct s3_keys *keys, replog_error *err) {
    const char *id = text_of(fields, "AccessKeyId"), *secret = text_of(fields, "SecretAccessKey");
    const char *token = text_of(fields, "Token"), *expiry = text_of(fields, "Expiration");
    if (!id || !secret)
        return error_set(err, REPLOG_UNAVAILABLE,
                         "the reply is malformed, or lacks AccessKeyId or SecretAccessKey");
    replog_status status =
        s3_keys_set(keys, id, secret, token ? token : text_of(fields, "SessionToken"), err);
    if (status != REPLOG_OK || !expiry) return status;
    uint64_t expiry_us = 0;
    enum time_doubt doubt;
    replog_error ignored;
    if (time_parse(expiry, 0, &expiry_us, &doubt, &ignored) != REPLOG_OK)
        return error_set(err, REPLOG_UNAVAILABLE,
                         "Expiration in the reply must be a time such as 2030-01-31T12:00:00Z");
    keys->expiry_ms = max_u64(expiry_us / 1000, 1);
    return REPLOG_OK;
}

replog_status s3_keys_from_json(struct slice reply, struct s3_keys *keys, replog_error *err) {
    json_t *fields = json_loadb((const char *)reply.data, reply.size_bytes, 0, NULL);
    replog_status status = take_fields(fields, keys, err);
    /* Unlike in the SDKs, a reply that has the fields needs no Version. */
    if (status != REPLOG_OK && json_integer_value(json_object_get(fields, "Version")) > 1)
        status = error_set(err, REPLOG_UNAVAILABLE,
                           "the reply has an unknown Version: let the source write Version 1");
    json_decref(fields);
    return status;
}

static void take_element(void *user, const char *name, const char *text) {
    (void)json_object_set_new(user, name, json_string(text));
}

replog_status s3_keys_from_xml(struct slice reply, struct s3_keys *keys, replog_error *err) {
    json_t *fields = json_object();
    bool is_valid = s3_xml_read(reply, NULL, take_element, fields);
    replog_status status = take_fields(is_valid ? fields : NULL, keys, err);
    json_decref(fields);
    return status;
}
