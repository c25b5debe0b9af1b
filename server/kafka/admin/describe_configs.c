/* DescribeConfigs and ListConfigResources. Clients cannot change brokers. */
#include <inttypes.h>
#include <stdio.h>

#include "access/group_settings.h"
#include "server/kafka/admin/configs.h"
#include "server/kafka/admin/handlers.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/topics/brokers.h"

enum { MOST_CONFIGS = SETTINGS + 16 }; /* of one resource */

struct describing {
    struct request *r;
    const struct settings *usual;
    uint64_t listed; /* the set of the defaults that a topic reports unasked */
    size_t n_voters, n_partitions;
    struct kafka_synonym *defaults; /* for each setting; all topics share them */
    /* The unused rest of an array that several resources share. */
    struct kafka_described_config *room;
    size_t n_room;
    const struct kafka_resource *in;
    struct kafka_described_resource *out;
};

static bool is_wanted(const struct kafka_resource *in, const char *name) {
    for (size_t i = 0; i < in->configuration_keys.n; i++)
        if (slice_is(in->configuration_keys.items[i].name, name)) return true;
    return in->configuration_keys.n == 0;
}

/* Adds a setting. `chain` has its value, and then the n - 1 values that it overrides. With n = 0,
 * the setting has no synonyms. */
static void add(struct describing *x, const char *name, enum setting_type type,
                struct kafka_synonym *chain, size_t n) {
    const struct kafka_describe_configs_request *in = x->r->in;
    CHECK(x->out->configs.n < MOST_CONFIGS);
    x->out->configs.items[x->out->configs.n++] =
        (struct kafka_described_config){.name = slice_of_text(name),
                                        .value = chain->value,
                                        .read_only = x->in->resource_type != TYPE_TOPIC,
                                        .is_default = chain->source == SOURCE_DEFAULT,
                                        .config_source = chain->source,
                                        .synonyms = {chain, in->include_synonyms ? n : 0},
                                        .config_type = type};
}

static void describe_topic(struct describing *x, struct plan *plan) {
    const struct topic_log *first =
        configs_find(x->r, plan, x->in->resource_name, ACL_DESCRIBE_CONFIGS, &x->n_partitions);
    if (!first) return;
    struct settings s = *x->usual;
    configs_read(x->r, first, &s);
    size_t factor = topics_factor(first);
    for (enum setting i = 0; i < SETTINGS; i++) {
        const struct setting_row *row = &setting_rows[i];
        bool is_own = settings_has(s.own, i),
             is_asked = x->in->configuration_keys.n && i < SETTINGS_USUAL;
        if (!(is_own || is_asked || settings_has(x->listed, i)) || !is_wanted(x->in, row->name))
            continue;
        bool differs = is_own || configs_own_default(&s, i, factor);
        struct kafka_synonym *chain =
            differs ? kafka_allocate(&x->r->arena, 2, sizeof *chain) : &x->defaults[i];
        if (!chain) return;
        if (differs) {
            chain[0] = (struct kafka_synonym){slice_of_text(row->name),
                                              configs_text(x->r, &s, x->usual, i, factor),
                                              configs_source(&s, i)};
            chain[1] = x->defaults[i];
        }
        add(x, row->name, row->type, chain, (size_t)is_own + (row->broker_name != NULL));
    }
}

/* `is_set` means that the value is from the member's settings. */
static void add_value(struct describing *x, const char *name, enum setting_type type,
                      const char *value, bool is_set) {
    struct kafka_synonym *only =
        value && is_wanted(x->in, name) ? REQUEST_NEW(x->r, struct kafka_synonym) : NULL;
    if (!only) return;
    *only = (struct kafka_synonym){slice_of_text(name), slice_of_text(value),
                                   is_set ? SOURCE_MEMBER : SOURCE_DEFAULT};
    add(x, name, type, only, 1);
}

static const char *text_of(struct describing *x, int64_t value) {
    return (const char *)request_text(x->r, "%" PRId64, value).data;
}

static void add_number(struct describing *x, const char *name, int64_t value) {
    add_value(x, name, AS_INT, text_of(x, value), false);
}

/* Returns the listeners of the named member, or NULL. A tenant gets only the one that it uses. */
static const char *list_listeners(struct describing *x) {
    struct request *r = x->r;
    struct replica_view view;
    struct listeners all = {0};
    char list[2 * LISTENERS_TEXT_BYTES];
    size_t n = 0;
    replica_view(r->s->replica, &view);
    for (unsigned i = 0; i < view.n_peers && !all.n; i++)
        if (slice_equals(x->in->resource_name, request_text(r, "%" PRIu64, view.peers[i].id)))
            (void)replica_kafka_listeners(r->s->replica, view.peers[i].incarnation, &all);
    for (const struct named_address *a = all.items; a < all.items + all.n; a++)
        if (r->c->client.role > ROLE_LOGS || strcmp(a->name, r->c->listener) == 0)
            n += (size_t)snprintf(list + n, sizeof list - n, "%s%s://%s", n ? "," : "",
                                  brokers_listener_name(r, a->name), a->address);
    return n ? (const char *)request_copy(r, (struct slice){(uint8_t *)list, n + 1}).data : NULL;
}

