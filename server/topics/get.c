/* A widening, or a writer with another rule, leaves a key in several partitions. Their views have
 * its values, but neither its tombstones nor the times of its records. Those matter, because a copy
 * changes the seqs. So a get may also read partitions, a slice at a time.
 *
 * `key` of a call has a struct search and the key, and `items` a hit for each partition. */
#include "server/topics/get.h"

#include "base/error.h"
#include "record/topic_names.h"
#include "replica/read_source.h"
#include "server/call/names.h"
#include "server/call/scope.h"
#include "server/call/unary.h"
#include "server/topics/strays.h"
#include "state/entries/keys.h"
#include "wire/topics.h"
#include "wire/unary.h"

enum { SLICE_BYTES = 1 << 20 };

/* The last record of the key in one partition. Only a read finds its offset and its time. */
struct hit {
    uint64_t seq, offset;
    int64_t time_ms;
    uint64_t owed_seq; /* of its log: a get waits for the transactions before it */
    bool has_view, has_value, has_tombstone, is_read, has_event_time;
};

/* Each stage reads some partitions: see is_due. */
enum stage {
    VIEWS,
    WITHOUT_VIEWS,
    TIME_AT_HOME,
    TIMES_OF_VALUES,
    TOMBSTONES,
    TIME_OF_BEST,
    FINISHED
};

struct search {
    enum stage stage;
    size_t index, best;            /* the present partition, and that of the latest value */
    size_t n_values, n_tombstones; /* at the beginning of the stage */
    uint64_t offset, end_offset;   /* left to read in the present partition; 0 and 0: not begun */
    /* While it seeks stray tombstones: the partition has none before this offset. */
    uint64_t clean_offset;
    bool seeks_strays;
};

static struct search *search_of(const struct unary *u) {
    return (struct search *)(void *)(u + 1);
}
static struct slice key_of(const struct unary *u) {
    return (struct slice){u->key.data + sizeof(struct search),
                          u->key.size_bytes - sizeof(struct search)};
}
static struct hit *hits_of(const struct unary *u) {
    return (struct hit *)(void *)u->items.data;
}
static size_t count_hits(const struct unary *u) {
    return u->items.size_bytes / sizeof(struct hit);
}
static struct slice topic_of(const struct unary *u) {
    return (struct slice){(const uint8_t *)u->log, strlen(u->log) - strlen(TOPICS_ALL_SUFFIX)};
}
/* Returns the partition that an append would choose for the key. */
static size_t home_of(const struct unary *u) {
    return topics_partition_of(key_of(u), count_hits(u));
}
static bool is_best_at_home(const struct unary *u) {
    return search_of(u)->best == home_of(u);
}

/* ---- Reading a partition */

static void note_stray(const struct unary *u, const replog_record *r, uint64_t offset) {
    struct search *s = search_of(u);
    s->seeks_strays =
        r->op != REPLOG_OP_DELETE ||
        topics_partition_of((struct slice){r->key, r->key_bytes}, count_hits(u)) == s->index;
    s->clean_offset = offset + s->seeks_strays;
}

/* Notes the records of the key in a block. With `value`, takes only that at the hit's offset. */
static void visit(const struct unary *u, const struct source_block *b, struct buffer *value) {
    struct hit *hit = &hits_of(u)[search_of(u)->index];
    uint64_t offset = b->offset;
    replog_record r;
    const uint64_t end_offset = offset + block_data_count(&b->header);
    for (struct block_walk at = {0};
         offset < end_offset && block_next(b->bytes, &b->header, &at, &r); offset++) {
        if (offset < search_of(u)->offset) continue;
        if (search_of(u)->seeks_strays) note_stray(u, &r, offset);
        if (slice_compare((struct slice){r.key, r.key_bytes}, key_of(u)) != 0) continue;
        if (value && offset == hit->offset) {
            buffer_append(value, r.value, r.value_bytes);
            hit->is_read = true;
        }
        if (value) continue;
        const struct extras extras = block_extras_of(&r);
        hit->has_event_time = extras.flags & EXTRA_TIME;
        hit->time_ms =
            hit->has_event_time ? extras.time_ms : (int64_t)(b->header.timestamp_us / 1000);
        if (!hit->has_view) hit->has_value = r.op == REPLOG_OP_PUT;
        if (hit->has_view && hit->has_value) continue;
        hit->has_tombstone = r.op == REPLOG_OP_DELETE;
        hit->seq = r.seq;
        hit->offset = offset;
    }
}

