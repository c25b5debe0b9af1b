/* A task works in rounds. A round reads the new blocks, adds their records to the groups that
 * they concern, and sends each group's bytes to its readers. The position of all other readers is
 * `next_seq`, which they learn when they leave. */
#include "server/methods/reads/live_reads.h"

#include <stdlib.h>
#include <sys/queue.h>

#include "base/clock.h"
#include "base/prefix_set.h"
#include "record/control_record.h"

enum {
    QUIET_MS = 1400,    /* with a look each second, this gives a reply about every 2 s */
    PATIENT_MS = 17000, /* in addition, for patient readers */
    TOLD_AT_ONCE = 64,
    BUCKETS = 4093, /* a prime, because the ids of logs may have any stride */
    /* Limit of the bytes of all groups in a round. A record may have thousands of prefixes. */
    ROUND_BYTES = 32 << 20,
    /* At the end of the log the task pauses, so that the next round covers more commits: for a
     * multiple of the round's time, or USELESS_MS if it concerned nobody. */
    PAUSE_TIMES = 6,
    LONGEST_PAUSE_MS = 20,
    USELESS_MS = 4
};

/* The readers with the same prefix and the same choice of control records. */
struct live_group {
    struct slice prefix; /* must be the first field; points after this object */
    bool markers;
    struct live_reader *readers;
    /* The state in a round. `last` is encoded when it is known whether it ends its batch. */
    struct buffer records;
    uint64_t first_seq;
    replog_record last;
    bool is_in_round, is_in_block, has_extras, is_large;
    struct live_group *next_in_round, *next_in_block;
};

/* A log that has readers at its end. */
struct live {
    struct task task; /* must be the first field */
    struct live_logs *all;
    uint64_t id; /* 0: the default log */
    LIST_ENTRY(live) of_bucket;
    atomic_uint refs;     /* one for each reader, and one while `wakes` is not 0 */
    atomic_uint wakes;    /* not 0: the task is queued or runs */
    atomic_bool has_news; /* of a named log: the next round has to look at the store */
    _Atomic uint64_t n_readers, last_seq;

    struct mutex lock;                         /* guards all fields below */
    struct prefix_set groups[2];               /* indexed by `markers` */
    struct live_reader *oldest[2], *newest[2]; /* by is_patient */
    uint64_t next_seq;                         /* all readers have the records below it */
    uint64_t least_to;                         /* no reader has a lower to_seq */
    uint64_t dropped_seq;                      /* members may drop the log up to here */
    struct read_source source;
    uint64_t read_ms; /* time at which the last block was read */
    struct buffer position;
};

struct live_logs {
    struct server *s;
    struct live *of_default; /* always exists */
    _Atomic uint64_t n_readers;
    _Atomic uint64_t quiet_ms; /* readers whose last reply is older get their position */
    struct mutex lock;         /* guards the buckets, and each decrease of `refs` */
    LIST_HEAD(, live) buckets[BUCKETS];
};

struct round {
    struct live_group *groups, *of_block;
    uint64_t end_seq; /* the first record after the round */
    uint64_t time_us; /* the highest timestamp */
    size_t size_bytes;
    bool is_end; /* the log has no more for now */
};

/* ---- Logs */

static void run(struct task *task);

/* Thousands of named logs may be queued, and must not delay the followers that lag. */
static struct read_workers *workers_of(const struct live *l) {
    return replica_read_workers(l->all->s->replica, l->id ? READ_BULK : READ_FEEDS);
}

/* The caller has a reference, or the lock of the buckets. */
static void wake(struct live *l) {
    if (l->n_readers == 0 || atomic_fetch_add(&l->wakes, 1) > 0) return;
    l->refs++;
    read_workers_push(workers_of(l), &l->task);
}

static struct live *find_locked(const struct live_logs *all, uint64_t id) {
    struct live *l = LIST_FIRST(&all->buckets[id % BUCKETS]);
    while (l && l->id != id) l = LIST_NEXT(l, of_bucket);
    return l;
}

