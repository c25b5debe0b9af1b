#include "server/call/throttle.h"

#include <stdio.h>

#include "base/clock.h"
#include "server/call/calls.h"
#include "server/call/forward_impl.h"
#include "wire/append.h"
#include "wire/work.h"

enum {
    EARLY_MS = 60000, /* a call that consumes is refused if it would be further before its turn */
    UNARY_MS = 5000,  /* limit of the wait of a call that consumes */
    STREAM_MS = 1000  /* the same for a stream, whose handler paces the later replies */
};

static enum quota_kind kind_of(const struct method *method) {
    return method->flags & (METHOD_APPENDS | METHOD_IMPORTS) ? QUOTA_PRODUCE
           : method->flags & METHOD_CONSUMES                 ? QUOTA_CONSUME
                                                             : QUOTA_KINDS;
}

struct caller throttle_caller(const struct rpc_call *call) {
    const struct call_context *p = rpc_call_attached(call);
    return p ? p->throttle.caller : (struct caller){0};
}

void throttle_count_reply(const struct rpc_call *call, size_t size_bytes) {
    const struct call_context *p = rpc_call_attached(call);
    if (p && kind_of(p->entry->method) == QUOTA_CONSUME)
        (void)usage_charge(p->throttle.caller, QUOTA_CONSUME, size_bytes);
}

bool throttle_is_early(const struct rpc_call *call) {
    const struct throttle *t = &((const struct call_context *)rpc_call_attached(call))->throttle;
    return usage_wait_ms(t->caller, QUOTA_CONSUME, t->turn, t->turn.begin_ms) > 0;
}

/* ---- Requests */

void throttle_identify(struct call_context *p) {
    if (p->entry->method->flags & METHOD_PRIVILEGED) return;
    p->throttle.caller = access_open_caller(p->entry->s, p->call);
    if (p->size_bytes && p->entry->is_append &&
        usage_peek(p->throttle.caller, QUOTA_PRODUCE).rate &&
        p->entry->s->forwards->aside_bytes < FORWARD_ASIDE_BYTES)
        relay_set_aside_locked(p);
}

struct turn throttle_count(struct call_context *p, size_t size_bytes) {
    const enum quota_kind kind = kind_of(p->entry->method);
    const struct caller caller = p->throttle.caller;
    if (kind == QUOTA_PRODUCE) return usage_charge(caller, kind, size_bytes);
    if (kind == QUOTA_CONSUME) return usage_peek(caller, kind);
    usage_add(caller, USAGE_OTHER_REQUESTS, 1);
    return (struct turn){0};
}

/* Returns the time by which a call must have its turn; 0: any. */
static uint64_t find_latest_ms(const struct call_context *p, enum quota_kind kind) {
    if (kind == QUOTA_CONSUME) return clock_mono_ms() + EARLY_MS;
    const uint64_t deadline_ms = server_deadline_ms(p->call);
    return deadline_ms ? max_u64(deadline_ms, THROTTLE_MARGIN_MS + 1) - THROTTLE_MARGIN_MS : 0;
}

/* Returns true, after ending the call, if its turn would be too late. */
static bool refuses(struct call_context *p) {
    const enum quota_kind kind = kind_of(p->entry->method);
    if (p->entry->is_stream || kind == QUOTA_KINDS || (p->entry->method->flags & METHOD_WORKS))
        return false;
    const struct turn turn = usage_peek(p->throttle.caller, kind);
    const uint64_t latest_ms = turn.begin_ms ? find_latest_ms(p, kind) : 0;
    if (!latest_ms || turn.begin_ms < latest_ms) return false;
    char text[200];
    (void)snprintf(text, sizeof text,
                   "the caller's quota of %llu bytes a second would hold this call for too long: "
                   "retry later, or see 'replog quota list'",
                   (unsigned long long)turn.rate);
    server_fail(p->call,
                &(struct failure){.status = REPLOG_RESOURCE_EXHAUSTED,
                                  .text = text,
                                  .outcome = REPLOG_OUTCOME_NOT_APPLIED},
                p->entry->needs_leader);
    return true;
}

/* Returns until when the present request waits; 0: it does not. Leases never wait. */
static uint64_t find_end_ms(const struct call_context *p, struct slice request) {
    const unsigned flags = p->entry->method->flags;
    const uint64_t begin_ms = p->throttle.turn.begin_ms;
    struct work_ask work;
    if (!begin_ms || !(flags & METHOD_CONSUMES)) return begin_ms;
    if ((flags & METHOD_WORKS) &&
        (work_decode_request(request.data, request.size_bytes, &work, NULL, NULL) || work.n_leases))
        return 0;
    const uint64_t now_ms = clock_mono_ms();
    const uint64_t left_ms = max_u64(rpc_call_deadline_ms(p->call), now_ms) - now_ms;
    return min_u64(begin_ms,
                   now_ms + min_u64(left_ms / 2, flags & METHOD_STREAM_OUT ? STREAM_MS : UNARY_MS));
}

