/* bundles.h: takes the bundles of an AppendStream apart, and joins the replies to their appends.
 *
 * That happens on the member that the client has called, before anything else. Rights, limits and
 * the pace thus apply to each append, and a leader of any version can get the forwarded ones.
 *
 * Thread-safe. The lock of a stream's bundles is taken after all others of the server. */
#ifndef SERVER_CALL_BUNDLES_H
#define SERVER_CALL_BUNDLES_H

#include "base/thread.h"
#include "rpc/rpc.h"
#include "wire/bundle.h"

enum {
    BUNDLES_MAX_UNANSWERED = 8192, /* a stream with that many is paused, or about to fail */
    BUNDLES_MAX_FURTHER = 255      /* appends that one reply answers after its first one */
};

/* The streams that have held a reply since the last tick, each with a reference to its call. All
 * zero at first. */
struct waiting_bundles {
    struct bundles *_Atomic first;
};

/* The state of one stream. It owns no memory. */
struct bundles {
    struct rpc_call *call;
    struct waiting_bundles *waiting;
    uint32_t offer_bytes;
    struct bundle at;  /* in the present message; only for the thread that delivers it */
    struct mutex lock; /* guards all fields below */
    uint64_t n_passed, n_answered; /* appends */
    /* A ring with a bit for each unanswered append: its reply waits for that of the next one. */
    uint8_t waits[BUNDLES_MAX_UNANSWERED / 8];
    bool is_waiting;
    struct bundles *next_waiting;
    size_t n_held; /* replies that wait: `first`, and a pair of seqs for each further one */
    struct append_reply first;
    uint64_t further_seqs[2 * BUNDLES_MAX_FURTHER];
};

/* Returns the size of the bundles that a call is offered. 0: it has not asked for them. */
uint32_t bundles_offer(const struct rpc_call *call);
/* Begins with the first message of the call, which the caller passes on itself. */
void bundles_init(struct bundles *b, struct rpc_call *call, struct waiting_bundles *waiting);
/* Handles a later message: calls `pass` for each append of a bundle, or for any other message. If
 * `pass` pauses the call, the message arrives again, and continues with its next append. */
void bundles_receive(struct bundles *b, struct slice message,
                     void (*pass)(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes));
/* Sends or holds the encoded reply to the next append. Returns what rpc_send does. */
replog_status bundles_reply(struct bundles *b, struct slice reply);
/* Sends the held replies. It must precede an error, which belongs to the first append without a
 * reply. */
void bundles_flush(struct bundles *b);
/* Sends the held replies of all streams. A later append of their bundle may wait for long: for the
 * pace, a slow link, or an absent member. */
void bundles_tick(struct waiting_bundles *waiting);

#endif
