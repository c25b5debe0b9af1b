/* expiry.h: deletes what no restore within keep_ms needs, in steps, for the sweeper.
 *
 * It keeps the newest whole base whose last record is older than keep_ms, by the monotonic clocks
 * (ages.h). Earlier bases go, and so do the objects of the WAL and the garbage up to the SEQ of
 * that base. None of these is needed again, by whatever base another leader keeps. So a deposed
 * leader can only delete less. */
#ifndef REPLICA_ARCHIVE_EXPIRY_H
#define REPLICA_ARCHIVE_EXPIRY_H

#include "replica/archive/duty.h"

/* A zeroed one has not begun. */
struct expiry {
    enum {
        EXPIRY_BEGINS,
        EXPIRY_CHOOSES,
        EXPIRY_VERIFIES,
        EXPIRY_OF_BASES,
        EXPIRY_OF_PARTS,
        EXPIRY_OF_WAL,
        EXPIRY_OF_ORPHANS,
        EXPIRY_OF_GARBAGE,
        EXPIRY_FORGOT,
        EXPIRY_IS_DONE
    } phase;
    struct archive_name abandoned; /* may be set at first: a base that will never be complete */
    struct archive_list orphans;   /* likewise: the borrowed ones of inventory.h that are left */
    struct archive_name kept;
    size_t n_passed;  /* the bases that were considered, from the newest one on */
    uint64_t n_parts; /* of `kept`, that were verified */
    struct buffer part;
    uint64_t garbage_id; /* where the search goes on */
    replog_error fault;  /* DATA_LOSS: a base is damaged */
    bool lacks_newest;   /* the newest one is */
    struct archive_walk walk;
    struct archive_record forget;
    bool has_deleted_base;
};

/* Does a step, which deletes a few objects at most. After an error, end it. */
replog_status expiry_step(struct expiry *e, struct duty *d, const struct archive_list *bases,
                          replog_error *err);
/* Releases everything, and zeroes it. */
void expiry_end(struct expiry *e);

#endif
