/* DescribeTopicPartitions: the partitions of Metadata in pages, in the order of their names. */
#include <stdlib.h>

#include "server/kafka/admin/handlers.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/topics/brokers.h"

enum { PAGE_PARTITIONS = 2000 }; /* Kafka's max.request.partition.size.limit */

struct page {
    struct request *r;
    struct brokers *brokers;
    struct kafka_partition_cursor from;
    size_t n_left; /* of partitions */
};

static struct kafka_paged_topic *add_topic(struct request *r, struct slice name,
                                           enum kafka_error error, bool has_rights) {
    struct kafka_describe_topic_partitions_reply *out = r->out;
    out->topics.items[out->topics.n] = (struct kafka_paged_topic){
        error, name,
        .topic_authorized_operations = rights_operations(r, has_rights, ACL_TOPIC, name)};
    return &out->topics.items[out->topics.n++];
}

static void end_page(struct request *r, struct slice name, size_t index) {
    struct kafka_describe_topic_partitions_reply *out = r->out;
    if (!out->next_cursor.n && KAFKA_FILL(&r->arena, out->next_cursor, 1))
        *out->next_cursor.items = (struct kafka_partition_cursor){name, (int64_t)index};
}

/* Adds a topic that the client may know, as far as the page has room. */
static void describe(struct page *p, struct slice name) {
    struct request *r = p->r;
    if (p->n_left == 0) {
        end_page(r, name, 0);
        return;
    }
    const struct topic_log *first = topics_is_name(name) ? topics_find(r->topics, name) : NULL;
    enum kafka_error missing = topics_is_name(name) ? KAFKA_UNKNOWN_TOPIC : KAFKA_INVALID_TOPIC;
    struct kafka_paged_topic *out = add_topic(r, name, first ? KAFKA_OK : missing, true);
    if (!first) return;
    size_t n = topics_count_partitions(first);
    size_t at = slice_compare(name, p->from.name) ? 0 : min_u64((size_t)p->from.partition_index, n);
    out->topic_id = topics_id(first);
    if (!KAFKA_FILL(&r->arena, out->partitions, min_u64(n - at, p->n_left))) return;
    const struct kafka_metadata_partition shared = brokers_topic(r, p->brokers, first);
    for (size_t i = 0; i < out->partitions.n; i++) {
        struct kafka_metadata_partition m = shared;
        brokers_partition(r, first, at++, &m);
        out->partitions.items[i] = (struct kafka_paged_partition){
            .partition_index = m.partition_index,
            .leader_id = m.leader_id,
            .leader_epoch = m.leader_epoch,
            .replica_nodes = {m.replica_nodes.items, m.replica_nodes.n},
            .isr_nodes = {m.isr_nodes.items, m.isr_nodes.n},
            .eligible_leader_replicas = {p->brokers->voters, 0}, /* Java fails on null */
            .last_known_elr = {p->brokers->voters, 0},
            .offline_replicas = {m.offline_replicas.items, m.offline_replicas.n}};
    }
    p->n_left -= out->partitions.n;
    if (at < n) end_page(r, name, at);
}

static int compare_topics(const void *a, const void *b) {
    return slice_compare(((const struct kafka_named_topic *)a)->name,
                         ((const struct kafka_named_topic *)b)->name);
}

/* As in Kafka, each page has all refused topics from the cursor on. */
static void describe_named(struct page *p, struct kafka_named_topic *topics, size_t n) {
    qsort(topics, n, sizeof *topics, compare_topics);
    bool is_valid = p->from.partition_index >= 0 &&
                    (!p->from.name.data || bsearch(&(struct kafka_named_topic){p->from.name},
                                                   topics, n, sizeof *topics, compare_topics));
    if (!is_valid) request_log_refusal(p->r, NULL, "a cursor must be in one of the named topics");
    for (size_t i = 0; i < n; i++) {
        const struct slice name = topics[i].name;
        if (i > 0 && compare_topics(&topics[i - 1], &topics[i]) == 0) continue;
        if (!is_valid)
            (void)add_topic(p->r, name, KAFKA_INVALID_REQUEST, false);
        else if (slice_compare(name, p->from.name) < 0)
            continue;
        else if (topics_is_name(name) && !rights_need(p->r, ACL_TOPIC, name, ACL_DESCRIBE))
            (void)add_topic(p->r, name, KAFKA_TOPIC_AUTHORIZATION_FAILED, false);
        else
            describe(p, name);
    }
}

static enum step answer(struct request *r) {
    const struct kafka_describe_topic_partitions_request *in = r->in;
    struct kafka_describe_topic_partitions_reply *out = r->out;
    int64_t limit = in->response_partition_limit;
    struct page p = {r, brokers_list(r),
                     .n_left = limit < 1 ? 1 : min_u64((uint64_t)limit, PAGE_PARTITIONS)};
    if (in->cursor.n) p.from = *in->cursor.items;
    size_t n_logs = in->topics.n || p.from.partition_index < 0 ? 0 : r->topics->n;
    if (!p.brokers || !KAFKA_FILL(&r->arena, out->topics, in->topics.n + n_logs)) return STEP_DONE;
    out->topics.n = 0;
    if (in->topics.n) describe_named(&p, in->topics.items, in->topics.n);
    for (size_t i = 0; i < n_logs && !out->next_cursor.n; i++) {
        const struct slice name = slice_of_text(r->topics->logs[i].name);
        if (slice_compare(name, p.from.name) >= 0 && topics_is_name(name) &&
            rights_have(r, ACL_TOPIC, name, ACL_DESCRIBE))
            describe(&p, name);
    }
    return STEP_DONE;
}

enum step describe_topic_partitions_begin(struct request *r) {
    return partitions_index_topics(r, answer);
}
