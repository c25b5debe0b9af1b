#include "server/kafka/admin/group_configs.h"

#include "access/group_settings.h"
#include "server/kafka/access/changes.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/topics/partitions.h"

/* The leader writes dead letters with no rights of its own, so it relies on this caller's. A copy
 * may come from any topic that the group will ever read. */
static bool check_letters(struct request *r, struct plan *plan, const struct share_settings *s) {
    const char *topic = s->consumer.policy.dead_letter;
    if (s->copies_letters && !rights_over_cluster(r, ACL_ALTER_CONFIGS))
        return plan_refuse(
            r, plan, KAFKA_CLUSTER_AUTHORIZATION_FAILED,
            "copies of records need the role admin, or an ACL for ALTER_CONFIGS on the cluster");
    if (!topic[0]) return true;
    const struct topic_log *first = topics_find(r->topics, slice_of_text(topic));
    for (size_t i = 0; i < (first ? topics_count_partitions(first) : 1); i++)
        if (!partitions_permit(r, topics_log_name(slice_of_text(topic), i).text, ACL_WRITE))
            return plan_refuse(r, plan, KAFKA_TOPIC_AUTHORIZATION_FAILED,
                               "dead letters need the right to write to the topic %s", topic);
    return first || plan_refuse(r, plan, KAFKA_INVALID_CONFIG,
                                "the topic %s does not exist: create it first", topic);
}

/* Replaces `values` by the result of the edits; null is the default. Returns false after a
 * refusal. */
static bool edit(struct request *r, struct plan *plan, const struct kafka_alterable_resource *in,
                 struct slice values[SHARE_SETTINGS]) {
    struct share_settings s = share_settings_usual();
    bool has_letters = false;
    replog_error err;
    for (size_t i = 0; i < in->configs.n; i++) {
        const struct kafka_alterable_config *e = &in->configs.items[i];
        const struct share_setting *row = share_setting_find(e->name);
        if (!row)
            return plan_refuse(r, plan, KAFKA_INVALID_CONFIG,
                               "%s is no setting of a share group, and other groups have none",
                               settings_text(e->name).text);
        if (e->config_operation > EDIT_RESET)
            return plan_refuse(r, plan, KAFKA_INVALID_CONFIG, "set the whole value of %s",
                               row->name);
        if (e->config_operation == EDIT_SET && share_settings_set(&s, row, e->value, &err))
            return plan_refuse(r, plan, KAFKA_INVALID_CONFIG, "%s", err.text);
        values[row - share_setting_rows] =
            e->config_operation == EDIT_SET ? e->value : (struct slice){0};
        has_letters |=
            slice_is(e->name, SHARE_LETTERS_SETTING) || slice_is(e->name, SHARE_COPIES_SETTING);
    }
    for (size_t i = 0; i < SHARE_SETTINGS; i++)
        if (values[i].data) (void)share_settings_set(&s, &share_setting_rows[i], values[i], NULL);
    return !has_letters || check_letters(r, plan, &s);
}

static void add_change(struct access_work *w, struct slice group, const struct share_setting *row,
                       struct slice value) {
    struct buffer key = {0}, bytes = {0}, text = {0};
    group_setting_key(group, row, &key);
    if (value.size_bytes) buffer_append(&bytes, value.data, value.size_bytes);
    buffer_printf(&text, "group %.*s %s=%.*s", (int)group.size_bytes, (const char *)group.data,
                  row->name, (int)value.size_bytes, value.data ? (const char *)value.data : "");
    access_work_add(w, &key, &bytes, &text);
}

static void plan_group(struct request *r, struct plan *plan,
                       const struct kafka_alterable_resource *in) {
    struct access_work *w = r->state;
    const struct group_edits *x = w->user;
    const struct slice group = in->resource_name;
    struct slice values[SHARE_SETTINGS] = {0};
    if (plan->error || (plan->error = coordinator_permit(r, group, ACL_ALTER_CONFIGS))) return;
    for (size_t i = 0; i < SHARE_SETTINGS && !x->replaces_all; i++)
        values[i] = group_setting_find(w->rights, group, &share_setting_rows[i]);
    if (!edit(r, plan, in, values) || x->in->validate_only) return;
    for (size_t i = 0; i < SHARE_SETTINGS; i++)
        if (!slice_equals(values[i], group_setting_find(w->rights, group, &share_setting_rows[i])))
            add_change(w, group, &share_setting_rows[i], values[i]);
}

static enum step finish(struct request *r) {
    const struct access_work *w = r->state;
    const struct group_edits *x = w->user;
    for (size_t i = 0; i < x->in->resources.n; i++) {
        if (x->in->resources.items[i].resource_type != TYPE_GROUP || x->plans[i].error) continue;
        x->plans[i].error = w->error;
        x->plans[i].message = w->message;
    }
    access_work_end(r);
    r->state = x->state;
    return x->next(r);
}

static enum step plan_all(struct request *r) {
    struct access_work *w = r->state;
    const struct group_edits *x = w->user;
    for (size_t i = 0; i < x->in->resources.n; i++)
        if (x->in->resources.items[i].resource_type == TYPE_GROUP)
            plan_group(r, &x->plans[i], &x->in->resources.items[i]);
    r->group = (struct slice){0};
    return access_work_commit(w, finish);
}

enum step group_configs_alter(struct request *r, struct group_edits *edits) {
    edits->state = r->state;
    const enum step step = access_work_begin(r, plan_all);
    if (r->state) ((struct access_work *)r->state)->user = edits;
    return step;
}
