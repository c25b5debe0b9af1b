/* inventory.h: compares the folder of old blocks with the store, in steps, for the sweeper. It only
 * lists, so each round can afford it. An incomplete copy of the archive lacks objects. One that was
 * made during deletions has orphans: objects that the store has forgotten. Late writes leave such
 * objects, too. */
#ifndef REPLICA_ARCHIVE_INVENTORY_H
#define REPLICA_ARCHIVE_INVENTORY_H

#include "replica/archive/duty.h"

/* A zeroed one has not begun. */
struct inventory {
    bool is_done;
    uint64_t next_id; /* the objects below it were compared */
    uint64_t n_missing;
    struct archive_object first_missing;
    struct archive_list orphans; /* by id; further ones wait for the next round */
};

/* Does a step. `table` was loaded when the store had applied table_seq, and no RETIRE of a used
 * object has followed. The last step reports the result. After an error, end it. */
replog_status inventory_step(struct inventory *v, struct duty *d, const struct log_table *table,
                             uint64_t table_seq, replog_error *err);
/* Releases everything, and zeroes it. */
void inventory_end(struct inventory *v);

#endif
