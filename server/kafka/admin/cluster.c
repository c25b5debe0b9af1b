/* DescribeCluster, DescribeQuorum, DescribeLogDirs and ElectLeaders. */
#include "base/clock.h"
#include "kafka/text.h"
#include "replica/peer/inspect.h"
#include "server/kafka/admin/handlers.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/topics/brokers.h"

enum { ENDPOINT_BROKERS = 1, ENDPOINT_CONTROLLERS = 2, REPORT_MS = 2000 };

/* ---- DescribeCluster */

static enum step describe_cluster(struct request *r) {
    const struct kafka_describe_cluster_request *in = r->in;
    struct kafka_describe_cluster_reply *out = r->out;
    const struct brokers *all = brokers_list(r);
    if (!all || !KAFKA_FILL(&r->arena, out->brokers, all->n_brokers)) return STEP_DONE;
    for (size_t i = 0; i < all->n_brokers; i++) {
        const struct kafka_broker *b = &all->brokers[i];
        out->brokers.items[i] =
            (struct kafka_cluster_broker){b->node_id, b->host, b->port, b->rack};
    }
    out->cluster_id = all->cluster_id;
    out->controller_id = all->leader;
    out->cluster_authorized_operations = rights_operations(
        r, in->include_cluster_authorized_operations, ACL_CLUSTER, (struct slice){0});
    return STEP_DONE;
}

enum step describe_cluster_begin(struct request *r) {
    const struct kafka_describe_cluster_request *in = r->in;
    struct kafka_describe_cluster_reply *out = r->out;
    out->endpoint_type = ENDPOINT_BROKERS;
    if (in->endpoint_type == ENDPOINT_BROKERS) return partitions_index_topics(r, describe_cluster);
    out->error_code = in->endpoint_type == ENDPOINT_CONTROLLERS ? KAFKA_MISMATCHED_ENDPOINT_TYPE
                                                                : KAFKA_UNSUPPORTED_ENDPOINT_TYPE;
    out->error_message = slice_of_text("replog has no separate controllers: use bootstrap.servers");
    out->controller_id = -1;
    out->cluster_authorized_operations = RIGHTS_OMITTED;
    return STEP_DONE;
}

/* ---- DescribeQuorum. Its offsets are the seqs of the WAL, from the report of the leader. */

struct inquiry {
    struct inspect_call call; /* must be the first field */
    struct request *r;
    struct config config;
    struct kafka_quorum_partition_result *out;
};

static void reported(struct inspect_call *call, const struct member_report *report) {
    if (!report) call->report.n_views = 0;
    request_answered(((struct inquiry *)(void *)call)->r);
}

static struct kafka_replica_state state_of(const struct member_report *leader,
                                           const struct member_view *view) {
    int64_t now_ms = (int64_t)(clock_wall_us() / 1000);
    const struct kafka_uuid directory = {(int64_t)view->id, (int64_t)view->incarnation};
    if (view->incarnation == leader->incarnation)
        return (struct kafka_replica_state){(int64_t)view->id, directory,
                                            (int64_t)leader->last_seq + 1, now_ms, now_ms};
    int64_t heard_ms =
        view->is_offline && !view->silence_ms ? -1 : now_ms - (int64_t)view->silence_ms;
    return (struct kafka_replica_state){
        (int64_t)view->id, directory, view->match_seq ? (int64_t)view->match_seq + 1 : -1, heard_ms,
        view->match_seq >= leader->commit_seq ? heard_ms : -1};
}

/* Adds a voter, with its address for this client if it has one. */
static void add_node(struct request *r, const struct member_view *view) {
    struct kafka_describe_quorum_reply *out = r->out;
    struct kafka_quorum_node *node = &out->nodes.items[out->nodes.n++];
    char host[OPTIONS_ADDRESS_BYTES];
    uint16_t port;
    node->node_id = (int64_t)view->id;
    if (brokers_find_address(r, view->incarnation, host, &port) &&
        KAFKA_FILL(&r->arena, node->listeners, 1))
        *node->listeners.items =
            (struct kafka_quorum_listener){slice_of_text(brokers_listener_name(r, r->c->listener)),
                                           request_text(r, "%s", host), port};
}

