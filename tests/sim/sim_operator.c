#include "sim_operator.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/clock.h"
#include "replica/inside.h"
#include "sim_faults.h"
#include "sim_node.h"
#include "sim_oracle.h"
#include "sim_rpc.h"
#include "sim_versions.h"
#include "sim_watch.h"
#include "record/levels.h"

enum { LOOK_LOW_US = 100000, LOOK_HIGH_US = 900000, FAILED_STARTS = 3 };

/* Gives a member that does not start any more an empty disk. */
static void exchange_disk(struct sim_member *m) {
    if (m->running || !m->excused || m->start_tries < FAILED_STARTS) return;
    sim_trace(m->sim, (unsigned)m->id, "gets an empty disk");
    sim_disk_wipe(&m->disk, true, true);
    sim_member_wiped(m);
    m->start_tries = 0;
    sim_member_start_after(m, sim_draw(m->sim, 1000, 300000));
}

/* Sends a command to the leader. Some commands are repeated, and some are late. */
static void change(struct sim_member *leader, struct core_change change) {
    struct core_event ev = {.type = CORE_EV_CHANGE_MEMBER, .change_member = change};
    unsigned n = sim_draw(leader->sim, 1, 4) == 1 ? 2 : 1;
    sim_trace(leader->sim, (unsigned)leader->id, "is told to change member %" PRIu64 " (%d)",
              change.id, (int)change.change);
    for (unsigned i = 0; i < n; i++) sim_node_post(leader->sim, leader->id, &ev);
}

static void replace_waiting(struct sim_member *leader, const struct replica_view *view) {
    struct replica_waiting waiting[REPLICA_MAX_WAITING];
    unsigned n = core_waiting(leader->node, waiting);
    for (unsigned i = 0; i < n; i++) {
        uint64_t id = waiting[i].id, incarnation = waiting[i].incarnation;
        if (config_find_directory(&view->config, incarnation)) continue; /* it was taken in */
        struct core_change c = {.change = MEMBER_REPLACE, .id = id};
        if (!config_find(&view->config, id)) c.change = MEMBER_ADD;
        if (sim_draw(leader->sim, 0, 1)) c.incarnation = incarnation;
        if (sim_draw(leader->sim, 0, 1)) c.config_seq = view->config_seq;
        change(leader, c);
    }
}

/* Installs the newer program on a member that the cluster refuses without it, or will refuse. */
static void install_newer(struct sim_member *m, const struct replica_view *leader_view) {
    struct replica_view view;
    if (!m->running || m->paused || m->level >= leader_view->config.level) return;
    core_view(m->node, &view);
    bool is_refused = strstr(view.refused, "install replog") != NULL;
    if (!is_refused && (view.bootstrap != WAL_EMPTY || sim_draw(m->sim, 0, 1))) return;
    sim_versions_install(m, LEVEL_TEST, sim_draw(m->sim, 1000, 300000));
}

/* ---- Moves: the operator takes whole members out of the cluster, and brings them back with empty
 * disks. */

static void empty_disk(struct sim_member *m) {
    sim_trace(m->sim, (unsigned)m->id, "has left, and gets an empty disk");
    sim_member_end(m, SIM_KILL, DISK_LOSE_NONE);
    sim_disk_wipe(&m->disk, true, true);
    sim_member_wiped(m);
    m->leaving = false;
    sim_member_start_after(m, sim_draw(m->sim, 1000, 300000));
}

/* Lets a member leave. Half of them are removed first; the disks of the others are lost. */
static void begin_move(struct sim_member *m, const struct replica_view *view) {
    struct sim *sim = m->sim;
    bool is_busy = view->config_seq > view->commit_seq || view->config.n_members != sim->n_nodes;
    for (uint32_t i = 0; i < view->config.n_members; i++)
        is_busy = is_busy || view->config.members[i].role != MEMBER_VOTER;
    if (is_busy || sim->quiet || sim_n_destroyed(sim) >= (sim->n_nodes - 1) / 2 ||
        !sim_is_spare(sim, m) || !sim_faults_bootstrapped(sim))
        return;
    m->excused = true;
    m->leaving = true;
    if (sim_draw(sim, 0, 1)) empty_disk(m);
}

