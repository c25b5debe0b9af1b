/* run_loop.h: the run loop of a replica. One turn takes all queued events, steps the protocol core
 * through them, and carries out the effects.
 *
 * The thread that queues events also runs the turn, unless another thread is running one. An idle
 * replica can therefore reply without waking another thread. The loop's own worker runs the
 * remaining turns, and those that are due by time. */
#ifndef REPLICA_RUN_LOOP_H
#define REPLICA_RUN_LOOP_H

#include "replica/job_reader.h"
#include "replica/view/topic_widths.h"
#include "replica/workers/feed_worker.h"
#include "replica/workers/inbox.h"
#include "replica/workers/search_worker.h"
#include "replica/workers/lookup_worker.h"
#include "replica/replica.h"
#include "replica/workers/store_worker.h"
#include "replica/workers/streams.h"
#include "replica/workers/write_worker.h"

struct run_loop;

/* The objects and callbacks that a turn uses. All are borrowed. */
struct run_loop_parts {
    struct core *core; /* only called within a turn */
    struct inbox *inbox;
    struct write_worker *writer;
    struct store_worker *store;
    struct feed_worker *feeds;
    struct lookup_worker *lookups;
    struct search_worker *search;
    struct job_reader *jobs;
    const atomic_uint *n_followers; /* clients that wait for new records of named logs */
    const atomic_uint *read_offer;  /* as in struct peer_msg */
    struct seed_target *seed;
    struct streams *streams;
    struct replica_stats *stats;
    struct topic_widths *widths;
    const struct replica_observer *observer; /* NULL: none */
    /* Called at the end of a turn that has changed the published state, and every 200 ms. */
    void (*publish)(void *user);
    void (*idle)(void *user); /* called about once a second, at the end of a turn */
    void (*tick)(void *user); /* called at the end of each turn with a TICK event; may be NULL */
    void *user;
};

/* Returns NULL if out of memory. */
struct run_loop *run_loop_new(const struct run_loop_parts *parts);
replog_status run_loop_start(struct run_loop *l, replog_error *err);
/* Runs turns on the calling thread while events are queued and no other thread is in a turn. Never
 * blocks on another thread's turn: that thread processes the new events. */
void run_loop_help(struct run_loop *l);
/* Returns the time of the last TICK. Any thread. */
uint64_t run_loop_ticked_ms(const struct run_loop *l);
/* Processes all queued events and ends the worker. Returns false if that takes longer than
 * timeout_ms. */
bool run_loop_stop(struct run_loop *l, uint64_t timeout_ms);
/* Makes the loop ignore all further effects. Callable within a turn and from any thread. */
void run_loop_kill(struct run_loop *l);
/* Fails all waiting requests with UNAVAILABLE, drops queued events, and frees memory. No turn may
 * be running. */
void run_loop_free(struct run_loop *l);

#endif
