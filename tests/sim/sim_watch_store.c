/* sim_watch_store.c: checks stores against a model, which is a sum over the content of each key. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "replica/inside.h"
#include "base/check.h"
#include "base/hash.h"
#include "core/common/state.h"
#include "sim_store_rot.h"
#include "sim_watch_impl.h"
#include "state/entries/history.h"

static void model_grow(struct sim_watch *w);

static struct slot *model_find(struct sim_watch *w, uint64_t key) {
    size_t at = key & (w->model_capacity - 1);
    while (w->model[at].key && w->model[at].key != key) at = (at + 1) & (w->model_capacity - 1);
    return &w->model[at];
}

static void model_set(struct sim_watch *w, uint64_t key, uint64_t content) {
    if (2 * (w->n_model + 1) > w->model_capacity) model_grow(w);
    struct slot *slot = model_find(w, key);
    if (!slot->key) w->n_model++;
    slot->key = key;
    w->content += content - slot->content;
    slot->content = content;
}

static void model_grow(struct sim_watch *w) {
    struct slot *old = w->model;
    size_t n = w->model_capacity;
    w->model_capacity = n ? 2 * n : 256;
    w->model = calloc(w->model_capacity, sizeof *w->model);
    CHECK(w->model);
    for (size_t i = 0; i < n; i++)
        if (old[i].key) *model_find(w, old[i].key) = old[i];
    free(old);
}

void watch_model_apply(struct sim_watch *w, const struct block_header *h, const uint8_t *bytes) {
    if (!(h->flags & BLOCK_KEYED) || h->flags & BLOCK_LOG) return;
    struct block_walk walk = {0};
    replog_record r;
    while (block_next(bytes, h, &walk, &r)) {
        if (r.key_bytes == 0 || (r.op != REPLOG_OP_PUT && r.op != REPLOG_OP_DELETE)) continue;
        struct slice key = {r.key, r.key_bytes}, value = {r.value, r.value_bytes};
        model_set(w, hash64(key.data, key.size_bytes) | 1,
                  r.op == REPLOG_OP_PUT ? sim_entry_hash(key, r.seq, value) : 0);
    }
}

struct hashing {
    uint64_t sum;
    size_t n;
};

static void add_user(struct slice key, uint64_t seq, struct slice value, void *user) {
    struct hashing *h = user;
    h->sum += sim_entry_hash(key, seq, value);
    h->n++;
}

static void add_meta(struct slice key, struct slice value, void *user) {
    struct hashing *h = user;
    h->sum += sim_entry_hash(key, 1, value);
}

/* The states of the named logs in a store, less the timers that a scan has passed. */
struct timer_counts {
    struct log_state logs[SIM_GROUP_LOG];
    size_t n;
};

static uint64_t key_number(const struct store_op *e, size_t i) {
    return __builtin_bswap64(get_u64(e->key.data + 1 + 8 * i));
}

/* A timer before the floor of its log is not counted, because no leader would find it. */
static void count_timers(struct timer_counts *k, const struct store_op *e) {
    enum { MORE_BYTES = 62 }; /* that a timer counts in addition to its value */
    if (e->key.data[0] == 'c' && k->n < SIM_GROUP_LOG &&
        !history_decode_log(e, &k->logs[k->n], NULL))
        k->n += k->logs[k->n].id != 0;
    for (size_t i = 0; e->key.data[0] == 't' && i < k->n; i++) {
        struct log_timers *t = &k->logs[i].timers;
        uint64_t due_us = key_number(e, 1);
        if (k->logs[i].id != key_number(e, 0) || due_us < t->bound.due_us ||
            (due_us == t->bound.due_us && key_number(e, 2) < t->bound.seq))
            continue;
        t->n--;
        t->bytes -= e->value.size_bytes + MORE_BYTES;
    }
}

static bool are_all_counted(const struct timer_counts *k) {
    for (size_t i = 0; i < k->n; i++)
        if (k->logs[i].timers.n || k->logs[i].timers.bytes) return false;
    return true;
}

/* An entry with a block begins with two numbers, and the block with its hash (state/history.h). */
uint64_t watch_logs_content(struct store *store, uint64_t *rest) {
    const struct store_range range = {.is_of_logs = true};
    struct store_scan *scan;
    struct store_op e;
    replog_error err;
    struct timer_counts counts = {0};
    uint64_t sum = 0, applied;
    CHECK(store->ops->scan_open(store, &range, &scan, &applied, &err) == REPLOG_OK);
    replog_status status;
    while ((status = store->ops->scan_next(scan, &e, &err)) == REPLOG_OK) {
        count_timers(&counts, &e);
        if (e.key.data[0] == 'r') {
            uint64_t offset = key_number(&e, 0) ? get_u64(e.value.data + 8) : 0;
            sum += sim_entry_hash(e.key, offset, (struct slice){e.value.data + 16, 8});
            e.value.size_bytes = 16;
        }
        bool is_modelled = strchr("jknqtuvw", e.key.data[0]) != NULL;
        *(is_modelled ? &sum : rest) += sim_entry_hash(e.key, e.seq, e.value);
    }
    store->ops->scan_close(scan);
    for (size_t i = 0; i < counts.n; i++)
        sum += sim_txns_hash(counts.logs[i].id, &counts.logs[i].txns);
    return status == REPLOG_NOT_FOUND && are_all_counted(&counts) ? sum : UINT64_MAX;
}

