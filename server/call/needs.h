/* needs.h: refuses the calls that this member cannot serve (replica/view/fitness.h), and ends those
 * that it cannot continue, so that their clients go on at another member. Thread-safe. */
#ifndef SERVER_CALL_NEEDS_H
#define SERVER_CALL_NEEDS_H

#include "server/call/state.h"

/* Sets what a client's call needs from now on. Every call begins with NEED_LOOP. Returns false,
 * after ending the call with UNAVAILABLE, if this member lacks it. */
bool needs_require(struct server *s, struct rpc_call *call, enum need need);
/* Does the same for the first message of a method with METHOD_READS. If another member can meet the
 * need, the call may be forwarded instead of ended. After false, the handler must not use it. */
bool needs_admit(struct server *s, struct rpc_call *call, enum need need);
/* Requires NEED_LOG or NEED_STORE for a followed Read at the end of this member's log. If the
 * member is behind, the leader may continue the call at next_seq (0: at the start that was
 * requested). After false, the handler must not use it, and still gets its `closed`. */
bool needs_follow(struct server *s, struct rpc_call *call, enum need need, uint64_t next_seq);
/* Handles a change of this member's ailments: sets the status of the gRPC health service, and ends
 * the calls whose need is not met. Called by the replica's watchdog. */
void needs_review(struct server *s);

#endif
