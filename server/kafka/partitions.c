#include "server/kafka/partitions.h"

#include <stdio.h>

#include "base/error.h"
#include "server/kafka/entrance.h"
#include "server/kafka/request.h"
#include "server/kafka/watches.h"

enum { INDEX_MS = 5000, BRIEF_MS = 500, RETRY_MS = 30, ELECTION_MS = 2000, OUTAGE_MS = 20000 };

/* ---- Lists */

bool partitions_permit(struct request *r, const char *log, enum role role) {
    const struct access_client *client = &r->c->client;
    char text[400];
    if (access_client_role(client, slice_of_text(log)) >= role) return true;
    (void)snprintf(text, sizeof text,
                   "\"%s\" needs the grant \"%s %s\": see section [logs] of the access file",
                   client->name, role_name(role), log);
    request_log_refusal(r, log, text);
    return false;
}

static enum kafka_error name_partition(struct request *r, struct partition *p, enum role role) {
    if (p->index >= REPLOG_MAX_LOGS) return KAFKA_UNKNOWN_TOPIC;
    struct log_name name = topics_log_name(p->topic, p->index);
    size_t size_bytes = strlen(name.text) + 1;
    char *log = kafka_allocate(&r->arena, size_bytes, 1);
    if (!log) return KAFKA_STORAGE_ERROR;
    p->log = memcpy(log, name.text, size_bytes);
    return partitions_permit(r, log, role) ? KAFKA_OK : KAFKA_TOPIC_AUTHORIZATION_FAILED;
}

void partitions_name(struct request *r, struct partition *p, enum role role) {
    bool is_valid = topics_is_name(p->topic);
    if (!is_valid) request_log_topic(r, p->topic, TOPICS_NAME_RULES);
    p->log = NULL;
    p->error = is_valid ? name_partition(r, p, role) : KAFKA_INVALID_TOPIC;
}

bool partitions_list(struct request *r, const struct kafka_array *from, size_t in_bytes,
                     struct kafka_array *to, size_t out_bytes, enum role role,
                     struct partitions *list) {
    const struct kafka_any_topic *in = from->items;
    size_t n = 0;
    for (size_t i = 0; i < from->n; i++) n += in[i].partitions.n;
    if (n > PORT_MAX_PARTITIONS) {
        connection_drop(r->c, "a request names more than 20000 partitions");
        return false;
    }
    struct kafka_any_topic *out = kafka_allocate(&r->arena, from->n, sizeof *out);
    if (!out || !KAFKA_FILL(&r->arena, *list, n)) return false;
    *to = (struct kafka_array){out, from->n};
    struct partition *p = list->items;
    for (size_t i = 0; i < from->n; i++) {
        /* The name is copied, because the reply may outlast the frame. */
        uint8_t *name = kafka_allocate(&r->arena, in[i].name.size_bytes, 1);
        uint8_t *items = kafka_allocate(&r->arena, in[i].partitions.n, out_bytes);
        if (!name || !items) return false;
        memcpy(name, in[i].name.data, in[i].name.size_bytes);
        out[i] =
            (struct kafka_any_topic){{name, in[i].name.size_bytes}, {items, in[i].partitions.n}};
        bool is_valid = topics_is_name(out[i].name);
        if (!is_valid) request_log_topic(r, out[i].name, TOPICS_NAME_RULES);
        for (size_t k = 0; k < in[i].partitions.n; k++, p++) {
            p->topic = out[i].name;
            p->in = (const uint8_t *)in[i].partitions.items + k * in_bytes;
            p->out = memcpy(items + k * out_bytes, p->in, sizeof(int64_t));
            p->index = (uint64_t) * (const int64_t *)p->in;
            p->error = is_valid ? name_partition(r, p, role) : KAFKA_INVALID_TOPIC;
        }
    }
    r->c->work_bytes += n * sizeof *p;
    return !r->arena.failed;
}

void partitions_fail(struct partitions list, enum kafka_error error) {
    for (size_t i = 0; i < list.n; i++)
        if (!partitions_at(list, i)->error) partitions_at(list, i)->error = error;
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

static void look_up(const struct indexing *x, struct partition *p, const struct log_table *table) {
    const struct named_log *log = log_table_find(table, slice_of_text(p->log));
    if (!log) {
        p->error = KAFKA_UNKNOWN_TOPIC;
        return;
    }
    const struct log_state *s = &log->state;
    p->log_id = s->id;
    p->start_offset = log_state_start_offset(s);
    p->end_offset = s->end.records;
    p->end_seq = s->last_seq + 1;
    p->is_held = (x->flags & INDEX_HOLDERS) && consumer_table_limit(log->consumers) != UINT64_MAX;
    p->compacts = log_state_compacts(s);
    /* The store cannot have later records yet, so the watch misses none. */
    if (x->flags & INDEX_WATCHES) watches_add(&p->watch, x->r->c, s->id);
}

static void indexed(struct replica_request *request, const struct replica_reply *reply) {
    struct indexing *x = (struct indexing *)(void *)request;
    struct request *r = x->r;
    replica_reply_copy_error(reply, &r->refusal);
    if (reply->status == REPLOG_OK) {
        r->index_term = reply->read_index.term;
        r->index_seq = reply->read_index.seq;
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
    if (x->list.n > 0 && turn_waits(&r->c->request_turn, gate)) return STEP_WAIT;
    const struct core_event event = {
        .type = CORE_EV_READ_INDEX,
        .read_index = {.needs_names = true, .wait_applied = x->flags & INDEX_APPLIED}};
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
    if (!r->topics && c->now_ms >= r->began_ms + ELECTION_MS / 2)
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
