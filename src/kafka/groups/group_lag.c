#include "kafka/groups/group_lag.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "base/hash.h"
#include "kafka/share_run.h"
#include "record/topic_names.h"

struct lag_members {
    struct group_lag group;
    struct kafka_stored_consumer_group epochs;
    struct buffer assignments; /* the client and the assignment of each member, as by put_sized */
};

static void forget_group(struct lag_walk *w) {
    buffer_free(&w->bytes);
    free(w->assigned.items);
    free(w->is_counted);
    w->assigned = (struct assignments){0};
    w->is_counted = NULL;
    w->group = (struct group_lag){0};
}

void lag_walk_free(struct lag_walk *w) {
    forget_group(w);
    while (w->n_early > 0) buffer_free(&w->early[--w->n_early].assignments);
    free(w->early);
}

uint64_t group_lag_id(const struct group_lag *group) {
    return hash64(group->name, strlen(group->name)) >> 16 | 1;
}

uint64_t lag_of(const struct lag_log *log, int64_t offset, bool is_assigned) {
    uint64_t next = offset >= 0   ? (uint64_t)offset
                    : is_assigned ? log->start_offset
                                  : log->end_offset;
    return log->end_offset - min_u64(next, log->end_offset);
}

struct partition_lag lag_of_share(const struct lag_log *log,
                                  const struct kafka_stored_share *share) {
    const uint64_t next = max_u64((uint64_t)share->next_offset, log->start_offset);
    struct partition_lag p = {share->log, (int64_t)next, .end_offset = log->end_offset};
    for (size_t i = share->runs.n; i-- > 0;) {
        const struct kafka_stored_run *run = &share->runs.items[i];
        const uint64_t first =
            max_u64((uint64_t)run->offset, run->fate == SHARE_WAITS ? log->start_offset : 0);
        const uint64_t end = (uint64_t)(run->offset + run->count);
        if (first >= end) continue;
        p.offset = (int64_t)first;
        p.n_open += end - first;
        p.n_failing += run->attempts ? end - first : 0;
    }
    p.lag = p.n_open + lag_of(log, (int64_t)next, false);
    return p;
}

static void put_sized(struct buffer *out, struct slice bytes) {
    buffer_u32(out, (uint32_t)bytes.size_bytes);
    if (bytes.size_bytes) buffer_append(out, bytes.data, bytes.size_bytes);
}

static struct slice sized_at(const struct buffer *in, size_t at) {
    return (struct slice){in->data + at + 4, get_u32(in->data + at)};
}

/* `assigned` is NULL if the partition has no owner. */
static void count(struct lag_walk *w, struct slice name, const struct lag_log *log, int64_t offset,
                  const struct assigned_partition *assigned) {
    const struct partition_lag p = {name,
                                    offset,
                                    log->end_offset,
                                    lag_of(log, offset, assigned != NULL),
                                    assigned ? assigned->member : 0,
                                    .client = assigned ? sized_at(&w->bytes, assigned->client_at)
                                                       : (struct slice){0}};
    w->group.lag += p.lag;
    w->group.position += offset > 0 ? (uint64_t)offset : 0;
    if (w->on_partition) w->on_partition(w->user, &p);
}

replog_status lag_walk_finish(struct lag_walk *w, replog_error *err) {
    for (size_t i = 0; i < w->assigned.n; i++) {
        if (w->is_counted[i]) continue;
        const struct log_name name =
            topics_log_name(w->assigned.items[i].topic, w->assigned.items[i].index);
        struct lag_log log;
        replog_status status = w->find_log(w->user, slice_of_text(name.text), &log, err);
        if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) return status;
        if (status == REPLOG_OK)
            count(w, slice_of_text(name.text), &log, -1, &w->assigned.items[i]);
    }
    if (w->group.name[0]) w->on_group(w->user, &w->group);
    forget_group(w);
    return REPLOG_OK;
}

/* Keeps an entry of KIP-848 until the stored_group follows. Returns false if out of memory. */
static bool keep_early(struct lag_walk *w, const struct group_record *r) {
    if (!w->n_early || slice_compare(r->name, slice_of_text(w->early[w->n_early - 1].group.name))) {
        if (!ARRAY_GROW(w->early, w->n_early, w->capacity)) return false;
        w->early[w->n_early] =
            (struct lag_members){.group.is_consumer_group = true, .epochs = r->consumer_group};
        memcpy(w->early[w->n_early++].group.name, r->name.data, r->name.size_bytes);
    }
    if (r->kind != RECORD_CONSUMER) return true;
    struct lag_members *e = &w->early[w->n_early - 1];
    struct buffer *out = &e->assignments;
    put_sized(out, r->consumer.instance.size_bytes ? r->consumer.instance : r->consumer.client);
    size_t at = out->size_bytes;
    e->group.n_members++;
    e->group.state = group_state_with(e->group.state, &e->epochs, &r->consumer);
    buffer_u32(out, 0);
    assignment_encode(&r->consumer, PARTITION_OWNED, out);
    if (!out->failed) put_u32(out->data + at, (uint32_t)(out->size_bytes - at - 4));
    return !out->failed;
}

