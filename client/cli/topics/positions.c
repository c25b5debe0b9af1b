#include "client/cli/topics/positions.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "base/visible.h"

enum { MAX_POSITIONS = 1 << 24, TEXT_BYTES = 512 << 20, NAME_BYTES = 129 };

void positions_free(struct positions *all) {
    free(all->items);
    kafka_arena_free(&all->texts);
}

static bool keep_text(struct positions *all, struct slice *text) {
    if (!text->size_bytes) {
        *text = slice_of_text("");
        return true;
    }
    uint8_t *copy = kafka_allocate(&all->texts, text->size_bytes, 1);
    if (copy) text->data = memcpy(copy, text->data, text->size_bytes);
    return copy;
}

replog_status positions_add(struct positions *all, struct position p, replog_error *err) {
    bool is_same = all->n && slice_compare(all->items[all->n - 1].group, p.group) == 0;
    if (is_same) p.group = all->items[all->n - 1].group;
    all->texts.limit_bytes = TEXT_BYTES;
    if (all->n == MAX_POSITIONS || !(is_same || keep_text(all, &p.group)) ||
        !keep_text(all, &p.metadata) || !ARRAY_GROW(all->items, all->n, all->capacity))
        return error_set(
            err, REPLOG_RESOURCE_EXHAUSTED,
            "the offsets of the groups exceed the memory, or the limit of %d: delete unused groups",
            MAX_POSITIONS);
    all->items[all->n++] = p;
    return REPLOG_OK;
}

/* Each value follows one byte with its size. A longer one than a setting permits is cut. */
struct slice positions_pack(const struct share_values *values, struct kafka_arena *arena) {
    uint8_t bytes[SHARE_SETTINGS * SHARE_VALUE_BYTES];
    size_t n = 0;
    for (size_t i = 0; i < SHARE_SETTINGS; i++) {
        const uint8_t size = bytes[n++] = (uint8_t)min_u64(values->of[i].size_bytes, UINT8_MAX);
        if (size) memcpy(bytes + n, values->of[i].data, size);
        n += size;
    }
    uint8_t *copy = kafka_allocate(arena, n, 1);
    return copy ? (struct slice){memcpy(copy, bytes, n), n} : (struct slice){0};
}

/* The calls about one group. */
struct group_caller {
    struct kafka_caller k;
    char name[NAME_BYTES * VISIBLE_CHAR_BYTES];
};

static void open_group(struct group_caller *g, replog_client *client, uint32_t timeout_ms,
                       struct slice group) {
    char name[NAME_BYTES];
    (void)snprintf(name, sizeof name, "%.*s", (int)group.size_bytes, (const char *)group.data);
    visible_copy(g->name, sizeof g->name, name);
    g->k = kafka_caller_of(&(struct cli){.client = client, .timeout_ms = timeout_ms}, "group",
                           g->name);
}

static replog_status close_group(struct group_caller *g, replog_status status, replog_error *err) {
    if (status) *err = g->k.err;
    kafka_arena_free(&g->k.arena);
    return status;
}

/* ---- Fetching */

static replog_status fetch_group(struct positions *all, struct kafka_caller *k, struct slice group,
                                 bool is_shared, const char *topic) {
    struct kafka_offset_fetch_reply reply;
    struct share_values values;
    struct slice settings = {0};
    if (shares_fetch(k, is_shared, &(struct kafka_offset_fetch_request){.group_id = group}, &reply))
        return k->err.status;
    for (size_t i = 0; i < reply.topics.n; i++) {
        const struct kafka_committed_topic *t = &reply.topics.items[i];
        if (slice_compare(t->name, slice_of_text(topic)) != 0) continue;
        if (is_shared && shares_ask_values(k, group, &values)) return k->err.status;
        if (is_shared && !(settings = positions_pack(&values, &k->arena)).data)
            return error_no_memory(&k->err, "the settings of a group");
        for (size_t n = 0; n < t->partitions.n; n++) {
            const struct kafka_committed_partition *p = &t->partitions.items[n];
            const struct position found = {group, is_shared ? settings : p->metadata,
                                           (uint64_t)p->partition_index,
                                           (uint64_t)p->committed_offset, is_shared};
            if (p->committed_offset >= 0 && positions_add(all, found, &k->err))
                return k->err.status;
        }
    }
    return REPLOG_OK;
}

