/* sim_call.h: calls of a client's thread without the client library. The thread chooses the member
 * and the bytes of each request, and gets every reply as it was sent. */
#ifndef SIM_CALL_H
#define SIM_CALL_H

#include "base/thread.h"
#include "sim_rpc.h"

/* Has one call at a time. The results stay valid until the next one begins. */
struct sim_caller {
    struct sim *sim;
    unsigned who;
    struct rpc_channel *channels[SIM_MAX_NODES + 1]; /* by member; NULL: not used yet */
    struct rpc_call *call;
    struct mutex lock;
    struct cond changed;
    const char *path;
    uint64_t member;
    const char *client_id; /* also on Kafka's port; NULL: none */
    bool asks_for_bundles; /* in the metadata of each call */
    bool is_released;      /* its calls lack the header replog-large */
    /* Results */
    struct blob **replies;
    size_t n_replies, capacity;
    bool is_over;
    bool is_not_applied; /* the member has reported that the call has changed nothing */
    replog_status status;
    replog_cause cause;
    uint64_t cause_number;
    char text[300];
};

void sim_caller_init(struct sim_caller *c, struct sim *sim, unsigned who);
void sim_caller_free(struct sim_caller *c);

void sim_call_begin(struct sim_caller *c, uint64_t member, const char *path, uint32_t timeout_ms);
/* Sends a request with the name of a log, and frees it. */
void sim_call_send(struct sim_caller *c, struct buffer *request, const char *log);
/* Waits until the call has ended or has n_replies. */
void sim_call_wait_open(struct sim_caller *c, size_t n_replies);
/* Ends the requests, and does the same. */
void sim_call_wait(struct sim_caller *c, size_t n_replies);
/* Cancels the call unless it has ended. Returns its status. */
replog_status sim_call_finish(struct sim_caller *c);

#endif