static replog_status read_kept(const struct unary *u, struct read_source *source,
                               struct buffer *value, replog_error *err) {
    struct search *s = search_of(u);
    struct source_block b = {0};
    replog_status status = read_source_open_kept(source, s->offset, err);
    for (size_t n_bytes = 0; !status && n_bytes < SLICE_BYTES && s->offset < s->end_offset &&
                             !(status = read_source_next_kept(source, &b, err)) && !b.is_end;) {
        if (b.offset < s->offset) continue;
        visit(u, &b, value);
        n_bytes += b.header.length;
        s->offset = b.offset + 1;
    }
    if (b.is_end) s->offset = max_u64(s->offset, source->kept.end_offset);
    return status;
}

/* Reads from `seq` on, or from the search's offset if that is 0. */
static replog_status read_blocks(const struct unary *u, struct read_source *source, uint64_t seq,
                                 struct buffer *value, replog_error *err) {
    struct search *s = search_of(u);
    struct source_block b = {0};
    s->offset = max_u64(s->offset, source->log.dropped.records);
    replog_status status = seq ? REPLOG_OK : read_source_find_offset(source, s->offset, &seq, err);
    for (size_t n_bytes = 0; !status && seq && n_bytes < SLICE_BYTES && s->offset < s->end_offset &&
                             !(status = read_source_next(source, seq, UINT64_MAX, &b, err)) &&
                             !b.is_pending;) {
        if (b.bytes) visit(u, &b, value);
        if (b.bytes || b.is_aborted) s->offset = b.offset + block_data_count(&b.header);
        if (b.is_end) s->offset = s->end_offset;
        n_bytes += b.header.length;
        seq = max_u64(seq, b.last_seq + 1);
    }
    if (!status && (!seq || b.is_pending))
        return error_set(err, REPLOG_UNAVAILABLE,
                         "records are on their way from the archive: retry");
    return status;
}

/* Sets the offsets that the stage reads. Returns a seq if only its block is needed, otherwise 0. */
static uint64_t plan_read(const struct unary *u, const struct log_state *log) {
    struct search *s = search_of(u);
    const struct hit *hit = &hits_of(u)[s->index];
    s->end_offset = log->end.records;
    s->seeks_strays = s->stage == TOMBSTONES && s->index != home_of(u);
    s->clean_offset = 0;
    if (s->seeks_strays) s->offset = strays_first_offset(u->s, log->id, count_hits(u));
    if (!hit->has_view || !hit->has_value) {
        s->offset = max_u64(s->offset, log_state_start_offset(log));
        return 0;
    }
    s->end_offset = log->dropped.records + (hit->seq >= log->first_seq);
    return hit->seq >= log->first_seq ? hit->seq : 0;
}

/* Reads a slice of the present partition. ABORTED: call it again. */
static replog_status read_slice(const struct unary *u, struct buffer *value, replog_error *err) {
    struct search *s = search_of(u);
    struct read_source source = {.replica = u->s->replica};
    memcpy(source.log.name, topics_log_name(topic_of(u), s->index).text, sizeof source.log.name);
    replog_status status = read_source_begin(&source, 0, err);
    uint64_t seq = status || s->end_offset ? 0 : plan_read(u, &source.log);
    if (!status)
        status = !seq && read_source_is_kept(&source, s->offset)
                     ? read_kept(u, &source, value, err)
                     : read_blocks(u, &source, seq, value, err);
    if (!status && s->clean_offset)
        strays_raise(u->s, source.log.id, count_hits(u), s->clean_offset);
    read_source_close(&source);
    if (status && seq) s->offset = s->end_offset = 0;
    if (status == REPLOG_OUT_OF_RANGE || (!status && s->offset < s->end_offset))
        return REPLOG_ABORTED;
    if (!status) s->offset = s->end_offset = 0;
    return status;
}

/* ---- The stages */

static replog_status ask_view(const struct unary *u, size_t index, struct buffer *value,
                              struct key_version *found, replog_error *err) {
    const struct log_name log = topics_log_name(topic_of(u), index);
    *found = (struct key_version){0};
    replog_status status = replica_get(u->s->replica, slice_of_text(log.text), u->time_us,
                                       key_of(u), value, found, err);
    return status && replog_error_cause(err) == REPLOG_CAUSE_NO_KEY ? REPLOG_OK : status;
}

