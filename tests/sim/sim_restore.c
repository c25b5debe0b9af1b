#include "sim_restore.h"

#include <inttypes.h>

#include "base/check.h"
#include "base/error.h"
#include "runs/runs.h"
#include "server/kafka/groups/group_store.h"
#include "server/kafka/groups/tables.h"
#include "sim_watch_impl.h"
#include "state/apply.h"
#include "store_mem.h"

enum { MEMBER = 9, CLUSTER = 77, INCARNATION = 78 };

static replog_status open_store(void *ctx, const char *dir, struct store **store,
                                replog_error *err) {
    struct store **kept = ctx;
    (void)dir;
    (void)err;
    store_close(*kept); /* of an attempt that has failed */
    *kept = *store = store_mem_new();
    CHECK(*store);
    return REPLOG_OK;
}

static void close_store(void *ctx, struct store *store) { /* it is used again */
    (void)ctx;
    (void)store;
}

/* Returns the last seq that an entry reflects. States of logs and spans have a time in the place of
 * their seq (state/entries/time_index.h). */
static uint64_t seq_of(const struct store_op *entry) {
    enum { PLACE_BYTES = 24 };
    struct log_state log;
    int kind = entry->type == STORE_LOG_PUT ? entry->key.data[0] : 0;
    if (kind == HISTORY_CATALOG && !history_decode_log(entry, &log, NULL)) return log.last_seq;
    if (kind != 'm') return entry->seq & ~HISTORY_EXPIRES;
    return entry->value.size_bytes == PLACE_BYTES ? get_u64(entry->value.data) - 1 : 0;
}

/* Replays the rest of the log, and returns the hash of everything in the store. */
static uint64_t replay(struct sim *sim, struct wal *wal, struct store *store) {
    struct applier *applier;
    replog_error err = {.text = ""};
    uint64_t end_seq = wal_tail(wal).seq, applied_seq = 0, seq;
    replog_status status = apply_open(wal, store, sim->max_sessions, &applier, &err);
    while (status == REPLOG_OK && applied_seq < end_seq)
        status = apply_step(applier, end_seq, 1 << 20, &applied_seq, &err);
    if (status != REPLOG_OK) sim_fail(sim, "[restore] a restored log has no replay: %s", err.text);
    apply_close(applier);
    struct store_scan *scan;
    struct store_op entry;
    struct seed_sum sum = {0};
    struct buffer bytes = {0};
    CHECK(store->ops->scan_open(store, NULL, &scan, &seq, &err) == REPLOG_OK);
    while (store->ops->scan_next(scan, &entry, &err) == REPLOG_OK) {
        if (seq_of(&entry) > end_seq)
            sim_fail(sim, "[restore] a store restored to seq %" PRIu64 " has one of seq %" PRIu64,
                     end_seq, seq_of(&entry));
        buffer_clear(&bytes);
        seed_add_entry(&bytes, &entry, &sum);
    }
    store->ops->scan_close(scan);
    buffer_free(&bytes);
    return sum.hash;
}

static void check_store(struct sim *sim, struct wal *wal, struct store *store) {
    uint64_t seq = wal_tail(wal).seq, hash = replay(sim, wal, store), rest = 0;
    struct store *fresh = store_mem_new();
    if (hash && wal_base(wal).seq == 0 && replay(sim, wal, fresh) != hash)
        sim_fail(sim, "[restore] a store restored to seq %" PRIu64 " differs from its log", seq);
    store_close(fresh);
    size_t at = watch_truth_find(sim->watch, seq);
    if (at < sim->watch->n_truth && watch_logs_content(store, &rest) != sim->watch->truth[at].logs)
        sim_fail(sim, "[restore] the named logs restored to seq %" PRIu64 " differ", seq);
}

static replog_status check_group_record(void *table, const struct group_record *r,
                                        replog_error *err) {
    const struct named_group *g = group_table_find(table, r->name);
    const struct group_offset *o = r->log.size_bytes ? group_table_offset(g, r->log) : NULL;
    if (g && !group_is_empty(g))
        return error_set(err, REPLOG_INTERNAL, "a member of the old cluster keeps its positions");
    if (r->log.size_bytes && (!o || o->stored.offset != r->offset.offset))
        return error_set(err, REPLOG_INTERNAL, "a committed offset is lost");
    return REPLOG_OK;
}

/* No transaction may commit across the adoption, which may have cut it in half. */
static replog_status check_txn_entry(const struct txn_table *table, struct slice key,
                                     struct slice value, replog_error *err) {
    struct kafka_arena arena = {0};
    struct kafka_stored_txn old;
    struct slice name;
    CHECK(txn_record_decode(key, value, &arena, &name, &old));
    kafka_arena_free(&arena);
    const struct kafka_stored_txn *now = &txn_table_find(table, name)->stored;
    if (now->producer_id == old.producer_id || now->previous_id >= 0)
        return error_set(err, REPLOG_INTERNAL, "a producer of the old cluster is not fenced");
    if (old.txn && (now->txn || now->outcome != TXN_ABORTED || !table->journal->ends_bytes))
        return error_set(err, REPLOG_INTERNAL, "a transaction of the old cluster is not aborted");
    return REPLOG_OK;
}

