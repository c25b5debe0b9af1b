#include "server/call/unary.h"

#include <stdlib.h>
#include <string.h>

#include "server/call/forward.h"
#include "server/call/needs.h"
#include "server/call/scope.h"

enum { MAX_ITEM_BYTES = 64 << 20 }; /* of all calls that wait for a worker */

static void unary_free(struct unary *u) {
    if (u->counted_bytes) atomic_fetch_sub(&u->s->item_bytes, u->counted_bytes);
    rpc_call_unref(u->call);
    buffer_free(&u->items);
    free(u);
}

struct unary *unary_new(struct rpc_call *call, struct slice key,
                        void (*done)(struct replica_request *request,
                                     const struct replica_reply *reply)) {
    struct server *s = rpc_call_user(call);
    struct unary *u = calloc(1, sizeof *u + key.size_bytes);
    if (!u) {
        server_refuse_write(s, call, REPLOG_RESOURCE_EXHAUSTED, "out of memory", 0,
                            REPLOG_OUTCOME_NOT_APPLIED);
        return NULL;
    }
    uint8_t *copy = (uint8_t *)(u + 1);
    if (key.data && key.size_bytes > 0) memcpy(copy, key.data, key.size_bytes);
    u->key = (struct slice){copy, key.size_bytes};
    u->request.done = done;
    u->s = s;
    u->call = rpc_call_ref(call);
    const struct slice log = scope_log(call);
    memcpy(u->log, log.data, log.size_bytes);
    return u;
}

static void refuse_as_busy(struct unary *u) {
    unary_refuse(u, REPLOG_RESOURCE_EXHAUSTED,
                 "too many reads are waiting on this member; try again later");
}

bool unary_count_items(struct unary *u) {
    size_t more = u->items.size_bytes - u->counted_bytes;
    u->counted_bytes += more;
    bool fits = !more || atomic_fetch_add(&u->s->item_bytes, more) < MAX_ITEM_BYTES;
    if (u->items.failed)
        unary_refuse(u, REPLOG_RESOURCE_EXHAUSTED, "out of memory");
    else if (!fits)
        refuse_as_busy(u);
    else
        return true;
    return false;
}

void unary_read_store(struct unary *u, void (*run)(struct task *task)) {
    replog_error err;
    if (scope_check_name(u->call, &err) != REPLOG_OK) {
        unary_fail(u, &err);
        return;
    }
    u->task.run = run;
    if (!unary_count_items(u)) return;
    struct read_workers *workers =
        replica_read_workers(u->s->replica, u->counted_bytes ? READ_BULK : READ_KEYS);
    if (!read_workers_offer(workers, &u->task)) refuse_as_busy(u);
}

void unary_ask(struct unary *u, const struct core_event *question) {
    replog_error err;
    /* A member that does not lead may know an earlier topic with this name. */
    bool is_refused = forward_needs_leader(u->call) && scope_check_name(u->call, &err) &&
                      replica_topics(u->s->replica).leads;
    if (is_refused || server_ask(u->s, &u->request, question, u->call, &err)) unary_fail(u, &err);
}

bool unary_requires(struct unary *u, enum need need) {
    if (needs_admit(u->s, u->call, need)) return true;
    unary_free(u);
    return false;
}

void unary_answer(struct unary *u, struct buffer *out) {
    server_answer(u->call, out);
    unary_free(u);
}

void unary_fail(struct unary *u, const replog_error *err) {
    server_refuse_with(u->s, u->call, failure_of_error(err), 0);
    unary_free(u);
}

void unary_refuse(struct unary *u, replog_status status, const char *text) {
    server_refuse_write(u->s, u->call, status, text, 0, REPLOG_OUTCOME_NOT_APPLIED);
    unary_free(u);
}

bool unary_is_refused(struct unary *u, const struct replica_reply *reply) {
    if (reply->status == REPLOG_OK) return false;
    server_refuse_with(u->s, u->call, failure_of_reply(reply), reply->error.leader);
    unary_free(u);
    return true;
}
