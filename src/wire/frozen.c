#include "wire/frozen.h"

#include <inttypes.h>

#include "base/error.h"
#include "replog.pb-c.h"
#include "wire/request.h"

#define FIELD(number) (1u << (number))
#define UP_TO(number) (FIELD((number) + 1) - 1)

/* A message without a row has no fields. The most frequent messages come first. */
static const struct {
    const ProtobufCMessageDescriptor *type;
    uint32_t fields;
} frozen[] = {
    {&replog__v1__write_record__descriptor, UP_TO(3)},
    {&replog__v1__append_request__descriptor, UP_TO(8) | FIELD(14)},
    {&replog__v1__condition__descriptor, UP_TO(2)},
    {&replog__v1__job_lease__descriptor, UP_TO(4)},
    {&replog__v1__get_request__descriptor, UP_TO(2)},
    {&replog__v1__read_request__descriptor, UP_TO(9) | FIELD(13) | FIELD(14)},
    {&replog__v1__scan_request__descriptor, UP_TO(6)},
    {&replog__v1__commit_position_request__descriptor, UP_TO(7)},
    {&replog__v1__create_consumer_request__descriptor, FIELD(1)},
    {&replog__v1__consumer__descriptor, UP_TO(12)},
    {&replog__v1__job_counts__descriptor, UP_TO(4)},
    {&replog__v1__delete_consumer_request__descriptor, FIELD(1) | FIELD(6) | FIELD(7)},
    {&replog__v1__open_session_request__descriptor, FIELD(1)},
    {&replog__v1__close_session_request__descriptor, UP_TO(2)},
    {&replog__v1__truncate_request__descriptor, FIELD(1)},
};

static uint32_t frozen_fields(const ProtobufCMessageDescriptor *type) {
    for (size_t i = 0; i < sizeof frozen / sizeof frozen[0]; i++)
        if (frozen[i].type == type) return frozen[i].fields;
    return 0;
}

/* No message contains itself, so the depth of the recursion is that of the .proto file. */
replog_status frozen_check(const ProtobufCMessageDescriptor *type, struct slice request,
                           replog_error *err) {
    struct pb_reader r = pb_read(request.data, request.size_bytes);
    uint32_t fields = frozen_fields(type);
    replog_status status = REPLOG_OK;
    for (struct pb_field f; status == REPLOG_OK && pb_next(&r, &f);) {
        if (f.number == REQUEST_RESERVED_FIELD) continue;
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field(type, f.number);
        if (f.number < REQUEST_RESERVED_FIELD ? !(fields & FIELD(f.number)) : field != NULL)
            return error_caused(err, REPLOG_INVALID_ARGUMENT, REPLOG_CAUSE_UNKNOWN_FIELD,
                                "%s has the unknown field %" PRIu32 ": remove the field, or use a "
                                "named log and the service replog.v1.Logs",
                                type->short_name, f.number);
        if (field && field->type == PROTOBUF_C_TYPE_MESSAGE && f.wire_type == PB_BYTES)
            status = frozen_check(field->descriptor, f.bytes, err);
    }
    return status;
}
