/* AlterPartitionReassignments and ListPartitionReassignments. Every voter has every partition, so
 * a reassignment moves no records, and is complete at once. It only sets the replication factor of
 * its topic (topics/brokers.h). */
#include "server/kafka/admin/configs.h"
#include "server/kafka/admin/handlers.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/topics/brokers.h"

struct reassigning {
    struct partitions list;
    struct plans plans; /* for each topic of the request */
    const struct brokers *members;
};

/* Kafka requires ALTER on the cluster. The grant admin for the topic is enough, too. */
static enum acl_operation need_of(const struct request *r) {
    return rights_over_cluster(r, ACL_ALTER) ? ACL_NOTHING : ACL_ALTER;
}

static const struct kafka_reassignment *asked_of(const struct partition *p) {
    return p->in;
}

/* Returns the reason why a list of replicas is impossible, or NULL. */
static const char *find_fault(const struct brokers *m, const struct kafka_reassignment *asked) {
    const struct kafka_int32 *ids = asked->replicas.items;
    if (asked->replicas.n == 0) return "a partition needs at least one replica";
    if (asked->replicas.n > m->n_voters)
        return "there are more replicas than voters: ask for fewer, or add members";
    for (size_t i = 0; i < asked->replicas.n; i++) {
        if (!brokers_has(m->members, m->n_members, ids[i].value))
            return "a replica is no member: use the ids of 'replog status'";
        if (brokers_has(ids, i, ids[i].value)) return "a replica is named twice: name it once";
    }
    return NULL;
}

static void refuse(struct request *r, struct partition *p, enum kafka_error error,
                   const char *text) {
    p->error = error;
    ((struct kafka_reassigned *)p->out)->error_message = slice_of_text(text);
    request_log_refusal(r, p->log, text);
}

/* Returns true if a partition has a valid list of replicas. Otherwise sets its error. */
static bool check(struct request *r, struct partition *p, const struct topic_log *first,
                  size_t present) {
    const struct kafka_alter_partition_reassignments_request *in = r->in;
    const struct reassigning *x = r->state;
    const struct kafka_reassignment *asked = asked_of(p);
    if (p->error == KAFKA_TOPIC_AUTHORIZATION_FAILED) return false;
    const char *fault = find_fault(x->members, asked);
    if (!first || p->index >= topics_count_partitions(first))
        p->error = KAFKA_UNKNOWN_TOPIC;
    else if (!asked->replicas.items)
        p->error = KAFKA_NO_REASSIGNMENT_IN_PROGRESS;
    else if (fault)
        refuse(r, p, KAFKA_INVALID_REPLICA_ASSIGNMENT, fault);
    else if (!in->allow_replication_factor_change && asked->replicas.n != present)
        refuse(r, p, KAFKA_INVALID_REPLICATION_FACTOR,
               "the request forbids a change of the replication factor");
    return !p->error;
}

/* Returns true if the list gives that number of replicas to each of a topic's n partitions. */
static bool covers(struct request *r, struct partitions own, size_t n, size_t factor) {
    bool *is_named = own.n >= n ? kafka_allocate(&r->arena, n, sizeof *is_named) : NULL;
    if (!is_named) return false;
    for (const struct partition *p = own.items; p < own.items + own.n; p++) {
        if (p->error) continue;
        if (asked_of(p)->replicas.n != factor) return false;
        n -= !is_named[p->index];
        is_named[p->index] = true;
    }
    return n == 0;
}

/* Returns true if Metadata will show the replicas of a partition as they were asked for. */
static bool is_listed(const struct brokers *m, const struct kafka_reassignment *asked) {
    const struct kafka_int32 *ids = asked->replicas.items;
    const struct kafka_metadata_partition listed = brokers_replicas(m, asked->replicas.n);
    for (size_t i = 0; i < asked->replicas.n; i++)
        if (!brokers_has(listed.replica_nodes.items, listed.replica_nodes.n, ids[i].value))
            return false;
    return ids[0].value == listed.replica_nodes.items[0].value;
}

