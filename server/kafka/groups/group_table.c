#include "server/kafka/groups/group_table.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "kafka/member_id.h"
#include "server/kafka/groups/group_store.h"

enum {
    QUEUE_BYTES = 8 << 20,
    BLOCK_BYTES = 256 << 10,
    HOUR_MS = 3600000,
    BARE_MS = 600000 /* the life of an empty group without offsets */
};

/* ---- The queue. A record has the sizes of its key and its value (4 each; 0: DELETE), and both. */

/* Begins a record, and returns its place. The caller appends the value. */
static size_t begin_record(struct group_table *t, struct named_group *g, struct slice log) {
    size_t at = t->queue.size_bytes;
    *(log.size_bytes ? &g->marks.offsets_bytes : &g->marks.members_bytes) =
        t->committed_bytes + at + 1;
    buffer_u32(&t->queue, (uint32_t)(g->name.size_bytes + 1 + log.size_bytes));
    buffer_u32(&t->queue, 0);
    group_record_put_key(&t->queue, g->name, log);
    return at;
}

static void end_record(struct group_table *t, size_t at) {
    if (t->queue.failed) return;
    uint8_t *head = t->queue.data + at;
    put_u32(head + 4, (uint32_t)(t->queue.size_bytes - at - 8 - get_u32(head)));
}

struct group_marks group_table_marks(const struct group_table *t, struct slice name) {
    const struct named_group *found = group_table_find(t, name);
    return found ? found->marks : t->deleted;
}

bool group_table_is_behind(const struct group_table *t) {
    return t->queue.size_bytes > QUEUE_BYTES;
}

size_t group_table_fill(const struct group_table *t, struct block_builder *b) {
    size_t at = 0;
    while (at < min_u64(t->queue.size_bytes, BLOCK_BYTES)) {
        const uint8_t *head = t->queue.data + at;
        struct slice key = {head + 8, get_u32(head)};
        struct slice value = {key.data + key.size_bytes, get_u32(head + 4)};
        if (block_add(b, value.size_bytes ? REPLOG_OP_PUT : REPLOG_OP_DELETE, key, value, NULL))
            break;
        at += 8 + key.size_bytes + value.size_bytes;
    }
    return at;
}

void group_table_committed(struct group_table *t, size_t size_bytes) {
    t->committed_bytes += size_bytes;
    t->queue.size_bytes -= size_bytes;
    memmove(t->queue.data, t->queue.data + size_bytes, t->queue.size_bytes);
    if (t->queue.size_bytes == 0 && !t->queue.failed) buffer_free(&t->queue);
}

/* ---- Sorted arrays of pointers to items that begin with their names */

/* Sets *at to the place of the name, and returns its item, or NULL. */
static void *search(const void *array, size_t n, struct slice name, size_t *at) {
    struct slice *const *items = array;
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, n, slice_compare(*items[i], name) < 0);
    *at = i;
    return i < n && slice_compare(*items[i], name) == 0 ? items[i] : NULL;
}

static void insert(void *array, size_t *n, size_t at, void *item) {
    void **items = array;
    memmove(items + at + 1, items + at, ((*n)++ - at) * sizeof *items);
    items[at] = item;
}

static void take_out(void *array, size_t *n, size_t at) {
    void **items = array;
    free(items[at]);
    memmove(items + at, items + at + 1, (--*n - at) * sizeof *items);
}

/* ---- Offsets */

static size_t offset_bytes(struct slice log, const struct kafka_stored_offset *is) {
    return sizeof(struct group_offset) + log.size_bytes + 1 + is->metadata.size_bytes;
}

const struct group_offset *group_table_offset(const struct named_group *g, struct slice log) {
    return g ? search(g->offsets, g->n_offsets, log, &(size_t){0}) : NULL;
}

static void remove_offset(struct group_table *t, struct named_group *g, size_t at) {
    t->size_bytes -= offset_bytes(g->offsets[at]->log, &g->offsets[at]->is);
    take_out(g->offsets, &g->n_offsets, at);
}

