/* DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. Each partition has its own copy of the
 * settings, and `replog log set` changes only one copy. */
#include "server/kafka/admin/handlers.h"
#include "server/kafka/topics/partitions.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/admin/settings.h"

enum { TYPE_TOPIC = 2, TYPE_BROKER = 4 };
enum { SOURCE_TOPIC = 1, SOURCE_DEFAULT = 5 };

/* Returns partition 0 of a topic like plan_find, and adds the topic's partitions to *n_partitions.
 * That bounds the work of a request that names a wide topic again and again. */
static const struct topic_log *find_topic(struct request *r, struct plan *plan, struct slice name,
                                          enum role role, size_t *n_partitions) {
    const struct topic_log *first = plan_find(r, plan, name, role);
    if (!first || (*n_partitions += topics_count_partitions(first)) <= PORT_MAX_PARTITIONS)
        return first;
    (void)plan_refuse(r, plan, KAFKA_INVALID_REQUEST,
                      "the topics of a request may have %d partitions: split it",
                      PORT_MAX_PARTITIONS);
    return NULL;
}

/* ---- DescribeConfigs */

static bool is_wanted(const struct kafka_resource *in, const char *name) {
    for (size_t i = 0; i < in->configuration_keys.n; i++)
        if (slice_is(in->configuration_keys.items[i].name, name)) return true;
    return in->configuration_keys.n == 0;
}

static void describe(struct request *r, const struct kafka_resource *in,
                     struct kafka_described_resource *out, const struct settings *s) {
    const struct settings usual = settings_default();
    if (!KAFKA_FILL(&r->arena, out->configs, SETTINGS)) return;
    out->configs.n = 0;
    for (enum setting i = 0; i < SETTINGS; i++) {
        const char *name = settings_name(i, in->resource_type == TYPE_BROKER);
        bool is_default = s->values[i] == usual.values[i];
        if (!is_wanted(in, name)) continue;
        out->configs.items[out->configs.n++] = (struct kafka_described_config){
            .name = slice_of_text(name),
            .value = settings_text(r, s, i),
            .read_only = in->resource_type == TYPE_BROKER,
            .is_default = is_default,
            .config_source = is_default ? SOURCE_DEFAULT : SOURCE_TOPIC};
    }
}

static enum step describe_all(struct request *r) {
    const struct kafka_describe_configs_request *in = r->in;
    struct kafka_describe_configs_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->results, in->resources.n)) return STEP_DONE;
    for (size_t i = 0, n_partitions = 0; i < in->resources.n && !r->arena.failed; i++) {
        const struct kafka_resource *asked = &in->resources.items[i];
        struct kafka_described_resource *answer = &out->results.items[i];
        struct plan plan = {0};
        const struct topic_log *log =
            asked->resource_type == TYPE_TOPIC
                ? find_topic(r, &plan, asked->resource_name, ROLE_READ, &n_partitions)
                : NULL;
        const struct settings s = log ? settings_of_topic(r->topics, log) : settings_default();
        if (asked->resource_type != TYPE_TOPIC && asked->resource_type != TYPE_BROKER)
            (void)plan_refuse(r, &plan, KAFKA_INVALID_REQUEST,
                              "only topics and brokers have settings");
        *answer = (struct kafka_described_resource){.error_code = plan.error,
                                                    .error_message = plan.message,
                                                    .resource_type = asked->resource_type,
                                                    .resource_name = asked->resource_name};
        if (!plan.error) describe(r, asked, answer, &s);
    }
    return STEP_DONE;
}

enum step describe_configs_begin(struct request *r) {
    return partitions_index_topics(r, describe_all);
}

/* ---- Changes. AlterConfigs is turned into edits, which begin with the defaults. */

struct altering {
    struct kafka_incremental_alter_configs_request edits;
    struct plans plans;
    size_t n_partitions;
    bool replaces_all;
};

/* Returns false if it has refused the plan. The retention of a compacted log only decides when its
 * compaction begins, so another log would lose records by the same settings. */