static struct live *add_locked(struct live_logs *all, uint64_t id) {
    struct live *l = calloc(1, sizeof *l);
    if (!l) return NULL;
    l->task.run = run;
    l->all = all;
    l->id = id;
    l->last_seq = UINT64_MAX;
    mutex_init(&l->lock);
    LIST_INSERT_HEAD(&all->buckets[id % BUCKETS], l, of_bucket);
    if (id) replica_follow_logs(all->s->replica, 1);
    return l;
}

/* Returns a reference to the log, or NULL if out of memory. */
static struct live *acquire(struct live_logs *all, uint64_t id) {
    mutex_lock(&all->lock);
    struct live *l = find_locked(all, id);
    if (!l) l = add_locked(all, id);
    if (l) l->refs++;
    mutex_unlock(&all->lock);
    return l;
}

static void release(struct live *l) {
    struct live_logs *all = l->all;
    mutex_lock(&all->lock);
    bool is_last = --l->refs == 0;
    if (is_last) LIST_REMOVE(l, of_bucket);
    mutex_unlock(&all->lock);
    if (!is_last) return;
    if (l->id) replica_follow_logs(all->s->replica, -1);
    buffer_free(&l->position);
    mutex_destroy(&l->lock);
    free(l);
}

/* ---- Readers */

static void remove_if_empty_locked(struct live *l, struct live_group *g) {
    if (g->readers || g->is_in_round) return;
    prefix_set_remove(&l->groups[g->markers], &g->prefix);
    free(g);
}

static struct live_group *group_for_locked(struct live *l, const struct read_request *ask) {
    struct prefix_set *set = &l->groups[ask->markers];
    struct slice prefix = ask->key_prefix;
    struct live_group *g = (struct live_group *)(void *)prefix_set_find(set, prefix);
    if (g) return g;
    g = calloc(1, sizeof *g + prefix.size_bytes);
    if (!g) return NULL;
    if (prefix.size_bytes) memcpy(g + 1, prefix.data, prefix.size_bytes);
    g->prefix = (struct slice){(const uint8_t *)(g + 1), prefix.size_bytes};
    g->markers = ask->markers;
    if (prefix_set_add(set, &g->prefix)) return g;
    free(g);
    return NULL;
}

static void list_locked(struct live *l, struct live_reader *r) {
    r->is_patient = r->asks_for_quiet && r->out.has_told_cluster;
    r->older = l->newest[r->is_patient];
    r->newer = NULL;
    *(r->older ? &r->older->newer : &l->oldest[r->is_patient]) = r;
    l->newest[r->is_patient] = r;
}

static void unlist_locked(struct live *l, struct live_reader *r) {
    *(r->older ? &r->older->newer : &l->oldest[r->is_patient]) = r->newer;
    *(r->newer ? &r->newer->older : &l->newest[r->is_patient]) = r->older;
}

static void advance_locked(const struct live *l, struct read_outlet *o, uint64_t next_seq) {
    o->next_seq = max_u64(o->next_seq, next_seq);
    o->known_seq = max_u64(o->known_seq, l->source.stored_seq);
}

static void leave_locked(struct live *l, struct live_reader *r) {
    struct live_group *g = r->group;
    advance_locked(l, &r->out, l->next_seq);
    unlist_locked(l, r);
    *r->at = r->next;
    if (r->next) r->next->at = r->at;
    r->group = NULL;
    remove_if_empty_locked(l, g);
    l->all->n_readers--;
    if (--l->n_readers > 0) return;
    l->last_seq = UINT64_MAX;
    read_source_close(&l->source);
}

static void hand_back_locked(struct live *l, struct live_reader *r) {
    leave_locked(l, r);
    r->handed_back(r);
}

replog_status live_join(struct live_logs *all, struct live_reader *r, const struct log_state *log) {
    if (!r->live) r->live = acquire(all, log->id);
    struct live *l = r->live;
    if (!l) return REPLOG_RESOURCE_EXHAUSTED;
    mutex_lock(&l->lock);
    bool is_first = l->n_readers == 0;
    if (is_first) {
        l->source = (struct read_source){.replica = all->s->replica, .log = *log};
        l->next_seq =
            min_u64(r->out.next_seq, log_state_cap_seq(log, read_source_last_seq(&l->source)) + 1);
        l->least_to = UINT64_MAX;
        l->dropped_seq = 0;
        l->has_news = true;
    }
    bool is_behind = r->out.next_seq < l->next_seq;
    struct live_group *g = is_behind ? NULL : group_for_locked(l, &r->out.ask);
    if (g) {
        r->group = g;
        r->at = &g->readers;
        r->next = g->readers;
        if (r->next) r->next->at = &r->next;
        g->readers = r;
        list_locked(l, r);
        if (r->out.to_seq < l->least_to) l->least_to = r->out.to_seq;
        l->last_seq = l->next_seq - 1;
        l->n_readers++;
        all->n_readers++;
    }
    mutex_unlock(&l->lock);
    if (is_first) wake(l); /* changes have not woken the task so far */
    return g ? REPLOG_OK : is_behind ? REPLOG_ABORTED : REPLOG_RESOURCE_EXHAUSTED;
}

