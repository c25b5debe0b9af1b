/* Metadata and FindCoordinator. Any member answers after a read index. The leader of the cluster
 * leads every partition, and all members are its replicas. There are no leader epochs: they reveal
 * a truncation, and the port serves only committed records. */
#include <inttypes.h>

#include "server/kafka/apis.h"
#include "server/kafka/coordinator.h"
#include "server/kafka/partitions.h"
#include "server/kafka/request.h"
#include "server/kafka/settings.h"

enum { GROUP_KEY = 0, UNKNOWN_RIGHTS = INT32_MIN };

/* ---- Members */

struct members_view {
    struct kafka_broker brokers[CONFIG_MAX_MEMBERS]; /* connected, and with a port */
    struct kafka_int32 all[CONFIG_MAX_MEMBERS], connected[CONFIG_MAX_MEMBERS];
    struct kafka_int32 offline[CONFIG_MAX_MEMBERS];
    size_t n_brokers, n_all, n_connected, n_offline;
    int64_t leader; /* -1: unknown, or without a port. Otherwise it is first in each list */
    uint64_t cluster_id;
};

/* Returns false for a member that is absent, or is still being filled and has closed its port.
 * Tools that ask every broker would wait for it. */
static bool can_serve(const struct replica_view *view, const struct replica_member *member) {
    const struct config_member *listed = config_find_directory(&view->config, member->incarnation);
    bool is_filling = listed && (listed->needed_seq || listed->is_released);
    if (is_filling && member->incarnation != view->leader_incarnation) return false;
    /* Followers send each other no messages. */
    return member->online || (view->role != RAFT_LEADER && member->stream);
}

static void add_member(struct request *r, struct members_view *m, const struct replica_view *view,
                       const struct replica_member *member) {
    char address[CONFIG_MAX_ADDRESS + 1], host[OPTIONS_ADDRESS_BYTES];
    uint16_t port;
    int64_t id = (int64_t)member->id;
    for (size_t i = 0; i < m->n_all; i++)
        if (m->all[i].value == id) return; /* it is being replaced */
    if (member->id > INT32_MAX) return;
    m->all[m->n_all++].value = id;
    if (!can_serve(view, member)) {
        m->offline[m->n_offline++].value = id;
        return;
    }
    m->connected[m->n_connected++].value = id;
    (void)replica_kafka_address(r->s->replica, member->incarnation, address);
    if (!options_split_address(address, host, &port)) return;
    const struct site site = replica_site(r->s->replica, member->incarnation);
    struct slice rack = site.rack[0] ? request_text(r, "%s", site.rack) : (struct slice){0};
    m->brokers[m->n_brokers++] = (struct kafka_broker){id, request_text(r, "%s", host), port, rack};
    if (member->incarnation == view->leader_incarnation) m->leader = id;
}

/* Returns NULL if the arena has failed. */
static struct members_view *list_members(struct request *r) {
    struct members_view *m = REQUEST_NEW(r, struct members_view);
    struct replica_view view;
    if (!m) return NULL;
    replica_view(r->s->replica, &view);
    m->leader = -1;
    m->cluster_id = view.cluster_id;
    for (unsigned i = 0; i < view.n_peers; i++)
        if (view.peers[i].incarnation == view.leader_incarnation)
            add_member(r, m, &view, &view.peers[i]);
    for (unsigned i = 0; i < view.n_peers; i++) add_member(r, m, &view, &view.peers[i]);
    return m;
}

/* ---- Metadata */

static void describe(struct request *r, struct members_view *m, const struct topic_log *first,
                     struct kafka_metadata_topic *out) {
    if (!KAFKA_FILL(&r->arena, out->partitions, topics_count_partitions(first))) return;
    for (size_t i = 0; i < out->partitions.n; i++) {
        bool exists =
            i == 0 || topics_find(r->topics, slice_of_text(topics_log_name(out->name, i).text));
        int64_t leader = exists ? m->leader : -1;
        out->partitions.items[i] = (struct kafka_metadata_partition){
            .error = leader < 0 ? KAFKA_LEADER_NOT_AVAILABLE : KAFKA_OK,
            .index = (int64_t)i,
            .leader = leader,
            .leader_epoch = -1,
            .replicas = {m->all, m->n_all},
            .in_sync = {m->connected, m->n_connected},
            .offline = {m->offline, m->n_offline}};
    }
    r->c->work_bytes += 256 * out->partitions.n;
}

