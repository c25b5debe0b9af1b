/* SyncGroup. */
#include "kafka/groups/assignment.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/groups/handlers.h"
#include "server/kafka/groups/members.h"

/* Returns true if it has answered the SyncGroup with an empty assignment. */
static bool sync_interim(struct request *r, struct group_table *t) {
    static const uint8_t empty[2 + 4 + 4]; /* a version, no topics, no data of the assignor */
    const struct kafka_sync_group_request *in = r->in;
    (void)group_table_guard(t, in->group_id, in->member_id, r->c->now_ms);
    if (!slice_is(in->member_id, INTERIM_ID)) return false;
    *(struct kafka_sync_group_reply *)r->out =
        (struct kafka_sync_group_reply){.protocol_type = in->protocol_type,
                                        .protocol_name = in->protocol_name,
                                        .assignment = {empty, sizeof empty}};
    return true;
}

static void refuse(struct request *r, enum kafka_error error) {
    error = members_without_loading(error);
    *(struct kafka_sync_group_reply *)r->out = (struct kafka_sync_group_reply){.error_code = error};
}

static enum kafka_error assign(struct request *r, struct group_table *t, struct named_group *g) {
    const struct kafka_sync_group_request *in = r->in;
    if (!members_have_room(r, t)) return members_refuse_as_full(r);
    enum kafka_error error =
        kafka_group_assign(&g->group, in->assignments.items, in->assignments.n, r->c->now_ms);
    group_table_note(t, g);
    return members_explain(r, error);
}

/* After a downgrade, the group may have no protocol yet. */
static bool differs(struct slice sent, const struct group_text *own) {
    return sent.data && own->size_bytes && slice_compare(sent, group_text_slice(own)) != 0;
}

static enum step sync_mixed(struct request *r, const struct consumer_group *g) {
    const struct kafka_sync_group_request *in = r->in;
    struct group_consumer *m;
    enum kafka_error error = mixed_group_hear(g, in->member_id, in->group_instance_id,
                                              in->generation_id, r->c->now_ms, &m);
    if (!error && ((in->protocol_type.data && !group_has_consumers(in->protocol_type)) ||
                   (in->protocol_name.data &&
                    !kafka_find_protocol(m->stored.protocols, in->protocol_name).data)))
        error = KAFKA_INCONSISTENT_GROUP_PROTOCOL;
    if (!error) error = mixed_group_sync(g, m, r->c->now_ms);
    refuse(r, error);
    if (error) return STEP_DONE;
    const struct kafka_stored_consumer stored = consumer_group_describe(g, m, &r->arena);
    struct buffer assignment = {0};
    assignment_encode(&stored, PARTITION_ASSIGNED, &assignment);
    *(struct kafka_sync_group_reply *)r->out =
        (struct kafka_sync_group_reply){.protocol_type = in->protocol_type,
                                        .protocol_name = in->protocol_name,
                                        .assignment = members_take_bytes(r, &assignment)};
    return STEP_DONE;
}

static enum step serve(struct request *r, struct tables *all) {
    struct group_table *t = &all->groups;
    const struct kafka_sync_group_request *in = r->in;
    struct named_group *g = group_table_find(t, in->group_id);
    struct group_member *m = NULL;
    bool has_waited = r->state != NULL;
    if (sync_interim(r, t)) return STEP_DONE;
    if (!has_waited && !(r->state = REQUEST_NEW(r, struct waiting))) return STEP_DONE;
    *(struct waiting *)r->state =
        (struct waiting){in->group_id, in->member_id, in->group_instance_id, false};
    enum kafka_error error = has_waited ? members_review_rights(r, t) : KAFKA_OK;
    if (!error && g && !group_is_classic(g)) return sync_mixed(r, &g->consumers);
    if (!error)
        error = g ? kafka_group_hear(&g->group, in->member_id, in->group_instance_id,
                                     in->generation_id, r->c->now_ms, &m)
                  : KAFKA_UNKNOWN_MEMBER_ID;
    if (!error && (differs(in->protocol_type, &g->group.type) ||
                   differs(in->protocol_name, &g->group.protocol)))
        error = KAFKA_INCONSISTENT_GROUP_PROTOCOL;
    if (!error &&
        (g->group.state == GROUP_PREPARING || (has_waited && m->waiter != coordinator_waiter(r))))
        error = KAFKA_REBALANCE_IN_PROGRESS;
    if (!error && m != g->group.members) m->owes_sync = false;
    if (!error && g->group.state == GROUP_COMPLETING && m != g->group.members) {
        kafka_group_set_waiter(m, coordinator_waiter(r), r->c->now_ms);
        return members_wait(r);
    }
    if (!error && g->group.state == GROUP_COMPLETING) error = assign(r, t, g);
    refuse(r, error);
    if (!error)
        *(struct kafka_sync_group_reply *)r->out = (struct kafka_sync_group_reply){
            .protocol_type = request_copy(r, group_text_slice(&g->group.type)),
            .protocol_name = request_copy(r, group_text_slice(&g->group.protocol)),
            .assignment = request_copy(r, m->stored.assignment)};
    return STEP_DONE;
}

enum step sync_group_begin(struct request *r) {
    static const struct group_handler handler = {serve, refuse, members_abandon, WAITS_FOR_ALL,
                                                 .needs_index = false};
    r->c->assigned_ms = r->c->now_ms;
    return coordinator_serve_group(r, ((const struct kafka_sync_group_request *)r->in)->group_id,
                                   ACL_READ, &handler);
}