static void go_on_moving(struct sim_member *leader, const struct replica_view *view) {
    for (uint64_t id = 1; id <= leader->sim->n_nodes; id++) {
        struct sim_member *m = sim_member(leader->sim, id);
        if (!m->leaving) continue;
        if (config_find_directory(&view->config, m->incarnation))
            change(leader, (struct core_change){
                               .change = MEMBER_REMOVE, .id = id, .incarnation = m->incarnation});
        else if (view->config_seq <= view->commit_seq)
            empty_disk(m);
    }
}

/* Sometimes releases a member that is down, or whose disk is full. */
static void release_absent(struct sim_member *leader, struct sim_member *m) {
    struct sim *sim = m->sim;
    bool is_absent = !m->running || (m->disk.full && !m->disk.is_bloated);
    if (!is_absent || m->released_us || sim->quiet || !sim_is_spare(sim, m) || sim_draw(sim, 0, 1))
        return;
    m->released_us = sim->now_us;
    change(leader, (struct core_change){.change = MEMBER_RELEASE, .id = m->id});
    struct core_event truncate = {.type = CORE_EV_TRUNCATE};
    truncate.truncate.upto = sim_node_commit(sim, leader->id);
    sim_oracle_truncate_asked(sim, truncate.truncate.upto);
    sim_node_post(sim, leader->id, &truncate);
}

/* Sends an append for another cluster, which the leader must refuse. The oracle finds it in the log
 * otherwise. */
static void misdirect(struct sim_member *leader, const struct replica_view *view) {
    struct block_builder b;
    struct core_event ev = {.type = CORE_EV_APPEND, .append.cluster_id = view->cluster_id ^ 1};
    block_begin(&b);
    (void)block_add(&b, REPLOG_OP_PUT, (struct slice){(const uint8_t *)"stray", 5},
                    (struct slice){0}, NULL);
    ev.append.block = block_finish(&b, &ev.append.n_records, &ev.append.flags);
    CHECK(ev.append.block != NULL);
    sim_node_post(leader->sim, leader->id, &ev);
    blob_unref(ev.append.block);
}

static void look(struct sim *sim, void *arg, uint64_t moves) {
    (void)arg;
    struct sim_member *leader = sim_member_leader(sim);
    for (uint64_t id = 1; id <= sim->n_nodes; id++) exchange_disk(sim_member(sim, id));
    if (leader) {
        struct replica_view view;
        core_view(leader->node, &view);
        for (uint64_t id = 1; id <= sim->n_nodes; id++) install_newer(sim_member(sim, id), &view);
        replace_waiting(leader, &view);
        go_on_moving(leader, &view);
        for (uint64_t id = 1; id <= sim->n_nodes; id++) release_absent(leader, sim_member(sim, id));
        if (sim_draw(sim, 1, 20) == 1) misdirect(leader, &view);
        if (moves) begin_move(sim_member(sim, sim_draw(sim, 1, sim->n_nodes)), &view);
    }
    sim_after(sim, sim_draw(sim, LOOK_LOW_US, LOOK_HIGH_US), look, NULL, moves);
}

/* ---- New addresses: all machines move to another network. */

static void change_addresses(struct sim *sim, void *arg, uint64_t tag) {
    (void)arg;
    (void)tag;
    sim_trace(sim, 0, "all members get new addresses");
    sim_rpc_change_addresses();
    for (uint64_t id = 1; id <= sim->n_nodes; id++) {
        struct config_member *c = &sim->core_options.cluster.members[id - 1];
        snprintf(c->address, sizeof c->address, "%s", sim_rpc_address(id));
        sim_member_end(sim_member(sim, id), SIM_KILL, DISK_LOSE_NONE);
        sim_member_start_after(sim_member(sim, id), sim_draw(sim, 1000, 1000000));
    }
}

