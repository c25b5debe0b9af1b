/* CreateTopics, CreatePartitions and DeleteTopics. Every member has every partition, so replication
 * factors and placements are not used. */
#include <stdlib.h>

#include "server/kafka/admin/handlers.h"
#include "server/kafka/topics/partitions.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/admin/settings.h"

static struct plans *new_plans(struct request *r, size_t n) {
    struct plans *plans = r->state = REQUEST_NEW(r, struct plans);
    return plans && KAFKA_FILL(&r->arena, *plans, n) ? plans : NULL;
}

static int compare_topics(const void *a, const void *b) {
    return slice_compare((*(struct plan *const *)a)->topic, (*(struct plan *const *)b)->topic);
}

/* Refuses all plans whose topic the request names more than once. */
static void refuse_repeated(struct request *r, struct plans *plans) {
    struct plan **sorted = (struct plan **)kafka_allocate(&r->arena, plans->n, sizeof(void *));
    if (!sorted) return;
    for (size_t i = 0; i < plans->n; i++) sorted[i] = &plans->items[i];
    qsort((void *)sorted, plans->n, sizeof(void *), compare_topics);
    for (size_t i = 1; i < plans->n; i++) {
        if (slice_compare(sorted[i - 1]->topic, sorted[i]->topic) != 0) continue;
        (void)plan_refuse(r, sorted[i - 1], KAFKA_INVALID_REQUEST,
                          "the request names this topic twice: name it once");
        sorted[i]->error = KAFKA_INVALID_REQUEST;
        sorted[i]->is_repeated = true;
    }
}

/* Leaves one plan for each topic, because a reply names a topic once. */
static void drop_repeated(struct plans *plans) {
    size_t n = 0;
    for (size_t i = 0; i < plans->n; i++)
        if (!plans->items[i].is_repeated) plans->items[n++] = plans->items[i];
    plans->n = n;
}

/* ---- CreateTopics */

static bool plan_topic(struct request *r, struct plan *plan,
                       const struct kafka_creatable_topic *in) {
    struct settings s = settings_default();
    int64_t n =
        in->num_partitions == -1 ? (int64_t)max_u64(in->assignments.n, 1) : in->num_partitions;
    if (!plan_name(r, plan, in->name, ROLE_ADMIN)) return false;
    if (topics_find(r->topics, in->name))
        return plan_refuse(r, plan, KAFKA_TOPIC_ALREADY_EXISTS, "the topic exists");
    if (n < 1)
        return plan_refuse(r, plan, KAFKA_INVALID_PARTITIONS,
                           "a topic needs at least one partition");
    if (in->replication_factor < 1 && in->replication_factor != -1)
        return plan_refuse(r, plan, KAFKA_INVALID_REPLICATION_FACTOR,
                           "the replication factor must be positive, or -1");
    for (size_t i = 0; i < in->configs.n; i++) {
        const struct kafka_config *given = &in->configs.items[i];
        if (!settings_edit(r, plan, &s,
                           &(struct kafka_alterable_config){given->name, EDIT_SET, given->value}))
            return false;
    }
    plan->record = settings_record(&s);
    return settings_check(r, plan, &s) && plan_create(r, r->state, plan, 0, (size_t)n);
}

static enum step finish_topics(struct request *r) {
    const struct plans *plans = r->state;
    struct kafka_create_topics_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->topics, plans->n)) return STEP_DONE;
    for (size_t i = 0; i < plans->n; i++) {
        const struct plan *plan = &plans->items[i];
        out->topics.items[i] = (struct kafka_created_topic){
            .name = plan->topic, .error_code = plan->error, .error_message = plan->message};
    }
    return STEP_DONE;
}

static enum step create_topics(struct request *r) {
    const struct kafka_create_topics_request *in = r->in;
    struct plans *plans = new_plans(r, in->topics.n);
    if (!plans) return STEP_DONE;
    for (size_t i = 0; i < plans->n; i++) plans->items[i].topic = in->topics.items[i].name;
    refuse_repeated(r, plans);
    for (size_t i = 0; i < plans->n; i++)
        if (!plans->items[i].error) (void)plan_topic(r, &plans->items[i], &in->topics.items[i]);
    drop_repeated(plans);
    return in->validate_only ? finish_topics(r) : plans_run(r, *plans, finish_topics);
}

