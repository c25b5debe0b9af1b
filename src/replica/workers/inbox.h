/* inbox.h: the event queue of the run loop. Only the loop calls the protocol core. Workers, streams
 * and clients queue events, and then wake the loop or run it on their own thread.
 *
 * Thread-safe. */
#ifndef REPLICA_WORKERS_INBOX_H
#define REPLICA_WORKERS_INBOX_H

#include <stdatomic.h>

#include "base/queue.h"
#include "replica/workers/io.h"
#include "core/core.h"

/* A queued event for the protocol core, with the objects to which it refers. */
struct event {
    struct queue_item link;
    struct core_event ev;
    struct peer_msg msg; /* PEER_MESSAGE: target of ev.peer_message.msg */
    char *text;          /* target of the text pointer in `ev`; NULL: no text */
    bool embedded;       /* part of a replica_request, which outlives it */
    /* PEER_DOWN: identifies the stream that has ended, and its final status */
    uint64_t generation;
    replog_status status;
};
/* Returns NULL if out of memory. The event owns the references to blocks in it. */
struct event *event_new(enum core_event_type type);
/* Frees the objects that the event owns, and the event itself unless it is embedded. */
void event_free(struct event *event);

struct inbox {
    struct queue events; /* of struct event */
    const struct replica_io *io;
    _Atomic(struct worker *) loop; /* NULL while the loop does not run: events wait */
    /* Runs the loop on the calling thread unless another thread does (run_loop_help). */
    void (*help)(void *user);
    /* Ends the replica after a fatal error: no further effects are carried out, and the owner's
     * `fatal` is called. May return. */
    void (*fail)(void *user, const char *text);
    void *user; /* first argument of both functions */
};

/* Queues a copy of an event, even if the queue is full, and takes over its references. Ends the
 * process if out of memory. */
void inbox_post(struct inbox *inbox, const struct core_event *ev);
/* Does the same without waking the loop. The caller must then call `help`. */
void inbox_post_quietly(struct inbox *inbox, const struct core_event *ev);
/* Queues an event that was created by event_new, without waking the loop. The caller must then call
 * `help`. Returns the size of the queue, so that the caller can apply back-pressure to the
 * source. */
size_t inbox_put_quietly(struct inbox *inbox, struct event *event);
/* Queues a client request if the queue is not full. Wakes the loop unless `quietly`. Returns false,
 * with nothing queued, if the queue's limit would be exceeded. */
bool inbox_offer(struct inbox *inbox, struct event *event, bool quietly);
/* Queues an event that was created by event_new, and wakes the loop. */
void inbox_put(struct inbox *inbox, struct event *event);
void inbox_wake(struct inbox *inbox);

#endif
