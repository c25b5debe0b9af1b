#include "client/kafka_import/checks.h"

#include <inttypes.h>

#include "base/error.h"
#include "client/kafka_import/defaults.h"
#include "client/kafka_import/groups.h"
#include "client/kafka_import/topic_settings.h"
#include "client/kafka_import/unread.h"
#include "client/lib/calls/probe.h"
#include "client/lib/logs.h"

/* The metadata have only the listeners without a name. The settings of version 0.8 have none. */
static replog_status find_port(struct kafka_caller *k, const struct kafka_metadata_reply *metadata,
                               uint64_t member, bool *has_port, replog_error *err) {
    const struct kafka_described_resource *settings;
    *has_port = false;
    EACH_ITEM (metadata->brokers, b) *has_port |= (uint64_t)b->node_id == member;
    if (*has_port) return REPLOG_OK;
    replog_status status = topic_settings_of_member(k, member, &settings, err);
    if (status) return status;
    EACH_ITEM (settings->configs, c) *has_port |= slice_is(c->name, "advertised.listeners");
    return REPLOG_OK;
}

/* Any voter may become the leader, which serves Kafka's clients. */
static replog_status check_ports(struct import *im, const replog_cluster_status *cluster,
                                 replog_error *err) {
    struct kafka_caller k = import_caller(im, "members");
    struct kafka_metadata_request_topic unused = {0};
    const struct kafka_metadata_request no_topics = {.topics = {&unused, 0}};
    struct kafka_metadata_reply metadata;
    const size_t n_before = im->n_problems;
    replog_status status =
        kafka_call_metadata(&k, &no_topics, &metadata) ? error_copy(err, &k.err) : REPLOG_OK;
    for (const replog_member_status *m = cluster->members;
         !status && m < cluster->members + cluster->n_members; m++) {
        bool has_port = true;
        if (m->online && strcmp(m->role, "voter") == 0)
            status = find_port(&k, &metadata, m->id, &has_port, err);
        if (!status && !has_port)
            import_refuse(im, "kafka-port", NULL,
                          "member %" PRIu64 " has no Kafka port: give it the setting "
                          "kafka_listen = 0.0.0.0:9092, and restart it",
                          m->id);
    }
    if (im->n_problems == n_before && strcmp(cluster->health.state, "kafka_port_missing") == 0)
        import_refuse(im, "kafka-port", NULL,
                      "%s Give all members the same listeners in "
                      "kafka_listen, on free ports",
                      cluster->health.sentence);
    kafka_arena_free(&k.arena);
    return status;
}

/* `plan` changes nothing, so it needs a preview to notice a caller that may not change logs. */
static replog_status check_role(struct import *im, replog_error *err) {
    const struct log_record change = {LOG_SET, .flags = LOG_SETS_MS};
    struct log_preview preview;
    replog_error why;
    if (client_preview_set_log(im->cli.client, IMPORT_LOG, &change, 0, &preview, &why) !=
        REPLOG_PERMISSION_DENIED)
        return REPLOG_OK;
    return error_set(err, why.status, "the import needs the role admin: %s", why.text);
}

static replog_status check_members(struct import *im, replog_error *err) {
    struct status_reply reply;
    replog_status status = client_get_status(im->cli.client, 0, &reply, err);
    if (!status) status = check_ports(im, &reply.cluster, err);
    if (status || !im->lists || !im->metadata.brokers.n) return status;
    return defaults_compare(im, im->metadata.brokers.items->node_id, reply.answered_by, err);
}

static replog_status check_all(struct import *im, enum moment moment, struct checks *c,
                               replog_error *err) {
    replog_status status = sight_check_topics(im, &c->sight, err);
    if (status) return status;
    if (im->lists) sight_list_omitted(im, moment == AT_PLAN || !im->pattern);
    status = check_members(im, err);
    if (!status) status = quotas_choose(im, &c->quotas, err);
    if (!status) status = groups_fetch(im, moment != AT_PLAN, &c->n_groups, err);
    return status ? status : unread_check(im, err);
}

replog_status checks_run(struct import *im, enum moment moment, struct checks *c,
                         replog_error *err) {
    im->lists = moment == AT_PLAN || moment == BEFORE_RELEASE;
    replog_status status = moment == AT_PLAN ? check_role(im, err) : REPLOG_OK;
    if (!status) status = sight_fetch(im, &c->sight, err);
    if (!status && moment != AT_RUN) status = check_all(im, moment, c, err);
    if (status) return status;
    if (c->sight.sees_cluster) return acls_choose(im, &c->sight, moment, &c->acls, err);
    if (moment != AT_RUN) return REPLOG_OK;
    return error_set(err, REPLOG_PERMISSION_DENIED,
                     "no record is copied without the DENYs of its topic: see the line with "
                     "'refused'");
}

void checks_free(struct checks *c) {
    acls_free(&c->acls);
    quotas_free(&c->quotas);
    sight_free(&c->sight);
}