static enum step describe_quorum(struct request *r) {
    const struct inquiry *x = r->state;
    const struct member_report *leader = &x->call.report;
    struct kafka_describe_quorum_reply *reply = r->out;
    struct kafka_quorum_partition_result *out = x->out;
    *out = (struct kafka_quorum_partition_result){
        .error_code = leader->n_views ? KAFKA_OK : KAFKA_NOT_LEADER,
        .leader_id = leader->n_views ? (int64_t)leader->id : -1,
        .leader_epoch = (int64_t)leader->term,
        .high_watermark = (int64_t)leader->commit_seq + 1};
    if (!KAFKA_FILL(&r->arena, out->current_voters, leader->n_views) ||
        !KAFKA_FILL(&r->arena, out->observers, leader->n_views) ||
        !KAFKA_FILL(&r->arena, reply->nodes, leader->n_views))
        return STEP_DONE;
    out->current_voters.n = out->observers.n = reply->nodes.n = 0;
    for (const struct member_view *v = leader->views; v < leader->views + leader->n_views; v++) {
        const struct config_member *member = config_find_directory(&x->config, v->incarnation);
        if (member && config_votes(member)) {
            out->current_voters.items[out->current_voters.n++] = state_of(leader, v);
            add_node(r, v);
        } else {
            out->observers.items[out->observers.n++] = state_of(leader, v);
        }
    }
    return STEP_DONE;
}

static enum step ask_leader(struct request *r) {
    struct inquiry *x = r->state;
    struct replica_view view;
    replica_view(r->s->replica, &view);
    x->r = r;
    x->config = view.config;
    x->call.done = reported;
    if (view.role == RAFT_LEADER) {
        inspect_self(r->s->replica, &x->call.report);
    } else {
        request_expect(r);
        if (!inspect_member(r->s->replica, view.leader_incarnation, (struct inspect_request){0},
                            REPORT_MS, &x->call))
            request_answered(r);
    }
    return request_await(r, describe_quorum);
}

enum step describe_quorum_begin(struct request *r) {
    const struct kafka_describe_quorum_request *in = r->in;
    struct kafka_describe_quorum_reply *out = r->out;
    const struct kafka_quorum_topic *asked = in->topics.items;
    if ((out->error_code = rights_need_cluster(r, ACL_DESCRIBE))) return STEP_DONE;
    if (in->topics.n != 1 || asked->partitions.n != 1) {
        out->error_code = KAFKA_INVALID_REQUEST;
        request_log_refusal(r, NULL, "name only partition 0 of __cluster_metadata");
        return STEP_DONE;
    }
    struct inquiry *x = r->state = REQUEST_NEW(r, struct inquiry);
    if (!x || !KAFKA_FILL(&r->arena, out->topics, 1) ||
        !KAFKA_FILL(&r->arena, out->topics.items->partitions, 1))
        return STEP_DONE;
    out->topics.items->name = asked->name;
    x->out = out->topics.items->partitions.items;
    x->out->partition_index = asked->partitions.items->partition_index;
    if (slice_is(asked->name, "__cluster_metadata") && x->out->partition_index == 0)
        return partitions_index_topics(r, ask_leader);
    x->out->error_code = KAFKA_UNKNOWN_TOPIC;
    return STEP_DONE;
}

/* ---- DescribeLogDirs. It leaves out the partitions that do not exist, or that the client may not
 * read. A tenant does not get the real path. */

static step_fn list_sizes;

static enum acl_operation need_of_sizes(const struct request *r) {
    return rights_over_cluster(r, ACL_DESCRIBE) ? ACL_NOTHING : ACL_DESCRIBE;
}

static enum step answer_sizes(struct request *r) {
    struct kafka_log_dir *dir = ((struct kafka_describe_log_dirs_reply *)r->out)->results.items;
    const struct partition *p = ((const struct partitions *)r->state)->items;
    size_t n_topics = 0;
    if (r->refusal.status) return partitions_index_topics(r, list_sizes);
    for (size_t i = 0; i < dir->topics.n; i++) {
        struct kafka_log_dir_topic topic = dir->topics.items[i];
        const struct partition *end = p + topic.partitions.n;
        for (topic.partitions.n = 0; p < end; p++)
            if (!p->error)
                topic.partitions.items[topic.partitions.n++] = (struct kafka_log_dir_partition){
                    .partition_index = (int64_t)p->index, .partition_size = (int64_t)p->size_bytes};
        if (topic.partitions.n > 0) dir->topics.items[n_topics++] = topic;
    }
    dir->topics.n = n_topics;
    return STEP_DONE;
}