/* All members have the same settings, except for their addresses. The empty name asks for changed
 * defaults: there are none. */
static void describe_broker(struct describing *x, struct plan *plan) {
    plan->error = rights_need_cluster(x->r, ACL_DESCRIBE_CONFIGS);
    if (plan->error || x->in->resource_name.size_bytes == 0) return;
    for (enum setting i = 0; i < SETTINGS; i++)
        if (setting_rows[i].broker_name)
            add_value(x, setting_rows[i].broker_name, setting_rows[i].type, x->usual->texts[i].text,
                      settings_inherit(x->usual, i));
    const struct topic_defaults *d = &x->r->s->topic_defaults;
    const int64_t retain_ms = x->usual->values[SETTING_RETAIN_MS];
    add_value(x, DEFAULTS_CREATES, AS_BOOLEAN, d->creates ? "true" : "false", !d->creates);
    add_value(x, "advertised.listeners", AS_LIST, list_listeners(x), true);
    add_value(x, "delete.topic.enable", AS_BOOLEAN, "true", false);
    add_value(x, "inter.broker.protocol.version", AS_STRING, "3.3-IV3", false); /* see apis.c */
    add_number(x, "default.replication.factor", (int64_t)x->n_voters);
    add_number(x, "offsets.topic.replication.factor", (int64_t)x->n_voters);
    add_value(x, DEFAULTS_PARTITIONS, AS_INT, text_of(x, (int64_t)d->n_partitions),
              d->n_partitions > 1);
    add_number(x, "log.retention.hours",
               retain_ms < 0 ? -1 : (int64_t)min_u64((uint64_t)retain_ms / 3600000, INT32_MAX));
    add_value(x, DEFAULTS_OFFSETS, AS_INT, text_of(x, (int64_t)d->offsets_minutes),
              d->offsets_minutes != DEFAULTS_OFFSETS_MINUTES);
    add_number(x, "group.min.session.timeout.ms", GROUP_LEAST_SESSION_MS);
    add_number(x, "group.max.session.timeout.ms", GROUP_MOST_SESSION_MS);
    add_number(x, "group.consumer.session.timeout.ms", CONSUMER_SESSION_MS);
}

static void describe_group(struct describing *x, struct plan *plan) {
    if ((plan->error = coordinator_permit(x->r, x->in->resource_name, ACL_DESCRIBE_CONFIGS)))
        return;
    add_number(x, "consumer.session.timeout.ms", CONSUMER_SESSION_MS);
    for (const struct share_setting *row = share_setting_rows;
         row < share_setting_rows + SHARE_SETTINGS; row++) {
        const struct slice own = group_setting_find(x->r->state, x->in->resource_name, row);
        struct kafka_synonym *chain =
            is_wanted(x->in, row->name) ? kafka_allocate(&x->r->arena, 2, sizeof *chain) : NULL;
        if (!chain) continue;
        chain[0] = (struct kafka_synonym){slice_of_text(row->name), own, SOURCE_GROUP};
        chain[1] = (struct kafka_synonym){chain->name, slice_of_text(row->usual), SOURCE_DEFAULT};
        add(x, row->name, row->type, chain + !own.data, 2u - !own.data);
        x->out->configs.items[x->out->configs.n - 1].read_only = false;
    }
}

static void describe(struct describing *x) {
    struct plan plan = {0};
    x->r->group = (struct slice){0};
    x->out->resource_type = x->in->resource_type;
    x->out->resource_name = x->in->resource_name;
    x->out->configs.items = x->room;
    if (x->in->resource_type == TYPE_TOPIC)
        describe_topic(x, &plan);
    else if (x->in->resource_type == TYPE_BROKER)
        describe_broker(x, &plan);
    else if (x->in->resource_type == TYPE_GROUP && x->in->resource_name.size_bytes)
        describe_group(x, &plan);
    else
        (void)plan_refuse(x->r, &plan, KAFKA_INVALID_REQUEST,
                          "only topics, brokers and named groups have settings");
    x->out->error_code = plan.error;
    x->out->error_message = plan.message;
    x->room += x->out->configs.n;
    x->n_room -= x->out->configs.n;
}

