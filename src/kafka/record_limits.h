/* record_limits.h: the limits of a topic for each new record, which both ports check. */
#ifndef KAFKA_RECORD_LIMITS_H
#define KAFKA_RECORD_LIMITS_H

#include <inttypes.h>
#include <stdbool.h>

struct record_limits {
    uint64_t before_ms, after_ms; /* the distance of its time from the present; INT64_MAX: any */
    uint64_t record_bytes;        /* of a record in a compressed batch, after decompression */
};

/* Returns true if a record may have that time. -1 is Kafka's value for none. */
static inline bool record_limits_take_time(const struct record_limits *limits, int64_t time_ms,
                                           int64_t now_ms) {
    uint64_t ahead_ms = (uint64_t)time_ms - (uint64_t)now_ms;
    if (time_ms >= now_ms) return ahead_ms <= limits->after_ms;
    return limits->before_ms == INT64_MAX || -ahead_ms <= limits->before_ms || time_ms == -1;
}
/* The error for another time, and its arguments. */
#define RECORD_LIMITS_TIME                                                                         \
    "the time %" PRId64 " ms is more than %" PRIu64                                                \
    " ms %s the present: correct it, or raise message.timestamp.%s.max.ms"
#define RECORD_LIMITS_TIME_OF(limits, time_ms, now_ms)                                             \
    (time_ms), (time_ms) > (now_ms) ? (limits)->after_ms : (limits)->before_ms,                    \
        (time_ms) > (now_ms) ? "after" : "before", (time_ms) > (now_ms) ? "after" : "before"

#endif
