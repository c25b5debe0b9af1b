/* lookup.h: finds the addresses of a host name with the system's resolver, which may take half a
 * minute if no name server answers. Each lookup therefore has a thread of its own, which all
 * callers for the same name share. */
#ifndef RPC_NET_LOOKUP_H
#define RPC_NET_LOOKUP_H

#include <stdbool.h>
#include <stddef.h>

enum {
    LOOKUP_MAX_ADDRESSES = 8,
    LOOKUP_HOST_BYTES = 256,
    LOOKUP_ADDRESS_BYTES = 64 /* with the name of an interface, as in fe80::1%eth0 */
};

struct lookup_result {
    char addresses[LOOKUP_MAX_ADDRESSES][LOOKUP_ADDRESS_BYTES]; /* numeric, without brackets; in
                                                                   the order to try them */
    unsigned n;
    const char *error; /* the reason if n is 0; a static text */
};

/* Returns the addresses of a host, and blocks until they are known. */
void lookup_wait(const char *host, struct lookup_result *result);
/* Returns true if `host` is a numeric address, and stores it. Never blocks. */
bool lookup_numeric(const char *host, struct lookup_result *result);

/* Returns the numeric address itself, or the loopback or wildcard address that takes its place if
 * this machine does not use its address family. */
const char *lookup_usable(const char *address);

struct lookup;
/* Finds the addresses without blocking. Calls `done` once, on another thread. The result is valid
 * during the call. Returns NULL if out of memory, or if too many names are being looked up. */
struct lookup *lookup_start(const char *host,
                            void (*done)(void *user, const struct lookup_result *result),
                            void *user);
/* Frees a lookup, finished or not. `done` is not called any more. Waits only for a call that has
 * begun, so the caller must not hold a lock that `done` takes. */
void lookup_free(struct lookup *lookup);

#endif
