#include "server/kafka/groups/members.h"

#include "kafka/groups/assignment.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/topics/partitions.h"

enum { REVIEW_MS = 1000 }; /* between two checks of the rights of a request that waits */

struct slice members_host(struct request *r) {
    const char *colon = strrchr(r->c->peer, ':');
    return request_text(r, "/%.*s", colon ? (int)(colon - r->c->peer) : 0, r->c->peer);
}

struct kafka_described_assignment members_partitions(struct request *r,
                                                     const struct kafka_stored_consumer *m,
                                                     enum partition_role role) {
    struct kafka_described_partitions *topics =
        kafka_allocate(&r->arena, m->topics.n, sizeof *topics);
    size_t n_topics = 0;
    for (size_t i = 0; topics && i < m->topics.n; i++) {
        const struct kafka_stored_topic *t = &m->topics.items[i];
        struct kafka_index *items = kafka_allocate(&r->arena, t->partitions.n, sizeof *items);
        size_t n = 0;
        for (size_t k = 0; items && k < t->partitions.n; k++)
            if (t->partitions.items[k].roles & role)
                items[n++].partition_index = t->partitions.items[k].index;
        if (n > 0)
            topics[n_topics++] = (struct kafka_described_partitions){
                kafka_topic_id(t->name, (uint64_t)t->log_id), request_copy(r, t->name), {items, n}};
    }
    return (struct kafka_described_assignment){{topics, n_topics}};
}

enum kafka_error members_take_names(struct request *r, struct kafka_name *topics, size_t n,
                                    struct slice *names) {
    if (n > CONSUMER_MAX_TOPICS) return KAFKA_GROUP_MAX_SIZE_REACHED;
    *names = subscription_names(topics, n, &r->arena);
    for (size_t i = 0; i < n; i++)
        if (!topics_is_name(topics[i].name))
            request_log_topic(r, topics[i].name, TOPICS_NAME_RULES);
    for (struct slice rest = *names, name; group_next_name(&rest, &name);)
        if (!partitions_permit(r, (const char *)name.data, ACL_DESCRIBE))
            return KAFKA_TOPIC_AUTHORIZATION_FAILED;
    return KAFKA_OK;
}

struct slice members_take_bytes(struct request *r, struct buffer *b) {
    const struct slice copy = request_copy(r, (struct slice){b->data, b->size_bytes});
    r->arena.failed |= b->failed;
    buffer_free(b);
    return copy;
}

enum kafka_error members_find(const struct request *r, struct group_table *t,
                              struct named_group **g, struct group_member **m) {
    const struct waiting *w = r->state;
    *g = group_table_find(t, w->group);
    return *g ? kafka_group_find(&(*g)->group, w->id, w->instance, m) : KAFKA_UNKNOWN_MEMBER_ID;
}

void members_abandon(struct request *r, struct tables *all) {
    struct group_table *t = &all->groups;
    struct named_group *g;
    struct group_member *m;
    if (!r->state || members_find(r, t, &g, &m) || m->waiter != coordinator_waiter(r)) return;
    kafka_group_abandon(&g->group, m, r->c->now_ms);
    group_table_note(t, g);
}

enum step members_wait(struct request *r) {
    r->due_ms = r->c->now_ms + REVIEW_MS;
    return request_idle(r);
}

enum kafka_error members_review_rights(struct request *r, struct group_table *t) {
    const struct waiting *w = r->state;
    struct named_group *g;
    struct group_member *m;
    enum kafka_error error = coordinator_permit(r, w->group, ACL_READ);
    if (!error || members_find(r, t, &g, &m) || m->waiter != coordinator_waiter(r)) return error;
    (void)kafka_group_leave(&g->group, w->id, w->instance, r->c->now_ms);
    group_table_note(t, g);
    return error;
}

enum kafka_error members_explain(struct request *r, enum kafka_error error) {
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

bool members_have_room(const struct request *r, const struct group_table *t) {
    return t->size_bytes + min_u64(r->frame.size_bytes, GROUP_MAX_BYTES) <= GROUPS_MAX_BYTES;
}

enum kafka_error members_refuse_as_full(struct request *r) {
    request_log_refusal(r, NULL, GROUPS_ARE_FULL);
    return KAFKA_GROUP_MAX_SIZE_REACHED;
}
