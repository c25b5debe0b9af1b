/* lineage.h: the file LINEAGE in the directory of a log. It names the clusters that this one has
 * replaced through `replog recover` or a promotion, and the one that has replaced it.
 *
 * Each line has a cluster id in hexadecimal, the oldest first. The file counts only if it has the
 * id of the log's own cluster. */
#ifndef WAL_LINEAGE_H
#define WAL_LINEAGE_H

#include "disk/disk.h"

enum { LINEAGE_MAX = 8 }; /* older predecessors are forgotten */

struct lineage {
    uint64_t predecessors[LINEAGE_MAX]; /* the oldest first */
    unsigned n_predecessors;
    uint64_t successor; /* 0: none */
};

/* Reads the lineage of a cluster. It is empty if there is no file, or after an error. */
replog_status lineage_load(const struct disk *disk, const char *dir, uint64_t cluster_id,
                           struct lineage *lineage, replog_error *err);
replog_status lineage_save(const struct disk *disk, const char *dir, uint64_t cluster_id,
                           const struct lineage *lineage, replog_error *err);
/* Does the same as lineage_load, but first adds a predecessor that the file lacks. 0: none. */
replog_status lineage_complete(const struct disk *disk, const char *dir, uint64_t cluster_id,
                               uint64_t predecessor, struct lineage *lineage, replog_error *err);
/* Adds the newest predecessor, and forgets the successor. */
void lineage_add(struct lineage *lineage, uint64_t predecessor);
bool lineage_has(const struct lineage *lineage, uint64_t predecessor);

#endif
