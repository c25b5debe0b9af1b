#include "replica/peer/mark.h"

#include <stdlib.h>

#include "base/clock.h"
#include "wire/admin/verify.h"

enum { TIMEOUT_MS = 3000 };

struct mark {
    struct replica_request request; /* must be the first field */
    void (*done)(void *user, uint64_t seq);
    void *user;
};

static void answered(struct replica_request *request, const struct replica_reply *reply) {
    struct mark *m = (struct mark *)(void *)request;
    m->done(m->user, reply && reply->status == REPLOG_OK ? reply->checkpoint.seq : 0);
    free(m);
}

void mark_ask(struct replica *r, void (*done)(void *user, uint64_t seq), void *user) {
    struct mark *m = malloc(sizeof *m);
    if (!m) {
        done(user, 0);
        return;
    }
    *m = (struct mark){.request.done = answered, .done = done, .user = user};
    if (replica_ask(r, &m->request, &(struct core_event){.type = CORE_EV_CHECKPOINT_NOW},
                    clock_mono_ms() + TIMEOUT_MS, NULL) != REPLOG_OK)
        answered(&m->request, NULL);
}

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
    mark_ask(rpc_call_user(call), send_mark, rpc_call_ref(call));
}

const struct rpc_handlers mark_handlers = {.message = mark_message};
