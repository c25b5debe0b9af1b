/* waits.h: requests that wait for a control record. The part of the core that adds a wait also
 * answers it. */
#ifndef CORE_COMMON_WAITS_H
#define CORE_COMMON_WAITS_H

#include "core/common/state.h"

/* Returns a wait with the token and the deadline of a request, or the default deadline. */
struct wait wait_of(const struct core *c, const struct core_event *event);
/* Makes room for one waits_add. Returns false at the limit of the kind, or if out of memory. */
bool waits_reserve(struct core *c, enum wait_kind kind);
void waits_add(struct core *c, enum wait_kind kind, const struct wait *w);
/* Sets is_committed of the request whose record is at `seq`, and returns it; NULL: no such
 * request. */
struct wait *waits_commit(struct core *c, enum wait_kind kind, uint64_t seq);
/* Sets is_committed of the requests that wait for a read index up to `context`. */
void waits_confirm(struct core *c, enum wait_kind kind, uint64_t context);
/* Fails all requests, because this member no longer leads. */
void waits_leader_lost(struct core *c, enum wait_kind kind, struct core_effects *fx);
void waits_free(struct core *c);

/* Returns true if it has answered the request. */
typedef bool wait_step(struct core *c, struct wait *w, struct core_effects *fx);
/* Fails a request whose deadline has passed, and returns true then. */
bool wait_expire(struct core *c, const struct wait *w, struct core_effects *fx);
/* Calls `step` for each request, and removes the answered requests. Inline: appends pass here. */
static inline void waits_advance(struct core *c, enum wait_kind kind, wait_step *step,
                                 struct core_effects *fx) {
    struct waits *k = &c->waits[kind];
    for (size_t i = 0; i < k->n;) {
        if (step(c, &k->items[i], fx))
            k->items[i] = k->items[--k->n];
        else
            i++;
    }
}

#endif
