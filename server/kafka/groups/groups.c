/* DescribeGroups, ListGroups and DeleteGroups. */
#include "server/kafka/groups/handlers.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/topics/partitions.h"
#include "server/kafka/connections/request.h"

enum { UNKNOWN_RIGHTS = INT32_MIN };

static enum step begin(struct request *r, size_t n_groups, step_fn *next) {
    if (n_groups <= GROUPS_MAX) return partitions_index(r, (struct partitions){0}, 0, next);
    connection_drop(r->c, "a request names more than 16384 groups");
    return STEP_DONE;
}

/* ---- DescribeGroups */

static void refuse_describe(struct request *r, enum kafka_error error) {
    const struct kafka_describe_groups_request *in = r->in;
    struct kafka_describe_groups_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->groups, in->groups.n)) return;
    for (size_t i = 0; i < in->groups.n; i++)
        out->groups.items[i] =
            (struct kafka_described_group){.error_code = error,
                                           .group_id = in->groups.items[i].name,
                                           .authorized_operations = UNKNOWN_RIGHTS};
}

/* As in Kafka, only a stable group shows its protocol, subscriptions and assignments. */
static void describe(struct request *r, const struct kafka_group *g,
                     struct kafka_described_group *out) {
    bool is_stable = g->state == GROUP_STABLE;
    out->protocol_type = coordinator_copy_name(r, group_text_slice(&g->type));
    if (is_stable) out->protocol_data = coordinator_copy_name(r, group_text_slice(&g->protocol));
    if (!KAFKA_FILL(&r->arena, out->members, g->n)) return;
    for (size_t i = 0; i < g->n; i++) {
        const struct kafka_stored_member *m = &g->members[i].is;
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

static enum step serve_describe(struct request *r, struct group_table *t) {
    struct kafka_describe_groups_reply *out = r->out;
    refuse_describe(r, KAFKA_OK);
    for (size_t i = 0; i < out->groups.n && !r->arena.failed; i++) {
        struct kafka_described_group *item = &out->groups.items[i];
        const struct named_group *g = group_table_find(t, item->group_id);
        if ((item->error_code = coordinator_permit(r, item->group_id, ROLE_READ))) continue;
        coordinator_await(r, group_table_marks(t, item->group_id).members_bytes);
        item->group_state = slice_of_text(g ? group_state_name(g->group.state) : "Dead");
        if (g) describe(r, &g->group, item);
    }
    return STEP_DONE;
}

static enum step describe_groups(struct request *r) {
    static const struct group_handler handler = {serve_describe, refuse_describe, NULL,
                                                 WAITS_FOR_READ};
    return coordinator_serve(r, &handler);
}

enum step describe_groups_begin(struct request *r) {
    return begin(r, ((const struct kafka_describe_groups_request *)r->in)->groups.n,
                 describe_groups);
}

/* ---- ListGroups. Clients ask every member, and join the lists. */

static void refuse_list(struct request *r, enum kafka_error error) {
    *(struct kafka_list_groups_reply *)r->out = (struct kafka_list_groups_reply){
        .error_code = error == KAFKA_NOT_COORDINATOR ? KAFKA_COORDINATOR_NOT_AVAILABLE : error};
}

static enum step serve_list(struct request *r, struct group_table *t) {
    struct kafka_list_groups_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->groups, t->n)) return STEP_DONE;
    out->groups.n = 0;
    for (size_t i = 0; i < t->n; i++) {
        const struct named_group *g = t->groups[i];
        if (access_client_role(&r->c->client, g->name) < ROLE_READ) continue;
        out->groups.items[out->groups.n++] = (struct kafka_listed_group){
            .group_id = coordinator_copy_name(r, g->name),
            .protocol_type = coordinator_copy_name(r, group_text_slice(&g->group.type))};
    }
    return STEP_DONE;
}

static enum step list_groups(struct request *r) {
    static const struct group_handler handler = {serve_list, refuse_list, NULL, WAITS_FOR_READ};
    if (!r->refusal.status && !replica_topics(r->s->replica).leads) return STEP_DONE;
    return coordinator_serve(r, &handler);
}

enum step list_groups_begin(struct request *r) {
    return begin(r, 0, list_groups);
}

/* ---- DeleteGroups */

static void refuse_delete(struct request *r, enum kafka_error error) {
    const struct kafka_delete_groups_request *in = r->in;
    struct kafka_delete_groups_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->results, in->groups_names.n)) return;
    for (size_t i = 0; i < in->groups_names.n; i++)
        out->results.items[i] = (struct kafka_deleted_group){in->groups_names.items[i].name, error};
}

static enum step serve_delete(struct request *r, struct group_table *t) {
    struct kafka_delete_groups_reply *out = r->out;
    refuse_delete(r, KAFKA_OK);
    for (size_t i = 0; i < out->results.n; i++) {
        struct kafka_deleted_group *item = &out->results.items[i];
        struct named_group *g = group_table_find(t, item->group_id);
        if ((item->error_code = coordinator_permit(r, item->group_id, ROLE_ADMIN))) continue;
        if (!g || g->group.state != GROUP_EMPTY)
            item->error_code = g ? KAFKA_NON_EMPTY_GROUP : KAFKA_GROUP_ID_NOT_FOUND;
        else
            group_table_delete(t, g);
    }
    return STEP_DONE;
}

static enum step delete_groups(struct request *r) {
    static const struct group_handler handler = {serve_delete, refuse_delete, NULL, WAITS_FOR_ALL};
    return coordinator_serve(r, &handler);
}

enum step delete_groups_begin(struct request *r) {
    return begin(r, ((const struct kafka_delete_groups_request *)r->in)->groups_names.n,
                 delete_groups);
}
