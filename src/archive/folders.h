/* folders.h: finds the clusters in an archive, also those whose marker is lost. */
#ifndef ARCHIVE_FOLDERS_H
#define ARCHIVE_FOLDERS_H

#include "archive/objects.h"

struct cluster_folder {
    uint64_t cluster_id;
    uint64_t marker;  /* 0: it is lost */
    uint64_t base_us; /* the time of its last base; 0: it has none */
};
struct cluster_folders {
    struct cluster_folder *items; /* by base_us, the latest first */
    size_t n, capacity;
    replog_error unlisted; /* why folders without a marker may be missing; status OK: none is */
};

/* Fills a zeroed list, with about two requests for each cluster. Finds wanted_id (0: none) even if
 * the top level cannot be listed. The caller frees `items`, also after an error. Passes on the
 * errors of objects.h. */
replog_status folders_find(struct objects *o, uint64_t wanted_id, struct cluster_folders *all,
                           replog_error *err);

#endif
