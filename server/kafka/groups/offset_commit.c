/* OffsetCommit, TxnOffsetCommit, and OffsetDelete, which undoes them. A read index proves that this
 * member still leads, and gives the ids of the logs: an offset never applies to a later topic of
 * that name. */
#include "kafka/text.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/groups/handlers.h"
#include "server/kafka/groups/position.h"
#include "server/kafka/topics/partitions.h"
#include "server/kafka/groups/transactions.h"

enum { MOST_CHECKED_TOPICS = 64 }; /* each topic needs a search in all subscriptions */

/* Gives every partition `error` as its result. With KAFKA_OK, each reports its own error. */
static void put_results(struct request *r, enum kafka_error error) {
    const struct partitions *list = r->state;
    for (const struct partition *p = list->items; p < list->items + list->n; p++)
        ((struct kafka_partition_result *)p->out)->error_code = error ? error : p->error;
}

/* ---- OffsetCommit */

static enum kafka_error check_consumer(struct request *r, const struct consumer_group *g,
                                       bool in_txn) {
    const struct kafka_offset_commit_request *in = r->in;
    const struct partitions *list = r->state;
    struct group_consumer *m;
    if (consumer_group_find(g, in->member_id, (struct slice){0}, &m))
        return KAFKA_UNKNOWN_MEMBER_ID;
    bool has_generation = in_txn || consumer_is_classic(&m->stored);
    if (r->version < 9 && !has_generation) return KAFKA_UNSUPPORTED_VERSION;
    for (struct partition *p = list->items; p < list->items + list->n; p++)
        if (partitions_find_log(r, p) &&
            !consumer_group_may_commit(g, m, in->generation_id_or_member_epoch, p->topic, p->index))
            return has_generation ? KAFKA_ILLEGAL_GENERATION : KAFKA_STALE_MEMBER_EPOCH;
    return KAFKA_OK;
}

/* A client that is no member may commit while the group is empty, or in a transaction. */
static enum kafka_error check_committer(struct request *r, struct group_table *t, bool in_txn) {
    const struct kafka_offset_commit_request *in = r->in;
    struct named_group *g = group_table_find(t, in->group_id);
    struct group_member *m;
    bool is_outsider = r->version == 0 || in->generation_id_or_member_epoch < 0;
    /* The members of KIP-848 choose their own ids, which name no cluster. */
    if ((!g || group_is_classic(g)) &&
        group_table_guard(t, in->group_id, in->member_id, r->c->now_ms))
        g = group_table_find(t, in->group_id);
    if (is_outsider && g && r->c->now_ms < g->guarded_ms) {
        request_log_refusal(
            r, NULL,
            "the group has had a member from before a restore or a recovery, whose positions are void: join the group, or stop its members and retry after 45 s");
        return KAFKA_UNKNOWN_MEMBER_ID;
    }
    if (!g || group_is_empty(g)) return is_outsider ? KAFKA_OK : KAFKA_UNKNOWN_MEMBER_ID;
    if (in_txn && is_outsider && !in->member_id.size_bytes && !in->group_instance_id.data)
        return KAFKA_OK;
    if (!group_is_classic(g)) return check_consumer(r, &g->consumers, in_txn);
    enum kafka_error error = kafka_group_hear(&g->group, in->member_id, in->group_instance_id,
                                              in->generation_id_or_member_epoch, r->c->now_ms, &m);
    return !error && !in_txn && g->group.state == GROUP_COMPLETING ? KAFKA_REBALANCE_IN_PROGRESS
                                                                   : error;
}

static bool is_void(const struct request *r, const struct named_group *g,
                    const struct partition *p) {
    const struct topic_log *first = topics_find(r->topics, p->topic);
    return position_is_void(p->in, &topics_find(r->topics, slice_of_text(p->log))->epochs,
                            g && consumer_group_has_predecessor(&g->consumers, p->topic,
                                                                first ? first->id : UINT64_MAX));
}

/* ILLEGAL_GENERATION aborts a transaction, whereas Java would repeat FENCED_LEADER_EPOCH there. A
 * plain commit must not cause a rebalance: the member would lose the epoch that resets it. */
static void refuse_as_void(const struct request *r, struct partition *p, bool in_txn) {
    const struct kafka_commit_partition *given = p->in;
    p->error = in_txn ? KAFKA_ILLEGAL_GENERATION : KAFKA_FENCED_LEADER_EPOCH;
    request_log_refusal(
        r, p->log,
        given->committed_leader_epoch < EPOCHS_LOWEST
            ? "the topic was created again, and the group still owns the deleted one: commit after the next assignment"
            : "the leader epoch of an offset precedes a restore, or the topic's creation: if the offset is right, commit it without an epoch");
}

