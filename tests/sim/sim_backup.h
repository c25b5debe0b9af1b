/* sim_backup.h: a client that backs up the cluster, as `replog backup` does, and continues after
 * each interruption. At the end of the run, the backup is restored and compared. Included by
 * sim_client*.c. */
#ifndef SIM_BACKUP_H
#define SIM_BACKUP_H

#include "sim_client.h"

void sim_backup_begin(struct sim *sim);
/* Runs the work of one thread. Only one at a time does something. */
void sim_backup(void *task);
/* Returns true if a member may still keep the log for a backup that was interrupted. */
bool sim_backup_may_hold(const struct sim *sim);
/* Checks the backup, and restores it to several seqs. */
void sim_backup_finish(struct sim *sim);
void sim_backup_end(void);

/* Returns the member at which a backup runs; 0: none does. */
uint64_t sim_backup_member(void);

#endif
