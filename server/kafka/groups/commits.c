/* OffsetCommit, OffsetFetch and OffsetDelete. A read index proves that this member still leads, and
 * gives the ids of the logs: an offset never applies to a later topic with the same name. */
#include <stdlib.h>

#include "kafka/text.h"
#include "server/kafka/groups/handlers.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/topics/partitions.h"
#include "server/kafka/connections/request.h"

enum { MOST_CHECKED_TOPICS = 64 }; /* each one needs a search in all subscriptions */

struct committing {
    struct partitions list;
    const struct group_handler *handler;
};

static enum step serve(struct request *r) {
    return coordinator_serve(r, ((const struct committing *)r->state)->handler);
}

static enum step begin(struct request *r, struct slice group, enum role role,
                       const struct group_handler *handler) {
    enum kafka_error error = coordinator_permit(r, group, role);
    ((struct committing *)r->state)->handler = handler;
    if (!error) return partitions_index(r, (struct partitions){0}, INDEX_TOPICS, serve);
    handler->refuse(r, error);
    return STEP_DONE;
}

/* Returns true if the partition's log exists, and sets log_id. Otherwise sets the error. */
static bool find_log(const struct request *r, struct partition *p) {
    const struct topic_log *log = p->error ? NULL : topics_find(r->topics, slice_of_text(p->log));
    if (log) p->log_id = log->id;
    if (!log && p->error != KAFKA_TOPIC_AUTHORIZATION_FAILED) p->error = KAFKA_UNKNOWN_TOPIC;
    return log != NULL;
}

/* Gives every partition this error, or its own if that is OK. */
static void put_results(struct request *r, enum kafka_error error) {
    const struct committing *x = r->state;
    for (const struct partition *p = x->list.items; p < x->list.items + x->list.n; p++)
        ((struct kafka_partition_result *)p->out)->error_code = error ? error : p->error;
}

/* ---- OffsetCommit */

/* A client that is no member may commit while the group is empty. */
static enum kafka_error check_committer(struct request *r, struct named_group *g) {
    const struct kafka_offset_commit_request *in = r->in;
    struct group_member *m;
    bool is_outsider = r->version == 0 || in->generation_id_or_member_epoch < 0;
    if (is_outsider && g && r->c->now_ms < g->guarded_ms) {
        request_log_refusal(
            r, NULL,
            "the group has had a member from before a restore or a recovery, whose positions are void: join the group, or stop its members and retry after 45 s");
        return KAFKA_UNKNOWN_MEMBER_ID;
    }
    if (!g || g->group.state == GROUP_EMPTY)
        return is_outsider ? KAFKA_OK : KAFKA_UNKNOWN_MEMBER_ID;
    enum kafka_error error = kafka_group_hear(&g->group, in->member_id, in->group_instance_id,
                                              in->generation_id_or_member_epoch, r->c->now_ms, &m);
    return !error && g->group.state == GROUP_COMPLETING ? KAFKA_REBALANCE_IN_PROGRESS : error;
}

/* Returns the offset to commit. A position from before a break may lie in records that are undone,
 * and whose offsets are used again. */
static int64_t valid_offset(const struct request *r, const struct partition *p) {
    const struct kafka_commit_partition *given = p->in;
    const struct topic_log *log = topics_find(r->topics, slice_of_text(p->log));
    uint64_t end = epochs_valid_end(&log->epochs, given->committed_leader_epoch);
    if (given->committed_offset < 0 || (uint64_t)given->committed_offset <= end)
        return given->committed_offset;
    request_log_refusal(
        r, p->log,
        "the leader epoch of an offset precedes a restore, or the topic's creation: the offset of that time is committed instead");
    return (int64_t)end;
}

