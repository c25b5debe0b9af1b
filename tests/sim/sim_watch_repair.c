/* sim_watch_repair.c: checks that damaged logs are repaired from those of other members. */
#include <inttypes.h>

#include "sim_watch.h"
#include "sim_watch_impl.h"
#include "wal/repair.h"

/* Returns the seq at which the log cannot be read; 0: all of it can. */
static uint64_t read_log(const struct sim_member *m) {
    struct wal_reader *reader = NULL;
    struct block_header h;
    const uint8_t *bytes;
    uint64_t next_seq = wal_first_seq(m->wal);
    sim_member_observe(m, true);
    replog_status status = wal_reader_open(m->wal, next_seq, &reader, NULL);
    if (status == REPLOG_OK) wal_reader_skip_caches(reader);
    while (status == REPLOG_OK) {
        status = wal_reader_next(reader, wal_durable(m->wal).seq, &h, &bytes, NULL);
        if (status == REPLOG_OK) next_seq = block_last_seq(&h) + 1;
    }
    wal_reader_close(reader);
    sim_member_observe(m, false);
    return status == REPLOG_DATA_LOSS ? next_seq : 0;
}

static bool is_damaged(const struct sim_member *m) {
    return m->running && m->damage & SIM_DISK_DAMAGED && !disk_mem_is_off(m->disk.mem);
}

void sim_watch_find_damage(struct sim *sim) {
    for (uint64_t id = 1; id <= sim->n_nodes; id++) {
        struct sim_member *m = sim_member(sim, id);
        if (is_damaged(m) && read_log(m)) sim_trace(sim, (unsigned)id, "has damage in its log");
    }
}

/* Returns true if another member has the same records, undamaged. */
static bool is_elsewhere(const struct sim_member *m, uint64_t seq) {
    for (uint64_t id = 1; id <= m->sim->n_nodes; id++) {
        const struct sim_member *k = sim_member(m->sim, id);
        struct replica_view view;
        if (k == m || !k->running || k->excused || k->damage & SIM_DISK_DAMAGED) continue;
        core_view(k->node, &view);
        if (wal_base(k->wal).seq <= wal_base(m->wal).seq && view.commit_seq >= seq) return true;
    }
    return false;
}

void watch_check_repaired(struct sim *sim) {
    for (uint64_t id = 1; id <= sim->n_nodes; id++) {
        const struct sim_member *m = sim_member(sim, id);
        /* a later scrub finds damage that no reader has met yet */
        bool is_known = is_damaged(m) && wal_damaged_seq(m->wal) != 0;
        uint64_t seq = is_known ? read_log(m) : 0;
        if (seq == 0 || sim->watch->lost || !is_elsewhere(m, seq)) continue;
        sim_fail(sim,
                 "[repair] the log of member %" PRIu64 " is damaged at seq %" PRIu64
                 ", and was not repaired, but others have these records",
                 id, seq);
    }
}

/* Returns true if nothing but damage excuses the member, and another one has all that it needs. An
 * emptied directory waits for `member replace`, with or without damage. */
static bool must_recover(const struct sim_member *m) {
    return m->excused && m->damage & SIM_DISK_DAMAGED && !m->lost && !m->leaving &&
           !(m->damage & (SIM_OLD_COPY | SIM_DISK_WIPED)) && sim_is_spare(m->sim, m);
}

static bool has_recovered(const struct sim_member *m, uint64_t seq) {
    struct replica_view view;
    if (!m->running || replica_is_damaged(m->replica)) return false;
    core_view(m->node, &view);
    return view.bootstrap == WAL_BOOTSTRAPPED && view.applied_seq >= seq;
}

void watch_await_recovery(struct sim *sim) {
    enum { RECOVERY_US = 20000000, LOOK_US = 100000 }; /* a read may have just met the damage */
    const struct sim_watch *w = sim->watch;
    uint64_t seq = w->n_truth ? w->truth[w->n_truth - 1].end.seq : 0;
    uint64_t until_us = sim->now_us + RECOVERY_US;
    for (uint64_t id = 1; id <= sim->n_nodes && !w->lost; id++) {
        struct sim_member *m = sim_member(sim, id);
        while (must_recover(m) && !has_recovered(m, seq)) {
            if (sim->now_us > until_us)
                sim_fail(sim, "[repair] member %" PRIu64 " stays damaged, but others are whole",
                         id);
            sim_run_until(sim, sim->now_us + LOOK_US);
        }
        if (must_recover(m)) m->excused = false;
    }
}
