/* Keeps the cluster's time, for the timestamps of new blocks, and the ages of old blocks.
 *
 * The wall clock of a machine may be wrong by years, and may jump. Members therefore send each
 * other their wall clocks, and a leader takes the median of the voters' clocks. No timestamp is
 * lower than the previous timestamp. If a majority was in the future for a while, the timestamps
 * stand still until the clocks reach them again.
 *
 * The retention by time does not use timestamps (ages.h). */
#include "core/common/times.h"

#include <stdlib.h>

#include "core/common/queries.h"

enum {
    SEND_EVERY_MS = 100,
    NOTE_EVERY_MS = 1000,
    LATE_MS = 3000,       /* a message may be this late, for this long, without moving a clock */
    MAX_STEP_US = 999983, /* a prime, because cluster ids are odd */
    FIRST_AGES = 32       /* number of ages that are derived from the timestamps in the log */
};

/* Ages that matter if there is no retention by time: an operator may set such a retention later. */
static const uint64_t default_horizon_ms = UINT64_C(30) * 24 * 3600 * 1000;

/* Ignores clocks above this, so that adding the time that passes never overflows. */
#define MAX_WALL_MS ((uint64_t)INT64_MAX / 2000)

static uint64_t horizon_ms(const struct core *c) {
    return c->options.retain_ms ? c->options.retain_ms : default_horizon_ms;
}

/* ---- Timestamps */

static int64_t clock_of(const struct core *c, uint64_t wall_us) {
    return (int64_t)wall_us - (int64_t)(c->now_ms * 1000);
}

