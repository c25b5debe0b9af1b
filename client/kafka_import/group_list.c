/* A broker lists only the groups that it has loaded, without an error for the others. Each group
 * belongs to a partition of OFFSETS_TOPIC, so the list is complete if all those have answered. */
#include "client/kafka_import/group_list.h"

#include <inttypes.h>
#include <strings.h>

#include "base/error.h"
#include "base/hash.h"
#include "kafka/groups/assignment.h"

#define OFFSETS_TOPIC "__consumer_offsets"
/* Version 1 cannot ask for all partitions. */
#define OFFSET_FETCH BROKER_API(offset_fetch, 9, 2, 7)

/* ---- The list */

/* Returns the partition of a group whose name is ASCII. Kafka takes Java's hash of a string. */
static uint32_t partition_of(const char *group, size_t n_partitions) {
    uint32_t hash = 0;
    while (*group) hash = hash * 31 + (uint8_t)*group++;
    if (hash >> 31) hash = (0 - hash) & INT32_MAX;
    return (uint32_t)(hash % n_partitions);
}

/* Asks the leader of a partition for a group that would be there. Only a coordinator that has
 * loaded the partition answers that. */
static replog_status probe(struct import *im, const struct kafka_metadata_partition *p,
                           size_t n_partitions, replog_error *err) {
    char name[48];
    uint64_t i = 0;
    if (p->leader_id < 0 || (uint64_t)p->partition_index >= n_partitions)
        return import_fail(KAFKA_COORDINATOR_NOT_AVAILABLE, "a part of its groups", err);
    do (void)snprintf(name, sizeof name, "replog-import-probe-%" PRIu64, i++);
    while (partition_of(name, n_partitions) != p->partition_index);
    const struct kafka_offset_fetch_request request = {.group_id = slice_of_text(name)};
    struct kafka_offset_fetch_reply reply;
    struct broker_answer answer = {0};
    replog_status status =
        brokers_call(&im->brokers, p->leader_id, OFFSET_FETCH, &request, &answer, &reply, err);
    if (!status && reply.error_code && reply.error_code != KAFKA_GROUP_ID_NOT_FOUND)
        status = import_fail(reply.error_code, "a part of its groups", err);
    broker_answer_free(&answer);
    return status;
}

struct coordinators {
    struct broker_answer answer;
    struct kafka_metadata_reply metadata;
    uint64_t hash; /* of the leaders and their epochs */
};

/* The topic does not exist before the first group. */
static replog_status find_coordinators(struct import *im, struct coordinators *c,
                                       replog_error *err) {
    struct kafka_metadata_request_topic asked = {.name = slice_of_text(OFFSETS_TOPIC)};
    replog_status status = brokers_describe(&im->brokers, &asked, 1, &c->answer, &c->metadata, err);
    if (status) return status;
    const struct kafka_metadata_topic *t = c->metadata.topics.items;
    if (c->metadata.topics.n != 1 || !c->metadata.brokers.n)
        return import_fail(KAFKA_COORDINATOR_NOT_AVAILABLE, "its groups", err);
    if (t->error_code && t->error_code != KAFKA_UNKNOWN_TOPIC)
        return import_fail(t->error_code, OFFSETS_TOPIC, err);
    EACH_ITEM (t->partitions, p) {
        const int64_t numbers[] = {p->partition_index, p->leader_id, p->leader_epoch};
        c->hash += hash64(numbers, sizeof numbers);
        if ((status = probe(im, p, t->partitions.n, err))) break;
    }
    return status;
}

static replog_status list_broker(struct import *im, int64_t id, group_visit *visit, void *user,
                                 replog_error *err) {
    struct kafka_list_groups_reply reply;
    struct broker_answer answer = {0};
    replog_status status =
        brokers_call(&im->brokers, id, BROKER_API(list_groups, 16, 0, 5),
                     &(struct kafka_list_groups_request){0}, &answer, &reply, err);
    if (!status && reply.error_code) status = import_fail(reply.error_code, "its groups", err);
    for (size_t i = 0; !status && i < reply.groups.n; i++) {
        const struct kafka_listed_group *g = &reply.groups.items[i];
        status = visit(user, &(struct source_group){g, import_name_of(g->group_id), id}, err);
    }
    broker_answer_free(&answer);
    return status;
}

