#include "server/kafka/groups/first_use.h"

#include "server/kafka/connections/request.h"
#include "server/kafka/groups/coordinator.h"

enum { LEVEL_MS = 5000, RETRY_MS = 30 };

struct first_use {
    struct replica_request question; /* must be the first field */
    struct request *r;
    struct core_event event;
    explain_fn *explain;
    replog_error error;
    uint64_t retry_ms;
};

static void prepared(struct replica_request *question, const struct replica_reply *reply) {
    struct first_use *x = (struct first_use *)(void *)question;
    replica_reply_copy_error(reply, &x->error);
    request_answered(x->r);
}

static enum step ask(struct request *r) {
    struct first_use *x = r->first_use;
    if (replica_topics(r->s->replica).level >= x->event.prepare.level) return coordinator_resume(r);
    if (x->error.status == REPLOG_FAILED_PRECONDITION)
        return x->explain(r, KAFKA_UNSUPPORTED_VERSION, x->error.text);
    if (r->c->now_ms >= r->began_ms + LEVEL_MS || r->c->closing_ms || r->c->has_ended)
        return x->explain(r, KAFKA_COORDINATOR_NOT_AVAILABLE,
                          x->error.status ? x->error.text : NULL);
    if (r->c->now_ms < x->retry_ms) {
        r->due_ms = x->retry_ms;
        return STEP_WAIT;
    }
    x->retry_ms = r->c->now_ms + RETRY_MS;
    x->question = (struct replica_request){.done = prepared};
    (void)request_ask(r, &x->question, &x->event, r->began_ms + LEVEL_MS);
    return request_await(r, ask);
}

enum step first_use_raise(struct request *r, uint32_t level, const char *feature,
                          explain_fn *explain) {
    if (!(r->first_use = REQUEST_NEW(r, struct first_use))) return STEP_DONE;
    *r->first_use = (struct first_use){
        .r = r,
        .event = {.type = CORE_EV_PREPARE_BATCHES, .prepare = {.level = level, .feature = feature}},
        .explain = explain};
    return request_continue(r, ask);
}
