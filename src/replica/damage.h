/* damage.h: the damage that a member knows of. Any reader reports it, through the functions of
 * replica.h, and src/replica/repair chooses the remedy. Each finding outlasts a restart, as a
 * file in the directory that it concerns. Thread-safe. */
#ifndef REPLICA_DAMAGE_H
#define REPLICA_DAMAGE_H

#include "replica/workers/io.h"
#include "runs/holes.h"
#include "wal/wal.h"

/* For this time after the first read error, a member only tries again. */
enum { DAMAGE_PATIENCE_MS = 10000 };

/* A mark in a WAL whose tail cannot be truncated. It has 1 if the cause was a read error: the next
 * start then reads all blocks. Otherwise it sets the WAL aside. */
#define WAL_DAMAGED "DAMAGED"

#define STORE_LACKS_ENTRIES "LACKS" /* a mark in a store: see struct damage */

#define DAMAGE_HOLE_ACTION "the blocks are fetched from any member or file that has them"

enum condition {
    CONDITION_WHOLE,
    CONDITION_UNREADABLE, /* the disk has failed, which may pass */
    CONDITION_DAMAGED     /* bytes are wrong or missing */
};
/* Returns the condition that the outcome of a read shows. */
enum condition condition_of(replog_status status, const replog_error *err);

struct damage {
    atomic_bool in_wal;
    atomic_bool in_small_file;      /* that could not be replaced; each start reads these itself */
    _Atomic(enum condition) tables; /* of a store that is open */
    _Atomic uint64_t n_table_errors;
    atomic_bool stops_writes;  /* the store applies nothing any more */
    atomic_bool lacks_entries; /* its state does (repair/gap_check.h) */
    struct holes holes;
    _Atomic(struct worker *) worker; /* that repairs; NULL: it has not started */

    /* What the files have. For one thread. */
    struct {
        uint64_t wal_seq, holes_ms;
        enum condition tables;
        bool lacks_entries;
    } saved;
};

/* Reads the findings about a store, before it is opened, and forgets all others about one. */
void damage_load_store(struct damage *d, const struct disk *disk, const char *store_dir);
/* Reads the finding about a WAL, after the start has read what it needs of it. */
void damage_load_wal(struct damage *d, const struct disk *disk, struct wal *wal);
/* Writes the findings that have changed. Returns false if it must be called again. */
bool damage_save(struct damage *d, const struct disk *disk, struct wal *wal, const char *store_dir,
                 bool is_last);

/* ---- Callbacks. `replica` is a struct replica *. */

void damage_wake(void *replica);
/* Takes the arguments of runs_options.suspect. */
void damage_note_hole(void *replica, uint64_t log_id, uint64_t seq, uint64_t lost_file);
/* Notes an error at which the store worker cannot go on. */
void damage_stops_writes(void *replica, const replog_error *err);

#endif
