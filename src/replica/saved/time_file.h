/* time_file.h: keeps the distance between the cluster's time and this member's wall clock in a file
 * of the member's directory. After a restart of all members, the time then continues instead of
 * jumping to the wall clocks. A member whose clock has always been right has no such file. */
#ifndef REPLICA_SAVED_TIME_FILE_H
#define REPLICA_SAVED_TIME_FILE_H

#include "base/logger.h"
#include "core/core.h"
#include "disk/disk.h"

struct time_file;

/* Reads the file into *saved, which is zero if the file is missing or damaged. Returns NULL if out
 * of memory. Borrows `disk` and `dir`, the member's directory. */
struct time_file *time_file_open(const struct disk *disk, struct logger *log, const char *dir,
                                 struct saved_time *saved);
void time_file_free(struct time_file *f); /* NULL is ignored */
/* Notes the present state. Returns true if time_file_save is due. Any thread; does not wait for
 * the disk. */
bool time_file_set(struct time_file *f, struct saved_time now);
/* Saves the last state if its distance has changed, or with is_last if it has a distance. After an
 * error, it waits for the next time_file_set. One thread at a time. */
void time_file_save(struct time_file *f, bool is_last);

#endif
