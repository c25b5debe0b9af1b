#include "server/kafka/groups/group_table.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "base/error.h"
#include "kafka/groups/member_id.h"
#include "server/kafka/groups/group_store.h"
#include "server/kafka/groups/sorted.h"

enum {
    HOUR_MS = 3600000,
    BARE_MS = 600000 /* the life of an empty group without offsets */
};

/* ---- Records */

/* Queues a record of a group, or the deletion of its key. */
static void write_record(struct group_table *t, struct named_group *g, struct group_record r,
                         bool exists) {
    r.name = g->name;
    group_record_put_key(journal_key(t->journal), &r);
    struct buffer *value = journal_value(t->journal);
    if (exists && r.kind == RECORD_GROUP) kafka_group_encode(&g->group, value);
    if (exists && r.kind != RECORD_GROUP) group_record_put_value(value, &r);
    *(r.kind == RECORD_OFFSET ? &g->marks.offsets_bytes : &g->marks.members_bytes) =
        journal_end(t->journal);
}

static void write_consumers(struct group_table *t, struct named_group *g) {
    struct consumer_group *c = &g->consumers;
    for (size_t i = 0; i < c->n_seats && !c->failed; i++) {
        struct group_consumer *m = &c->seats[i];
        if (!m->is_dirty) continue;
        struct kafka_arena arena = {.limit_bytes = CONSUMER_GROUP_MAX_BYTES};
        const struct group_record r = {RECORD_CONSUMER, .seat = i + 1,
                                       .consumer = consumer_group_describe(c, m, &arena)};
        write_record(t, g, r, m->bytes != NULL);
        m->is_dirty = false;
        c->failed |= arena.failed;
        kafka_arena_free(&arena);
    }
    const struct kafka_stored_consumer_group epochs = c->stored;
    if (c->is_dirty)
        write_record(t, g, (struct group_record){RECORD_CONSUMER_GROUP, .consumer_group = epochs},
                     true);
    c->is_dirty = false;
    t->journal->queue.failed |= c->failed;
    if (c->n_members == 0) consumer_group_free(c);
    c->stored = epochs;
}

/* Makes a group a classic one. */
static void forget_consumers(struct group_table *t, struct named_group *g) {
    if (group_is_classic(g)) return;
    for (size_t i = 0; i < g->consumers.n_seats; i++)
        if (g->consumers.seats[i].bytes || g->consumers.seats[i].is_dirty)
            write_record(t, g, (struct group_record){RECORD_CONSUMER, .seat = i + 1}, false);
    write_record(t, g, (struct group_record){.kind = RECORD_CONSUMER_GROUP}, false);
    consumer_group_free(&g->consumers);
}

struct group_marks group_table_marks(const struct group_table *t, struct slice name) {
    const struct named_group *found = group_table_find(t, name);
    return found ? found->marks : t->deleted;
}

/* ---- Offsets */

static size_t offset_bytes(struct slice log, const struct kafka_stored_offset *stored) {
    return sizeof(struct group_offset) + log.size_bytes + 1 + stored->metadata.size_bytes;
}

const struct group_offset *group_table_offset(const struct named_group *g, struct slice log) {
    return g ? sorted_search(g->offsets, g->n_offsets, log, &(size_t){0}) : NULL;
}

static void remove_offset(struct group_table *t, struct named_group *g, size_t at) {
    t->size_bytes -= offset_bytes(g->offsets[at]->log, &g->offsets[at]->stored);
    sorted_remove(g->offsets, &g->n_offsets, at);
}

/* Returns false if out of memory. */
static bool set_offset(struct group_table *t, struct named_group *g, struct slice log,
                       const struct kafka_stored_offset *stored) {
    size_t at;
    struct group_offset *o = ARRAY_GROW(g->offsets, g->n_offsets, g->capacity)
                                 ? calloc(1, offset_bytes(log, stored))
                                 : NULL;
    if (!o) return false;
    uint8_t *bytes = (uint8_t *)(o + 1);
    *o = (struct group_offset){{memcpy(bytes, log.data, log.size_bytes), log.size_bytes}, *stored};
    o->stored.metadata.data = bytes += log.size_bytes + 1;
    if (stored->metadata.size_bytes)
        memcpy(bytes, stored->metadata.data, stored->metadata.size_bytes);
    if (sorted_search(g->offsets, g->n_offsets, log, &at)) remove_offset(t, g, at);
    sorted_insert(g->offsets, &g->n_offsets, at, o);
    t->size_bytes += offset_bytes(log, stored);
    return true;
}

static void note_use(struct named_group *g, uint64_t now_ms) {
    g->used_ms = now_ms;
    g->group.is_dirty |= g->group.idle_hours > 0;
    g->group.idle_hours = 0;
}