replog_status group_list_each(struct import *im, group_visit *visit, void *user,
                              replog_error *err) {
    struct coordinators before = {0}, after = {0};
    replog_status status = find_coordinators(im, &before, err);
    const bool is_denied = status == REPLOG_PERMISSION_DENIED;
    if (is_denied)
        import_say(im, "refused", "groups",
                   "Kafka could omit some: its user needs DESCRIBE on the topic " OFFSETS_TOPIC
                   " and on all groups (%s)",
                   err->text);
    for (size_t i = 0; !status && i < before.metadata.brokers.n; i++)
        status = list_broker(im, before.metadata.brokers.items[i].node_id, visit, user, err);
    if (!status) status = find_coordinators(im, &after, err);
    if (!status && after.hash != before.hash)
        status = import_fail(KAFKA_NOT_COORDINATOR, "a part of its groups", err);
    broker_answer_free(&before.answer);
    broker_answer_free(&after.answer);
    return is_denied ? REPLOG_OK : status;
}

replog_status group_list_positions(struct import *im, const struct source_group *group,
                                   bool requires_stable, struct broker_answer *answer,
                                   struct kafka_offset_fetch_reply *reply, replog_error *err) {
    const struct kafka_offset_fetch_request request = {.group_id = group->listed->group_id,
                                                       .require_stable = requires_stable};
    if (!shares_is_listed(group->listed))
        return brokers_call(&im->brokers, group->coordinator, OFFSET_FETCH, &request, answer, reply,
                            err);
    struct kafka_asked_share_group asked = {.group_id = request.group_id};
    struct kafka_describe_share_group_offsets_reply found;
    replog_status status = brokers_call(
        &im->brokers, group->coordinator, BROKER_API(describe_share_group_offsets, 90, 0, 0),
        &(struct kafka_describe_share_group_offsets_request){{&asked, 1}}, answer, &found, err);
    if (status || shares_as_offsets(&found, &answer->arena, reply)) return status;
    return import_fail(KAFKA_COORDINATOR_NOT_AVAILABLE, group->name.text, err);
}

/* ---- The topics of a group. Each type has its own request. */

struct question {
    struct import *im;
    const struct source_group *group;
    struct kafka_name id;
    struct broker_answer answer;
    struct group_use *use;
};

static bool is_word(struct slice text, const char *word) {
    return text.size_bytes == strlen(word) &&
           !strncasecmp((const char *)text.data, word, text.size_bytes);
}

static void note_topic(struct question *q, struct slice name) {
    const struct import_topic *t = import_find(q->im, import_name_of(name).text);
    if (t && t->stage <= STAGE_BEGUN) q->use->topic = t;
}

static replog_status ask(struct question *q, struct broker_api api, const void *request,
                         void *reply, replog_error *err) {
    return brokers_call(&q->im->brokers, q->group->coordinator, api, request, &q->answer, reply,
                        err);
}

/* A group that has ended since the list has no topics. */
static replog_status check_code(const struct question *q, int64_t code, replog_error *err) {
    if (!code || code == KAFKA_GROUP_ID_NOT_FOUND) return REPLOG_OK;
    return import_fail(code, q->group->name.text, err);
}

static void take_member(struct question *q, const struct kafka_described_member *m) {
    struct kafka_classic_subscription subscription = {0};
    struct kafka_classic_assignment assignment = {0};
    struct kafka_arena *arena = &q->answer.arena;
    if (classic_decode(&kafka_classic_subscription_type, m->member_metadata, arena, &subscription))
        EACH_ITEM (subscription.topics, t) note_topic(q, t->name);
    else
        q->use->is_known = false;
    if (classic_decode(&kafka_classic_assignment_type, m->member_assignment, arena, &assignment))
        EACH_ITEM (assignment.assigned_partitions, t) note_topic(q, t->name);
}

