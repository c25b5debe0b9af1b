/* ShareFetch and ShareAcknowledge: their sessions and replies. sharing.h lists the steps. */
#include <stdlib.h>

#include "access/group_settings.h"
#include "server/kafka/connections/quotas.h"
#include "server/kafka/connections/replies.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/share/handlers.h"
#include "server/kafka/share/sharing.h"
#include "server/kafka/topics/brokers.h"
#include "server/kafka/topics/watches.h"

enum { OPENS = 0, CLOSES = -1, RECORD_LIMIT = 1, BEHIND_MS = 5000, RETRY_MS = 20 };

/* ---- The partitions */

static int compare_places(const void *left, const void *right) {
    const struct share_place *a = left, *b = right;
    if (a->topic_id.low != b->topic_id.low) return a->topic_id.low < b->topic_id.low ? -1 : 1;
    if (a->topic_id.high != b->topic_id.high) return a->topic_id.high < b->topic_id.high ? -1 : 1;
    return (a->index > b->index) - (a->index < b->index);
}

static struct sharing_place *find_place(struct sharing_place *places, size_t n,
                                        const struct share_place *place) {
    return bsearch(place, places, n, sizeof *places, compare_places);
}

/* Lists the partitions that the request names. Returns why it is invalid, or NULL. */
static const char *take_named(struct request *r) {
    struct sharing *x = r->state;
    size_t n = 0;
    for (size_t i = 0; i < x->in.topics.n; i++) n += x->in.topics.items[i].partitions.n;
    if (n > PORT_MAX_PARTITIONS) return "a request names at most 20000 partitions";
    if (!(x->places = kafka_allocate(&r->arena, n, sizeof *x->places))) return NULL;
    for (const struct kafka_share_topic *t = x->in.topics.items; x->n_places < n; t++)
        for (size_t k = 0; k < t->partitions.n; k++)
            x->places[x->n_places++] =
                (struct sharing_place){{t->topic_id, t->partitions.items[k].partition_index},
                                       &t->partitions.items[k],
                                       .is_fetched = x->is_fetch};
    qsort(x->places, n, sizeof *x->places, compare_places);
    for (size_t i = 0; i < n; i++) {
        if (i && !compare_places(&x->places[i - 1], &x->places[i]))
            return "the request names a partition twice";
        if (x->is_fetch && x->in.share_session_epoch == OPENS &&
            sharing_acknowledges(&x->places[i]))
            return "the first request of a session cannot acknowledge records";
    }
    return NULL;
}

/* Adds the partitions of the session, and stores the result there. Returns false at a limit. */
static bool join_places(struct request *r, struct share_table *t, struct share_session *session) {
    struct sharing *x = r->state;
    const size_t most = x->n_places + session->n_places;
    struct sharing_place *all = kafka_allocate(&r->arena, most, sizeof *all);
    struct share_place *kept = kafka_allocate(&r->arena, most, sizeof *kept);
    size_t n = 0, n_kept = 0;
    if (r->arena.failed) return false;
    for (size_t i = 0, k = 0; i < x->n_places || k < session->n_places; n++) {
        const int order = k == session->n_places ? -1
                          : i == x->n_places     ? 1
                                             : compare_places(&x->places[i], &session->places[k]);
        all[n] = order <= 0 ? x->places[i++]
                            : (struct sharing_place){session->places[k], .is_fetched = true};
        k += order >= 0;
    }
    for (size_t i = 0; i < x->in.forgotten_topics_data.n; i++) {
        const struct kafka_topic_partitions *gone = &x->in.forgotten_topics_data.items[i];
        for (size_t k = 0; k < gone->partitions.n; k++) {
            struct sharing_place *s = find_place(
                all, n,
                &(struct share_place){gone->topic_id, gone->partitions.items[k].partition_index});
            if (s) s->is_fetched = false;
        }
    }
    for (size_t i = 0; i < n; i++)
        if (all[i].is_fetched) kept[n_kept++] = all[i].place;
    x->places = all;
    x->n_places = n;
    return n_kept <= PORT_MAX_PARTITIONS && share_table_set_places(t, session, kept, n_kept);
}

