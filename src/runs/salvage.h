/* salvage.h: enters the history of an old store into a new index, without reading the runs. The old
 * index may be damaged. No file of the old store changes. */
#ifndef RUNS_SALVAGE_H
#define RUNS_SALVAGE_H

#include "runs/holes.h"

struct salvage_job {
    const struct disk *disk;
    const char *old_dir;
    struct store *old;    /* its index, with STORE_TO_READ */
    bool may_lack_tables; /* or else with a later access */
    struct store *index; /* the new one: empty, or with a whole state but no blocks of named logs */
    struct holes *holes; /* gets the places at which entries are missing */
    uint64_t kept_bytes; /* the result: the size of the runs */
};
/* Writes the readable entries durably. An empty index becomes an unfinished copy (copy.h). One with
 * a state gets only the blocks that its logs have. The other runs become orphans (orphans.h). The
 * caller then moves the directory of the runs to the new store. NOT_FOUND: an empty index would get
 * no run. */
replog_status runs_salvage(struct salvage_job *job, replog_error *err);

/* Returns true if the store in `dir` has a directory for runs. */
bool runs_have_dir(const struct disk *disk, const char *dir);
/* Returns the highest number of a file there, or 0. */
uint64_t runs_last_file(const struct disk *disk, const char *dir);

#endif
