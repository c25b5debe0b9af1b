/* topic_widths.h: the logs that change the meaning of a name (server/call/names.h), for any thread.
 * The list is as of the commit seq. A turn renews it before it sends any reply. */
#ifndef REPLICA_VIEW_TOPIC_WIDTHS_H
#define REPLICA_VIEW_TOPIC_WIDTHS_H

#include <stdatomic.h>

#include "base/thread.h"
#include "core/core.h"

struct topic_widths {
    struct mutex lock; /* guards `logs`, and changes of n */
    struct topic_width *logs;
    atomic_size_t n;
    _Atomic uint32_t level;     /* of the cluster */
    _Atomic uint64_t n_changes; /* of the list and the level */
    uint64_t version;
};

void topic_widths_init(struct topic_widths *all);
void topic_widths_free(struct topic_widths *all);
/* Renews the list if a log or the level has changed. Only within a turn. */
void topic_widths_update(struct topic_widths *all, const struct core *core);
/* Returns the number of partitions for a topic that has several, and at least 1 for a
 * TOPICS_COPY_MARK or a log with TOPICS_FIRST_SUFFIX. Returns 0 for any other name. Thread-safe. */
uint32_t topic_widths_find(struct topic_widths *all, struct slice name);

#endif
