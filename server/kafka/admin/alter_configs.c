/* IncrementalAlterConfigs, and AlterConfigs, whose edits begin with the defaults. */
#include <stdlib.h>

#include "server/kafka/admin/configs.h"
#include "server/kafka/admin/group_configs.h"
#include "server/kafka/admin/handlers.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/topics/partitions.h"

struct altering {
    struct kafka_incremental_alter_configs_request edits;
    struct plans plans;
    struct group_edits groups;
    const struct settings *usual;
    size_t n_partitions;
    bool replaces_all;
};

/* Returns false if it has refused the plan. The retention of a compacted log only decides when its
 * compaction begins, so an uncompacted log would lose records by the same settings. */
static bool check_policy(struct request *r, struct plan *plan, const struct topic_log *first) {
    bool compacts = first->topic[TOPIC_POLICY] == TOPIC_COMPACTS;
    for (size_t i = 1; i < topics_count_partitions(first); i++) {
        const struct topic_log *log = topics_partition(r->topics, first, i);
        if (log && (log->topic[TOPIC_POLICY] == TOPIC_COMPACTS) != compacts)
            return plan_refuse(
                r, plan, KAFKA_INVALID_CONFIG,
                "only one of the logs %s and %s is compacted: set cleanup.policy for the topic, or replace the wrong one with 'replog log copy'",
                first->name, log->name);
    }
    return true;
}

/* Returns false if it has refused a plan that would have to remove a view. */
static bool check_views(struct request *r, struct plan *plan, const struct topic_log *first,
                        const struct settings *s) {
    if (!settings_has(s->own, SETTING_VIEW) || s->values[SETTING_VIEW]) return true;
    for (size_t i = 0; i < topics_count_partitions(first); i++) {
        const struct topic_log *log = i ? topics_partition(r->topics, first, i) : first;
        if (log && !log->no_kv)
            return plan_refuse(
                r, plan, KAFKA_INVALID_CONFIG,
                "the log %s has a view, and keeps it: set " TOPIC_VIEW_SETTING "=true", log->name);
    }
    return true;
}

static int compare_names(const void *a, const void *b) {
    return slice_compare(((const struct kafka_alterable_config *)a)->name,
                         ((const struct kafka_alterable_config *)b)->name);
}

/* Sorts the edits of a resource. Returns false if it has refused the plan. */
static bool check_edits(struct request *r, struct plan *plan, struct kafka_alterable_config *edits,
                        size_t n) {
    if (n > 1) qsort(edits, n, sizeof *edits, compare_names);
    for (size_t i = 0; i < n; i++) {
        const struct setting_text name = settings_text(edits[i].name);
        if (i > 0 && compare_names(&edits[i - 1], &edits[i]) == 0)
            return plan_refuse(r, plan, KAFKA_INVALID_REQUEST,
                               "the request names %s twice: name it once", name.text);
        if (edits[i].config_operation < EDIT_SET || edits[i].config_operation > EDIT_REMOVE)
            return plan_refuse(r, plan, KAFKA_INVALID_REQUEST, "the operation is unknown");
        if (!edits[i].value.data && edits[i].config_operation != EDIT_RESET)
            return plan_refuse(r, plan, KAFKA_INVALID_REQUEST, CONFIGS_NO_VALUE, name.text);
    }
    return true;
}

static void plan_edits(struct request *r, struct plan *plan,
                       const struct kafka_alterable_resource *in) {
    struct altering *x = r->state;
    if (plan->error || !check_edits(r, plan, in->configs.items, in->configs.n)) return;
    const struct topic_log *log =
        configs_find(r, plan, in->resource_name, ACL_ALTER_CONFIGS, &x->n_partitions);
    if (!log) return;
    struct settings before = *x->usual;
    configs_read(r, log, &before);
    struct settings s = x->replaces_all ? *x->usual : before;
    replog_error err;
    replog_status status = REPLOG_OK;
    for (size_t i = 0; i < in->configs.n && !status; i++) {
        const struct kafka_alterable_config *edit = &in->configs.items[i];
        status =
            settings_edit(&s, edit->name, (enum edit)edit->config_operation, edit->value, &err);
    }
    plan->last = plan->record = settings_change(&s, &before);
    bool begins = plan->record.flags & LOG_BEGINS_COMPACTION; /* also after an interruption */
    if (begins ? !check_views(r, plan, log, &s)
               : !settings_has(s.changed, SETTING_POLICY) && !check_policy(r, plan, log))
        return;
    if (status || settings_check(&s, &before, &err)) {
        (void)plan_refuse(r, plan, KAFKA_INVALID_CONFIG, "%s", err.text);
        return;
    }
    plan->first = 1;
    plan->end = topics_count_partitions(log);
    if (plan_permit(r, &x->plans, plan)) configs_plan(r, plan, &s, x->edits.validate_only);
}

