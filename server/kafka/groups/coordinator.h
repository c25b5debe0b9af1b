/* coordinator.h: the leader's tables. The coordinator loads them once in each term, appends their
 * changes in one ordered stream, and holds each reply back until all that it may depend on is
 * committed. */
#ifndef SERVER_KAFKA_GROUPS_COORDINATOR_H
#define SERVER_KAFKA_GROUPS_COORDINATOR_H

#include "server/kafka/groups/tables.h"

/* Returns NULL if out of memory. */
struct coordinator *coordinator_new(struct kafka_port *port);
/* Frees the coordinator, after all requests and the replica. Ignores NULL. */
void coordinator_free(struct coordinator *k);
/* Wakes the coordinator's task if it is due. Does not wait. */
void coordinator_tick(struct coordinator *k, uint64_t now_ms);

/* Calls fn under the coordinator's lock, for work outside a request. `all` is NULL unless the
 * tables are loaded. */
void coordinator_visit(struct coordinator *k, void (*fn)(void *user, struct tables *all),
                       void *user);

/* The queued records whose commit a reply waits for. */
enum group_wait {
    WAITS_FOR_ALL,   /* the handler may change the table */
    WAITS_FOR_MARKS, /* `serve` calls coordinator_await, and journal_is_behind before a change */
};

/* The work of one API. `serve` and `leave` run under the coordinator's lock, so a reply must have
 * copies of all that it takes from the table. */
struct group_handler {
    /* Fills the reply. After STEP_WAIT, it is called again when the request's waiter is woken.
     * For work outside the lock, it returns request_continue; coordinator_resume leads back. */
    enum step (*serve)(struct request *r, struct tables *all);
    /* Replaces the reply by an error. */
    void (*refuse)(struct request *r, enum kafka_error error);
    /* Forgets the waiter at the end of the request. May be NULL. */
    void (*leave)(struct request *r, struct tables *all);
    enum group_wait wait;
    bool needs_index; /* a read index comes first, and sets `topics` of the request */
    bool may_end_txn; /* `serve` checks journal_is_behind, so that transactions can always end */
    enum kafka_error as_shared; /* the answer if the request's `group` is a share group; OK: none */
    step_fn *then; /* continues the request after `serve` or `refuse`; NULL: it is done */
};
/* Lets the handler answer the request. The tables are at least as new as its read index, if any. A
 * failed index, or a change of the leader, causes NOT_COORDINATOR. */
enum step coordinator_serve(struct request *r, const struct group_handler *handler);
/* Calls coordinator_serve if coordinator_permit agrees. Otherwise refuses the request. */
enum step coordinator_serve_group(struct request *r, struct slice group,
                                  enum acl_operation operation,
                                  const struct group_handler *handler);
enum step coordinator_resume(struct request *r);
/* Resumes after the commit of the records that coordinator_await has named. For `serve`. */
enum step coordinator_resume_committed(struct request *r);
/* Takes a read index, and then resumes. For `serve`, before an answer that no commit confirms. */
enum step coordinator_confirm(struct request *r);
/* Returns the state of the replica. For `serve`. */
const struct topics_view *coordinator_view(const struct request *r);
struct group_waiter *coordinator_waiter(struct request *r);
/* Holds the reply back until the journal's committed_bytes have reached this value. For `serve`. */
void coordinator_await(struct request *r, uint64_t committed_bytes);

/* Returns false, and closes the connection, if a request names too many groups or partitions. */
bool coordinator_bound(struct request *r, size_t n_groups, size_t n_partitions);
/* Returns a copy of a stored name that every client can decode, and can send in a request. */
struct slice coordinator_copy_name(struct request *r, struct slice name);
/* Returns the error for a group whose name is invalid, or for which the client lacks the right. */
enum kafka_error coordinator_permit(struct request *r, struct slice group,
                                    enum acl_operation operation);

#endif
