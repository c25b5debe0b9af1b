/* checker.h: reads the objects of the archive in steps, for the sweeper. It also copies those that
 * lie in the folder of an earlier cluster to the own one. */
#ifndef REPLICA_ARCHIVE_CHECKER_H
#define REPLICA_ARCHIVE_CHECKER_H

#include "replica/archive/duty.h"

/* Set is_whole, and leave the rest zero. */
struct checker {
    bool is_whole; /* a check that was requested; otherwise it only copies */
    enum { CHECKS_HISTORY, CHECKS_RETIRED, CHECKS_BASES, CHECKS_WAL, CHECK_IS_DONE } phase;
    uint64_t log_id, seq;              /* where the next object with old blocks is searched */
    uint64_t retired_id;               /* and the next one with dropped blocks */
    size_t base;                       /* the number of the base, */
    uint64_t n_parts;                  /* and how many of its parts were read */
    uint64_t end_seq;                  /* the WAL has to reach this */
    uint64_t next_seq;                 /* it has no hole from the first base up to here */
    uint64_t later_seq, later_end_seq; /* a range after a hole, which an object may still fill */
    bool lacks_history, lacks_backup;
    bool awaits_proof; /* ADOPTED was left out, because other members may not see the copies */
    unsigned n_tries;  /* refused ones for this object, while the archive worked */
    uint64_t n_faults;
    replog_error first_fault;
    struct archive_walk walk;
    struct buffer content, scratch;
    struct archive_record adopted;
};

/* Does a step, and reports it in the progress. After an error, it goes on at the same place. */
replog_status checker_step(struct checker *c, struct duty *d, const struct archive_list *bases,
                           replog_error *err);
/* Adds a line to the findings if it fits. DATA_LOSS is a fault. */
void checker_add_finding(struct checker *c, struct duty *d, const replog_error *finding);
/* Releases everything, and zeroes it. */
void checker_end(struct checker *c);

#endif