static enum step serve_commit(struct request *r, struct group_table *t) {
    const struct kafka_offset_commit_request *in = r->in;
    const struct committing *x = r->state;
    (void)group_table_guard(t, in->group_id, in->member_id, r->c->now_ms);
    struct named_group *g = group_table_find(t, in->group_id);
    enum kafka_error error = check_committer(r, g);
    bool is_full = false;
    for (struct partition *p = x->list.items; p < x->list.items + x->list.n && !error; p++) {
        const struct kafka_commit_partition *given = p->in;
        if (!find_log(r, p)) continue;
        const struct kafka_stored_offset offset = {(int64_t)p->log_id, valid_offset(r, p),
                                                   given->committed_metadata};
        if (kafka_text_length(offset.metadata) > GROUPS_MAX_METADATA_LENGTH) {
            p->error = KAFKA_OFFSET_METADATA_TOO_LARGE;
            request_log_refusal(
                r, p->log, "the metadata of an offset has more than 4096 characters: shorten it");
        } else if ((!g && !(g = group_table_add(t, in->group_id, r->c->now_ms))) ||
                   !group_table_commit(t, g, slice_of_text(p->log), &offset, r->c->now_ms)) {
            p->error = KAFKA_INVALID_COMMIT_OFFSET_SIZE;
            is_full = true;
        }
    }
    if (is_full) request_log_refusal(r, NULL, GROUPS_ARE_FULL);
    put_results(r, error);
    return STEP_DONE;
}

enum step offset_commit_begin(struct request *r) {
    static const struct group_handler handler = {serve_commit, put_results, NULL, WAITS_FOR_ALL};
    const struct kafka_offset_commit_request *in = r->in;
    struct kafka_offset_commit_reply *out = r->out;
    struct committing *x = r->state = REQUEST_NEW(r, struct committing);
    if (!x || !PARTITIONS_LIST(r, in->topics, out->topics, ROLE_READ, &x->list)) return STEP_DONE;
    return begin(r, in->group_id, ROLE_READ, &handler);
}

/* ---- OffsetFetch */

/* The partitions get the error, too. Some clients look only at them. */
static void refuse_fetch(struct request *r, enum kafka_error error) {
    struct kafka_offset_fetch_reply *out = r->out;
    const struct committing *x = r->state;
    out->error_code = error;
    if (x->list.n == 0) out->topics.n = 0;
    for (const struct partition *p = x->list.items; p < x->list.items + x->list.n; p++)
        *(struct kafka_committed_partition *)p->out =
            (struct kafka_committed_partition){(int64_t)p->index, -1, -1, {0}, error};
}

/* Returns true if the offset is one of an existing log. */
static bool is_current(const struct request *r, const struct group_offset *o) {
    const struct topic_log *log = o ? topics_find(r->topics, o->log) : NULL;
    return log && log->id == (uint64_t)o->is.log_id;
}

static struct kafka_committed_partition describe(struct request *r, uint64_t index,
                                                 const struct group_offset *o) {
    return (struct kafka_committed_partition){
        (int64_t)index, o ? o->is.offset : -1,
        o && o->is.offset >= 0 ? epochs_at(&topics_find(r->topics, o->log)->epochs, r->epoch_term)
                               : -1,
        o ? kafka_text_copy(&r->arena, o->is.metadata, INT16_MAX) : (struct slice){0}, KAFKA_OK};
}

/* The logs of a topic are neighbours, because '#' sorts before all characters of its name. */
static void list_all(struct request *r, const struct named_group *g) {
    struct kafka_offset_fetch_reply *out = r->out;
    struct kafka_committed_topic *topic = NULL;
    struct kafka_committed_partition *at = kafka_allocate(&r->arena, g->n_offsets, sizeof *at);
    if (!at || !KAFKA_FILL(&r->arena, out->topics, g->n_offsets)) return;
    out->topics.n = 0;
    for (size_t i = 0; i < g->n_offsets; i++) {
        const struct group_offset *o = g->offsets[i];
        const char *log = (const char *)o->log.data, *end = strchrnul(log, '#');
        const struct slice name = {o->log.data, (size_t)(end - log)};
        if (!is_current(r, o) || access_client_role(&r->c->client, o->log) < ROLE_READ) continue;
        if (!topic || slice_compare(topic->name, name) != 0) {
            topic = &out->topics.items[out->topics.n++];
            *topic = (struct kafka_committed_topic){request_copy(r, name), {at, 0}};
        }
        *at++ = describe(r, *end ? strtoull(end + 1, NULL, 10) : 0, o);
        topic->partitions.n++;
    }
}

