/* DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets. */
#include <stdlib.h>

#include "kafka/groups/group_lag.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/share/groups.h"
#include "server/kafka/share/handlers.h"
#include "server/kafka/topics/partitions.h"

/* Returns false, and closes the connection, if a request would hold the lock for too long. */
static bool count_work(struct request *r, size_t *sum, size_t n) {
    enum { MOST = 4 << 20 };
    r->arena.failed |= (*sum += n) > MOST;
    return !r->arena.failed;
}

static const struct topic_log *find_topic(const struct request *r, struct slice name) {
    return topics_is_name(name) ? topics_find(r->topics, name) : NULL;
}

/* ---- DescribeShareGroupOffsets. It copies the queues, and then takes the ends of their logs. */

struct describing {
    struct buffer partitions; /* must be the first field */
    size_t work;
};

static void refuse_description(struct request *r, enum kafka_error error) {
    const struct kafka_describe_share_group_offsets_request *in = r->in;
    struct kafka_describe_share_group_offsets_reply *out = r->out;
    ((struct buffer *)r->state)->size_bytes = 0;
    if (!KAFKA_FILL(&r->arena, out->groups, in->groups.n)) return;
    for (size_t i = 0; i < in->groups.n; i++)
        out->groups.items[i] =
            (struct kafka_share_group){in->groups.items[i].group_id, .error_code = error};
}

/* Adds a partition to the request's state. Its `in` is a copy of the queue. */
static void copy_queue(struct request *r, struct share_pair *pair, struct partition p) {
    struct kafka_stored_share *copy = REQUEST_NEW(r, struct kafka_stored_share);
    struct buffer runs = {0};
    if (!copy ||
        !count_work(r, &((struct describing *)r->state)->work, pair->queue.window.table.n_used))
        return;
    (void)share_queue_describe(&pair->queue, &runs, copy);
    const size_t n = copy->runs.n;
    if (KAFKA_FILL(&r->arena, copy->runs, n) && n)
        memcpy(copy->runs.items, runs.data, runs.size_bytes);
    buffer_free(&runs);
    p.in = copy;
    buffer_append(r->state, &p, sizeof p);
    r->arena.failed |= ((struct buffer *)r->state)->failed;
}

/* With `asked` NULL, lists the partitions that have a queue, and that the client may know. */
static void describe_topic(struct request *r, const struct share_group *g, struct slice name,
                           const struct kafka_numbered_topic *asked,
                           struct kafka_shared_topic *out) {
    const struct topic_log *first = find_topic(r, name);
    const size_t n = asked ? asked->partitions.n : topics_count_partitions(first);
    *out = (struct kafka_shared_topic){.topic_name = name};
    if (!count_work(r, &((struct describing *)r->state)->work, 16 * n) ||
        !KAFKA_FILL(&r->arena, out->partitions, n))
        return;
    out->partitions.n = 0;
    for (size_t i = 0; i < n && !r->arena.failed; i++) {
        const int64_t index = asked ? asked->partitions.items[i].partition_index : (int64_t)i;
        struct partition p = {.topic = name, .index = (uint64_t)index};
        if (!asked &&
            !rights_have(r, ACL_TOPIC, slice_of_text(topics_log_name(name, i).text), ACL_DESCRIBE))
            continue;
        partitions_name(r, &p, ACL_DESCRIBE);
        struct share_pair *pair =
            partitions_find_log(r, &p) && g ? share_table_pair(g, p.log_id) : NULL;
        const bool is_denied = p.error == KAFKA_TOPIC_AUTHORIZATION_FAILED;
        if (!pair && !asked) continue;
        p.out = &out->partitions.items[out->partitions.n++];
        *(struct kafka_shared_partition *)p.out = (struct kafka_shared_partition){
            index, .start_offset = -1, .lag = -1, .error_code = is_denied ? p.error : KAFKA_OK};
        if (first && !is_denied) out->topic_id = topics_id(first);
        if (pair) copy_queue(r, pair, p);
    }
}

