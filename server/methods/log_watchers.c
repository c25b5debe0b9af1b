#include "server/methods/log_watchers.h"

#include <stddef.h>

void log_watchers_add(struct log_watchers *all, struct log_watcher *w, uint64_t id) {
    mutex_lock(&all->lock);
    w->id = id;
    LIST_INSERT_HEAD(&all->buckets[id % LOG_WATCHER_BUCKETS], w, of_bucket);
    mutex_unlock(&all->lock);
}

void log_watchers_remove(struct log_watchers *all, struct log_watcher *w) {
    if (!w->id) return;
    mutex_lock(&all->lock);
    LIST_REMOVE(w, of_bucket);
    w->id = 0;
    mutex_unlock(&all->lock);
}

void log_watchers_wake(struct log_watchers *all, uint64_t id, void (*wake)(struct log_watcher *w)) {
    mutex_lock(&all->lock);
    for (struct log_watcher *w = LIST_FIRST(&all->buckets[id % LOG_WATCHER_BUCKETS]); w;
         w = LIST_NEXT(w, of_bucket))
        if (w->id == id && !atomic_exchange(&w->has_news, true)) wake(w);
    mutex_unlock(&all->lock);
}