/* Other protocols than that of consumers, such as Connect's, share out no topics. */
static replog_status describe_classic(struct question *q, replog_error *err) {
    struct kafka_describe_groups_reply reply;
    replog_status status =
        ask(q, BROKER_API(describe_groups, 15, 0, 5),
            &(struct kafka_describe_groups_request){.groups = {&q->id, 1}}, &reply, err);
    if (status) return status;
    EACH_ITEM (reply.groups, g) {
        status = check_code(q, g->error_code, err);
        q->use->is_running |= g->members.n > 0;
        q->use->is_known = g->members.n > 0;
        if (slice_is(g->protocol_type, "consumer"))
            EACH_ITEM (g->members, m) take_member(q, m);
    }
    return status;
}

static replog_status describe_consumers(struct question *q, replog_error *err) {
    struct kafka_consumer_group_describe_reply reply;
    replog_status status =
        ask(q, BROKER_API(consumer_group_describe, 69, 0, 1),
            &(struct kafka_consumer_group_describe_request){.group_ids = {&q->id, 1}}, &reply, err);
    if (status) return status;
    EACH_ITEM (reply.groups, g) {
        status = check_code(q, g->error_code, err);
        q->use->is_known = !g->error_code;
        EACH_ITEM (g->members, m) {
            EACH_ITEM (m->subscribed_topic_names, t) note_topic(q, t->name);
            EACH_ITEM (m->target_assignment, a)
                EACH_ITEM (a->topic_partitions, t) note_topic(q, t->topic_name);
        }
    }
    return status;
}

static void take_subtopology(struct question *q, const struct kafka_subtopology *s) {
    EACH_ITEM (s->source_topics, t) note_topic(q, t->name);
    EACH_ITEM (s->state_changelog_topics, t) note_topic(q, t->name);
    EACH_ITEM (s->repartition_source_topics, t) note_topic(q, t->name);
    q->use->is_known = true;
}

static replog_status describe_streams(struct question *q, replog_error *err) {
    struct kafka_streams_group_describe_reply reply;
    replog_status status =
        ask(q, BROKER_API(streams_group_describe, 89, 0, 0),
            &(struct kafka_streams_group_describe_request){.group_ids = {&q->id, 1}}, &reply, err);
    if (status) return status;
    EACH_ITEM (reply.groups, g) {
        status = check_code(q, g->error_code, err);
        EACH_ITEM (g->topology, topology)
            EACH_ITEM (topology->subtopologies, s) take_subtopology(q, s);
    }
    return status;
}

static replog_status describe_shares(struct question *q, replog_error *err) {
    struct kafka_offset_fetch_reply reply;
    replog_status status = group_list_positions(q->im, q->group, false, &q->answer, &reply, err);
    if (status || (status = check_code(q, reply.error_code, err))) return status;
    q->use->is_known = reply.topics.n > 0;
    EACH_ITEM (reply.topics, t) note_topic(q, t->name);
    return REPLOG_OK;
}

replog_status group_list_describe(struct import *im, const struct source_group *group,
                                  struct group_use *use, replog_error *err) {
    const struct slice type = group->listed->group_type, state = group->listed->group_state;
    struct question q = {im, group, {group->listed->group_id}, .use = use};
    const bool is_empty = is_word(state, "Empty") || is_word(state, "Dead");
    replog_status (*describe)(struct question *, replog_error *) =
        !type.size_bytes || is_word(type, "classic") ? describe_classic
        : is_word(type, "consumer")                  ? describe_consumers
        : is_word(type, "streams")                   ? describe_streams
        : shares_is_listed(group->listed)            ? describe_shares
                                                     : NULL;
    *use = (struct group_use){.is_running = state.size_bytes && !is_empty, .is_foreign = !describe};
    if (!describe || is_empty) return REPLOG_OK;
    replog_status status = describe(&q, err);
    broker_answer_free(&q.answer);
    /* Kafka does not describe a group that reads a topic which its user may not describe. */
    return status == REPLOG_UNIMPLEMENTED || status == REPLOG_PERMISSION_DENIED ? REPLOG_OK
                                                                                : status;
}