static int compare_names(const void *a, const void *b) {
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

static void describe_all_topics(struct request *r, const struct share_group *g,
                                struct kafka_share_group *out) {
    struct slice *names = kafka_allocate(&r->arena, g->pairs.n, sizeof *names);
    if (!names || !KAFKA_FILL(&r->arena, out->topics, g->pairs.n)) return;
    for (size_t i = 0; i < g->pairs.n; i++)
        (void)topics_split_name(g->pairs.items[i]->log, &names[i], &(uint64_t){0});
    qsort(names, g->pairs.n, sizeof *names, compare_names);
    out->topics.n = 0;
    for (size_t i = 0; i < g->pairs.n; i++) {
        if ((i && slice_equals(names[i - 1], names[i])) || !find_topic(r, names[i])) continue;
        describe_topic(r, g, request_copy(r, names[i]), NULL, &out->topics.items[out->topics.n]);
        out->topics.n += out->topics.items[out->topics.n].partitions.n > 0;
    }
}

static enum step serve_description(struct request *r, struct tables *all) {
    const struct kafka_describe_share_group_offsets_request *in = r->in;
    struct kafka_describe_share_group_offsets_reply *out = r->out;
    refuse_description(r, KAFKA_OK);
    coordinator_await(r, journal_mark(&all->journal));
    for (size_t i = 0; i < out->groups.n && !r->arena.failed; i++) {
        const struct kafka_asked_share_group *asked = &in->groups.items[i];
        const struct share_group *g = share_table_find(&all->shares, asked->group_id);
        struct kafka_share_group *item = &out->groups.items[i];
        if ((item->error_code = coordinator_permit(r, asked->group_id, ACL_DESCRIBE))) continue;
        if (!asked->topics.items && g) describe_all_topics(r, g, item);
        if (!asked->topics.items || !KAFKA_FILL(&r->arena, item->topics, asked->topics.n)) continue;
        for (size_t k = 0; k < asked->topics.n; k++)
            describe_topic(r, g, asked->topics.items[k].name, &asked->topics.items[k],
                           &item->topics.items[k]);
    }
    return STEP_DONE;
}

static struct partitions copied(const struct request *r) {
    const struct buffer *b = r->state;
    return (struct partitions){(void *)b->data, .n = b->size_bytes / sizeof(struct partition)};
}

static enum step add_lags(struct request *r) {
    if (r->refusal.status) refuse_description(r, KAFKA_NOT_COORDINATOR);
    for (size_t i = 0; i < copied(r).n; i++) {
        const struct partition *p = &copied(r).items[i];
        struct kafka_shared_partition *out = p->out;
        const struct partition_lag lag =
            lag_of_share(&(struct lag_log){p->log_id, p->start_offset, p->end_offset}, p->in);
        if (p->error) continue; /* the topic was just deleted */
        out->start_offset = lag.offset;
        out->lag = (int64_t)lag.lag;
        out->leader_epoch = p->leader_epoch;
    }
    return STEP_DONE;
}

static enum step find_ends(struct request *r) {
    return copied(r).n ? partitions_index(r, copied(r), 0, add_lags) : STEP_DONE;
}

static void release_copies(struct request *r) {
    buffer_free(r->state);
}

enum step describe_share_group_offsets_begin(struct request *r) {
    static const struct group_handler handler = {
        serve_description, refuse_description,  NULL,
        WAITS_FOR_MARKS,   .needs_index = true, .then = find_ends};
    const struct kafka_describe_share_group_offsets_request *in = r->in;
    if (!coordinator_bound(r, in->groups.n, 0) || !(r->state = REQUEST_NEW(r, struct describing)))
        return STEP_DONE;
    r->release = release_copies;
    return coordinator_serve(r, &handler);
}

/* ---- Changes */

static struct share_refusal find_empty(struct request *r, struct tables *all, bool creates,
                                       struct share_group **g) {
    const struct share_refusal refusal = share_groups_find(r, all, r->group, creates, g);
    if (*g && (*g)->members.n)
        return (struct share_refusal){KAFKA_NON_EMPTY_GROUP, "stop the group's consumers first"};
    if (*g) request_log_call(r, r->group);
    return refusal;
}

static void refuse_alteration(struct request *r, enum kafka_error error) {
    *(struct kafka_alter_share_group_offsets_reply *)r->out =
        (struct kafka_alter_share_group_offsets_reply){.error_code = error};
}

/* The offset -1 lets the group's setting decide again. */
static enum step serve_alteration(struct request *r, struct tables *all) {
    struct kafka_alter_share_group_offsets_reply *out = r->out;
    const struct partitions *list = r->state;
    struct share_group *g;
    const struct share_refusal refusal = find_empty(r, all, true, &g);
    if (refusal.error) refuse_alteration(r, refusal.error);
    out->error_message = share_groups_explain(r, refusal);
    for (struct partition *p = list->items; p < list->items + list->n && !refusal.error; p++) {
        const int64_t offset = ((const struct kafka_share_start *)p->in)->start_offset;
        struct kafka_altered_start *result = p->out;
        if (partitions_find_log(r, p) && offset < -1) p->error = KAFKA_INVALID_REQUEST;
        if (!p->error && offset == -1) (void)share_table_forget(&all->shares, g, p->log_id);
        if (!p->error && offset >= 0 &&
            !share_table_place(&all->shares, g, p->log, p->log_id, (uint64_t)offset, 0)) {
            p->error = KAFKA_GROUP_MAX_SIZE_REACHED;
            result->error_message = slice_of_text(SHARES_ARE_FULL);
        }
        result->error_code = p->error;
    }
    for (size_t i = 0; i < out->responses.n; i++) {
        struct kafka_altered_starts *t = &out->responses.items[i];
        const struct topic_log *first = find_topic(r, t->name);
        if (first && rights_have(r, ACL_TOPIC, t->name, ACL_READ)) t->topic_id = topics_id(first);
    }
    return STEP_DONE;
}

enum step alter_share_group_offsets_begin(struct request *r) {
    static const struct group_handler handler = {serve_alteration, refuse_alteration, NULL,
                                                 WAITS_FOR_ALL, .needs_index = true};
    const struct kafka_alter_share_group_offsets_request *in = r->in;
    struct kafka_alter_share_group_offsets_reply *out = r->out;
    struct partitions *list = r->state = REQUEST_NEW(r, struct partitions);
    if (!list || !PARTITIONS_LIST(r, in->topics, out->responses, ACL_READ, list)) return STEP_DONE;
    return coordinator_serve_group(r, in->group_id, ACL_READ, &handler);
}

static void refuse_deletion(struct request *r, enum kafka_error error) {
    *(struct kafka_delete_share_group_offsets_reply *)r->out =
        (struct kafka_delete_share_group_offsets_reply){.error_code = error};
}

static enum kafka_error delete_topic(struct request *r, struct share_table *t,
                                     struct share_group *g, struct kafka_deleted_starts *out,
                                     size_t *work) {
    const struct topic_log *first = find_topic(r, out->name);
    const size_t n = first ? topics_count_partitions(first) : 1;
    bool has_any = false;
    if (!topics_is_name(out->name) || !count_work(r, work, 64 * n)) return KAFKA_UNKNOWN_TOPIC;
    for (size_t i = 0; i < n; i++)
        if (!partitions_permit(r, topics_log_name(out->name, i).text, ACL_READ))
            return KAFKA_TOPIC_AUTHORIZATION_FAILED;
    for (size_t i = 0; first && i < n; i++) {
        const struct topic_log *log = i ? topics_partition(r->topics, first, i) : first;
        has_any |= log && share_table_forget(t, g, log->id);
    }
    if (has_any) out->topic_id = topics_id(first);
    if (first && !has_any) out->error_message = slice_of_text("the group has no offsets there");
    return has_any ? KAFKA_OK : KAFKA_UNKNOWN_TOPIC;
}

static enum step serve_deletion(struct request *r, struct tables *all) {
    const struct kafka_delete_share_group_offsets_request *in = r->in;
    struct kafka_delete_share_group_offsets_reply *out = r->out;
    struct share_group *g;
    const struct share_refusal refusal = find_empty(r, all, false, &g);
    out->error_code = refusal.error;
    out->error_message = share_groups_explain(r, refusal);
    if (!refusal.error) (void)KAFKA_FILL(&r->arena, out->responses, in->topics.n);
    for (size_t i = 0, work = 0; i < out->responses.n; i++) {
        out->responses.items[i].name = in->topics.items[i].name;
        out->responses.items[i].error_code =
            delete_topic(r, &all->shares, g, &out->responses.items[i], &work);
    }
    return STEP_DONE;
}

enum step delete_share_group_offsets_begin(struct request *r) {
    static const struct group_handler handler = {serve_deletion, refuse_deletion, NULL,
                                                 WAITS_FOR_ALL, .needs_index = true};
    const struct kafka_delete_share_group_offsets_request *in = r->in;
    if (!coordinator_bound(r, 1, in->topics.n)) return STEP_DONE;
    return coordinator_serve_group(r, in->group_id, ACL_DELETE, &handler);
}
