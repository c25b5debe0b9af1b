/* group_store.h: reads the groups in the store of any member. */
#ifndef SERVER_KAFKA_GROUPS_GROUP_STORE_H
#define SERVER_KAFKA_GROUPS_GROUP_STORE_H

#include "kafka/groups/group_record.h"
#include "server/kafka/connections/state.h"

typedef replog_status group_entry_fn(void *user, struct slice key, struct slice value,
                                     replog_error *err);
/* Calls fn for each entry of GROUP_LOG, in the order of the keys, until it fails. Waits for the
 * disk. NOT_FOUND: there is no such log. */
replog_status group_store_each(struct store *store, group_entry_fn *fn, void *user,
                               replog_error *err);
/* Works like group_store_each, but skips the transactional ids. The keys before and after those ids
 * come from two snapshots, both taken before the first call of fn. */
replog_status group_store_each_of_groups(struct store *store, group_entry_fn *fn, void *user,
                                         replog_error *err);

#define GROUP_STORE_UNREADABLE "log " GROUP_LOG " has a key that this version cannot read"
/* Calls group_record_decode, and explains a failure. */
replog_status group_store_decode(struct slice key, struct slice value, struct kafka_arena *arena,
                                 struct group_record *record, replog_error *err);

#endif
