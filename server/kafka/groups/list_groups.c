/* ListGroups. Clients ask every member, and join the lists. */
#include <strings.h>

#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/groups/handlers.h"
#include "server/kafka/topics/partitions.h"

static const char *const type_names[] = {"consumer", "classic"}; /* by group_is_classic */

struct group_filter {
    bool has_state[GROUP_ASSIGNING + 1], has_type[2];
};

static void refuse(struct request *r, enum kafka_error error) {
    *(struct kafka_list_groups_reply *)r->out = (struct kafka_list_groups_reply){
        .error_code = error == KAFKA_NOT_COORDINATOR ? KAFKA_COORDINATOR_NOT_AVAILABLE : error};
}

static enum step serve(struct request *r, struct tables *all) {
    struct group_table *t = &all->groups;
    const struct group_filter *filter = r->state;
    struct kafka_list_groups_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->groups, t->n)) return STEP_DONE;
    out->groups.n = 0;
    bool sees_all = rights_over_cluster(r, ACL_DESCRIBE);
    for (size_t i = 0; i < t->n; i++) {
        const struct named_group *g = t->groups[i];
        enum group_state state = group_state_of(g);
        if (!filter->has_state[state] || !filter->has_type[group_is_classic(g)] ||
            !(sees_all || rights_have(r, ACL_GROUP, g->name, ACL_DESCRIBE)))
            continue;
        out->groups.items[out->groups.n++] = (struct kafka_listed_group){
            .group_id = coordinator_copy_name(r, g->name),
            .protocol_type = coordinator_copy_name(r, group_text_slice(&g->group.type)),
            .group_state = slice_of_text(group_state_name(state)),
            .group_type = slice_of_text(type_names[group_is_classic(g)])};
    }
    return STEP_DONE;
}

static enum step list_groups(struct request *r) {
    static const struct group_handler handler = {serve, refuse, NULL, WAITS_FOR_MARKS,
                                                 .needs_index = false};
    if (!r->refusal.status && !replica_topics(r->s->replica).leads) return STEP_DONE;
    return coordinator_serve(r, &handler);
}

/* Returns true if the filter is empty, or has the name in any case. */
static bool passes(const struct kafka_name *filter, size_t n, const char *name) {
    size_t size_bytes = strlen(name);
    for (size_t i = 0; i < n; i++)
        if (filter[i].name.size_bytes == size_bytes &&
            strncasecmp((const char *)filter[i].name.data, name, size_bytes) == 0)
            return true;
    return n == 0;
}

enum step list_groups_begin(struct request *r) {
    const struct kafka_list_groups_request *in = r->in;
    struct group_filter *filter = r->state = REQUEST_NEW(r, struct group_filter);
    if (!filter) return STEP_DONE;
    for (enum group_state s = GROUP_EMPTY; s <= GROUP_ASSIGNING; s++)
        filter->has_state[s] =
            passes(in->states_filter.items, in->states_filter.n, group_state_name(s));
    for (size_t i = 0; i < 2; i++)
        filter->has_type[i] = passes(in->types_filter.items, in->types_filter.n, type_names[i]);
    return partitions_index(r, (struct partitions){0}, 0, list_groups);
}
