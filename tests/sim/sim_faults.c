#include "sim_faults.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/clock.h"
#include "sim_net.h"
#include "sim_node.h"
#include "sim_shape.h"
#include "sim_ailing.h"
#include "sim_depose.h"
#include "sim_versions.h"
#include "sim_watch_impl.h"

enum fault_kind {
    FAULT_PARTITION, /* into two groups */
    FAULT_ONE_WAY,   /* one end receives nothing, or sends nothing */
    FAULT_LINK,      /* in one direction or both */
    FAULT_BRIDGE,    /* two groups, and one member that reaches both */
    FAULT_FLAP,      /* a connection is cut and restored many times */
    FAULT_CLOG,      /* packets are held back */
    FAULT_BREAK,     /* connections break; packets in transit may arrive late */
    FAULT_DELAY,
    FAULT_SLOW_DISK,
    FAULT_STALL,
    FAULT_FULL,
    FAULT_WRITE_ERROR,
    FAULT_SYNC_ERROR,
    FAULT_POWER,
    FAULT_POWER_AT_CALL,
    FAULT_POWER_ALL, /* all machines at once */
    FAULT_KILL,
    FAULT_STOP,
    FAULT_PAUSE,
    FAULT_CLOCK_JUMP,
    FAULT_CLOCK_DRIFT,
    FAULT_TRANSFER,
    FAULT_KILL_LEADERS, /* for a while, each new leader is ended after some milliseconds */
    FAULT_ROT,          /* damages the disk of a running member */
    FAULT_ROT_DOWN,     /* damages the disk of a member that is down */
    FAULT_WIPE,         /* replaces the directory by an empty one */
    FAULT_WIPE_STORE,   /* replaces the store by an empty one, but not the log */
    FAULT_DEPOSE,       /* isolates the leader until another one is elected, then brings it back */
    FAULT_OLD_COPY,     /* puts back an older copy of the directory */
    FAULT_VERSION,      /* the member restarts with an older or newer program */
    FAULT_LOST_END,     /* the log of a member that is down loses its newest records */
    FAULT_LOST_FILE,    /* or one of its files */
    FAULT_NO_ROOM,      /* stores lack room for a compaction */
    N_FAULTS
};
_Static_assert((int)N_FAULTS <= (int)SIM_MAX_FAULT_KINDS, "room for their counts");

/* The maximum number of faults of a kind in 20 s, and roughly the percentage of runs that have this
 * kind. */
static const struct kind {
    const char *name;
    unsigned per_20_s, percent;
} kinds[N_FAULTS] = {
    [FAULT_PARTITION] = {"partition", 12, 40},
    [FAULT_ONE_WAY] = {"one-way", 12, 35},
    [FAULT_LINK] = {"link", 30, 35},
    [FAULT_BRIDGE] = {"bridge", 8, 25},
    [FAULT_FLAP] = {"flap", 8, 25},
    [FAULT_CLOG] = {"clog", 20, 35},
    [FAULT_BREAK] = {"break", 60, 40},
    [FAULT_DELAY] = {"delay", 20, 30},
    [FAULT_SLOW_DISK] = {"slow-disk", 10, 30},
    [FAULT_STALL] = {"stall", 20, 35},
    [FAULT_FULL] = {"full", 6, 20},
    [FAULT_WRITE_ERROR] = {"write-error", 10, 25},
    [FAULT_SYNC_ERROR] = {"sync-error", 10, 30},
    [FAULT_POWER] = {"power", 30, 50},
    [FAULT_POWER_AT_CALL] = {"power-at-call", 30, 50},
    [FAULT_POWER_ALL] = {"power-all", 4, 15},
    [FAULT_KILL] = {"kill", 30, 45},
    [FAULT_STOP] = {"stop", 10, 25},
    [FAULT_PAUSE] = {"pause", 20, 35},
    [FAULT_CLOCK_JUMP] = {"clock-jump", 20, 30},
    [FAULT_CLOCK_DRIFT] = {"clock-drift", 10, 30},
    [FAULT_TRANSFER] = {"transfer", 10, 25},
    [FAULT_KILL_LEADERS] = {"kill-leaders", 3, 25},
    [FAULT_ROT] = {"rot", 10, 28},
    [FAULT_ROT_DOWN] = {"rot-down", 10, 28},
    [FAULT_WIPE] = {"wipe", 4, 20},
    [FAULT_WIPE_STORE] = {"wipe-store", 4, 12},
    [FAULT_DEPOSE] = {"depose", 24, 100},
    [FAULT_OLD_COPY] = {"old-copy", 4, 20},
    [FAULT_VERSION] = {"version", 20, 100},
    [FAULT_LOST_END] = {"lost-end", 6, 25},
    [FAULT_LOST_FILE] = {"lost-file", 4, 15},
    [FAULT_NO_ROOM] = {"no-room", 4, 15},
};

