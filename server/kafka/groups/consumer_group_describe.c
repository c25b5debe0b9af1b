/* ConsumerGroupDescribe. After GROUP_ID_NOT_FOUND, clients try DescribeGroups. */
#include "kafka/text.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/groups/handlers.h"
#include "server/kafka/groups/members.h"
#include "server/kafka/topics/partitions.h"

enum { MEMBER_TYPE_CLASSIC, MEMBER_TYPE_CONSUMER };

static void refuse(struct request *r, enum kafka_error error) {
    const struct kafka_consumer_group_describe_request *in = r->in;
    struct kafka_consumer_group_describe_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->groups, in->group_ids.n)) return;
    for (size_t i = 0; i < in->group_ids.n; i++)
        out->groups.items[i] =
            (struct kafka_described_consumer_group){.error_code = error,
                                                    .group_id = in->group_ids.items[i].name,
                                                    .authorized_operations = RIGHTS_OMITTED};
}

/* Returns false if the client may not read a topic that the member has named or been assigned. */
static bool describe_member(struct request *r, const struct kafka_stored_consumer *m,
                            struct kafka_described_consumer *out) {
    struct kafka_described_assignment *both = kafka_allocate(&r->arena, 2, sizeof *both);
    struct slice names = request_copy(r, m->names);
    size_t n = group_count_names(names);
    *out = (struct kafka_described_consumer){
        .member_id = coordinator_copy_name(r, m->id),
        .instance_id = coordinator_copy_name(r, m->instance),
        .rack_id = coordinator_copy_name(r, m->rack),
        .member_epoch = m->epoch,
        .client_id = coordinator_copy_name(r, m->client),
        .client_host = request_copy(r, m->host),
        .subscribed_topic_regex =
            m->pattern.data ? kafka_text_copy(&r->arena, m->pattern, INT16_MAX) : slice_of_text(""),
        .assignment = {both, 1},
        .target_assignment = {both ? both + 1 : NULL, 1},
        .member_type = consumer_is_classic(m) ? MEMBER_TYPE_CLASSIC : MEMBER_TYPE_CONSUMER};
    if (!both || !KAFKA_FILL(&r->arena, out->subscribed_topic_names, n)) return false;
    for (size_t i = 0; i < n; i++) {
        struct slice *name = &out->subscribed_topic_names.items[i].name;
        if (group_next_name(&names, name) && !partitions_may_know(r, (const char *)name->data))
            return false;
    }
    both[0] = members_partitions(r, m, PARTITION_OWNED);
    both[1] = members_partitions(r, m, PARTITION_TARGET);
    for (size_t i = 0; i < m->topics.n; i++)
        if (!partitions_may_know(r, topics_log_name(m->topics.items[i].name, 0).text)) return false;
    return true;
}

static enum kafka_error describe(struct request *r, const struct consumer_group *g,
                                 struct kafka_described_consumer_group *out) {
    const struct kafka_consumer_group_describe_request *in = r->in;
    if (!KAFKA_FILL(&r->arena, out->members, g->n_members)) return KAFKA_COORDINATOR_NOT_AVAILABLE;
    struct kafka_described_consumer *to = out->members.items;
    for (const struct group_consumer *m = NULL; (m = consumer_group_next(g, m));) {
        const struct kafka_stored_consumer stored = consumer_group_describe(g, m, &r->arena);
        if (describe_member(r, &stored, to++)) continue;
        out->members.n = 0;
        out->error_message =
            slice_of_text("the client needs the right to read all topics of the group");
        return KAFKA_TOPIC_AUTHORIZATION_FAILED;
    }
    out->group_state = slice_of_text(group_state_name(consumer_group_state(g)));
    out->group_epoch = g->stored.epoch;
    /* A group without members has nothing left to assign. */
    out->assignment_epoch = g->n_members ? g->stored.assignment_epoch : g->stored.epoch;
    out->assignor_name = slice_of_text(assignor_name(consumer_group_assignor(g)));
    out->authorized_operations =
        rights_operations(r, in->include_authorized_operations, ACL_GROUP, out->group_id);
    return KAFKA_OK;
}

static enum step serve(struct request *r, struct tables *all) {
    struct kafka_consumer_group_describe_reply *out = r->out;
    refuse(r, KAFKA_OK);
    for (size_t i = 0; i < out->groups.n && !r->arena.failed; i++) {
        struct kafka_described_consumer_group *item = &out->groups.items[i];
        const struct named_group *g = group_table_find(&all->groups, item->group_id);
        if ((item->error_code = coordinator_permit(r, item->group_id, ACL_DESCRIBE))) continue;
        coordinator_await(r, group_table_marks(&all->groups, item->group_id).members_bytes);
        item->error_code =
            g && !group_is_classic(g) ? describe(r, &g->consumers, item) : KAFKA_GROUP_ID_NOT_FOUND;
        if (item->error_code == KAFKA_GROUP_ID_NOT_FOUND)
            item->error_message = slice_of_text(g ? "the group uses the classic protocol"
                                                  : "the group does not exist");
    }
    return STEP_DONE;
}

enum step consumer_group_describe_begin(struct request *r) {
    static const struct group_handler handler = {serve, refuse, NULL, WAITS_FOR_MARKS,
                                                 .needs_index = true};
    const struct kafka_consumer_group_describe_request *in = r->in;
    return coordinator_bound(r, in->group_ids.n, 0) ? coordinator_serve(r, &handler) : STEP_DONE;
}
