#include "client/cli/topics/group_view.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "client/cli/topics/shares.h"

static void add(struct group_view *v, const char *only_topic, struct group_position p) {
    if (only_topic && slice_compare(p.topic, slice_of_text(only_topic)) != 0) return;
    v->failed |= !ARRAY_GROW(v->positions, v->n, v->capacity);
    if (!v->failed) v->positions[v->n++] = p;
}

static void add_assigned(struct group_view *v, const char *topic,
                         const struct kafka_described_member *m) {
    struct assignments a = {0};
    (void)assignments_add(&a, m->member_assignment);
    for (size_t i = 0; i < a.n; i++)
        add(v, topic, (struct group_position){a.items[i].topic, a.items[i].index, -1, .owner = m});
    v->failed |= a.failed;
    free(a.items);
}

static replog_status load_sharers(struct group_view *v, struct kafka_caller *k,
                                  struct slice group) {
    const struct kafka_share_group_describe_request request = {
        .group_ids = {&(struct kafka_name){group}, 1}};
    struct kafka_share_group_describe_reply reply;
    if (kafka_call_share_group_describe(k, &request, &reply)) return k->err.status;
    if (reply.groups.n != 1) return kafka_call_fail(k, REPLOG_INTERNAL, KAFKA_CALL_MALFORMED);
    const struct kafka_described_share_group *g = reply.groups.items;
    v->group.group_state = g->group_state;
    v->group.protocol_data = g->assignor_name;
    if (!KAFKA_FILL(&k->arena, v->group.members, g->members.n))
        return error_no_memory(&k->err, "a group");
    for (size_t i = 0; i < g->members.n; i++) {
        const struct kafka_described_sharer *m = &g->members.items[i];
        v->group.members.items[i] = (struct kafka_described_member){
            .member_id = m->member_id, .client_id = m->client_id, .client_host = m->client_host};
    }
    return REPLOG_OK;
}

/* DescribeGroups reports a share group as missing. Older members know only ListGroups. */
static replog_status load_shared(struct group_view *v, struct kafka_caller *k, struct slice group,
                                 const char *topic) {
    const struct kafka_list_groups_request request = {
        .types_filter = {&(struct kafka_name){slice_of_text("share")}, 1}};
    struct kafka_list_groups_reply all;
    if (kafka_call_list_groups(k, &request, &all)) return k->err.status;
    for (size_t i = 0; i < all.groups.n; i++)
        v->is_shared |= slice_equals(all.groups.items[i].group_id, group);
    if (!(v->exists = v->is_shared)) return REPLOG_OK;
    struct kafka_asked_share_group asked = {.group_id = group};
    struct kafka_describe_share_group_offsets_reply reply;
    if (load_sharers(v, k, group) ||
        kafka_call_describe_share_group_offsets(
            k, &(struct kafka_describe_share_group_offsets_request){{&asked, 1}}, &reply))
        return k->err.status;
    for (size_t i = 0; reply.groups.n && i < reply.groups.items->topics.n; i++) {
        const struct kafka_shared_topic *t = &reply.groups.items->topics.items[i];
        for (size_t n = 0; n < t->partitions.n; n++) {
            const struct kafka_shared_partition *p = &t->partitions.items[n];
            add(v, topic,
                (struct group_position){t->topic_name, (uint64_t)p->partition_index,
                                        p->start_offset, .lag = p->lag});
        }
    }
    return REPLOG_OK;
}

replog_status group_view_load(struct group_view *v, struct kafka_caller *k, struct slice group,
                              const char *topic) {
    const struct kafka_describe_groups_request request = {
        .groups = {&(struct kafka_name){group}, 1}};
    struct kafka_describe_groups_reply described;
    struct kafka_offset_fetch_reply fetched;
    if (kafka_call_describe_groups(k, &request, &described) ||
        kafka_call_offset_fetch(k, &(struct kafka_offset_fetch_request){.group_id = group},
                                &fetched))
        return k->err.status;
    if (described.groups.n != 1) return kafka_call_fail(k, REPLOG_INTERNAL, KAFKA_CALL_MALFORMED);
    v->group = described.groups.items[0];
    v->exists = slice_compare(v->group.group_state, slice_of_text("Dead")) != 0;
    if (!v->exists && load_shared(v, k, group, topic)) return k->err.status;
    for (size_t i = 0; i < v->group.members.n && group_has_consumers(v->group.protocol_type); i++)
        add_assigned(v, topic, &v->group.members.items[i]);
    for (size_t i = 0; i < fetched.topics.n; i++) {
        const struct kafka_committed_topic *t = &fetched.topics.items[i];
        for (size_t n = 0; n < t->partitions.n; n++)
            add(v, topic,
                (struct group_position){t->name, (uint64_t)t->partitions.items[n].partition_index,
                                        .offset = t->partitions.items[n].committed_offset});
    }
    return v->failed ? error_no_memory(&k->err, "a group") : REPLOG_OK;
}

static int compare(const void *left, const void *right) {
    const struct group_position *a = left, *b = right;
    int order = slice_compare(a->topic, b->topic);
    return order ? order : (a->index > b->index) - (a->index < b->index);
}

/* Sorts the positions, and leaves one for each partition. */
static void merge(struct group_view *v) {
    if (v->n == 0) return;
    qsort(v->positions, v->n, sizeof *v->positions, compare);
    struct group_position *last = v->positions;
    for (const struct group_position *p = last + 1; p < v->positions + v->n; p++) {
        if (compare(last, p) != 0) *++last = *p;
        if (p->offset >= 0) last->offset = p->offset;
        if (p->offset >= 0) last->lag = p->lag;
        if (p->owner) last->owner = p->owner;
    }
    v->n = (size_t)(last + 1 - v->positions);
}

void group_view_measure(struct group_view *v, const struct catalog *catalog) {
    merge(v);
    for (size_t i = 0; i < v->n; i++) {
        struct group_position *p = &v->positions[i];
        const struct listed_log *log = catalog_partition(catalog, p->topic, p->index);
        if (log) p->log = catalog_offsets(log);
        if (!log || (p->offset < 0 && !p->owner))
            p->lag = -1;
        else if (!v->is_shared)
            p->lag = (int64_t)lag_of(&p->log, p->offset, true);
        if (p->lag > 0) v->lag += p->lag;
    }
}

replog_status group_view_complete(struct group_view *v, struct kafka_caller *k,
                                  const struct catalog *catalog, const char *topic) {
    if (topic) add(v, NULL, (struct group_position){slice_of_text(topic), .offset = -1});
    merge(v);
    for (size_t i = 0, n = v->n; i < n; i++) {
        const struct slice name = v->positions[i].topic;
        if (i > 0 && slice_compare(name, v->positions[i - 1].topic) == 0) continue;
        for (uint64_t index = catalog_count(catalog, name); index-- > 0;)
            add(v, NULL, (struct group_position){name, index, .offset = -1});
    }
    group_view_measure(v, catalog);
    return v->failed ? error_no_memory(&k->err, "a group") : REPLOG_OK;
}