void throttle_report(struct rpc_call *call, uint64_t wait_ms) {
    struct buffer out = {0};
    if (!rpc_call_metadata(call, "replog-throttle") && !access_has_forwarded_caller(call)) return;
    append_encode_throttle(&out, wait_ms);
    if (!out.failed) (void)rpc_send(call, &(struct rpc_piece){out.data, out.size_bytes, NULL}, 1);
    buffer_free(&out);
}

static void keep_request(struct call_context *p, enum rpc_aside kind) {
    p->throttle.is_paid = true;
    rpc_set_aside(p->call, kind);
    rpc_pause(p->call);
    (void)rpc_keep_if_paused(p->call);
}

static void await_turn(struct call_context *p) {
    struct forwards *f = p->entry->s->forwards;
    struct throttle *t = &p->throttle;
    keep_request(p, RPC_ASIDE_LONG);
    t->counted_ms = clock_mono_ms();
    if (p->entry->is_stream)
        throttle_report(p->call, max_u64(t->end_ms, t->counted_ms + 1) - t->counted_ms);
    (void)rpc_call_ref(p->call);
    mutex_lock(&f->held_lock);
    TAILQ_INSERT_TAIL(&f->held, p, throttle.link);
    mutex_unlock(&f->held_lock);
}

static void resume(struct share_waiter *waiter) {
    const char *at = (char *)waiter - offsetof(struct call_context, throttle.waiter);
    rpc_resume(((const struct call_context *)(const void *)at)->call);
}

enum throttled throttle_request(struct call_context *p, struct slice request) {
    struct throttle *t = &p->throttle;
    struct shares *shares = usage_shares(p->entry->s);
    if (!t->is_paid) {
        if (refuses(p)) return THROTTLE_REFUSES;
        t->turn = throttle_count(p, request.size_bytes);
        t->end_ms = find_end_ms(p, request);
        if (t->end_ms) await_turn(p);
        if (t->is_paid) return THROTTLE_HOLDS;
    }
    t->is_paid = false;
    t->has_share = p->entry->is_append && !t->has_share &&
                   !shares_admit(shares, t->caller.share, request.size_bytes);
    if (!t->has_share) return THROTTLE_PASSES;
    keep_request(p, RPC_ASIDE_OFTEN);
    t->waiter.resume = resume;
    shares_wait(shares, t->caller.share, &t->waiter, request.size_bytes);
    return THROTTLE_HOLDS;
}

void throttle_closed(struct call_context *p) {
    if (p->throttle.waiter.resume) shares_forget(usage_shares(p->entry->s), &p->throttle.waiter);
}

/* ---- Time */

void throttle_release(struct server *s, bool releases_all) {
    struct forwards *f = s->forwards;
    struct held_calls due = TAILQ_HEAD_INITIALIZER(due);
    mutex_lock(&f->held_lock);
    const uint64_t now_ms = TAILQ_EMPTY(&f->held) ? 0 : clock_mono_ms();
    for (struct call_context *p = TAILQ_FIRST(&f->held), *next; p; p = next) {
        struct throttle *t = &p->throttle;
        const enum quota_kind kind = kind_of(p->entry->method);
        next = TAILQ_NEXT(p, throttle.link);
        usage_add(t->caller, USAGE_THROTTLED_MS + kind, now_ms - t->counted_ms);
        t->counted_ms = now_ms;
        if (!releases_all && rpc_call_is_open(p->call) && (f->is_here || !p->entry->needs_leader) &&
            usage_wait_ms(t->caller, kind, t->turn, t->end_ms))
            continue;
        TAILQ_REMOVE(&f->held, p, throttle.link);
        TAILQ_INSERT_TAIL(&due, p, throttle.link);
    }
    mutex_unlock(&f->held_lock);
    for (struct call_context *p = TAILQ_FIRST(&due), *next; p; p = next) {
        struct rpc_call *call = p->call;
        next = TAILQ_NEXT(p, throttle.link);
        rpc_resume(call);
        rpc_call_unref(call); /* may free `p` */
    }
}

void throttle_tick(struct server *s) {
    usage_tick(s);
    throttle_release(s, replica_is_draining(s->replica));
}