static bool knows_all_topics(const struct request *r) {
    const struct sharing *x = r->state;
    for (size_t i = 0; r->topics && i < x->n_places; i++)
        if (!topics_find_id(r->topics, x->places[i].place.topic_id)) return false;
    return r->topics != NULL;
}

/* Gives each place its partition, and checks the rights. */
static void name_places(struct request *r) {
    struct sharing *x = r->state;
    struct fetch *f = &x->fetch;
    f->fetched = kafka_allocate(&r->arena, x->n_places, sizeof *f->fetched);
    if (!f->fetched || !KAFKA_FILL(&r->arena, f->list, x->n_places)) return;
    for (size_t i = 0; i < x->n_places; i++) {
        struct sharing_place *s = &x->places[i];
        struct partition *p = &f->list.items[i];
        *p = (struct partition){
            .topic_id = s->place.topic_id, .index = (uint64_t)s->place.index, .in = &s->in};
        const bool is_same = i && !memcmp(&p[-1].topic_id, &p->topic_id, sizeof p->topic_id);
        const struct topic_log *first =
            r->topics && !is_same ? topics_find_id(r->topics, p->topic_id) : NULL;
        if (is_same) {
            p->topic = p[-1].topic;
            s->topic = s[-1].topic;
        } else if (first) {
            p->topic = request_copy(r, slice_of_text(first->name));
            s->topic.first_id = first->id;
            s->topic.n_partitions = (int64_t)topics_count_partitions(first);
        }
        s->in.partition_max_bytes = INT32_MAX;
        partitions_name(r, p, ACL_READ);
    }
    r->c->work_bytes += x->n_places * sizeof *f->list.items;
}

static void take_settings(struct request *r, const struct log_table *logs) {
    struct sharing *x = r->state;
    x->settings = group_settings_of(log_table_rights(logs), x->in.group_id);
    x->fetch.reads_committed = x->settings.reads_committed;
}

static enum step look_up(struct request *r) {
    struct sharing *x = r->state;
    if (r->refusal.status) return coordinator_resume(r);
    name_places(r);
    if (r->arena.failed) return STEP_DONE;
    topics_release(r->topics); /* a fetch may wait long */
    r->topics = NULL;
    r->on_index = take_settings;
    unsigned flags = x->taker.n_left ? INDEX_WATCHES : 0;
    for (size_t i = 0; i < x->n_places && !x->in.is_renew_ack; i++)
        if (sharing_acknowledges(&x->places[i]) && x->in.share_session_epoch != CLOSES)
            flags |= INDEX_RECENT;
    return partitions_index(r, x->fetch.list, flags, coordinator_resume);
}

static enum step find_topics(struct request *r) {
    r->topics = topics_acquire(r->c->port, 0);
    return knows_all_topics(r) ? look_up(r)
                               : partitions_index(r, (struct partitions){0}, INDEX_TOPICS, look_up);
}

/* ---- The session */

static enum step fail(struct request *r, enum kafka_error error, const char *text) {
    ((struct sharing *)r->state)->refusal = (struct share_refusal){error, text};
    return STEP_DONE;
}

