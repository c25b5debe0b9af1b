/* align_time.h: how the cluster's time differs from the clocks, and the messages of Admin.AlignTime
 * (proto/replog.proto).
 *
 * Decoders accept any bytes and return false if the message is malformed. */
#ifndef WIRE_ADMIN_ALIGN_TIME_H
#define WIRE_ADMIN_ALIGN_TIME_H

#include "base/bytes.h"

enum { TIME_AGREES_MS = 1000 }; /* times that differ by at most this agree */

static inline bool time_differs(int64_t offset_ms) {
    return offset_ms > TIME_AGREES_MS || offset_ms < -TIME_AGREES_MS;
}

/* A clock minus the cluster's time. */
struct clock_offset {
    bool is_known;
    int64_t ms;
};

/* The size of an offset for people, such as "2.5 s" or "61 min". */
struct offset_text {
    char text[32];
};
struct offset_text time_offset_text(int64_t offset_ms);

/* All zero, except on a leader. */
struct time_figures {
    struct clock_offset median; /* of the voters; known while most of them agree */
    bool is_slow;               /* the cluster's time runs at half speed */
};

/* The periods that a step of the cluster's time would shorten. */
struct time_users {
    uint64_t n_timers, n_jobs, n_txns;
    bool has_producers;
};

struct align_time_request {
    bool is_dry_run, stops;
    int64_t offset_ms;
};
void align_time_encode_request(struct buffer *out, struct align_time_request request);
bool align_time_decode_request(const uint8_t *bytes, size_t size_bytes,
                               struct align_time_request *request);

struct align_time_reply {
    int64_t offset_ms;
    bool is_slow;
    struct time_users users;
};
void align_time_encode_reply(struct buffer *out, const struct align_time_reply *reply);
bool align_time_decode_reply(const uint8_t *bytes, size_t size_bytes,
                             struct align_time_reply *reply);

#endif