struct fault {
    uint64_t at_us, length_us, dice; /* dice: seed for all other choices */
    enum fault_kind kind;
    unsigned number, who;
    bool left_out;
    unsigned times;          /* left, of FAULT_FLAP */
    struct sim_depose usurp; /* of FAULT_DEPOSE */
};

struct sim_faults {
    struct fault *items;
    size_t n;
    uint64_t counts[SIM_MAX_FAULT_KINDS];
    unsigned destroy_at_most;
    bool bootstrapped; /* on all members */
};

enum { ROT_TRIES = 4 }; /* attempts, because a disk may lack the data that the drawn kind needs */

static uint64_t dice(struct fault *f, uint64_t low, uint64_t high) {
    return rng_between(&f->dice, low, high);
}

static unsigned draw_node(struct sim *sim, struct fault *f) {
    return (unsigned)dice(f, 1, sim->n_nodes);
}

/* ---- The plan of a run */

/* Returns false for kinds of faults after which the checkers could not judge the run. */
static bool allowed(const struct sim *sim, enum fault_kind kind) {
    bool destroys = kind == FAULT_ROT || kind == FAULT_ROT_DOWN || kind == FAULT_WIPE ||
                    kind == FAULT_WIPE_STORE || kind == FAULT_OLD_COPY || kind == FAULT_LOST_END ||
                    kind == FAULT_LOST_FILE;
    if (destroys && sim->faults->destroy_at_most == 0) return false;
    if (kind == FAULT_VERSION) return sim->has_versions;
    /* With --sync none, these faults may lose committed records, and few rules can be checked after
     * that. Half of the runs therefore have none of them. */
    bool power = kind == FAULT_POWER || kind == FAULT_POWER_AT_CALL || kind == FAULT_POWER_ALL ||
                 kind == FAULT_SYNC_ERROR;
    if (!power || sim->sync != SIM_SYNC_NONE) return true;
    uint64_t rng = sim->options.seed;
    return rng_next(&rng) & 1;
}

static int by_time(const void *a, const void *b) {
    const struct fault *x = a, *y = b;
    return (x->at_us > y->at_us) - (x->at_us < y->at_us);
}

static void draw_plan(struct sim *sim, uint64_t *rng) {
    struct sim_faults *f = sim->faults;
    uint64_t length_us = sim->quiet_us - sim->now_us;
    /* some runs have few kinds of faults, some have all */
    unsigned appetite = (unsigned)rng_between(rng, 0, 5), calm = (unsigned)rng_between(rng, 0, 2);
    size_t capacity = 0;
    for (unsigned kind = 0; kind < N_FAULTS; kind++) {
        unsigned percent = kinds[kind].percent * appetite / 2;
        bool on = rng_between(rng, 1, 100) <= percent;
        uint64_t most = kinds[kind].per_20_s * length_us / 20000000 + 1;
        uint64_t n = (rng_between(rng, 1, most) + calm) >> calm;
        uint64_t seed = rng_next(rng);
        if (!on || !allowed(sim, (enum fault_kind)kind)) continue;
        for (uint64_t i = 0; i < n; i++) {
            if (f->n == capacity) {
                capacity = capacity ? 2 * capacity : 64;
                f->items = realloc(f->items, capacity * sizeof *f->items);
                CHECK(f->items);
            }
            struct fault *item = &f->items[f->n++];
            *item = (struct fault){.kind = (enum fault_kind)kind};
            item->at_us = sim->now_us + rng_between(&seed, 0, length_us - 1);
            item->length_us = rng_between(&seed, 1, 4) == 1 ? rng_between(&seed, 100000, 5000000)
                                                            : rng_between(&seed, 5000, 1000000);
            item->dice = rng_next(&seed);
        }
    }
    if (f->n) qsort(f->items, f->n, sizeof *f->items, by_time);
    for (size_t i = 0; i < f->n; i++) f->items[i].number = (unsigned)i;
}

