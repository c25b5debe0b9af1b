/* replication.h: blocks and heartbeats for followers. */
#ifndef CORE_LOG_REPLICATION_H
#define CORE_LOG_REPLICATION_H

#include "core/common/state.h"

void replication_start(struct core *c, uint64_t peer, uint64_t match_seq, bool committed_only);
void replication_stop(struct core *c, uint64_t peer);
/* Stops the stream and drops a delayed heartbeat. Called after the connection has broken, or after
 * this member has stepped down. */
void replication_reset(struct core_peer *p);
void replication_acked(struct core *c, uint64_t peer, uint64_t seq);
/* Sends a message of the raft core. Heartbeats may be delayed by up to 2 ms. */
void replication_send(struct core *c, const struct raft_msg *msg, struct core_effects *fx);
/* Sends blocks to each follower, as far as its window allows. */
void replication_pump(struct core *c, struct core_effects *fx);
void replication_fed(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Returns a voter that can lead, and whose disk has space and is much faster than this leader's,
 * judged by the present write, which has taken busy_ms so far. Returns NULL if no voter is. */
const struct core_peer *replication_faster_voter(const struct core *c, uint64_t busy_ms);
/* Returns true if a heartbeat or blocks are delayed. */
bool replication_has_delayed(const struct core *c);

/* Adapts the limit of the bytes in flight to a follower's reply. */
void replication_answered(struct core *c, struct core_peer *p, const struct raft_msg *reply);
/* Returns the bytes that the links to a majority can have in flight. UINT64_MAX: the links are not
 * the limit. */
uint64_t replication_quorum_bytes(struct core *c);

#endif