/* Returns false if out of memory. */
static bool set_offset(struct group_table *t, struct named_group *g, struct slice log,
                       const struct kafka_stored_offset *is) {
    size_t at;
    struct group_offset *o =
        ARRAY_GROW(g->offsets, g->n_offsets, g->capacity) ? calloc(1, offset_bytes(log, is)) : NULL;
    if (!o) return false;
    uint8_t *bytes = (uint8_t *)(o + 1);
    *o = (struct group_offset){{memcpy(bytes, log.data, log.size_bytes), log.size_bytes}, *is};
    o->is.metadata.data = bytes += log.size_bytes + 1;
    if (is->metadata.size_bytes) memcpy(bytes, is->metadata.data, is->metadata.size_bytes);
    if (search(g->offsets, g->n_offsets, log, &at)) remove_offset(t, g, at);
    insert(g->offsets, &g->n_offsets, at, o);
    t->size_bytes += offset_bytes(log, is);
    return true;
}

/* An idle consumer commits the same offsets again and again. */
bool group_table_commit(struct group_table *t, struct named_group *g, struct slice log,
                        const struct kafka_stored_offset *is, uint64_t now_ms) {
    const struct group_offset *old = group_table_offset(g, log);
    g->used_ms = now_ms;
    g->group.is_dirty |= g->group.idle_hours > 0;
    g->group.idle_hours = 0;
    group_table_note(t, g);
    if (old && old->is.log_id == is->log_id && old->is.offset == is->offset &&
        slice_compare(old->is.metadata, is->metadata) == 0)
        return true;
    bool grows = !old || is->metadata.size_bytes > old->is.metadata.size_bytes;
    if ((grows && t->size_bytes + offset_bytes(log, is) > GROUPS_OFFSETS_BYTES) ||
        !set_offset(t, g, log, is))
        return false;
    size_t at = begin_record(t, g, log);
    kafka_encode(&kafka_stored_offset_type, 0, is, &t->queue);
    end_record(t, at);
    return true;
}

void group_table_forget(struct group_table *t, struct named_group *g, struct slice log) {
    size_t at;
    if (!search(g->offsets, g->n_offsets, log, &at)) return;
    (void)begin_record(t, g, log);
    remove_offset(t, g, at);
}

/* ---- Groups */

struct named_group *group_table_find(const struct group_table *t, struct slice name) {
    return search(t->groups, t->n, name, &(size_t){0});
}

static struct named_group *find_or_add(struct group_table *t, struct slice name, uint64_t now_ms) {
    size_t at;
    struct named_group *g = search(t->groups, t->n, name, &at);
    if (g || !ARRAY_GROW(t->groups, t->n, t->capacity)) return g;
    if (!(g = calloc(1, sizeof *g + name.size_bytes))) return NULL;
    g->name = (struct slice){memcpy(g + 1, name.data, name.size_bytes), name.size_bytes};
    g->used_ms = now_ms;
    g->marks = t->deleted;
    insert(t->groups, &t->n, at, g);
    return g;
}

struct named_group *group_table_add(struct group_table *t, struct slice name, uint64_t now_ms) {
    return t->n < GROUPS_MAX ? find_or_add(t, name, now_ms) : group_table_find(t, name);
}

bool group_table_guard(struct group_table *t, struct slice name, struct slice member,
                       uint64_t now_ms) {
    if (!member_id_is_foreign(member, t->cluster_id)) return false;
    struct named_group *g = group_table_add(t, name, now_ms);
    if (g) g->guarded_ms = now_ms + GROUPS_GUARD_MS;
    return true;
}

void group_table_note(struct group_table *t, struct named_group *g) {
    size_t size_bytes = g->group.size_bytes;
    t->size_bytes += size_bytes - g->counted_bytes;
    g->counted_bytes = size_bytes;
    t->needs_review |= g->group.has_resumed;
    if (!g->group.is_dirty) return;
    size_t at = begin_record(t, g, (struct slice){0});
    kafka_group_encode(&g->group, &t->queue);
    end_record(t, at);
}