/* Leaves out all faults but those listed by --only, such as "3,7". */
static void leave_out(struct sim_faults *f, const char *only) {
    for (size_t i = 0; i < f->n; i++) f->items[i].left_out = true;
    for (const char *at = only; *at;) {
        char *end;
        unsigned long number = strtoul(at, &end, 10);
        if (end == at) break;
        if (number < f->n) f->items[number].left_out = false;
        at = *end ? end + 1 : end;
    }
}

/* Sets the length of the time with faults. The following phases have fixed lengths. */
static void set_phases(struct sim *sim, uint64_t length_us) {
    sim->quiet_us = sim->now_us + length_us;
    sim->healed_us = sim->quiet_us + 4000000 + 8000 * (uint64_t)sim->core_options.election_ms;
    sim->last_call_us = sim->healed_us + 2000000;
    sim->end_us = sim->last_call_us + 6000000;
}

struct sim_faults *sim_faults_new(struct sim *sim) {
    struct sim_faults *f = calloc(1, sizeof *f);
    CHECK(f);
    sim->faults = f;
    uint64_t rng = sim_fork_rng(sim, "shape");
    sim_shape_draw(sim, &rng);
    uint64_t length_us = rng_between(&rng, 5000000, 22000000);
    if (sim->options.length_us) length_us = sim->options.length_us;
    /* Only runs without damage can have members that stay half alive (sim_ailing.h). */
    f->destroy_at_most = sim_fork_rng(sim, "no damage") % 6 == 0 ? 0 : (sim->n_nodes - 1) / 2;
    set_phases(sim, length_us);
    uint64_t plan = sim_fork_rng(sim, "plan");
    draw_plan(sim, &plan);
    uint64_t stop_us = sim->options.stop_us;
    if (stop_us && stop_us < length_us) set_phases(sim, stop_us);
    if (sim->options.only) leave_out(f, sim->options.only);
    return f;
}

void sim_faults_free(struct sim_faults *f) {
    if (!f) return;
    free(f->items);
    free(f);
}

/* ---- Network. An `end` is a member or a client, as in sim_net.h. */

/* Returns the number after that of the last client's end. The first client's end is SIM_END_CLIENT;
 * it connects only after all faults have ended. */
static unsigned clients_end(const struct sim *sim) {
    return SIM_END_CLIENT + sim_clients_n(sim);
}

static unsigned draw_end(struct sim *sim, struct fault *f) {
    if (dice(f, 1, 4) > 1) return draw_node(sim, f);
    return (unsigned)dice(f, SIM_END_CLIENT + 1, clients_end(sim) - 1);
}

static bool is_there(const struct sim *sim, unsigned end) {
    return end <= sim->n_nodes || (end > SIM_END_CLIENT && end < clients_end(sim));
}

/* Draws two different ends that may have a connection. */
static void draw_ends(struct sim *sim, struct fault *f, unsigned *a, unsigned *b) {
    do {
        *a = draw_end(sim, f);
        *b = draw_end(sim, f);
    } while (*a == *b || (*a >= SIM_END_CLIENT && *b >= SIM_END_CLIENT));
}

/* Puts each end on one of two sides, and `bridge` (0: none) on both. */
static bool partition(struct sim *sim, struct fault *f, unsigned bridge) {
    uint64_t side = 0;
    for (unsigned end = 1; end < SIM_MAX_ENDS; end++) side |= dice(f, 0, 1) << end;
    unsigned last = dice(f, 0, 1) ? clients_end(sim) - 1 : sim->n_nodes;
    bool any = false;
    for (unsigned a = 1; a <= last; a++) {
        for (unsigned b = 1; b <= last; b++) {
            bool both_clients = a >= SIM_END_CLIENT && b >= SIM_END_CLIENT;
            bool same_side = (side >> a & 1) == (side >> b & 1);
            if (same_side || both_clients || a == bridge || b == bridge) continue;
            if (!is_there(sim, a) || !is_there(sim, b)) continue;
            sim_net_block_for(sim, a, b, SIM_CUT, f->length_us);
            any = true;
        }
    }
    return any;
}

