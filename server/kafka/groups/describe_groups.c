/* DescribeGroups. */
#include "kafka/groups/assignment.h"
#include "record/topic_names.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/groups/handlers.h"
#include "server/kafka/groups/members.h"

static void refuse(struct request *r, enum kafka_error error) {
    const struct kafka_describe_groups_request *in = r->in;
    struct kafka_describe_groups_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->groups, in->groups.n)) return;
    for (size_t i = 0; i < in->groups.n; i++)
        out->groups.items[i] =
            (struct kafka_described_group){.error_code = error,
                                           .group_id = in->groups.items[i].name,
                                           .authorized_operations = RIGHTS_OMITTED};
}

/* As in Kafka, only a stable group shows its protocol, subscriptions and assignments. */
static void describe(struct request *r, const struct kafka_group *g,
                     struct kafka_described_group *out) {
    bool is_stable = g->state == GROUP_STABLE;
    out->protocol_type = coordinator_copy_name(r, group_text_slice(&g->type));
    if (is_stable) out->protocol_data = coordinator_copy_name(r, group_text_slice(&g->protocol));
    if (!KAFKA_FILL(&r->arena, out->members, g->n)) return;
    for (size_t i = 0; i < g->n; i++) {
        const struct kafka_stored_member *m = &g->members[i].stored;
        struct kafka_described_member *to = &out->members.items[i];
        to->member_id = request_copy(r, m->id);
        to->group_instance_id = coordinator_copy_name(r, m->instance);
        to->client_id = coordinator_copy_name(r, m->client);
        to->client_host = request_copy(r, m->host);
        if (is_stable)
            to->member_metadata = request_copy(r, kafka_group_metadata(g, &g->members[i]));
        if (is_stable) to->member_assignment = request_copy(r, m->assignment);
    }
}

/* Shows a group of KIP-848 like a classic one, for older monitors. Kafka reports it as dead. */
static void describe_consumers(struct request *r, const struct consumer_group *g,
                               struct kafka_described_group *out) {
    bool is_stable = consumer_group_state(g) == GROUP_STABLE;
    out->group_state = slice_of_text(group_state_name(is_stable ? GROUP_STABLE : GROUP_COMPLETING));
    out->protocol_data = slice_of_text(assignor_name(consumer_group_assignor(g)));
    if (!KAFKA_FILL(&r->arena, out->members, g->n_members)) return;
    struct kafka_described_member *to = out->members.items;
    for (const struct group_consumer *m = NULL; (m = consumer_group_next(g, m));) {
        const struct kafka_stored_consumer s = consumer_group_describe(g, m, &r->arena);
        struct buffer subscription = {0}, assignment = {0};
        subscription_encode(&s, &subscription);
        assignment_encode(&s, PARTITION_OWNED, &assignment);
        *to++ = (struct kafka_described_member){
            coordinator_copy_name(r, s.id),       coordinator_copy_name(r, s.instance),
            coordinator_copy_name(r, s.client),   request_copy(r, s.host),
            members_take_bytes(r, &subscription), members_take_bytes(r, &assignment)};
    }
}

/* A name that no topic can have is no secret. */
static bool may_read(const void *client, struct slice topic) {
    return !topics_is_name(topic) || access_client_may(client, ACL_TOPIC, topic, ACL_DESCRIBE);
}

/* Appends the bytes without the topics that the client may not read. Returns true if any exist. */
static bool filter(struct request *r, struct slice bytes, bool is_subscription,
                   struct buffer *out) {
    r->c->work_bytes += bytes.size_bytes;
    return assignment_filter(bytes, is_subscription, (struct topic_filter){may_read, &r->c->client},
                             out);
}

/* Removes the topics that the client may not read. Then it also removes the data of the assignor
 * from all members, which may name those topics. */
static void hide_topics(struct request *r, struct kafka_described_group *group) {
    struct kafka_described_member *first = group->members.items;
    struct buffer b = {0};
    bool hides = false;
    for (size_t i = 0; i < group->members.n && !hides; i++) {
        hides = filter(r, first[i].member_metadata, true, &b) ||
                filter(r, first[i].member_assignment, false, &b);
        buffer_free(&b);
    }
    for (size_t i = 0; i < group->members.n && hides; i++) {
        (void)filter(r, first[i].member_metadata, true, &b);
        first[i].member_metadata = members_take_bytes(r, &b);
        (void)filter(r, first[i].member_assignment, false, &b);
        first[i].member_assignment = members_take_bytes(r, &b);
    }
}

/* Runs outside the coordinator's lock, because each topic needs a search in all grants. */
static enum step hide_all_topics(struct request *r) {
    struct kafka_describe_groups_reply *out = r->out;
    for (size_t i = 0; i < out->groups.n && r->c->client.role < ROLE_ADMIN && !r->arena.failed; i++)
        if (group_has_consumers(out->groups.items[i].protocol_type))
            hide_topics(r, &out->groups.items[i]);
    return STEP_DONE;
}

static enum step serve(struct request *r, struct tables *all) {
    struct group_table *t = &all->groups;
    const struct kafka_describe_groups_request *in = r->in;
    struct kafka_describe_groups_reply *out = r->out;
    refuse(r, KAFKA_OK);
    for (size_t i = 0; i < out->groups.n && !r->arena.failed; i++) {
        struct kafka_described_group *item = &out->groups.items[i];
        const struct named_group *g = group_table_find(t, item->group_id);
        if ((item->error_code = coordinator_permit(r, item->group_id, ACL_DESCRIBE))) continue;
        coordinator_await(r, group_table_marks(t, item->group_id).members_bytes);
        item->group_state = slice_of_text(g ? group_state_name(g->group.state) : "Dead");
        item->authorized_operations =
            rights_operations(r, in->include_authorized_operations, ACL_GROUP, item->group_id);
        if (g) describe(r, &g->group, item);
        if (g && g->consumers.n_members > 0) describe_consumers(r, &g->consumers, item);
    }
    return STEP_DONE;
}

enum step describe_groups_begin(struct request *r) {
    static const struct group_handler handler = {
        serve, refuse, NULL, WAITS_FOR_MARKS, .needs_index = true, .then = hide_all_topics};
    const struct kafka_describe_groups_request *in = r->in;
    return coordinator_bound(r, in->groups.n, 0) ? coordinator_serve(r, &handler) : STEP_DONE;
}
