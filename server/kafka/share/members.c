/* ShareGroupHeartbeat and ShareGroupDescribe. One leader has all partitions, so each member gets
 * all partitions of its topics, and no member's assignment depends on another one. */
#include "access/group_settings.h"
#include "base/hash.h"
#include "kafka/text.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/groups/members.h"
#include "server/kafka/share/groups.h"
#include "server/kafka/share/handlers.h"
#include "server/kafka/topics/partitions.h"

/* Returns the partitions of those topics among `names` that exist. */
static struct kafka_described_assignment assignment_of(struct request *r, struct slice names) {
    struct kafka_described_assignment all = {0};
    size_t n_topics = 0, n_names = group_count_names(names);
    if (!KAFKA_FILL(&r->arena, all.topic_partitions, n_names)) return all;
    for (struct slice name; group_next_name(&names, &name);) {
        const struct topic_log *first = topics_find(r->topics, name);
        struct kafka_described_partitions *t = &all.topic_partitions.items[n_topics];
        const size_t n = first ? min_u64(topics_count_partitions(first), REPLOG_MAX_LOGS) : 0;
        if (!first || !KAFKA_FILL(&r->arena, t->partitions, n)) continue;
        t->topic_id = topics_id(first);
        t->topic_name = slice_of_text(first->name);
        for (size_t i = 0; i < n; i++) t->partitions.items[i].partition_index = (int64_t)i;
        n_topics++;
    }
    all.topic_partitions.n = n_topics;
    return all;
}

/* ---- ShareGroupHeartbeat */

struct beating {
    struct share_settings settings;
    struct slice names; /* null: unchanged */
};

static void refuse_heartbeat(struct request *r, enum kafka_error error) {
    *(struct kafka_share_group_heartbeat_reply *)r->out =
        (struct kafka_share_group_heartbeat_reply){.error_code = error};
}

static enum step explain(struct request *r, enum kafka_error error, const char *text) {
    refuse_heartbeat(r, error);
    ((struct kafka_share_group_heartbeat_reply *)r->out)->error_message =
        share_groups_explain(r, (struct share_refusal){error, text});
    return STEP_DONE;
}

static int64_t hash_of(const struct kafka_described_assignment *a) {
    uint64_t words[3] = {0};
    for (size_t i = 0; i < a->topic_partitions.n; i++) {
        words[1] = (uint64_t)a->topic_partitions.items[i].topic_id.low;
        words[2] = a->topic_partitions.items[i].partitions.n;
        words[0] = hash64(words, sizeof words);
    }
    return (int64_t)words[0];
}

static void send_assignment(struct request *r, const struct kafka_described_assignment *a) {
    struct kafka_share_group_heartbeat_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->assignment, 1) ||
        !KAFKA_FILL(&r->arena, out->assignment.items->topic_partitions, a->topic_partitions.n))
        return;
    for (size_t i = 0; i < a->topic_partitions.n; i++) {
        const struct kafka_described_partitions *t = &a->topic_partitions.items[i];
        out->assignment.items->topic_partitions.items[i] =
            (struct kafka_topic_partitions){t->topic_id, {t->partitions.items, t->partitions.n}};
    }
}

/* Writes nothing while the member, its topics and its timeout stay the same. */
static enum step beat(struct request *r, struct share_table *t, struct share_group *g,
                      struct share_member *m) {
    const struct kafka_share_group_heartbeat_request *in = r->in;
    struct kafka_share_group_heartbeat_reply *out = r->out;
    const struct beating *x = r->state;
    struct kafka_stored_share_member next = m ? m->stored : (struct kafka_stored_share_member){0};
    if (x->names.data) next.names = x->names;
    const struct kafka_described_assignment a = assignment_of(r, next.names);
    if (r->arena.failed) return STEP_DONE;
    if (!m || in->member_epoch == EPOCH_JOINS || hash_of(&a) != next.assigned ||
        !slice_equals(next.names, m->stored.names) || next.session_ms != x->settings.session_ms) {
        if (in->rack_id.data) next.rack = in->rack_id;
        next.client = kafka_text_cut(r->header.client_id, GROUP_MAX_NAME_BYTES);
        next.host = members_host(r);
        next.session_ms = x->settings.session_ms;
        next.assigned = hash_of(&a);
        next.previous_epoch = in->member_epoch;
        next.epoch = share_table_next_epoch(t, g);
        m = share_table_put_member(t, g, in->member_id, &next);
    }
    m->end_ms = r->c->now_ms + x->settings.session_ms;
    out->member_epoch = m->stored.epoch;
    out->heartbeat_interval_ms =
        (int64_t)min_u64(x->settings.heartbeat_ms, x->settings.session_ms / 3);
    if (x->names.data || in->member_epoch != m->stored.epoch) send_assignment(r, &a);
    return STEP_DONE;
}