/* Blocks everything that an end sends, or everything that it receives. A member may keep the
 * connections to its clients. */
static bool one_way(struct sim *sim, struct fault *f) {
    unsigned who = draw_end(sim, f);
    bool in = dice(f, 0, 1), clients_too = dice(f, 0, 1) && who < SIM_END_CLIENT;
    unsigned last = clients_too ? clients_end(sim) - 1 : sim->n_nodes;
    bool any = false;
    for (unsigned k = 1; k <= last; k++) {
        if (k == who || !is_there(sim, k)) continue;
        sim_net_block_for(sim, in ? k : who, in ? who : k, SIM_CUT, f->length_us);
        any = true;
    }
    return any;
}

static void one_link(struct sim *sim, struct fault *f, enum sim_block how) {
    unsigned a, b;
    draw_ends(sim, f, &a, &b);
    bool both = dice(f, 0, 1);
    sim_net_block_for(sim, a, b, how, f->length_us);
    if (both) sim_net_block_for(sim, b, a, how, f->length_us);
}

static void flap(struct sim *sim, void *arg, uint64_t tag) {
    struct fault *f = arg;
    if (sim->quiet || f->times == 0) return;
    f->times--;
    unsigned a = (unsigned)(tag >> 8), b = (unsigned)(tag & 0xff);
    uint64_t down_us = dice(f, 1000, 200000);
    sim_net_block_for(sim, a, b, SIM_CUT, down_us);
    sim_net_block_for(sim, b, a, SIM_CUT, down_us);
    if (dice(f, 0, 1)) (void)sim_net_break(sim, a, b);
    sim_after(sim, down_us + dice(f, 1000, 200000), flap, f, tag);
}

static bool break_some(struct sim *sim, struct fault *f) {
    unsigned a, b;
    draw_ends(sim, f, &a, &b);
    return sim_net_break(sim, a, dice(f, 0, 1) ? b : 0);
}

/* Delays packets from one end to another one, or to all members. */
static void delay(struct sim *sim, struct fault *f) {
    unsigned a, b;
    draw_ends(sim, f, &a, &b);
    bool all = dice(f, 0, 2) == 0;
    uint64_t us = dice(f, 1000, 200000);
    sim_net_delay_for(sim, a, b, us, f->length_us);
    for (unsigned k = 1; k <= sim->n_nodes && all; k++)
        if (k != a && k != b) sim_net_delay_for(sim, a, k, us, f->length_us);
}

/* ---- Members */

static enum disk_mem_loss draw_loss(struct fault *f) {
    static const enum disk_mem_loss losses[] = {DISK_LOSE_RANDOM, DISK_LOSE_RANDOM, DISK_LOSE_ALL,
                                                DISK_LOSE_NONE};
    return losses[dice(f, 0, 3)];
}

static bool end_and_start(struct fault *f, struct sim_member *m, enum sim_death how) {
    if (!m->running) return false;
    sim_member_end(m, how, draw_loss(f));
    sim_member_start_after(m, dice(f, 0, 3) ? dice(f, 20000, 800000) : f->length_us * 2);
    return true;
}

static void resume(struct sim *sim, void *arg, uint64_t life) {
    struct sim_member *m = arg;
    if (m->life == life && !sim->quiet) sim_member_resume(m);
}

static bool pause_member(struct sim *sim, struct fault *f, struct sim_member *m) {
    if (!m->running || m->paused) return false;
    sim_member_pause(m);
    sim_after(sim, f->length_us, resume, m, m->life);
    return true;
}

static void stop_member(struct sim *sim, void *arg, uint64_t life) {
    struct sim_member *m = arg;
    (void)sim;
    if (!m->running || m->life != life || m->paused) return;
    sim_member_end(m, SIM_STOP, DISK_LOSE_NONE);
    sim_member_start_after(m, 300000);
}

