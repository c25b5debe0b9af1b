/* sim_aside.h: the files of a store that is set aside. */
#ifndef SIM_ASIDE_H
#define SIM_ASIDE_H

#include "sim_disk.h"

/* Replaces the store by an empty one. Only the newest old store stays. */
void sim_aside_store(struct sim_disk *disk);
/* Implements replica_io.move_dir, for the runs of that store. */
replog_status sim_aside_take_runs(struct sim_disk *disk, const char *from, const char *to,
                                  replog_error *err);

#endif
