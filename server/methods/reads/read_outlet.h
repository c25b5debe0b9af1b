/* read_outlet.h: the position of a Read call, and the sending of its replies. Used by one thread at
 * a time: that of the call's own task, or that of live_reads.h. */
#ifndef SERVER_METHODS_READS_READ_OUTLET_H
#define SERVER_METHODS_READS_READ_OUTLET_H

#include "server/call/throttle.h"
#include "wire/read.h"

enum {
    READ_CHUNK_BYTES = 256 << 10, /* a reply ends with the block that reaches this size */
    READ_QUEUED_BYTES = 256 << 20 /* limit of the replies that wait for all clients together */
};

struct read_outlet {
    struct server *s;
    struct rpc_call *call;
    struct read_request ask;
    uint64_t next_seq;  /* the next record to send */
    uint64_t to_seq;    /* the last one; UINT64_MAX: no end */
    uint64_t known_seq; /* this seq is committed, even if the replica has not published it yet */
    uint64_t sent_seq;  /* next_seq in the last message to the client; 0: it knows no position */
    _Atomic uint64_t sent_ms;        /* time of the last message; read by all threads */
    bool has_told_cluster;           /* the first reply has the ids of cluster and log */
    struct read_kept_note kept_note; /* for that reply */
    bool has_extras;                 /* the records for the next read_outlet_send may have some */
    /* The handler `writable` counts its calls. The send queue is full until the number reaches
     * needs_writable. */
    _Atomic uint64_t n_writable;
    uint64_t needs_writable;
    struct turn turn; /* of the last records */
};

/* Returns the size of a reply that keeps n calls with slow clients within READ_QUEUED_BYTES. */
size_t read_outlet_share(uint64_t n);
/* Sends the records in `shared`, or if that is NULL those in `own`, and the position. Uses several
 * replies if one would be too large. Empties `own`. The send queue is full with two replies of
 * share_bytes. Returns false if it is, if the call has ended, or if a quota holds it. */
bool read_outlet_send(struct read_outlet *o, struct blob *shared, struct buffer *own,
                      size_t share_bytes);
/* Returns true while the client has to receive earlier replies. */
static inline bool read_outlet_is_full(const struct read_outlet *o) {
    return atomic_load(&o->n_writable) < o->needs_writable;
}

/* Returns the time for which a quota holds further records. */
static inline uint64_t read_outlet_wait_ms(const struct read_outlet *o) {
    return usage_wait_ms(throttle_caller(o->call), QUOTA_CONSUME, o->turn, o->turn.end_ms);
}

/* Returns what a read needs while this member has records for it. */
static inline enum need read_own_need(const struct read_request *ask) {
    return ask->local && !ask->log.size_bytes ? NEED_OWN_LOG : NEED_COPY;
}

/* Returns what a read needs to get the newest records. */
static inline enum need read_current_need(const struct read_request *ask) {
    return ask->log.size_bytes ? NEED_STORE : NEED_LOG;
}

#endif
