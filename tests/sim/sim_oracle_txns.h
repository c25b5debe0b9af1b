/* sim_oracle_txns.h: the part of the oracle that checks transactions. An *attempt* is a transaction
 * as its producer means it. Its number is in its batches, and in the metadata of its offset. */
#ifndef SIM_ORACLE_TXNS_H
#define SIM_ORACLE_TXNS_H

#include "sim_oracle_logs.h"

/* Each commit for this group has consumed one input, and so raises its only offset by one. */
#define SIM_TXN_GROUP "inputs"

/* Returns the number of a new attempt, from 1 on. */
uint32_t sim_oracle_attempt(struct sim *sim);
/* Notes that an attempt with that many acknowledged batches may commit from now on. */
void sim_oracle_commit_asked(struct sim *sim, uint32_t attempt, unsigned n_batches, bool has_input);
/* Checks an acknowledged commit. Its member had committed at most up to commit_seq. May sleep. */
void sim_oracle_commit_acked(struct sim *sim, uint32_t attempt, uint64_t commit_seq);

/* Returns true if no transaction is open, and each view has all blocks of its log. */
bool sim_oracle_txns_are_settled(struct sim *sim);
/* Returns the seq of the stable place of a log; UINT64_MAX: no transaction is open there. */
uint64_t sim_oracle_stable_seq(struct sim *sim, unsigned log);
/* Returns the header of the first aborted block from `seq` on; first_seq 0: there is none. */
struct block_header sim_oracle_aborted_block(struct sim *sim, unsigned log, uint64_t seq);

#endif
