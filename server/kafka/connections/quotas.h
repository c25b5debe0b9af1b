/* quotas.h: counts the requests of a connection, and holds them for the quotas of its caller.
 * A Produce also waits for its share of the leader (shares.h).
 *
 * As in Kafka, a request is served first. Its reply names the time that its bytes need, and the
 * next request of that kind waits until then, in the socket if it is large. A new connection first
 * waits for the earlier bytes of its caller, so that reconnecting gains little. */
#ifndef SERVER_KAFKA_CONNECTIONS_QUOTAS_H
#define SERVER_KAFKA_CONNECTIONS_QUOTAS_H

#include "server/kafka/connections/state.h"

/* Returns true if the next request of this kind has to wait, and then sets the connection's
 * held_ms to the time of the next look. Accepts QUOTA_KINDS. */
bool quotas_hold(struct connection *c, enum quota_kind kind);
/* Counts the time for which the connection is throttled. Returns when to count again. */
uint64_t quotas_count_wait(struct connection *c);
/* Ends the wait for a share. */
void quotas_forget(struct connection *c);
/* Finds the caller of the next frame, which is complete. */
void quotas_identify(struct connection *c);
/* Counts a decoded request. */
void quotas_begin(struct request *r);
/* Returns the limit for the records of a fetch. 0: it has waited for as long as a client permits,
 * and gets none. */
size_t quotas_fetch_bytes(const struct request *r);
/* Counts the records of a fetch. */
void quotas_count_fetch(struct request *r, size_t size_bytes);
/* Returns throttle_time_ms for a reply. */
int64_t quotas_throttle_ms(const struct request *r);

static inline enum quota_kind quotas_kind_of(const struct api *api) {
    return api->flags & API_PRODUCES   ? QUOTA_PRODUCE
           : api->flags & API_CONSUMES ? QUOTA_CONSUME
                                       : QUOTA_KINDS;
}

#endif
