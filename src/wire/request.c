#include "wire/request.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "record/topic_names.h"
#include "replog.pb-c.h"
#include "wire/consumer.h"
#include "wire/message.h"

bool request_find(struct slice message, uint32_t number, struct pb_field *field) {
    if (message.size_bytes == 0) return false; /* `data` may be NULL */
    struct pb_reader r = pb_read(message.data, message.size_bytes);
    bool is_found = false;
    for (struct pb_field f; pb_next(&r, &f);) {
        if (f.number != number) continue;
        *field = f;
        is_found = true;
    }
    return is_found;
}

bool request_has_reserved(struct slice message) {
    struct pb_field ignored;
    return request_find(message, REQUEST_RESERVED_FIELD, &ignored);
}

/* ---- The service Logs */

struct slice request_log(const uint8_t *bytes, size_t size_bytes) {
    struct pb_field f;
    return request_find((struct slice){bytes, size_bytes}, REQUEST_RESERVED_FIELD, &f)
               ? f.bytes
               : (struct slice){0};
}

void request_encode_log(struct buffer *out, struct slice log) {
    if (log.size_bytes) pb_put_bytes(out, REQUEST_RESERVED_FIELD, log.data, log.size_bytes);
}

const ProtobufCMessageDescriptor *request_type(const char *path) {
    const ProtobufCServiceDescriptor *service =
        strstr(path, ".Admin/")  ? &replog__v1__admin__descriptor
        : strstr(path, ".Logs/") ? &replog__v1__logs__descriptor
                                 : &replog__v1__log__descriptor;
    const ProtobufCMethodDescriptor *method =
        protobuf_c_service_descriptor_get_method_by_name(service, strrchr(path, '/') + 1);
    return method ? method->input : NULL;
}

/* Most messages number their first fields without gaps, which saves a search for each record. */
static const ProtobufCFieldDescriptor *find_field(const ProtobufCMessageDescriptor *type,
                                                  uint32_t number) {
    if (number <= type->n_fields && type->fields[number - 1].id == number)
        return &type->fields[number - 1];
    return protobuf_c_message_descriptor_get_field(type, number);
}

/* No message contains itself, so the depth of the recursion is that of the .proto file. `log` is
 * NULL below the top. */
static replog_status check_fields(const ProtobufCMessageDescriptor *type, struct slice message,
                                  struct slice *log, replog_error *err) {
    struct pb_reader r = pb_read(message.data, message.size_bytes);
    replog_status status = REPLOG_OK;
    bool has_log = false;
    for (struct pb_field f; status == REPLOG_OK && pb_next(&r, &f);) {
        const ProtobufCFieldDescriptor *field = find_field(type, f.number);
        if (!field)
            return error_caused(err, REPLOG_INVALID_ARGUMENT, REPLOG_CAUSE_UNKNOWN_FIELD,
                                "%s has the unknown field %" PRIu32
                                ": upgrade the cluster, or remove the field",
                                type->short_name, f.number);
        if (field->type == PROTOBUF_C_TYPE_MESSAGE && f.wire_type == PB_BYTES)
            status = check_fields(field->descriptor, f.bytes, NULL, err);
        if (!log || f.number != REQUEST_RESERVED_FIELD) continue;
        if (has_log) return error_set(err, REPLOG_INVALID_ARGUMENT, "the request names two logs");
        has_log = true;
        if (!pb_get_bytes(&f, log) || (log->size_bytes && !name_is_valid(*log) &&
                                       !topics_split_all(*log, &(struct slice){0})))
            return error_set(err, REPLOG_INVALID_ARGUMENT, "invalid name of a log: " NAME_RULES);
    }
    return r.failed ? error_set(err, REPLOG_INVALID_ARGUMENT, "malformed %s", type->short_name)
                    : status;
}

replog_status request_check(const ProtobufCMessageDescriptor *type, struct slice message,
                            struct slice *log, replog_error *err) {
    *log = (struct slice){0};
    return check_fields(type, message, log, err);
}

/* ---- Descriptions */

static void describe_field(const ProtobufCFieldDescriptor *type, const struct pb_field *f,
                           char *text, size_t size) {
    size_t n = strlen(text);
    const char *space = n ? " " : "";
    const ProtobufCEnumValue *named =
        type->type == PROTOBUF_C_TYPE_ENUM
            ? protobuf_c_enum_descriptor_get_value(type->descriptor, (int)f->value)
            : NULL;
    if (type->type == PROTOBUF_C_TYPE_BYTES) return; /* a user's records */
    if (f->wire_type == PB_BYTES)
        (void)snprintf(text + n, size - n, "%s%s=%.*s", space, type->name, (int)f->bytes.size_bytes,
                       (const char *)f->bytes.data);
    else if (named)
        (void)snprintf(text + n, size - n, "%s%s=%s", space, type->name, named->name);
    else
        (void)snprintf(text + n, size - n, "%s%s=%" PRIu64, space, type->name, f->value);
}

/* Writes the delays of a Backoff; none if it restores the default. */
static void describe_backoff(struct slice message, char *text, size_t size) {
    struct unpacked u = {0};
    const Replog__V1__Backoff *m = MESSAGE_UNPACK(&u, backoff, message.data, message.size_bytes);
    size_t n = strlen(text);
    n += (size_t)snprintf(text + n, size - n, "%sbackoff=", n ? " " : "");
    for (size_t i = 0; i < m->n_delays_ms && n < size; i++)
        n += (size_t)snprintf(text + n, size - n, "%s%" PRIu32, i ? "," : "", m->delays_ms[i]);
    (void)message_finish(&u);
}

/* Describes the known fields, also of the messages within the message. None contains itself. */
static void describe_fields(const ProtobufCMessageDescriptor *type, struct slice message,
                            char *text, size_t size) {
    struct pb_reader r = pb_read(message.data, message.size_bytes);
    for (struct pb_field f; pb_next(&r, &f);) {
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field(type, f.number);
        if (field && field->type != PROTOBUF_C_TYPE_MESSAGE) describe_field(field, &f, text, size);
        if (!field || field->type != PROTOBUF_C_TYPE_MESSAGE || f.wire_type != PB_BYTES) continue;
        if (field->descriptor == &replog__v1__backoff__descriptor)
            describe_backoff(f.bytes, text, size);
        else
            describe_fields(field->descriptor, f.bytes, text, size);
    }
}

void request_describe(const char *path, struct slice message, char *text, size_t size) {
    const ProtobufCMessageDescriptor *type = request_type(path);
    text[0] = '\0';
    if (type && message.size_bytes > 0) describe_fields(type, message, text, size);
}
