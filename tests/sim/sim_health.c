#include "sim_health.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "server/status/status.h"
#include "sim_node.h"

enum { ONE_RUN_IN = 8, INTERVAL_US = 700000 };

struct round {
    struct sim *sim;
    bool was_down[SIM_MAX_NODES + 1]; /* at the start */
    uint64_t life[SIM_MAX_NODES + 1];
};

static bool stayed_down(const struct round *r, uint64_t id) {
    return r->was_down[id] && !sim_node_running(r->sim, id) &&
           sim_node_life(r->sim, id) == r->life[id];
}

/* Returns true if a majority of a set of voters remains after `lost` further failures. */
static bool survives(const struct round *r, const struct config *config, enum member_role without,
                     unsigned lost) {
    unsigned voters = 0;
    for (unsigned i = 0; i < config->n_members; i++) {
        const struct config_member *m = &config->members[i];
        if (!config_votes(m) || m->role == without) continue;
        voters++;
        lost += stayed_down(r, m->id);
    }
    return 2 * lost < voters;
}

static void check(struct server *s, void *user, const struct status_reply *reply,
                  const struct survey *survey) {
    const struct round r = *(struct round *)user;
    const replog_cluster_health *h = &reply->cluster.health;
    unsigned up = 0;
    free(user);
    for (uint64_t id = 1; id <= sim_n_nodes(r.sim); id++)
        up += config_find(survey->config, id) && !stayed_down(&r, id);
    bool is_safe =
        h->can_lose == 0 || (survives(&r, survey->config, MEMBER_INCOMING, h->can_lose) &&
                             survives(&r, survey->config, MEMBER_OUTGOING, h->can_lose));
    if (h->available > up || !is_safe)
        sim_fail(r.sim, "[health] member %" PRIu64 " reports '%s', but only %u members ran",
                 s->options.id, h->sentence, up);
}

static void gather(struct sim *sim, void *arg, uint64_t life) {
    struct server *server = arg;
    struct sim_member *m = sim_member(sim, server->options.id);
    if (!m->running || m->life != life) return;
    sim_after(sim, INTERVAL_US, gather, server, life);
    if (m->paused) return;
    struct round *r = calloc(1, sizeof *r);
    CHECK(r != NULL);
    r->sim = sim;
    for (uint64_t id = 1; id <= sim_n_nodes(sim); id++) {
        r->was_down[id] = !sim_node_running(sim, id);
        r->life[id] = sim_node_life(sim, id);
    }
    struct sim_scope scope = sim_member_enter(m);
    CHECK(status_gather(server, STATUS_EVENTS, check, r));
    sim_member_leave(scope);
}

/* ---- On request */

static struct server *servers[SIM_MAX_NODES + 1]; /* of the current life of each member */
static uint32_t healthy_ids;                      /* the result of the last request */

static void note(struct server *s, void *user, const struct status_reply *reply,
                 const struct survey *survey) {
    (void)s;
    (void)user;
    /* Most runs have wrong clocks, and the health names them only if all else is well. */
    const char *state = reply->cluster.health.state;
    if (strcmp(state, "healthy") != 0 && strcmp(state, "clock") != 0) return;
    for (unsigned i = 0; i < survey->config->n_members; i++)
        healthy_ids |= 1u << survey->config->members[i].id;
}

static void ask_leader(struct sim *sim, void *arg, uint64_t tag) {
    struct sim_member *m = sim_member_leader(sim);
    (void)arg;
    (void)tag;
    if (!m || m->paused) return;
    struct sim_scope scope = sim_member_enter(m);
    CHECK(status_gather(servers[m->id], STATUS_PLAIN, note, NULL));
    sim_member_leave(scope);
}

bool sim_health_is_healthy_with(struct sim *sim, uint64_t id) {
    healthy_ids = 0;
    sim_after(sim, 0, ask_leader, NULL, 0);
    sim_thread_sleep(INTERVAL_US);
    return healthy_ids & 1u << id;
}

void sim_health_watch(struct sim *sim, struct server *server) {
    servers[server->options.id] = server;
    if (sim->unchecked || sim_fork_rng(sim, "health") % ONE_RUN_IN != 0) return;
    sim_after(sim, INTERVAL_US, gather, server, sim_member(sim, server->options.id)->life);
}