/* Fills in a request for all topics. Returns false if the arena has failed. */
static bool name_all(struct request *r, struct kafka_describe_log_dirs_request *in) {
    if (!KAFKA_FILL(&r->arena, in->topics, r->topics->n)) return false;
    in->topics.n = 0;
    const enum acl_operation need = need_of_sizes(r);
    for (const struct topic_log *log = r->topics->logs; log < r->topics->logs + r->topics->n;
         log++) {
        const struct slice name = slice_of_text(log->name);
        if (!topics_is_name(name) || !rights_have(r, ACL_TOPIC, name, need)) continue;
        struct kafka_numbered_topic *topic = &in->topics.items[in->topics.n++];
        topic->name = request_copy(r, name);
        if (!KAFKA_FILL(&r->arena, topic->partitions, topics_count_partitions(log))) return false;
        for (size_t i = 0; i < topic->partitions.n; i++)
            topic->partitions.items[i].partition_index = (int64_t)i;
    }
    return true;
}

static enum step list_sizes(struct request *r) {
    struct kafka_describe_log_dirs_request *in = r->in;
    struct kafka_describe_log_dirs_reply *out = r->out;
    struct partitions *list = r->state = REQUEST_NEW(r, struct partitions);
    uint64_t free_bytes, total_bytes;
    if (!list || (!in->topics.items && !name_all(r, in)) ||
        !KAFKA_FILL(&r->arena, out->results, 1) ||
        !PARTITIONS_LIST(r, in->topics, out->results.items->topics, need_of_sizes(r), list))
        return STEP_DONE;
    struct kafka_log_dir *dir = out->results.items;
    bool is_known = replica_store_space(r->s->replica, &free_bytes, &total_bytes);
    const char *path = r->c->client.role > ROLE_LOGS ? r->s->options.dir : "/replog";
    dir->log_dir = kafka_text_copy(&r->arena, slice_of_text(path), INT16_MAX);
    dir->total_bytes = is_known ? (int64_t)total_bytes : -1;
    dir->usable_bytes = is_known ? (int64_t)free_bytes : -1;
    return partitions_index(r, *list, 0, answer_sizes);
}

/* `replog topic describe` needs no right to the cluster. */
enum step describe_log_dirs_begin(struct request *r) {
    struct kafka_describe_log_dirs_reply *out = r->out;
    if (!r->c->tunnel) out->error_code = rights_need_cluster(r, ACL_DESCRIBE);
    return out->error_code ? STEP_DONE : partitions_index_topics(r, list_sizes);
}

/* ---- ElectLeaders. The leader is always the first replica, Kafka's preferred one. */

static enum step answer_elections(struct request *r) {
    const struct partitions *list = r->state;
    for (const struct partition *p = list->items; p < list->items + list->n; p++) {
        struct kafka_election_result *out = p->out;
        bool exists = !p->error && topics_find(r->topics, slice_of_text(p->log));
        out->error_code = exists ? KAFKA_ELECTION_NOT_NEEDED : KAFKA_UNKNOWN_TOPIC;
        out->error_message =
            slice_of_text(exists ? "one member leads all partitions: choose it by leader_priority"
                                 : "there is no such partition");
    }
    return STEP_DONE;
}

enum step elect_leaders_begin(struct request *r) {
    const struct kafka_elect_leaders_request *in = r->in;
    struct kafka_elect_leaders_reply *out = r->out;
    struct partitions *list = r->state = REQUEST_NEW(r, struct partitions);
    if (!list ||
        !PARTITIONS_LIST(r, in->topic_partitions, out->replica_election_results, ACL_NOTHING, list))
        return STEP_DONE;
    out->error_code = rights_need_cluster(r, ACL_ALTER);
    if (!out->error_code) return partitions_index_topics(r, answer_elections);
    for (size_t i = 0; i < list->n; i++)
        ((struct kafka_election_result *)list->items[i].out)->error_code = out->error_code;
    return STEP_DONE;
}
