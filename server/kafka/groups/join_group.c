/* JoinGroup. A new member gets its id with the result of its first request, without
 * MEMBER_ID_REQUIRED: if its connection closes earlier, the member is removed. If the coordinator
 * fails between the commit of that result and the reply, the member stays until its session
 * ends. */
#include "base/clock.h"
#include "kafka/groups/member_id.h"
#include "kafka/text.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/groups/handlers.h"
#include "server/kafka/groups/members.h"

/* Other assignors, such as that of Streams, may need data of their own in each assignment. */
static bool takes_empty_assignment(struct slice protocol) {
    return slice_is(protocol, "range") || slice_is(protocol, "roundrobin") ||
           slice_is(protocol, "sticky") || slice_is(protocol, "cooperative-sticky");
}

/* Returns true if it has answered the JoinGroup with INTERIM_ID. */
static bool join_interim(struct request *r, struct group_table *t) {
    const struct kafka_join_group_request *in = r->in;
    if (!group_table_guard(t, in->group_id, in->member_id, r->c->now_ms) ||
        !group_has_consumers(in->protocol_type) || in->protocols.n == 0 ||
        !takes_empty_assignment(in->protocols.items->name))
        return false;
    *(struct kafka_join_group_reply *)r->out =
        (struct kafka_join_group_reply){.generation_id = 1,
                                        .protocol_type = in->protocol_type,
                                        .protocol_name = in->protocols.items->name,
                                        .leader = slice_of_text("none"),
                                        .member_id = slice_of_text(INTERIM_ID)};
    return true;
}

static void refuse(struct request *r, enum kafka_error error) {
    const struct kafka_join_group_request *in = r->in;
    *(struct kafka_join_group_reply *)r->out = (struct kafka_join_group_reply){
        .error_code = error, .generation_id = -1, .member_id = in->member_id};
}

static struct group_join describe_join(struct request *r, const struct buffer *protocols,
                                       uint64_t cluster_id) {
    const struct kafka_join_group_request *in = r->in;
    struct slice client = r->header.client_id,
                 name = in->group_instance_id.size_bytes ? in->group_instance_id : client;
    struct group_join j = {
        .member = {.id = in->member_id,
                   .instance =
                       in->group_instance_id.size_bytes ? in->group_instance_id : (struct slice){0},
                   .client = kafka_text_cut(client, GROUP_MAX_NAME_BYTES),
                   .host = members_host(r),
                   .session_ms = in->session_timeout_ms,
                   .rebalance_ms = in->rebalance_timeout_ms > 0 ? in->rebalance_timeout_ms
                                                                : in->session_timeout_ms,
                   .protocols = {protocols->data, protocols->size_bytes}},
        .is_id_new = in->member_id.size_bytes == 0,
        .type = in->protocol_type,
        .waiter = coordinator_waiter(r)};
    if (j.is_id_new)
        j.member.id = request_text(r, "%s", member_id_make(name, random_u64(), cluster_id).text);
    return j;
}