static void kill_member(struct sim *sim, void *arg, uint64_t life) {
    struct sim_member *m = arg;
    if (sim->quiet || !m->running || m->life != life) return;
    sim_member_end(m, SIM_KILL, DISK_LOSE_NONE);
    sim_member_start_after(m, 50000);
}

static void power_off(struct sim *sim, void *arg, uint64_t tag) {
    struct sim_member *m = arg;
    (void)tag;
    if (sim->quiet || !m->running) return;
    sim_member_end(m, SIM_POWER, sim_chance(sim, 50) ? DISK_LOSE_ALL : DISK_LOSE_RANDOM);
    sim_member_start_after(m, sim_draw(sim, 20000, 800000));
}

static bool transfer(struct sim *sim, struct sim_member *m, uint64_t to) {
    struct core_event ev = {.type = CORE_EV_TRANSFER, .transfer.id = to};
    if (m->running) sim_node_post(sim, m->id, &ev);
    return m->running;
}

static void undo_slow(struct sim *sim, void *arg, uint64_t by) {
    struct sim_member *m = arg;
    (void)sim;
    if (m->disk.slow > by) m->disk.slow -= (unsigned)by; /* unless it was healed since */
}

static void undo_full(struct sim *sim, void *arg, uint64_t tag) {
    struct sim_member *m = arg;
    (void)tag;
    /* the disk may have been wiped and filled again since */
    bool due = sim->now_us >= m->disk.full_until_us;
    if (m->disk.full && due) sim_disk_set_full(sim, &m->disk, false);
}

static void clock_fault(struct fault *f, struct sim_member *m) {
    uint64_t rate = m->rate_ppm, ahead_us = 0;
    int64_t wall_us = 0;
    if (f->kind == FAULT_CLOCK_DRIFT) {
        rate = dice(f, 0, 3) ? dice(f, 700000, 1400000) : dice(f, 300000, 2500000);
    } else {
        if (dice(f, 0, 2) == 0) ahead_us = dice(f, 1000, 4000000);
        wall_us = (int64_t)dice(f, 0, 100000000) - 50000000;
        if (dice(f, 0, 2) == 0) wall_us *= 3000000; /* up to five years */
    }
    sim_member_clock(m, ahead_us, wall_us, rate);
}

/* ---- Damage: never on more than a minority, and only once the cluster is bootstrapped. A member
 * that is wiped during that needs an operator (bootstrap.c). */

static bool all_bootstrapped(struct sim *sim) {
    for (uint64_t id = 1; id <= sim->n_nodes; id++) {
        const struct sim_member *m = sim_member(sim, id);
        if (m->excused) continue;
        if (watch_record(m)->bootstrap != WAL_BOOTSTRAPPED) return false;
    }
    return true;
}

static bool may_destroy(struct sim *sim, struct sim_member *m) {
    struct sim_faults *f = sim->faults;
    return m->excused || (sim_n_destroyed(sim) < f->destroy_at_most && sim_is_spare(sim, m));
}

bool sim_faults_bootstrapped(struct sim *sim) {
    if (!sim->faults->bootstrapped) sim->faults->bootstrapped = all_bootstrapped(sim);
    return sim->faults->bootstrapped;
}

static bool rot(struct sim *sim, struct fault *f, struct sim_member *m) {
    if (!sim_faults_bootstrapped(sim) || !may_destroy(sim, m)) return false;
    bool down = f->kind == FAULT_ROT_DOWN;
    if (down && m->running)
        end_and_start(f, m, dice(f, 0, 1) && allowed(sim, FAULT_POWER) ? SIM_POWER : SIM_KILL);
    const char *done = NULL;
    enum sim_rot_file file = SIM_ROT_SEGMENT;
    for (int tries = 0; !done && tries < ROT_TRIES; tries++) {
        enum sim_rot_file most = dice(f, 0, 2) ? SIM_ROT_SEGMENT : SIM_ROT_FILES - 1;
        file = (enum sim_rot_file)dice(f, 0, most);
        enum sim_rot kind = (enum sim_rot)dice(f, 0, SIM_ROT_N - 1);
        done = sim_disk_rot(&m->disk, file, kind, &f->dice);
    }
    if (!done) return false;
    sim_trace(sim, (unsigned)m->id, "rot: %s", done);
    sim_member_damaged(m, file == SIM_ROT_VOTE_COPY ? SIM_VOTE_COPY_DAMAGED : SIM_DISK_DAMAGED);
    /* half of the damaged members restart soon, and find the damage when they open the log */
    if (!down && dice(f, 0, 1)) sim_after(sim, dice(f, 0, 200000), kill_member, m, m->life);
    return true;
}

