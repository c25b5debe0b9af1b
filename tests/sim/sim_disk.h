/* sim_disk.h: a member's disk: files in memory (disk_mem.h), a store that forgets what was not
 * flushed, their speed, and their faults.
 *
 * Encapsulates the speeds, and the rules for where damage is possible. */
#ifndef SIM_DISK_H
#define SIM_DISK_H

#include "sim_impl.h"
#include "store/store.h"
#include "wal/end_file.h"

#define SIM_DIR       "d" /* the replica's directory */
#define SIM_LOG_DIR   "d/wal"
#define SIM_STORE_DIR "d/store"

struct sim_store_rot {
    unsigned share;      /* not 0: scans of everything fail at this share of the keys */
    unsigned next_share; /* they also fail at this one */
    bool is_found;       /* store_ops.check finds damage */
    bool stays_shut;     /* it opens only with STORE_INTACT_TABLES */
    bool refuses_writes; /* it does not open with STORE_TO_WRITE */
};

struct sim_disk {
    struct disk_mem *mem;
    struct disk_mem *backup;  /* an old copy of all files; NULL: none */
    struct sim_store *stores; /* a list */
    struct store *store;      /* the one in SIM_STORE_DIR */
    struct sim_store_rot rot; /* of that one */
    uint64_t low_us, high_us; /* the time of one step of a worker */
    unsigned slow;            /* factor for these times */
    uint64_t stalled_until_us;
    bool full;
    bool is_bloated;      /* while it is full: the store has filled it, and a new copy would not */
    bool is_discarded;    /* the store is marked for deletion */
    bool has_large_aside; /* a store that was set aside takes space */
    uint64_t full_until_us;
    uint64_t no_room_until_us; /* until then, the store needs more room than the disk has */
    unsigned n_reclaims;       /* calls of store_ops.reclaim */
    struct sim *sim;
    /* Random behaviour of the store: */
    unsigned flushes_itself; /* percentage of the writes after which the store flushes by itself, as
                                RocksDB does when a buffer is full */
    unsigned breaks;         /* percentage of these failures after which the store refuses writes
                                until the process starts again */
    bool broken;
    unsigned n_polls;    /* of the flush in the background */
    unsigned fails_full; /* percentage of the writes that fail while the disk is full */
    uint64_t rng;
};

void sim_disk_init(struct sim *sim, struct sim_disk *disk);
void sim_disk_free(struct sim_disk *disk);
/* Replaces the log's files, the store, or both by empty ones. */
void sim_disk_wipe(struct sim_disk *disk, bool log, bool store);
/* Renames a directory with its files and stores, like disk_mem_move_dir. */
void sim_disk_move_dir(struct sim_disk *disk, const char *from, const char *to);
/* Implements replica_io.open_store. The stores outlive the process. */
replog_status sim_disk_open_store(struct sim_disk *disk, const char *dir, enum store_access access,
                                  struct store **store, replog_error *err);
/* Serves only sim_disk.c, like the next two. */
void sim_disk_move_stores(struct sim_disk *disk, const char *from, const char *to);
void sim_disk_crash_stores(struct sim_disk *disk);
void sim_disk_free_stores(struct sim_disk *disk);
/* Copies the files of the log to the backup. */
void sim_disk_back_up(struct sim_disk *disk);
/* Replaces the log's files by the backup, and the store by an empty one. Returns false if there is
 * no backup. */
bool sim_disk_restore(struct sim_disk *disk);
/* Returns the time that the next step takes. */
uint64_t sim_disk_latency_us(struct sim *sim, const struct sim_disk *disk);
void sim_disk_set_full(struct sim *sim, struct sim_disk *disk, bool full);
/* Returns the last seq that the store holds durably. */
uint64_t sim_disk_store_durable(const struct sim_disk *disk);
/* Handles the end of the process. With `power`, unsynced writes are lost according to `loss`. */
void sim_disk_crash(struct sim *sim, struct sim_disk *disk, bool power, enum disk_mem_loss loss);

enum sim_rot {
    SIM_ROT_FLIP,      /* one bit */
    SIM_ROT_ZERO,      /* a sector reads as zeros */
    SIM_ROT_MISDIRECT, /* a sector was overwritten with another one */
    SIM_ROT_SHORT,     /* the end of the file is missing */
    SIM_ROT_N
};
enum sim_rot_file {
    SIM_ROT_SEGMENT,
    SIM_ROT_MANIFEST,
    SIM_ROT_VOTE, /* both copies */
    SIM_ROT_VOTE_COPY,
    SIM_ROT_FILES
};
/* Damages a file of the log, but only where the log can tell damage from a torn write (see
 * sim_disk.c). Returns a description, or NULL if nothing was changed. */
const char *sim_disk_rot(const struct sim_disk *disk, enum sim_rot_file file, enum sim_rot rot,
                         uint64_t *rng);

/* Returns the content of the file END; zeros if it proves nothing. `in_use`, or NULL, stands in for
 * a MANIFEST that has rotted under a running member. */
struct wal_end sim_disk_end(const struct sim_disk *disk, const struct manifest *in_use);
/* Removes records of which END is the evidence, and all later ones: cuts their segment short, fills
 * its end with zeros, or deletes it. Returns a description, or NULL if nothing was changed. */
const char *sim_disk_lose_end(const struct sim_disk *disk, uint64_t *rng);
/* Deletes a file of the log. Returns its name, or NULL if nothing was changed. With `is_harmless`
 * it is END, otherwise a segment that is not the last one. */
const char *sim_disk_lose_file(const struct sim_disk *disk, bool is_harmless, uint64_t *rng);

#endif
