/* fetch_session.h: fetch sessions (KIP-227). A session remembers the partitions of a consumer, so
 * that requests and replies name only changes. A connection has at most one, which ends with it.
 *
 * A partition is *idle* while the consumer is at its end and its log does not change. Otherwise it
 * is *due*. A fetch spends no time on idle partitions. Only for the task of the connection. */
#ifndef SERVER_KAFKA_RECORDS_FETCH_SESSION_H
#define SERVER_KAFKA_RECORDS_FETCH_SESSION_H

#include "server/kafka/records/fetch_read.h"

/* Opens, changes or closes the session as a Fetch demands. Returns NULL if the fetch has none, also
 * at the limit of memory. Sets the error of the reply if the client has to send a full request. */
struct fetch_session *fetch_session_begin(struct request *r);
/* Ends the session of a connection, if it has one. No request may use it. */
void fetch_session_close(struct connection *c);
/* Returns the number of partitions in the session. */
size_t fetch_session_size(const struct fetch_session *s);
/* Makes all idle partitions due. */
void fetch_session_wake_all(struct fetch_session *s);

enum joined {
    JOINED_NONE,
    JOINED_CHANGED, /* the added partitions have changed; reading them updates their offsets */
    JOINED_UNKNOWN  /* the added partitions need a read index */
};
/* Extends the list of a fetch by the due partitions that it lacks, and checks their rights. */
enum joined fetch_session_join(struct request *r, struct partitions *list);
/* Returns the state of a partition that fetch_session_join has listed. */
struct fetched *fetch_session_fetched(struct partition *p);
/* Fills the reply with the partitions that have records, an error, a redirect or new offsets. */
void fetch_session_reply(struct request *r);
/* Ends a fetch. In the next one, partitions that have got records follow the other due ones. */
void fetch_session_settle(struct fetch_session *s);

#endif
