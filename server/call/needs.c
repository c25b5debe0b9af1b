#include "server/call/needs.h"

#include "server/call/forward_impl.h"

enum { TEXT_BYTES = 200 };

/* A call that needs only this member's copy gets no hint: its client has chosen the member. */
static const char *leader_hint(struct server *s, enum need need, char text[SERVER_LEADER_BYTES]) {
    struct replica_view view;
    if (need != NEED_LOG && need != NEED_STORE) return NULL;
    replica_view(s->replica, &view);
    return view.leader != view.self && server_leader_text(s, view.leader, text) ? text : NULL;
}

/* Returns true, after ending the call, if there is an ailment that defeats its need. */
static bool refuses(struct server *s, struct call_context *p, enum need need, enum ailment ailment,
                    replog_outcome outcome) {
    if (ailment == AILMENT_NONE) return false;
    char text[TEXT_BYTES], leader[SERVER_LEADER_BYTES];
    fitness_explain(ailment, text, sizeof text);
    bool has_left = ailment == AILMENT_REMOVED || ailment == AILMENT_SUPERSEDED;
    const struct failure why = {.status = REPLOG_UNAVAILABLE,
                                .cause = has_left ? CAUSE(MEMBER_REMOVED) : CAUSE(NONE),
                                .text = text,
                                .outcome = outcome,
                                .leader = leader_hint(s, need, leader)};
    server_fail(p->call, &why, p->entry->needs_leader);
    return true;
}

/* The need is stored before the ailments are read, and the watchdog does the opposite. So one of
 * them ends the call. */
bool needs_require(struct server *s, struct rpc_call *call, enum need need) {
    struct call_context *p = rpc_call_attached(call);
    atomic_store(&p->need, need);
    return !refuses(s, p, need, replica_lacks(s->replica, need), REPLOG_OUTCOME_NOT_APPLIED);
}

bool needs_admit(struct server *s, struct rpc_call *call, enum need need) {
    bool is_current = need == NEED_LOG || need == NEED_STORE;
    if (is_current && replica_lacks(s->replica, need) != AILMENT_NONE &&
        forward_read(rpc_call_attached(call), false, 0))
        return false;
    return needs_require(s, call, need);
}

/* Returns true if a call goes on although this member is behind. The core ends a unary call, which
 * is then forwarded. So is a stream, unless its client is a library that continues elsewhere. */
static bool outlasts_lag(const struct call_context *p, enum ailment ailment) {
    bool is_unary = !(p->entry->method->flags & METHOD_STREAM_OUT);
    return p->entry->is_read && (is_unary ? p->may_forward : !p->can_continue) &&
           ailment == AILMENT_BEHIND;
}

bool needs_follow(struct server *s, struct rpc_call *call, enum need need, uint64_t next_seq) {
    struct call_context *p = rpc_call_attached(call);
    atomic_store(&p->need, need);
    enum ailment ailment = replica_lacks(s->replica, need);
    if (outlasts_lag(p, ailment)) return !forward_read(p, true, next_seq);
    return !refuses(s, p, need, ailment, REPLOG_OUTCOME_NOT_APPLIED);
}

static void review(void *user, struct rpc_call *call) {
    struct call_context *p = rpc_call_attached(call);
    struct server *s = user;
    if (!p) return;
    enum need need = atomic_load(&p->need);
    enum ailment ailment = replica_lacks(s->replica, need);
    if (!outlasts_lag(p, ailment)) (void)refuses(s, p, need, ailment, REPLOG_OUTCOME_UNKNOWN);
}

void needs_review(struct server *s) {
    rpc_server_set_serving(s->rpc, replica_lacks(s->replica, NEED_HEALTH) == AILMENT_NONE);
    /* An ailment that defeats any call defeats this need. */
    if (replica_lacks(s->replica, NEED_STORE) != AILMENT_NONE)
        rpc_server_each_call(s->rpc, review, s);
}
