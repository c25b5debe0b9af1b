#include "client/kafka_import/groups.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "client/kafka_import/connection.h"

/* The names point into the two results of librdkafka. */
struct groups {
    struct group {
        const char *name;
        bool has_members;
    } * items;
    size_t n, capacity;
    rd_kafka_event_t *listing;
    const struct rd_kafka_group_list *others;
};

static replog_status add(struct import *im, struct groups *all, struct group group) {
    if (!ARRAY_GROW(all->items, all->n, all->capacity))
        return error_no_memory(&im->k.err, "the groups");
    all->items[all->n++] = group;
    return REPLOG_OK;
}

static int compare_groups(const void *a, const void *b) {
    const struct group *x = a, *y = b;
    int order = strcmp(x->name, y->name);
    return order ? order : y->has_members - x->has_members;
}

/* A broker lists only its own groups, so those of a partition without a leader would be missing. */
static replog_status check_coordinators(struct import *im) {
    const struct kafka_metadata_topic *topics = im->metadata.topics.items;
    for (const struct kafka_metadata_topic *t = topics; t < topics + im->metadata.topics.n; t++)
        for (size_t i = 0; i < t->partitions.n && slice_is(t->name, "__consumer_offsets"); i++)
            if (t->partitions.items[i].leader_id < 0)
                return connection_fail(im, RD_KAFKA_RESP_ERR_COORDINATOR_NOT_AVAILABLE,
                                       "its groups");
    return REPLOG_OK;
}

/* Only the first listing has the state of a group of KIP-848. Only the second one has the groups
 * whose protocol is not that of consumers, such as those of KIP-1071. */
static replog_status list_groups(struct import *im, struct groups *all) {
    rd_kafka_AdminOptions_t *options = connection_options(im);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(im->source);
    size_t n = 0;
    rd_kafka_ListConsumerGroups(im->source, options, queue);
    rd_kafka_AdminOptions_destroy(options);
    rd_kafka_resp_err_t code = connection_await(queue, &all->listing);
    const rd_kafka_error_t **errors =
        code ? NULL : rd_kafka_ListConsumerGroups_result_errors(all->listing, &n);
    if (n > 0) code = rd_kafka_error_code(errors[0]);
    if (!code) code = rd_kafka_list_groups(im->source, NULL, &all->others, SOURCE_TIMEOUT_MS);
    if (code) return connection_fail(im, code, "its groups");
    const rd_kafka_ConsumerGroupListing_t **listed =
        rd_kafka_ListConsumerGroups_result_valid(all->listing, &n);
    replog_status status = REPLOG_OK;
    for (size_t i = 0; !status && i < n; i++) {
        rd_kafka_consumer_group_state_t state = rd_kafka_ConsumerGroupListing_state(listed[i]);
        bool is_running = state != RD_KAFKA_CONSUMER_GROUP_STATE_UNKNOWN &&
                          state < RD_KAFKA_CONSUMER_GROUP_STATE_DEAD;
        status = add(im, all,
                     (struct group){rd_kafka_ConsumerGroupListing_group_id(listed[i]), is_running});
    }
    for (int i = 0; !status && i < all->others->group_cnt; i++)
        status = add(
            im, all,
            (struct group){all->others->groups[i].group, all->others->groups[i].member_cnt > 0});
    if (all->n) qsort(all->items, all->n, sizeof *all->items, compare_groups);
    return status;
}

static replog_status take_positions(struct import *im, const char *group,
                                    const rd_kafka_topic_partition_list_t *list, bool *has_any) {
    for (int i = 0; list && i < list->cnt; i++) {
        const rd_kafka_topic_partition_t *p = &list->elems[i];
        struct import_topic *t = import_find(im, p->topic);
        if (!t || t->stage > STAGE_BEGUN) continue;
        if (p->err) return connection_fail(im, p->err, group);
        if (p->offset < 0 || (size_t)p->partition >= t->n_partitions) continue;
        const struct position position = {slice_of_text(group),
                                          {p->metadata, p->metadata_size},
                                          (uint64_t)p->partition,
                                          (uint64_t)p->offset};
        if (positions_add(&t->positions, position, &im->k.err)) return im->k.err.status;
        *has_any = true;
    }
    return REPLOG_OK;
}

/* A group of another type, such as a share group, is not found. An open transaction may still
 * commit positions for an empty group, so Kafka must then refuse the request. */
static replog_status fetch_group(struct import *im, const struct group *g, bool is_last,
                                 bool *has_any) {
    const char *group = g->name;
    rd_kafka_ListConsumerGroupOffsets_t *asked = rd_kafka_ListConsumerGroupOffsets_new(group, NULL);
    rd_kafka_AdminOptions_t *options = connection_options(im);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(im->source);
    rd_kafka_event_t *event;
    size_t n = 0;
    rd_kafka_error_destroy(
        rd_kafka_AdminOptions_set_require_stable_offsets(options, is_last && !g->has_members));
    rd_kafka_ListConsumerGroupOffsets(im->source, &asked, 1, options, queue);
    rd_kafka_resp_err_t code = connection_await(queue, &event);
    const rd_kafka_group_result_t **found =
        code ? NULL : rd_kafka_ListConsumerGroupOffsets_result_groups(event, &n);
    if (!code)
        code = n == 1 ? rd_kafka_error_code(rd_kafka_group_result_error(found[0]))
                      : RD_KAFKA_RESP_ERR__PARTIAL;
    replog_status status =
        code == RD_KAFKA_RESP_ERR_GROUP_ID_NOT_FOUND ? REPLOG_OK
        : code                                       ? connection_fail(im, code, group)
               : take_positions(im, group, rd_kafka_group_result_partitions(found[0]), has_any);
    rd_kafka_event_destroy(event);
    rd_kafka_AdminOptions_destroy(options);
    rd_kafka_ListConsumerGroupOffsets_destroy(asked);
    return status;
}

replog_status groups_fetch(struct import *im, bool is_last, size_t *n_groups) {
    struct groups all = {0};
    replog_status status = check_coordinators(im);
    if (!status) status = list_groups(im, &all);
    EACH_TOPIC (im, t) {
        positions_free(&t->positions);
        t->positions = (struct positions){0};
    }
    *n_groups = 0;
    for (size_t i = 0; !status && i < all.n; i++) {
        const struct group *g = &all.items[i];
        bool has_any = false;
        if (i > 0 && strcmp(g[-1].name, g->name) == 0) continue;
        status = fetch_group(im, g, is_last, &has_any);
        *n_groups += has_any;
        if (has_any && g->has_members)
            import_say(im, is_last ? "refused" : "running", g->name,
                       "this group has members in Kafka: stop them before 'finish'");
    }
    if (all.others) rd_kafka_group_list_destroy(all.others);
    rd_kafka_event_destroy(all.listing);
    free(all.items);
    return status;
}

void groups_explain(struct import *im, size_t n_groups) {
    if (im->acls == ACLS_NONE)
        import_say(
            im, "differs", "groups",
            "Kafka hides those that its user may not describe: %zu have positions in these topics",
            n_groups);
    if (n_groups && rd_kafka_version() < MENDED_LIBRDKAFKA)
        import_say(
            im, "differs", "groups",
            "librdkafka %s does not see positions in an open transaction: wait until those have ended, or use 2.6.1 or later",
            rd_kafka_version_str());
}
