/* Keeps the holds of backups and scans: each reads this member's log, and needs it from some seq
 * on. Backups and scans take their hold before they read anything.
 *
 * A member never trims its own log beyond its holds. It also reports its lowest hold to the leader
 * with every message, and the leader lets no member drop these records. So a backup that loses its
 * member can continue at another member.
 *
 * A scan also holds the named logs, because a Read may follow it. A backup does not: it has a
 * snapshot of the store, and all later blocks and TRIM records from the WAL.
 *
 * A reader may take most of the free disk space, but must not fill a disk. Only the leader knows
 * all disks, and what should be dropped. So it decides which holds the members revoke. The hold of
 * the archive's uploader has its own limit (archiving.c). */
#include "core/checkpoint/holds.h"

#include <inttypes.h>

#include "base/logger.h"
#include "core/checkpoint/checkpoint.h"
#include "core/checkpoint/space.h"
#include "core/common/effects.h"
#include "core/common/members.h"
#include "core/common/queries.h"

enum {
    LOOK_MS = 200,
    SHORT_DIVISOR = 10, /* space is short below this part of a disk */
    LEAST_SEGMENTS = 2  /* revoking a hold that keeps less would free next to nothing */
};

static bool is_full(const struct holds *h) {
    return h->n + h->n_lost == HOLDS_MAX;
}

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
    if (is_full(&c->holds) || find_hold(c, PAUSE_ID)) return;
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
    if (is_full(h)) {
        fx_fail(c, fx, event->token, REPLOG_RESOURCE_EXHAUSTED,
                "%d backups and scans read from this member, which is the limit: use another one",
                HOLDS_MAX);
        return;
    }
    h->items[h->n++] = (struct hold){.id = event->hold.id,
                                     .seq = seq,
                                     .is_scan = event->hold.is_after_store,
                                     .is_for_archive = event->hold.is_for_archive};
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

static void forget_lost(struct core *c, uint64_t id) {
    struct holds *h = &c->holds;
    for (unsigned i = 0; i < h->n_lost; i++) {
        if (h->lost[i] != id) continue;
        h->lost[i] = h->lost[--h->n_lost];
        c->publish = true;
        return;
    }
}

void holds_move(struct core *c, const struct core_event *event) {
    struct hold *hold = find_hold(c, event->hold.id);
    if (event->hold.seq == 0) forget_lost(c, event->hold.id);
    if (!hold) return;
    if (event->hold.seq > hold->seq) hold->seq = event->hold.seq;
    if (event->hold.is_over)
        linger(c, hold);
    else if (event->hold.seq == 0)
        *hold = c->holds.items[--c->holds.n];
}

/* ---- Readers that delay trimming */

static enum holder_kind kind_of(const struct hold *hold) {
    return hold->is_scan ? HOLDER_SCAN : hold->is_for_archive ? HOLDER_ARCHIVE : HOLDER_BACKUP;
}

/* Estimates the disk space of the records within `reach` that a hold at `seq` keeps. */
static uint64_t held_bytes_of(const struct core *c, uint64_t seq, bool is_scan,
                              struct hold_reach reach) {
    uint64_t bytes = 0;
    if (seq <= reach.wal_seq) {
        struct wal_shares s = wal_shares(c->wal, seq - 1, reach.wal_seq);
        bytes = s.own_bytes + s.named_bytes + s.carried_bytes;
    }
    if (is_scan && seq <= reach.logs_seq)
        bytes += wal_shares(c->wal, seq - 1, reach.logs_seq).named_bytes;
    return bytes;
}

/* Finds the lowest hold of each kind on a member; 0: none. A peer reports a backup only while that
 * is behind its scans. */
static void find_lowest(const struct core *c, uint64_t incarnation, uint64_t seqs[HOLDER_KINDS]) {
    if (incarnation != c->bootstrap.incarnation) {
        uint64_t seq = holds_of(c, incarnation, HOLD_WAL);
        seqs[HOLDER_SCAN] = holds_of(c, incarnation, HOLD_LOGS);
        seqs[HOLDER_BACKUP] = seq == seqs[HOLDER_SCAN] ? 0 : seq;
        return;
    }
    seqs[HOLDER_ARCHIVE] = core_archive_hold_seq(c);
    for (const struct hold *hold = c->holds.items; hold < c->holds.items + c->holds.n; hold++) {
        uint64_t *seq = &seqs[kind_of(hold)];
        if (!*seq || hold->seq < *seq) *seq = hold->seq;
    }
}

void holds_add_readers(const struct core *c, struct hold_reach reach,
                       struct replica_holder *held_by, unsigned *n_held_by) {
    const struct config *config = &c->members.current.config;
    for (uint32_t i = 0; i < config->n_members; i++) {
        uint64_t seqs[HOLDER_KINDS] = {0};
        find_lowest(c, config->members[i].incarnation, seqs);
        for (enum holder_kind kind = 0; kind < HOLDER_KINDS; kind++) {
            bool is_scan = kind == HOLDER_SCAN;
            uint64_t seq = seqs[kind], upto = max_u64(reach.wal_seq, is_scan ? reach.logs_seq : 0);
            if (seq && seq <= upto && *n_held_by < RAFT_MAX_MEMBERS)
                held_by[(*n_held_by)++] = (struct replica_holder){
                    config->members[i].id, seq - 1, kind, held_bytes_of(c, seq, is_scan, reach)};
        }
    }
}