/* Commits an offset, or adds it to the transaction of `x`. Returns why it cannot, or NULL. */
static const char *store_offset(struct request *r, struct tables *all, struct txn_id *x,
                                struct slice log, const struct kafka_stored_offset *o) {
    const struct kafka_offset_commit_request *in = r->in;
    struct group_table *t = &all->groups;
    struct named_group *g = group_table_add(t, in->group_id, r->c->now_ms);
    if (!g) return GROUPS_ARE_FULL;
    if (!x) return group_table_commit(t, g, log, o, r->c->now_ms) ? NULL : GROUPS_ARE_FULL;
    if (t->size_bytes > (group_offset_grows(group_table_offset(g, log), o) ? GROUPS_OFFSETS_BYTES
                                                                           : GROUPS_MAX_BYTES))
        return GROUPS_ARE_FULL;
    const struct kafka_pending_offset pending = {in->group_id, log,         o->log_id,
                                                 o->offset,    o->metadata, o->rank + 1};
    return txn_table_add_offset(&all->txns, x, pending, r->c->now_ms);
}

/* Each partition either gets its offset as it was sent, or an error. */
static void store_offsets(struct request *r, struct tables *all, struct txn_id *x) {
    const struct kafka_offset_commit_request *in = r->in;
    const struct partitions *list = r->state;
    const struct named_group *g = group_table_find(&all->groups, in->group_id);
    const char *limit = NULL, *reason;
    for (struct partition *p = list->items; p < list->items + list->n; p++) {
        const struct kafka_commit_partition *given = p->in;
        if (!partitions_find_log(r, p)) continue;
        const struct kafka_stored_offset offset = {(int64_t)p->log_id, given->committed_offset,
                                                   given->committed_metadata,
                                                   group_table_last_rank(g, slice_of_text(p->log))};
        if (is_void(r, g, p)) {
            refuse_as_void(r, p, x != NULL);
        } else if (kafka_text_length(offset.metadata) > GROUPS_MAX_METADATA_LENGTH) {
            p->error = KAFKA_OFFSET_METADATA_TOO_LARGE;
            request_log_refusal(
                r, p->log, "the metadata of an offset has more than 4096 characters: shorten it");
        } else if ((reason = store_offset(r, all, x, slice_of_text(p->log), &offset))) {
            p->error = KAFKA_INVALID_COMMIT_OFFSET_SIZE;
            limit = reason;
        }
    }
    if (limit) request_log_refusal(r, NULL, limit);
    if (x) txn_table_write(&all->txns, x);
}

static enum step serve_commit(struct request *r, struct tables *all) {
    enum kafka_error error = check_committer(r, &all->groups, false);
    if (!error && r->c->tunnel) request_log_call(r, r->group);
    if (!error) store_offsets(r, all, NULL);
    put_results(r, error);
    return STEP_DONE;
}

enum step offset_commit_begin(struct request *r) {
    static const struct group_handler handler = {
        serve_commit,  put_results,         NULL,
        WAITS_FOR_ALL, .needs_index = true, .as_shared = KAFKA_GROUP_ID_NOT_FOUND};
    const struct kafka_offset_commit_request *in = r->in;
    struct kafka_offset_commit_reply *out = r->out;
    struct partitions *list = r->state = REQUEST_NEW(r, struct partitions);
    r->group = in->group_id;
    if (!list || !PARTITIONS_LIST(r, in->topics, out->topics, ACL_READ, list)) return STEP_DONE;
    return coordinator_serve_group(r, in->group_id, ACL_READ, &handler);
}

/* ---- TxnOffsetCommit. Its request is converted to that of OffsetCommit. */

enum { RETRIES_LOADING_VERSION = 3, BEGINS_VERSION = 5 };

struct txn_commit {
    struct partitions list; /* must be the first field */
    struct txn_caller caller;
    struct kafka_offset_commit_request converted;
};

