/* tables.h: all state of the coordinator, as of the end of a leader's log. Each table owns some
 * types of keys in GROUP_LOG, and writes its changes to the common journal. A new table needs a
 * field here, and a row in tables.c. Not thread-safe. */
#ifndef SERVER_KAFKA_GROUPS_TABLES_H
#define SERVER_KAFKA_GROUPS_TABLES_H

#include "server/kafka/groups/group_table.h"
#include "server/kafka/groups/share_table.h"
#include "server/kafka/groups/txn_table.h"

struct tables {
    struct journal journal;
    struct group_table groups;
    struct share_table shares; /* a name that `groups` has cannot enter it, and the reverse */
    struct txn_table txns;
};

/* Returns empty tables, or NULL if out of memory. */
struct tables *tables_new(uint64_t cluster_id);
/* Fills empty tables, and waits for the disk. NOT_FOUND: there is no GROUP_LOG. */
replog_status tables_load(struct tables *all, struct store *store, uint64_t now_ms,
                          replog_error *err);
/* Calls the function of that name in each table_type. */
void tables_review(struct tables *all, const struct topics *topics, uint64_t seq, uint64_t now_ms);
bool tables_tick(struct tables *all, uint64_t now_ms);
void tables_free(struct tables *all); /* ignores NULL */

#endif
