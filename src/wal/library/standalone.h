/* standalone.h: opens the log of replog/wal.h on a disk of the caller's choice, for tests. */
#ifndef WAL_LIBRARY_STANDALONE_H
#define WAL_LIBRARY_STANDALONE_H

#include "replog/wal.h"
#include "disk/disk.h"

/* Does the same as replog_wal_open. `disk` must outlive the log. */
replog_status wal_open_standalone(const struct disk *disk, const char *dir,
                                  const replog_wal_options *options, replog_wal **wal,
                                  replog_error *err);

#endif