/* Returns what should be dropped. Leaves out what consumers hold in the default log. */
static struct hold_reach wanted_reach(const struct core *c) {
    uint64_t seq =
        min_u64(checkpoint_wanted_seq(c), consumer_table_limit(core_default_consumers(c)));
    return (struct hold_reach){max_u64(seq, max_u64(c->carry.wanted_seq, c->archiving.wanted_seq)),
                               c->trimmer.wanted_seq};
}

/* ---- The limit */

void holds_revoke(struct core *c, uint64_t seq) {
    struct holds *h = &c->holds;
    for (unsigned i = h->n; i-- > 0;) {
        const struct hold hold = h->items[i];
        if (hold.seq != seq) continue;
        h->items[i] = h->items[--h->n];
        if (hold.until_ms) continue; /* its reader has left */
        h->lost[h->n_lost++] = hold.id;
        c->publish = true;
        log_event(c->options.log, LOG_WARN, "hold_revoked",
                  log_text("reader", holder_reader_name(kind_of(&hold))), log_u64("seq", seq),
                  log_text("reason", "it would fill a disk"));
    }
}

/* One examination of all holds. */
struct review {
    struct hold_reach reach; /* what only holds keep */
    uint64_t limit_bytes;
    bool has_excess;  /* a hold keeps more than limit_bytes */
    bool has_laggard; /* such a hold has not passed due_seq */
};

/* Returns how much may be held while the fullest disk has spare_bytes left. */
static uint64_t limit_for(const struct core *c, uint64_t spare_bytes) {
    uint64_t disk_bytes = c->options.disk_bytes;
    if (disk_bytes && spare_bytes >= disk_bytes / SHORT_DIVISOR) return UINT64_MAX;
    return max_u64(spare_bytes, LEAST_SEGMENTS * wal_segment_bytes(c->wal));
}

uint64_t holds_standby_excess(const struct core *c, uint64_t seq) {
    uint64_t limit_bytes = limit_for(c, space_least_spare_bytes(c, false));
    uint64_t bytes = limit_bytes < UINT64_MAX ? held_bytes_of(c, seq, true, wanted_reach(c)) : 0;
    return bytes > limit_bytes ? bytes : 0;
}

static struct review begin_review(struct core *c, struct hold_reach wanted) {
    uint64_t limit_bytes = limit_for(c, space_least_spare_bytes(c, true));
    if (limit_bytes == UINT64_MAX) return (struct review){.limit_bytes = limit_bytes};
    uint64_t seq = min_u64(checkpoint_lowest(c, false), members_needed_limit(c));
    return (struct review){
        .reach = {min_u64(min_u64(wanted.wal_seq, seq), core_archive_hold_seq(c) - 1),
                  min_u64(wanted.logs_seq, seq)},
        .limit_bytes = limit_bytes};
}

/* Returns true if a hold at `seq` must be revoked. `seq` may be 0. */
static bool is_overdue(const struct core *c, struct review *r, uint64_t seq, bool is_scan) {
    if (!seq || held_bytes_of(c, seq, is_scan, r->reach) <= r->limit_bytes) return false;
    r->has_excess = true;
    if (seq > c->holds.due_seq) return false;
    r->has_laggard = true;
    return c->now_ms >= c->holds.due_ms;
}

/* Revokes the holds that keep more than the fullest disk has left, once space is short. Spares
 * those that catch up within HOLDS_GRACE_MS. */
static void enforce_limit(struct core *c, struct hold_reach wanted) {
    struct holds *h = &c->holds;
    struct review r = begin_review(c, wanted);
    uint64_t own_seq = 0;
    for (const struct hold *hold = h->items; hold < h->items + h->n; hold++)
        if (is_overdue(c, &r, hold->seq, hold->is_scan)) own_seq = hold->seq;
    if (own_seq) holds_revoke(c, own_seq);
    for (struct core_peer *p = c->peers; p < c->peers + c->n_peers; p++) {
        uint64_t seq = holds_of(c, p->incarnation, HOLD_WAL);
        uint64_t scan_seq = holds_of(c, p->incarnation, HOLD_LOGS);
        p->revoked_seq = is_overdue(c, &r, seq, false)       ? seq
                         : is_overdue(c, &r, scan_seq, true) ? scan_seq
                                                             : 0;
    }
    if (r.has_laggard) return;
    h->due_seq = r.has_excess ? raft_commit(c->raft) : 0;
    h->due_ms = c->now_ms + HOLDS_GRACE_MS;
}

static void look(struct core *c) {
    struct holds *h = &c->holds;
    unsigned n_before = h->n_readers;
    h->looked_ms = c->now_ms;
    h->n_readers = 0;
    if (core_can_serve(c)) {
        struct hold_reach wanted = wanted_reach(c);
        enforce_limit(c, wanted);
        holds_add_readers(c, wanted, h->readers, &h->n_readers);
    } else {
        h->due_seq = 0;
        for (unsigned i = 0; i < c->n_peers; i++) c->peers[i].revoked_seq = 0;
    }
    if (n_before || h->n_readers) c->publish = true;
}

void holds_tick(struct core *c) {
    struct holds *h = &c->holds;
    for (unsigned i = 0; i < h->n;) {
        if (h->items[i].until_ms && h->items[i].until_ms <= c->now_ms)
            h->items[i] = h->items[--h->n];
        else
            i++;
    }
    if (c->now_ms - h->looked_ms >= LOOK_MS) look(c);
}