static enum step finish_edits(struct request *r) {
    const struct altering *x = r->state;
    struct kafka_altered_resource *results = kafka_allocate(&r->arena, x->plans.n, sizeof *results);
    if (!results) return STEP_DONE;
    for (size_t i = 0; i < x->plans.n; i++) {
        const struct kafka_alterable_resource *in = &x->edits.resources.items[i];
        const struct plan *plan = &x->plans.items[i];
        results[i] = (struct kafka_altered_resource){plan->error, plan->message, in->resource_type,
                                                     in->resource_name};
    }
    if (r->api->reply == &kafka_alter_configs_reply_type)
        *(struct kafka_alter_configs_reply *)r->out =
            (struct kafka_alter_configs_reply){.responses = {results, x->plans.n}};
    else
        *(struct kafka_incremental_alter_configs_reply *)r->out =
            (struct kafka_incremental_alter_configs_reply){.responses = {results, x->plans.n}};
    return STEP_DONE;
}

static enum step edit_topics(struct request *r) {
    struct altering *x = r->state;
    if (!(x->usual = configs_default(r))) return STEP_DONE;
    for (size_t i = 0; i < x->plans.n; i++)
        if (x->edits.resources.items[i].resource_type == TYPE_TOPIC)
            plan_edits(r, &x->plans.items[i], &x->edits.resources.items[i]);
    return x->edits.validate_only ? finish_edits(r) : plans_run(r, x->plans, finish_edits);
}

static enum step begin_topics(struct request *r) {
    const struct altering *x = r->state;
    for (size_t i = 0; i < x->plans.n; i++)
        if (x->edits.resources.items[i].resource_type == TYPE_TOPIC)
            return partitions_index_topics(r, edit_topics);
    return finish_edits(r);
}

static enum step edit_all(struct request *r) {
    struct altering *x = r->state;
    bool has_groups = false;
    if (!KAFKA_FILL(&r->arena, x->plans, x->edits.resources.n)) return STEP_DONE;
    for (size_t i = 0; i < x->plans.n; i++) {
        const struct kafka_alterable_resource *in = &x->edits.resources.items[i];
        struct plan *plan = &x->plans.items[i];
        plan->topic = in->resource_name;
        if (in->resource_type == TYPE_GROUP) /* no topic has such a name */
            plan->topic = request_text(r, "#%.*s", (int)min_u64(plan->topic.size_bytes, 256),
                                       (const char *)plan->topic.data);
        if (in->resource_type == TYPE_BROKER && r->c->client.has_only_acls)
            plan->error = rights_need_cluster(r, ACL_ALTER_CONFIGS);
        if (in->resource_type == TYPE_GROUP)
            has_groups |= check_edits(r, plan, in->configs.items, in->configs.n);
        else if (in->resource_type != TYPE_TOPIC)
            (void)plan_refuse(
                r, plan, KAFKA_INVALID_REQUEST,
                "only the settings of topics and groups can be changed: those of a member are in its configuration file");
    }
    plans_refuse_repeated(r, &x->plans);
    x->groups =
        (struct group_edits){&x->edits, x->plans.items, x->replaces_all, .next = begin_topics};
    return has_groups ? group_configs_alter(r, &x->groups) : begin_topics(r);
}

enum step incremental_alter_configs_begin(struct request *r) {
    struct altering *x = r->state = REQUEST_NEW(r, struct altering);
    if (!x) return STEP_DONE;
    x->edits = *(const struct kafka_incremental_alter_configs_request *)r->in;
    return edit_all(r);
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
    return edit_all(r);
}
