/* stream.h: sends the appends of a lane. stream.c has the rules for repeating them. */
#ifndef CLIENT_LIB_APPENDS_STREAM_H
#define CLIENT_LIB_APPENDS_STREAM_H

#include "client/lib/calls/client_state.h"

/* Sends as many appends as the lane's open stream accepts. */
void client_lane_send_locked(struct client_lane *lane);
/* Does the next step of a lane: ends a call, starts one, or sends. May release the lock. Returns
 * the time at which it must be called again; UINT64_MAX: after the next event. */
uint64_t client_lane_step_locked(struct client_lane *lane, uint64_t now_ms);
/* Processes a message of a lane's stream. */
void client_stream_message_locked(struct client_call *call, const uint8_t *bytes,
                                  size_t size_bytes);

#endif
