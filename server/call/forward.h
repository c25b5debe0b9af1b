/* forward.h: passes the calls of clients to the right member. All methods of the Log, Logs and
 * Admin services begin here (entry.c). A call that needs the leader is processed by the handlers of
 * this member if it leads, and otherwise forwarded to the leader (forward.c). While there is no
 * leader, the call waits.
 *
 * A call is sent once. It is sent again only if the first leader has certainly not applied it, or
 * if repeating it cannot apply it twice. No member forwards a call that was forwarded to it.
 *
 * Functions are thread-safe unless their comment excludes it. */
#ifndef SERVER_CALL_FORWARD_H
#define SERVER_CALL_FORWARD_H

#include "server/call/calls.h"
#include "server/rules/method.h"

struct forwards;

/* Creates s->forwards, before forward_register. Not thread-safe, like the next two functions. */
replog_status forwards_start(struct server *s, replog_error *err);
/* Frees s->forwards. No call may be open. */
void forwards_free(struct server *s);
/* Returns a method for the rpc server that puts this module in front of the handlers of a row. The
 * row must outlive the server. */
struct rpc_method forward_register(struct server *s, const struct method *method);

/* Returns true if another attempt follows, here or on the leader. The caller must not answer the
 * call then. Otherwise corrects the failure if an earlier attempt may have been applied. */
bool forward_again(struct server *s, struct rpc_call *call, struct failure *why);
/* Lets the leader serve a stream with METHOD_READS that has sent nothing yet. Returns false if that
 * is not possible. After true, the handlers must not use the call. They still get its `closed`. */
bool forward_instead(struct rpc_call *call, const replog_error *why);
/* Sends a reply like rpc_send. That to an append of a bundle may wait for later ones (bundles.h),
 * or for forward_flush_replies, which accepts any call. */
replog_status forward_reply(struct rpc_call *call, struct slice reply);
void forward_flush_replies(const struct rpc_call *call);
/* Returns true if only the leader can process the call. Such calls write, and their failures have
 * an outcome. */
bool forward_needs_leader(const struct rpc_call *call);
/* Logs a call with its caller and its request, like those that need the role `admin`. */
void forward_log_call(const struct rpc_call *call, const uint8_t *bytes, size_t size_bytes);
/* Returns the server of a call that has reached its handler, whatever rpc_call_user is by now. */
struct server *forward_server(const struct rpc_call *call);

/* Looks for the leader, and sends the calls that wait for it. Called in a turn of the replica's
 * loop, about every 15 ms. */
void forward_tick(struct server *s);
/* Ends the forwarded streams, each after the replies to the requests that were sent. Also ends the
 * calls of workers that wait for a job. */
void forward_drain(struct server *s);

#endif