static bool is_due(const struct unary *u, const struct hit *hit) {
    const struct search *s = search_of(u);
    if (hit->is_read) return false;
    if (s->stage == VIEWS) return hit->has_view;
    if (s->stage == WITHOUT_VIEWS) return !hit->has_view;
    if (s->stage == TIME_AT_HOME)
        return s->n_values > 1 && s->index == s->best && is_best_at_home(u);
    if (s->stage == TIMES_OF_VALUES)
        return hit->has_value && s->n_values > 1 &&
               (!is_best_at_home(u) || hits_of(u)[s->best].has_event_time);
    if (s->stage == TOMBSTONES) return !hit->has_value && s->n_values > 0;
    return s->index == s->best && hit->has_value && s->n_tombstones > 0;
}

/* Returns true if the record of partition `a` supersedes that of `b`. The times decide if they can.
 * But a later append to the key's home prevails if it deletes the key, or has no event time. */
static bool is_later(const struct unary *u, size_t a, size_t b) {
    const struct hit *x = &hits_of(u)[a], *y = &hits_of(u)[b], *last = x->seq > y->seq ? x : y;
    bool has_seqs = x->seq && y->seq; /* a kept tombstone has none */
    if (has_seqs && last == &hits_of(u)[home_of(u)] &&
        (last->has_tombstone || !last->has_event_time))
        return last == x;
    if (x->is_read && y->is_read && x->time_ms != y->time_ms) return x->time_ms > y->time_ms;
    return !has_seqs || x->seq > y->seq;
}

static void next_stage(const struct unary *u) {
    struct search *s = search_of(u);
    const struct hit *hits = hits_of(u);
    *s = (struct search){.stage = s->stage + 1};
    for (size_t i = 0; i < count_hits(u); i++) {
        s->n_tombstones += hits[i].has_tombstone;
        if (hits[i].has_value && (s->n_values++ == 0 || is_later(u, i, s->best))) s->best = i;
    }
}

static replog_status search(const struct unary *u, replog_error *err) {
    for (struct search *s = search_of(u); s->stage < FINISHED; next_stage(u)) {
        for (; s->index < count_hits(u); s->index++) {
            struct hit *hit = &hits_of(u)[s->index];
            struct key_version found = {0};
            if (!is_due(u, hit)) continue;
            replog_status status = s->stage == VIEWS ? ask_view(u, s->index, NULL, &found, err)
                                                     : read_slice(u, NULL, err);
            if (status) return status;
            hit->is_read = s->stage != VIEWS;
            if (hit->is_read) continue;
            hit->seq = found.seq;
            hit->has_value = found.seq != 0;
        }
    }
    return REPLOG_OK;
}

/* Reads the latest value, unless a tombstone contradicts it. */
static replog_status take_best(const struct unary *u, struct buffer *value,
                               struct key_version *found, replog_error *err) {
    struct search *s = search_of(u);
    struct hit *hits = hits_of(u), *best = &hits[s->best];
    if (s->n_values == 0)
        return error_caused(err, REPLOG_NOT_FOUND, REPLOG_CAUSE_NO_KEY, "the key has no value");
    for (size_t i = 0; i < count_hits(u); i++) {
        if (hits[i].has_tombstone && is_later(u, i, s->best))
            return error_caused(err, REPLOG_FAILED_PRECONDITION, REPLOG_CAUSE_LATER_TOMBSTONE,
                                TOPICS_TOMBSTONE_TEXT, (unsigned)s->best, (unsigned)i);
    }
    s->index = s->best;
    s->offset = best->offset;
    s->end_offset = best->offset + 1;
    *found = (struct key_version){best->seq, 0};
    best->is_read = false;
    replog_status status =
        best->has_view ? ask_view(u, s->best, value, found, err) : read_slice(u, value, err);
    if (status && status != REPLOG_ABORTED) return status;
    if (best->has_view ? !found->seq : !best->is_read)
        return error_set(err, REPLOG_UNAVAILABLE, "the value was removed during the search: retry");
    if (value->size_bytes > REPLOG_MAX_VALUE_BYTES && !server_takes_large(u->call))
        return server_lacks_large("seq", found->seq, err);
    return REPLOG_OK;
}

