/* OffsetFetch. A request before version 8 is served like a later one with a single group. */
#include <stdlib.h>

#include "kafka/text.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/groups/coordinator.h"
#include "server/kafka/groups/handlers.h"
#include "server/kafka/topics/partitions.h"

enum { GROUPS_VERSION = 8, MEMBER_VERSION = 9, REDIRECT_MS = 10000 };

/* The request's `state` is an array with one item for each group. */
struct asked_group {
    struct partitions list;
    enum kafka_error refusal; /* for its name, or for the client's rights */
};

/* Sets the error of a group. Before version 8, some clients look only at the partitions. */
static void finish(struct request *r, size_t i, enum kafka_error error) {
    struct kafka_offset_fetch_reply *out = r->out;
    struct kafka_committed_group *group = &out->groups.items[i];
    const struct asked_group *asked = (const struct asked_group *)r->state + i;
    if (asked->refusal) error = asked->refusal;
    if (error && (r->version >= GROUPS_VERSION || asked->list.n == 0)) group->topics.n = 0;
    for (const struct partition *p = asked->list.items;
         error && p < asked->list.items + asked->list.n; p++)
        *(struct kafka_committed_partition *)p->out =
            (struct kafka_committed_partition){(int64_t)p->index, -1, -1, {0}, error};
    out->error_code = group->error_code = error;
    out->topics.items = group->topics.items;
    out->topics.n = group->topics.n;
}

/* If its coordinator has moved, librdkafka does not ask again, and leaves its new partitions
 * unread. So a member has to wait, until its next heartbeat leads it to the leader. */
static void refuse(struct request *r, enum kafka_error error) {
    const struct kafka_offset_fetch_reply *out = r->out;
    bool has_moved = error == KAFKA_NOT_COORDINATOR || error == KAFKA_COORDINATOR_NOT_AVAILABLE;
    if (has_moved && r->version >= MEMBER_VERSION && r->c->assigned_ms &&
        r->c->now_ms < r->c->assigned_ms + REDIRECT_MS)
        error = KAFKA_COORDINATOR_LOADING;
    for (size_t i = 0; i < out->groups.n; i++) finish(r, i, error);
}

/* Returns true if the offset is one of an existing log. */
static bool is_current(const struct request *r, const struct group_offset *o) {
    const struct topic_log *log = o ? topics_find(r->topics, o->log) : NULL;
    return log && log->id == (uint64_t)o->stored.log_id;
}

static struct kafka_committed_partition describe(struct request *r, uint64_t index,
                                                 const struct group_offset *o) {
    return (struct kafka_committed_partition){
        (int64_t)index, o ? o->stored.offset : -1, -1,
        o ? kafka_text_copy(&r->arena, o->stored.metadata, INT16_MAX) : (struct slice){0},
        KAFKA_OK};
}

/* Notes the end and the epoch of each named partition, as of the read index. */
static void note_ends(struct request *r, const struct log_table *logs) {
    const struct kafka_offset_fetch_request *in = r->in;
    const struct asked_group *asked = r->state;
    for (size_t i = 0; i < in->groups.n; i++)
        for (struct partition *p = asked[i].list.items; p < asked[i].list.items + asked[i].list.n;
             p++) {
            const struct named_log *log =
                p->error ? NULL : log_table_find(logs, slice_of_text(p->log));
            p->end_offset = log ? log->state.end.records : 0;
            p->leader_epoch = log ? epochs_at(&log->epochs, r->epoch_term) : -1;
        }
}

/* Returns the leader epoch for a committed offset. None is stored, but a consumer needs one to
 * notice a restore before it has read a record. So it gets the present epoch, unless that harms:
 *
 *   - With an epoch, Java takes an offset beyond the end for a truncation, and skips to the end.
 *   - librdkafka 2.1 and 2.2 take each later offset without an epoch for an older one, and never
 *     commit it. They ask in version 7, whatever name their program has given them.
 *   - A tool may copy the epoch to Kafka, where it is far too high. So list_all has none. */
static int64_t epoch_of(const struct request *r, const struct partition *p, int64_t offset) {
    if (r->version < GROUPS_VERSION && r->c->may_be_librdkafka) return -1;
    return offset >= 0 && (uint64_t)offset <= p->end_offset ? p->leader_epoch : -1;
}

/* Withholds an offset that an open transaction may change, if the client asks for that. */
static void check_stable(const struct request *r, const struct named_group *g, struct slice log,
                         struct kafka_committed_partition *out) {
    if (((const struct kafka_offset_fetch_request *)r->in)->require_stable &&
        group_table_is_held(g, log))
        *out = (struct kafka_committed_partition){
            out->partition_index, -1, -1, {0}, KAFKA_UNSTABLE_OFFSET_COMMIT};
}