static void plan_topic(struct request *r, struct plan *plan, struct partitions own) {
    struct reassigning *x = r->state;
    const struct topic_log *first =
        topics_is_name(plan->topic) ? topics_find(r->topics, plan->topic) : NULL;
    size_t present = brokers_replicas(x->members, first ? topics_factor(first) : 0).replica_nodes.n;
    size_t factor = present;
    bool places = false;
    for (struct partition *p = own.items; p < own.items + own.n; p++) {
        if (!check(r, p, first, present)) continue;
        if (asked_of(p)->replicas.n != present) factor = asked_of(p)->replicas.n;
        places |= !is_listed(x->members, asked_of(p));
    }
    if (first && factor != present && !covers(r, own, topics_count_partitions(first), factor))
        (void)plan_refuse(r, plan, KAFKA_INVALID_REPLICA_ASSIGNMENT,
                          "a topic has one replication factor: give all its partitions the same "
                          "number of replicas, in one request");
    if (plan->error) return;
    if (places)
        configs_warn(
            r, plan, "replicas",
            "only their number counts: every voter has every partition, and one leads all");
    if (factor == present) return;
    uint8_t list[GIVEN_MAX_BYTES];
    const struct settings s = {.factor = factor};
    plan->last = (struct log_record){.change = LOG_SET,
                                     .flags = LOG_OF_TOPIC,
                                     .given = request_copy(r, settings_given(&s, LOG_SET, list))};
    plan->first = plan->end = 1;
    plan->operation = need_of(r);
    (void)plan_permit(r, &x->plans, plan);
}

static enum step finish(struct request *r) {
    const struct kafka_alter_partition_reassignments_request *in = r->in;
    const struct reassigning *x = r->state;
    const struct partition *p = x->list.items;
    for (size_t i = 0; i < x->plans.n; i++) {
        struct plan *plan = &x->plans.items[i];
        for (const struct partition *end = p + in->topics.items[i].partitions.n; p < end; p++) {
            struct kafka_reassigned *out = p->out;
            out->error_code = p->error ? p->error : plan->error;
            if (!p->error) out->error_message = plan->message;
        }
    }
    return STEP_DONE;
}

static enum step reassign(struct request *r) {
    const struct kafka_alter_partition_reassignments_request *in = r->in;
    struct kafka_alter_partition_reassignments_reply *out = r->out;
    struct reassigning *x = r->state = REQUEST_NEW(r, struct reassigning);
    out->allow_replication_factor_change = in->allow_replication_factor_change;
    if (!x || !(x->members = brokers_list(r)) || !KAFKA_FILL(&r->arena, x->plans, in->topics.n) ||
        !PARTITIONS_LIST(r, in->topics, out->responses, need_of(r), &x->list))
        return STEP_DONE;
    for (size_t i = 0; i < x->plans.n; i++) x->plans.items[i].topic = in->topics.items[i].name;
    plans_refuse_repeated(r, &x->plans);
    struct partitions own = {.items = x->list.items};
    for (size_t i = 0; i < x->plans.n; i++, own.items += own.n) {
        own.n = in->topics.items[i].partitions.n;
        plan_topic(r, &x->plans.items[i], own);
    }
    return r->arena.failed ? STEP_DONE : plans_run(r, x->plans, finish);
}

enum step alter_partition_reassignments_begin(struct request *r) {
    const struct kafka_alter_partition_reassignments_request *in = r->in;
    struct kafka_alter_partition_reassignments_reply *out = r->out;
    struct partitions list;
    if (r->c->client.has_only_acls) out->error_code = rights_need_cluster(r, ACL_ALTER);
    if (!out->error_code) return partitions_index_topics(r, reassign);
    /* Java takes a reply without the partitions for a fault of the server. */
    out->allow_replication_factor_change = true;
    if (!PARTITIONS_LIST(r, in->topics, out->responses, ACL_NOTHING, &list)) return STEP_DONE;
    for (size_t i = 0; i < list.n; i++)
        ((struct kafka_reassigned *)list.items[i].out)->error_code = out->error_code;
    return STEP_DONE;
}

enum step list_partition_reassignments_begin(struct request *r) {
    struct kafka_list_partition_reassignments_reply *out = r->out; /* none is ever in progress */
    out->error_code = rights_need_cluster(r, ACL_DESCRIBE);
    return STEP_DONE;
}
