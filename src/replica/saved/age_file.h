/* age_file.h: keeps the ages of the records (ages.h) in a file of the member's directory, so that a
 * restart does not make them younger. Without the file, nothing is lost: records are dropped later,
 * or according to their timestamps. */
#ifndef REPLICA_SAVED_AGE_FILE_H
#define REPLICA_SAVED_AGE_FILE_H

#include "base/logger.h"
#include "state/tables/ages.h"
#include "disk/disk.h"

struct age_file;

/* Returns NULL if out of memory. `dir` is the member's directory, and `incarnation` that of
 * its WAL. Borrows `disk`. */
struct age_file *age_file_new(const struct disk *disk, struct logger *log, const char *dir,
                              uint64_t incarnation);
void age_file_free(struct age_file *f); /* NULL is ignored */
/* Reads the file. Returns false if there is none, or if it is damaged or of another WAL.
 * Not thread-safe. */
bool age_file_load(struct age_file *f, struct ages *ages, uint64_t now_ms);
/* Notes ages that have to be saved. Any thread; does not wait for the disk. */
void age_file_set(struct age_file *f, const struct ages *ages);
/* Saves them, at most once a minute unless `at_once`. An error only means that it tries again.
 * Returns the time after which the next call is due. One thread at a time. */
uint64_t age_file_save(struct age_file *f, bool at_once);

#endif