/* An unchanged offset needs no record. Idle consumers commit the same offsets again and again. */
bool group_table_commit(struct group_table *t, struct named_group *g, struct slice log,
                        const struct kafka_stored_offset *stored, uint64_t now_ms) {
    const struct group_offset *old = group_table_offset(g, log);
    note_use(g, now_ms);
    if (g->group.is_dirty) group_table_note(t, g);
    if (old && old->stored.log_id == stored->log_id && old->stored.offset == stored->offset &&
        old->stored.rank == stored->rank &&
        slice_compare(old->stored.metadata, stored->metadata) == 0)
        return true;
    bool grows = group_offset_grows(old, stored);
    if ((grows && t->size_bytes + offset_bytes(log, stored) > GROUPS_OFFSETS_BYTES) ||
        !set_offset(t, g, log, stored))
        return false;
    write_record(t, g, (struct group_record){RECORD_OFFSET, .log = log, .offset = *stored}, true);
    return true;
}

void group_table_forget(struct group_table *t, struct named_group *g, struct slice log) {
    size_t at;
    if (!sorted_search(g->offsets, g->n_offsets, log, &at)) return;
    write_record(t, g, (struct group_record){RECORD_OFFSET, .log = log}, false);
    remove_offset(t, g, at);
}

/* ---- Groups */

struct named_group *group_table_find(const struct group_table *t, struct slice name) {
    return sorted_search(t->groups, t->n, name, &(size_t){0});
}

static struct named_group *find_or_add(struct group_table *t, struct slice name, uint64_t now_ms) {
    size_t at;
    struct named_group *g = sorted_search(t->groups, t->n, name, &at);
    if (g || !ARRAY_GROW(t->groups, t->n, t->capacity)) return g;
    if (!(g = calloc(1, sizeof *g + name.size_bytes))) return NULL;
    g->name = (struct slice){memcpy(g + 1, name.data, name.size_bytes), name.size_bytes};
    g->used_ms = now_ms;
    g->marks = t->deleted;
    sorted_insert(t->groups, &t->n, at, g);
    return g;
}

struct named_group *group_table_add(struct group_table *t, struct slice name, uint64_t now_ms) {
    return t->n < GROUPS_MAX ? find_or_add(t, name, now_ms) : group_table_find(t, name);
}

void group_table_begin_guard(struct group_table *t, struct slice name, uint64_t now_ms) {
    struct named_group *g = group_table_add(t, name, now_ms);
    if (g) g->guarded_ms = now_ms + GROUPS_GUARD_MS;
}

bool group_table_guard(struct group_table *t, struct slice name, struct slice member,
                       uint64_t now_ms) {
    if (!member_id_is_foreign(member, t->cluster_id)) return false;
    group_table_begin_guard(t, name, now_ms);
    return true;
}

void group_table_note(struct group_table *t, struct named_group *g) {
    const struct consumer_group *c = &g->consumers;
    if (g->group.is_dirty) write_record(t, g, (struct group_record){.kind = RECORD_GROUP}, true);
    if (g->group.n > 0) forget_consumers(t, g);
    if (!group_is_classic(g)) write_consumers(t, g);
    size_t size_bytes =
        g->group.size_bytes + c->members_bytes + c->topics_bytes + c->n_seats * sizeof *c->seats;
    t->size_bytes += size_bytes - g->counted_bytes;
    g->counted_bytes = size_bytes;
    t->needs_review |= g->group.has_resumed || (c->n_classic > 0 && !c->is_reviewed);
}

void group_table_note_consumers(struct group_table *t, struct named_group *g, uint64_t now_ms) {
    (void)mixed_group_downgrade(&g->consumers, &g->group, now_ms);
    group_table_note(t, g);
}

/* An upgrade takes effect with its last record, the empty stored_group. */
void group_table_note_join(struct group_table *t, struct named_group *g, uint64_t now_ms) {
    g->guarded_ms = 0;
    g->used_ms = now_ms;
    if (g->consumers.n_members == 0) return;
    bool upgrades = g->group.n > 0;
    if (upgrades) write_consumers(t, g);
    if (upgrades || g->group.idle_hours || !group_has_consumers(group_text_slice(&g->group.type))) {
        kafka_group_free(&g->group);
        g->group = (struct kafka_group){.generation = g->group.generation,
                                        .type = {sizeof "consumer" - 1, "consumer"},
                                        .is_dirty = true};
    }
}

static size_t find_topic(const void *topics, struct slice name, uint64_t *log_id) {
    const struct topic_log *first = topics_is_name(name) ? topics_find(topics, name) : NULL;
    if (first) *log_id = first->id;
    return first ? min_u64(topics_count_partitions(first), REPLOG_MAX_LOGS) : 0;
}