static void list_assigned(struct lag_walk *w) {
    for (size_t at = 0, i = 0, member = 1; at < w->bytes.size_bytes; member++) {
        size_t next = at + 4 + sized_at(&w->bytes, at).size_bytes;
        (void)assignments_add(&w->assigned, sized_at(&w->bytes, next));
        for (; i < w->assigned.n; i++) {
            w->assigned.items[i].member = (uint32_t)member;
            w->assigned.items[i].client_at = (uint32_t)at;
        }
        at = next + 4 + sized_at(&w->bytes, next).size_bytes;
    }
}

/* Returns false if out of memory. */
static bool take_members(struct lag_walk *w, const struct kafka_stored_group *g) {
    w->group.n_members = g->members.n;
    w->group.state = g->members.n ? (enum group_state)g->state : GROUP_EMPTY;
    if (!group_has_consumers(g->type)) return true;
    for (size_t i = 0; i < g->members.n; i++) {
        const struct kafka_stored_member *m = &g->members.items[i];
        put_sized(&w->bytes, m->instance.size_bytes ? m->instance : m->client);
        put_sized(&w->bytes, m->assignment);
    }
    if (w->bytes.failed) return false;
    ARRAY_SKIP_WHILE(w->n_used, w->n_early,
                     strcmp(w->early[w->n_used].group.name, w->group.name) < 0);
    if (!g->members.n && w->n_used < w->n_early &&
        strcmp(w->early[w->n_used].group.name, w->group.name) == 0) {
        w->group = w->early[w->n_used].group;
        buffer_free(&w->bytes);
        w->bytes = w->early[w->n_used].assignments;
        w->early[w->n_used].assignments = (struct buffer){0};
    }
    list_assigned(w);
    assignments_sort(&w->assigned);
    w->is_counted = calloc(w->assigned.n + 1, sizeof *w->is_counted);
    return w->is_counted && !w->assigned.failed;
}

static replog_status take_offset(struct lag_walk *w, const struct group_record *r,
                                 replog_error *err) {
    struct log_name name = {0};
    struct assigned_partition p = {0};
    struct lag_log log;
    replog_status status = w->find_log(w->user, r->log, &log, err);
    if (status != REPLOG_OK || log.id != (uint64_t)r->offset.log_id)
        return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
    memcpy(name.text, r->log.data, r->log.size_bytes);
    const struct assigned_partition *assigned =
        topics_split_name(name.text, &p.topic, &p.index) ? assignments_find(&w->assigned, p) : NULL;
    if (assigned) w->is_counted[assigned - w->assigned.items] = true;
    count(w, r->log, &log, r->offset.offset, assigned);
    return REPLOG_OK;
}

static replog_status take_share(struct lag_walk *w, const struct group_record *r,
                                replog_error *err) {
    struct lag_log log;
    w->group.is_share_group = true;
    w->group.n_members += r->kind == RECORD_SHARE_MEMBER;
    w->group.state = w->group.n_members ? GROUP_STABLE : GROUP_EMPTY;
    if (r->kind != RECORD_SHARE) return REPLOG_OK;
    replog_status status = w->find_log(w->user, r->share.log, &log, err);
    if (status != REPLOG_OK || log.id != r->log_id)
        return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
    const struct partition_lag p = lag_of_share(&log, &r->share);
    w->group.lag += p.lag;
    w->group.n_open += p.n_open;
    w->group.n_failing += p.n_failing;
    w->group.position += p.end_offset - min_u64(p.lag, p.end_offset);
    if (w->on_partition) w->on_partition(w->user, &p);
    return REPLOG_OK;
}

replog_status lag_walk_take(struct lag_walk *w, const struct group_record *r, replog_error *err) {
    if (r->kind == RECORD_CONSUMER_GROUP || r->kind == RECORD_CONSUMER)
        return keep_early(w, r) ? REPLOG_OK : error_no_memory(err, "a group's assignments");
    if (r->kind == RECORD_GROUP || slice_compare(r->name, slice_of_text(w->group.name)) != 0) {
        replog_status status = lag_walk_finish(w, err);
        if (status != REPLOG_OK) return status;
        memcpy(w->group.name, r->name.data, r->name.size_bytes);
    }
    if (r->kind >= RECORD_SHARE_GROUP) return take_share(w, r, err);
    if (r->log.size_bytes) return take_offset(w, r, err);
    return take_members(w, &r->group) ? REPLOG_OK : error_no_memory(err, "a group's assignments");
}
