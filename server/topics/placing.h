/* placing.h: gives the names in an append their meaning (server/call/names.h). The member chooses
 * the partitions of a topic here.
 *
 * It refuses no append itself: the log may have it from an earlier attempt, before a widening. Only
 * the core knows that, so it gets the refusal with the append. Thread-safe. */
#ifndef SERVER_TOPICS_PLACING_H
#define SERVER_TOPICS_PLACING_H

#include "server/call/state.h"
#include "wire/append.h"

/* Set `s` and `call`, and leave the rest zero. */
struct placing {
    struct placement placement; /* must be the first field */
    struct server *s;
    struct rpc_call *call;
    struct slice log;           /* the stored name for the request; of a topic, its partition 0 */
    struct core_naming *naming; /* for the core; NULL: none. The caller frees it */
    bool has_failed;            /* out of memory, here or in a later call */
};

/* Works like append_decode_request, for a request of the service Logs that names `log`. */
replog_status placing_decode(struct placing *p, struct slice request, struct slice log,
                             struct blob *spare, struct append_request *decoded,
                             struct append_block *block, replog_error *err);
/* Returns the stored name for the log of a condition in that request, which may be empty. */
struct slice placing_condition(struct placing *p, struct slice log);

#endif
