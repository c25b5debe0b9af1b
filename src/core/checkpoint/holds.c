/* Keeps the holds of backups and scans: each reads this member's log, and needs it from some seq
 * on. Backups and scans take their hold before they read anything.
 *
 * A member never trims its own log beyond its holds. It also reports its lowest hold to the leader
 * with every message, and the leader lets no member drop these records. So a backup that loses its
 * member can continue at another member.
 *
 * A scan also holds the named logs, because a Read may follow it. A backup does not: it has a
 * snapshot of the store, and all later blocks and TRIM records from the WAL. */
#include "core/checkpoint/holds.h"

#include <inttypes.h>

#include "core/common/effects.h"

static struct hold *find_hold(struct core *c, uint64_t id) {
    for (unsigned i = 0; i < c->holds.n; i++)
        if (c->holds.items[i].id == id) return &c->holds.items[i];
    return NULL;
}

/* Returns the first seq that a new hold needs. The log is never trimmed beyond the durable state of
 * the store. */
static uint64_t first_needed(const struct core *c, const struct core_event *event) {
    uint64_t applied = c->replay.applied_seq, durable = c->checkpoints.durable_seq;
    if (event->hold.is_after_store) return (applied > durable ? applied : durable) + 1;
    return event->hold.seq ? event->hold.seq : c->log.base.seq + 1;
}

/* Lets no further trim follow the running one for some time. While one trim follows the other, each
 * retry of a backup would be refused, too. */
static void pause_trims(struct core *c) {
    enum { PAUSE_ID = 0, PAUSE_MS = 2000 };
    if (c->holds.n == HOLDS_MAX || find_hold(c, PAUSE_ID)) return;
    c->holds.items[c->holds.n++] = (struct hold){
        .id = PAUSE_ID, .seq = c->checkpoints.trim_ordered + 1, .until_ms = c->now_ms + PAUSE_MS};
}

void holds_request(struct core *c, const struct core_event *event, struct core_effects *fx) {
    struct holds *h = &c->holds;
    uint64_t first_seq = c->log.base.seq + 1, seq = first_needed(c, event);
    if (c->bootstrap.state != WAL_BOOTSTRAPPED || c->seeding.is_needed) {
        fx_fail(c, fx, event->token, REPLOG_UNAVAILABLE,
                c->raft ? "this member is not complete yet: use another one" : CORE_NO_CLUSTER);
        return;
    }
    if (seq < first_seq) {
        fx_fail_caused(c, fx, event->token, REPLOG_OUT_OF_RANGE, CAUSE(TRUNCATED),
                       "seq %" PRIu64 " was dropped: the log begins at seq %" PRIu64, seq,
                       first_seq);
        return;
    }
    if (c->checkpoints.trim_ordered != c->checkpoints.trim_done &&
        seq <= c->checkpoints.trim_ordered) {
        pause_trims(c);
        fx_fail(c, fx, event->token, REPLOG_UNAVAILABLE, "the log is being truncated: retry");
        return;
    }
    if (h->n == HOLDS_MAX) {
        fx_fail(c, fx, event->token, REPLOG_RESOURCE_EXHAUSTED,
                "%d backups and scans read from this member, which is the limit: use another one",
                HOLDS_MAX);
        return;
    }
    h->items[h->n++] =
        (struct hold){.id = event->hold.id, .seq = seq, .is_scan = event->hold.is_after_store};
    fx_reply(fx, event->token)->hold.base = c->log.base;
}

/* Keeps a hold for HOLDS_LINGER_MS. Merges it with another hold that ends at the same time, so that
 * any number of short scans leaves only a few holds. */
static void linger(struct core *c, struct hold *hold) {
    struct holds *h = &c->holds;
    uint64_t until_ms =
        (c->now_ms + HOLDS_LINGER_MS) / HOLDS_STEP_MS * HOLDS_STEP_MS + HOLDS_STEP_MS;
    hold->until_ms = until_ms;
    for (unsigned i = 0; i < h->n; i++) {
        struct hold *other = &h->items[i];
        if (other == hold || other->until_ms != until_ms) continue;
        if (hold->seq < other->seq) other->seq = hold->seq;
        other->is_scan |= hold->is_scan;
        *hold = h->items[--h->n];
        return;
    }
}

void holds_move(struct core *c, const struct core_event *event) {
    struct hold *hold = find_hold(c, event->hold.id);
    if (!hold) return;
    if (event->hold.seq > hold->seq) hold->seq = event->hold.seq;
    if (event->hold.is_over)
        linger(c, hold);
    else if (event->hold.seq == 0)
        *hold = c->holds.items[--c->holds.n];
}

void holds_tick(struct core *c) {
    struct holds *h = &c->holds;
    for (unsigned i = 0; i < h->n;) {
        if (h->items[i].until_ms && h->items[i].until_ms <= c->now_ms)
            h->items[i] = h->items[--h->n];
        else
            i++;
    }
}
