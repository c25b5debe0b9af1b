/* log_change.h: changes a named log, or users and ACLs, from any member. A follower calls
 * Peer.ChangeLog. */
#ifndef REPLICA_PEER_LOG_CHANGE_H
#define REPLICA_PEER_LOG_CHANGE_H

#include "replica/replica.h"
#include "wire/peers/log_change.h"

/* The owner sets `what` and `done`, and leaves the rest zero. It must exist until `done`. */
struct log_changing {
    struct replica_request request; /* must be the first field */
    struct log_change_request what;
    /* Called exactly once, on any thread, and perhaps within log_change_start. Must not block. */
    void (*done)(struct log_changing *change);
    /* Results */
    replog_error error;
    bool may_have_changed; /* after an error */
    struct log_change_reply reply;
};
/* Begins the change. `deadline_ms` is a time of clock_mono_ms(). */
void log_change_start(struct replica *r, struct log_changing *change, uint64_t deadline_ms);

#define LOG_CHANGE_NEEDS_CREDENTIALS                                                               \
    "with TLS, an anonymous caller cannot change users or ACLs: use client.crt, at a member with TLS"

/* The handlers of Peer.ChangeLog; their user is the replica. */
extern const struct rpc_handlers log_change_handlers;

#endif
