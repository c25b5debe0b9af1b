/* malloc_server.h: a fake cluster of two nodes on the server of src/rpc, for tests of the client
 * library with failing allocations. The first node leads, and the second redirects to it. A
 * separate thread answers appends after a short delay, so that many are in flight. The nodes
 * allocate memory as replogd's handlers do, and report a failure in the same way. */
#ifndef TORTURE_MALLOC_SERVER_H
#define TORTURE_MALLOC_SERVER_H

#include <stddef.h>
#include <stdint.h>

enum {
    SERVED_RECORDS = 60,      /* readers see a log of seqs 1 to 60 */
    SERVED_BATCH_RECORDS = 8, /* further records of an append are ignored */
    SERVED_CONFIG = 7,        /* the seq of a CONFIG record with two members */
    SERVED_VALUE_BYTES = 300  /* of each record */
};

extern char server_endpoints[2][32];

void server_start(void);  /* called once */
void server_forget(void); /* removes all appends */
/* Returns how often a value was appended. Sets *seq to the last place. */
unsigned server_times(const char *value, uint64_t *seq);
/* Waits until all calls have ended and all connections are closed. Returns false after one
 * second. */
int server_quiet(void);

#endif
