/* reads.h: read indexes, and the proof of leadership that some refusals need. */
#ifndef CORE_REQUESTS_READS_H
#define CORE_REQUESTS_READS_H

#include "core/common/state.h"

void reads_load(struct core *c);
void reads_free(struct core *c);
/* Requests one index for all reads that have arrived since the last call, or need a retry. */
void reads_pump(struct core *c, struct core_effects *fx);
void reads_request(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Rejects an append after a proof that this member still leads, because the log of a newer leader
 * may contain other sessions and numbers. If there is no proof, the append fails with
 * UNAVAILABLE. */
void reads_refuse(struct core *c, const struct core_event *event, const struct refusal *why,
                  struct core_effects *fx);
/* Requests a proof of leadership without a reply. Returns the context that has to get its index, or
 * 0 if too many requests wait. */
uint64_t reads_confirm(struct core *c, uint64_t deadline_ms);
void reads_leader_lost(struct core *c, struct core_effects *fx);
/* Processes another member's request for a read index. reads_answered processes the reply to this
 * member's own request. */
void reads_asked(struct core *c, struct core_peer *p, uint64_t context, struct core_effects *fx);
void reads_answered(struct core *c, const struct core_peer *p, const struct peer_msg *msg,
                    struct core_effects *fx);
/* Processes the result from the raft core or from the leader. `ok` is false if that member does not
 * lead or is busy. */
void reads_known(struct core *c, uint64_t context, bool ok, uint64_t seq, struct core_effects *fx);
/* Completes reads whose index is committed on this member, and applied if they require it. Only at
 * the end of a turn: a reply points to tables, which a later commit would move beyond its seq. */
void reads_answer(struct core *c, struct core_effects *fx);
void reads_tick(struct core *c, struct core_effects *fx);
/* Returns true if no leader has been known for several elections (this member is cut off, or a
 * majority is down), or if the cluster is not bootstrapped. */
bool reads_cut_off(const struct core *c);

/* ---- Recent indexes. For READS_PROOF_MS after it has begun a successful round, a leader gives its
 * commit seq to a read with may_be_recent, without another round. Committed records never change,
 * so a replaced leader can then only deliver records that its successor has erased. A successor
 * therefore acknowledges no erasure at the beginning of its term. That holds while no member's
 * monotonic clock runs READS_CLOCK_TIMES as fast as another one's. */
enum { READS_PROOF_MS = 100, READS_CLOCK_TIMES = 3 };
void reads_leader_elected(struct core *c);
/* Notes a client's LOG record. Until its commit, the successor may have applied it. */
void reads_note_change(struct core *c, uint64_t seq);
/* Returns true if this leader may have appended an erasure that it must not acknowledge yet, not
 * even to a second request that finds the records gone. */
static inline bool reads_hold_erasure(const struct core *c) {
    return c->reads.change_seq && c->now_ms < c->reads.erasing_ms;
}

#endif
