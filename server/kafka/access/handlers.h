/* handlers.h: the first steps of the requests about users, ACLs and quotas. */
#ifndef SERVER_KAFKA_ACCESS_HANDLERS_H
#define SERVER_KAFKA_ACCESS_HANDLERS_H

#include "server/kafka/connections/state.h"

step_fn describe_acls_begin, create_acls_begin, delete_acls_begin;
step_fn describe_user_scram_credentials_begin, alter_user_scram_credentials_begin;
step_fn check_access_begin, confirm_access_begin, apply_access_begin;
step_fn describe_client_quotas_begin, alter_client_quotas_begin, apply_quotas_begin;

#endif
