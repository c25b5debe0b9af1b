/* first_batches.h: keeps the order of an idempotent producer whose next sequence is unknown.
 *
 * Such a producer may begin at any sequence. But its batch must not overtake an earlier one that
 * was refused, or was sent to an earlier leader. After a refusal, a client repeats its oldest batch
 * first. So the leader remembers the lowest refused sequence, and lets only that batch begin.
 * A client that repeats a later batch instead has given that batch up.
 *
 * Without room for a refusal, the producer repeats its batches until others have begun. */
#ifndef CORE_COMMON_FIRST_BATCHES_H
#define CORE_COMMON_FIRST_BATCHES_H

#include "record/producer.h"

enum {
    FIRST_BATCHES_MAX = 512,
    FIRST_BATCH_WAIT_MS = 30000 /* after this time, the client has given the refused batch up */
};

/* Begins as zeros. */
struct first_batches {
    struct first_batch {
        uint64_t key; /* a hash of the producer, its epoch and the log's name; 0: unused */
        uint64_t until_ms;
        uint32_t sequence;
        uint32_t rival; /* the lowest later sequence that was refused since; 0: none */
    } items[FIRST_BATCHES_MAX];
    uint64_t incomplete_ms; /* until this time, `items` may lack a refusal */
};

/* Returns true if the batch may begin the producer's sequence. Otherwise the caller must refuse it.
 * `may_overtake`: the port or an earlier leader may have refused an earlier batch. */
bool first_batches_admit(struct first_batches *f, struct slice log,
                         const struct producer_batch *batch, bool may_overtake, uint64_t now_ms);
/* Remembers a batch that is refused, and will be repeated. */
void first_batches_refuse(struct first_batches *f, struct slice log,
                          const struct producer_batch *batch, uint64_t now_ms);
/* Forgets the refusal, after the producer has begun. */
void first_batches_forget(struct first_batches *f, struct slice log,
                          const struct producer_batch *batch);

#endif