/* A missing group gets UNKNOWN_MEMBER_ID, so that its members join again after a restore. */
static enum step serve_heartbeat(struct request *r, struct tables *all) {
    const struct kafka_share_group_heartbeat_request *in = r->in;
    struct kafka_share_group_heartbeat_reply *out = r->out;
    const struct beating *x = r->state;
    const bool joins = in->member_epoch == EPOCH_JOINS;
    struct share_group *g;
    const struct share_refusal refusal = share_groups_find(r, all, in->group_id, joins, &g);
    if (!g && joins) return explain(r, refusal.error, refusal.text);
    struct share_member *m = g ? share_table_member(g, in->member_id) : NULL;
    if (!m && !joins) return explain(r, KAFKA_UNKNOWN_MEMBER_ID, NULL);
    out->member_id = in->member_id;
    out->member_epoch = in->member_epoch;
    if (in->member_epoch == EPOCH_LEAVES) {
        share_table_remove_member(&all->shares, g, in->member_id);
        return STEP_DONE;
    }
    if (!joins && in->member_epoch != m->stored.epoch &&
        in->member_epoch != m->stored.previous_epoch)
        return explain(r, KAFKA_FENCED_MEMBER_EPOCH, NULL);
    if (!m && g->members.n >= GROUP_MAX_MEMBERS)
        return explain(r, KAFKA_GROUP_MAX_SIZE_REACHED, "a group has at most 2048 members");
    if ((!m || x->names.size_bytes > m->stored.names.size_bytes) &&
        !share_table_has_room(&all->shares, r->frame.size_bytes))
        return explain(r, KAFKA_GROUP_MAX_SIZE_REACHED, SHARES_ARE_FULL);
    share_group_configure(g, &x->settings);
    return beat(r, &all->shares, g, m);
}

static void take_settings(struct request *r, const struct log_table *logs) {
    ((struct beating *)r->state)->settings = group_settings_of(log_table_rights(logs), r->group);
}

enum step share_group_heartbeat_begin(struct request *r) {
    static const struct group_handler handler = {serve_heartbeat, refuse_heartbeat, NULL,
                                                 WAITS_FOR_ALL, .needs_index = true};
    const struct kafka_share_group_heartbeat_request *in = r->in;
    struct beating *x = r->state = REQUEST_NEW(r, struct beating);
    if (!x) return STEP_DONE;
    if (!in->group_id.size_bytes || !group_is_name(in->member_id) ||
        (in->rack_id.data && !group_is_name(in->rack_id)))
        return explain(r, KAFKA_INVALID_REQUEST,
                       "the ids of a group, a member and a rack have 1 to 255 bytes");
    if (in->member_epoch < EPOCH_LEAVES ||
        (in->member_epoch == EPOCH_JOINS && !in->subscribed_topic_names.n))
        return explain(r, KAFKA_INVALID_REQUEST,
                       "a member joins with its topics, and leaves with the epoch -1");
    enum kafka_error error = coordinator_permit(r, in->group_id, ACL_READ);
    if (!error && in->subscribed_topic_names.items)
        error = members_take_names(r, in->subscribed_topic_names.items,
                                   in->subscribed_topic_names.n, &x->names);
    if (error == KAFKA_GROUP_MAX_SIZE_REACHED || x->names.size_bytes > CONSUMER_MAX_NAMES_BYTES)
        return explain(r, KAFKA_GROUP_MAX_SIZE_REACHED,
                       "a subscription has at most 4096 topics, and 200 kB of their names");
    if (error) return explain(r, error, NULL);
    r->on_index = take_settings;
    return coordinator_serve(r, &handler);
}

