/* base_writer.h: writes a base in steps, for the sweeper. */
#ifndef REPLICA_ARCHIVE_BASE_WRITER_H
#define REPLICA_ARCHIVE_BASE_WRITER_H

#include "replica/archive/duty.h"
#include "replica/archive/backup_source.h"

/* A zeroed one has not begun. */
struct base_writer {
    enum { BASE_BEGINS, BASE_AWAITS_HOLD, BASE_READS, BASE_ENDS, BASE_IS_DONE } phase;
    uint64_t hold_id;    /* 0: the WAL is not held */
    uint64_t began_seq;  /* was committed at BASE_BEGINS */
    uint64_t failing_ms; /* since then, writes fail; 0: they work */
    bool lingers;        /* the hold stays until the uploader has taken over */
    bool has_given_up;   /* the errors last */
    struct archive_name name;
    struct backup_source source;
};

/* Does a step. After an error, it goes on at the same place, unless it sets has_given_up. */
replog_status base_writer_step(struct base_writer *w, struct duty *d, replog_error *err);
/* Does the last write of a base whose parts are complete. It may be repeated at any later time. */
replog_status base_writer_finish(struct duty *d, const struct archive_name *name,
                                 replog_error *err);
/* Releases everything, and zeroes it. */
void base_writer_end(struct base_writer *w, struct duty *d);

#endif