replog_status positions_fetch(struct positions *all, replog_client *client, uint32_t timeout_ms,
                              const char *topic, replog_error *err) {
    struct kafka_caller k = kafka_caller_of(
        &(struct cli){.client = client, .timeout_ms = timeout_ms}, "the groups of topic", topic);
    struct kafka_list_groups_reply listed;
    replog_status status =
        kafka_call_list_groups(&k, &(struct kafka_list_groups_request){0}, &listed);
    if (status) *err = k.err;
    for (size_t i = 0; !status && i < listed.groups.n; i++) {
        struct group_caller g;
        const struct slice group = listed.groups.items[i].group_id;
        const bool is_shared = shares_is_listed(&listed.groups.items[i]);
        open_group(&g, client, timeout_ms, group);
        status = close_group(&g, fetch_group(all, &g.k, group, is_shared, topic), err);
    }
    kafka_arena_free(&k.arena);
    return status;
}

/* ---- Committing */

/* Returns the offsets that a group has for the partitions of n positions, or NULL with k->err. */
static const struct kafka_committed_partition *read_back(struct kafka_caller *k, const char *name,
                                                         const struct position *p, size_t n) {
    struct kafka_numbered_topic topic = {.name = slice_of_text(name)};
    const struct kafka_offset_fetch_request request = {.group_id = p->group, .topics = {&topic, 1}};
    struct kafka_offset_fetch_reply reply;
    if (!KAFKA_FILL(&k->arena, topic.partitions, n)) {
        (void)error_no_memory(&k->err, "a request");
        return NULL;
    }
    for (size_t i = 0; i < n; i++)
        topic.partitions.items[i].partition_index = (int64_t)p[i].partition;
    if (shares_fetch(k, p->is_shared, &request, &reply)) return NULL;
    if (reply.topics.n == 1 && reply.topics.items->partitions.n == n)
        return reply.topics.items->partitions.items;
    (void)kafka_call_fail(k, REPLOG_INTERNAL, KAFKA_CALL_MALFORMED);
    return NULL;
}

static replog_status add_settings(struct kafka_caller *k, const struct position *p) {
    struct share_values present, missing = {0};
    const uint8_t *at = p->metadata.data;
    if (p->metadata.size_bytes == SHARE_SETTINGS) return REPLOG_OK; /* all values are empty */
    if (shares_ask_values(k, p->group, &present)) return k->err.status;
    for (size_t i = 0; i < SHARE_SETTINGS; i++, at += 1 + *at) {
        const struct slice value = {at + 1, *at};
        if (*at && !present.of[i].data)
            missing.of[i] = value;
        else if (*at && slice_compare(value, present.of[i]) != 0)
            fprintf(stderr, "replog: warning: group %s keeps its own value of %s in the target\n",
                    k->name, share_setting_rows[i].name);
    }
    return shares_set_values(k, p->group, &missing);
}

static replog_status commit_group(struct positions *all, struct kafka_caller *k, const char *name,
                                  const struct position *p, size_t n) {
    struct kafka_commit_topic topic = {.name = slice_of_text(name)};
    const struct kafka_offset_commit_request request = {
        p->group, .generation_id_or_member_epoch = -1, .topics = {&topic, 1}};
    const struct kafka_committed_partition *found = read_back(k, name, p, n);
    if (!found || (p->is_shared && add_settings(k, p))) return k->err.status;
    if (!KAFKA_FILL(&k->arena, topic.partitions, n)) return error_no_memory(&k->err, "a request");
    topic.partitions.n = 0;
    for (size_t i = 0; i < n; i++) {
        all->n_ahead += found[i].committed_offset > (int64_t)p[i].offset;
        if (found[i].committed_offset >= (int64_t)p[i].offset) continue;
        topic.partitions.items[topic.partitions.n++] = (struct kafka_commit_partition){
            (int64_t)p[i].partition, (int64_t)p[i].offset, -1, .committed_metadata = p[i].metadata};
    }
    if (!topic.partitions.n) return REPLOG_OK;
    if (shares_commit(k, p->is_shared, &request) || !(found = read_back(k, name, p, n)))
        return k->err.status;
    for (size_t i = 0; i < n; i++)
        if (found[i].committed_offset < (int64_t)p[i].offset)
            return kafka_call_fail(k, REPLOG_ABORTED,
                                   "another client has changed its offsets: stop that client");
    return REPLOG_OK;
}

replog_status positions_commit(struct positions *all, replog_client *client, uint32_t timeout_ms,
                               const char *topic, replog_error *err) {
    replog_status first = REPLOG_OK;
    for (size_t at = 0, end = 0; at < all->n; at = end) {
        const struct position *p = &all->items[at];
        struct group_caller g;
        replog_error why;
        while (end < all->n && slice_compare(all->items[end].group, p->group) == 0) end++;
        open_group(&g, client, timeout_ms, p->group);
        replog_status status = close_group(&g, commit_group(all, &g.k, topic, p, end - at), &why);
        all->n_groups += !status;
        if (status && !first) *err = why;
        if (!first) first = status;
        if (status && status != REPLOG_FAILED_PRECONDITION && status != REPLOG_PERMISSION_DENIED)
            break;
    }
    return first;
}
