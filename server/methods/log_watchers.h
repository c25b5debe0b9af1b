/* log_watchers.h: finds the Read calls of a named log, so that a change wakes only those.
 * Thread-safe. */
#ifndef SERVER_METHODS_LOG_WATCHERS_H
#define SERVER_METHODS_LOG_WATCHERS_H

#include <stdatomic.h>
#include <stdint.h>
#include <sys/queue.h>

#include "base/thread.h"

struct log_watcher {
    LIST_ENTRY(log_watcher) of_bucket;
    uint64_t id;          /* of its log; 0: it is not listed */
    atomic_bool has_news; /* set before each wake; its owner clears it */
};

enum { LOG_WATCHER_BUCKETS = 4093 }; /* a prime, because ids may have any stride */
/* Begins as zeros, with an initialised lock. */
struct log_watchers {
    struct mutex lock;
    LIST_HEAD(, log_watcher) buckets[LOG_WATCHER_BUCKETS];
};

void log_watchers_add(struct log_watchers *all, struct log_watcher *w, uint64_t id);
/* Does nothing if it is not listed. */
void log_watchers_remove(struct log_watchers *all, struct log_watcher *w);
/* Calls `wake` for the watchers of a log that have no news yet, with the lock held. */
void log_watchers_wake(struct log_watchers *all, uint64_t id, void (*wake)(struct log_watcher *w));

#endif
