/* get.h: the methods that read a whole topic: Get with such a name, and CountPartitions. */
#ifndef SERVER_TOPICS_GET_H
#define SERVER_TOPICS_GET_H

#include "server/call/state.h"

/* Answers a Get whose scope_log has TOPICS_ALL_SUFFIX. The key must be valid. */
void topic_get_begin(struct rpc_call *call, struct slice key);
extern const struct rpc_handlers count_partitions_handlers;

#endif
