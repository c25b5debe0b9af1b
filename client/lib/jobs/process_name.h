/* process_name.h: the name under which all workers of a process hold their leases. The simulator
 * links its own version of process_name.c. */
#ifndef CLIENT_LIB_JOBS_PROCESS_NAME_H
#define CLIENT_LIB_JOBS_PROCESS_NAME_H

#include "replog/limits.h"

/* Writes HOST:PID:XXXX. The random digits distinguish the starts of a container, whose host and pid
 * stay the same. A child of fork() has another name. Any thread. */
void process_name(char name[REPLOG_MAX_WORKER_BYTES + 1]);

#endif
