/* apis.h: the requests that the port serves. */
#ifndef SERVER_KAFKA_APIS_H
#define SERVER_KAFKA_APIS_H

#include "server/kafka/state.h"

/* Return NULL if there is no such API. */
const struct api *apis_at(size_t i);
const struct api *apis_find(int64_t key, size_t *i);

/* The first steps of the handlers, in the order of their files. */
step_fn api_versions_begin;
step_fn sasl_handshake_begin, sasl_authenticate_begin;
step_fn metadata_begin, find_coordinator_begin;
step_fn produce_begin, init_producer_id_begin;
step_fn fetch_begin;
step_fn list_offsets_begin, delete_records_begin;
step_fn create_topics_begin, create_partitions_begin, delete_topics_begin;
step_fn describe_configs_begin, alter_configs_begin, edit_configs_begin;
step_fn join_group_begin, sync_group_begin, heartbeat_begin, leave_group_begin;
step_fn offset_commit_begin, offset_fetch_begin, offset_delete_begin;
step_fn describe_groups_begin, list_groups_begin, delete_groups_begin;

/* Takes the frame that follows SaslHandshake 0. Returns false if its token is wrong. */
bool sasl_take_bare(struct connection *c, struct slice frame);

#endif
