/* message.h: packs and unpacks messages with protobuf-c, for the codecs of this directory. */
#ifndef WIRE_MESSAGE_H
#define WIRE_MESSAGE_H

#include <protobuf-c/protobuf-c.h>
#include <stdio.h>

#include "base/budget.h"
#include "base/bytes.h"

/* The macros name a message as protobuf-c does in its functions: hash_reply for HashReply. */
#define MESSAGE_TYPE(name) __typeof__(*replog__v1__##name##__unpack(NULL, 0, NULL))
/* A message with the given fields, such as `.seq = 5`. A string that is NULL counts as empty. */
#define MESSAGE(name, ...)                                                                         \
    ((MESSAGE_TYPE(name)){.base.descriptor = &replog__v1__##name##__descriptor, __VA_ARGS__})

/* Appends a message. If out of memory, sets the buffer's `failed`. */
void message_pack(struct buffer *out, const ProtobufCMessage *message);
#define MESSAGE_PACK(out, name, ...) message_pack(out, &MESSAGE(name, __VA_ARGS__).base)
/* Appends a message as the field with this number of another one. */
void message_pack_field(struct buffer *out, uint32_t number, const ProtobufCMessage *message);

/* An unpacked message may take as much of the heap as it has bytes, and MESSAGE_BUDGET_BYTES more.
 * Every request of this version fits into the room, and needs no heap. */
enum { MESSAGE_ROOM_BYTES = 2048, MESSAGE_BUDGET_BYTES = 1 << 20 };

/* The memory of one unpacked message. Begins as {0}, or with `accepts`. */
struct unpacked {
    bool (*accepts)(struct slice text); /* a rule for all strings of the message; NULL: none */
    ProtobufCMessage *message;
    struct budget budget;
    _Alignas(max_align_t) uint8_t room[MESSAGE_ROOM_BYTES];
};

/* Returns the message, which lives until message_finish. After a failure it returns an empty one,
 * so it is enough to check the result of message_finish. */
const void *message_unpack(struct unpacked *u, const ProtobufCMessageDescriptor *type,
                           const uint8_t *bytes, size_t size_bytes);
#define MESSAGE_UNPACK(u, name, ...)                                                               \
    ((const MESSAGE_TYPE(name) *)message_unpack(u, &replog__v1__##name##__descriptor, __VA_ARGS__))
/* Frees the message. Returns false if it was malformed or exceeded the budget (errno EBADMSG), or
 * if out of memory (ENOMEM). */
bool message_finish(struct unpacked *u);

/* Copies a string of a message into an array of char, and cuts it off if it does not fit. */
#define MESSAGE_TEXT(array, text) (void)snprintf(array, sizeof(array), "%s", text)
/* Returns how many of n elements fit into an array. */
#define MESSAGE_FIT(array, n) message_min(sizeof(array) / sizeof((array)[0]), n)
static inline uint32_t message_min(size_t capacity, size_t n) {
    return (uint32_t)(n < capacity ? n : capacity);
}

#endif
