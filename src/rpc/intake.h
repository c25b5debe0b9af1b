/* intake.h: a client call of a streaming method whose messages wait in a bounded queue for a thread
 * that takes them at its own speed. If the queue is full, the call is paused, and flow control
 * stops the sender.
 *
 * One thread at a time uses the functions. */
#ifndef RPC_INTAKE_H
#define RPC_INTAKE_H

#include "rpc/rpc.h"

struct intake;

/* Calls wake(user) on a thread of rpc/ after each message, and at the end of a call. Returns
 * NULL if out of memory. */
struct intake *intake_new(void (*wake)(void *user), void *user);
/* Starts a call, with one entry of metadata unless `header` is NULL, and sends the request. No
 * other call may be active. If that is impossible, the call ends at once with
 * RESOURCE_EXHAUSTED. */
void intake_start(struct intake *in, struct rpc_channel *channel, const char *path,
                  const struct rpc_header *header, struct slice request);

enum intake_state {
    INTAKE_IDLE,    /* there is no call */
    INTAKE_WAITS,   /* no message has arrived since the last one */
    INTAKE_MESSAGE, /* *message is the next one, until intake_drop */
    INTAKE_ENDED    /* all messages were taken; *end is the outcome. Call intake_end */
};
enum intake_state intake_peek(struct intake *in, struct slice *message, replog_error *end);
/* Removes the next message. */
void intake_drop(struct intake *in);
/* Cancels the call, drops its messages, and returns true if it has ended. Otherwise call it again
 * after the next wake: the call still uses `in`. */
bool intake_end(struct intake *in);
/* Frees the intake. No callback of rpc.h may run during or after the call. */
void intake_free(struct intake *in);

#endif
