/* scouts.h: looks for a nearer member while a connection is slow to open. */
#ifndef CLIENT_LIB_CALLS_SCOUTS_H
#define CLIENT_LIB_CALLS_SCOUTS_H

#include "client/lib/calls/client_state.h"

/* Does the worker's part. Returns the time of the next step, unless the worker is woken. */
uint64_t client_scouts_step_locked(replog_client *c, uint64_t now_ms);
void client_scouts_stop_locked(replog_client *c);

#endif
