/* ListGroups. Clients ask every member, and join the lists. */
#include <strings.h>

#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/groups/handlers.h"
#include "server/kafka/topics/partitions.h"

enum type { CONSUMER, CLASSIC, SHARE, TYPES };
static const char *const type_names[TYPES] = {"consumer", "classic", "share"};

struct group_filter {
    bool has_state[GROUP_ASSIGNING + 1], has_type[TYPES];
};

static void refuse(struct request *r, enum kafka_error error) {
    *(struct kafka_list_groups_reply *)r->out = (struct kafka_list_groups_reply){
        .error_code = error == KAFKA_NOT_COORDINATOR ? KAFKA_COORDINATOR_NOT_AVAILABLE : error};
}

static void add(struct request *r, struct slice name, enum group_state state, enum type type,
                struct slice protocol, bool sees_all) {
    const struct group_filter *filter = r->state;
    struct kafka_list_groups_reply *out = r->out;
    if (!filter->has_state[state] || !filter->has_type[type] ||
        !(sees_all || rights_have(r, ACL_GROUP, name, ACL_DESCRIBE)))
        return;
    out->groups.items[out->groups.n++] =
        (struct kafka_listed_group){.group_id = coordinator_copy_name(r, name),
                                    .protocol_type = coordinator_copy_name(r, protocol),
                                    .group_state = slice_of_text(group_state_name(state)),
                                    .group_type = slice_of_text(type_names[type])};
}

static enum step serve(struct request *r, struct tables *all) {
    struct kafka_list_groups_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->groups, all->groups.n + all->shares.groups.n)) return STEP_DONE;
    out->groups.n = 0;
    bool sees_all = rights_over_cluster(r, ACL_DESCRIBE);
    for (size_t i = 0; i < all->groups.n; i++) {
        const struct named_group *g = all->groups.groups[i];
        add(r, g->name, group_state_of(g), group_is_classic(g) ? CLASSIC : CONSUMER,
            group_text_slice(&g->group.type), sees_all);
    }
    for (size_t i = 0; i < all->shares.groups.n; i++) {
        const struct share_group *g = all->shares.groups.items[i];
        add(r, g->name, share_group_state(g), SHARE, slice_of_text(type_names[SHARE]), sees_all);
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
    for (size_t i = 0; i < TYPES; i++)
        filter->has_type[i] = passes(in->types_filter.items, in->types_filter.n, type_names[i]);
    return partitions_index(r, (struct partitions){0}, 0, list_groups);
}
