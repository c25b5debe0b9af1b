/* compressed_logs.h: the logs whose appends the leader compresses, for the threads of connections.
 * The list may lag, so the core decides whether a packed block enters its log. */
#ifndef REPLICA_VIEW_COMPRESSED_LOGS_H
#define REPLICA_VIEW_COMPRESSED_LOGS_H

#include <stdatomic.h>

#include "base/thread.h"
#include "kafka/batches/inflate.h"
#include "state/tables/log_table.h"

struct compressed_log {
    uint64_t name_hash; /* must be the first field */
    enum kafka_codec codec;
    bool no_kv;
};

struct compressed_logs {
    struct mutex lock; /* guards `logs`, and changes of n */
    struct compressed_log *logs;
    atomic_size_t n;
    uint64_t version;
};

void compressed_logs_init(struct compressed_logs *all);
void compressed_logs_free(struct compressed_logs *all);
/* Renews the list, unless it has that version (struct topics_view). Only within a turn. */
void compressed_logs_update(struct compressed_logs *all, const struct log_table *table,
                            uint64_t version);
/* Returns KAFKA_PLAIN for any other log. Thread-safe. */
struct compressed_log compressed_logs_find(struct compressed_logs *all, struct slice name);

#endif
