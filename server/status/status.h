/* status.h: gathers the status of the cluster, by requesting a report from all members. */
#ifndef SERVER_STATUS_STATUS_H
#define SERVER_STATUS_STATUS_H

#include "server/call/state.h"
#include "server/status/survey.h"

enum status_extra {
    STATUS_PLAIN,
    STATUS_CHAINS, /* chain values at the largest common seq, in a second round */
    STATUS_EVENTS  /* recent events */
};

/* Receives the result, which is valid during the call. Runs on any thread, and must not block. */
typedef void status_done_fn(struct server *s, void *user, const struct status_reply *reply,
                            const struct survey *survey);

/* Starts to gather, and does not wait. `done` is called once, within a second, perhaps before this
 * function returns. Returns false, and does not call it, if out of memory. Thread-safe. */
bool status_gather(struct server *s, enum status_extra extra, status_done_fn *done, void *user);

/* Appends the document /status.json (status_json.c). */
void status_json(struct buffer *b, const struct server *s, const struct status_reply *reply,
                 const struct survey *survey);

#endif