static enum step describe_all(struct request *r) {
    const struct kafka_describe_configs_request *in = r->in;
    struct kafka_describe_configs_reply *out = r->out;
    const struct brokers *members = brokers_list(r);
    struct describing x = {.r = r, .listed = configs_make_room(r, in->resources.n)};
    x.usual = configs_default(r);
    x.defaults = kafka_allocate(&r->arena, SETTINGS, sizeof *x.defaults);
    if (!members || !x.usual || !x.defaults ||
        !KAFKA_FILL(&r->arena, out->results, in->resources.n))
        return STEP_DONE;
    x.n_voters = members->n_voters;
    for (enum setting i = 0; i < SETTINGS; i++) {
        const char *name = setting_rows[i].broker_name;
        x.defaults[i] = (struct kafka_synonym){slice_of_text(name ? name : ""),
                                               slice_of_text(x.usual->texts[i].text),
                                               configs_source(x.usual, i)};
    }
    for (size_t i = 0; i < in->resources.n && !r->arena.failed; i++) {
        if (x.n_room < MOST_CONFIGS) {
            x.n_room = MOST_CONFIGS * min_u64(in->resources.n - i, 64);
            x.room = kafka_allocate(&r->arena, x.n_room, sizeof *x.room);
        }
        x.in = &in->resources.items[i];
        x.out = &out->results.items[i];
        if (x.room) describe(&x);
    }
    return STEP_DONE;
}

static void release_rights(struct request *r) {
    rights_unref(r->state);
}

/* The request's state is the table with the settings of groups. */
static void take_rights(struct request *r, const struct log_table *logs) {
    rights_unref(r->state);
    r->state = rights_ref(log_table_rights(logs));
    r->release = release_rights;
}

enum step describe_configs_begin(struct request *r) {
    r->on_index = take_rights;
    return partitions_index_topics(r, describe_all);
}

/* ---- ListConfigResources. Version 0 asks only for subscriptions to the metrics of clients. As in
 * Kafka, a group without settings of its own is not listed. */

static enum step list_resources(struct request *r) {
    const struct kafka_list_config_resources_request *in = r->in;
    struct kafka_list_config_resources_reply *out = r->out;
    const struct brokers *m = brokers_list(r);
    const struct rights *rights = r->state;
    int64_t types =
        r->version > 0 && in->resource_types.n == 0 ? TYPE_TOPIC | TYPE_BROKER | TYPE_GROUP : 0;
    for (size_t i = 0; i < in->resource_types.n; i++) {
        int64_t type = in->resource_types.items[i].value;
        if (type < TYPE_TOPIC || type > TYPE_GROUP || (type & (type - 1)))
            out->error_code = KAFKA_UNSUPPORTED_VERSION;
        types |= type;
    }
    if (!m || out->error_code ||
        !KAFKA_FILL(&r->arena, out->config_resources,
                    m->n_brokers + r->topics->n + (rights ? rights->n_settings : 0)))
        return STEP_DONE;
    bool sees_all = rights_over_cluster(r, ACL_DESCRIBE_CONFIGS);
    struct kafka_config_resource *next = out->config_resources.items;
    for (size_t i = 0; i < m->n_brokers && (types & TYPE_BROKER); i++)
        *next++ = (struct kafka_config_resource){request_text(r, "%" PRId64, m->brokers[i].node_id),
                                                 TYPE_BROKER};
    for (size_t i = 0; i < r->topics->n && (types & TYPE_TOPIC); i++) {
        const struct slice name = slice_of_text(r->topics->logs[i].name);
        if (topics_is_name(name) && (sees_all || rights_have(r, ACL_TOPIC, name, ACL_DESCRIBE)))
            *next++ = (struct kafka_config_resource){name, TYPE_TOPIC};
    }
    for (size_t i = 0; i < rights_count(rights) && (types & TYPE_GROUP); i++) {
        const struct slice name = group_setting_group(rights->items[i]);
        if (name.data && !(i && slice_equals(name, group_setting_group(rights->items[i - 1]))) &&
            (sees_all || rights_have(r, ACL_GROUP, name, ACL_DESCRIBE)))
            *next++ = (struct kafka_config_resource){coordinator_copy_name(r, name), TYPE_GROUP};
    }
    out->config_resources.n = (size_t)(next - out->config_resources.items);
    return STEP_DONE;
}

enum step list_config_resources_begin(struct request *r) {
    struct kafka_list_config_resources_reply *out = r->out;
    out->error_code = rights_need_cluster(r, ACL_DESCRIBE_CONFIGS);
    r->on_index = take_rights;
    return out->error_code ? STEP_DONE : partitions_index_topics(r, list_resources);
}
