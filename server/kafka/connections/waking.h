/* waking.h: frees producers of librdkafka that are stuck before a TxnOffsetCommit.
 *
 * That client remembers the coordinator of each group, also after it has given that member up. It
 * then waits without a timeout. It seeks a new coordinator only when a connection opens or closes,
 * at most once a second, and only if it has an ordinary connection at that moment.
 *
 * So the port closes its connection to the transaction's coordinator again and again, and leaves it
 * the ordinary ones. When that connection returns, it sends only a handshake, which identifies no
 * producer. Therefore all such connections of librdkafka close while any producer may be stuck. */
#ifndef SERVER_KAFKA_CONNECTIONS_WAKING_H
#define SERVER_KAFKA_CONNECTIONS_WAKING_H

#include "server/kafka/connections/state.h"

/* Reports for how long a producer may have been stuck; 0: none may be. The pauses grow with that
 * time. A report lasts for some seconds, in case the lead moves away. Any thread. */
void waking_plan(struct kafka_port *port, uint64_t wait_ms, uint64_t now_ms);
/* Closes a connection without work if its turn has come. Returns when to look again. */
uint64_t waking_check(struct connection *c);

#endif
