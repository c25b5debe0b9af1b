/* JoinGroup, SyncGroup, Heartbeat and LeaveGroup. A new member gets its id with the result of its
 * first JoinGroup, without MEMBER_ID_REQUIRED: if its connection closes before, it is removed.
 * If the leader fails between the commit of that result and the reply, the id waits for its session
 * to end. */
#include "base/clock.h"
#include "kafka/member_id.h"
#include "kafka/text.h"
#include "server/kafka/groups/handlers.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/connections/request.h"

enum { REVIEW_MS = 1000 }; /* between two checks of the rights of a request that waits */

/* The member for which a request waits. */
struct waiting {
    struct slice group, id, instance;
    bool has_resumed; /* a static member has got its old assignment back */
};

static enum kafka_error find(const struct request *r, struct group_table *t, struct named_group **g,
                             struct group_member **m) {
    const struct waiting *w = r->state;
    *g = group_table_find(t, w->group);
    return *g ? kafka_group_find(&(*g)->group, w->id, w->instance, m) : KAFKA_UNKNOWN_MEMBER_ID;
}

static void leave_waiting(struct request *r, struct group_table *t) {
    struct named_group *g;
    struct group_member *m;
    if (!r->state || find(r, t, &g, &m) || m->waiter != coordinator_waiter(r)) return;
    kafka_group_abandon(&g->group, m, r->c->now_ms);
    group_table_note(t, g);
}

static enum step wait_for_group(struct request *r) {
    r->due_ms = r->c->now_ms + REVIEW_MS;
    return STEP_WAIT;
}

/* Checks the rights of a request that has waited. If they were revoked, removes its member. */
static enum kafka_error review_rights(struct request *r, struct group_table *t) {
    const struct waiting *w = r->state;
    struct named_group *g;
    struct group_member *m;
    replog_error err;
    (void)access_review_client(r->s, &r->c->client, &err);
    enum kafka_error error = coordinator_permit(r, w->group, ROLE_READ);
    if (!error || find(r, t, &g, &m) || m->waiter != coordinator_waiter(r)) return error;
    (void)kafka_group_leave(&g->group, w->id, w->instance, r->c->now_ms);
    group_table_note(t, g);
    return error;
}

static enum step begin(struct request *r, struct slice group, const struct group_handler *handler) {
    enum kafka_error error = coordinator_permit(r, group, ROLE_READ);
    if (!error) return coordinator_serve(r, handler);
    handler->refuse(r, error);
    return STEP_DONE;
}

static enum kafka_error explain(struct request *r, enum kafka_error error) {
    if (error == KAFKA_GROUP_MAX_SIZE_REACHED)
        request_log_refusal(r, NULL,
                            "a group has at most 2048 members, and 1 MB of their subscriptions "
                            "and assignments: divide it");
    if (error == KAFKA_INVALID_SESSION_TIMEOUT)
        request_log_refusal(r, NULL, "session.timeout.ms must be between 1000 and 1800000");
    if (error == KAFKA_INCONSISTENT_GROUP_PROTOCOL)
        request_log_refusal(
            r, NULL,
            "a member needs the type of its group, and 1 to 16 assignors with names of up to 255 bytes: set one that all other members have");
    if (error == KAFKA_INVALID_REQUEST)
        request_log_refusal(r, NULL, "group.instance.id has more than 255 bytes: shorten it");
    return error;
}

static bool has_room(const struct request *r, const struct group_table *t) {
    return t->size_bytes + min_u64(r->frame.size_bytes, GROUP_MAX_BYTES) <= GROUPS_MAX_BYTES;
}

static enum kafka_error refuse_as_full(struct request *r) {
    request_log_refusal(r, NULL, GROUPS_ARE_FULL);
    return KAFKA_GROUP_MAX_SIZE_REACHED;
}

/* ---- Members from before a restore or a recovery
 *
 * Clients drop their positions when Heartbeat reports UNKNOWN_MEMBER_ID. If JoinGroup reports it,
 * several keep them for the partitions that they get again. So such a JoinGroup succeeds with
 * INTERIM_ID, which belongs to no group, and gets an empty assignment. All further requests with
 * that id fail, and the client joins as a new member. */

#define INTERIM_ID "restored"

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
                                        .protocol_name = in->protocols.items->name,
                                        .leader = slice_of_text("none"),
                                        .member_id = slice_of_text(INTERIM_ID)};
    return true;
}

