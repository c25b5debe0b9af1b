/* handlers.h: the first steps of the requests about records. */
#ifndef SERVER_KAFKA_RECORDS_HANDLERS_H
#define SERVER_KAFKA_RECORDS_HANDLERS_H

#include "server/kafka/connections/state.h"

step_fn produce_begin;
step_fn fetch_begin;
step_fn list_offsets_begin, delete_records_begin, offset_for_leader_epoch_begin;

#endif
