/* sim_reuse.h: a client that errs. It sends other records with numbers that are in the log already,
 * above all to new leaders. None of these appends may be acknowledged. */
#ifndef SIM_REUSE_H
#define SIM_REUSE_H

#include "sim_node.h"

enum { SIM_REUSE_SESSIONS = 8 };

struct sim_reuse {
    struct {
        struct block_header header;
        struct buffer records;  /* empty: the append was rejected */
    } last[SIM_REUSE_SESSIONS]; /* the last committed append of some sessions */
    uint64_t term, n_blocks;
    bool has_proofs; /* LEVEL_PROOFS is in force */
};

void sim_reuse_free(struct sim_reuse *reuse);
/* Notes a committed block, and uses a number again from time to time. */
void sim_reuse_committed(struct sim *sim, struct sim_reuse *reuse, const struct block_header *h,
                         const uint8_t *bytes);
/* Checks a reply. Returns false if it is for somebody else. */
bool sim_reuse_reply(struct sim *sim, const struct replica_reply *reply);

#endif
