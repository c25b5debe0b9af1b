/* table_type.h: the functions through which the coordinator keeps a table. */
#ifndef SERVER_KAFKA_GROUPS_TABLE_TYPE_H
#define SERVER_KAFKA_GROUPS_TABLE_TYPE_H

#include "server/kafka/groups/journal.h"
#include "server/kafka/topics/topics.h"

struct table_type {
    bool (*has_key)(struct slice key);
    void (*init)(void *table, struct journal *journal, uint64_t cluster_id);
    /* Takes a stored entry. Entries come in the order of their keys. */
    replog_status (*load)(void *table, struct slice key, struct slice value, uint64_t now_ms,
                          replog_error *err);
    /* Follows the load, and changes of the logs. `topics` has the logs as of `seq`. */
    void (*review)(void *table, const struct topics *topics, uint64_t seq, uint64_t now_ms);
    /* Checks the timers. Returns true if the table needs a review. */
    bool (*tick)(void *table, uint64_t now_ms);
    /* Frees the contents, and wakes the requests that wait in the table. */
    void (*free)(void *table);
};

#endif
