#include "server/inventory/inventory.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/clock.h"
#include "base/error.h"
#include "record/bookmark.h"
#include "kafka/groups/group_lag.h"
#include "kafka/text.h"
#include "replica/job_figures.h"
#include "replica/log_figures.h"
#include "server/kafka/groups/group_store.h"
#include "state/entries/history.h"

enum {
    TEXTS_BYTES = 128 << 20, /* the limits of logs and groups permit less */
    ESTIMATE_COST = 4,       /* of the size of a log's keys, or of its first timer */
    SEARCH_COST = 64         /* of the offset of a consumer */
};
#define GROW(array) ARRAY_GROW((array).items, (array).n, (array).capacity)

struct inventory *inventory_new(bool with_names) {
    struct inventory *v = malloc(sizeof *v);
    if (v) *v = (struct inventory){.with_names = with_names, .texts.limit_bytes = TEXTS_BYTES};
    return v;
}

void inventory_free(struct inventory *v) {
    if (!v) return;
    free(v->logs.items);
    free(v->topics.items);
    free(v->groups.items);
    free(v->positions.items);
    free(v->readings.items);
    free(v->callers.items);
    free(v->queues.items);
    free(v->txns.items);
    kafka_arena_free(&v->texts);
    free(v);
}

static replog_status no_memory(replog_error *err) {
    return error_no_memory(err, "the lists of the status page");
}

static const char *copy_text(struct inventory *v, struct slice text) {
    char *copy = kafka_allocate(&v->texts, text.size_bytes + 1, 1);
    return copy && text.size_bytes ? memcpy(copy, text.data, text.size_bytes) : "";
}

const char *inventory_copy_name(struct inventory *v, struct slice name) {
    return v->with_names ? copy_text(v, name) : NULL;
}

static int compare_key(const void *key, const void *log) {
    return slice_compare(*(const struct slice *)key,
                         slice_of_text(((const struct inventory_log *)log)->key));
}

static struct inventory_log *find(const struct inventory *v, struct slice key) {
    if (!v || v->logs.n == 0) return NULL;
    return bsearch(&key, v->logs.items, v->logs.n, sizeof *v->logs.items, compare_key);
}

/* ---- Logs */

static uint64_t lower_limit(uint64_t a, uint64_t b) {
    return a && b ? min_u64(a, b) : a + b;
}

/* Makes a log a partition of its topic, or of a new one. `topics` must have room. */
static void join_topic(struct inventory *v, struct inventory_log *log, const struct log_state *s) {
    static const char *const policies[] = {"delete", "compact", "compact,delete", "groups"};
    struct slice name;
    uint64_t index = 0;
    bool is_partition = topics_split_name(s->name, &name, &index);
    const struct inventory_log *first = is_partition && index ? find(v, name) : NULL;
    if (first && index < v->topics.items[first->topic].partitions) {
        log->topic = first->topic;
        log->partition = index;
    } else {
        uint64_t n = is_partition && !index ? s->topic[TOPIC_LAST_PARTITION] + 1 : 1;
        log->topic = v->topics.n++;
        v->topics.items[log->topic] =
            (struct inventory_topic){.row = log->row,
                                     .partitions = n,
                                     .missing = n,
                                     .policy = policies[topic_policy_of(s->topic)]};
    }
    struct inventory_topic *t = &v->topics.items[log->topic];
    t->missing--;
    t->retain_ms = lower_limit(t->retain_ms, s->retain_ms);
    t->retain_bytes = lower_limit(t->retain_bytes, s->retain_bytes);
}

static replog_status add_log(struct inventory *v, const struct log_state *s, replog_error *err) {
    if (!GROW(v->logs) || !GROW(v->topics)) return no_memory(err);
    const char *key = copy_text(v, slice_of_text(s->name));
    uint64_t start = min_u64(log_state_start_offset(s), s->end.records);
    struct inventory_log log = {.row = {.id = s->id, .name = v->with_names ? key : NULL},
                                .key = key,
                                .start_offset = start,
                                .end_offset = s->end.records,
                                .end_bytes = s->end.bytes,
                                .amounts = {.records = s->end.records - start,
                                            .bytes = s->end.bytes - s->dropped.bytes,
                                            .timers = s->timers.n,
                                            .timer_bytes = s->timers.bytes},
                                .may_have_keys = log_state_may_have_keys(s)};
    join_topic(v, &log, s);
    v->logs.items[v->logs.n++] = log;
    return REPLOG_OK;
}