struct topic_catalog group_table_catalog(const struct group_table *t, const struct topics *topics) {
    return (struct topic_catalog){find_topic, topics, topics->version,
                                  t->size_bytes > GROUPS_MAX_BYTES};
}

static void remove_group(struct group_table *t, size_t at) {
    struct named_group *g = t->groups[at];
    while (g->n_offsets > 0) remove_offset(t, g, g->n_offsets - 1);
    free(g->offsets);
    while (g->n_holds > 0) sorted_remove(g->holds, &g->n_holds, g->n_holds - 1);
    free(g->holds);
    kafka_group_free(&g->group);
    consumer_group_free(&g->consumers);
    t->size_bytes -= g->counted_bytes;
    sorted_remove(t->groups, &t->n, at);
}

void group_table_delete(struct group_table *t, struct named_group *g) {
    size_t at;
    for (size_t i = 0; i < g->n_offsets; i++)
        write_record(t, g, (struct group_record){RECORD_OFFSET, .log = g->offsets[i]->log}, false);
    forget_consumers(t, g);
    write_record(t, g, (struct group_record){.kind = RECORD_GROUP}, false);
    t->deleted.members_bytes = g->marks.members_bytes;
    t->deleted.offsets_bytes = max_u64(t->deleted.offsets_bytes, g->marks.offsets_bytes);
    if (sorted_search(t->groups, t->n, g->name, &at)) remove_group(t, at);
}

/* ---- Offsets in open transactions */

struct group_hold {
    struct slice log; /* must be the first field */
    size_t n;
    int64_t rank; /* no pending offset has a higher one */
};

size_t group_table_pending_bytes(const struct kafka_pending_offset *o) {
    return sizeof *o + o->group.size_bytes + o->log.size_bytes + o->metadata.size_bytes;
}

bool group_table_is_held(const struct named_group *g, struct slice log) {
    return g && sorted_search(g->holds, g->n_holds, log, &(size_t){0});
}

bool group_table_forget_pending(struct named_group *g, struct slice log) {
    size_t at;
    if (!sorted_search(g->holds, g->n_holds, log, &at)) return false;
    sorted_remove(g->holds, &g->n_holds, at);
    return true;
}

int64_t group_table_last_rank(const struct named_group *g, struct slice log) {
    const struct group_hold *hold =
        g ? sorted_search(g->holds, g->n_holds, log, &(size_t){0}) : NULL;
    const struct group_offset *o = group_table_offset(g, log);
    int64_t rank = o ? o->stored.rank : 0;
    return hold && hold->rank > rank ? hold->rank : rank;
}

bool group_table_hold(struct group_table *t, const struct kafka_pending_offset *o,
                      uint64_t now_ms) {
    struct named_group *g = group_table_add(t, o->group, now_ms);
    size_t at;
    if (!g || !ARRAY_GROW(g->holds, g->n_holds, g->holds_capacity)) return false;
    struct group_hold *hold = sorted_search(g->holds, g->n_holds, o->log, &at);
    if (!hold) {
        if (!(hold = calloc(1, sizeof *hold + o->log.size_bytes))) return false;
        hold->log =
            (struct slice){memcpy(hold + 1, o->log.data, o->log.size_bytes), o->log.size_bytes};
        sorted_insert(g->holds, &g->n_holds, at, hold);
    }
    hold->n++;
    if (o->rank > hold->rank) hold->rank = o->rank;
    t->size_bytes += group_table_pending_bytes(o);
    note_use(g, now_ms);
    return true;
}

void group_table_release(struct group_table *t, const struct kafka_pending_offset *o,
                         bool commits) {
    struct named_group *g = group_table_find(t, o->group);
    size_t at;
    struct group_hold *hold = g ? sorted_search(g->holds, g->n_holds, o->log, &at) : NULL;
    CHECK(hold);
    const struct kafka_stored_offset stored = {o->log_id, o->offset, o->metadata,
                                               hold->n > 1 ? o->rank : 0};
    if (--hold->n == 0) sorted_remove(g->holds, &g->n_holds, at);
    t->size_bytes -= group_table_pending_bytes(o);
    g->marks.offsets_bytes = journal_mark(t->journal); /* a later leader may lack an abort */
    const struct group_offset *old = group_table_offset(g, o->log);
    bool is_overtaken = old && (old->stored.log_id == o->log_id ? old->stored.rank >= o->rank
                                                                : old->stored.log_id > o->log_id);
    if (!commits || is_overtaken) return;
    t->journal->queue.failed |= !set_offset(t, g, o->log, &stored);
    write_record(t, g, (struct group_record){RECORD_OFFSET, .log = o->log, .offset = stored}, true);
}