static bool lose(struct sim *sim, struct fault *f, struct sim_member *m) {
    /* without END, an end that was lost before would go unnoticed */
    bool is_harmless = f->kind == FAULT_LOST_FILE && !m->excused && dice(f, 0, 1);
    if (!sim_faults_bootstrapped(sim) || !may_destroy(sim, m)) return false;
    end_and_start(f, m, SIM_KILL);
    const char *done = f->kind == FAULT_LOST_END
                           ? sim_disk_lose_end(&m->disk, &f->dice)
                           : sim_disk_lose_file(&m->disk, is_harmless, &f->dice);
    if (done) sim_trace(sim, (unsigned)m->id, "lost: %s", done);
    if (done && !is_harmless) sim_member_damaged(m, SIM_DISK_DAMAGED);
    return done;
}

static bool wipe(struct sim *sim, struct fault *f, struct sim_member *m) {
    bool store_only = f->kind == FAULT_WIPE_STORE;
    bool is_possible = store_only ? sim_is_spare(sim, m) : may_destroy(sim, m);
    if (!sim_faults_bootstrapped(sim) || !is_possible) return false;
    end_and_start(f, m, SIM_KILL);
    bool log_only = !store_only && dice(f, 0, 3) == 0;
    sim_trace(sim, (unsigned)m->id, "wiped:%s%s", store_only ? "" : " log",
              log_only ? "" : " store");
    uint64_t store_seq = sim_disk_store_durable(&m->disk);
    if (store_only && store_seq > m->lost_store_seq) m->lost_store_seq = store_seq;
    sim_disk_wipe(&m->disk, !store_only, !log_only);
    if (store_only)
        sim_member_damaged(m, SIM_STORE_WIPED);
    else
        sim_member_wiped(m);
    sim_member_start_after(m, f->length_us); /* in case it had given up */
    return true;
}

static void put_back(struct sim *sim, void *arg, uint64_t tag) {
    struct sim_member *m = arg;
    (void)tag;
    if (sim->quiet || !may_destroy(sim, m)) return;
    sim_member_end(m, SIM_KILL, DISK_LOSE_NONE);
    if (!sim_disk_restore(&m->disk)) return;
    sim_trace(sim, (unsigned)m->id, "an old copy of the directory was put back");
    sim_member_wiped(m);
    sim_member_damaged(m, SIM_OLD_COPY);
    sim_member_start_after(m, 100000);
}

static bool back_up(struct sim *sim, struct fault *f, struct sim_member *m) {
    if (!sim_faults_bootstrapped(sim) || !may_destroy(sim, m)) return false;
    if (watch_record(m)->bootstrap != WAL_BOOTSTRAPPED) return false; /* nothing to back up */
    sim_disk_back_up(&m->disk);
    sim_after(sim, f->length_us, put_back, m, 0);
    return true;
}

/* ---- Starting faults */

static bool power_all(struct sim *sim, struct fault *f) {
    bool any = false;
    for (uint64_t id = 1; id <= sim->n_nodes; id++) {
        struct sim_member *m = sim_member(sim, id);
        if (!m->running) continue;
        sim_member_end(m, SIM_POWER, draw_loss(f));
        sim_member_start_after(m, dice(f, 100000, 1500000));
        any = true;
    }
    return any;
}

static void end_leader(struct sim *sim, void *arg, uint64_t life) {
    struct sim_member *m = arg;
    if (sim->quiet || !m->running || m->life != life) return;
    sim_trace(sim, (unsigned)m->id, "regicide");
    bool power = allowed(sim, FAULT_POWER) && sim_chance(sim, 50);
    sim_member_end(m, power ? SIM_POWER : SIM_KILL, DISK_LOSE_RANDOM);
    sim_member_start_after(m, sim_draw(sim, 10000, 1000000));
}

