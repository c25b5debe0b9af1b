/* CreateTopics. Every member has every partition, so only the size of a placement is used: as the
 * replication factor (topics/brokers.h). */
#include "server/kafka/admin/configs.h"
#include "server/kafka/admin/handlers.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/topics/brokers.h"

enum { DESCRIBING_VERSION = 5 };

struct creating {
    struct plans plans;
    const struct settings *usual;
    uint64_t listed; /* the set of the defaults in the reply */
    const struct brokers *members;
    bool validate_only;
};

/* As in Kafka, the last value counts if a new topic names a setting twice. */
static bool take_settings(struct request *r, struct plan *plan,
                          const struct kafka_creatable_topic *in, struct settings *s) {
    replog_error err;
    replog_status status = REPLOG_OK;
    for (size_t i = 0; i < in->configs.n && !status; i++) {
        const struct kafka_config *given = &in->configs.items[i];
        if (!given->value.data)
            return plan_refuse(r, plan, KAFKA_INVALID_CONFIG, CONFIGS_NO_VALUE,
                               settings_text(given->name).text);
        status = settings_edit(s, given->name, EDIT_SET, given->value, &err);
    }
    if (!status) status = settings_check(s, NULL, &err);
    return !status || plan_refuse(r, plan, KAFKA_INVALID_CONFIG, "%s", err.text);
}

static bool plan_topic(struct request *r, struct plan *plan,
                       const struct kafka_creatable_topic *in) {
    struct creating *x = r->state;
    struct settings s = *x->usual;
    uint64_t n_usual = in->assignments.n ? in->assignments.n : r->s->topic_defaults.n_partitions;
    int64_t n = in->num_partitions == -1 ? (int64_t)n_usual : in->num_partitions;
    if (!plan_name(r, plan, in->name, ACL_CREATE)) return false;
    if (topics_find(r->topics, in->name))
        return plan_refuse(r, plan, KAFKA_TOPIC_ALREADY_EXISTS, "the topic exists");
    if (n < 1)
        return plan_refuse(r, plan, KAFKA_INVALID_PARTITIONS,
                           "a topic needs at least one partition");
    if (in->replication_factor < 1 && in->replication_factor != -1)
        return plan_refuse(r, plan, KAFKA_INVALID_REPLICATION_FACTOR,
                           "the replication factor must be positive, or -1");
    if (!take_settings(r, plan, in, &s)) return false;
    if (in->assignments.n > 0) s.factor = in->assignments.items[0].broker_ids.n;
    if (in->replication_factor > 0) s.factor = (size_t)in->replication_factor;
    plan->record = settings_record(&s);
    if (!plan_create(r, &x->plans, plan, 0, (size_t)n)) return false;
    configs_plan(r, plan, &s, x->validate_only);
    if (s.factor > x->members->n_voters && !x->validate_only)
        configs_warn(r, plan, "replication.factor", "each voter keeps one copy: add members");
    return true;
}

/* Describes the new topic. Its plan stands in for a topic that is only validated, or is gone. */
static void describe(struct request *r, const struct plan *plan, struct kafka_created_topic *out) {
    const struct creating *x = r->state;
    const struct topic_log *first = topics_find(r->topics, plan->topic);
    struct settings s = *x->usual;
    if (first) {
        out->topic_id = topics_id(first);
        configs_read(r, first, &s);
    } else {
        settings_add_partition(&s, plan->last.retain_ms, plan->last.retain_bytes,
                               plan->last.flags & LOG_NO_KV, plan->last.topic);
        settings_add_given(&s, plan->last.given);
    }
    out->num_partitions = (int64_t)plan->end;
    size_t factor = first ? topics_factor(first) : settings_find_factor(plan->last.given);
    out->replication_factor = (int64_t)brokers_replicas(x->members, factor).replica_nodes.n;
    if (!KAFKA_FILL(&r->arena, out->configs, (size_t)__builtin_popcountll(s.own | x->listed)))
        return;
    struct kafka_created_config *next = out->configs.items;
    for (enum setting i = 0; i < SETTINGS; i++)
        if (settings_has(s.own | x->listed, i))
            *next++ =
                (struct kafka_created_config){.name = slice_of_text(setting_rows[i].name),
                                              .value = configs_text(r, &s, x->usual, i, factor),
                                              .config_source = configs_source(&s, i)};
}

static enum step finish_topics(struct request *r) {
    const struct creating *x = r->state;
    struct kafka_create_topics_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->topics, x->plans.n)) return STEP_DONE;
    for (size_t i = 0; i < x->plans.n; i++) {
        const struct plan *plan = &x->plans.items[i];
        struct kafka_created_topic *topic = &out->topics.items[i];
        *topic = (struct kafka_created_topic){.name = plan->topic,
                                              .error_code = plan->error,
                                              .error_message = plan->message,
                                              .num_partitions = -1,
                                              .replication_factor = -1};
        if (!KAFKA_FILL(&r->arena, topic->configs, 0) || plan->error ||
            r->version < DESCRIBING_VERSION)
            continue;
        if (!r->topics) return partitions_index_topics(r, finish_topics);
        describe(r, plan, topic);
        if (rights_have(r, ACL_TOPIC, plan->topic, ACL_DESCRIBE_CONFIGS)) continue;
        topic->topic_config_error_code = KAFKA_TOPIC_AUTHORIZATION_FAILED;
        topic->num_partitions = topic->replication_factor = -1;
        topic->configs.n = 0;
    }
    return STEP_DONE;
}

static enum step create_topics(struct request *r) {
    const struct kafka_create_topics_request *in = r->in;
    const struct brokers *members = brokers_list(r);
    struct creating *x = r->state = REQUEST_NEW(r, struct creating);
    if (!members || !x || !(x->usual = configs_default(r))) return STEP_DONE;
    x->listed = configs_make_room(r, in->topics.n);
    x->members = members;
    x->validate_only = in->validate_only;
    struct plans *plans = &x->plans;
    if (!KAFKA_FILL(&r->arena, *plans, in->topics.n)) return STEP_DONE;
    for (size_t i = 0; i < plans->n; i++) plans->items[i].topic = in->topics.items[i].name;
    plans_refuse_repeated(r, plans);
    for (size_t i = 0; i < plans->n; i++)
        if (!plans->items[i].error) (void)plan_topic(r, &plans->items[i], &in->topics.items[i]);
    plans_drop_repeated(plans);
    return in->validate_only ? finish_topics(r) : plans_run(r, *plans, finish_topics);
}

enum step create_topics_begin(struct request *r) {
    return partitions_index_topics(r, create_topics);
}