/* Adds the entry of a consumer to the last log, whose state is `s`. */
static replog_status add_consumer(struct inventory *v, const struct log_state *s,
                                  const struct store_op *e, replog_error *err) {
    size_t skipped = strlen(s->name) + 2;
    if (!s->id || v->logs.n == 0 || e->key.size_bytes <= skipped) return REPLOG_OK;
    const struct slice name = {e->key.data + skipped, e->key.size_bytes - skipped};
    struct inventory_log *log = &v->logs.items[v->logs.n - 1];
    struct consumer_table *table = consumer_table_new();
    if (!table) return no_memory(err);
    replog_status status = consumer_table_load_stored(table, name, e->value, err);
    const struct consumer *c = consumer_table_at(table, 0);
    v->topics.items[log->topic].consumers++;
    if (c && !log_has_lost(s, c) && !bookmark_has_name(c->name) &&
        c->next_seq < lower_limit(log->consumer_seq, s->end.data_seq + 1)) {
        log->consumer_seq = c->next_seq;
        log->consumer = inventory_copy_name(v, name);
    }
    consumer_table_free(table);
    return status;
}

static replog_status scan_logs(struct inventory *v, struct store *store, replog_error *err) {
    struct buffer bounds[2] = {0};
    struct log_state state = {0};
    struct store_scan *scan;
    struct store_op e;
    buffer_u8(&bounds[0], HISTORY_CATALOG);
    buffer_u8(&bounds[1], HISTORY_CATALOG + 1);
    v->measured_ms = clock_mono_ms();
    replog_status status =
        history_open_scan(store, bounds, (struct store_range){0}, &scan, &(uint64_t){0}, err);
    if (status != REPLOG_OK) return status;
    while (status == REPLOG_OK && (status = store->ops->scan_next(scan, &e, err)) == REPLOG_OK) {
        v->cost++;
        status = history_decode_log(&e, &state, err);
        if (status == REPLOG_OK && state.id) status = add_log(v, &state, err);
        if (status == REPLOG_NOT_FOUND) status = add_consumer(v, &state, &e, err);
    }
    store->ops->scan_close(scan);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

/* ---- Groups */

struct scanning {
    struct inventory *v;
    struct store *store;
    struct lag_walk walk;
    struct inventory_log *log;                  /* the last result of find_log */
    struct inventory_group group;               /* whose partitions are being added */
    const char *clients[GROUP_MAX_MEMBERS + 1]; /* of its members; NULL: not copied yet */
    bool has_logs, failed;                      /* failed: out of memory */
};

static replog_status find_log(void *user, struct slice name, struct lag_log *found,
                              replog_error *err) {
    struct scanning *x = user;
    (void)err;
    x->v->cost++;
    if (!(x->log = find(x->v, name))) return REPLOG_NOT_FOUND;
    *found = (struct lag_log){x->log->row.id, x->log->start_offset, x->log->end_offset};
    return REPLOG_OK;
}

static void add_reading(struct scanning *x, const struct inventory_topic *t,
                        const struct partition_lag *p) {
    struct inventory *v = x->v;
    if (t->last_reading == v->readings.n && v->readings.n < INVENTORY_MAX_POSITIONS) {
        if ((x->failed |= !GROW(v->readings))) return;
        v->readings.items[v->readings.n++] = (struct inventory_reading){.topic = x->log->topic};
    }
    if (t->last_reading >= v->readings.n) return;
    struct inventory_reading *r = &v->readings.items[t->last_reading];
    r->lag += p->lag;
    /* A share group makes progress while its first unfinished record waits. */
    if (x->walk.group.is_share_group)
        r->position += p->end_offset - min_u64(p->lag, p->end_offset);
    else if (p->offset > 0)
        r->position += (uint64_t)p->offset;
}

static void add_position(void *user, const struct partition_lag *p) {
    struct scanning *x = user;
    struct inventory *v = x->v;
    struct inventory_topic *t = &v->topics.items[x->log->topic];
    if (t->last_group != v->groups.n + 1) {
        t->last_group = v->groups.n + 1;
        t->last_group_lag = 0;
        t->last_reading = v->readings.n;
        t->groups++;
        x->group.topics++;
    }
    add_reading(x, t, p);
    x->group.partitions++;
    t->last_group_lag += p->lag;
    t->row.lag = max_u64(t->row.lag, t->last_group_lag);
    x->log->row.lag = max_u64(x->log->row.lag, p->lag);
    if (v->positions.n == INVENTORY_MAX_POSITIONS || p->member > GROUP_MAX_MEMBERS) return;
    if (p->member && !x->clients[p->member])
        x->clients[p->member] =
            inventory_copy_name(v, kafka_text_cut(p->client, GROUP_MAX_NAME_BYTES));
    x->failed |= !GROW(v->positions);
    if (x->failed) return;
    v->positions.items[v->positions.n++] =
        (struct inventory_position){(uint32_t)(x->log - v->logs.items),
                                    p->member,
                                    p->offset,
                                    p->lag,
                                    x->clients[p->member],
                                    (uint32_t)p->n_open,
                                    (uint32_t)p->n_failing};
}

static void add_figure(struct group_figures *all, uint64_t id, const struct group_lag *g) {
    struct group_figure figure = {.id = id, .members = g->n_members, .lag = g->lag};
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

static void add_group(void *user, const struct group_lag *g) {
    struct scanning *x = user;
    struct inventory *v = x->v;
    x->group.row = (struct inventory_row){.id = group_lag_id(g),
                                          .name = inventory_copy_name(v, slice_of_text(g->name)),
                                          .lag = g->lag};
    x->group.state = group_state_name(g->state);
    x->group.protocol = group_lag_type(g);
    x->group.open = g->is_share_group ? g->n_open : UINT64_MAX;
    x->group.failing = g->is_share_group ? g->n_failing : UINT64_MAX;
    x->group.members = g->n_members;
    x->group.end_position = v->positions.n;
    x->group.position = g->position;
    x->group.has_all_readings = x->group.first_reading + x->group.topics == v->readings.n;
    add_figure(&v->group_figures, x->group.row.id, g);
    x->failed |= !GROW(v->groups);
    if (!x->failed) v->groups.items[v->groups.n++] = x->group;
    x->group =
        (struct inventory_group){.first_position = v->positions.n, .first_reading = v->readings.n};
    for (size_t i = 1; i <= min_u64(g->n_members, GROUP_MAX_MEMBERS); i++) x->clients[i] = NULL;
}

/* Scans the logs after the scan of the groups has begun. So no commit is newer than its log. */
static replog_status take_entry(void *user, struct slice key, struct slice value,
                                replog_error *err) {
    struct scanning *x = user;
    struct kafka_arena arena = {0};
    struct group_record r;
    replog_status status = x->has_logs ? REPLOG_OK : scan_logs(x->v, x->store, err);
    x->has_logs = true;
    if (status || !group_record_has_key(key)) return status;
    status = group_store_decode(key, value, &arena, &r, err);
    if (!status) x->v->cost += r.kind != RECORD_OFFSET;
    if (!status) status = lag_walk_take(&x->walk, &r, err);
    kafka_arena_free(&arena);
    return status;
}

replog_status inventory_scan(struct inventory *v, struct store *store, replog_error *err) {
    struct scanning x = {
        .v = v,
        .store = store,
        .walk = {
            .find_log = find_log, .on_partition = add_position, .on_group = add_group, .user = &x}};
    struct log_state log;
    replog_status status = history_find_log(store, slice_of_text(GROUP_LOG), &log, err);
    if (!status && log.topic[TOPIC_POLICY] == TOPIC_HAS_GROUPS)
        status = group_store_each_of_groups(store, take_entry, &x, err);
    if (!status || status == REPLOG_NOT_FOUND)
        status = x.has_logs ? lag_walk_finish(&x.walk, err) : scan_logs(v, store, err);
    lag_walk_free(&x.walk);
    return !status && (x.failed || v->texts.failed) ? no_memory(err) : status;
}

/* ---- Rates, keys, timers and consumers */

/* Returns thousandths for a second. */
static uint64_t rate(uint64_t before, uint64_t now, uint64_t ms) {
    return now > before && ms ? (uint64_t)((double)(now - before) * 1e6 / (double)ms) : 0;
}

static replog_status search(struct inventory_log *log, bool lacks_lag, struct replica *replica,
                            replog_error *err) {
    struct store *store;
    struct log_state s;
    uint64_t n = 0;
    replog_status status = replica_find_store(replica, &store, err);
    if (!status) status = history_find_log(store, slice_of_text(log->key), &s, err);
    if (status || s.id != log->row.id) return status;
    if (lacks_lag) {
        if ((status = replica_count_from(replica, &s, log->consumer_seq, &n, err))) return status;
        log->consumer_lag = n - min_u64(n, s.end.records - log->end_offset); /* as of the scan */
    }
    return log_figures_late_ms(replica, &s, replica_time_us(replica), &log->amounts.timer_late_ms,
                               err);
}

replog_status inventory_probe(struct inventory *v, struct inventory_log *log,
                              const struct inventory *before, struct replica *replica,
                              replog_error *err) {
    const struct inventory_log *old = find(before, slice_of_text(log->key));
    if (old && old->row.id == log->row.id) {
        uint64_t ms =
            v->is_current && before->is_current ? v->measured_ms - before->measured_ms : 0;
        log->amounts.records_per_s = rate(old->end_offset, log->end_offset, ms);
        log->amounts.bytes_per_s = rate(old->end_bytes, log->end_bytes, ms);
        if (old->consumer_lag && old->consumer_seq == log->consumer_seq)
            log->consumer_lag = old->consumer_lag + log->end_offset - old->end_offset;
    }
    if (log->may_have_keys) {
        log->amounts.key_bytes = replica_key_bytes(replica, log->row.id);
        log->amounts.bytes += log->amounts.key_bytes;
        v->cost += ESTIMATE_COST;
    }
    bool lacks_lag = log->consumer_seq && !log->consumer_lag;
    if (!lacks_lag && !log->amounts.timers) return REPLOG_OK;
    v->cost += lacks_lag ? SEARCH_COST : ESTIMATE_COST;
    replog_status status = search(log, lacks_lag, replica, err);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status; /* it was deleted meanwhile */
}

/* ---- Queues and sums */

static void add_amounts(struct inventory_amounts *sum, const struct inventory_amounts *a) {
    sum->records += a->records;
    sum->bytes += a->bytes;
    sum->key_bytes += a->key_bytes;
    sum->records_per_s += a->records_per_s;
    sum->bytes_per_s += a->bytes_per_s;
    sum->timers += a->timers;
    sum->timer_bytes += a->timer_bytes;
    sum->timer_late_ms = max_u64(sum->timer_late_ms, a->timer_late_ms);
}

static struct inventory_queue queue_of(struct inventory *v, const struct consumer_figures *c) {
    const struct inventory_log *log = find(v, slice_of_text(c->log));
    bool has_name = consumer_figures_show_name(c, v->with_names);
    return (struct inventory_queue){
        .row = {.id = c->id,
                .name = has_name ? copy_text(v, slice_of_text(c->name)) : NULL,
                .lag = c->jobs.waiting + c->jobs.open,
                .urgency = 4u * c->is_at_limit + 2u * (c->jobs.parked > 0) + (c->n_failing > 0)},
        .log = log ? log->row.name : NULL,
        .log_id = c->log_id,
        .topic_id = log ? v->topics.items[log->topic].row.id : c->log_id,
        .jobs = c->jobs,
        .failing = c->n_failing,
        .unchecked = c->n_unchecked,
        .dead_letters = c->n_dead_letters,
        .lease_ms = c->sharing.lease_ms,
        .attempts = c->sharing.attempts,
        .at_limit = c->is_at_limit,
        .paused = c->is_paused,
        .ordered = c->sharing.ordered};
}

/* Returns false if out of memory. */
static bool add_txns(struct inventory *v, struct replica *replica) {
    struct log_figures all;
    replica_log_figures(replica, &all);
    for (size_t i = 0; i < min_u64(all.n_txns, LOG_FIGURES_MAX); i++) {
        const struct txn_figures *f = &all.txns[i];
        struct inventory_row topic = {0};
        for (size_t k = 0; k < v->logs.n && !topic.id; k++)
            if (v->logs.items[k].row.id == f->log_id)
                topic = v->topics.items[v->logs.items[k].topic].row;
        if (!GROW(v->txns)) return false;
        v->txns.items[v->txns.n++] = (struct inventory_txn){
            {f->txn, inventory_copy_name(v, slice_of_text(f->name)), .lag = f->held_records},
            topic.name,
            topic.id,
            f->n_logs,
            f->age_ms};
    }
    return true;
}

replog_status inventory_finish(struct inventory *v, struct replica *replica, replog_error *err) {
    for (size_t i = 0; i < v->logs.n; i++) {
        struct inventory_log *log = &v->logs.items[i];
        struct inventory_topic *t = &v->topics.items[log->topic];
        add_amounts(&t->amounts, &log->amounts);
        t->consumer_lag += log->consumer_lag;
        t->row.lag = max_u64(t->row.lag, t->consumer_lag);
        t->row.urgency = t->missing || t->amounts.timer_late_ms >= TIMERS_LATE_MS;
        log->row.lag = max_u64(log->row.lag, log->consumer_lag);
    }
    struct job_figures f;
    bool ok = replica_job_figures(replica, SIZE_MAX, &f);
    for (size_t i = 0; i < f.n && (ok = GROW(v->queues)); i++)
        v->queues.items[v->queues.n++] = queue_of(v, &f.consumers[i]);
    free(f.consumers);
    return ok && add_txns(v, replica) && !v->texts.failed ? REPLOG_OK : no_memory(err);
}
