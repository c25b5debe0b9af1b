/* Checks what members do about full disks. */
#include <inttypes.h>

#include "base/check.h"
#include "core/common/state.h"
#include "sim_watch_impl.h"

enum {
    MOST_TRIM_STEPS = 4, /* maximum number of steps of the log's writer without a result, while
                            space could be freed */
    TURN_MS = 100,       /* maximum time that counts between two turns, because the member may have
                            been paused */
    KEEPS_MS = 1500      /* maximum time for which a leader may wait before it hands over */
};

/* The state belongs to one life of the process. */
static struct space_record *space_of(const struct sim_member *m) {
    struct space_record *r = &watch_record(m)->space;
    if (r->life != m->life) *r = (struct space_record){.life = m->life};
    return r;
}

/* Returns true if `k` follows the leader, lacks nothing, and has disk space. */
static bool could_lead(struct sim_member *k, const struct replica_view *leader,
                       const struct replica_member *known) {
    struct replica_view s;
    const struct config_member *c = config_find_directory(&leader->config, known->incarnation);
    if (!k->running || k->paused || k->incarnation != known->incarnation) return false;
    if (!known->online || !c || c->role != MEMBER_VOTER) return false;
    core_view(k->node, &s);
    return s.term == leader->term && s.leader == leader->self && !s.space_low && !s.is_seeding &&
           known->match_seq == leader->last_seq && known->applied_seq >= leader->first_seq;
}

static bool has_successor(const struct sim_member *m, const struct replica_view *view) {
    for (unsigned i = 0; i < view->n_peers; i++) {
        uint64_t id = sim_member_id(m->sim, view->peers[i].incarnation);
        if (id && id != m->id && could_lead(sim_member(m->sim, id), view, &view->peers[i]))
            return true;
    }
    return false;
}

/* Checks that the archive's hold of the WAL ends at a quarter of the disk. */
static void check_archive_hold(const struct sim_member *m) {
    const struct core *c = m->node;
    const struct archiving *a = &c->archiving;
    m->sim->watch->may_have_gap |= sim_excuse(m->sim, EXCUSE_ARCHIVE_GAP, a->is_released);
    if (a->looked_ms != c->now_ms || !a->uploaded_seq) return;
    struct wal_shares s = wal_shares(m->wal, a->uploaded_seq, UINT64_MAX);
    bool is_large = s.own_bytes + s.named_bytes + s.carried_bytes >
                    c->options.disk_bytes / 4 + m->sim->segment_bytes;
    /* The log may have grown just after the look, so the next one decides. */
    struct space_record *r = space_of(m);
    if (!is_large || a->is_released || !c->options.disk_bytes) {
        r->held_ms = 0;
        return;
    }
    if (r->held_ms <= a->moved_ms) r->held_ms = c->now_ms;
    if (r->held_ms != c->now_ms)
        sim_fail(m->sim, "[archive-hold] member %" PRIu64 " lets the archive fill its disk", m->id);
}

void sim_watch_space_turn(struct sim_member *m) {
    struct space_record *r = space_of(m);
    struct replica_view s;
    if (m->sim->unchecked) return;
    check_archive_hold(m);
    uint64_t now_ms = m->sim->now_us / 1000, since_ms = now_ms - r->looked_ms;
    if (since_ms < TURN_MS / 2) return;
    r->looked_ms = now_ms;
    core_view(m->node, &s);
    bool must_go = s.role == RAFT_LEADER && s.ready && s.space_low && has_successor(m, &s);
    r->keeps_ms = must_go ? r->keeps_ms + (since_ms < TURN_MS ? since_ms : TURN_MS) : 0;
    if (r->keeps_ms > KEEPS_MS)
        sim_fail(m->sim,
                 "[space] member %" PRIu64 " has no disk space, but leads on, although another "
                 "member could",
                 m->id);
}

static void check_grant(const struct sim_member *m, const struct core_effect *fx) {
    const struct peer_room *offer = &fx->send.msg.room;
    if (m->sim->unchecked || !offer->store_bytes || offer->step != ROOM_DROP_STORE) return;
    const struct members *k = &m->node->members;
    const struct config_member *now = config_find_directory(&k->current.config, fx->send.peer);
    const struct config_member *old = config_find_directory(&k->previous.config, fx->send.peer);
    if (now && !now->is_released && !(old && old->is_released))
        sim_fail(m->sim, "[room] member %" PRIu64 " may delete its store, but is not released",
                 now->id);
}

void sim_watch_space_discard(struct sim_member *m) {
    uint64_t base_seq = wal_base(m->wal).seq;
    for (uint64_t id = 1; id <= m->sim->n_nodes; id++) {
        const struct sim_disk *k = &sim_member(m->sim, id)->disk;
        if (id != m->id && !k->is_discarded && k->store->ops->applied(k->store) >= base_seq) return;
    }
    if (!m->sim->unchecked)
        sim_fail(m->sim, "[room] member %" PRIu64 " deletes the last store with seq %" PRIu64,
                 m->id, base_seq);
}

void sim_watch_space_effect(struct sim_member *m, const struct core_effect *fx) {
    struct space_record *r = space_of(m);
    if (fx->type == CORE_FX_TRIM_HEAD && r->trims++ == 0) r->trim_steps = 0;
    if (fx->type == CORE_FX_SEND && m->node->reseed.request == ROOM_DROP_STORE)
        m->released_us = m->sim->now_us; /* like a command of the operator */
    if (fx->type == CORE_FX_SEND && m->node->role == RAFT_LEADER) check_grant(m, fx);
    if (fx->type == CORE_FX_SEND && fx->send.msg.kind == PEER_RAFT &&
        fx->send.msg.raft.type == RAFT_TIMEOUT_NOW)
        r->keeps_ms = 0;
}

void sim_watch_space_event(struct sim_member *m, const struct core_event *ev) {
    struct space_record *r = space_of(m);
    r->trim_steps = 0;
    if (ev->type == CORE_EV_HEAD_TRIMMED && r->trims > 0) r->trims--;
}

void sim_watch_space_request(struct sim_member *m) {
    space_of(m)->keeps_ms = 0;
}

static bool has_reserve(struct sim_member *m) {
    const struct disk *disk = disk_mem_table(m->disk.mem);
    struct disk_file *file = NULL;
    sim_member_observe(m, true);
    bool is_there =
        disk->open(disk->ctx, SIM_LOG_DIR "/RESERVE", DISK_READ, &file, NULL) == REPLOG_OK;
    if (is_there) disk->close(file);
    sim_member_observe(m, false);
    return is_there;
}

void sim_watch_space_written(struct sim_member *m) {
    struct space_record *r = space_of(m);
    if (m->sim->unchecked || m->dying || r->trims == 0 || !m->disk.full) return;
    if (++r->trim_steps > MOST_TRIM_STEPS && has_reserve(m))
        sim_fail(m->sim,
                 "[reserve] member %" PRIu64 " cannot truncate its log, because its disk is full, "
                 "but does not use its reserve",
                 m->id);
}
