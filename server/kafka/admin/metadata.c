/* Metadata and FindCoordinator. Any member answers after a read index. */
#include "server/kafka/admin/handlers.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/topics/partitions.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/admin/configs.h"
#include "server/kafka/topics/brokers.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/groups/transactions.h"

enum { GROUP_KEY = 0, TRANSACTION_KEY = 1 };

/* ---- Metadata */

static void describe(struct request *r, struct brokers *m, const struct topic_log *first,
                     struct kafka_metadata_topic *out) {
    const struct kafka_metadata_request *in = r->in;
    out->name = slice_of_text(first->name);
    out->topic_id = topics_id(first);
    out->topic_authorized_operations =
        rights_operations(r, in->include_topic_authorized_operations, ACL_TOPIC, out->name);
    if (!KAFKA_FILL(&r->arena, out->partitions, topics_count_partitions(first))) return;
    const struct kafka_metadata_partition shared = brokers_topic(r, m, first);
    for (size_t i = 0; i < out->partitions.n; i++) {
        out->partitions.items[i] = shared;
        brokers_partition(r, first, i, &out->partitions.items[i]);
    }
}

static void describe_all(struct request *r, struct brokers *m) {
    struct kafka_metadata_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->topics, r->topics->n)) return;
    out->topics.n = 0;
    for (const struct topic_log *log = r->topics->logs; log < r->topics->logs + r->topics->n;
         log++) {
        struct slice name = slice_of_text(log->name);
        if (!topics_is_name(name) || !rights_have(r, ACL_TOPIC, name, ACL_DESCRIBE)) continue;
        describe(r, m, log, &out->topics.items[out->topics.n++]);
    }
}

/* Returns the error for a missing topic. Clients ask again after LEADER_NOT_AVAILABLE. */
static enum kafka_error error_of(const struct plan *plan) {
    bool is_final = plan->error == KAFKA_UNKNOWN_TOPIC || plan->error == KAFKA_POLICY_VIOLATION;
    return is_final ? plan->error : KAFKA_LEADER_NOT_AVAILABLE;
}

static bool is_by_id(const struct kafka_metadata_request_topic *asked) {
    return !asked->name.data || !kafka_uuid_equals(asked->topic_id, (struct kafka_uuid){0});
}

/* Returns partition 0 of the topic, or NULL after it has set the error. An id can be computed from
 * a name, so only a reader of the topic learns that it exists. */
static const struct topic_log *find_by_id(struct request *r, struct kafka_uuid id,
                                          struct kafka_metadata_topic *out) {
    const struct topic_log *log = topics_find_id(r->topics, id);
    out->topic_id = id;
    if (log && partitions_may_know(r, log->name)) return log;
    out->error_code = KAFKA_UNKNOWN_TOPIC_ID;
    return NULL;
}

/* Works like find_by_id, for the topic of a plan. */
static const struct topic_log *find_by_name(struct request *r, const struct plan *plan,
                                            struct kafka_metadata_topic *out) {
    bool is_hidden =
        plan->error == KAFKA_INVALID_TOPIC || plan->error == KAFKA_TOPIC_AUTHORIZATION_FAILED;
    const struct topic_log *log = is_hidden ? NULL : topics_find(r->topics, plan->topic);
    out->name = plan->topic;
    if (!log) out->error_code = is_hidden ? plan->error : error_of(plan);
    return log;
}

static void describe_named(struct request *r, struct brokers *m) {
    const struct plans *plans = r->state;
    const struct kafka_metadata_request *in = r->in;
    struct kafka_metadata_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->topics, plans->n)) return;
    for (size_t i = 0; i < plans->n && !r->arena.failed; i++) {
        const struct kafka_metadata_request_topic *asked = &in->topics.items[i];
        struct kafka_metadata_topic *topic = &out->topics.items[i];
        const struct topic_log *log = is_by_id(asked) ? find_by_id(r, asked->topic_id, topic)
                                                      : find_by_name(r, &plans->items[i], topic);
        bool has_rights =
            in->include_topic_authorized_operations && topic->error_code == KAFKA_UNKNOWN_TOPIC;
        topic->topic_authorized_operations =
            rights_operations(r, has_rights, ACL_TOPIC, topic->name);
        if (log) describe(r, m, log, topic);
    }
}

/* A member without a leader waits, and sends no answer. An error for an existing topic would end
 * librdkafka's subscription, and a stale number of partitions would misplace keys. */
