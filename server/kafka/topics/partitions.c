#include "server/kafka/topics/partitions.h"

#include <stdio.h>

#include "base/error.h"
#include "server/kafka/connections/entrance.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/connections/rights.h"
#include "server/kafka/topics/watches.h"

enum { INDEX_MS = 5000, BRIEF_MS = 500, RETRY_MS = 30, ELECTION_MS = 2000, OUTAGE_MS = 20000 };

/* ---- Lists */

bool partitions_permit(struct request *r, const char *log, enum acl_operation operation) {
    return rights_need(r, ACL_TOPIC, slice_of_text(log), operation);
}

bool partitions_may_know(struct request *r, const char *log) {
    /* A caller through gRPC would receive the text of the refusal. */
    return r->c->tunnel ? rights_have(r, ACL_TOPIC, slice_of_text(log), ACL_DESCRIBE)
                        : partitions_permit(r, log, ACL_DESCRIBE);
}

static enum kafka_error name_partition(struct request *r, struct partition *p,
                                       enum acl_operation operation) {
    if (p->index >= REPLOG_MAX_LOGS) return KAFKA_UNKNOWN_TOPIC;
    struct log_name name = topics_log_name(p->topic, p->index);
    size_t size_bytes = strlen(name.text) + 1;
    char *log = kafka_allocate(&r->arena, size_bytes, 1);
    if (!log) return KAFKA_STORAGE_ERROR;
    p->log = memcpy(log, name.text, size_bytes);
    return partitions_permit(r, log, operation) ? KAFKA_OK : KAFKA_TOPIC_AUTHORIZATION_FAILED;
}

static enum kafka_error check_name(const struct request *r, struct slice topic) {
    if (!topic.data) return KAFKA_UNKNOWN_TOPIC_ID;
    if (topics_is_name(topic)) return KAFKA_OK;
    request_log_topic(r, topic, TOPICS_NAME_RULES);
    return KAFKA_INVALID_TOPIC;
}

void partitions_name(struct request *r, struct partition *p, enum acl_operation operation) {
    enum kafka_error error = check_name(r, p->topic);
    p->log = NULL;
    p->error = error ? error : name_partition(r, p, operation);
}

struct any_topic {
    struct slice name;
    struct kafka_array partitions;
};

static struct any_topic get_topic(const uint8_t *topics, struct topic_layout at, size_t i) {
    struct any_topic t;
    memcpy(&t.name, topics + i * at.topic_bytes + at.name_at, sizeof t.name);
    memcpy(&t.partitions, topics + i * at.topic_bytes + at.partitions_at, sizeof t.partitions);
    return t;
}

static void put_topic(uint8_t *topics, struct topic_layout at, size_t i, struct any_topic t) {
    memcpy(topics + i * at.topic_bytes + at.name_at, &t.name, sizeof t.name);
    memcpy(topics + i * at.topic_bytes + at.partitions_at, &t.partitions, sizeof t.partitions);
}

bool partitions_list(struct request *r, size_t n_topics, const void *from, struct topic_layout in,
                     void *to, struct topic_layout out, enum acl_operation operation,
                     struct partitions *list) {
    size_t n = 0;
    for (size_t i = 0; i < n_topics; i++) n += get_topic(from, in, i).partitions.n;
    if (n > PORT_MAX_PARTITIONS) {
        connection_drop(r->c, "a request names more than 20000 partitions");
        return false;
    }
    if (!KAFKA_FILL(&r->arena, *list, n)) return false;
    struct partition *p = list->items;
    for (size_t i = 0; i < n_topics; i++) {
        const struct any_topic asked = get_topic(from, in, i);
        const struct slice name = request_copy(r, asked.name); /* the reply may outlast the frame */
        uint8_t *items = kafka_allocate(&r->arena, asked.partitions.n, out.partition_bytes);
        if (r->arena.failed) return false;
        put_topic(to, out, i, (struct any_topic){name, {items, asked.partitions.n}});
        enum kafka_error error = check_name(r, name);
        for (size_t k = 0; k < asked.partitions.n; k++, p++) {
            p->topic = name;
            p->in = (const uint8_t *)asked.partitions.items + k * in.partition_bytes;
            p->out = items + k * out.partition_bytes;
            memcpy(&p->index, (const uint8_t *)p->in + in.index_at, sizeof p->index);
            memcpy((uint8_t *)p->out + out.index_at, &p->index, sizeof p->index);
            p->error = error ? error : name_partition(r, p, operation);
        }
    }
    r->c->work_bytes += n * sizeof *p;
    return !r->arena.failed;
}

