/* types.h: small structs that several headers of wal/ use. */
#ifndef RECORD_TYPES_H
#define RECORD_TYPES_H

#include <stdbool.h>
#include <stdint.h>

/* The end of a block: its last seq, its term, and the chain value there, which is its hash. All
 * zero before the first block. */
struct wal_pos {
    uint64_t seq, term, chain;
};

/* Where a log begins. A position up to lost_seq has missed a PUT or DELETE that was dropped. One
 * between the two has missed nothing. */
struct log_bounds {
    uint64_t first_seq, lost_seq;
};
/* Returns first_seq for a position between the two, and any other one unchanged. */
static inline uint64_t log_bounds_skip(struct log_bounds b, uint64_t seq) {
    return seq > b.lost_seq && seq < b.first_seq ? b.first_seq : seq;
}

/* The progress of a directory's bootstrap. */
enum wal_bootstrap {
    WAL_STANDALONE = 0,  /* a log without a cluster (replog/wal.h) */
    WAL_EMPTY = 1,       /* belongs to a member, but not to a cluster yet */
    WAL_AGREED = 2,      /* the member has stored the list of members that it agreed to */
    WAL_BOOTSTRAPPED = 3 /* belongs to cluster_id */
};

struct wal_identity {
    uint64_t cluster_id, member_id, incarnation; /* incarnation: a random number that identifies the
                                                    directory */
    enum wal_bootstrap bootstrap;
};

/* What a directory keeps of a promotion of standbys (core/cluster/promotion.c). */
struct wal_promotion {
    uint64_t founder;        /* the incarnation to which it has promised itself; 0: none */
    uint64_t predecessor_id; /* the cluster that a promotion has replaced by this one; 0: none */
};

struct wal_vote {
    uint64_t term, voted_for; /* voted_for: an incarnation, 0: no vote */
};

#endif
