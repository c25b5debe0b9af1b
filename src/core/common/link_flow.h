/* link_flow.h: decides how many bytes a leader may have in flight to one follower. The limit keeps
 * the link full, but lets little wait in its queues, where it would delay heartbeats and reads.
 *
 * The measure is the time until the follower answers a new round of Raft. The follower does not
 * wait for its disk for that answer. The part that exceeds the time on an empty link was spent in a
 * queue. */
#ifndef CORE_COMMON_LINK_FLOW_H
#define CORE_COMMON_LINK_FLOW_H

#include <stdbool.h>
#include <stdint.h>

struct link_flow {
    uint64_t limit_bytes;
    uint64_t empty_ms;           /* the time of an answer on an empty link; UINT64_MAX: unknown */
    uint64_t round, sent_ms;     /* the round that is being timed; round 0: no round is */
    uint64_t ahead_bytes;        /* in flight when that round was sent */
    uint64_t full_ms, probed_ms; /* when the limit was reached last; when `probed_seq` was sent */
    /* The end of the blocks that have filled the limit; 0: no such blocks are in flight. */
    uint64_t probed_seq;
};

/* Begins with a small limit, for a new stream. */
void link_flow_start(struct link_flow *f);
/* Notes a message with a new round. `ahead_bytes` are in flight, with those of the message. */
void link_flow_asked(struct link_flow *f, uint64_t round, uint64_t ahead_bytes, uint64_t now_ms);
/* Notes a reply of the follower. `most_bytes` is the highest limit. */
void link_flow_answered(struct link_flow *f, uint64_t round, uint64_t durable_seq,
                        uint64_t most_bytes, uint64_t now_ms);
/* Notes blocks up to last_seq, with which `inflight_bytes` are in flight. */
void link_flow_sent(struct link_flow *f, uint64_t last_seq, uint64_t inflight_bytes,
                    uint64_t now_ms);
/* Returns the bytes that may be in flight now. The result is lower while an answer is overdue. */
uint64_t link_flow_window(const struct link_flow *f, uint64_t now_ms);

#endif