static enum step serve_txn_commit(struct request *r, struct tables *all) {
    struct txn_id *x;
    enum kafka_error error =
        txn_find(&all->txns, ((const struct txn_commit *)r->state)->caller, &x);
    if (!error && !txn_bind(r, x, BINDING_OFFSETS)) /* KafkaJS repeats only the second error */
        error =
            r->version >= RETRIES_LOADING_VERSION ? KAFKA_COORDINATOR_LOADING : KAFKA_UNKNOWN_TOPIC;
    if (!error) error = txn_require_open(r, &all->txns, x, r->version >= BEGINS_VERSION);
    if (!error) error = check_committer(r, &all->groups, true);
    if (!error) store_offsets(r, all, x);
    put_results(r, error);
    return STEP_DONE;
}

enum step txn_offset_commit_begin(struct request *r) {
    static const struct group_handler handler = {
        serve_txn_commit, put_results,         NULL,
        WAITS_FOR_ALL,    .needs_index = true, .as_shared = KAFKA_GROUP_ID_NOT_FOUND};
    const struct kafka_txn_offset_commit_request *in = r->in;
    struct kafka_txn_offset_commit_reply *out = r->out;
    struct txn_commit *x = r->state = REQUEST_NEW(r, struct txn_commit);
    if (!x || !PARTITIONS_LIST(r, in->topics, out->topics, ACL_READ, &x->list)) return STEP_DONE;
    struct kafka_commit_partition *items = kafka_allocate(&r->arena, x->list.n, sizeof *items);
    if (!items) return STEP_DONE;
    for (size_t i = 0; i < x->list.n; i++) {
        const struct kafka_txn_commit_partition *given = x->list.items[i].in;
        items[i] = (struct kafka_commit_partition){given->partition_index, given->committed_offset,
                                                   given->committed_leader_epoch,
                                                   .committed_metadata = given->committed_metadata};
        x->list.items[i].in = &items[i];
    }
    x->caller = TXN_CALLER(in);
    x->converted = (struct kafka_offset_commit_request){
        in->group_id, in->generation_id_or_member_epoch, in->member_id,
        .group_instance_id = in->group_instance_id};
    r->in = &x->converted;
    enum kafka_error error = txn_permit(r, in->transactional_id, ACL_WRITE);
    put_results(r, error);
    return error ? STEP_DONE : coordinator_serve_group(r, in->group_id, ACL_READ, &handler);
}

/* ---- OffsetDelete */

static void refuse_delete(struct request *r, enum kafka_error error) {
    *(struct kafka_offset_delete_reply *)r->out =
        (struct kafka_offset_delete_reply){.error_code = error};
}

static enum step serve_delete(struct request *r, struct tables *all) {
    struct group_table *t = &all->groups;
    const struct kafka_offset_delete_request *in = r->in;
    const struct partitions *list = r->state;
    struct named_group *g = group_table_find(t, in->group_id);
    if (g && !group_is_empty(g) && in->topics.n > MOST_CHECKED_TOPICS) {
        request_log_refusal(r, NULL, "name at most 64 topics while the group has members");
        refuse_delete(r, KAFKA_INVALID_REQUEST);
        return STEP_DONE;
    }
    if (g) request_log_call(r, in->group_id);
    const uint8_t *topic = NULL;
    bool is_read = false, had_pending = false;
    for (struct partition *p = list->items; g && p < list->items + list->n; p++) {
        if (!partitions_find_log(r, p)) continue;
        if (p->topic.data != topic)
            is_read = kafka_group_may_read(&g->group, p->topic) ||
                      consumer_group_subscribes(&g->consumers, p->topic);
        topic = p->topic.data;
        if (is_read) {
            p->error = KAFKA_GROUP_SUBSCRIBED_TO_TOPIC;
            continue;
        }
        group_table_forget(t, g, slice_of_text(p->log));
        had_pending |= group_table_forget_pending(g, slice_of_text(p->log));
    }
    if (had_pending) txn_table_drop_deleted(&all->txns, &g->marks);
    put_results(r, KAFKA_OK);
    if (!g) refuse_delete(r, KAFKA_GROUP_ID_NOT_FOUND);
    return STEP_DONE;
}

enum step offset_delete_begin(struct request *r) {
    static const struct group_handler handler = {serve_delete, refuse_delete, NULL, WAITS_FOR_ALL,
                                                 .needs_index = true};
    const struct kafka_offset_delete_request *in = r->in;
    struct kafka_offset_delete_reply *out = r->out;
    struct partitions *list = r->state = REQUEST_NEW(r, struct partitions);
    r->group = in->group_id;
    if (!list || !PARTITIONS_LIST(r, in->topics, out->topics, ACL_READ, list)) return STEP_DONE;
    return coordinator_serve_group(r, in->group_id, ACL_DELETE, &handler);
}
