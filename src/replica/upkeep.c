#include "replica/upkeep.h"

#include <stdlib.h>

#include "base/clock.h"
#include "replica/replica_impl.h"
#include "wal/repair.h"

/* The rate of a copy is that of the last one to two periods. */
enum { PERIOD_MS = 15000, LEAST_MEASURED_MS = 1000 };

void upkeep_measure(struct replica *r) {
    struct copy_meter *m = &r->copy_meter;
    const struct copy_sample now = {clock_mono_ms(), stats_get(&r->stats.copied_bytes)};
    mutex_lock(&r->view_lock);
    if (!r->view.is_seeding || now.bytes == m->older.bytes)
        *m = (struct copy_meter){now, now};
    else if (now.time_ms >= m->newer.time_ms + PERIOD_MS)
        *m = (struct copy_meter){m->newer, now};
    mutex_unlock(&r->view_lock);
}

/* The progress of a copy includes the history that was kept, so it does not give the rate. */
static uint64_t seeding_left_ms(struct replica *r) {
    mutex_lock(&r->view_lock);
    struct copy_sample since = r->copy_meter.older;
    mutex_unlock(&r->view_lock);
    uint64_t total_bytes, done_bytes = replica_seeded_bytes(r, &total_bytes);
    uint64_t bytes = stats_get(&r->stats.copied_bytes) - since.bytes;
    uint64_t ms = clock_mono_ms() - since.time_ms;
    if (!since.time_ms || !bytes || ms < LEAST_MEASURED_MS || done_bytes >= total_bytes) return 0;
    double left_ms = (double)(total_bytes - done_bytes) / (double)bytes * (double)ms;
    return left_ms < (double)INT64_MAX ? 1 + (uint64_t)left_ms : 0;
}

static void add_range(struct upkeep *out, const struct unrepaired *from) {
    bool is_lost = from->verdict == HOLE_IS_LOST;
    out->n_lost += is_lost;
    if (out->n_ranges == UPKEEP_MAX_RANGES) return;
    struct upkeep_range *to = &out->ranges[out->n_ranges++];
    *to = (struct upkeep_range){.is_lost = is_lost,
                                .first_seq = from->first_seq,
                                .last_seq = from->last_seq,
                                .first_offset = from->first_offset,
                                .end_offset = from->end_offset};
    memcpy(to->log, from->log, sizeof to->log);
}

/* Sets only their number if out of memory. */
static void collect_ranges(struct holes *holes, struct upkeep *out) {
    size_t n = holes_unrepaired(holes, NULL, 0);
    struct unrepaired *all = n ? malloc(n * sizeof *all) : NULL;
    if (all) n = min_u64(n, holes_unrepaired(holes, all, n));
    out->n_unrepaired = (uint32_t)n;
    for (int takes_lost = 1; all && takes_lost >= 0; takes_lost--)
        for (size_t i = 0; i < n; i++)
            if ((all[i].verdict == HOLE_IS_LOST) == takes_lost) add_range(out, &all[i]);
    free(all);
}

void upkeep_collect(struct replica *r, struct upkeep *out) {
    const struct replica_stats *stats = &r->stats;
    uint64_t scrubbed_ms = (uint64_t)atomic_load(&stats->scrubbed_ms);
    *out = (struct upkeep){.is_known = true,
                           .scrubs = r->options.scrub,
                           .has_scrubbed = atomic_load(&stats->has_scrubbed),
                           .scrub_total_bytes = stats_get(&stats->scrub_total_bytes),
                           .has_damaged_table = r->damage.tables != CONDITION_WHOLE,
                           .has_lost_state = atomic_load(&stats->has_lost_state),
                           .has_lost_blocks = wal_has_lost_blocks(r->wal),
                           .has_wal_aside = atomic_load(&stats->has_wal_aside)};
    /* Never 0, because an empty message stands for an absent member. */
    out->scrub_age_ms = max_u64(clock_mono_ms() - scrubbed_ms, 1);
    out->scrub_done_bytes = min_u64(stats_get(&stats->scrub_done_bytes), out->scrub_total_bytes);
    if (atomic_load(&r->is_seeding)) out->seeding_left_ms = seeding_left_ms(r);
    if (holes_exist(&r->damage.holes)) collect_ranges(&r->damage.holes, out);
}
