/* table_check.h: finds out whether the read errors of a store's tables have passed. It reads all
 * bytes of the store's files, and then checks all entries. After an error, it pauses, and goes on
 * at the same place, so a bad sector costs one read for each attempt. For the scrub worker. */
#ifndef REPLICA_REPAIR_TABLE_CHECK_H
#define REPLICA_REPAIR_TABLE_CHECK_H

#include "replica/replica.h"

/* Begins as zeros, except for `replica`. */
struct table_check {
    struct replica *replica;
    uint64_t since_ms; /* the beginning of the doubt; 0: there is none */
    bool is_lasting;   /* a read is known to have failed DAMAGE_PATIENCE_MS after that, or later */
    bool has_passed;   /* it has read all, and no other reader has failed meanwhile */

    uint64_t due_ms, pause_ms;
    uint64_t began_ms; /* of this round */
    uint64_t n_errors; /* of the readers, when this round began */
    bool is_running;
    struct buffer names; /* of the files, each with its NUL */
    size_t name_at;
    uint64_t offset;
    struct buffer position; /* of store_ops.check */
};

/* Does one step while the tables are CONDITION_UNREADABLE. Returns the time until the next one. */
uint64_t table_check_step(struct table_check *c);
void table_check_reset(struct table_check *c);

#endif
