/* group_store.h: reads the groups in the store of any member, and sums up their lags for the page
 * and the metrics. */
#ifndef SERVER_KAFKA_GROUPS_GROUP_STORE_H
#define SERVER_KAFKA_GROUPS_GROUP_STORE_H

#include "kafka/group_record.h"
#include "server/kafka/connections/state.h"

/* Calls fn for each entry of GROUP_LOG, in the order of the keys, until it fails. Waits for the
 * disk. NOT_FOUND: there is no such log. */
replog_status group_store_each(struct store *store,
                               replog_status (*fn)(void *user, struct slice key, struct slice value,
                                                   replog_error *err),
                               void *user, replog_error *err);

#define GROUP_STORE_UNREADABLE "log " GROUP_LOG " has a key that this version cannot read"
/* Calls group_record_decode, and explains a failure. */
replog_status group_store_decode(struct slice key, struct slice value, struct kafka_arena *arena,
                                 struct group_record *record, replog_error *err);

/* Renews the server's group_board every few seconds. Returns NULL if out of memory. */
struct group_meter *group_meter_new(struct kafka_port *port);
void group_meter_free(struct group_meter *meter);
void group_meter_tick(struct group_meter *meter, uint64_t now_ms);

#endif