static enum step advance_session(struct request *r, struct tables *all) {
    struct sharing *x = r->state;
    struct share_table *t = &all->shares;
    const int64_t epoch = x->in.share_session_epoch;
    struct share_group *g;
    const struct share_refusal refusal =
        share_groups_find(r, all, x->in.group_id, epoch == OPENS, &g);
    if (!g && epoch == OPENS) return fail(r, refusal.error, refusal.text);
    if (epoch == OPENS) share_table_close(t, g, x->in.member_id, SHARE_RELEASE, r->c->now_ms);
    struct share_session *session = epoch == OPENS
                                        ? share_table_open(t, g, x->in.member_id, r->c->number)
                                    : g ? share_table_session(g, x->in.member_id)
                                        : NULL;
    r->c->has_shared |= epoch == OPENS;
    if (!session && epoch != OPENS) return fail(r, KAFKA_SHARE_SESSION_NOT_FOUND, NULL);
    if (session && epoch != CLOSES && epoch != session->epoch)
        return fail(r, KAFKA_INVALID_SHARE_SESSION_EPOCH, NULL);
    if (!session || (x->is_fetch && epoch != CLOSES && !join_places(r, t, session)))
        return fail(
            r, KAFKA_SHARE_SESSION_LIMIT_REACHED,
            "a group has at most 2048 sessions, each with 20000 partitions, or " SHARES_ARE_FULL);
    session->epoch = session->epoch % INT32_MAX + 1;
    x->taker.token = session->token;
    x->turn = session->turn++;
    x->phase = SHARING_ACKNOWLEDGES;
    return request_continue(r, find_topics);
}

/* A commit proves that this member still leads, so a recent index is enough before it. Leases
 * follow the commit. Earlier ones would occupy locks meanwhile, and miss the newest records. */
static enum step acknowledge(struct request *r, struct share_table *t, struct share_group *g) {
    struct sharing *x = r->state;
    const uint64_t mark = journal_mark(t->journal);
    share_group_configure(g, &x->settings);
    acknowledgements_apply(r, t, g);
    x->phase = SHARING_LOOKS;
    if (x->in.share_session_epoch == CLOSES)
        share_table_close(t, g, x->in.member_id, SHARE_RETURN, r->c->now_ms);
    if (journal_mark(t->journal) > mark)
        return x->taker.n_left ? coordinator_resume_committed(r) : STEP_DONE;
    if (r->has_recent_index) return coordinator_confirm(r);
    return x->taker.n_left ? deliveries_advance(r, t, g) : STEP_DONE;
}

static enum step serve(struct request *r, struct tables *all) {
    struct sharing *x = r->state;
    struct share_table *t = &all->shares;
    if (x->phase == SHARING_OPENS && journal_is_behind(&all->journal)) {
        r->due_ms = r->c->now_ms + RETRY_MS;
        if (r->c->now_ms < r->began_ms + BEHIND_MS) return STEP_WAIT;
        x->fetch.refusal = KAFKA_NOT_LEADER;
        return STEP_DONE;
    }
    if (x->phase == SHARING_OPENS) return advance_session(r, all);
    struct share_group *g = share_table_find(t, x->in.group_id);
    const struct share_session *session = g ? share_table_session(g, x->in.member_id) : NULL;
    if (!session || session->token != x->taker.token)
        return fail(r, KAFKA_SHARE_SESSION_NOT_FOUND, NULL);
    if (x->phase == SHARING_ACKNOWLEDGES) return acknowledge(r, t, g);
    if (x->phase == SHARING_LOOKS) { /* the request has waited */
        if (!x->taker.n_left && !x->taker.n_taken) return STEP_DONE;
        const enum kafka_error error = coordinator_permit(r, x->in.group_id, ACL_READ);
        if (error) return fail(r, error, NULL);
    }
    return deliveries_advance(r, t, g);
}

static void disconnect(void *user, struct tables *all) {
    const struct connection *c = user;
    if (all) share_table_disconnect(&all->shares, c->number, c->now_ms);
}

void share_sessions_end(struct connection *c) {
    coordinator_visit(c->port->coordinator, disconnect, c);
}

/* ---- The reply */

/* The outcome of the acknowledgements is unknown. Clients do not repeat them after this error. */
static void refuse(struct request *r, enum kafka_error error) {
    (void)error;
    ((struct sharing *)r->state)->fetch.refusal = KAFKA_NOT_LEADER;
}

