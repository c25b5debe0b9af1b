/* handlers.h: the first steps of the requests about groups and transactions. */
#ifndef SERVER_KAFKA_GROUPS_HANDLERS_H
#define SERVER_KAFKA_GROUPS_HANDLERS_H

#include "server/kafka/connections/state.h"

step_fn join_group_begin, sync_group_begin, heartbeat_begin, leave_group_begin;
step_fn consumer_group_heartbeat_begin, consumer_group_describe_begin;
step_fn offset_commit_begin, offset_fetch_begin, offset_delete_begin;
step_fn describe_groups_begin, list_groups_begin, delete_groups_begin;
step_fn init_producer_id_begin, add_partitions_to_txn_begin, add_offsets_to_txn_begin;
step_fn txn_offset_commit_begin, end_txn_begin;
step_fn list_transactions_begin, describe_transactions_begin, describe_producers_begin;

#endif
