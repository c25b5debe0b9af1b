/* streams.h: the streams between members. Each member opens one Exchange stream to each other
 * member and sends all its messages there; replies travel on the other member's own stream.
 *
 * This module reconnects with back-off, implements flow control, and assigns inbound streams to
 * members. The protocol core decides which streams are accepted (WELCOME, REFUSE). */
#ifndef REPLICA_WORKERS_STREAMS_H
#define REPLICA_WORKERS_STREAMS_H

#include "replica/workers/inbox.h"
#include "replica/workers/stats.h"
#include "rpc/rpc.h"

struct streams;

struct streams_options {
    uint64_t window_bytes; /* limit of queued bytes on the stream to one member */
    struct inbox *inbox;   /* borrowed, as all pointers here */
    struct replica_stats *stats;
    struct rpc_tls *tls;  /* NULL: no TLS */
    bool tls_is_optional; /* connects without TLS to members that do not use it */
};

/* Returns NULL if out of memory. */
struct streams *streams_new(const struct streams_options *options);
/* Ends all streams and frees memory. No callback of rpc.h may run during or after the call. */
void streams_free(struct streams *s);

/* ---- Only within a turn of the loop */

/* Opens the streams that are due. Stores the members whose stream has opened in `up`, and returns
 * their number. The caller must pass a PEER_UP for each of them to the core at once. */
unsigned streams_tick(struct streams *s, uint64_t now_ms, uint64_t up[CORE_MAX_PEERS]);
/* Prepares a PEER_MESSAGE or PEER_DOWN event for the core: adds the member's id, and updates the
 * stream's state. Returns false if the event must be dropped, because its stream is gone. */
bool streams_admit(struct streams *s, struct event *event);
/* Carries out SEND. Takes over the reference to the blocks. */
void streams_send(struct streams *s, struct core_effect *fx);
/* Carries out WELCOME: the inbound stream belongs to that member from now on. Ends the
 * streams that it had before. */
void streams_welcome(struct streams *s, uint64_t stream, uint64_t peer);
/* Carries out REFUSE: ends the inbound stream. */
void streams_refuse(struct streams *s, uint64_t stream, replog_status status, struct cause cause,
                    const char *text);
/* Carries out CONNECT: from now on, keeps a stream to this peer open. Ends the stream that it has,
 * without a PEER_DOWN. `id` is the member's number, for log lines. */
void streams_connect(struct streams *s, uint64_t peer, uint64_t id, const char *address);
/* Carries out DISCONNECT. */
void streams_disconnect(struct streams *s, uint64_t peer);
/* Carries out INTRODUCE. */
void streams_introduce(struct streams *s, const struct peer_hello *hello, const char *address);
/* Resumes inbound streams that were paused because the inbox was full. */
void streams_resume(struct streams *s);

/* ---- Any thread */

/* Posts an INTRODUCED event. */
void streams_introduced(struct inbox *inbox, const struct peer_hello *hello, const char *address);
/* Each kind of forwarded call has a connection of its own. So it cannot use up the limits of the
 * other kind, or of the connection that carries the members' messages. */
enum forward_kind { FORWARD_CALLS, FORWARD_READS /* with a stream of replies */, FORWARD_KINDS };
/* Returns the channel for other calls to a member. Returns NULL for this member and for unknown
 * ids. The channel exists as long as the streams object. */
struct rpc_channel *streams_channel(struct streams *s, uint64_t peer);
/* Does the same for calls that this member forwards for clients. */
struct rpc_channel *streams_forward_channel(struct streams *s, uint64_t peer,
                                            enum forward_kind kind);
/* Returns true if a stream from that member has been accepted. */
bool streams_hears(struct streams *s, uint64_t peer);
/* Returns the call of an inbound stream, without a reference; NULL if it has ended. */
struct rpc_call *streams_inbound_call(struct streams *s, uint64_t stream);
/* Ends all inbound streams and opens no new ones. */
void streams_drain(struct streams *s);
/* The handlers of Peer.Exchange; their user is the streams object. */
extern const struct rpc_handlers streams_exchange_handlers;

#endif