static enum kafka_error join(struct request *r, struct group_table *t) {
    const struct kafka_join_group_request *in = r->in;
    struct waiting *w = r->state = REQUEST_NEW(r, struct waiting);
    struct buffer protocols = {0};
    if (!w) return KAFKA_COORDINATOR_NOT_AVAILABLE;
    if (in->group_instance_id.size_bytes > GROUP_MAX_NAME_BYTES)
        return members_explain(r, KAFKA_INVALID_REQUEST);
    if (in->protocols.n > GROUP_MAX_PROTOCOLS)
        return members_explain(r, KAFKA_INCONSISTENT_GROUP_PROTOCOL);
    for (size_t i = 0; i < in->protocols.n; i++)
        if (!group_is_name(in->protocols.items[i].name))
            return members_explain(r, KAFKA_INCONSISTENT_GROUP_PROTOCOL);
    struct named_group *g = group_table_find(t, in->group_id);
    bool is_new = !g;
    if (!g && in->member_id.size_bytes) return KAFKA_UNKNOWN_MEMBER_ID;
    if (g && g->consumers.n_members > 0) {
        request_log_refusal(
            r, NULL,
            "the group has members with group.protocol=consumer: use that setting, or stop them all first");
        return KAFKA_INCONSISTENT_GROUP_PROTOCOL;
    }
    if (!members_have_room(r, t) || (!g && !(g = group_table_add(t, in->group_id, r->c->now_ms))))
        return members_refuse_as_full(r);
    for (size_t i = 0; i < in->protocols.n; i++)
        kafka_encode(&kafka_named_bytes_type, 0, &in->protocols.items[i], &protocols);
    struct group_join j = describe_join(r, &protocols, t->cluster_id);
    j.skips_delay = r->c->now_ms < g->guarded_ms; /* after a restore, members return one by one */
    int32_t generation = g->group.generation;
    enum kafka_error error = protocols.failed || r->arena.failed
                                 ? KAFKA_COORDINATOR_NOT_AVAILABLE
                                 : kafka_group_join(&g->group, &j, r->c->now_ms);
    *w = (struct waiting){in->group_id, j.member.id, j.member.instance,
                          j.is_id_new && g->group.state == GROUP_STABLE &&
                              g->group.generation == generation};
    buffer_free(&protocols);
    if (!error) group_table_note_join(t, g, r->c->now_ms);
    group_table_note(t, g);
    if (is_new && g->group.n == 0) group_table_delete(t, g); /* the member was refused */
    return members_explain(r, error);
}

/* A leader that has resumed would compute assignments in vain. Before version 9, the only way to
 * prevent that is to name another leader. */
static void answer_join(struct request *r, const struct kafka_group *g,
                        const struct group_member *m) {
    const struct waiting *w = r->state;
    struct kafka_join_group_reply *out = r->out;
    bool leads = m == g->members, hides = leads && w->has_resumed && r->version < 9;
    out->skip_assignment = leads && w->has_resumed;
    out->protocol_type = request_copy(r, group_text_slice(&g->type));
    out->generation_id = g->generation;
    out->protocol_name = request_copy(r, group_text_slice(&g->protocol));
    out->leader = hides ? slice_of_text("earlier") : request_copy(r, g->members[0].stored.id);
    out->member_id = w->id;
    if (!leads || hides || !KAFKA_FILL(&r->arena, out->members, g->n)) return;
    for (size_t i = 0; i < g->n; i++)
        out->members.items[i] =
            (struct kafka_joined_member){request_copy(r, g->members[i].stored.id),
                                         coordinator_copy_name(r, g->members[i].stored.instance),
                                         request_copy(r, kafka_group_metadata(g, &g->members[i]))};
}

static enum step serve(struct request *r, struct tables *all) {
    struct group_table *t = &all->groups;
    struct named_group *g = NULL;
    struct group_member *m = NULL;
    if (join_interim(r, t)) return STEP_DONE;
    enum kafka_error error = r->state ? members_review_rights(r, t) : join(r, t);
    if (!error) error = members_find(r, t, &g, &m);
    if (!error && m->waiter != coordinator_waiter(r)) error = KAFKA_REBALANCE_IN_PROGRESS;
    if (error) {
        refuse(r, error);
        return STEP_DONE;
    }
    /* The next rebalance may have begun before this request was served again. */
    m->is_joining |= g->group.state == GROUP_PREPARING;
    if (m->is_joining) return members_wait(r);
    answer_join(r, &g->group, m);
    kafka_group_set_waiter(m, NULL, r->c->now_ms);
    return STEP_DONE;
}

enum step join_group_begin(struct request *r) {
    static const struct group_handler handler = {serve, refuse, members_abandon, WAITS_FOR_ALL,
                                                 .needs_index = false};
    return coordinator_serve_group(r, ((const struct kafka_join_group_request *)r->in)->group_id,
                                   ACL_READ, &handler);
}
