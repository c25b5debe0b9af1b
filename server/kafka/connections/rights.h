/* rights.h: the rights of a client, in the terms of Kafka. */
#ifndef SERVER_KAFKA_CONNECTIONS_RIGHTS_H
#define SERVER_KAFKA_CONNECTIONS_RIGHTS_H

#include "server/kafka/connections/state.h"

enum resource { RESOURCE_TOPIC, RESOURCE_GROUP, RESOURCE_CLUSTER };
enum { RIGHTS_OMITTED = INT32_MIN };
/* Returns the "authorized operations" of a reply; RIGHTS_OMITTED unless the client has asked. */
int64_t rights_operations(const struct request *r, bool is_asked, enum resource resource,
                          struct slice name);
/* Returns CLUSTER_AUTHORIZATION_FAILED, and logs that, unless the client has the role admin. */
enum kafka_error rights_need_admin(const struct request *r);

#endif
