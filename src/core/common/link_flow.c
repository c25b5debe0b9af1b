/* Adapts the limit of the bytes in flight to the times of a follower's answers. */
#include "core/common/link_flow.h"

enum {
    FIRST_BYTES = 256 << 10,
    LEAST_BYTES = 32 << 10,
    QUEUE_MS = 80 /* the time that data should wait in queues while the link is full */
};

void link_flow_start(struct link_flow *f) {
    *f = (struct link_flow){.limit_bytes = FIRST_BYTES, .empty_ms = UINT64_MAX};
}

static uint64_t allowed_ms(const struct link_flow *f) {
    return (f->empty_ms == UINT64_MAX ? 0 : f->empty_ms) + QUEUE_MS;
}

void link_flow_asked(struct link_flow *f, uint64_t round, uint64_t ahead_bytes, uint64_t now_ms) {
    if (f->round) return;
    f->round = round;
    f->sent_ms = now_ms;
    f->ahead_bytes = ahead_bytes;
}

void link_flow_sent(struct link_flow *f, uint64_t last_seq, uint64_t inflight_bytes,
                    uint64_t now_ms) {
    if (inflight_bytes < f->limit_bytes) return;
    f->full_ms = now_ms;
    if (f->probed_seq) return;
    f->probed_seq = last_seq;
    f->probed_ms = now_ms;
}

/* Returns the limit with which `bytes` would have taken the allowed time instead of `took_ms`. */
static uint64_t scaled(const struct link_flow *f, uint64_t bytes, uint64_t took_ms) {
    return 2 * took_ms <= allowed_ms(f) ? 2 * bytes : bytes * allowed_ms(f) / took_ms;
}

static uint64_t after_round(struct link_flow *f, uint64_t took_ms) {
    /* At the least limit, the delay is not caused by this leader: the route has become slower. */
    if (f->ahead_bytes == 0 || took_ms < f->empty_ms || f->limit_bytes == LEAST_BYTES)
        f->empty_ms = took_ms;
    if (took_ms > allowed_ms(f)) {
        /* By half at most: the follower may just have been busy. */
        uint64_t bytes = scaled(f, f->ahead_bytes, took_ms);
        if (bytes >= f->limit_bytes) return f->limit_bytes;
        return bytes > f->limit_bytes / 2 ? bytes : f->limit_bytes / 2;
    }
    bool has_limited = f->ahead_bytes >= f->limit_bytes / 2 && f->full_ms + took_ms >= f->sent_ms;
    uint64_t bytes = has_limited ? scaled(f, f->ahead_bytes, took_ms) : 0;
    return bytes > f->limit_bytes ? bytes : f->limit_bytes;
}

void link_flow_answered(struct link_flow *f, uint64_t round, uint64_t durable_seq,
                        uint64_t most_bytes, uint64_t now_ms) {
    uint64_t bytes = f->limit_bytes;
    if (f->round && round >= f->round) {
        bytes = after_round(f, now_ms - f->sent_ms);
        f->round = 0;
    }
    /* Rounds are rare. A full window that is durable in time shows sooner that more fits. */
    if (f->probed_seq && durable_seq >= f->probed_seq) {
        bool is_quick = now_ms - f->probed_ms <= allowed_ms(f) - QUEUE_MS / 2;
        if (is_quick && bytes == f->limit_bytes) bytes *= 2;
        f->probed_seq = 0;
    }
    if (bytes > most_bytes) bytes = most_bytes;
    f->limit_bytes = bytes > LEAST_BYTES ? bytes : LEAST_BYTES;
}

uint64_t link_flow_window(const struct link_flow *f, uint64_t now_ms) {
    bool is_overdue =
        f->round && f->empty_ms != UINT64_MAX && now_ms - f->sent_ms > allowed_ms(f) + QUEUE_MS;
    return is_overdue ? LEAST_BYTES : f->limit_bytes;
}
