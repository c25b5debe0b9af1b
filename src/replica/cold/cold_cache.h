/* cold_cache.h: pieces from the archive, for readers. The archive's own workers fetch them, so a
 * reader never waits for the network: it returns, and is woken. A read that goes on sequentially
 * gets ever larger spans of pieces, and the next one in advance. Thread-safe. */
#ifndef REPLICA_COLD_COLD_CACHE_H
#define REPLICA_COLD_COLD_CACHE_H

#include "replica/cold/archive_link.h"
#include "state/entries/archived.h"

enum { COLD_CACHE_BYTES = 96 << 20 };

struct cold_cache;
struct cold_span;

/* Set `wake`, and leave the rest zero. It is called with a lock held, and must not block. */
struct cold_waiter {
    void (*wake)(struct cold_waiter *waiter);
    struct cold_waiter *next, **at;
};

/* Borrows the arguments. Returns NULL if out of memory. */
struct cold_cache *cold_cache_new(struct archive_link *link, struct read_workers *workers);
/* Frees a cache that has no queued fetch, and no span in use. */
void cold_cache_free(struct cold_cache *c);
/* Drops what nobody has read for some seconds. */
void cold_cache_sweep(struct cold_cache *c);

/* Finds the bytes of a piece, whose hash is right. They are valid until cold_cache_release of
 * *span. If they are not here yet, sets *span to NULL, and wakes `waiter` (may be NULL) when
 * another call is worth it. Errors:
 *   UNAVAILABLE  the archive cannot be read
 *   DATA_LOSS    the piece is missing there, or damaged. This member has no damage */
replog_status cold_cache_get(struct cold_cache *c, struct store *store,
                             const struct archived_piece *piece, struct cold_waiter *waiter,
                             struct cold_span **span, struct slice *bytes, replog_error *err);
void cold_cache_release(struct cold_cache *c, struct cold_span *span);
/* Makes sure that a waiter is not woken any more. */
void cold_cache_forget(struct cold_cache *c, struct cold_waiter *waiter);

#endif
