#include "wire/message.h"

#include <errno.h>

#include "base/protobuf.h"
#include "replog.pb-c.h"

/* A log with the codec of a later version must not make a whole list of logs malformed. */
static bool takes_value(const ProtobufCEnumDescriptor *type, uint32_t number) {
    return type == &replog__v1__compression__descriptor ||
           protobuf_c_enum_descriptor_get_value(type, (int)number);
}

void message_pack(struct buffer *out, const ProtobufCMessage *message) {
    size_t size_bytes = protobuf_c_message_get_packed_size(message);
    uint8_t *at = size_bytes ? buffer_extend(out, size_bytes) : NULL;
    if (at) protobuf_c_message_pack(message, at);
}

void message_pack_field(struct buffer *out, uint32_t number, const ProtobufCMessage *message) {
    pb_put_bytes_header(out, number, protobuf_c_message_get_packed_size(message));
    message_pack(out, message);
}

/* Returns true if a list has only numbers of 32 bits. It may be packed. */
static bool has_small_numbers(const struct pb_field *f) {
    if (f->wire_type != PB_BYTES) return pb_get_u32(f, &(uint32_t){0});
    unsigned shift = 0;
    for (size_t i = 0; i < f->bytes.size_bytes; i++) {
        uint8_t byte = f->bytes.data[i];
        if (shift == 28 && byte > 0x0f) return false;
        shift = byte & 0x80 ? shift + 7 : 0;
    }
    return shift == 0;
}

/* Returns false for input that protobuf-c would accept with another meaning: it ends a string at a
 * NUL, drops the high bits of a number, reads any wire type as a bool, and forgets the numbers in
 * the first part of a message that comes in two. No message contains itself, so the depth of the
 * recursion is that of the .proto file. */
static bool is_exact(const struct unpacked *u, const ProtobufCMessageDescriptor *type,
                     struct slice message) {
    struct pb_reader r = pb_read(message.data, message.size_bytes);
    uint64_t seen = 0; /* a bit for each field; no message has more than 64 */
    uint32_t number = 0;
    bool ok = true;
    for (struct pb_field f; ok && pb_next(&r, &f);) {
        const ProtobufCFieldDescriptor *d = protobuf_c_message_descriptor_get_field(type, f.number);
        if (!d) continue; /* from a later version */
        bool is_list = d->label == PROTOBUF_C_LABEL_REPEATED;
        uint64_t bit = (uint64_t)1 << (d - type->fields) % 64;
        if (d->type == PROTOBUF_C_TYPE_MESSAGE)
            ok = f.wire_type == PB_BYTES && (is_list || !(seen & bit)) &&
                 is_exact(u, d->descriptor, f.bytes);
        else if (d->type == PROTOBUF_C_TYPE_STRING)
            ok = f.wire_type == PB_BYTES && !memchr(f.bytes.data, 0, f.bytes.size_bytes) &&
                 (!u->accepts || u->accepts(f.bytes));
        else if (d->type == PROTOBUF_C_TYPE_UINT64 && is_list)
            ok = pb_get_u64_list(&f, NULL, 0, &number);
        else if (d->type == PROTOBUF_C_TYPE_UINT32)
            ok = is_list ? has_small_numbers(&f) : pb_get_u32(&f, &number);
        else if (d->type == PROTOBUF_C_TYPE_ENUM)
            ok = pb_get_u32(&f, &number) && takes_value(d->descriptor, number);
        else if (d->type == PROTOBUF_C_TYPE_BOOL)
            ok = f.wire_type == PB_VARINT;
        seen |= bit;
    }
    return ok && !r.failed;
}

const void *message_unpack(struct unpacked *u, const ProtobufCMessageDescriptor *type,
                           const uint8_t *bytes, size_t size_bytes) {
    ProtobufCAllocator allocator = {budget_alloc, budget_free, &u->budget};
    u->budget = (struct budget){.left_bytes = size_bytes + MESSAGE_BUDGET_BYTES,
                                .room = u->room,
                                .room_bytes = sizeof u->room};
    if (is_exact(u, type, (struct slice){bytes, size_bytes}))
        u->message = protobuf_c_message_unpack(type, &allocator, size_bytes, bytes);
    if (u->message) return u->message;
    protobuf_c_message_init(type, u->room);
    return u->room;
}

bool message_finish(struct unpacked *u) {
    ProtobufCAllocator allocator = {budget_alloc, budget_free, &u->budget};
    if (!u->message) {
        errno = u->budget.memory_is_short ? ENOMEM : EBADMSG;
        return false;
    }
    protobuf_c_message_free_unpacked(u->message, &allocator);
    return true;
}