/* ---- Settings: the operator changes the configuration file, and makes the members read it. */

/* Draws limits in the order of struct core_limits. 0 means the default. */
static struct core_limits draw_limits(uint64_t *rng, bool retains) {
    struct core_limits l = {0};
    if (rng_next(rng) & 1) l.stall_ms = (uint32_t)rng_between(rng, 500, 3000);
    if (rng_next(rng) & 1) l.checkpoint_ms = (uint32_t)rng_between(rng, 100, 3000);
    if (rng_next(rng) & 1) l.tail_bytes = rng_between(rng, 2048, 65536);
    if (rng_next(rng) & 1) l.pending_bytes = rng_between(rng, 20000, 200000);
    if (rng_next(rng) & 1) l.checkpoint_bytes = rng_between(rng, 2000, 200000);
    if (retains && rng_next(rng) & 1) l.retain_bytes = rng_between(rng, 50000, 400000);
    if (retains && rng_next(rng) & 1) l.retain_ms = rng_between(rng, 500, 5000);
    if (retains && rng_next(rng) % 4 == 0) l.retain_bytes = UINT64_C(1) << 40;
    if (retains && rng_next(rng) % 4 == 0) l.retain_ms = SIM_LONG_RETENTION_MS;
    l.retention_needs_both = retains && rng_next(rng) & 1;
    return l;
}

/* `arg` is not NULL if the run has a retention that drops records. Otherwise, none may begin. */
static void change_settings(struct sim *sim, void *arg, uint64_t rng) {
    struct core_event ev = {.type = CORE_EV_LIMITS, .limits = draw_limits(&rng, arg != NULL)};
    ev.limits.local_bytes = sim->core_options.local_bytes;
    sim_trace(sim, 0, "the settings change");
    core_set_limits(&sim->core_options, &ev.limits);
    for (uint64_t id = 1; id <= sim->n_nodes; id++) { /* the operator forgets some members */
        ev.limits.priority = sim->priorities[id];
        if (rng_between(&rng, 1, 100) <= 80) sim_node_post(sim, id, &ev);
    }
    sim_after(sim, rng_between(&rng, 200000, 4000000), change_settings, arg, rng_next(&rng));
}

static void begin_settings(struct sim *sim) {
    uint64_t rng = sim_fork_rng(sim, "settings");
    if (rng_between(&rng, 1, 100) > (sim_drops_records(sim) ? 60 : 30)) return;
    sim_after(sim, rng_between(&rng, 0, 4000000), change_settings,
              sim_drops_records(sim) ? sim : NULL, rng_next(&rng));
}

/* ---- Erasure */

static void erase(struct sim *sim, void *arg, uint64_t rng) {
    for (uint64_t id = 1; id <= sim->n_nodes; id++)
        sim_node_post(sim, id, &(struct core_event){.type = CORE_EV_ERASE});
    if (sim->now_us < sim->quiet_us)
        sim_after(sim, rng_between(&rng, 500000, 4000000), erase, arg, rng_next(&rng));
}

void sim_operator_start(struct sim *sim) {
    uint64_t rng = sim_fork_rng(sim, "operator");
    begin_settings(sim);
    if (sim->has_erasure) sim_after(sim, LOOK_HIGH_US, erase, NULL, sim_fork_rng(sim, "erasure"));
    bool moves = rng_between(&rng, 1, 100) <= 30;
    if (rng_between(&rng, 1, 100) <= 15)
        sim_after(sim, rng_between(&rng, 0, sim->quiet_us - sim->now_us), change_addresses, NULL,
                  0);
    if (moves || rng_between(&rng, 1, 100) <= 70) sim_after(sim, LOOK_HIGH_US, look, NULL, moves);
}
