/* sources.h: the members from which this one can fetch for its store, a call to one of them, and
 * the limit of the rate. */
#ifndef REPLICA_FETCH_SOURCES_H
#define REPLICA_FETCH_SOURCES_H

#include <stdatomic.h>

#include "record/config.h"
#include "rpc/intake.h"

struct sources {
    /* The other members, those of the own region first. In each region the leader comes last,
 * because it has the most work. */
    struct source {
        struct rpc_channel *channel;
        bool is_heard; /* it has a stream to this member */
        bool is_far;   /* of the two, one is a standby */
    } items[CONFIG_MAX_MEMBERS];
    unsigned n;
    uint64_t cluster_id;
    struct rpc_channel *leader; /* NULL: unknown, or this member */
    bool leads;
};

/* A call that is cancelled if its member is silent. One thread at a time. */
struct source_call {
    struct intake *intake; /* the owner creates and frees it */
    bool is_open, has_failed;
    uint64_t heard_ms;
    replog_error end;
};
/* Starts a call of a method of Peer, and frees the request. */
void source_call_start(struct source_call *c, struct rpc_channel *channel, const char *path,
                       struct buffer *request);
/* Returns INTAKE_WAITS, INTAKE_MESSAGE until intake_drop, or INTAKE_ENDED once: c->end is then the
 * outcome. Waits for each message up to silence_ms. */
enum intake_state source_call_next(struct source_call *c, uint64_t silence_ms,
                                   struct slice *message);
/* Makes the call end with this error. */
void source_call_fail(struct source_call *c, const replog_error *err);

/* Thread-safe. Begins as zeros, except for the rate. */
struct pace {
    _Atomic uint64_t bytes_per_s; /* 0: no limit */
    _Atomic uint64_t free_ns;     /* when the bytes so far are paid for */
};
/* Sets the rate. A change also ends the wait that the old rate has caused. */
void pace_set_rate(struct pace *p, uint64_t bytes_per_s);
void pace_count(struct pace *p, size_t bytes);
/* Returns the time until more bytes may be taken. */
uint64_t pace_wait_ms(const struct pace *p);

#endif