void partitions_fail(struct partitions list, enum kafka_error error) {
    for (size_t i = 0; i < list.n; i++)
        if (!partitions_at(list, i)->error) partitions_at(list, i)->error = error;
}

bool partitions_find_log(const struct request *r, struct partition *p) {
    const struct topic_log *log = p->error ? NULL : topics_find(r->topics, slice_of_text(p->log));
    if (log) p->log_id = log->id;
    if (!log && p->error != KAFKA_TOPIC_AUTHORIZATION_FAILED) p->error = KAFKA_UNKNOWN_TOPIC;
    return log != NULL;
}

void partitions_check_epoch(struct partition *p, int64_t current_leader_epoch) {
    if (p->error || current_leader_epoch < EPOCHS_LOWEST || current_leader_epoch == p->leader_epoch)
        return;
    p->error = current_leader_epoch < p->leader_epoch ? KAFKA_FENCED_LEADER_EPOCH
                                                      : KAFKA_UNKNOWN_LEADER_EPOCH;
}

/* ---- Read indexes */

struct indexing {
    struct replica_request request; /* must be the first field */
    struct request *r;
    struct partitions list;
    unsigned flags;
    step_fn *next;
    /* Of a request that waits for `topics` */
    step_fn *after;
    uint64_t patience_ms, retry_ms;
};

static bool is_copying(const struct log_table *table, struct slice topic) {
    const struct named_log *mark =
        log_table_find(table, slice_of_text(topics_log_name(topic, TOPICS_COPY_MARK).text));
    return mark && mark->state.topic[TOPIC_LAST_PARTITION] > 0;
}

/* Returns true if the topic with the requested id is gone. `log` is the partition's, or NULL. */
static bool is_id_gone(const struct partition *p, const struct named_log *log,
                       const struct log_table *table) {
    if (!p->topic_id.low) return false;
    const struct named_log *first = p->index == 0 ? log : log_table_find(table, p->topic);
    return !first || first->state.id != (uint64_t)p->topic_id.low;
}

/* Hides an unfinished topic copy from a Fetch: its early end would reset a consumer's position. */
static void look_up(const struct indexing *x, struct partition *p, const struct log_table *table) {
    const struct named_log *log = log_table_find(table, slice_of_text(p->log));
    if (is_id_gone(p, log, table))
        p->error = KAFKA_UNKNOWN_TOPIC_ID;
    else if (!log || ((x->flags & INDEX_WATCHES) && is_copying(table, p->topic)))
        p->error = KAFKA_UNKNOWN_TOPIC;
    if (p->error) return;
    const struct log_state *s = &log->state;
    p->log_id = s->id;
    p->start_offset = log_state_start_offset(s);
    p->end_offset = s->end.records;
    p->end_seq = s->last_seq + 1;
    p->stable_offset = log_state_stable_offset(s);
    p->is_held = (x->flags & INDEX_HOLDERS) && consumer_table_limit(log->consumers) != UINT64_MAX;
    p->size_bytes = log_state_local_bytes(s) + log->observed.key_bytes;
    p->leader_epoch = epochs_at(&log->epochs, x->r->epoch_term);
    p->archived_offset = s->archived.records;
    p->only_compacts = s->topic[TOPIC_POLICY] == TOPIC_COMPACTS;
    /* The store cannot have later records yet, so the watch misses none. */
    if (x->flags & INDEX_WATCHES) watches_add(&p->watch, x->r->c, s->id);
}