static struct kafka_acquired_partition answer(struct request *r, size_t i,
                                              struct brokers **brokers) {
    static struct kafka_current_leader none, unknown = {-1, -1};
    struct sharing *x = r->state;
    struct partition *p = &x->fetch.list.items[i];
    struct sharing_place *s = &x->places[i];
    const struct buffer *records = &x->fetch.fetched[i].batches.bytes;
    struct kafka_acquired_partition out = {s->place.index, .current_leader = {&none, 1}};
    if (x->fetch.refusal && p->error != KAFKA_TOPIC_AUTHORIZATION_FAILED)
        p->error = x->fetch.refusal;
    if (x->fetch.refusal) s->acknowledged = (struct share_refusal){.error = p->error};
    if (sharing_acknowledges(s)) {
        out.acknowledge_error_code = s->acknowledged.error;
        out.acknowledge_error_message = share_groups_explain(r, s->acknowledged);
    }
    if (s->acquired.size_bytes && !x->fetch.refusal) { /* the next fetch finds an error again */
        out.records = (struct slice){records->data, records->size_bytes};
        out.acquired_records.items = (void *)s->acquired.data;
        out.acquired_records.n = s->acquired.size_bytes / sizeof *out.acquired_records.items;
    } else if (s->is_fetched || !x->is_fetch) {
        out.error_code = p->error;
    }
    if (p->error != KAFKA_NOT_LEADER) return out;
    struct kafka_current_leader *hint = brokers_hint(r, p, brokers);
    out.current_leader.items = hint ? hint : &unknown;
    return out;
}

static void answer_all(struct request *r, struct kafka_share_fetch_reply *out) {
    struct sharing *x = r->state;
    struct kafka_acquired_partition *next = kafka_allocate(&r->arena, x->n_places, sizeof *next);
    struct kafka_acquired_topic *t = NULL;
    struct brokers *brokers = NULL;
    if (!KAFKA_FILL(&r->arena, out->responses, x->n_places) || r->arena.failed) return;
    out->responses.n = 0;
    for (size_t i = 0; i < x->n_places; i++) {
        const struct kafka_uuid id = x->places[i].place.topic_id;
        *next = answer(r, i, &brokers);
        if (!x->places[i].named && !next->error_code && !next->acquired_records.n) continue;
        if (!t || memcmp(&t->topic_id, &id, sizeof id) != 0)
            *(t = &out->responses.items[out->responses.n++]) =
                (struct kafka_acquired_topic){id, {next, 0}};
        t->partitions.n++;
        if (next++->current_leader.items->leader_id <= 0) continue;
        out->node_endpoints.items = brokers->brokers;
        out->node_endpoints.n = 1;
    }
}

static void convert(struct request *r, const struct kafka_share_fetch_reply *from) {
    struct kafka_share_acknowledge_reply *out = r->out;
    *out = (struct kafka_share_acknowledge_reply){
        0, from->error_code, from->error_message, from->acquisition_lock_timeout_ms,
        .node_endpoints = {from->node_endpoints.items, from->node_endpoints.n}};
    (void)KAFKA_FILL(&r->arena, out->responses, from->responses.n);
    for (size_t i = 0; i < out->responses.n; i++) {
        const struct kafka_acquired_topic *t = &from->responses.items[i];
        struct kafka_acknowledged_topic *to = &out->responses.items[i];
        to->topic_id = t->topic_id;
        (void)KAFKA_FILL(&r->arena, to->partitions, t->partitions.n);
        for (size_t k = 0; k < to->partitions.n; k++) {
            const struct kafka_acquired_partition *p = &t->partitions.items[k];
            to->partitions.items[k] = (struct kafka_acknowledged_partition){
                p->partition_index,
                p->error_code ? p->error_code : p->acknowledge_error_code,
                p->acknowledge_error_message,
                {p->current_leader.items, 1}};
        }
    }
}

