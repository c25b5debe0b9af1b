/* history_target.h: fetches the history that a member lacks, before its state (Peer.History).
 *
 * A round goes once through all logs. Any member can continue where another one has stopped, and
 * none holds a snapshot. The rounds end when little is left, or when they stop getting shorter. For
 * the thread that writes the store. */
#ifndef REPLICA_FETCH_HISTORY_TARGET_H
#define REPLICA_FETCH_HISTORY_TARGET_H

#include "replica/fetch/copy_writer.h"

/* Begins as zeros, except for `writer`, round_bytes and the intake. */
struct history_target {
    struct copy_writer *writer;
    uint64_t round_bytes; /* less than this is left to the transfer of the state */
    struct source_call call;
    enum { HISTORY_PROBES, HISTORY_FETCHES, HISTORY_IS_OVER } phase;
    unsigned source, n_in_vain;
    bool lacks_followers; /* the leader sends this round, because no other member was known */
    uint64_t last_round_bytes;
    /* Of the present call. */
    uint64_t bytes, lacked_bytes;
    struct history_place_in_copy {
        struct seed_sum sum;
        struct log_prefix prefix; /* of the log whose blocks arrive */
        uint64_t next_bytes;      /* where its next block must begin */
    } at;
};

void history_target_begin(struct history_target *h);
/* Starts the next call, after copy_writer_prepare. Returns false if the rounds are over. */
bool history_target_ask(struct history_target *h, const struct sources *sources,
                        struct rpc_channel *leader);
/* Ends a round with the leader, if other members have become known. */
void history_target_review(struct history_target *h, const struct sources *sources);
/* Writes the next message, if there is one. After INTAKE_ENDED, ask again. Returns only the errors
 * of this member's store; the same step can then be repeated. */
replog_status history_target_step(struct history_target *h, enum intake_state *state,
                                  replog_error *err);

#endif
