/* CreatePartitions. New partitions get the settings of partition 0. */
#include "server/kafka/admin/handlers.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/topics/partitions.h"
#include "server/kafka/topics/plans.h"

static bool plan_growth(struct request *r, struct plan *plan,
                        const struct kafka_create_partitions_topic *in) {
    const struct topic_log *log = plan_find(r, plan, in->name, ACL_ALTER);
    if (!log) return false;
    size_t n = topics_count_partitions(log);
    if (in->count <= (int64_t)n)
        return plan_refuse(r, plan, KAFKA_INVALID_PARTITIONS,
                           "the topic has %zu partitions, and their number can only rise", n);
    plan->record = (struct log_record){.flags = log->no_kv ? LOG_NO_KV : 0,
                                       .retain_ms = log->retain_ms,
                                       .retain_bytes = log->retain_bytes};
    for (enum topic_setting i = TOPIC_POLICY; i < TOPIC_SETTINGS; i++)
        log_record_set_topic(&plan->record, i, log->topic[i]);
    if (log->no_kv) plan->record.topic[TOPIC_POLICY] = topic_policy_of(log->topic);
    uint8_t list[GIVEN_MAX_BYTES];
    if (log->value_bytes > REPLOG_MAX_VALUE_BYTES)
        plan->record.given = request_copy(r, large_change(log->value_bytes, list));
    return plan_create(r, r->state, plan, n, (size_t)in->count);
}

static enum step finish_growth(struct request *r) {
    const struct plans *plans = r->state;
    struct kafka_create_partitions_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->results, plans->n)) return STEP_DONE;
    for (size_t i = 0; i < plans->n; i++) {
        const struct plan *plan = &plans->items[i];
        out->results.items[i] =
            (struct kafka_create_partitions_result){plan->topic, plan->error, plan->message};
    }
    return STEP_DONE;
}

static enum step create_partitions(struct request *r) {
    const struct kafka_create_partitions_request *in = r->in;
    struct plans *plans = r->state = REQUEST_NEW(r, struct plans);
    if (!plans || !KAFKA_FILL(&r->arena, *plans, in->topics.n)) return STEP_DONE;
    for (size_t i = 0; i < plans->n; i++) plans->items[i].topic = in->topics.items[i].name;
    plans_refuse_repeated(r, plans);
    for (size_t i = 0; i < plans->n; i++)
        if (!plans->items[i].error) (void)plan_growth(r, &plans->items[i], &in->topics.items[i]);
    plans_drop_repeated(plans);
    return in->validate_only ? finish_growth(r) : plans_run(r, *plans, finish_growth);
}

enum step create_partitions_begin(struct request *r) {
    return partitions_index_topics(r, create_partitions);
}