/* A follower has no sessions. It sends a consumer to the leader if it knows a partition of it. */
static enum step finish(struct request *r) {
    struct sharing *x = r->state;
    struct kafka_share_fetch_reply own = {0}, *out = x->is_fetch ? r->out : &own;
    if (x->fetch.refusal && !x->n_places && x->in.share_session_epoch != OPENS)
        x->refusal = (struct share_refusal){.error = KAFKA_SHARE_SESSION_NOT_FOUND};
    out->error_code = x->refusal.error;
    out->error_message = share_groups_explain(r, x->refusal);
    out->acquisition_lock_timeout_ms = x->settings.consumer.lease_ms;
    if (!out->error_code && !x->fetch.list.items) {
        if (!r->topics) r->topics = topics_acquire(r->c->port, 0);
        name_places(r);
    }
    if (!out->error_code && !r->arena.failed) answer_all(r, out);
    x->is_sent = !out->error_code && !x->fetch.refusal && !r->arena.failed;
    if (!x->is_fetch) {
        convert(r, out);
        return STEP_DONE;
    }
    stats_add(&r->c->port->fetched_bytes, x->fetch.size_bytes);
    quotas_count_fetch(r, x->fetch.size_bytes);
    out->throttle_time_ms = quotas_throttle_ms(r);
    return STEP_DONE;
}

static void leave_table(struct request *r, struct tables *all) {
    struct sharing *x = r->state;
    struct share_group *g = share_table_find(&all->shares, x->in.group_id);
    share_wait_end(&x->wait);
    if (g) deliveries_leave(r, &all->shares, g);
}

static void leave(struct request *r) {
    struct sharing *x = r->state;
    x->leave(r);
    reader_leave(r, &x->fetch.archive);
    replies_release(r->c, x->fetch.size_bytes > REPLIES_FREE_BYTES);
}

static void release(struct request *r) {
    struct sharing *x = r->state;
    for (size_t i = 0; i < x->fetch.list.n; i++) {
        watches_remove(&x->fetch.list.items[i].watch);
        buffer_free(&x->fetch.fetched[i].batches.bytes);
        buffer_free(&x->places[i].acquired);
    }
    buffer_free(&x->records);
}

/* ---- The beginning */

static const char *find_fault(struct request *r) {
    const struct kafka_share_fetch_request *in = &((struct sharing *)r->state)->in;
    if (!in->group_id.size_bytes || !group_is_name(in->member_id))
        return "the ids of a group and a member have 1 to 255 bytes";
    if (in->is_renew_ack && (in->max_bytes || in->min_bytes || in->max_records || in->max_wait_ms))
        return "a request that renews records fetches none";
    return take_named(r);
}

static enum step begin(struct request *r, const struct kafka_share_fetch_request *in,
                       bool is_fetch) {
    static const struct group_handler handler = {serve, refuse, leave_table, WAITS_FOR_MARKS,
                                                 .then = finish};
    struct sharing *x = r->state = REQUEST_NEW(r, struct sharing);
    if (!x) return STEP_DONE;
    x->in = *in;
    x->is_fetch = is_fetch;
    x->fetch = (struct fetch){.max_bytes = in->max_bytes, .takes_zstd = true};
    x->taker.is_exact = in->share_acquire_mode == RECORD_LIMIT;
    if (in->max_records > 0 && in->max_bytes > 0 && in->share_session_epoch != CLOSES)
        x->taker.n_left = (size_t)in->max_records;
    r->release = release;
    const char *fault = find_fault(r);
    x->refusal = (struct share_refusal){
        fault ? KAFKA_INVALID_REQUEST : coordinator_permit(r, in->group_id, ACL_READ), fault};
    if (!x->refusal.error && !is_fetch && in->share_session_epoch == OPENS)
        x->refusal.error = KAFKA_INVALID_SHARE_SESSION_EPOCH;
    if (r->arena.failed) return STEP_DONE;
    if (x->refusal.error) return finish(r);
    const enum step step = coordinator_serve(r, &handler);
    x->leave = r->leave;
    if (x->leave) r->leave = leave;
    return step;
}

enum step share_fetch_begin(struct request *r) {
    return begin(r, r->in, true);
}

enum step share_acknowledge_begin(struct request *r) {
    const struct kafka_share_acknowledge_request *in = r->in;
    return begin(r,
                 &(struct kafka_share_fetch_request){
                     in->group_id, in->member_id, in->share_session_epoch,
                     .is_renew_ack = in->is_renew_ack, .topics = {in->topics.items, in->topics.n}},
                 false);
}
