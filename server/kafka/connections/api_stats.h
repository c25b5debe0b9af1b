/* api_stats.h: the counters of one API of the Kafka port. Thread-safe. */
#ifndef SERVER_KAFKA_CONNECTIONS_API_STATS_H
#define SERVER_KAFKA_CONNECTIONS_API_STATS_H

#include "kafka/errors.h"
#include "replica/workers/stats.h"

struct api_stats {
    _Atomic uint64_t requests;
    struct stats_histogram latency; /* from decoding to the reply, without request_idle */
    _Atomic uint64_t errors[KAFKA_ERROR_CODES]; /* of whole replies and of their parts */
};

#endif