static int compare_clocks(const void *a, const void *b) {
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

/* Returns the median of the voters' clocks. Of an even number, takes the lower clock in the middle.
 * A clock in the past freezes the timestamps only until it is corrected. A clock in the future
 * would freeze them, after its correction, for the whole time that it was ahead. */
static int64_t median_clock(struct core *c) {
    int64_t clocks[RAFT_MAX_MEMBERS];
    const struct config *config = &c->members.current.config;
    size_t n = 0;
    for (uint32_t i = 0; i < config->n_members; i++) {
        const struct config_member *m = &config->members[i];
        const struct core_peer *p = core_find_peer(c, m->incarnation);
        if (!config_votes(m)) continue;
        if (m->incarnation == c->bootstrap.incarnation)
            clocks[n++] = clock_of(c, c->wall_us);
        else if (p && p->clock.is_known)
            clocks[n++] = p->clock.offset_us;
    }
    if (n == 0) return clock_of(c, c->wall_us);
    qsort(clocks, n, sizeof clocks[0], compare_clocks);
    return clocks[(n - 1) / 2];
}

static uint64_t time_by(const struct core *c, int64_t clock_us) {
    int64_t now_us = (int64_t)(c->now_ms * 1000) + clock_us;
    return now_us > (int64_t)c->times.last_us ? (uint64_t)now_us : c->times.last_us;
}

uint64_t times_now_us(const struct core *c) {
    return time_by(c, c->times.clock_us);
}

uint64_t times_read_us(const struct core *c) {
    const struct times *t = &c->times;
    return time_by(c, t->has_leader_clock && !core_is_leader(c) ? t->leader_clock_us : t->clock_us);
}

uint64_t times_stamp(struct core *c) {
    c->times.last_us = times_now_us(c);
    return c->times.last_us;
}

void times_begin_adopted(struct core *c) {
    uint64_t last_us = c->times.last_us;
    if (times_stamp(c) == last_us) c->times.last_us += 1 + c->bootstrap.cluster_id % MAX_STEP_US;
}

void times_note_block(struct core *c, uint64_t timestamp_us) {
    if (timestamp_us > c->times.last_us) c->times.last_us = timestamp_us;
}

/* ---- Messages */

void times_send(struct core *c, struct core_peer *p, struct peer_msg *msg) {
    struct times *t = &c->times;
    if (c->now_ms - p->clock.sent_ms < SEND_EVERY_MS) return;
    p->clock.sent_ms = c->now_ms;
    msg->wall_ms = c->wall_us / 1000;
    if (!core_is_leader(c)) return;
    msg->time_us = times_now_us(c);
    t->has_leader_clock = false;
    if (t->ages.n == 0) return;
    unsigned i = t->next_age++ % t->ages.n;
    msg->old_seq = t->ages.points[i].seq;
    msg->age_ms = (uint64_t)((int64_t)c->now_ms - t->ages.points[i].since_ms);
}

void times_send_soon(struct core_peer *p) {
    p->clock.sent_ms = 0;
}

/* Updates the offset of a peer's clock. A delayed message looks like a clock that is behind, and a
 * delay that began at such a time would end early. So a small step back counts only if it lasts for
 * LATE_MS. */
static void follow_clock(struct peer_clock *clock, int64_t offset_us, uint64_t now_ms) {
    int64_t behind_us = clock->is_known ? clock->offset_us - offset_us : 0;
    if (behind_us > 0 && behind_us < (int64_t)LATE_MS * 1000) {
        if (!clock->low_ms || offset_us > clock->low_us) clock->low_us = offset_us;
        if (!clock->low_ms) clock->low_ms = now_ms;
        if (now_ms - clock->low_ms < LATE_MS) return;
        offset_us = clock->low_us;
    }
    clock->is_known = true;
    clock->offset_us = offset_us;
    clock->low_ms = 0;
}

void times_received(struct core *c, struct core_peer *p, const struct peer_msg *msg) {
    if (msg->wall_ms == 0 || msg->wall_ms > MAX_WALL_MS) return;
    follow_clock(&p->clock, clock_of(c, msg->wall_ms * 1000), c->now_ms);
    if (c->leader != p->incarnation) return;
    ages_learn(&c->times.ages, msg->old_seq, msg->age_ms, c->now_ms);
    c->times.has_leader_clock = msg->time_us > 0 && msg->time_us / 1000 <= MAX_WALL_MS;
    if (c->times.has_leader_clock) c->times.leader_clock_us = clock_of(c, msg->time_us);
}

/* ---- Ages */

/* Derives the ages from the timestamps in the WAL, if no file has them. Counts back from the newest
 * timestamp or from the wall clock, whichever is earlier, because either may be far in the
 * future. */
static void derive_ages(struct core *c) {
    uint64_t newest_us = c->times.last_us, wall_us = c->options.wall_us;
    if (wall_us && wall_us < newest_us) newest_us = wall_us;
    for (uint64_t i = FIRST_AGES; i > 0; i--) {
        uint64_t age_ms = horizon_ms(c) * i / FIRST_AGES;
        if (newest_us <= age_ms * 1000) continue;
        struct wal_retention old = {.before_us = newest_us - age_ms * 1000};
        ages_learn(&c->times.ages, wal_retention_seq(c->wal, &old), age_ms, c->now_ms);
    }
}

static void load_last_timestamp(struct core *c) {
    struct wal_reader *reader = NULL;
    struct block_header h;
    const uint8_t *bytes;
    uint64_t last_seq = wal_tail(c->wal).seq;
    if (last_seq <= wal_base(c->wal).seq) return;
    if (wal_reader_open(c->wal, last_seq, &reader, NULL) == REPLOG_OK &&
        wal_reader_next(reader, UINT64_MAX, &h, &bytes, NULL) == REPLOG_OK)
        times_note_block(c, h.timestamp_us);
    wal_reader_close(reader);
}

void times_load(struct core *c) {
    load_last_timestamp(c);
    if (c->options.ages)
        c->times.ages = *c->options.ages;
    else
        derive_ages(c);
    /* This log may lack records that the old process had heard of, or that an operator deleted. New
     * records will get the same seqs, and must not inherit these ages. */
    ages_limit(&c->times.ages, wal_tail(c->wal).seq);
}

uint64_t times_old_seq(const struct core *c) {
    return ages_find(&c->times.ages, c->options.retain_ms, c->now_ms);
}

void times_compare_clocks(struct core *c) {
    c->times.looked_ms = c->now_ms;
    c->times.clock_us = median_clock(c);
}

void times_tick(struct core *c) {
    struct times *t = &c->times;
    if (c->now_ms - t->looked_ms >= SEND_EVERY_MS || t->looked_ms == 0) times_compare_clocks(c);
    if (!c->raft || c->now_ms - t->noted_ms < NOTE_EVERY_MS) return;
    t->noted_ms = c->now_ms;
    if (core_has_logs(c))
        ages_note_fine(&t->ages, raft_commit(c->raft), c->now_ms);
    else
        ages_note(&t->ages, raft_commit(c->raft), horizon_ms(c), c->now_ms);
}

const struct ages *core_ages(const struct core *c) {
    return &c->times.ages;
}