void live_leave(struct live_reader *r) {
    struct live *l = r->live;
    mutex_lock(&l->lock);
    if (r->group) leave_locked(l, r);
    mutex_unlock(&l->lock);
}

void live_forget(struct live_reader *r) {
    if (r->live) release(r->live);
}

uint64_t live_last_seq(const struct live_reader *r) {
    return r->live ? r->live->last_seq : UINT64_MAX;
}

uint64_t live_count(const struct live_logs *all) {
    return all->n_readers;
}

/* ---- Finding the records of a round */

static void encode_last(struct round *round, struct live_group *g, const struct source_block *b,
                        bool ends_batch) {
    size_t before_bytes = g->records.size_bytes;
    if (round->size_bytes > ROUND_BYTES) g->records.failed = true;
    if (g->records.failed) return;
    read_encode_of_block(&g->records, &g->last, &b->header, b->offset, ends_batch);
    g->has_extras |= (b->header.flags & BLOCK_EXTRAS) != 0;
    g->is_large |= (b->header.flags & BLOCK_LARGE) != 0;
    round->size_bytes += g->records.size_bytes - before_bytes;
}

static void add_record(struct round *round, struct slice *prefix, const replog_record *record,
                       const struct source_block *b) {
    struct live_group *g = (struct live_group *)(void *)prefix;
    if (!g->is_in_round) {
        g->is_in_round = true;
        g->first_seq = record->seq;
        g->next_in_round = round->groups;
        round->groups = g;
    }
    if (g->is_in_block) {
        encode_last(round, g, b, false);
    } else {
        g->is_in_block = true;
        g->next_in_block = round->of_block;
        round->of_block = g;
    }
    g->last = *record;
}

static void add_control_locked(struct live *l, struct round *round, const replog_record *record,
                               const struct source_block *b) {
    const struct prefix_set *set = &l->groups[true];
    struct slice value = {record->value, record->value_bytes};
    struct checkpoint_record c;
    for (size_t i = 0; i < set->n; i++) add_record(round, set->items[i], record, b);
    if (record->op == REPLOG_OP_CHECKPOINT && checkpoint_decode(value, &c, NULL) == REPLOG_OK)
        l->dropped_seq = c.drop_upto < c.safe_seq ? c.drop_upto : c.safe_seq;
}

static void add_block_locked(struct live *l, struct round *round, const struct source_block *b) {
    const struct block_header *h = &b->header;
    struct block_walk walk = {0};
    replog_record record;
    while (block_next(b->bytes, h, &walk, &record)) {
        if (record.seq < l->next_seq) continue;
        if (!read_is_plain(&record)) {
            add_control_locked(l, round, &record, b);
            continue;
        }
        for (const struct prefix_set *set = l->groups; set < l->groups + 2; set++) {
            struct slice key = {record.key, record.key_bytes}, *prefix;
            for (size_t end = set->n; end > 0 && (prefix = prefix_set_next(set, &key, &end));)
                add_record(round, prefix, &record, b);
        }
    }
    for (; round->of_block; round->of_block = round->of_block->next_in_block) {
        encode_last(round, round->of_block, b, true);
        round->of_block->is_in_block = false;
    }
    if (h->timestamp_us > round->time_us) round->time_us = h->timestamp_us;
}

/* Returns true if the log may have changed since the last round. */
static bool take_news_locked(struct live *l, uint64_t readable) {
    if (!l->id) return readable >= l->next_seq;
    /* The blocks of other logs may end a range. */
    return atomic_exchange(&l->has_news, false) || l->least_to <= readable;
}

