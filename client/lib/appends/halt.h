/* halt.h: keeps the appends of a client free of gaps, for imports. Not a public interface.
 *
 * A halted client refuses new appends, and fails those that cannot be in the log with CANCELLED.
 * It still repeats appends with an unknown outcome, so that their callbacks report the result. */
#ifndef CLIENT_LIB_APPENDS_HALT_H
#define CLIENT_LIB_APPENDS_HALT_H

#include "replog/client.h"

/* Makes the client halt when a call ends with a failed append. The deadline of an append does not
 * halt it: use deadlines that never pass, and client_halt. */
void client_halt_at_failure(replog_client *c);
/* Halts the client for good. */
void client_halt(replog_client *c);
/* Returns the status and text of the last failed call. The text is empty if none has failed. */
replog_error client_last_failure(replog_client *c);

struct client_lane;
/* Halts the client if an append of the lane has failed. If the client is halted, fails the appends
 * of the lane that cannot be in the log. */
void client_halt_lane_locked(struct client_lane *lane);

#endif
