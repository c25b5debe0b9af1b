/* JoinGroup. A new member gets its id with the result of its first request, without
 * MEMBER_ID_REQUIRED: if its connection closes earlier, the member is removed. If the coordinator
 * fails between the commit of that result and the reply, the member stays until its session
 * ends. */
#include "base/clock.h"
#include "kafka/groups/assignment.h"
#include "kafka/groups/member_id.h"
#include "kafka/text.h"
#include "record/levels.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/groups/handlers.h"
#include "server/kafka/groups/members.h"

struct joining {
    struct waiting waiting; /* must be the first field */
    bool has_joined;        /* a classic group has got the member */
    bool is_read;           /* the next two fields are set */
    struct mixed_join mixed;
    enum kafka_error refusal; /* of the subscription */
};

/* Returns true if it has answered the JoinGroup with INTERIM_ID. */
static bool join_interim(struct request *r, struct group_table *t) {
    const struct kafka_join_group_request *in = r->in;
    if (!group_table_guard(t, in->group_id, in->member_id, r->c->now_ms) ||
        !group_has_consumers(in->protocol_type) || in->protocols.n == 0 ||
        !classic_is_usual_assignor(in->protocols.items->name))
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

/* Fills in the join, with an id for a new member. */
static enum kafka_error describe_join(struct request *r, uint64_t cluster_id) {
    const struct kafka_join_group_request *in = r->in;
    struct joining *x = r->state = REQUEST_NEW(r, struct joining);
    struct buffer protocols = {0};
    struct slice client = r->header.client_id, id = in->member_id,
                 instance =
                     in->group_instance_id.size_bytes ? in->group_instance_id : (struct slice){0};
    if (!x) return KAFKA_COORDINATOR_NOT_AVAILABLE;
    if (instance.size_bytes > GROUP_MAX_NAME_BYTES)
        return members_explain(r, KAFKA_INVALID_REQUEST);
    if (in->protocols.n > GROUP_MAX_PROTOCOLS)
        return members_explain(r, KAFKA_INCONSISTENT_GROUP_PROTOCOL);
    for (size_t i = 0; i < in->protocols.n; i++)
        if (!group_is_name(in->protocols.items[i].name))
            return members_explain(r, KAFKA_INCONSISTENT_GROUP_PROTOCOL);
    for (size_t i = 0; i < in->protocols.n; i++)
        kafka_encode(&kafka_named_bytes_type, 0, &in->protocols.items[i], &protocols);
    if (!id.size_bytes)
        id = request_text(
            r, "%s",
            member_id_make(instance.data ? instance : client, random_u64(), cluster_id).text);
    x->waiting = (struct waiting){in->group_id, id, instance, false};
    x->mixed.cluster_id = cluster_id;
    x->mixed.classic = (struct group_join){
        .member = {.id = id,
                   .instance = instance,
                   .client = kafka_text_cut(client, GROUP_MAX_NAME_BYTES),
                   .host = members_host(r),
                   .session_ms = in->session_timeout_ms,
                   .rebalance_ms = in->rebalance_timeout_ms > 0 ? in->rebalance_timeout_ms
                                                                : in->session_timeout_ms,
                   .protocols = members_take_bytes(r, &protocols)},
        .is_id_new = in->member_id.size_bytes == 0,
        .type = in->protocol_type,
        .waiter = coordinator_waiter(r)};
    return r->arena.failed ? KAFKA_COORDINATOR_NOT_AVAILABLE : KAFKA_OK;
}

/* ---- A group of KIP-848 */

/* Runs outside the coordinator's lock, because each topic needs a search in all grants. */
static enum step read_subscription(struct request *r) {
    struct joining *x = r->state;
    struct kafka_classic_subscription *s = &x->mixed.subscription;
    x->is_read = true;
    x->refusal =
        classic_decode(&kafka_classic_subscription_type,
                       kafka_first_protocol(x->mixed.classic.member.protocols).bytes, &r->arena, s)
            ? members_take_names(r, s->topics.items, s->topics.n, &x->mixed.names)
            : KAFKA_INCONSISTENT_GROUP_PROTOCOL;
    return r->arena.failed ? STEP_DONE : coordinator_confirm(r);
}

static enum kafka_error join_mixed(struct request *r, struct group_table *t,
                                   struct named_group *g) {
    const struct joining *x = r->state;
    const struct topic_catalog catalog = group_table_catalog(t, r->topics);
    struct group_consumer *m;
    if (!members_have_room(r, t)) return members_refuse_as_full(r);
    enum kafka_error error =
        x->refusal ? x->refusal
                   : mixed_group_join(&g->consumers, &x->mixed, &catalog, r->c->now_ms, &m);
    if (error) return members_explain(r, error);
    *(struct kafka_join_group_reply *)r->out = (struct kafka_join_group_reply){
        .generation_id = m->stored.epoch,
        .protocol_type = x->mixed.classic.type,
        .protocol_name = kafka_first_protocol(x->mixed.classic.member.protocols).name,
        .member_id = x->waiting.id};
    group_table_note_join(t, g, r->c->now_ms);
    group_table_note_consumers(t, g, r->c->now_ms);
    return KAFKA_OK;
}

/* Also continues a request that has waited in the group before its upgrade. */
static enum step serve_mixed(struct request *r, struct group_table *t, struct named_group *g) {
    struct joining *x = r->state;
    x->has_joined = false;
    if (coordinator_view(r)->level < LEVEL_LAST) {
        request_log_refusal(r, NULL, MEMBERS_CANNOT_MIX("consumer"));
        refuse(r, KAFKA_INCONSISTENT_GROUP_PROTOCOL);
        return STEP_DONE;
    }
    if (!x->is_read) return request_continue(r, read_subscription);
    enum kafka_error error = join_mixed(r, t, g);
    if (error) refuse(r, error);
    return STEP_DONE;
}

/* ---- A classic group. `g` is NULL if it does not exist. */

static enum kafka_error join(struct request *r, struct group_table *t, struct named_group *g) {
    struct joining *x = r->state;
    struct group_join *j = &x->mixed.classic;
    bool is_new = !g;
    x->has_joined = true;
    if (!g && !j->is_id_new) return KAFKA_UNKNOWN_MEMBER_ID;
    if (!members_have_room(r, t) ||
        (!g && !(g = group_table_add(t, x->waiting.group, r->c->now_ms))))
        return members_refuse_as_full(r);
    j->skips_delay = r->c->now_ms < g->guarded_ms; /* after a restore, members return one by one */
    int32_t generation = g->group.generation;
    enum kafka_error error = kafka_group_join(&g->group, j, r->c->now_ms);
    x->waiting.has_resumed =
        j->is_id_new && g->group.state == GROUP_STABLE && g->group.generation == generation;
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
    struct group_member *m = NULL;
    if (join_interim(r, t)) return STEP_DONE;
    enum kafka_error error =
        r->state ? members_review_rights(r, t) : describe_join(r, t->cluster_id);
    const struct joining *x = r->state;
    struct named_group *g = error ? NULL : group_table_find(t, x->waiting.group);
    if (g && g->consumers.n_members > 0) return serve_mixed(r, t, g);
    if (!error && !x->has_joined) error = join(r, t, g);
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
                                                 .as_shared = KAFKA_INCONSISTENT_GROUP_PROTOCOL};
    return coordinator_serve_group(r, ((const struct kafka_join_group_request *)r->in)->group_id,
                                   ACL_READ, &handler);
}