/* ---- The table's type */

static void init(void *table, struct journal *journal, uint64_t cluster_id) {
    *(struct group_table *)table =
        (struct group_table){journal, cluster_id, .retention_ms = UINT64_MAX};
}

static void free_groups(void *table) {
    struct group_table *t = table;
    while (t->n > 0) remove_group(t, t->n - 1);
    free(t->groups);
}

/* Idle hours are counted and stored one by one. So neither a wrong clock nor a time in which the
 * cluster was down deletes offsets. The count ends after seven years: a longer retention never
 * ends. */
static bool tick(void *table, uint64_t now_ms) {
    struct group_table *t = table;
    for (size_t i = t->n; i-- > 0 && !journal_is_behind(t->journal);) {
        struct named_group *g = t->groups[i];
        if (!group_is_empty(g) || g->n_holds) g->used_ms = now_ms;
        kafka_group_tick(&g->group, now_ms);
        consumer_group_tick(&g->consumers, now_ms);
        uint64_t idle_ms = now_ms - min_u64(g->used_ms, now_ms);
        uint64_t total_ms = g->group.idle_hours * (uint64_t)HOUR_MS + min_u64(idle_ms, HOUR_MS);
        if (idle_ms > 0 && (g->n_offsets ? total_ms >= t->retention_ms : idle_ms >= BARE_MS)) {
            group_table_delete(t, g);
            continue;
        }
        bool has_idled = idle_ms >= HOUR_MS && g->group.idle_hours < UINT16_MAX;
        if (has_idled) g->used_ms = now_ms;
        g->group.idle_hours += has_idled;
        g->group.is_dirty |= has_idled;
        group_table_note_consumers(t, g, now_ms);
    }
    return t->needs_review;
}

/* Deletes the offsets of deleted logs. The offsets of logs that were created after `seq` stay. */
static void prune(struct group_table *t, const struct topics *topics, uint64_t seq) {
    for (size_t i = 0; i < t->n; i++)
        for (size_t k = t->groups[i]->n_offsets; k-- > 0;) {
            const struct group_offset *o = t->groups[i]->offsets[k];
            const struct topic_log *log = topics_find(topics, o->log);
            uint64_t id = (uint64_t)o->stored.log_id;
            if (id <= seq && (!log || log->id != id)) group_table_forget(t, t->groups[i], o->log);
        }
}

static size_t count_partitions(const void *topics, struct slice name) {
    return find_topic(topics, name, &(uint64_t){0});
}

static void review(void *table, const struct topics *topics, uint64_t seq, uint64_t now_ms) {
    struct group_table *t = table;
    prune(t, topics, seq);
    t->needs_review = false;
    for (size_t i = 0; i < t->n; i++) {
        struct named_group *g = t->groups[i];
        const struct topic_catalog catalog = group_table_catalog(t, topics);
        kafka_group_review(&g->group, count_partitions, topics, now_ms);
        /* Classic members send nothing that follows the topics. */
        if (g->consumers.n_classic > 0) consumer_group_review(&g->consumers, &catalog, now_ms);
        group_table_note(t, g);
    }
}

/* Drops the members that have joined in another cluster. The first review stores that. Returns
 * false if out of memory. */
static bool load_record(struct group_table *t, const struct group_record *r, uint64_t now_ms) {
    struct named_group *g = find_or_add(t, r->name, now_ms);
    if (!g) return false;
    if (r->kind == RECORD_OFFSET) return set_offset(t, g, r->log, &r->offset);
    if (r->kind == RECORD_GROUP && !kafka_group_load(&g->group, &r->group, now_ms)) return false;
    if (g->group.n > 0) forget_consumers(t, g);
    if (r->kind == RECORD_GROUP ? kafka_group_drop_foreign(&g->group, t->cluster_id, now_ms)
                                : !consumer_group_load(&g->consumers, r, t->cluster_id, now_ms))
        g->guarded_ms = now_ms + GROUPS_GUARD_MS;
    return !g->consumers.failed;
}

static replog_status load(void *table, struct slice key, struct slice value, uint64_t now_ms,
                          replog_error *err) {
    struct kafka_arena arena = {0};
    struct group_record r;
    replog_status status = group_store_decode(key, value, &arena, &r, err);
    if (!status && !load_record(table, &r, now_ms)) status = error_no_memory(err, "the groups");
    kafka_arena_free(&arena);
    return status;
}

const struct table_type group_table_type = {group_record_has_key, init, load, review, tick,
                                            free_groups};
