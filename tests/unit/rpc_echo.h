/* rpc_echo.h: a server for the tests of rpc/. It uses the methods of replog.v1.Log:
 *
 *   Append        unary: replies with the bytes of the request. With metadata "replog-echo", fails
 *                 with ABORTED and the same entry in the trailers
 *   AppendStream  bidirectional: replies to each message with its bytes, and to the end with OK
 *   Read          server streaming: from_seq messages of to_seq bytes each, as fast as flow control
 *                 allows; with `follow` it never ends
 *   Get           unary: never replies
 *   Truncate      unary: fails with FAILED_PRECONDITION, a text with odd characters, and
 *                 "replog-leader"
 *   Status        unary: replies with answered_by 7
 *   OpenSession   has no handler */
#ifndef RPC_ECHO_H
#define RPC_ECHO_H

#include <stdatomic.h>

#include "rpc/rpc.h"

/* Counts callbacks since the process has started, or since a test has cleared it. */
struct echo_counters {
    _Atomic uint64_t messages, ends, closed_ok, closed_cancelled, closed_deadline,
        closed_unavailable, get_begun;
};
extern struct echo_counters echo_counters;
/* If true, AppendStream pauses the call that sends the next message, and sets it to false. */
extern _Atomic bool echo_hold;
/* The paused call, with a reference, or NULL. */
extern struct rpc_call *_Atomic echo_held;

/* Credentials of the server; NULL: it uses no TLS. */
extern struct rpc_tls *echo_tls;
/* Starts the server on 127.0.0.1 and a port of the system's choice, or on options->listen. */
struct rpc_server *echo_start(const struct rpc_server_options *options, char address[64]);

#endif
