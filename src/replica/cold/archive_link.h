/* archive_link.h: a member's link to the archive: the state that the core has published, the
 * progress and the problems of the workers, and the status that follows from these. A member reads
 * the marker once, and again after a failed read. Thread-safe, unless a comment excludes it. */
#ifndef REPLICA_COLD_ARCHIVE_LINK_H
#define REPLICA_COLD_ARCHIVE_LINK_H

#include "archive/layout.h"
#include "core/core.h"
#include "replica/workers/read_workers.h"
#include "wire/admin/archive.h"

#define ARCHIVE_NOT_SET "the option archive is not set: give all members the same one"

struct archive_link;

/* Borrows the arguments. Returns NULL if out of memory. */
struct archive_link *archive_link_new(const struct replica_io *io, struct read_workers *workers);
void archive_link_free(struct archive_link *l);
/* Takes over the core's state. Only within a turn. */
void archive_link_tick(struct archive_link *l, const struct core *core);

/* Returns the object store; NULL: the option is not set. */
struct objects *archive_link_objects(const struct archive_link *l);
/* Copies the core's state, which is about 100 ms old, but follows each PLAN and ADD at once. */
void archive_link_view(struct archive_link *l, struct archive_view *view);
/* Returns the cluster's time, in microseconds since 1970. */
uint64_t archive_view_now_us(const struct archive_view *view);
/* Returns the time after which a committed block is uploaded. */
uint64_t archive_view_upload_ms(const struct archive_view *view);
/* Returns the time after which the leader looks again whether a restore would work. */
uint64_t archive_view_look_ms(const struct archive_view *view);

/* Reads a range of an object with old blocks, from the first folder that has it. *folder is where
 * the search begins, and where it has ended: 0 means the own folder, and higher numbers the
 * inherited ones. DATA_LOSS: none has it, although the archive works. */
replog_status archive_link_get(struct archive_link *l, struct archive_object object,
                               uint64_t offset, size_t size_bytes, struct buffer *out,
                               unsigned *folder, replog_error *err);

/* ---- Reports */

enum archive_work {
    WORK_OF_MARKER,
    WORK_OF_READS,
    WORK_OF_UPLOADS,
    WORK_OF_MOVES,
    WORK_OF_BASES, /* with the expiry */
    WORK_OF_CHECKS,
    WORK_OF_SELF_TESTS,
    WORK_OF_LOOKS, /* at the backup */
    WORK_OF_INVENTORY,
    ARCHIVE_WORKS
};
/* Reports and logs the problem of one kind of work; NULL: it has none any more. DATA_LOSS means
 * that the archive is damaged. */
void archive_link_report(struct archive_link *l, enum archive_work work, const replog_error *err);

/* Returns the reported problem; its status is OK if there is none. */
replog_error archive_link_problem(struct archive_link *l, enum archive_work work);

/* What the workers of a leader have achieved. All zero in each new term. */
struct archive_progress {
    uint64_t last_seq;                 /* the backup reaches up to here; 0: unknown, or none does */
    uint64_t complete_us;              /* it has all blocks up to this time of the cluster */
    bool needs_base;                   /* no backup can be continued */
    uint64_t first_seq, first_time_us; /* of the first base from which it has no gap */
    uint64_t base_time_us, base_bytes; /* of the last base; written of a running one */
    bool is_proven;     /* the service and the members have passed the last self-test */
    bool is_looked_at;  /* the objects of the backup were listed */
    bool has_inventory; /* and those with old blocks */
    struct archive_check check;
};
/* Locks the progress, and returns it. It has no effect after `term`. Not within a turn. */
struct archive_progress *archive_link_lock(struct archive_link *l, uint64_t term);
void archive_link_unlock(struct archive_link *l);

void archive_link_status(struct archive_link *l, struct archive_status *status);

#endif
