/* readable.h: finds the entries of named logs' blocks that can be read in a damaged index. */
#ifndef RUNS_READABLE_H
#define RUNS_READABLE_H

#include "runs/files.h"

/* Places whose entries may be missing. */
struct hidden {
    struct run_place from, to;
};

/* The caller sets the first four fields, and leaves the rest zero. */
struct readable {
    struct store *index; /* with STORE_TO_READ or a later access */
    struct run_dir dir;  /* of its runs */
    /* Gets the entries in their order. A plain block is a run without file and bytes. */
    replog_status (*take)(void *user, const struct store_op *entry, const struct run *run,
                          replog_error *err);
    void *user;

    struct hidden *hidden; /* the result; the caller frees it */
    size_t n_hidden, hidden_capacity;

    struct store *intact; /* the intact tables, once there is damage; may stay NULL */
    struct run_place last_taken;
    unsigned n_damaged;       /* blocks since the last readable entry */
    replog_error probe_error; /* not OK: a probe has failed, but not at damage */
};
replog_status readable_walk(struct readable *w, replog_error *err);

/* Opens a scan of the entries of named logs between two keys. */
replog_status readable_scan(struct store *index, struct run_key from, struct run_key to,
                            struct store_scan **scan, replog_error *err);

#endif
