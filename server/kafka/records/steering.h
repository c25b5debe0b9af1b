/* steering.h: decides at which member a consumer reads (KIP-392). The leader names a follower as
 * the preferred replica, in place of records. All partitions of a connection go to one member.
 * Functions with a request are for the steps of a Fetch. */
#ifndef SERVER_KAFKA_RECORDS_STEERING_H
#define SERVER_KAFKA_RECORDS_STEERING_H

#include "server/kafka/topics/partitions.h"

/* Counts the consumers, and offers this member to the leader while it is fit. */
void steering_tick(struct kafka_port *port, uint64_t now_ms);
/* Returns the number of connections that have fetched here lately. Any thread. */
uint64_t steering_count_readers(struct kafka_port *port);
/* Sends the consumers of this follower back to the leader, for kafka_dismiss. */
void steering_dismiss(struct kafka_port *port);

/* Returns the id of the follower at which the consumer should read; 0: at this leader. The
 * partitions have had their read index. */
uint64_t steering_choose(struct request *r, struct partitions list);
/* Returns true if this follower wants that consumer, and can serve it now. */
bool steering_admits(struct request *r);
/* Returns the id that this follower names for partitions that it does not serve. 0: it reports
 * NOT_LEADER instead. */
uint64_t steering_way_back(const struct request *r);
/* Notes whether the reply names a preferred replica. */
void steering_note_reply(struct request *r, bool is_redirected);

#endif