static enum step answer(struct request *r) {
    const struct kafka_metadata_request *in = r->in;
    struct kafka_metadata_reply *out = r->out;
    if (!r->topics) return partitions_index_topics(r, answer);
    struct brokers *m = brokers_list(r);
    if (!m) return STEP_DONE;
    out->brokers.items = m->brokers;
    out->brokers.n = m->n_brokers;
    out->cluster_id = m->cluster_id;
    out->controller_id = m->leader;
    out->cluster_authorized_operations = rights_operations(
        r, in->include_cluster_authorized_operations, ACL_CLUSTER, (struct slice){0});
    (r->state ? describe_named : describe_all)(r, m);
    return STEP_DONE;
}

/* Returns true for the topics in which Kafka keeps its own state. Monitors ask for them, and would
 * take an empty one for a cluster without commits. */
static bool is_internal(struct slice name) {
    return slice_is(name, "__consumer_offsets") || slice_is(name, "__transaction_state") ||
           slice_is(name, "__share_group_state") || slice_is(name, "__cluster_metadata");
}

static enum step create_missing(struct request *r) {
    const struct kafka_metadata_request *in = r->in;
    const struct topic_defaults *defaults = &r->s->topic_defaults;
    const struct settings *usual = NULL;
    struct plans *plans = r->state = REQUEST_NEW(r, struct plans);
    if (!plans || !KAFKA_FILL(&r->arena, *plans, in->topics.n)) return STEP_DONE;
    for (size_t i = 0; i < plans->n; i++) {
        struct plan *plan = &plans->items[i];
        struct slice name = in->topics.items[i].name;
        if (is_by_id(&in->topics.items[i])) continue;
        if (plan_name(r, plan, name, ACL_NOTHING) && !rights_need(r, ACL_TOPIC, name, ACL_DESCRIBE))
            plan->error = KAFKA_TOPIC_AUTHORIZATION_FAILED;
        if (plan->error || topics_find(r->topics, name)) continue;
        if (is_internal(name))
            request_log_topic(
                r, name,
                "replog has none of Kafka's internal topics: let a monitor ask for the offsets of groups");
        if (is_internal(name) || (!in->allow_auto_topic_creation && r->version >= 4) ||
            !defaults->creates)
            plan->error = KAFKA_UNKNOWN_TOPIC;
        if (plan->error || !plan_name(r, plan, name, ACL_CREATE)) continue;
        if (!usual && !(usual = configs_default(r))) return STEP_DONE;
        plan->record = settings_record(usual);
        if (plan_create(r, plans, plan, 0, defaults->n_partitions))
            configs_plan(r, plan, usual, true);
    }
    return plans_run(r, *plans, answer);
}

enum step metadata_begin(struct request *r) {
    const struct kafka_metadata_request *in = r->in;
    bool wants_all = !in->topics.items || (r->version == 0 && in->topics.n == 0);
    return partitions_index_topics(r, wants_all ? answer : create_missing);
}

/* ---- FindCoordinator */

static enum step name_coordinator(struct request *r) {
    struct kafka_find_coordinator_reply *out = r->out;
    const struct brokers *m = r->refusal.status ? NULL : brokers_list(r);
    if (!m) connection_close_soon(r->c);
    if (!m || m->leader < 0) {
        out->error_code = KAFKA_COORDINATOR_NOT_AVAILABLE;
        return STEP_DONE;
    }
    out->node_id = m->leader;
    out->host = m->brokers[0].host;
    out->port = m->brokers[0].port;
    return STEP_DONE;
}

enum step find_coordinator_begin(struct request *r) {
    const struct kafka_find_coordinator_request *in = r->in;
    struct kafka_find_coordinator_reply *out = r->out;
    out->node_id = out->port = -1;
    if (in->key_type == GROUP_KEY || in->key_type == TRANSACTION_KEY) {
        out->error_code =
            (in->key_type == GROUP_KEY ? coordinator_permit : txn_permit)(r, in->key, ACL_DESCRIBE);
        return out->error_code ? STEP_DONE : partitions_await_topics(r, name_coordinator);
    }
    const char *text = "replog coordinates groups and transactions: use key type 0 or 1";
    out->error_code = KAFKA_INVALID_REQUEST;
    out->error_message = slice_of_text(text);
    request_log_refusal(r, NULL, text);
    return STEP_DONE;
}