static bool check_policy(struct request *r, struct plan *plan, const struct topic_log *first) {
    bool compacts = first->topic[TOPIC_POLICY] == TOPIC_COMPACTS;
    for (size_t i = 1; i < topics_count_partitions(first); i++) {
        const struct topic_log *log = topics_partition(r->topics, first, i);
        if (log && (log->topic[TOPIC_POLICY] == TOPIC_COMPACTS) != compacts)
            return plan_refuse(
                r, plan, KAFKA_INVALID_CONFIG,
                "only one of the logs %s and %s is compacted: replace the wrong one with 'replog log copy'",
                first->name, log->name);
    }
    return !(plan->record.flags & LOG_NO_KV) == compacts ||
           plan_refuse(r, plan, KAFKA_INVALID_CONFIG,
                       "cleanup.policy cannot change to or from \"compact\": create another topic");
}

static void plan_edits(struct request *r, struct plan *plan,
                       const struct kafka_alterable_resource *in) {
    struct altering *x = r->state;
    if (in->resource_type != TYPE_TOPIC) {
        (void)plan_refuse(
            r, plan, KAFKA_INVALID_REQUEST,
            "only the settings of topics can be changed: those of a member are in its "
            "configuration file");
        return;
    }
    const struct topic_log *log =
        find_topic(r, plan, in->resource_name, ROLE_ADMIN, &x->n_partitions);
    if (!log) return;
    struct settings s = x->replaces_all ? settings_default() : settings_of_topic(r->topics, log);
    for (size_t i = 0; i < in->configs.n; i++)
        if (!settings_edit(r, plan, &s, &in->configs.items[i])) return;
    if (!settings_check(r, plan, &s)) return;
    plan->record = settings_record(&s);
    if (!check_policy(r, plan, log)) return;
    plan->record.change = LOG_SET;
    plan->record.flags &= ~(unsigned)LOG_NO_KV;
    plan->last = plan->record;
    plan->first = 1;
    plan->end = topics_count_partitions(log);
    (void)plan_permit(r, &x->plans, plan);
}

static enum step finish_edits(struct request *r) {
    const struct altering *x = r->state;
    struct kafka_alter_configs_reply *out = r->out;
    _Static_assert(sizeof *out == sizeof(struct kafka_incremental_alter_configs_reply), "the same");
    if (!KAFKA_FILL(&r->arena, out->responses, x->plans.n)) return STEP_DONE;
    for (size_t i = 0; i < x->plans.n; i++) {
        const struct kafka_alterable_resource *in = &x->edits.resources.items[i];
        const struct plan *plan = &x->plans.items[i];
        out->responses.items[i] = (struct kafka_altered_resource){
            plan->error, plan->message, in->resource_type, in->resource_name};
    }
    return STEP_DONE;
}

static enum step edit_all(struct request *r) {
    struct altering *x = r->state;
    if (!KAFKA_FILL(&r->arena, x->plans, x->edits.resources.n)) return STEP_DONE;
    for (size_t i = 0; i < x->plans.n; i++)
        plan_edits(r, &x->plans.items[i], &x->edits.resources.items[i]);
    return x->edits.validate_only ? finish_edits(r) : plans_run(r, x->plans, finish_edits);
}

enum step incremental_alter_configs_begin(struct request *r) {
    struct altering *x = r->state = REQUEST_NEW(r, struct altering);
    if (!x) return STEP_DONE;
    x->edits = *(const struct kafka_incremental_alter_configs_request *)r->in;
    return partitions_index_topics(r, edit_all);
}

enum step alter_configs_begin(struct request *r) {
    const struct kafka_alter_configs_request *in = r->in;
    struct altering *x = r->state = REQUEST_NEW(r, struct altering);
    if (!x || !KAFKA_FILL(&r->arena, x->edits.resources, in->resources.n)) return STEP_DONE;
    x->replaces_all = true;
    x->edits.validate_only = in->validate_only;
    for (size_t i = 0; i < in->resources.n; i++) {
        const struct kafka_alter_configs_resource *from = &in->resources.items[i];
        struct kafka_alterable_resource *to = &x->edits.resources.items[i];
        *to = (struct kafka_alterable_resource){.resource_type = from->resource_type,
                                                .resource_name = from->resource_name};
        if (!KAFKA_FILL(&r->arena, to->configs, from->configs.n)) return STEP_DONE;
        for (size_t k = 0; k < from->configs.n; k++)
            to->configs.items[k] = (struct kafka_alterable_config){
                from->configs.items[k].name, EDIT_SET, from->configs.items[k].value};
    }
    return partitions_index_topics(r, edit_all);
}
