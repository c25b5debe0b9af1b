/* Heartbeat, of a member with the classic protocol. */
#include "server/kafka/connections/request.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/groups/handlers.h"
#include "server/kafka/groups/members.h"

static void refuse(struct request *r, enum kafka_error error) {
    ((struct kafka_heartbeat_reply *)r->out)->error_code = members_without_loading(error);
}

static enum kafka_error hear(struct request *r, struct named_group *g) {
    const struct kafka_heartbeat_request *in = r->in;
    struct group_member *m;
    enum kafka_error error = kafka_group_hear(&g->group, in->member_id, in->group_instance_id,
                                              in->generation_id, r->c->now_ms, &m);
    return !error && g->group.state == GROUP_PREPARING ? KAFKA_REBALANCE_IN_PROGRESS : error;
}

static enum kafka_error hear_mixed(struct request *r, struct named_group *g) {
    const struct kafka_heartbeat_request *in = r->in;
    struct group_consumer *m;
    enum kafka_error error = mixed_group_hear(&g->consumers, in->member_id, in->group_instance_id,
                                              in->generation_id, r->c->now_ms, &m);
    return error ? error : mixed_group_beat(&g->consumers, m, r->c->now_ms);
}

static enum step serve(struct request *r, struct tables *all) {
    struct group_table *t = &all->groups;
    const struct kafka_heartbeat_request *in = r->in;
    struct named_group *g = group_table_find(t, in->group_id);
    enum kafka_error error =
        g ? (group_is_classic(g) ? hear : hear_mixed)(r, g) : KAFKA_UNKNOWN_MEMBER_ID;
    if (error) (void)group_table_guard(t, in->group_id, in->member_id, r->c->now_ms);
    refuse(r, error);
    return STEP_DONE;
}

enum step heartbeat_begin(struct request *r) {
    static const struct group_handler handler = {serve, refuse, NULL, WAITS_FOR_MARKS,
                                                 .needs_index = false};
    return coordinator_serve_group(r, ((const struct kafka_heartbeat_request *)r->in)->group_id,
                                   ACL_READ, &handler);
}
