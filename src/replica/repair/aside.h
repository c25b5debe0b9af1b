/* aside.h: sets a WAL or a store aside, finds out whether it opens again, and brings it back.
 * README.md has the rules. Only the two searches may run while the member does. Each change can be
 * repeated after a crash. */
#ifndef REPLICA_REPAIR_ASIDE_H
#define REPLICA_REPAIR_ASIDE_H

#include "replica/damage.h"
#include "replica/replica.h"
#include "runs/runs.h"

/* While a member is being replaced, its new directory may be damaged, too. */
enum { ASIDE_MAX = 3 };
/* Returns the name under which `path` is set aside for the nth time: PATH.damaged, PATH.damaged.2,
 * PATH.damaged.3. */
struct wal_path aside_path(const char *path, unsigned n);
/* Returns true if that exists. */
bool aside_exists(const struct replica_io *io, const char *path, unsigned n);
bool aside_has_any(const struct replica_io *io, const char *path);
bool aside_has_files(const struct disk *disk, const char *dir);
/* Returns true if this WAL is empty, and has taken the place of one that was set aside. */
bool aside_awaits_wal(const struct replica_io *io, const struct wal *wal);

/* Marks in the directory of a store or a WAL. */
#define ASIDE_STAYS                                                                                \
    "STAYS"               /* it does not return: it was replaced on purpose, or has failed since */
#define ASIDE_KEPT "KEEP" /* for a person: it goes only if the disk is full */
/* The subdirectory in which the successor of a store is built. */
#define STORE_NEXT "next"

/* Returns true if a directory that was set aside from `path` has ASIDE_KEPT. */
bool aside_is_kept(const struct replica_io *io, const char *path);

/* ---- Setting aside. `cause` is for the log of events. */

replog_status aside_wal(const struct replica_io *io, const char *path, const char *cause,
                        replog_error *err);
/* Stores in a new and empty WAL which directory's place it takes: the one that was set aside last.
 * Does nothing if there is none, or if no file shows whose it was. */
replog_status aside_name_predecessor(const struct replica_io *io, struct wal *wal,
                                     replog_error *err);

enum store_heir {
    HEIR_IS_EMPTY,
    HEIR_HAS_HISTORY, /* as far as the index can be read */
    HEIR_HAS_STATE    /* also the state that STORE_NEXT has */
};
/* Sets a closed store aside, and puts its successor in its place. */
replog_status aside_store(const struct replica_io *io, const char *path, enum store_heir heir,
                          const char *cause, replog_error *err);
/* Completes that after a crash, or deletes an unfinished successor. */
replog_status aside_finish_store(const struct replica_io *io, const char *path, replog_error *err);
/* Notes in the stores that were set aside that they belong to the cluster of this WAL. */
void aside_note_cluster(const struct replica_io *io, const char *path, const struct wal *wal);
/* Returns true if the nth one exists, and belongs to that cluster. */
bool aside_is_of_cluster(const struct replica_io *io, const char *path, unsigned n,
                         uint64_t cluster_id);

/* ---- Returning. The searches return the number of what opens and may return, or 0. */

/* Finds the WAL that `successor` has replaced, unless that one has ever been in a cluster. */
unsigned aside_find_wal(const struct replica_io *io, const struct replica_options *options,
                        const struct wal *successor);
/* Finds the newest store that belongs to this WAL, and from which that can be replayed. Sets
 * *applied_seq. */
unsigned aside_find_store(const struct replica_io *io, const struct replica_options *options,
                          struct wal *wal, bool takes_replaced, uint64_t *applied_seq);
/* Deletes the successor, which must be closed, like the next one. A store gets its runs back. */
replog_status aside_return_wal(const struct replica_io *io, const char *path, unsigned n,
                               replog_error *err);
replog_status aside_return_store(const struct replica_io *io, const char *path, unsigned n,
                                 replog_error *err);

#endif
