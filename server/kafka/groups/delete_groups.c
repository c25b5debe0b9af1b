/* DeleteGroups. */
#include "server/kafka/connections/request.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/groups/handlers.h"

static void refuse(struct request *r, enum kafka_error error) {
    const struct kafka_delete_groups_request *in = r->in;
    struct kafka_delete_groups_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->results, in->groups_names.n)) return;
    for (size_t i = 0; i < in->groups_names.n; i++)
        out->results.items[i] = (struct kafka_deleted_group){in->groups_names.items[i].name, error};
}

static enum step serve(struct request *r, struct tables *all) {
    struct group_table *t = &all->groups;
    struct kafka_delete_groups_reply *out = r->out;
    bool had_pending = false;
    refuse(r, KAFKA_OK);
    for (size_t i = 0; i < out->results.n; i++) {
        struct kafka_deleted_group *item = &out->results.items[i];
        struct named_group *g = group_table_find(t, item->group_id);
        struct share_group *shared = share_table_find(&all->shares, item->group_id);
        if ((item->error_code = coordinator_permit(r, item->group_id, ACL_DELETE))) continue;
        had_pending |= g && g->n_holds;
        if (shared && shared->members.n)
            item->error_code = KAFKA_NON_EMPTY_GROUP;
        else if (shared)
            share_table_delete(&all->shares, shared);
        else if (!g || !group_is_empty(g))
            item->error_code = g ? KAFKA_NON_EMPTY_GROUP : KAFKA_GROUP_ID_NOT_FOUND;
        else
            group_table_delete(t, g);
        if (!item->error_code) request_log_call(r, item->group_id);
    }
    if (had_pending) txn_table_drop_deleted(&all->txns, &t->deleted);
    return STEP_DONE;
}

enum step delete_groups_begin(struct request *r) {
    static const struct group_handler handler = {serve, refuse, NULL, WAITS_FOR_ALL,
                                                 .needs_index = true};
    const struct kafka_delete_groups_request *in = r->in;
    return coordinator_bound(r, in->groups_names.n, 0) ? coordinator_serve(r, &handler) : STEP_DONE;
}
