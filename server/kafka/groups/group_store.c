#include "server/kafka/groups/group_store.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "kafka/group_lag.h"
#include "server/kafka/connections/chore.h"
#include "server/status/group_figures.h"
#include "state/keys.h"

enum { MEASURE_MS = 2000, ENTRIES_PER_MS = 8 /* many entries lengthen the pause */ };

replog_status group_store_each(struct store *store,
                               replog_status (*fn)(void *user, struct slice key, struct slice value,
                                                   replog_error *err),
                               void *user, replog_error *err) {
    struct store_scan *scan;
    struct store_op e;
    replog_status status = keys_scan(store, slice_of_text(GROUP_LOG), &(struct key_filter){0},
                                     (struct store_range){0}, &scan, &(uint64_t){0}, err);
    if (status != REPLOG_OK) return status;
    while (status == REPLOG_OK && (status = store->ops->scan_next(scan, &e, err)) == REPLOG_OK) {
        const struct slice key = {e.key.data + HISTORY_PREFIX_BYTES,
                                  e.key.size_bytes - HISTORY_PREFIX_BYTES};
        status = fn(user, key, e.value, err);
    }
    store->ops->scan_close(scan);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

replog_status group_store_decode(struct slice key, struct slice value, struct kafka_arena *arena,
                                 struct group_record *record, replog_error *err) {
    if (group_record_decode(key, value, arena, record)) return REPLOG_OK;
    return arena->failed ? error_no_memory(err, "a group")
                         : error_set(err, REPLOG_FAILED_PRECONDITION, GROUP_STORE_UNREADABLE);
}

/* ---- Figures */

struct measuring {
    struct store *store;
    struct group_figures *all;
    struct lag_walk walk;
    uint64_t n_entries; /* groups and partitions that were measured */
};

static void add_group(void *user, const struct group_lag *g) {
    struct group_figures *all = ((struct measuring *)user)->all;
    struct group_figure figure = {.id = hash64(g->name, strlen(g->name)) >> 16 | 1,
                                  .members = g->n_members,
                                  .lag = g->lag,
                                  .position = g->position};
    _Static_assert(sizeof figure.name == sizeof g->name, "room for a name");
    memcpy(figure.name, g->name, sizeof figure.name);
    all->n_groups++;
    all->members += figure.members;
    all->lag += figure.lag;
    unsigned at = all->n < GROUP_FIGURES_MAX ? all->n++ : GROUP_FIGURES_MAX;
    for (; at > 0 && all->groups[at - 1].lag < figure.lag; at--)
        if (at < GROUP_FIGURES_MAX) all->groups[at] = all->groups[at - 1];
    if (at < GROUP_FIGURES_MAX) all->groups[at] = figure;
}

static replog_status find_log(void *user, struct slice name, struct lag_log *found,
                              replog_error *err) {
    struct measuring *m = user;
    struct log_state log;
    m->n_entries++;
    replog_status status = history_find_log(m->store, name, &log, err);
    if (status == REPLOG_OK)
        *found = (struct lag_log){log.id, log_state_start_offset(&log), log.end.records};
    return status;
}

static replog_status measure(void *user, struct slice key, struct slice value, replog_error *err) {
    struct measuring *m = user;
    struct kafka_arena arena = {0};
    struct group_record r;
    if (!group_record_has_key(key)) return REPLOG_OK;
    replog_status status = group_store_decode(key, value, &arena, &r, err);
    m->n_entries += r.kind != RECORD_OFFSET;
    if (!status) status = lag_walk_take(&m->walk, &r, err);
    kafka_arena_free(&arena);
    return status;
}

struct group_meter {
    struct chore chore; /* must be the first field */
    struct group_board board;
};

/* After an error, the old figures stay. */
static void run(struct chore *chore) {
    struct group_board *board = &((struct group_meter *)(void *)chore)->board;
    struct replica *replica = chore->port->s->replica;
    struct group_figures figures = {0};
    struct measuring m = {.all = &figures,
                          .walk = {.find_log = find_log, .on_group = add_group, .user = &m}};
    struct log_state log;
    replog_error err;
    replog_status status = replica_find_store(replica, &m.store, &err);
    if (!status) status = history_find_log(m.store, slice_of_text(GROUP_LOG), &log, &err);
    if (!status && log.topic[TOPIC_POLICY] == TOPIC_HAS_GROUPS)
        status = group_store_each(m.store, measure, &m, &err);
    if (!status) status = lag_walk_finish(&m.walk, &err);
    if (status == REPLOG_DATA_LOSS) replica_report_store_damage(replica, &err);
    lag_walk_free(&m.walk);
    mutex_lock(&board->lock);
    if (status == REPLOG_OK || status == REPLOG_NOT_FOUND) board->figures = figures;
    mutex_unlock(&board->lock);
    chore_plan(chore, READ_BULK, clock_mono_ms() + MEASURE_MS + m.n_entries / ENTRIES_PER_MS);
}

struct group_meter *group_meter_new(struct kafka_port *port) {
    struct group_meter *meter = calloc(1, sizeof *meter);
    if (!meter) return NULL;
    chore_init(&meter->chore, port, run);
    mutex_init(&meter->board.lock);
    port->s->group_board = &meter->board;
    return meter;
}

void group_meter_free(struct group_meter *meter) {
    meter->chore.port->s->group_board = NULL;
    mutex_destroy(&meter->board.lock);
    free(meter);
}

void group_meter_tick(struct group_meter *meter, uint64_t now_ms) {
    chore_tick(&meter->chore, now_ms);
}
