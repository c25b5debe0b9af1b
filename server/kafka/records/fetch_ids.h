/* fetch_ids.h: newer versions of Fetch name a topic by its id. So a consumer never takes a topic
 * that was created again for the old one. */
#ifndef SERVER_KAFKA_RECORDS_FETCH_IDS_H
#define SERVER_KAFKA_RECORDS_FETCH_IDS_H

#include "server/kafka/topics/partitions.h"

enum { FETCH_IDS_VERSION = 13 };

/* Sets the names in the request from its `topics`, if it has any. The name of an unknown id stays
 * null. Returns true if all ids are known. A copy of any age serves, because an id never changes
 * its name. */
bool fetch_ids_resolve(struct request *r);
/* Copies the ids of a request without a session to its reply and to its partitions. */
void fetch_ids_copy(struct request *r, struct partitions list);

#endif