/* The logs of a topic are neighbours, because '#' sorts before all characters of its name. */
static void list_all(struct request *r, const struct named_group *g,
                     struct kafka_committed_group *out) {
    struct kafka_committed_topic *topic = NULL;
    struct kafka_committed_partition *at = kafka_allocate(&r->arena, g->n_offsets, sizeof *at);
    if (!at || !KAFKA_FILL(&r->arena, out->topics, g->n_offsets)) return;
    out->topics.n = 0;
    for (size_t i = 0; i < g->n_offsets; i++) {
        const struct group_offset *o = g->offsets[i];
        const char *log = (const char *)o->log.data, *end = strchrnul(log, '#');
        const struct slice name = {o->log.data, (size_t)(end - log)};
        if (!is_current(r, o) || !rights_have(r, ACL_TOPIC, o->log, ACL_DESCRIBE)) continue;
        if (!topic || slice_compare(topic->name, name) != 0) {
            topic = &out->topics.items[out->topics.n++];
            *topic = (struct kafka_committed_topic){request_copy(r, name), {at, 0}};
        }
        *at = describe(r, *end ? strtoull(end + 1, NULL, 10) : 0, o);
        check_stable(r, g, o->log, at++);
        topic->partitions.n++;
    }
}

static void list_named(struct request *r, const struct named_group *g,
                       const struct partitions *list) {
    for (const struct partition *p = list->items; p < list->items + list->n; p++) {
        struct kafka_committed_partition *out = p->out;
        const struct group_offset *o =
            p->error ? NULL : group_table_offset(g, slice_of_text(p->log));
        *out = describe(r, p->index, is_current(r, o) ? o : NULL);
        out->committed_leader_epoch = epoch_of(r, p, out->committed_offset);
        if (!p->error) check_stable(r, g, slice_of_text(p->log), out);
        if (p->error == KAFKA_TOPIC_AUTHORIZATION_FAILED) out->error_code = p->error;
    }
}

static enum kafka_error check_member(const struct named_group *g,
                                     const struct kafka_offset_fetch_group *in) {
    struct group_consumer *m;
    if (!g || group_is_classic(g) || (!in->member_id.size_bytes && in->member_epoch < 0))
        return KAFKA_OK;
    if (consumer_group_find(&g->consumers, in->member_id, (struct slice){0}, &m))
        return KAFKA_UNKNOWN_MEMBER_ID;
    if (in->member_epoch == m->stored.epoch) return KAFKA_OK;
    return consumer_is_classic(&m->stored) ? KAFKA_ILLEGAL_GENERATION : KAFKA_STALE_MEMBER_EPOCH;
}

static enum step serve(struct request *r, struct tables *all) {
    const struct kafka_offset_fetch_request *in = r->in;
    const struct kafka_offset_fetch_reply *out = r->out;
    const struct asked_group *asked = r->state;
    for (size_t i = 0; i < in->groups.n && !r->arena.failed; i++) {
        const struct kafka_offset_fetch_group *group = &in->groups.items[i];
        const struct named_group *g = group_table_find(&all->groups, group->group_id);
        const struct group_marks marks = group_table_marks(&all->groups, group->group_id);
        enum kafka_error error = asked[i].refusal ? asked[i].refusal : check_member(g, group);
        if (!asked[i].refusal)
            coordinator_await(r, error ? marks.members_bytes : marks.offsets_bytes);
        if (!error && g && !group->topics.items) list_all(r, g, &out->groups.items[i]);
        if (!error) list_named(r, g, &asked[i].list);
        finish(r, i, error);
    }
    return STEP_DONE;
}

enum step offset_fetch_begin(struct request *r) {
    static const struct group_handler handler = {serve, refuse, NULL, WAITS_FOR_MARKS,
                                                 .needs_index = true};
    struct kafka_offset_fetch_request *in = r->in;
    struct kafka_offset_fetch_reply *out = r->out;
    if (r->version < GROUPS_VERSION && KAFKA_FILL(&r->arena, in->groups, 1))
        *in->groups.items = (struct kafka_offset_fetch_group){
            in->group_id, {0}, -1, {in->topics.items, in->topics.n}};
    if (!coordinator_bound(r, in->groups.n, 0)) return STEP_DONE;
    struct asked_group *asked = r->state = kafka_allocate(&r->arena, in->groups.n, sizeof *asked);
    if (!asked || !KAFKA_FILL(&r->arena, out->groups, in->groups.n)) return STEP_DONE;
    for (size_t i = 0, n_partitions = 0; i < in->groups.n; i++) {
        const struct kafka_offset_fetch_group *group = &in->groups.items[i];
        out->groups.items[i].group_id = group->group_id;
        asked[i].refusal = coordinator_permit(r, group->group_id, ACL_DESCRIBE);
        if (!PARTITIONS_LIST(r, group->topics, out->groups.items[i].topics, ACL_DESCRIBE,
                             &asked[i].list))
            return STEP_DONE;
        n_partitions += asked[i].list.n;
        if (!coordinator_bound(r, 0, n_partitions)) return STEP_DONE;
    }
    r->on_index = note_ends;
    return coordinator_serve(r, &handler);
}