/* Returns true if it has answered the SyncGroup with an empty assignment. */
static bool sync_interim(struct request *r, struct group_table *t) {
    static const uint8_t empty[2 + 4 + 4]; /* a version, no topics, no data of the assignor */
    const struct kafka_sync_group_request *in = r->in;
    (void)group_table_guard(t, in->group_id, in->member_id, r->c->now_ms);
    if (!slice_is(in->member_id, INTERIM_ID)) return false;
    ((struct kafka_sync_group_reply *)r->out)->assignment = (struct slice){empty, sizeof empty};
    return true;
}

/* ---- JoinGroup */

static void refuse_join(struct request *r, enum kafka_error error) {
    const struct kafka_join_group_request *in = r->in;
    *(struct kafka_join_group_reply *)r->out = (struct kafka_join_group_reply){
        .error_code = error, .generation_id = -1, .member_id = in->member_id};
}

/* Kafka's tools show a slash before the address. */
static struct slice host_of(struct request *r) {
    const char *colon = strrchr(r->c->peer, ':');
    return request_text(r, "/%.*s", colon ? (int)(colon - r->c->peer) : 0, r->c->peer);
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
                   .host = host_of(r),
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
        return explain(r, KAFKA_INVALID_REQUEST);
    if (in->protocols.n > GROUP_MAX_PROTOCOLS) return explain(r, KAFKA_INCONSISTENT_GROUP_PROTOCOL);
    for (size_t i = 0; i < in->protocols.n; i++)
        if (!group_is_name(in->protocols.items[i].name))
            return explain(r, KAFKA_INCONSISTENT_GROUP_PROTOCOL);
    struct named_group *g = group_table_find(t, in->group_id);
    bool is_new = !g;
    if (!g && in->member_id.size_bytes) return KAFKA_UNKNOWN_MEMBER_ID;
    if (!has_room(r, t) || (!g && !(g = group_table_add(t, in->group_id, r->c->now_ms))))
        return refuse_as_full(r);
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
    if (!error) g->guarded_ms = 0;
    group_table_note(t, g);
    if (is_new && g->group.n == 0) group_table_delete(t, g); /* the member was refused */
    return explain(r, error);
}

/* A leader that has resumed does not learn that it leads. It would compute assignments in vain. */
static void answer_join(struct request *r, const struct kafka_group *g,
                        const struct group_member *m) {
    const struct waiting *w = r->state;
    struct kafka_join_group_reply *out = r->out;
    bool leads = m == g->members;
    out->generation_id = g->generation;
    out->protocol_name = request_copy(r, group_text_slice(&g->protocol));
    out->leader =
        leads && w->has_resumed ? slice_of_text("earlier") : request_copy(r, g->members[0].is.id);
    out->member_id = w->id;
    if (!leads || w->has_resumed || !KAFKA_FILL(&r->arena, out->members, g->n)) return;
    for (size_t i = 0; i < g->n; i++)
        out->members.items[i] =
            (struct kafka_joined_member){request_copy(r, g->members[i].is.id),
                                         coordinator_copy_name(r, g->members[i].is.instance),
                                         request_copy(r, kafka_group_metadata(g, &g->members[i]))};
}

static enum step serve_join(struct request *r, struct group_table *t) {
    struct named_group *g = NULL;
    struct group_member *m = NULL;
    if (join_interim(r, t)) return STEP_DONE;
    enum kafka_error error = r->state ? review_rights(r, t) : join(r, t);
    if (!error) error = find(r, t, &g, &m);
    if (!error && m->waiter != coordinator_waiter(r)) error = KAFKA_REBALANCE_IN_PROGRESS;
    if (error) {
        refuse_join(r, error);
        return STEP_DONE;
    }
    /* The next rebalance may have begun before this request was served again. */
    m->is_joining |= g->group.state == GROUP_PREPARING;
    if (m->is_joining) return wait_for_group(r);
    answer_join(r, &g->group, m);
    kafka_group_set_waiter(m, NULL, r->c->now_ms);
    return STEP_DONE;
}

enum step join_group_begin(struct request *r) {
    static const struct group_handler handler = {serve_join, refuse_join, leave_waiting,
                                                 WAITS_FOR_ALL};
    return begin(r, ((const struct kafka_join_group_request *)r->in)->group_id, &handler);
}

/* ---- SyncGroup */

/* Clients do not expect COORDINATOR_LOADING from SyncGroup and Heartbeat, and some give up. */
static enum kafka_error without_loading(enum kafka_error error) {
    return error == KAFKA_COORDINATOR_LOADING ? KAFKA_COORDINATOR_NOT_AVAILABLE : error;
}

