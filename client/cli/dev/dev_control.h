/* dev_control.h: carries `replog dev stop`, `kill` and `start` to the running `replog dev`, over
 * the socket DIR/dev.sock. Only the owner of the socket can connect. */
#ifndef CLIENT_CLI_DEV_DEV_CONTROL_H
#define CLIENT_CLI_DEV_DEV_CONTROL_H

#include "replog/client.h"

enum dev_action { DEV_STOP, DEV_KILL, DEV_START, DEV_ACTIONS };
struct dev_request {
    uint32_t action, id; /* the handler must validate both */
};
typedef replog_status dev_handler(void *user, struct dev_request request, replog_error *err);

/* Creates the socket, and replaces a stale one. The caller must have locked `dir`. */
replog_status dev_control_listen(const char *dir, int *listener, replog_error *err);
/* Waits up to `wait_ms` for one request, and replies with the result of the handler. */
void dev_control_serve(int listener, int wait_ms, dev_handler *handle, void *user);
/* Closes and removes the socket. */
void dev_control_close(const char *dir, int listener);
/* Sends a request, and returns its result. Waits for a minute at most. */
replog_status dev_control_call(const char *dir, struct dev_request request, replog_error *err);

#endif
