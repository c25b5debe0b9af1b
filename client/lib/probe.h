/* probe.h: for commands that ask each member on its own. Not a public interface. */
#ifndef CLIENT_LIB_PROBE_H
#define CLIENT_LIB_PROBE_H

#include "replog/client.h"

/* Makes unary calls fail at once if they reach no member. Call it before the first call. */
void client_skip_refusing(replog_client *c);

#endif
