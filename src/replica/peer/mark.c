#include "replica/peer/mark.h"

#include "wire/admin/verify.h"

static void send_mark(void *user, uint64_t seq) {
    struct rpc_call *call = user;
    struct buffer reply = {0};
    hash_encode_request(&reply, seq);
    if (seq && !reply.failed)
        (void)rpc_send(call, &(struct rpc_piece){reply.data, reply.size_bytes, NULL}, 1);
    rpc_finish(call, seq ? REPLOG_OK : REPLOG_UNAVAILABLE,
               seq ? NULL : "this member cannot append a checkpoint");
    rpc_call_unref(call);
    buffer_free(&reply);
}

static void mark_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    (void)bytes;
    (void)size_bytes;
    replica_mark(rpc_call_user(call), send_mark, rpc_call_ref(call));
}

const struct rpc_handlers mark_handlers = {.message = mark_message};
