/* small_files.h: checks the files that only a start reads, and replaces damaged ones with what an
 * open log has in memory. A replacement is a new file, so a sector that cannot be written is no
 * obstacle. If it fails, the old file stays, and the log goes on. */
#ifndef WAL_SMALL_FILES_H
#define WAL_SMALL_FILES_H

#include "wal/wal.h"

/* Each reads its files from the disk. Returns DATA_LOSS if one is damaged or missing. */

/* Checks MANIFEST and VOTE. Any thread may call this. */
replog_status wal_check_identity(const struct wal *wal, replog_error *err);
/* Checks END. For the thread that calls wal_save_end. */
replog_status wal_check_end_file(const struct wal *wal, replog_error *err);

/* Replaces MANIFEST and VOTE. For the thread that writes. Fails only if the log is broken. */
replog_status wal_renew_identity(struct wal *wal, replog_error *err);
/* Replaces END. For the thread that calls wal_save_end. */
void wal_renew_end_file(struct wal *wal);

#endif