static enum step serve_fetch(struct request *r, struct group_table *t) {
    const struct kafka_offset_fetch_request *in = r->in;
    const struct committing *x = r->state;
    const struct named_group *g = group_table_find(t, in->group_id);
    coordinator_await(r, group_table_marks(t, in->group_id).offsets_bytes);
    if (g && !in->topics.items) list_all(r, g);
    for (const struct partition *p = x->list.items; p < x->list.items + x->list.n; p++) {
        struct kafka_committed_partition *out = p->out;
        const struct group_offset *o =
            p->error ? NULL : group_table_offset(g, slice_of_text(p->log));
        *out = describe(r, p->index, is_current(r, o) ? o : NULL);
        if (p->error == KAFKA_TOPIC_AUTHORIZATION_FAILED) out->error_code = p->error;
    }
    return STEP_DONE;
}

enum step offset_fetch_begin(struct request *r) {
    static const struct group_handler handler = {serve_fetch, refuse_fetch, NULL, WAITS_FOR_READ};
    const struct kafka_offset_fetch_request *in = r->in;
    struct kafka_offset_fetch_reply *out = r->out;
    struct committing *x = r->state = REQUEST_NEW(r, struct committing);
    if (!x || !PARTITIONS_LIST(r, in->topics, out->topics, ROLE_READ, &x->list)) return STEP_DONE;
    return begin(r, in->group_id, ROLE_READ, &handler);
}

/* ---- OffsetDelete */

static void refuse_delete(struct request *r, enum kafka_error error) {
    *(struct kafka_offset_delete_reply *)r->out =
        (struct kafka_offset_delete_reply){.error_code = error};
}

static enum step serve_delete(struct request *r, struct group_table *t) {
    const struct kafka_offset_delete_request *in = r->in;
    const struct committing *x = r->state;
    struct named_group *g = group_table_find(t, in->group_id);
    if (g && g->group.n > 0 && in->topics.n > MOST_CHECKED_TOPICS) {
        request_log_refusal(r, NULL, "name at most 64 topics while the group has members");
        refuse_delete(r, KAFKA_INVALID_REQUEST);
        return STEP_DONE;
    }
    const uint8_t *topic = NULL;
    bool is_read = false;
    for (struct partition *p = x->list.items; g && p < x->list.items + x->list.n; p++) {
        if (!find_log(r, p) || !group_table_offset(g, slice_of_text(p->log))) continue;
        if (p->topic.data != topic) is_read = kafka_group_may_read(&g->group, p->topic);
        topic = p->topic.data;
        if (is_read)
            p->error = KAFKA_GROUP_SUBSCRIBED_TO_TOPIC;
        else
            group_table_forget(t, g, slice_of_text(p->log));
    }
    put_results(r, KAFKA_OK);
    if (!g) refuse_delete(r, KAFKA_GROUP_ID_NOT_FOUND);
    return STEP_DONE;
}

enum step offset_delete_begin(struct request *r) {
    static const struct group_handler handler = {serve_delete, refuse_delete, NULL, WAITS_FOR_ALL};
    const struct kafka_offset_delete_request *in = r->in;
    struct kafka_offset_delete_reply *out = r->out;
    struct committing *x = r->state = REQUEST_NEW(r, struct committing);
    if (!x || !PARTITIONS_LIST(r, in->topics, out->topics, ROLE_READ, &x->list)) return STEP_DONE;
    return begin(r, in->group_id, ROLE_ADMIN, &handler);
}
