#include "replica/fetch/sources.h"

#include <inttypes.h>

#include "base/clock.h"
#include "base/error.h"

void source_call_start(struct source_call *c, struct rpc_channel *channel, const char *path,
                       struct buffer *request) {
    *c = (struct source_call){.intake = c->intake, .is_open = true, .heard_ms = clock_mono_ms()};
    if (request->failed) {
        (void)error_no_memory(&c->end, "a request");
        c->has_failed = true;
    } else {
        intake_start(c->intake, channel, path, NULL,
                     (struct slice){request->data, request->size_bytes});
    }
    buffer_free(request);
}

enum intake_state source_call_next(struct source_call *c, uint64_t silence_ms,
                                   struct slice *message) {
    enum intake_state state =
        c->has_failed ? INTAKE_ENDED : intake_peek(c->intake, message, &c->end);
    uint64_t now_ms = clock_mono_ms();
    if (state == INTAKE_MESSAGE) c->heard_ms = now_ms;
    if (state == INTAKE_MESSAGE || (state == INTAKE_WAITS && now_ms - c->heard_ms < silence_ms))
        return state;
    if (state == INTAKE_WAITS)
        (void)error_set(&c->end, REPLOG_UNAVAILABLE, "a member has sent nothing for %" PRIu64 " ms",
                        silence_ms);
    c->has_failed = true; /* the outcome stays while the call is cancelled */
    if (!intake_end(c->intake)) return INTAKE_WAITS;
    c->is_open = false;
    return INTAKE_ENDED;
}

void source_call_fail(struct source_call *c, const replog_error *err) {
    c->end = *err;
    c->has_failed = true;
}

/* ---- The rate */

enum { NS_A_MS = 1000000, CREDIT_NS = 100 * NS_A_MS };

void pace_set_rate(struct pace *p, uint64_t bytes_per_s) {
    if (atomic_exchange(&p->bytes_per_s, bytes_per_s) != bytes_per_s) p->free_ns = 0;
}

void pace_count(struct pace *p, size_t bytes) {
    uint64_t rate = p->bytes_per_s, now_ns = rate ? clock_mono_ns() : 0;
    if (rate == 0) return;
    uint64_t earliest_ns = now_ns - min_u64(now_ns, CREDIT_NS);
    p->free_ns = max_u64(p->free_ns, earliest_ns) + bytes * UINT64_C(1000000000) / rate;
}

uint64_t pace_wait_ms(const struct pace *p) {
    uint64_t free_ns = p->bytes_per_s ? p->free_ns : 0;
    return free_ns ? (free_ns - min_u64(free_ns, clock_mono_ns())) / NS_A_MS : 0;
}