/* ---- ShareGroupDescribe */

static void refuse_description(struct request *r, enum kafka_error error) {
    const struct kafka_share_group_describe_request *in = r->in;
    struct kafka_share_group_describe_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->groups, in->group_ids.n)) return;
    for (size_t i = 0; i < in->group_ids.n; i++)
        out->groups.items[i] =
            (struct kafka_described_share_group){.error_code = error,
                                                 .group_id = in->group_ids.items[i].name,
                                                 .authorized_operations = RIGHTS_OMITTED};
}

/* Returns false if the client may not know a topic of the member. */
static bool describe_member(struct request *r, const struct share_member *m,
                            struct kafka_described_sharer *out) {
    struct slice names = request_copy(r, m->stored.names);
    const size_t n = group_count_names(names);
    *out = (struct kafka_described_sharer){.member_id = coordinator_copy_name(r, m->id),
                                           .rack_id = coordinator_copy_name(r, m->stored.rack),
                                           .member_epoch = m->stored.epoch,
                                           .client_id = coordinator_copy_name(r, m->stored.client),
                                           .client_host = request_copy(r, m->stored.host)};
    if (!KAFKA_FILL(&r->arena, out->assignment, 1) ||
        !KAFKA_FILL(&r->arena, out->subscribed_topic_names, n))
        return false;
    *out->assignment.items = assignment_of(r, names);
    for (size_t i = 0; i < n; i++) {
        struct slice *name = &out->subscribed_topic_names.items[i].name;
        if (group_next_name(&names, name) && !partitions_may_know(r, (const char *)name->data))
            return false;
    }
    return true;
}

static struct share_refusal describe(struct request *r, const struct share_group *g,
                                     struct kafka_described_share_group *out) {
    const struct kafka_share_group_describe_request *in = r->in;
    (void)KAFKA_FILL(&r->arena, out->members, g->members.n);
    for (size_t i = 0; i < out->members.n; i++) {
        if (describe_member(r, g->members.items[i], &out->members.items[i])) continue;
        out->members.n = 0;
        return (struct share_refusal){KAFKA_TOPIC_AUTHORIZATION_FAILED,
                                      "the client needs the right to read all topics of the group"};
    }
    out->group_state = slice_of_text(group_state_name(share_group_state(g)));
    out->group_epoch = out->assignment_epoch = g->epoch;
    out->assignor_name = slice_of_text("simple");
    out->authorized_operations =
        rights_operations(r, in->include_authorized_operations, ACL_GROUP, out->group_id);
    return (struct share_refusal){0};
}

static enum step serve_description(struct request *r, struct tables *all) {
    struct kafka_share_group_describe_reply *out = r->out;
    refuse_description(r, KAFKA_OK);
    coordinator_await(r, journal_mark(&all->journal));
    for (size_t i = 0; i < out->groups.n && !r->arena.failed; i++) {
        struct kafka_described_share_group *item = &out->groups.items[i];
        struct share_group *g;
        if ((item->error_code = coordinator_permit(r, item->group_id, ACL_DESCRIBE))) continue;
        struct share_refusal refusal = share_groups_find(r, all, item->group_id, false, &g);
        if (g) refusal = describe(r, g, item);
        item->error_code = refusal.error;
        if (refusal.text) item->error_message = slice_of_text(refusal.text);
    }
    return STEP_DONE;
}

enum step share_group_describe_begin(struct request *r) {
    static const struct group_handler handler = {serve_description, refuse_description, NULL,
                                                 WAITS_FOR_MARKS, .needs_index = true};
    const struct kafka_share_group_describe_request *in = r->in;
    return coordinator_bound(r, in->group_ids.n, 0) ? coordinator_serve(r, &handler) : STEP_DONE;
}
