/* socket_dial.h: connects a TCP socket without nng, which aborts in a child of fork(). */
#ifndef RPC_NET_SOCKET_DIAL_H
#define RPC_NET_SOCKET_DIAL_H

#include <stdint.h>

#include "rpc/net/lookup.h"

struct socket_dial;
/* Connects to the first of the addresses that answers; there must be at least one. They are tried
 * in their order, each with a head start of next_ms. Calls `done` once, on another thread, with a
 * non-blocking socket that it then owns, or with -1 and an errno. Returns NULL if out of memory or
 * threads. */
struct socket_dial *socket_dial_start(const struct lookup_result *to, uint16_t port,
                                      uint32_t next_ms,
                                      void (*done)(void *user, int fd, int errnum), void *user);
/* Ends the attempt and frees it. Waits until `done` has returned, if it is called at all. Ignores
 * NULL. */
void socket_dial_free(struct socket_dial *dial);

#endif
