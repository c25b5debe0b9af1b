/* status_cache.h: shares one /status.json among all viewers, so that their number does not affect
 * the other members. Gathers on request only, and never blocks the HTTP thread. Thread-safe. */
#ifndef SERVER_STATUS_STATUS_CACHE_H
#define SERVER_STATUS_STATUS_CACHE_H

#include <microhttpd.h>

#include "server/call/state.h"

/* Limit of suspended connections. These cannot be closed to make room for new ones. */
enum { STATUS_CACHE_MAX_WAITING = 12 };

enum status_cache_outcome {
    STATUS_CACHE_FOUND,     /* the document was appended to `body` */
    STATUS_CACHE_SUSPENDED, /* the handler will be called again, and must not wait then */
    STATUS_CACHE_BUSY       /* no recent document exists, and the request cannot wait */
};

/* Returns NULL if out of memory. The cache is never freed: a round may outlast the HTTP daemon. */
struct status_cache *status_cache_new(void);
/* Looks up the document for a request. Only for handlers of libmicrohttpd. */
enum status_cache_outcome status_cache_get(struct server *s, struct MHD_Connection *connection,
                                           bool may_wait, struct buffer *body);
/* Resumes the connections of a daemon and stops it. MHD_stop_daemon alone aborts the process if a
 * connection is suspended. Only for the main thread. */
void status_cache_stop_daemon(struct status_cache *c, struct MHD_Daemon *daemon);

#endif
