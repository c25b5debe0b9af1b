/* unary.h: a unary call that waits for the replica or for a read worker. */
#ifndef SERVER_CALL_UNARY_H
#define SERVER_CALL_UNARY_H

#include "server/call/calls.h"

struct unary {
    struct replica_request request; /* must be the first field */
    struct task task;
    struct server *s;
    struct rpc_call *call;
    struct slice key;                    /* a copy of the request's key or name, in this object */
    char log[REPLOG_MAX_NAME_BYTES + 1]; /* see scope_log; empty: the default log */
    struct buffer items;      /* what a handler passes to its worker; freed with the object */
    size_t counted_bytes;     /* of `items`, in the server's item_bytes */
    uint64_t time_us;         /* for gets: the cluster's time, at which keys expire */
    struct log_record change; /* for requests that change a named log */
    struct consumer_record consumer; /* for requests that change a consumer */
};

/* Creates the object, with a copy of `key`, or with zeros if its `data` is NULL. `done` gets the
 * reply of the replica. If out of memory, ends the call and returns NULL. */
struct unary *unary_new(struct rpc_call *call, struct slice key,
                        void (*done)(struct replica_request *request,
                                     const struct replica_reply *reply));
/* Sends a request to the replica. If that fails, or a call for the leader fails scope_check_name,
 * ends the call and frees `u`. */
void unary_ask(struct unary *u, const struct core_event *question);
/* Counts `items` for the limit of all calls, if they are kept before unary_read_store. Returns
 * false, after ending the call and freeing `u`, if they exceed it or have failed. */
bool unary_count_items(struct unary *u);
/* Runs a function on a read worker. Calls with `items` may take long, and do not delay gets. If too
 * many wait, or `items` or scope_check_name has failed, ends the call and frees `u`. */
void unary_read_store(struct unary *u, void (*run)(struct task *task));
static inline struct unary *unary_of_task(struct task *task) {
    return (struct unary *)(void *)((char *)task - offsetof(struct unary, task));
}
/* Sends the reply, ends the call and frees `u`. */
void unary_answer(struct unary *u, struct buffer *out);
/* Ends the call with an error, and frees `u`. */
void unary_fail(struct unary *u, const replog_error *err);
/* Does the same for an error without a cause. */
void unary_refuse(struct unary *u, replog_status status, const char *text);
/* Returns true if the replica rejected the request. In that case, ends the call and frees `u`. */
bool unary_is_refused(struct unary *u, const struct replica_reply *reply);

/* Returns false, after ending the call and freeing `u`, if this member lacks a need (needs.h). */
bool unary_requires(struct unary *u, enum need need);

#endif
