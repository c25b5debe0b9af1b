/* stop_signals.h: catches SIGTERM and SIGINT for all runners of a process. For any thread. */
#ifndef CLIENT_LIB_JOBS_STOP_SIGNALS_H
#define CLIENT_LIB_JOBS_STOP_SIGNALS_H

#include <stdbool.h>

/* Installs the handlers, unless another runner has them. A second signal ends the process, and so
 * does the first one in a child of fork(). */
void stop_signals_begin(void);
/* Returns true if a signal has arrived since the handlers were installed. */
bool stop_signals_arrived(void);
/* Restores the earlier handlers after the last runner. */
void stop_signals_end(void);

#endif