/* Reads the blocks of a round. After an error other than ABORTED, the readers have to continue by
 * themselves. */
static replog_status gather_locked(struct live *l, struct round *round) {
    uint64_t readable = read_source_last_seq(&l->source);
    size_t searched_bytes = 0, share_bytes = read_outlet_share(l->all->n_readers / l->n_readers);
    replog_status status = REPLOG_OK;
    round->is_end = !take_news_locked(l, readable);
    while (!round->is_end && searched_bytes < READ_CHUNK_BYTES && round->size_bytes < share_bytes) {
        struct source_block b;
        replog_error err;
        status = read_source_next(&l->source, round->end_seq, readable, &b, &err);
        /* The task neither waits for the archive, nor announces gaps between carried blocks. */
        if (status == REPLOG_OK && (l->id ? b.is_pending : !l->source.wal))
            status = REPLOG_UNAVAILABLE;
        /* Only a reader with a hold may get deleted records, which a transaction has held back. */
        if (status == REPLOG_OK && read_source_shown_seq(&l->source, &b) > round->end_seq)
            status = REPLOG_OUT_OF_RANGE;
        if (status != REPLOG_OK) break;
        searched_bytes += b.header.length;
        round->is_end = b.is_end;
        round->end_seq = max_u64(round->end_seq, b.last_seq + 1);
        if (b.bytes) add_block_locked(l, round, &b);
        /* With markers, a reply must not have a gap inside (send_group_locked). */
        if (!b.bytes && round->groups && l->groups[true].n > 0) break;
    }
    read_source_pause(&l->source);
    if (!round->is_end) l->has_news = true;
    if (l->id)
        l->dropped_seq = min_u64(max_u64(l->source.log.drop_upto, l->source.bounds.lost_seq),
                                 round->end_seq - 1);
    stats_add(&l->all->s->stats.read_searched_bytes, searched_bytes);
    return status;
}

/* ---- Sending */

/* Returns false if the reader was handed back. */
static bool send_locked(struct live *l, struct live_reader *r, struct blob *records,
                        uint64_t next_seq) {
    advance_locked(l, &r->out, next_seq);
    unlist_locked(l, r);
    list_locked(l, r);
    r->out.has_extras = records && r->group->has_extras;
    if (read_outlet_send(&r->out, records, &l->position, read_outlet_share(l->all->n_readers)))
        return true;
    hand_back_locked(l, r);
    return false;
}

/* Hands back the readers that want only a part of the group's records. */
static void send_group_locked(struct live *l, const struct round *round, struct live_group *g) {
    struct blob *records =
        g->records.failed ? NULL : blob_copy(g->records.data, g->records.size_bytes);
    buffer_free(&g->records);
    for (struct live_reader *r = g->readers, *next; r; r = next) {
        const struct read_outlet *o = &r->out;
        next = r->next;
        if (o->next_seq >= round->end_seq || o->ask.since_us > round->time_us) continue;
        if (!records || o->next_seq > g->first_seq || o->ask.since_us ||
            (g->is_large && !o->ask.takes_large)) {
            hand_back_locked(l, r);
            continue;
        }
        /* With markers, the C client accepts a gap only if a position has announced it. */
        bool has_gap = !l->id && g->markers && o->sent_seq && o->sent_seq < g->first_seq;
        if (!has_gap || send_locked(l, r, NULL, g->first_seq))
            (void)send_locked(l, r, records, round->end_seq);
    }
    blob_unref(records);
    g->is_in_round = g->has_extras = g->is_large = false;
    remove_if_empty_locked(l, g);
}

/* Hands back the readers whose range ends below end_seq. */
static void sweep_locked(struct live *l, uint64_t end_seq) {
    l->least_to = UINT64_MAX;
    for (int i = 0; i < 2; i++)
        for (struct live_reader *r = l->oldest[i], *next; r; r = next) {
            next = r->newer;
            if (r->out.to_seq < end_seq)
                hand_back_locked(l, r);
            else if (r->out.to_seq < l->least_to)
                l->least_to = r->out.to_seq;
        }
}

/* Sends the position to readers that were quiet, and to those that could not continue at another
 * member after the next truncation. Returns true if there may be more of them. */