static void refuse_sync(struct request *r, enum kafka_error error) {
    error = without_loading(error);
    *(struct kafka_sync_group_reply *)r->out = (struct kafka_sync_group_reply){.error_code = error};
}

static enum kafka_error assign(struct request *r, struct group_table *t, struct named_group *g) {
    const struct kafka_sync_group_request *in = r->in;
    if (!has_room(r, t)) return refuse_as_full(r);
    enum kafka_error error =
        kafka_group_assign(&g->group, in->assignments.items, in->assignments.n, r->c->now_ms);
    group_table_note(t, g);
    return explain(r, error);
}

static enum step serve_sync(struct request *r, struct group_table *t) {
    const struct kafka_sync_group_request *in = r->in;
    struct named_group *g = group_table_find(t, in->group_id);
    struct group_member *m = NULL;
    bool has_waited = r->state != NULL;
    if (sync_interim(r, t)) return STEP_DONE;
    if (!has_waited && !(r->state = REQUEST_NEW(r, struct waiting))) return STEP_DONE;
    *(struct waiting *)r->state =
        (struct waiting){in->group_id, in->member_id, in->group_instance_id, false};
    enum kafka_error error = has_waited ? review_rights(r, t) : KAFKA_OK;
    if (!error)
        error = g ? kafka_group_hear(&g->group, in->member_id, in->group_instance_id,
                                     in->generation_id, r->c->now_ms, &m)
                  : KAFKA_UNKNOWN_MEMBER_ID;
    if (!error &&
        (g->group.state == GROUP_PREPARING || (has_waited && m->waiter != coordinator_waiter(r))))
        error = KAFKA_REBALANCE_IN_PROGRESS;
    if (!error && m != g->group.members) m->owes_sync = false;
    if (!error && g->group.state == GROUP_COMPLETING && m != g->group.members) {
        kafka_group_set_waiter(m, coordinator_waiter(r), r->c->now_ms);
        return wait_for_group(r);
    }
    if (!error && g->group.state == GROUP_COMPLETING) error = assign(r, t, g);
    refuse_sync(r, error);
    if (!error)
        ((struct kafka_sync_group_reply *)r->out)->assignment = request_copy(r, m->is.assignment);
    return STEP_DONE;
}

enum step sync_group_begin(struct request *r) {
    static const struct group_handler handler = {serve_sync, refuse_sync, leave_waiting,
                                                 WAITS_FOR_ALL};
    return begin(r, ((const struct kafka_sync_group_request *)r->in)->group_id, &handler);
}

/* ---- Heartbeat */

static void refuse_heartbeat(struct request *r, enum kafka_error error) {
    ((struct kafka_heartbeat_reply *)r->out)->error_code = without_loading(error);
}

static enum step serve_heartbeat(struct request *r, struct group_table *t) {
    const struct kafka_heartbeat_request *in = r->in;
    struct named_group *g = group_table_find(t, in->group_id);
    struct group_member *m;
    enum kafka_error error = g ? kafka_group_hear(&g->group, in->member_id, in->group_instance_id,
                                                  in->generation_id, r->c->now_ms, &m)
                               : KAFKA_UNKNOWN_MEMBER_ID;
    if (!error && g->group.state == GROUP_PREPARING) error = KAFKA_REBALANCE_IN_PROGRESS;
    if (error) (void)group_table_guard(t, in->group_id, in->member_id, r->c->now_ms);
    refuse_heartbeat(r, error);
    return STEP_DONE;
}

enum step heartbeat_begin(struct request *r) {
    static const struct group_handler handler = {serve_heartbeat, refuse_heartbeat, NULL,
                                                 WAITS_FOR_READ};
    return begin(r, ((const struct kafka_heartbeat_request *)r->in)->group_id, &handler);
}

/* ---- LeaveGroup */

static void refuse_leave(struct request *r, enum kafka_error error) {
    *(struct kafka_leave_group_reply *)r->out =
        (struct kafka_leave_group_reply){.error_code = error};
}

static enum kafka_error remove_one(struct request *r, struct named_group *g, struct slice id,
                                   struct slice instance) {
    return g ? kafka_group_leave(&g->group, id, instance, r->c->now_ms) : KAFKA_UNKNOWN_MEMBER_ID;
}

static enum step serve_leave(struct request *r, struct group_table *t) {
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
    if (g) group_table_note(t, g);
    return STEP_DONE;
}

enum step leave_group_begin(struct request *r) {
    static const struct group_handler handler = {serve_leave, refuse_leave, NULL, WAITS_FOR_ALL};
    return begin(r, ((const struct kafka_leave_group_request *)r->in)->group_id, &handler);
}
