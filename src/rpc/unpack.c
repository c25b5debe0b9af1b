/* unpack.c: rpc_unpack. */
#include <errno.h>

#include "base/budget.h"
#include "rpc/rpc.h"

ProtobufCMessage *rpc_unpack(const ProtobufCMessageDescriptor *descriptor, const uint8_t *bytes,
                             size_t size_bytes, size_t budget_bytes) {
    struct budget budget = {.left_bytes = budget_bytes};
    ProtobufCAllocator allocator = {budget_alloc, budget_free, &budget};
    ProtobufCMessage *message =
        protobuf_c_message_unpack(descriptor, &allocator, size_bytes, bytes);
    if (!message) errno = budget.memory_is_short ? ENOMEM : EBADMSG;
    return message;
}