static void new_leader(struct sim *sim, uint64_t id) {
    if (sim->now_us >= sim->kill_leaders_until_us) return;
    struct sim_member *m = sim_member(sim, id);
    sim_after(sim, sim_draw(sim, 0, 50000), end_leader, m, m->life);
}

/* In half of the cases, fills the disk of the leader, and for longer, because it should transfer
 * leadership. */
static bool fill_disk(struct sim *sim, struct fault *f, struct sim_member *m) {
    struct sim_member *leader = dice(f, 0, 1) ? sim_member_leader(sim) : NULL;
    uint64_t length_us = f->length_us * 2;
    if (leader) length_us += dice(f, 0, 4000000);
    if (leader) m = leader;
    if (m->disk.full) return false;
    sim_disk_set_full(sim, &m->disk, true);
    m->disk.is_bloated = f->length_us % 4 != 0;
    m->disk.full_until_us = sim->now_us + length_us;
    sim_after(sim, length_us, undo_full, m, 0);
    return true;
}

/* Stores have the same content, so that most of them lack room together. */
static void take_room(struct sim *sim, struct fault *f) {
    for (uint64_t id = 1; id <= sim->n_nodes; id++)
        if (dice(f, 0, 3))
            sim_member(sim, id)->disk.no_room_until_us = sim->now_us + 3 * f->length_us;
}

static bool disk_fault(struct sim *sim, struct fault *f, struct sim_member *m) {
    unsigned slower;
    switch (f->kind) {
    case FAULT_SLOW_DISK:
        slower = (unsigned)dice(f, 1, 59);
        m->disk.slow += slower;
        sim_after(sim, f->length_us * 2, undo_slow, m, slower);
        return true;
    case FAULT_STALL:
        if (m->disk.stalled_until_us >= sim->now_us + f->length_us) return false;
        m->disk.stalled_until_us = sim->now_us + f->length_us;
        return true;
    case FAULT_FULL:
        return fill_disk(sim, f, m);
    case FAULT_WRITE_ERROR:
        disk_mem_fail_writes(m->disk.mem, 1);
        return true;
    case FAULT_SYNC_ERROR:
        disk_mem_fail_syncs(m->disk.mem, 1);
        /* a later power cut loses the data that are only in the page cache */
        if (dice(f, 0, 1)) sim_after(sim, dice(f, 1000, 4000000), power_off, m, 0);
        return true;
    default:
        if (disk_mem_is_off(m->disk.mem)) return false;
        disk_mem_cut_at(m->disk.mem, disk_mem_calls(m->disk.mem) + dice(f, 1, 60));
        return true;
    }
}

static bool member_fault(struct sim *sim, struct fault *f, struct sim_member *m) {
    switch (f->kind) {
    case FAULT_POWER:
        return end_and_start(f, m, SIM_POWER);
    case FAULT_KILL:
        return end_and_start(f, m, SIM_KILL);
    case FAULT_STOP:
        sim_after(sim, dice(f, 0, 600000), stop_member, m, m->life);
        return transfer(sim, m, 0);
    case FAULT_PAUSE:
        return pause_member(sim, f, m);
    case FAULT_CLOCK_JUMP:
    case FAULT_CLOCK_DRIFT:
        clock_fault(f, m);
        return true;
    case FAULT_TRANSFER:
        return transfer(sim, m, dice(f, 0, sim->n_nodes));
    case FAULT_ROT:
    case FAULT_ROT_DOWN:
        return rot(sim, f, m);
    case FAULT_WIPE:
    case FAULT_WIPE_STORE:
        return wipe(sim, f, m);
    case FAULT_LOST_END:
    case FAULT_LOST_FILE:
        return lose(sim, f, m);
    case FAULT_OLD_COPY:
        return back_up(sim, f, m);
    case FAULT_VERSION:
        sim_versions_change(m, &f->dice);
        return true;
    default:
        return disk_fault(sim, f, m);
    }
}

