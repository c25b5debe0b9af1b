#include "server/kafka/groups/txn_table.h"

#include <search.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "base/clock.h"
#include "base/error.h"
#include "server/kafka/connections/waking.h"
#include "server/kafka/groups/group_store.h"

enum {
    LAST_EPOCH = INT16_MAX - 1,
    SPARED_MS = 3600000, /* an id stays this long after its use or a load, or for expiry_ms */
    EXPIRIES_AT_ONCE = 4096,
    USUAL_WAIT_MS = 1000, /* a producer that takes longer to send its offsets may be stuck */
    LAPSED_MS = 15000 /* it is also woken this long after its timeout, so that it learns of it */
};

int64_t txn_table_time_ms(const struct txn_table *t) {
    return (int64_t)((t->port ? replica_time_us(t->port->s->replica) : clock_wall_us()) / 1000);
}

/* ---- Ids */

static int compare_names(const void *a, const void *b) {
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

struct txn_id *txn_table_find(const struct txn_table *t, struct slice name) {
    struct txn_id **found = tfind(&name, &t->tree, compare_names);
    return found ? *found : NULL;
}

/* Returns a new idle id, or NULL if out of memory. */
static struct txn_id *insert(struct txn_table *t, struct slice name) {
    struct txn_id *x = calloc(1, sizeof *x + name.size_bytes);
    if (!x) return NULL;
    x->name = (struct slice){memcpy(x + 1, name.data, name.size_bytes), name.size_bytes};
    if (!tsearch(x, &t->tree, compare_names)) {
        free(x);
        return NULL;
    }
    TAILQ_INSERT_TAIL(&t->idle, x, link);
    t->n++;
    return x;
}

/* Deletes the longest unused id if that has idled for idle_ms. Returns true if it did. Ids
 * outlast an outage, because Flink repeats its last commits when it returns. */
static bool expire_oldest(struct txn_table *t, uint64_t idle_ms) {
    struct txn_id *x = TAILQ_FIRST(&t->idle);
    if (clock_mono_ms() < t->loaded_ms + min_u64(SPARED_MS, idle_ms)) return false;
    if (!x || x->stored.used_ms > txn_table_time_ms(t) - (int64_t)idle_ms) return false;
    txn_record_put_key(journal_key(t->journal), x->name);
    (void)journal_value(t->journal);
    (void)journal_end(t->journal);
    TAILQ_REMOVE(&t->idle, x, link);
    (void)tdelete(x, &t->tree, compare_names);
    free(x);
    t->n--;
    return true;
}

static uint64_t expiry_ms(const struct txn_table *t) {
    return t->expiry_ms ? t->expiry_ms : TXN_USUAL_EXPIRY_MS;
}

/* A producer id is random, because a counter would repeat ids after a restore. */
static void renew_producer(struct txn_id *x) {
    x->stored.producer_id = (int64_t)(random_u64() >> 1);
    x->stored.epoch = 0;
}

struct txn_id *txn_table_add(struct txn_table *t, struct slice name) {
    if (t->n >= TXN_MAX_IDS && !expire_oldest(t, min_u64(SPARED_MS, expiry_ms(t)))) return NULL;
    struct txn_id *x = insert(t, name);
    if (!x) return NULL;
    renew_producer(x);
    x->stored.previous_id = -1;
    return x;
}

void txn_table_raise_epoch(struct txn_id *x) {
    x->stored.previous_id = x->stored.producer_id;
    x->stored.previous_epoch = x->stored.epoch;
    if (++x->stored.epoch > LAST_EPOCH) renew_producer(x);
    x->connections[BINDING_END] = x->connections[BINDING_OFFSETS] = TXN_ANY_CONNECTION;
    x->batch_connection = 0;
    x->ends = ENDS_NONE;
}

void txn_table_write(struct txn_table *t, struct txn_id *x) {
    x->stored.cluster_id = (int64_t)t->cluster_id;
    x->stored.used_ms = txn_table_time_ms(t);
    txn_record_put_key(journal_key(t->journal), x->name);
    txn_record_put_value(journal_value(t->journal), &x->stored);
    (void)journal_end(t->journal);
}

/* ---- Offsets */

static int compare_offsets(const struct kafka_pending_offset *a,
                           const struct kafka_pending_offset *b) {
    int order = slice_compare(a->group, b->group);
    return order ? order : slice_compare(a->log, b->log);
}

/* Replaces the slices by copies. Returns false if out of memory. */
static bool copy_texts(struct kafka_pending_offset *o) {
    struct slice *texts[] = {&o->group, &o->log, &o->metadata};
    uint8_t *at = malloc(group_table_pending_bytes(o) - sizeof *o);
    for (size_t i = 0; at && i < sizeof texts / sizeof *texts; at += texts[i++]->size_bytes)
        texts[i]->data =
            texts[i]->size_bytes ? memcpy(at, texts[i]->data, texts[i]->size_bytes) : at;
    return at != NULL;
}

static void release(struct txn_table *t, struct txn_id *x, const struct kafka_pending_offset *o,
                    bool commits) {
    group_table_release(t->groups, o, commits);
    x->offsets_bytes -= group_table_pending_bytes(o);
    free((void *)o->group.data);
}

const char *txn_table_add_offset(struct txn_table *t, struct txn_id *x,
                                 struct kafka_pending_offset o, uint64_t now_ms) {
    size_t i = 0, *n = &x->stored.offsets.n, size_bytes = group_table_pending_bytes(&o);
    CHECK(x->stored.txn);
    if (!ARRAY_GROW(x->stored.offsets.items, *n, x->offsets_capacity)) return "out of memory";
    struct kafka_pending_offset *items = x->stored.offsets.items;
    ARRAY_SKIP_WHILE(i, *n, compare_offsets(&items[i], &o) < 0);
    size_t old_bytes =
        i < *n && !compare_offsets(&items[i], &o) ? group_table_pending_bytes(&items[i]) : 0;
    if (x->offsets_bytes + size_bytes - old_bytes > TXN_MAX_OFFSETS_BYTES)
        return "the offsets of a transaction have more than 1 MB: use fewer, or shorter metadata";
    if (!copy_texts(&o)) return "out of memory";
    if (!group_table_hold(t->groups, &o, now_ms)) {
        free((void *)o.group.data);
        return GROUPS_ARE_FULL;
    }
    if (old_bytes)
        release(t, x, &items[i], false);
    else
        memmove(&items[i + 1], &items[i], ((*n)++ - i) * sizeof o);
    items[i] = o;
    x->offsets_bytes += size_bytes;
    return NULL;
}

void txn_table_drop_deleted(struct txn_table *t, struct group_marks *marks) {
    for (struct txn_id *x = TAILQ_FIRST(&t->open); x; x = TAILQ_NEXT(x, link)) {
        size_t n_before = x->stored.offsets.n;
        x->stored.offsets.n = 0;
        for (size_t i = 0; i < n_before; i++) {
            const struct kafka_pending_offset o = x->stored.offsets.items[i];
            if (group_table_is_held(group_table_find(t->groups, o.group), o.log)) {
                x->stored.offsets.items[x->stored.offsets.n++] = o;
                continue;
            }
            t->groups->size_bytes -= group_table_pending_bytes(&o);
            x->offsets_bytes -= group_table_pending_bytes(&o);
            free((void *)o.group.data);
        }
        if (x->stored.offsets.n < n_before) txn_table_write(t, x);
    }
    marks->offsets_bytes = journal_mark(t->journal);
}

/* ---- Transactions */

static void note_open(struct txn_table *t, struct txn_id *x, uint64_t now_ms) {
    TAILQ_REMOVE(&t->idle, x, link);
    TAILQ_INSERT_TAIL(&t->open, x, link);
    t->n_open++;
    x->deadline_ms = now_ms + (uint64_t)x->stored.timeout_ms;
}

void txn_table_begin(struct txn_table *t, struct txn_id *x, uint64_t now_ms) {
    CHECK(!x->stored.txn && t->last_txn);
    x->stored.txn = (int64_t)++t->last_txn;
    x->stored.began_ms = txn_table_time_ms(t);
    x->stored.previous_id = -1;
    note_open(t, x, now_ms);
    size_t part = journal_open_part(t->journal, PART_BEGIN, t->last_txn);
    txn_table_write(t, x);
    journal_close_part(t->journal, part);
    x->begun_bytes = journal_mark(t->journal);
}

static void report_end(struct kafka_port *port, const struct txn_id *x,
                       enum txn_outcome_kind outcome) {
    port->txn_ends[outcome]++;
    if (outcome != TXN_TIMED_OUT) return;
    char name[GROUP_MAX_NAME_BYTES + 1] = "";
    memcpy(name, x->name.data, x->name.size_bytes);
    log_problem(&port->s->log, LOG_WARN, "transaction_timed_out",
                log_u64("timeout_ms", (uint64_t)x->stored.timeout_ms),
                log_text("transactional_id", name));
}

void txn_table_end(struct txn_table *t, struct txn_id *x, enum txn_outcome_kind outcome) {
    const struct kafka_stored_txn was = x->stored;
    bool commits = outcome == TXN_COMMITTED;
    TAILQ_REMOVE(was.txn ? &t->open : &t->idle, x, link);
    TAILQ_INSERT_TAIL(&t->idle, x, link);
    if (was.txn && t->port) report_end(t->port, x, outcome);
    t->n_open -= was.txn != 0;
    x->stored.outcome = outcome;
    x->stored.txn = 0;
    x->expects_offsets = false;
    x->announcing_connection = x->waiting_ms = 0;
    x->stored.offsets.items = NULL;
    x->stored.offsets.n = x->offsets_capacity = 0;
    size_t part = was.txn ? journal_open_part(t->journal, commits ? PART_COMMIT : PART_ABORT,
                                              (uint64_t)was.txn)
                          : 0;
    txn_table_write(t, x);
    for (size_t i = 0; i < was.offsets.n; i++) release(t, x, &was.offsets.items[i], commits);
    if (was.txn) journal_close_part(t->journal, part);
    free(was.offsets.items);
}

/* ---- The table's type */

static void init(void *table, struct journal *journal, uint64_t cluster_id) {
    struct txn_table *t = table;
    *t = (struct txn_table){journal, .cluster_id = cluster_id};
    TAILQ_INIT(&t->open);
    TAILQ_INIT(&t->idle);
}

/* Continues the timeout of a loaded transaction. If that has passed while nobody led, the producer
 * gets back up to TXN_GRACE_MS, but only once: a write after the deadline shows that to the next
 * leader. A beginning in the future is corrected, or each leader would count from its own load. */
static void resume_timeout(struct txn_table *t, struct txn_id *x, uint64_t now_ms) {
    struct kafka_stored_txn *s = &x->stored;
    int64_t time_ms = txn_table_time_ms(t);
    bool is_ahead = s->began_ms > time_ms || s->began_ms < 0;
    if (is_ahead) s->began_ms = time_ms;
    int64_t end_ms = s->began_ms + s->timeout_ms;
    bool gets_grace = time_ms > end_ms && s->used_ms < end_ms;
    x->deadline_ms = now_ms + (end_ms > time_ms ? (uint64_t)(end_ms - time_ms) : 0);
    if (gets_grace) x->deadline_ms += min_u64((uint64_t)(time_ms - end_ms), TXN_GRACE_MS);
    if (gets_grace || is_ahead) txn_table_write(t, x);
}

/* A restore or a recovery may have cut a transaction in half, so the producers of another cluster
 * are fenced. */
static bool load_id(struct txn_table *t, struct slice name, const struct kafka_stored_txn *stored,
                    uint64_t now_ms) {
    struct txn_id *x = insert(t, name);
    if (!x) return false;
    x->stored = *stored;
    x->stored.offsets.items = NULL;
    x->stored.offsets.n = 0;
    int64_t time_ms = txn_table_time_ms(t);
    x->stored.used_ms = stored->used_ms < time_ms ? stored->used_ms : time_ms;
    x->ends = stored->outcome == TXN_NO_OUTCOME ? ENDS_NONE : ENDS_COPIED;
    x->connections[BINDING_END] = x->connections[BINDING_OFFSETS] = TXN_NO_CONNECTION;
    x->expects_offsets = x->may_seek_old_leader = true;
    x->waiting_ms = stored->txn ? now_ms : 0;
    if (stored->txn) note_open(t, x, now_ms);
    if ((uint64_t)stored->cluster_id != t->cluster_id) {
        renew_producer(x);
        x->stored.previous_id = -1;
        if (stored->txn) txn_table_end(t, x, TXN_ABORTED);
        return true;
    }
    for (size_t i = 0; i < stored->offsets.n; i++)
        if (txn_table_add_offset(t, x, stored->offsets.items[i], now_ms)) return false;
    if (stored->txn) resume_timeout(t, x, now_ms);
    return true;
}

static replog_status load(void *table, struct slice key, struct slice value, uint64_t now_ms,
                          replog_error *err) {
    struct kafka_arena arena = {0};
    struct kafka_stored_txn stored;
    struct slice name;
    bool is_valid = txn_record_decode(key, value, &arena, &name, &stored);
    bool lacks_memory = is_valid ? !load_id(table, name, &stored, now_ms) : arena.failed;
    kafka_arena_free(&arena);
    if (lacks_memory) return error_no_memory(err, "the transactions");
    return is_valid ? REPLOG_OK
                    : error_set(err, REPLOG_FAILED_PRECONDITION, GROUP_STORE_UNREADABLE);
}

/* Sorts loaded ids by their transactions, or else by their last use. Returns false if out of
 * memory. */
static bool sort_ids(struct txn_ids *ids, size_t n) {
    struct {
        uint64_t rank;
        struct txn_id *x;
    } *all = calloc(n + 1, sizeof *all);
    struct txn_id *x = TAILQ_FIRST(ids);
    if (!all) return false;
    for (size_t i = 0; i < n; i++, x = TAILQ_NEXT(x, link)) {
        all[i].rank = (uint64_t)(x->stored.txn ? x->stored.txn : x->stored.used_ms);
        all[i].x = x;
    }
    qsort(all, n, sizeof *all, array_compare_u64);
    TAILQ_INIT(ids);
    for (size_t i = 0; i < n; i++) TAILQ_INSERT_TAIL(ids, all[i].x, link);
    free(all);
    return true;
}

/* Each BEGIN takes a seq. So no earlier transaction has a number above the seq of the load. */
static void review(void *table, const struct topics *topics, uint64_t seq, uint64_t now_ms) {
    struct txn_table *t = table;
    (void)topics;
    if (t->last_txn) return;
    t->last_txn = seq;
    t->loaded_ms = now_ms;
    t->journal->queue.failed |=
        !sort_ids(&t->open, t->n_open) || !sort_ids(&t->idle, t->n - t->n_open);
}

/* Returns the shortest time for which any producer may have been stuck; 0: none may be. */
static uint64_t shortest_wait_ms(const struct txn_table *t, uint64_t now_ms) {
    uint64_t wait_ms = 0;
    if (t->lapsed_ms && now_ms < t->lapsed_ms + LAPSED_MS) return USUAL_WAIT_MS;
    for (const struct txn_id *x = TAILQ_FIRST(&t->open); x; x = TAILQ_NEXT(x, link))
        if (x->waiting_ms && now_ms >= x->waiting_ms + USUAL_WAIT_MS &&
            (!wait_ms || now_ms - x->waiting_ms < wait_ms))
            wait_ms = now_ms - x->waiting_ms;
    return wait_ms;
}

static bool tick(void *table, uint64_t now_ms) {
    struct txn_table *t = table;
    if (t->port) waking_plan(t->port, shortest_wait_ms(t, now_ms), now_ms);
    for (struct txn_id *x = TAILQ_FIRST(&t->open), *next; x; x = next) {
        next = TAILQ_NEXT(x, link);
        if (now_ms < x->deadline_ms) continue;
        if (x->waiting_ms) t->lapsed_ms = now_ms;
        txn_table_raise_epoch(x);
        txn_table_end(t, x, TXN_TIMED_OUT);
    }
    if (journal_is_behind(t->journal)) return false;
    for (int i = 0; i < EXPIRIES_AT_ONCE && expire_oldest(t, expiry_ms(t)); i++) continue;
    return false;
}

static void free_id(void *id) {
    struct txn_id *x = id;
    for (size_t i = 0; i < x->stored.offsets.n; i++)
        free((void *)x->stored.offsets.items[i].group.data);
    free(x->stored.offsets.items);
    free(x);
}

static void free_ids(void *table) {
    tdestroy(((struct txn_table *)table)->tree, free_id);
}

const struct table_type txn_table_type = {txn_record_has_key, init, load, review, tick, free_ids};