static void describe_all(struct request *r, struct members_view *m) {
    struct kafka_metadata_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->topics, r->topics->n)) return;
    out->topics.n = 0;
    for (const struct topic_log *log = r->topics->logs; log < r->topics->logs + r->topics->n;
         log++) {
        struct slice name = slice_of_text(log->name);
        if (!topics_is_name(name) || access_client_role(&r->c->client, name) < ROLE_READ) continue;
        struct kafka_metadata_topic *topic = &out->topics.items[out->topics.n++];
        *topic = (struct kafka_metadata_topic){.name = name, .rights = UNKNOWN_RIGHTS};
        describe(r, m, log, topic);
    }
}

/* Returns the error for a missing topic. Clients ask again after LEADER_NOT_AVAILABLE. */
static enum kafka_error error_of(const struct plan *plan) {
    bool is_final = plan->error == KAFKA_UNKNOWN_TOPIC || plan->error == KAFKA_POLICY_VIOLATION;
    return is_final ? plan->error : KAFKA_LEADER_NOT_AVAILABLE;
}

static void describe_named(struct request *r, struct members_view *m) {
    const struct plans *plans = r->state;
    struct kafka_metadata_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->topics, plans->n)) return;
    for (size_t i = 0; i < plans->n && !r->arena.failed; i++) {
        const struct plan *plan = &plans->items[i];
        struct kafka_metadata_topic *topic = &out->topics.items[i];
        bool is_hidden =
            plan->error == KAFKA_INVALID_TOPIC || plan->error == KAFKA_TOPIC_AUTHORIZATION_FAILED;
        const struct topic_log *log = is_hidden ? NULL : topics_find(r->topics, plan->topic);
        *topic = (struct kafka_metadata_topic){.name = plan->topic, .rights = UNKNOWN_RIGHTS};
        if (log)
            describe(r, m, log, topic);
        else
            topic->error = is_hidden ? plan->error : error_of(plan);
    }
}

/* A member without a leader waits instead. An error for an existing topic would end librdkafka's
 * subscription, and a stale number of partitions would misplace keys. */
static enum step answer(struct request *r) {
    struct kafka_metadata_reply *out = r->out;
    if (!r->topics) return partitions_index_topics(r, answer);
    struct members_view *m = list_members(r);
    if (!m) return STEP_DONE;
    out->brokers.items = m->brokers;
    out->brokers.n = m->n_brokers;
    out->cluster_id = request_text(r, "%016" PRIx64, m->cluster_id);
    out->controller = m->leader;
    out->rights = UNKNOWN_RIGHTS;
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
    struct plans *plans = r->state = REQUEST_NEW(r, struct plans);
    const struct settings usual = settings_default();
    if (!plans || !KAFKA_FILL(&r->arena, *plans, in->topics.n)) return STEP_DONE;
    for (size_t i = 0; i < plans->n; i++) {
        struct plan *plan = &plans->items[i];
        struct slice name = in->topics.items[i].name;
        if (!plan_name(r, plan, name, ROLE_READ) || topics_find(r->topics, name)) continue;
        plan->record = settings_record(&usual);
        if (is_internal(name))
            request_log_topic(
                r, name,
                "replog has none of Kafka's internal topics: let a monitor ask for the offsets of groups");
        if (is_internal(name) || (!in->may_create && r->version >= 4))
            plan->error = KAFKA_UNKNOWN_TOPIC;
        else if (plan_name(r, plan, name, ROLE_ADMIN))
            (void)plan_create(r, plans, plan, 0, 1);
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
    const struct members_view *m = r->refusal.status ? NULL : list_members(r);
    if (!m) connection_close_soon(r->c);
    if (!m || m->leader < 0) {
        out->error = KAFKA_COORDINATOR_NOT_AVAILABLE;
        return STEP_DONE;
    }
    out->id = m->leader;
    out->host = m->brokers[0].host;
    out->port = m->brokers[0].port;
    return STEP_DONE;
}

enum step find_coordinator_begin(struct request *r) {
    const struct kafka_find_coordinator_request *in = r->in;
    struct kafka_find_coordinator_reply *out = r->out;
    out->id = out->port = -1;
    if (in->key_type == GROUP_KEY) {
        out->error = coordinator_permit(r, in->key, ROLE_READ);
        return out->error ? STEP_DONE : partitions_await_topics(r, name_coordinator);
    }
    out->error = KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
    out->message = slice_of_text(KAFKA_NO_TRANSACTIONS);
    request_log_refusal(r, NULL, KAFKA_NO_TRANSACTIONS);
    return STEP_DONE;
}
