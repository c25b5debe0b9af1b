#include "core/common/clocks.h"

#include <stdlib.h>

#include "core/common/queries.h"

enum { LATE_MS = 3000 }; /* messages may be late for this long without moving a wall clock */

void clocks_hear(struct heard_clock *heard, int64_t clock_us, uint64_t now_ms, uint64_t late_ms) {
    if (heard->is_known && clock_us < heard->clock_us) {
        if (!heard->low_ms || clock_us > heard->low_us) heard->low_us = clock_us;
        if (!heard->low_ms) heard->low_ms = now_ms;
        if (now_ms - heard->low_ms < late_ms) return;
        clock_us = heard->low_us;
    }
    *heard = (struct heard_clock){.is_known = true, .clock_us = clock_us};
}

void clocks_received(struct core *c, struct core_peer *p, const struct peer_msg *msg) {
    if (!clocks_is_valid(msg->wall_ms)) return;
    struct peer_clock *clock = &p->clock;
    int64_t wall_us = clocks_of(c, msg->wall_ms * 1000);
    bool has_estimate = clocks_is_valid(msg->estimate_us / 1000);
    clocks_hear(&clock->wall, wall_us, c->now_ms, LATE_MS);
    clock->estimate_us = has_estimate ? clocks_of(c, msg->estimate_us) : wall_us;
    clock->estimate_term = has_estimate ? msg->estimate_term : 0;
}

/* Returns a peer that has sent its clocks, or NULL. */
static const struct core_peer *find_heard(const struct core *c, uint64_t incarnation) {
    const struct core_peer *p = core_find_peer((struct core *)c, incarnation);
    return p && p->clock.wall.is_known ? p : NULL;
}

bool clocks_find_wall(const struct core *c, uint64_t incarnation, int64_t *clock_us) {
    if (incarnation == c->bootstrap.incarnation) {
        *clock_us = clocks_of(c, c->wall_us);
        return true;
    }
    const struct core_peer *p = find_heard(c, incarnation);
    if (!p || !core_peer_online(c, p)) return false;
    *clock_us = p->clock.wall.clock_us;
    return true;
}

static int compare_clocks(const void *a, const void *b) {
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

/* Of an even number, takes the lower clock in the middle: a time in the past shortens nothing, and
 * can still step forward. */
static int64_t median_of(int64_t *clocks, size_t n) {
    qsort(clocks, n, sizeof clocks[0], compare_clocks);
    return clocks[(n - 1) / 2];
}

bool clocks_find_median(const struct core *c, int64_t *median_us) {
    const struct config *config = &c->members.current.config;
    int64_t clocks[RAFT_MAX_MEMBERS];
    size_t n = 0, n_voters = 0, n_near = 0;
    for (uint32_t i = 0; i < config->n_members; i++) {
        if (!config_votes(&config->members[i])) continue;
        n_voters++;
        if (clocks_find_wall(c, config->members[i].incarnation, &clocks[n])) n++;
    }
    if (n == 0) return false;
    *median_us = median_of(clocks, n);
    for (size_t i = 0; i < n; i++) n_near += llabs(clocks[i] - *median_us) <= CLOCKS_AGREE_US;
    return 2 * n_near > n_voters;
}

int64_t clocks_estimate(const struct core *c, uint64_t min_term, int64_t own_us, int64_t floor_us) {
    const struct config *config = &c->members.current.config;
    const struct peer_clock *newest = NULL;
    int64_t clocks[RAFT_MAX_MEMBERS];
    size_t n = 0;
    for (uint32_t i = 0; i < config->n_members; i++) {
        const struct config_member *m = &config->members[i];
        const struct core_peer *p = find_heard(c, m->incarnation);
        if (!p && m->incarnation != c->bootstrap.incarnation) continue;
        if (p && p->clock.estimate_term > (newest ? newest->estimate_term : 0)) newest = &p->clock;
        int64_t clock_us = p ? p->clock.estimate_us : own_us;
        /* An estimate before the last timestamp is wrong, like that of a clock without battery. */
        if (config_votes(m) && clock_us >= floor_us - CLOCKS_AGREE_US) clocks[n++] = clock_us;
    }
    if (newest && newest->estimate_term >= min_term) return newest->estimate_us;
    if (n > 0) return median_of(clocks, n);
    return config->n_members ? floor_us : own_us;
}
