/* budget.h: bounds the memory of all requests of the port, from their arrival to their end.
 *
 * Only bytes that have arrived count, so an announced size reserves nothing. Partial requests could
 * then fill the budget, and wait for each other. So one request at a time, the *finisher*, may
 * exceed the shared part. Large requests have an account of their own, and so delay no others.
 *
 * Thread-safe, but only one thread at a time may use a share. */
#ifndef SERVER_KAFKA_CONNECTIONS_BUDGET_H
#define SERVER_KAFKA_CONNECTIONS_BUDGET_H

#include <stdatomic.h>
#include <sys/queue.h>

#include "base/thread.h"

enum {
    /* Each connection may add BUDGET_FREE_BYTES, and each thread BUDGET_STEP_BYTES. */
    BUDGET_BYTES = 256 << 20,
    BUDGET_FREE_BYTES = 64 << 10, /* this part of a request never waits */
    BUDGET_STEP_BYTES = 1100 << 10,
    BUDGET_ORDINARY_BYTES = 2 << 20, /* the largest request that is not large */
    BUDGET_LARGEST_BYTES = 100 << 20 /* Kafka's socket.request.max.bytes */
};

/* The part of one request. Set `resume`, and leave the rest zero. It is called with the account's
 * lock held, when a paused share may grow again. */
struct budget_share {
    void (*resume)(struct budget_share *share);
    struct budget_account *account; /* NULL: the share is unused */
    size_t whole_bytes, size_bytes;
    uint64_t due_us; /* its client is late after this time */
    bool has_waited; /* since due_us was set */
    /* Changed under the account's lock. */
    atomic_bool is_paused;
    bool is_queued;
    TAILQ_ENTRY(budget_share) link;
};

struct budget {
    struct budget_account {
        size_t shared_bytes;
        atomic_size_t used_bytes;
        struct mutex lock; /* guards changes of the rest */
        struct budget_share *_Atomic finisher;
        TAILQ_HEAD(budget_queue, budget_share) queue; /* all that have paused; the oldest first */
        atomic_uint n_paused;
        bool prefers_newest;
    } ordinary, large;
};

void budget_init(struct budget *budget);
size_t budget_used_bytes(const struct budget *budget);

/* Begins an unused share, for a request of at most BUDGET_LARGEST_BYTES. */
void budget_begin(struct budget *budget, struct budget_share *share, size_t whole_bytes,
                  uint64_t now_ms);
/* Returns how many bytes the next read may add. 0: the share is paused until its `resume`. */
size_t budget_allowance(struct budget_share *share, uint64_t now_ms);
/* Counts bytes that have arrived. */
void budget_add(struct budget_share *share, size_t more_bytes, uint64_t now_ms);
/* Returns the memory of a share, if it has any. No `resume` runs afterwards. */
void budget_end(struct budget_share *share);

/* Checks a share whose memory waits for its client. Returns 0 if that client is too slow, and
 * others wait for the memory. Otherwise returns when to check again; UINT64_MAX: after a change. */
uint64_t budget_check_pace(const struct budget_share *share, uint64_t now_ms);

#endif
