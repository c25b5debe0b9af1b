/* hidden_log.h: builds a log in a new directory, which nobody can open before it is complete: until
 * then it has no MANIFEST. Interrupted work leaves files, which prevent a second attempt until
 * somebody removes them. */
#ifndef WAL_OFFLINE_HIDDEN_LOG_H
#define WAL_OFFLINE_HIDDEN_LOG_H

#include "wal/wal.h"

/* Returns FAILED_PRECONDITION, and names a file, if `dir` has any other than `except`. */
replog_status hidden_log_check_dir(const struct disk *disk, const char *dir, const char *except,
                                   replog_error *err);
/* Creates an empty log that begins after `base`. Append blocks to it, and then reveal it or remove
 * its files. */
replog_status hidden_log_create(const struct wal_options *options, struct wal_pos base,
                                struct wal **wal, replog_error *err);
/* Makes the log durable, and then valid. */
replog_status hidden_log_reveal(struct wal *wal, replog_error *err);
/* Does the same, and makes it the log of a new cluster with these members. */
replog_status hidden_log_reveal_adopted(struct wal *wal, uint64_t cluster_id,
                                        const struct config *config, replog_error *err);
/* Removes all files in `dir`. Close the log first. */
void hidden_log_remove_files(const struct disk *disk, const char *dir);

#endif
