/* calls.h: helpers for the handlers of client calls: send a request to the replica, reply, and
 * fail. */
#ifndef SERVER_CALL_CALLS_H
#define SERVER_CALL_CALLS_H

#include "server/call/state.h"

/* Queues a request to the replica for a client's call. Its deadline is slightly earlier than that
 * of the call, so that the result still reaches the client. See replica_ask. */
replog_status server_ask(struct server *s, struct replica_request *request,
                         const struct core_event *question, const struct rpc_call *call,
                         replog_error *err);
/* Returns that deadline; 0: the call has none. */
uint64_t server_deadline_ms(const struct rpc_call *call);
/* Reads the metadata replog-awaited (replog.proto). Returns false, and sets 0, without it. */
bool server_find_awaited(const struct rpc_call *call, uint64_t *seq);
/* Returns true if the caller takes values and batches up to REPLOG_MAX_LARGE_*. Released programs
 * may have buffers of the usual sizes. */
bool server_takes_large(const struct rpc_call *call);
/* Returns the error for another caller that meets a large value. `place` is "offset" or "seq". */
replog_status server_lacks_large(const char *place, uint64_t number, replog_error *err);
/* Sends the reply of a unary call, ends the call and frees the buffer. */
void server_answer(struct rpc_call *call, struct buffer *reply);

/* ---- Errors */

/* Why a call fails. `leader` ("ID HOST:PORT") and `actual_seq` are entries of the trailers, or
 * NULL. */
struct failure {
    replog_status status;
    const char *text;
    replog_outcome outcome;
    const char *leader, *actual_seq;
    struct cause cause;
};
/* Returns the failure of a call that has changed nothing. It points into *err. */
static inline struct failure failure_of_error(const replog_error *err) {
    return (struct failure){.status = err->status,
                            .text = err->text,
                            .outcome = REPLOG_OUTCOME_NOT_APPLIED,
                            .cause = cause_of_error(err)};
}
/* Returns the failure that the replica has reported. It points into *reply. */
static inline struct failure failure_of_reply(const struct replica_reply *reply) {
    return (struct failure){.status = reply->status,
                            .text = reply->error.text,
                            .outcome = reply->error.outcome,
                            .cause = reply->error.cause};
}
struct shown_error {
    char text[sizeof((replog_error *)0)->text];
};
/* Returns the text of an error with REPLOG_CAUSE_OPEN_TRANSACTION for this caller. It has the
 * transactional id only if the caller may list that id. server_refuse_with applies this itself. */
struct shown_error server_hide_txn(struct server *s, const struct rpc_call *call, const char *text);
/* Ends a call with an error. If it writes, adds the outcome. Unless nothing was changed, the
 * trailers also prevent gRPC libraries from repeating the call on their own. */
void server_fail(struct rpc_call *call, const struct failure *why, bool writes);

enum { SERVER_LEADER_BYTES = CONFIG_MAX_ADDRESS + 32 };
/* Writes "ID HOST:PORT" for a member. Returns false if the address is unknown. */
bool server_leader_text(struct server *s, uint64_t leader, char text[SERVER_LEADER_BYTES]);

/* Handles a request that failed on this member. Ends the call, with `leader` (0: unknown) in the
 * trailers. But if the call needs the leader, and the leader can still process it, forwards it
 * instead (forward.h). So pass the outcome that the replica has reported. */
void server_refuse_with(struct server *s, struct rpc_call *call, struct failure why,
                        uint64_t leader);
/* Does the same for an error without a cause. */
void server_refuse_write(struct server *s, struct rpc_call *call, replog_status status,
                         const char *text, uint64_t leader, replog_outcome outcome);
/* Does the same for a call that only reads, or whose outcome is unknown. */
void server_refuse(struct server *s, struct rpc_call *call, const replog_error *err,
                   uint64_t leader);
/* Ends a call whose request is invalid. */
void server_refuse_request(struct rpc_call *call, const char *text);
/* Returns true, after ending the call, if its position or lease is one of another cluster.
 * cluster_id 0: unknown. */
bool server_refuses_cluster(struct rpc_call *call, uint64_t cluster_id, const char *what);
/* Ends an append that has become a REJECTED record. */
void server_refuse_condition(struct rpc_call *call, const struct rejected_record *rejected);

#endif
