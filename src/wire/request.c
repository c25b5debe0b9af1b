#include "wire/request.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "replog.pb-c.h"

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

static void describe_field(const ProtobufCFieldDescriptor *type, const struct pb_field *f,
                           char *text, size_t size) {
    size_t n = strlen(text);
    const char *space = n ? " " : "";
    const ProtobufCEnumValue *named =
        type->type == PROTOBUF_C_TYPE_ENUM
            ? protobuf_c_enum_descriptor_get_value(type->descriptor, (int)f->value)
            : NULL;
    if (f->wire_type == PB_BYTES)
        (void)snprintf(text + n, size - n, "%s%s=%.*s", space, type->name, (int)f->bytes.size_bytes,
                       (const char *)f->bytes.data);
    else if (named)
        (void)snprintf(text + n, size - n, "%s%s=%s", space, type->name, named->name);
    else
        (void)snprintf(text + n, size - n, "%s%s=%" PRIu64, space, type->name, f->value);
}

/* Calls describe_field for the known fields, also of a message within the message. */
static void describe_fields(const ProtobufCMessageDescriptor *type, struct slice message,
                            char *text, size_t size) {
    struct pb_reader r = pb_read(message.data, message.size_bytes);
    for (struct pb_field f; pb_next(&r, &f);) {
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field(type, f.number);
        if (field && field->type != PROTOBUF_C_TYPE_MESSAGE) describe_field(field, &f, text, size);
        if (!field || field->type != PROTOBUF_C_TYPE_MESSAGE || f.wire_type != PB_BYTES) continue;
        struct pb_reader inner = pb_read(f.bytes.data, f.bytes.size_bytes);
        for (struct pb_field g; pb_next(&inner, &g);) {
            const ProtobufCFieldDescriptor *part =
                protobuf_c_message_descriptor_get_field(field->descriptor, g.number);
            if (part) describe_field(part, &g, text, size);
        }
    }
}

void request_describe(const char *path, struct slice message, char *text, size_t size) {
    const ProtobufCServiceDescriptor *service =
        strstr(path, ".Admin/") ? &replog__v1__admin__descriptor : &replog__v1__log__descriptor;
    const ProtobufCMethodDescriptor *method =
        protobuf_c_service_descriptor_get_method_by_name(service, strrchr(path, '/') + 1);
    text[0] = '\0';
    if (method && message.size_bytes > 0) describe_fields(method->input, message, text, size);
}
