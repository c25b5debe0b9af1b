/* handlers.h: the first steps of the requests about share groups. */
#ifndef SERVER_KAFKA_SHARE_HANDLERS_H
#define SERVER_KAFKA_SHARE_HANDLERS_H

#include "server/kafka/connections/state.h"

step_fn share_group_heartbeat_begin, share_group_describe_begin;
step_fn share_fetch_begin, share_acknowledge_begin;
step_fn describe_share_group_offsets_begin, alter_share_group_offsets_begin;
step_fn delete_share_group_offsets_begin;

/* Ends the share sessions of a connection that closes. */
void share_sessions_end(struct connection *c);

#endif
