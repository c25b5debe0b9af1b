/* reach.h: finds the states to which the backup of a cluster can be restored. It lists all objects
 * of the backup, but reads only the last one of each range, and the head of the first base. So it
 * notices missing objects, but not every damaged one. */
#ifndef ARCHIVE_REACH_H
#define ARCHIVE_REACH_H

#include "archive/objects.h"

struct reach_range {
    uint64_t first_seq, first_us, last_seq, last_us;
    uint64_t base_seq; /* of its last whole base */
};
struct reach {
    struct reach_range *ranges; /* ascending */
    size_t n, capacity;
    uint64_t known_seq; /* the last one that any object names */
};

/* Fills a zeroed reach. The caller frees `ranges`, also after an error. Passes on the errors of
 * objects.h. */
replog_status reach_find(struct objects *o, uint64_t cluster_id, struct reach *reach,
                         replog_error *err);
/* Returns the last seq of the hole that follows a range; 0: none does. */
uint64_t reach_hole_end(const struct reach *reach, size_t range);

#endif
