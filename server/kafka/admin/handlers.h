/* handlers.h: the first steps of the requests about topics, settings and the cluster. */
#ifndef SERVER_KAFKA_ADMIN_HANDLERS_H
#define SERVER_KAFKA_ADMIN_HANDLERS_H

#include "server/kafka/connections/state.h"

step_fn metadata_begin, describe_topic_partitions_begin, find_coordinator_begin;
step_fn describe_cluster_begin, describe_quorum_begin, describe_log_dirs_begin, elect_leaders_begin;
step_fn alter_replica_log_dirs_begin;
step_fn create_delegation_token_begin, renew_delegation_token_begin, expire_delegation_token_begin;
step_fn describe_delegation_token_begin, update_features_begin, unregister_broker_begin;
step_fn alter_partition_reassignments_begin, list_partition_reassignments_begin;

step_fn create_topics_begin, create_partitions_begin, delete_topics_begin;
step_fn describe_configs_begin, alter_configs_begin, incremental_alter_configs_begin;
step_fn list_config_resources_begin;

#endif
