#include "client/cli/topics/shares.h"

#include "base/error.h"
#include "kafka/settings.h"

bool shares_as_offsets(const struct kafka_describe_share_group_offsets_reply *in,
                       struct kafka_arena *arena, struct kafka_offset_fetch_reply *out) {
    if (in->groups.n != 1) return false;
    const struct kafka_share_group *g = in->groups.items;
    *out = (struct kafka_offset_fetch_reply){.error_code = g->error_code};
    if (!KAFKA_FILL(arena, out->topics, g->topics.n)) return false;
    for (size_t i = 0; i < g->topics.n; i++) {
        const struct kafka_shared_topic *from = &g->topics.items[i];
        struct kafka_committed_topic *to = &out->topics.items[i];
        to->name = from->topic_name;
        if (!KAFKA_FILL(arena, to->partitions, from->partitions.n)) return false;
        for (size_t n = 0; n < from->partitions.n; n++) {
            const struct kafka_shared_partition *p = &from->partitions.items[n];
            to->partitions.items[n] =
                (struct kafka_committed_partition){.partition_index = p->partition_index,
                                                   .committed_offset = p->start_offset,
                                                   .error_code = p->error_code};
        }
    }
    return true;
}

replog_status shares_fetch(struct kafka_caller *k, bool is_shared,
                           const struct kafka_offset_fetch_request *request,
                           struct kafka_offset_fetch_reply *reply) {
    if (!is_shared) return kafka_call_offset_fetch(k, request, reply);
    struct kafka_asked_share_group asked = {request->group_id,
                                            {request->topics.items, request->topics.n}};
    struct kafka_describe_share_group_offsets_reply found;
    if (kafka_call_describe_share_group_offsets(
            k, &(struct kafka_describe_share_group_offsets_request){{&asked, 1}}, &found))
        return k->err.status;
    if (shares_as_offsets(&found, &k->arena, reply)) return REPLOG_OK;
    return k->arena.failed ? error_no_memory(&k->err, "a reply")
                           : kafka_call_fail(k, REPLOG_INTERNAL, KAFKA_CALL_MALFORMED);
}

replog_status shares_commit(struct kafka_caller *k, bool is_shared,
                            const struct kafka_offset_commit_request *request) {
    if (!is_shared)
        return kafka_call_offset_commit(k, request, &(struct kafka_offset_commit_reply){0});
    struct kafka_alter_share_group_offsets_request starts = {.group_id = request->group_id};
    if (!KAFKA_FILL(&k->arena, starts.topics, request->topics.n))
        return error_no_memory(&k->err, "a request");
    for (size_t i = 0; i < request->topics.n; i++) {
        const struct kafka_commit_topic *from = &request->topics.items[i];
        struct kafka_share_starts *to = &starts.topics.items[i];
        to->name = from->name;
        if (!KAFKA_FILL(&k->arena, to->partitions, from->partitions.n))
            return error_no_memory(&k->err, "a request");
        for (size_t n = 0; n < from->partitions.n; n++) {
            const struct kafka_commit_partition *p = &from->partitions.items[n];
            to->partitions.items[n] =
                (struct kafka_share_start){p->partition_index, p->committed_offset};
        }
    }
    return kafka_call_alter_share_group_offsets(k, &starts,
                                                &(struct kafka_alter_share_group_offsets_reply){0});
}

/* ---- Settings */

struct share_values shares_own_values(const struct kafka_described_resource *described) {
    struct share_values values = {0};
    for (size_t i = 0; i < described->configs.n; i++) {
        const struct kafka_described_config *c = &described->configs.items[i];
        const struct share_setting *row = share_setting_find(c->name);
        if (!row || c->config_source != SOURCE_GROUP || !c->value.size_bytes) continue;
        values.of[row - share_setting_rows] = c->value;
        values.n++;
    }
    return values;
}

replog_status shares_ask_values(struct kafka_caller *k, struct slice group,
                                struct share_values *values) {
    struct kafka_resource asked = {TYPE_GROUP, .resource_name = group};
    struct kafka_describe_configs_reply reply;
    *values = (struct share_values){0};
    if (kafka_call_describe_configs(
            k, &(struct kafka_describe_configs_request){.resources = {&asked, 1}}, &reply))
        return k->err.status;
    if (reply.results.n != 1) return kafka_call_fail(k, REPLOG_INTERNAL, KAFKA_CALL_MALFORMED);
    *values = shares_own_values(reply.results.items);
    return REPLOG_OK;
}

replog_status shares_set_values(struct kafka_caller *k, struct slice group,
                                const struct share_values *values) {
    struct kafka_alterable_config edits[SHARE_SETTINGS];
    struct kafka_alterable_resource resource = {TYPE_GROUP, group, {edits, 0}};
    for (size_t i = 0; i < SHARE_SETTINGS; i++)
        if (values->of[i].data)
            edits[resource.configs.n++] = (struct kafka_alterable_config){
                slice_of_text(share_setting_rows[i].name),
                values->of[i].size_bytes ? EDIT_SET : EDIT_RESET, values->of[i]};
    if (!resource.configs.n) return REPLOG_OK;
    return kafka_call_incremental_alter_configs(
        k, &(struct kafka_incremental_alter_configs_request){.resources = {&resource, 1}},
        &(struct kafka_incremental_alter_configs_reply){0});
}
