/* open_reads.h: the open Read calls of a member, their limits, and the waking of their tasks. */
#ifndef SERVER_METHODS_READS_OPEN_READS_H
#define SERVER_METHODS_READS_OPEN_READS_H

#include "replica/read_source.h"
#include "server/methods/reads/live_reads.h"

enum run_state { PARKED, QUEUED, RUNNING, RUNNING_AGAIN };

struct read {
    enum user_kind kind; /* must be the first field; USER_OF_CALL */
    struct task task;
    struct server *s;
    struct live_reader live;
    struct cold_waiter waiter;
    struct read *next, **at;                  /* in reads.all, under its lock */
    struct buffer key_prefix;                 /* the bytes of ask.key_prefix */
    char consumer[REPLOG_MAX_NAME_BYTES + 1]; /* empty: none */
    bool is_repeated;                         /* both from server_find_awaited */
    uint64_t awaited_seq;
    bool repeats_search; /* for a time. The same position again would renew the client's timeout */

    struct mutex lock; /* guards the fields up to `index_error` */
    enum run_state state;
    unsigned refs; /* one for the call, and one while a read index is requested */
    bool closed, indexed;
    uint64_t index_seq, index_leader;
    replog_error index_error; /* not OK: the request for a read index failed */
    struct consumer position; /* of the consumer; name empty: there is none */
    uint64_t old_seq;         /* the records up to here are certainly older than since_us */
    uint64_t position_seq;    /* the commit seq as of which it was found */

    /* from here on: only used by the worker that runs the task */
    struct read_source source;
    bool needs_index;
    bool seeks_offset;       /* it may send kept records, and then sets from_seq */
    bool checks_kept;        /* it must not begin at its first block if kept records belong to it */
    uint64_t checked_offset; /* the earlier kept records are too old for since_us */
    bool started, over;
    bool has_place;     /* the client or a time has fixed its first seq */
    bool may_lack_time; /* it seeks a time from the first block on, and data was truncated */
    bool has_gap;       /* the position has passed seqs of other logs since the last block */
    bool has_joined;    /* live_reads.h may have the stream */
    uint64_t moved_ms;  /* time at which the last block was read */
    struct buffer chunk;
};

struct reads {
    struct mutex lock; /* taken before the lock of a read */
    struct read *all;
    unsigned n;
    size_t prefix_bytes;
    struct live_logs *live;
    atomic_uint max;             /* the option max_readers */
    _Atomic uint64_t checked_ms; /* time of the last look at the send queues */
    atomic_size_t added_bytes;   /* of the replies that have filled a queue since then */
};

/* Adds a new read, and takes a reference of its call. Returns false if it exceeds a limit. */
bool reads_add(struct read *r, struct rpc_call *call);
/* Rejects a call for which there was no room. */
void reads_refuse_call(struct server *s, struct rpc_call *call);
/* Removes a read whose call has ended. Only its task may call it. */
void reads_remove(struct read *r);
/* Drops a reference, and frees the read with the last one. */
void read_release(struct read *r);

/* Both make the task run once more. */
void read_wake(struct read *r);
void read_wake_locked(struct read *r);
/* Ends slow calls if the queued replies need too much memory. A client that reads slowly, or not
 * at all, can keep several MiB busy. more_bytes: of a reply that has just filled its queue. */
void reads_limit_queues(struct server *s, size_t more_bytes);

#endif