enum step create_topics_begin(struct request *r) {
    return partitions_index_topics(r, create_topics);
}

/* ---- CreatePartitions */

static bool plan_growth(struct request *r, struct plan *plan,
                        const struct kafka_create_partitions_topic *in) {
    const struct topic_log *log = plan_find(r, plan, in->name, ROLE_ADMIN);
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
    struct plans *plans = new_plans(r, in->topics.n);
    if (!plans) return STEP_DONE;
    for (size_t i = 0; i < plans->n; i++) plans->items[i].topic = in->topics.items[i].name;
    refuse_repeated(r, plans);
    for (size_t i = 0; i < plans->n; i++)
        if (!plans->items[i].error) (void)plan_growth(r, &plans->items[i], &in->topics.items[i]);
    drop_repeated(plans);
    return in->validate_only ? finish_growth(r) : plans_run(r, *plans, finish_growth);
}

enum step create_partitions_begin(struct request *r) {
    return partitions_index_topics(r, create_partitions);
}

/* ---- DeleteTopics. A topic that a consumer holds is refused before any partition is deleted. */

struct deleting {
    struct plans plans;
    struct partitions list; /* of all plans; `out` of each is its plan */
};

static enum step finish_deletion(struct request *r) {
    const struct deleting *x = r->state;
    struct kafka_delete_topics_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->responses, x->plans.n)) return STEP_DONE;
    for (size_t i = 0; i < x->plans.n; i++) {
        const struct plan *plan = &x->plans.items[i];
        out->responses.items[i] =
            (struct kafka_deleted_topic){plan->topic, {0}, plan->error, plan->message};
    }
    return STEP_DONE;
}

static enum step check_holders(struct request *r) {
    const struct deleting *x = r->state;
    for (const struct partition *p = x->list.items; p < x->list.items + x->list.n; p++) {
        if (p->error == KAFKA_NOT_LEADER)
            (void)plan_refuse(r, p->out, KAFKA_NOT_CONTROLLER, "%.300s", r->refusal.text);
        if (p->is_held)
            (void)plan_refuse(r, p->out, KAFKA_POLICY_VIOLATION,
                              "a consumer holds the log %s: see 'replog consumer list'", p->log);
    }
    return plans_run(r, x->plans, finish_deletion);
}

static enum step delete_topics(struct request *r) {
    const struct kafka_delete_topics_request *in = r->in;
    struct deleting *x = r->state = REQUEST_NEW(r, struct deleting);
    if (!x || !KAFKA_FILL(&r->arena, x->plans, in->topic_names.n)) return STEP_DONE;
    for (size_t i = 0; i < x->plans.n; i++) x->plans.items[i].topic = in->topic_names.items[i].name;
    refuse_repeated(r, &x->plans);
    drop_repeated(&x->plans);
    for (size_t i = 0; i < x->plans.n; i++) {
        struct plan *plan = &x->plans.items[i];
        const struct topic_log *log =
            plan->error ? NULL : plan_find(r, plan, plan->topic, ROLE_ADMIN);
        if (!log) continue;
        plan->record.change = plan->last.change = LOG_DELETE;
        plan->first = 1;
        plan->end = topics_count_partitions(log);
        (void)plan_permit(r, &x->plans, plan);
    }
    if (!KAFKA_FILL(&r->arena, x->list, x->plans.n_logs)) return STEP_DONE;
    x->list.n = 0;
    for (struct plan *plan = x->plans.items; plan < x->plans.items + x->plans.n; plan++)
        for (size_t i = 0; i < plan->end && !plan->error; i++) {
            struct partition *p = &x->list.items[x->list.n++];
            p->log = (const char *)request_text(r, "%s", topics_log_name(plan->topic, i).text).data;
            p->out = plan;
        }
    return partitions_index(r, x->list, INDEX_HOLDERS, check_holders);
}

enum step delete_topics_begin(struct request *r) {
    return partitions_index_topics(r, delete_topics);
}