static void run(struct task *task) {
    struct unary *u = unary_of_task(task);
    struct buffer value = {0}, out = {0};
    struct key_version found;
    replog_error err;
    replog_status status = search(u, &err);
    if (status == REPLOG_ABORTED && rpc_call_is_open(u->call)) {
        read_workers_push(replica_read_workers(u->s->replica, READ_BULK), task);
    } else if (status == REPLOG_ABORTED) {
        unary_refuse(u, REPLOG_CANCELLED, "the call has ended");
    } else if (status || take_best(u, &value, &found, &err)) {
        unary_fail(u, &err);
    } else {
        get_encode_reply(
            &out, &(struct get_reply){
                      key_of(u), {value.data, value.size_bytes}, found.seq, found.expires_us});
        out.failed |= value.failed;
        unary_answer(u, &out);
    }
    buffer_free(&value);
}

/* ---- The calls */

/* Adds a hit for each partition. Returns false if it has ended the call. */
static bool find_partitions(struct unary *u, const struct replica_reply *reply) {
    replog_error err;
    uint32_t n;
    if (unary_is_refused(u, reply)) return false;
    replog_status status = names_count_partitions(u->s, topic_of(u), &n, &err);
    for (uint32_t i = 0; !status && i < n; i++) {
        const struct log_name name = topics_log_name(topic_of(u), i);
        const struct named_log *log =
            log_table_find(reply->read_index.logs, slice_of_text(name.text));
        if (!log) {
            status = error_caused(
                &err, REPLOG_NOT_FOUND, REPLOG_CAUSE_NO_LOG,
                "there is no log %s: see 'replog topic list' and 'replog topic create'", name.text);
            break;
        }
        const struct hit hit = {.time_ms = INT64_MIN,
                                .has_view = !log->state.no_kv,
                                .owed_seq = log->state.txns.owed_seq};
        buffer_append(&u->items, &hit, sizeof hit);
    }
    if (status) unary_fail(u, &err);
    return !status && unary_count_items(u);
}

static void ask_index(struct unary *u, struct slice log, uint64_t decided_seq) {
    unary_ask(u, &(struct core_event){.type = CORE_EV_READ_INDEX,
                                      .read_index = {.wait_applied = true,
                                                     .needs_names = true,
                                                     .log_hash = log_name_hash(log),
                                                     .decided_seq = decided_seq}});
}

/* Waits for the commits of each partition with transactions, and then begins the search. */
static void indexed(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    struct search *s = search_of(u);
    if (count_hits(u) ? unary_is_refused(u, reply) : !find_partitions(u, reply)) return;
    while (s->index < count_hits(u) && !hits_of(u)[s->index].owed_seq) s->index++;
    if (s->index < count_hits(u)) {
        const struct hit *hit = &hits_of(u)[s->index];
        ask_index(u, slice_of_text(topics_log_name(topic_of(u), s->index++).text),
                  hit->has_view ? 0 : hit->owed_seq);
        return;
    }
    s->index = 0;
    u->time_us = reply->read_index.time_us;
    unary_read_store(u, run);
}

void topic_get_begin(struct rpc_call *call, struct slice key) {
    struct unary *u =
        unary_new(call, (struct slice){NULL, sizeof(struct search) + key.size_bytes}, indexed);
    if (!u || !unary_requires(u, NEED_STORE)) return;
    memcpy(search_of(u) + 1, key.data, key.size_bytes);
    ask_index(u, (struct slice){0}, 0);
}

static void counted(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    struct buffer out = {0};
    if (!find_partitions(u, reply)) return;
    topic_encode_reply(&out, (uint32_t)count_hits(u));
    unary_answer(u, &out);
}

static void count_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    (void)bytes;
    (void)size_bytes;
    if (!topics_split_all(scope_log(call), &(struct slice){0})) {
        server_refuse_request(call, "give a topic in the field `log`, such as orders#*");
        return;
    }
    struct unary *u = unary_new(call, (struct slice){0}, counted);
    if (u && unary_requires(u, NEED_STORE)) ask_index(u, (struct slice){0}, 0);
}

const struct rpc_handlers count_partitions_handlers = {.message = count_message};
