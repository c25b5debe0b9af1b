/* Keeps a bounded list of waiting requests for each kind, and fails them at a deadline or when the
 * leader steps down. */
#include "core/common/waits.h"

#include <stdlib.h>

#include "base/array.h"
#include "core/common/effects.h"

static const struct {
    size_t limit;
    const char *advice; /* after a change of the leader */
} kinds[WAIT_N_KINDS] = {
    [WAIT_CONSUMER] = {1024, "the change may still take effect, retry"},
    [WAIT_LOG] = {1024, "the change may still take effect, retry"},
    [WAIT_ARCHIVE] = {8, "the change may still take effect, retry"},
    [WAIT_TIMER] = {4096, ""}, /* ends before its record is appended */
    [WAIT_CHECKPOINT] = {64, "retry"},
    [WAIT_MEMBERS] = {16, "the change may still take effect"},
    [WAIT_UPGRADE] = {16, "the level may still rise, retry"},
    [WAIT_INIT] = {16, ""},     /* needs no leader */
    [WAIT_PROMOTION] = {4, ""}, /* likewise */
};

struct wait wait_of(const struct core *c, const struct core_event *event) {
    uint64_t limit_ms = c->now_ms + CORE_DEFAULT_DEADLINE_MS;
    return (struct wait){.token = event->token,
                         .started_ms = c->now_ms,
                         .deadline_ms = event->deadline_ms ? event->deadline_ms : limit_ms};
}

bool waits_reserve(struct core *c, enum wait_kind kind) {
    struct waits *k = &c->waits[kind];
    return k->n < kinds[kind].limit && ARRAY_GROW(k->items, k->n, k->capacity);
}

void waits_add(struct core *c, enum wait_kind kind, const struct wait *w) {
    c->waits[kind].items[c->waits[kind].n++] = *w;
}

struct wait *waits_commit(struct core *c, enum wait_kind kind, uint64_t seq) {
    for (size_t i = 0; i < c->waits[kind].n; i++) {
        struct wait *w = &c->waits[kind].items[i];
        if (w->seq != seq) continue;
        w->is_committed = true;
        return w;
    }
    return NULL;
}

void waits_confirm(struct core *c, enum wait_kind kind, uint64_t context) {
    for (size_t i = 0; i < c->waits[kind].n; i++) {
        struct wait *w = &c->waits[kind].items[i];
        if (w->context && w->context <= context) w->is_committed = true;
    }
}

bool wait_expire(struct core *c, const struct wait *w, struct core_effects *fx) {
    if (c->now_ms < w->deadline_ms) return false;
    fx_fail(c, fx, w->token, REPLOG_DEADLINE_EXCEEDED,
            "the change was not committed in time; it may still take effect%s", c->space.full);
    return true;
}

void waits_leader_lost(struct core *c, enum wait_kind kind, struct core_effects *fx) {
    struct waits *k = &c->waits[kind];
    for (size_t i = 0; i < k->n; i++) {
        if ((kind == WAIT_LOG || kind == WAIT_TIMER) && !k->items[i].seq)
            core_not_leader(c, fx, k->items[i].token);
        else
            fx_fail(c, fx, k->items[i].token, REPLOG_UNAVAILABLE,
                    "this member is no longer the leader; %s", kinds[kind].advice);
    }
    k->n = 0;
}

void waits_free(struct core *c) {
    for (int kind = 0; kind < WAIT_N_KINDS; kind++) free(c->waits[kind].items);
}
