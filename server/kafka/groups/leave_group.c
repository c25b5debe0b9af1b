/* LeaveGroup. Kafka's tools also remove the members of KIP-848 with it. */
#include "server/kafka/connections/request.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/groups/handlers.h"

static void refuse(struct request *r, enum kafka_error error) {
    *(struct kafka_leave_group_reply *)r->out =
        (struct kafka_leave_group_reply){.error_code = error};
}

static enum kafka_error remove_one(struct request *r, struct named_group *g, struct slice id,
                                   struct slice instance) {
    struct group_consumer *m;
    if (!g) return KAFKA_UNKNOWN_MEMBER_ID;
    if (group_is_classic(g)) return kafka_group_leave(&g->group, id, instance, r->c->now_ms);
    enum kafka_error error = consumer_group_find(&g->consumers, id, instance, &m);
    if (error && (id.size_bytes || !m)) return error;
    consumer_group_remove(&g->consumers, m);
    return KAFKA_OK;
}

static enum step serve(struct request *r, struct tables *all) {
    struct group_table *t = &all->groups;
    const struct kafka_leave_group_request *in = r->in;
    struct kafka_leave_group_reply *out = r->out;
    struct named_group *g = group_table_find(t, in->group_id);
    if (r->version < 3)
        out->error_code = remove_one(r, g, in->member_id, (struct slice){0});
    else if (in->members.n > GROUP_MAX_MEMBERS)
        out->error_code = KAFKA_INVALID_REQUEST;
    else if (!KAFKA_FILL(&r->arena, out->members, in->members.n))
        return STEP_DONE;
    if (out->error_code == KAFKA_INVALID_REQUEST)
        request_log_refusal(r, NULL, "the request names more than 2048 members: split it");
    for (size_t i = 0; i < out->members.n; i++) {
        const struct kafka_leaving_member *m = &in->members.items[i];
        out->members.items[i] =
            (struct kafka_left_member){m->member_id, m->group_instance_id,
                                       remove_one(r, g, m->member_id, m->group_instance_id)};
    }
    if (g) group_table_note_consumers(t, g, r->c->now_ms);
    return STEP_DONE;
}

enum step leave_group_begin(struct request *r) {
    static const struct group_handler handler = {serve, refuse, NULL, WAITS_FOR_ALL,
                                                 .needs_index = false};
    return coordinator_serve_group(r, ((const struct kafka_leave_group_request *)r->in)->group_id,
                                   ACL_READ, &handler);
}
