/* backup_end.h: finds out from the archive where a leader can continue the backup.
 *
 * The objects of the WAL always continue a base: after a gap, none is written until there is a new
 * base. So the last object is the end of the backup, and the others need not be listed. */
#ifndef REPLICA_ARCHIVE_BACKUP_END_H
#define REPLICA_ARCHIVE_BACKUP_END_H

#include "replica/archive/duty.h"

/* Lists the bases, and sets *seq to that place; 0: this member's WAL continues no backup. Fails if
 * the archive has records that this cluster lacks. */
replog_status backup_end_find(struct duty *d, struct archive_list *bases, uint64_t *seq,
                              replog_error *err);
/* Sets the beginning of the backup in the progress, from these results. Makes a request for each
 * base. */
replog_status backup_show_begin(struct duty *d, const struct archive_list *bases, uint64_t seq,
                                replog_error *err);

#endif