static void remove_group(struct group_table *t, size_t at) {
    struct named_group *g = t->groups[at];
    while (g->n_offsets > 0) remove_offset(t, g, g->n_offsets - 1);
    free(g->offsets);
    kafka_group_free(&g->group);
    t->size_bytes -= g->counted_bytes;
    take_out(t->groups, &t->n, at);
}

void group_table_delete(struct group_table *t, struct named_group *g) {
    size_t at;
    for (size_t i = 0; i < g->n_offsets; i++) (void)begin_record(t, g, g->offsets[i]->log);
    (void)begin_record(t, g, (struct slice){0});
    t->deleted.members_bytes = g->marks.members_bytes;
    t->deleted.offsets_bytes = max_u64(t->deleted.offsets_bytes, g->marks.offsets_bytes);
    if (search(t->groups, t->n, g->name, &at)) remove_group(t, at);
}

void group_table_free(struct group_table *t) {
    while (t->n > 0) remove_group(t, t->n - 1);
    free(t->groups);
    buffer_free(&t->queue);
    *t = (struct group_table){0};
}

/* Idle hours are counted and stored one by one. So neither a wrong clock nor a time in which the
 * cluster was down deletes offsets. */
void group_table_tick(struct group_table *t, uint64_t now_ms) {
    for (size_t i = t->n; i-- > 0 && !group_table_is_behind(t);) {
        struct named_group *g = t->groups[i];
        if (g->group.state != GROUP_EMPTY) g->used_ms = now_ms;
        kafka_group_tick(&g->group, now_ms);
        bool has_idled = now_ms >= g->used_ms + (g->n_offsets ? HOUR_MS : BARE_MS);
        if (has_idled && (g->n_offsets == 0 || ++g->group.idle_hours >= GROUPS_MAX_IDLE_HOURS)) {
            group_table_delete(t, g);
            continue;
        }
        if (has_idled) g->used_ms = now_ms;
        g->group.is_dirty |= has_idled;
        group_table_note(t, g);
    }
}

void group_table_prune(struct group_table *t, const struct topics *topics, uint64_t seq) {
    for (size_t i = 0; i < t->n; i++)
        for (size_t k = t->groups[i]->n_offsets; k-- > 0;) {
            const struct group_offset *o = t->groups[i]->offsets[k];
            const struct topic_log *log = topics_find(topics, o->log);
            uint64_t id = (uint64_t)o->is.log_id;
            if (id <= seq && (!log || log->id != id)) group_table_forget(t, t->groups[i], o->log);
        }
}

static size_t count_partitions(const void *topics, struct slice name) {
    const struct topic_log *first = topics_is_name(name) ? topics_find(topics, name) : NULL;
    return first ? topics_count_partitions(first) : 0;
}

void group_table_review(struct group_table *t, const struct topics *topics, uint64_t now_ms) {
    t->needs_review = false;
    for (size_t i = 0; i < t->n; i++) {
        kafka_group_review(&t->groups[i]->group, count_partitions, topics, now_ms);
        group_table_note(t, t->groups[i]);
    }
}

/* ---- Loading */

struct loading {
    struct group_table *table;
    uint64_t now_ms;
};

static replog_status load_record(void *user, const struct group_record *r, replog_error *err) {
    const struct loading *l = user;
    struct named_group *g = find_or_add(l->table, r->name, l->now_ms);
    if (!g || !(r->log.size_bytes ? set_offset(l->table, g, r->log, &r->offset)
                                  : kafka_group_load(&g->group, &r->group, l->now_ms)))
        return error_no_memory(err, "the groups");
    if (!r->log.size_bytes && kafka_group_drop_foreign(&g->group, l->table->cluster_id, l->now_ms))
        g->guarded_ms = l->now_ms + GROUPS_GUARD_MS;
    group_table_note(l->table, g);
    return REPLOG_OK;
}

replog_status group_table_load(struct group_table *t, struct store *store, uint64_t now_ms,
                               replog_error *err) {
    return group_store_each(store, load_record, &(struct loading){t, now_ms}, err);
}