static replog_status check_group_entry(void *tables, struct slice key, struct slice value,
                                       replog_error *err) {
    struct kafka_arena arena = {0};
    struct group_record r;
    struct tables *all = tables;
    if (txn_record_has_key(key)) return check_txn_entry(&all->txns, key, value, err);
    replog_status status = group_store_decode(key, value, &arena, &r, err);
    if (status == REPLOG_OK) status = check_group_record(&all->groups, &r, err);
    kafka_arena_free(&arena);
    return status;
}

/* Loads Kafka's groups, as each leader of the new cluster does. */
static void check_groups(struct sim *sim, struct store *store) {
    struct tables *all = tables_new(CLUSTER);
    CHECK(all);
    replog_error err;
    replog_status status = tables_load(all, store, 1, &err);
    if (status == REPLOG_OK) status = group_store_each(store, check_group_entry, all, &err);
    tables_free(all);
    if (status != REPLOG_OK && status != REPLOG_NOT_FOUND)
        sim_fail(sim, "[restore] in the restored groups, %s", err.text);
}

/* Adopts the logs, as the first CONFIG of the new cluster does. */
static void check_epochs(struct sim *sim, const struct wal *wal, struct store *store) {
    const struct epoch_config adoption = {LEVEL_EPOCHS, true, wal_tail(wal).term + 1,
                                          sim_node_wall_us(sim, 1)};
    struct log_table *table = log_table_new();
    const struct named_log *log;
    CHECK(table && history_load(store, table, NULL) == REPLOG_OK);
    bool has_epochs = sim->highest_epoch && history_load_epochs(store, table, NULL) == REPLOG_OK;
    (void)log_table_configure(table, adoption);
    for (size_t i = 0; has_epochs && (log = log_table_at(table, i)); i++)
        if (epochs_valid_end(&log->epochs, sim->highest_epoch) > log->state.end.records)
            sim_fail(sim, "[restore] a consumer with epoch %" PRId64 " skips records of log %s",
                     sim->highest_epoch, log->state.name);
    log_table_free(table);
}

static void check_log(struct sim *sim, const struct restore *r, const struct wal *wal) {
    const struct sim_watch *w = sim->watch;
    struct wal_pos tail = wal_tail(wal);
    size_t at = watch_truth_find(w, tail.seq);
    if (wal_identity(wal).cluster_id != CLUSTER || wal_adopted_seq(wal) != tail.seq)
        sim_fail(sim, "[restore] the restored log still belongs to the old cluster");
    if (tail.seq > r->to_seq || tail.seq != r->last.seq ||
        (tail.seq && at < w->n_truth && w->truth[at].end.chain != tail.chain))
        sim_fail(sim, "[restore] a log restored to seq %" PRIu64 " has a wrong end at %" PRIu64,
                 r->to_seq, tail.seq);
}

static void ignore(void *user) {
    (void)user;
}

replog_status sim_restore(struct sim *sim, struct sim_restore *s) {
    struct disk_mem *mem = disk_mem_new(0);
    struct store *index = NULL, *store = NULL;
    struct wal *wal = NULL;
    struct restore r = {.disk = disk_mem_table(mem),
                        .dir = "r",
                        .member_id = MEMBER,
                        .cluster_id = CLUSTER,
                        .incarnation = INCARNATION,
                        .to_seq = s->to_seq,
                        .to_us = s->to_us,
                        .open_store = open_store,
                        .close_store = close_store,
                        .ctx = &index};
    struct wal_options options = {.disk = r.disk, .dir = "r/wal", .member_id = MEMBER};
    replog_status status = s->run(&r, &s->error);
    s->last_seq = r.last.seq;
    if (status == REPLOG_OK && wal_open(&options, &wal, &s->error))
        sim_fail(sim, "[restore] a restored log cannot be opened: %s", s->error.text);
    const struct runs_options runs = {.index = index,
                                      .wal = wal,
                                      .disk = r.disk,
                                      .dir = "r/store",
                                      .buffer_bytes = 64 << 10,
                                      .wake = ignore};
    if (wal && index && runs_open(&runs, &store, &s->error))
        sim_fail(sim, "[restore] a restored store cannot be opened: %s", s->error.text);
    if (wal) check_log(sim, &r, wal);
    if (wal && store) check_store(sim, wal, store);
    if (wal && store) check_groups(sim, store);
    if (wal && store) check_epochs(sim, wal, store);
    if (wal && store && s->inspect) s->inspect(sim, store, r.last.seq);
    sim_counters(sim)->restores++;
    store_close(store);
    store_close(index);
    wal_close(wal);
    disk_mem_free(mem);
    return status;
}