static bool tell_positions_locked(struct live *l, bool are_patient) {
    uint64_t more_ms = are_patient ? PATIENT_MS : 0;
    for (int i = 0; i < TOLD_AT_ONCE; i++) {
        struct live_reader *r = l->oldest[are_patient];
        if (!r ||
            (r->out.sent_ms + more_ms >= l->all->quiet_ms && r->out.sent_seq > l->dropped_seq))
            return false;
        (void)send_locked(l, r, NULL, l->next_seq);
    }
    return true;
}

/* ---- The task */

/* Runs a round. Returns the time until the next one, or WORKER_SLEEPS. */
static uint64_t round_locked(struct live *l) {
    uint64_t began_ns = clock_mono_ns(), began_ms = began_ns / 1000000;
    struct round round = {.end_seq = l->next_seq};
    replog_status status = gather_locked(l, &round);
    bool has_read = round.end_seq > l->next_seq, is_useless = !round.groups;
    l->last_seq = round.end_seq - 1;
    if (l->least_to < round.end_seq) sweep_locked(l, round.end_seq);
    for (struct live_group *g = round.groups, *next; g; g = next) {
        next = g->next_in_round;
        send_group_locked(l, &round, g);
    }
    l->next_seq = round.end_seq;
    if (has_read) l->read_ms = began_ms;
    /* An open reader keeps its segment from being recycled. */
    if (began_ms - l->read_ms >= READ_IDLE_MS) read_source_close(&l->source);
    /* Each call reports an error in its own words. */
    while (status != REPLOG_OK && status != REPLOG_ABORTED && l->n_readers > 0)
        hand_back_locked(l, l->oldest[0] ? l->oldest[0] : l->oldest[1]);
    bool has_more = tell_positions_locked(l, false);
    if (tell_positions_locked(l, true) || has_more || !round.is_end) return 0;
    if (!has_read) return WORKER_SLEEPS;
    uint64_t pause_ms =
        is_useless ? USELESS_MS : (clock_mono_ns() - began_ns) * PAUSE_TIMES / 1000000;
    if (pause_ms == 0) return WORKER_SLEEPS;
    return pause_ms < LONGEST_PAUSE_MS ? pause_ms : LONGEST_PAUSE_MS;
}

static void run(struct task *task) {
    struct live *l = (struct live *)(void *)task;
    unsigned wakes = atomic_load(&l->wakes);
    mutex_lock(&l->lock);
    uint64_t pause_ms = l->n_readers > 0 ? round_locked(l) : WORKER_SLEEPS;
    mutex_unlock(&l->lock);
    if (pause_ms == WORKER_SLEEPS && atomic_fetch_sub(&l->wakes, wakes) == wakes)
        release(l);
    else if (pause_ms == WORKER_SLEEPS || pause_ms == 0)
        read_workers_push(workers_of(l), task);
    else
        read_workers_push_later(workers_of(l), task, pause_ms);
}

void live_wake(struct live_logs *all) {
    wake(all->of_default);
}

void live_log_changed(struct live_logs *all, uint64_t id) {
    mutex_lock(&all->lock);
    struct live *l = find_locked(all, id);
    if (l) {
        l->has_news = true;
        wake(l);
    }
    mutex_unlock(&all->lock);
}

void live_idle(struct live_logs *all) {
    uint64_t now_ms = clock_mono_ms();
    all->quiet_ms = now_ms > QUIET_MS ? now_ms - QUIET_MS : 0;
    mutex_lock(&all->lock);
    for (size_t i = 0; i < BUCKETS; i++)
        for (struct live *l = LIST_FIRST(&all->buckets[i]); l; l = LIST_NEXT(l, of_bucket)) wake(l);
    mutex_unlock(&all->lock);
}

struct live_logs *live_new(struct server *s) {
    struct live_logs *all = calloc(1, sizeof *all);
    if (!all) return NULL;
    all->s = s;
    mutex_init(&all->lock);
    all->of_default = acquire(all, 0);
    if (all->of_default) return all;
    live_free(all);
    return NULL;
}

void live_free(struct live_logs *all) {
    if (!all) return;
    if (all->of_default) release(all->of_default);
    mutex_destroy(&all->lock);
    free(all);
}