/* Includes the runs, which only the replica can read. */
static uint64_t logs_of(const struct sim_member *m, uint64_t *rest) {
    sim_member_observe(m, true);
    uint64_t sum = watch_logs_content(replica_any_store(m->replica), rest);
    sim_member_observe(m, false);
    return sum;
}

static uint64_t hash_txns(const struct log_table *table) {
    const struct open_txns *open = log_table_txns(table);
    const struct named_log *log;
    uint64_t sum = 0;
    for (size_t i = 0; i < open->n; i++) sum += open->items[i].txn * open->items[i].begin_seq;
    for (size_t i = 0; (log = log_table_at(table, i)); i++) {
        sum += sim_txns_hash(log->state.id, &log->state.txns);
        if (log->shares.n)
            sum += hash64(log->shares.items, log->shares.n * sizeof *log->shares.items);
    }
    return sum;
}

static void check_tables(const struct sim_member *m) {
    const struct applier *applier = replica_applier(m->replica);
    const struct core *c = m->node;
    if (c && c->raft && !c->seeding.is_needed && raft_commit(c->raft) == apply_seq(applier) &&
        hash_txns(c->catalog.table) != hash_txns(apply_logs(applier)))
        sim_fail(m->sim,
                 "[txn-tables] the core and the store of member %" PRIu64 " differ at seq %" PRIu64,
                 m->id, apply_seq(applier));
}

/* A member that has replaced its tables may lack some blocks, if it knows that. So may one whose
 * new state is older than its history, until the replay has repeated the trims in between. */
static bool may_lack_blocks(const struct sim_member *m) {
    uint64_t applied = m->disk.store->ops->applied(m->disk.store);
    return sim_store_rot_has_runs(m) ||
           (sim_store_rot_has_hit(m) &&
            (holes_exist(replica_holes(m->replica)) || applied < watch_record(m)->earlier_seq));
}

void watch_check_store(struct sim_member *m) {
    struct sim *sim = m->sim;
    struct sim_watch *w = sim->watch;
    struct store *store = m->disk.store;
    uint64_t applied = store->ops->applied(store);
    if (applied == 0 || apply_seq(replica_applier(m->replica)) == 0) return; /* to be filled */
    size_t at = watch_truth_find(w, applied);
    /* its log is unreadable, and others will report the block later; or the truth is incomplete */
    if (at == w->n_truth && (w->lost || m->damage & SIM_DISK_DAMAGED)) return;
    if (at == w->n_truth || w->truth[at].end.seq != applied)
        sim_fail(sim,
                 "[store] member %" PRIu64 " has applied up to seq %" PRIu64 ", which is not the "
                 "end of a committed block",
                 m->id, applied);
    struct hashing user = {0}, meta = {0};
    replog_error err;
    CHECK(store->ops->each(store, add_user, &user, &err) == REPLOG_OK);
    CHECK(store->ops->meta_each(store, add_meta, &meta, &err) == REPLOG_OK);
    if (user.sum != w->truth[at].content)
        sim_fail(sim,
                 "[store] the store of member %" PRIu64 " at seq %" PRIu64 " (%zu keys) does not "
                 "match the log",
                 m->id, applied, user.n);
    if (may_lack_blocks(m)) return;
    if (logs_of(m, &meta.sum) != w->truth[at].logs && sim->logs_model)
        sim_fail(sim,
                 "[store] the named logs, carried blocks, jobs or timers of member %" PRIu64
                 " at seq %" PRIu64 " do not match the log",
                 m->id, applied);
    if (w->truth[at].meta && w->truth[at].meta != (meta.sum | 1))
        sim_fail(sim,
                 "[store] the meta entries (sessions, checkpoint, logs) of member %" PRIu64
                 " at seq %" PRIu64 " differ from those of another member",
                 m->id, applied);
    w->truth[at].meta = meta.sum | 1;
    check_tables(m);
    sim->counters.log_checks++;
}

void watch_check_same_stores(struct sim *sim) {
    struct hashing sums[SIM_MAX_NODES + 1] = {{0}};
    uint64_t applied[SIM_MAX_NODES + 1] = {0};
    for (uint64_t id = 1; id <= sim->n_nodes; id++) {
        const struct sim_member *m = sim_member(sim, id);
        struct store *store = m->disk.store;
        replog_error err;
        if (!m->running || watch_record(m)->apart || may_lack_blocks(m)) continue;
        applied[id] = store->ops->applied(store);
        CHECK(store->ops->each(store, add_user, &sums[id], &err) == REPLOG_OK);
        CHECK(store->ops->meta_each(store, add_meta, &sums[id], &err) == REPLOG_OK);
        uint64_t logs = logs_of(m, &sums[id].sum);
        sums[id].sum += logs;
        for (uint64_t k = 1; k < id; k++)
            if (applied[k] && applied[k] == applied[id] && sums[k].sum != sums[id].sum)
                sim_fail(sim,
                         "[store] the stores of members %" PRIu64 " and %" PRIu64
                         " differ at seq %" PRIu64,
                         k, id, applied[id]);
    }
}