static void indexed(struct replica_request *request, const struct replica_reply *reply) {
    struct indexing *x = (struct indexing *)(void *)request;
    struct request *r = x->r;
    replica_reply_copy_error(reply, &r->refusal);
    if (reply->status == REPLOG_OK) {
        r->index_term = reply->read_index.term;
        r->epoch_term = reply->read_index.commit_term;
        r->index_seq = reply->read_index.seq;
        r->holds_erasure = reply->read_index.holds_erasure;
        r->has_recent_index = reply->read_index.is_recent;
        r->logs_version = reply->read_index.logs_version;
    }
    if (reply->status == REPLOG_OK && (x->flags & INDEX_TOPICS)) {
        r->topics = topics_copy(r->c->port, reply->read_index.logs, reply->read_index.logs_version);
        if (!r->topics) (void)error_no_memory(&r->refusal, "the list of topics");
    }
    if (r->refusal.status != REPLOG_OK) partitions_fail(x->list, KAFKA_NOT_LEADER);
    for (size_t i = 0; i < x->list.n; i++)
        if (!partitions_at(x->list, i)->error)
            look_up(x, partitions_at(x->list, i), reply->read_index.logs);
    if (r->on_index && !r->refusal.status) r->on_index(r, reply->read_index.logs);
    gate_leave(&r->c->port->lookups, x->list.n);
    request_answered(r);
}

static enum step ask(struct request *r) {
    struct indexing *x = r->indexing;
    struct gate *gate = &r->c->port->lookups;
    if (r->c->now_ms < x->retry_ms) {
        r->due_ms = x->retry_ms;
        return STEP_WAIT;
    }
    if (x->list.n > 0 && gate_ticket_waits(&r->c->request_ticket, gate)) return STEP_WAIT;
    const struct core_event event = {.type = CORE_EV_READ_INDEX,
                                     .read_index = {.needs_names = true,
                                                    .wait_applied = x->flags & INDEX_APPLIED,
                                                    .may_be_recent = x->flags & INDEX_RECENT}};
    if (x->flags & INDEX_TOPICS) {
        topics_release(r->topics);
        r->topics = NULL;
    }
    uint64_t wait_ms =
        x->flags & INDEX_BRIEFLY ? 2 * r->s->options.election_ms + BRIEF_MS : INDEX_MS;
    gate_enter(gate, x->list.n);
    (void)request_ask(r, &x->request, &event, r->c->now_ms + wait_ms);
    return request_await(r, x->next);
}

enum step partitions_index(struct request *r, struct partitions list, unsigned flags,
                           step_fn *next) {
    if (!r->indexing) r->indexing = REQUEST_NEW(r, struct indexing);
    if (!r->indexing) return STEP_DONE;
    *r->indexing = (struct indexing){{.done = indexed}, r, list, flags, next, NULL, 0, 0};
    return request_continue(r, ask);
}

static enum step check_topics(struct request *r) {
    struct indexing *x = r->indexing;
    struct connection *c = r->c;
    if (!r->topics && !c->tunnel && c->now_ms >= r->began_ms + ELECTION_MS / 2)
        entrance_note_delay(c->port->entrance);
    if (!r->topics && c->now_ms < r->began_ms + x->patience_ms && !c->closing_ms && !c->has_ended) {
        x->retry_ms =
            c->now_ms + (c->now_ms < r->began_ms + ELECTION_MS ? RETRY_MS : 10 * RETRY_MS);
        return request_continue(r, ask);
    }
    if (r->topics || x->patience_ms == ELECTION_MS) return request_continue(r, x->after);
    connection_reset(c, NULL);
    return STEP_DONE;
}

static enum step await_topics(struct request *r, uint64_t patience_ms, step_fn *next) {
    enum step step = partitions_index(r, (struct partitions){0}, INDEX_TOPICS, check_topics);
    if (!r->indexing) return step;
    r->indexing->after = next;
    r->indexing->patience_ms = patience_ms;
    return step;
}

enum step partitions_await_topics(struct request *r, step_fn *next) {
    return await_topics(r, ELECTION_MS, next);
}

enum step partitions_index_topics(struct request *r, step_fn *next) {
    return await_topics(r, OUTAGE_MS, next);
}