/* Starts a fault of the network or of all members. Returns false if it is of another kind. Sets
 * *done if it had an effect. */
static bool wide_fault(struct sim *sim, struct fault *f, bool *done) {
    unsigned a, b;
    switch (f->kind) {
    case FAULT_PARTITION:
        *done = partition(sim, f, 0);
        return true;
    case FAULT_BRIDGE:
        *done = partition(sim, f, draw_node(sim, f));
        return true;
    case FAULT_ONE_WAY:
        *done = one_way(sim, f);
        return true;
    case FAULT_LINK:
        one_link(sim, f, SIM_CUT);
        return true;
    case FAULT_CLOG:
        one_link(sim, f, SIM_CLOG);
        return true;
    case FAULT_FLAP:
        f->times = (unsigned)dice(f, 2, 20);
        draw_ends(sim, f, &a, &b);
        flap(sim, f, (uint64_t)a << 8 | b);
        return true;
    case FAULT_BREAK:
        *done = break_some(sim, f);
        return true;
    case FAULT_DELAY:
        delay(sim, f);
        return true;
    case FAULT_POWER_ALL:
        *done = power_all(sim, f);
        return true;
    case FAULT_NO_ROOM:
        take_room(sim, f);
        return true;
    case FAULT_DEPOSE:
        *done = sim_depose(sim, &f->usurp, f->dice);
        return true;
    case FAULT_KILL_LEADERS:
        sim->kill_leaders_until_us = sim->now_us + 5 * f->length_us;
        return true;
    default:
        return false;
    }
}

static void happen(struct sim *sim, void *arg, uint64_t tag) {
    struct fault *f = arg;
    (void)tag;
    if (sim->quiet) return; /* ended early by --stop-ms */
    unsigned who = draw_node(sim, f);
    sim_trace(sim, 0, "fault %u: %s, member %u, %" PRIu64 " ms", f->number, kinds[f->kind].name,
              who, f->length_us / 1000);
    bool done = true;
    if (!wide_fault(sim, f, &done)) done = member_fault(sim, f, sim_member(sim, who));
    sim->faults->counts[f->kind] += done;
}

void sim_faults_start(struct sim *sim) {
    struct sim_faults *f = sim->faults;
    bool late = sim_chance(sim, 30);
    sim->on_new_leader = new_leader;
    sim_versions_start(sim);
    for (uint64_t id = 1; id <= sim->n_nodes; id++)
        sim_member_start_after(sim_member(sim, id), sim_draw(sim, 0, late ? 2000000 : 200000));
    for (size_t i = 0; i < f->n; i++)
        if (!f->items[i].left_out)
            sim_after(sim, f->items[i].at_us - sim->now_us, happen, &f->items[i], 0);
}

void sim_faults_quiet(struct sim *sim) {
    sim->quiet = true;
    sim_trace(sim, 0, "all faults have ended");
    sim_net_heal(sim);
    for (uint64_t id = 1; id <= sim->n_nodes; id++) {
        struct sim_member *m = sim_member(sim, id);
        m->disk.slow = 1;
        m->disk.stalled_until_us = m->disk.no_room_until_us = 0;
        if (m->disk.full) sim_disk_set_full(sim, &m->disk, false);
        if (!disk_mem_is_off(m->disk.mem)) disk_mem_cut_at(m->disk.mem, 0);
        disk_mem_fail_syncs(m->disk.mem, 0);
        disk_mem_fail_writes(m->disk.mem, 0);
        sim_member_clock(m, 0, 0, 1000000);
        sim_member_resume(m);
        m->start_tries = 0;
        if (!m->running) sim_member_start_after(m, sim_draw(sim, 0, 300000));
    }
    sim_versions_complete(sim);
    sim_ailing_plan(sim);
}

size_t sim_faults_n(const struct sim *sim) {
    return sim->faults->n;
}

bool sim_faults_left_out(const struct sim *sim, size_t number) {
    return sim->faults->items[number].left_out;
}

const uint64_t *sim_faults_counts(const struct sim *sim) {
    return sim->faults->counts;
}

const char *sim_faults_name(unsigned kind) {
    return kind < N_FAULTS ? kinds[kind].name : NULL;
}
