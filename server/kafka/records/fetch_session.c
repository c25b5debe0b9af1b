#include "server/kafka/records/fetch_session.h"

#include <search.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/array.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/records/fetch_ids.h"
#include "server/kafka/topics/watches.h"

enum {
    FIRST_VERSION = 7,
    OPENING_EPOCH = 0,
    CLOSING_EPOCH = -1,
    OVERHEAD_BYTES = 48 /* of an entry, in the tree and in the allocator */
};

struct session_entry {
    struct partition partition; /* must be the first field */
    struct fetched fetched;
    struct kafka_fetch_partition in;
    int64_t sent_start, sent_stable, sent_end; /* the offsets in its last answer; -1: none */
    TAILQ_ENTRY(session_entry) link;
    struct entries *queue; /* the session's list with this entry: idle, due or joined */
    uint8_t topic[];
};
TAILQ_HEAD(entries, session_entry);

struct fetch_session {
    struct kafka_port *port;
    int64_t id, epoch; /* of the next request */
    bool has_ids;      /* its requests name topics by their ids */
    void *tree;        /* all entries, for tsearch */
    size_t n;
    struct entries idle, due, joined; /* `joined`: the running fetch has them */
    struct watch_queue changed;
    struct partition **list; /* of the running fetch; has room for all entries */
    size_t capacity;
    size_t size_bytes;                     /* its part of the port's session_bytes */
    uint64_t logs_version, access_version; /* with which the idle entries were checked */
};

/* ---- Entries */

/* An entry with an id keeps its name when its topic is deleted, but later requests lack it. */
static int compare_topics(const struct partition *p, const struct partition *q) {
    int order = memcmp(&p->topic_id, &q->topic_id, sizeof p->topic_id);
    return order || p->topic_id.low ? order : slice_compare(p->topic, q->topic);
}

static int compare(const void *a, const void *b) {
    const struct partition *p = a, *q = b;
    return p->index != q->index ? (p->index > q->index ? 1 : -1) : compare_topics(p, q);
}

static struct session_entry *find(struct fetch_session *s, struct slice topic, struct kafka_uuid id,
                                  int64_t index) {
    const struct partition key = {.topic = topic, .topic_id = id, .index = (uint64_t)index};
    struct session_entry **found = tfind(&key, &s->tree, compare);
    return found ? *found : NULL;
}

static void move(struct session_entry *e, struct entries *to) {
    if (e->queue) TAILQ_REMOVE(e->queue, e, link);
    e->queue = to;
    if (to) TAILQ_INSERT_TAIL(to, e, link);
}

static void wake(struct fetch_session *s, struct session_entry *e) {
    if (e->queue == &s->idle) move(e, &s->due);
}

void fetch_session_wake_all(struct fetch_session *s) {
    while (!TAILQ_EMPTY(&s->idle)) move(TAILQ_FIRST(&s->idle), &s->due);
}

static size_t entry_bytes(struct slice topic) {
    return sizeof(struct session_entry) + OVERHEAD_BYTES + topic.size_bytes;
}

/* Counts memory that was allocated. Returns false above PORT_SESSION_BYTES. */
static bool charge(struct fetch_session *s, size_t size_bytes) {
    s->size_bytes += size_bytes;
    return atomic_fetch_add(&s->port->session_bytes, size_bytes) + size_bytes <= PORT_SESSION_BYTES;
}

/* Returns NULL at a limit, or if out of memory. */
static struct session_entry *add(struct fetch_session *s, const struct kafka_fetch_topic *asked,
                                 int64_t index) {
    const struct slice topic = asked->name;
    size_t capacity = s->capacity;
    // NOLINTNEXTLINE(bugprone-sizeof-expression)
    if (s->n == PORT_MAX_PARTITIONS || !ARRAY_GROW(s->list, s->n, s->capacity)) return NULL;
    if (!charge(s, entry_bytes(topic) + (s->capacity - capacity) * sizeof(void *))) return NULL;
    struct session_entry *e = calloc(1, sizeof *e + topic.size_bytes);
    if (!e) return NULL;
    struct partition *p = &e->partition;
    if (topic.data)
        p->topic = (struct slice){memcpy(e->topic, topic.data, topic.size_bytes), topic.size_bytes};
    p->topic_id = asked->topic_id;
    p->index = (uint64_t)index;
    p->in = &e->in;
    p->watch.queue = &s->changed;
    e->sent_start = e->sent_end = -1;
    if (!tsearch(e, &s->tree, compare)) {
        free(e);
        return NULL;
    }
    move(e, &s->due);
    s->n++;
    return e;
}

static void forget(struct fetch_session *s, struct session_entry *e) {
    size_t size_bytes = entry_bytes(e->partition.topic);
    CHECK(s->n > 0 && s->size_bytes >= size_bytes);
    watches_remove(&e->partition.watch);
    (void)tdelete(e, &s->tree, compare);
    move(e, NULL);
    free(e);
    s->n--;
    s->size_bytes -= size_bytes;
    (void)atomic_fetch_sub(&s->port->session_bytes, size_bytes);
}

/* ---- Requests */

void fetch_session_close(struct connection *c) {
    struct fetch_session *s = c->session;
    if (!s) return;
    while (s->tree) forget(s, *(struct session_entry **)s->tree);
    CHECK(s->n == 0);
    (void)atomic_fetch_sub(&c->port->session_bytes, s->size_bytes);
    (void)atomic_fetch_sub(&c->port->n_sessions, 1);
    free(s->list);
    free(s);
    c->session = NULL;
}

/* Checks the limit first, because a client whose session is declined asks again in each fetch. */
static struct fetch_session *open_session(const struct request *r) {
    const struct kafka_fetch_request *in = r->in;
    struct connection *c = r->c;
    size_t size_bytes = atomic_load(&c->port->session_bytes);
    for (size_t i = 0; i < in->topics.n; i++)
        size_bytes += in->topics.items[i].partitions.n *
                      (entry_bytes(in->topics.items[i].name) + 2 * sizeof(void *));
    struct fetch_session *s = size_bytes < PORT_SESSION_BYTES ? calloc(1, sizeof *s) : NULL;
    if (!s) return NULL;
    c->session = s;
    s->port = c->port;
    s->has_ids = r->version >= FETCH_IDS_VERSION;
    s->id = (int64_t)(atomic_fetch_add(&c->port->opened_sessions, 1) % INT32_MAX) + 1;
    TAILQ_INIT(&s->idle);
    TAILQ_INIT(&s->due);
    TAILQ_INIT(&s->joined);
    TAILQ_INIT(&s->changed);
    (void)atomic_fetch_add(&c->port->n_sessions, 1);
    return charge(s, sizeof *s) ? s : NULL;
}

/* Applies the changes of a request. Returns false if the session must end. */
static bool update(struct fetch_session *s, const struct kafka_fetch_request *in) {
    for (size_t i = 0; i < in->topics.n; i++) {
        const struct kafka_fetch_topic *topic = &in->topics.items[i];
        for (size_t k = 0; k < topic->partitions.n; k++) {
            const struct kafka_fetch_partition *asked = &topic->partitions.items[k];
            struct session_entry *e = find(s, topic->name, topic->topic_id, asked->partition_index);
            if (!e && !(e = add(s, topic, asked->partition_index))) return false;
            e->in = *asked;
            wake(s, e);
        }
    }
    for (size_t i = 0; i < in->forgotten_topics_data.n && s->epoch != OPENING_EPOCH; i++) {
        const struct kafka_forgotten_topic *topic = &in->forgotten_topics_data.items[i];
        for (size_t k = 0; k < topic->partitions.n; k++) {
            struct session_entry *e =
                find(s, topic->name, topic->topic_id, topic->partitions.items[k].partition_index);
            if (e) forget(s, e);
        }
    }
    s->epoch = s->epoch % INT32_MAX + 1;
    return true;
}

struct fetch_session *fetch_session_begin(struct request *r) {
    const struct kafka_fetch_request *in = r->in;
    struct kafka_fetch_reply *out = r->out;
    struct connection *c = r->c;
    if (r->version < FIRST_VERSION) return NULL;
    bool opens = in->session_epoch == OPENING_EPOCH, closes = in->session_epoch == CLOSING_EPOCH;
    bool is_known = c->session && c->session->id == in->session_id;
    if (opens || (closes && is_known)) fetch_session_close(c);
    if (closes) return NULL;
    if (!opens && (!is_known || c->session->epoch != in->session_epoch)) {
        out->error_code =
            is_known ? KAFKA_INVALID_FETCH_SESSION_EPOCH : KAFKA_FETCH_SESSION_ID_NOT_FOUND;
        return NULL;
    }
    if (!opens && c->session->has_ids != (r->version >= FETCH_IDS_VERSION)) {
        out->error_code = KAFKA_FETCH_SESSION_TOPIC_ID_ERROR;
        return NULL;
    }
    /* After a refusal, an id may only seem unknown, and its entry would stay so. */
    struct fetch_session *s = r->refusal.status ? NULL : opens ? open_session(r) : c->session;
    if (s && update(s, in)) return s;
    fetch_session_close(c);
    stats_add(&c->port->declined_sessions, 1);
    if (!opens) out->error_code = KAFKA_FETCH_SESSION_ID_NOT_FOUND;
    return NULL;
}

/* ---- A fetch */

size_t fetch_session_size(const struct fetch_session *s) {
    return s->n;
}

struct fetched *fetch_session_fetched(struct partition *p) {
    return &((struct session_entry *)(void *)p)->fetched;
}

/* Wakes all entries after a change that no watch reports: of the rights, or of the whole store. */
static void review(struct fetch_session *s, const struct request *r) {
    uint64_t logs_version = max_u64(s->logs_version, r->logs_version);
    if (s->logs_version != logs_version || s->access_version != r->c->client.version)
        fetch_session_wake_all(s);
    s->logs_version = logs_version;
    s->access_version = r->c->client.version;
}

enum joined fetch_session_join(struct request *r, struct partitions *list) {
    struct fetch_session *s = r->c->session;
    review(s, r);
    enum joined joined = TAILQ_EMPTY(&s->due) ? JOINED_CHANGED : JOINED_UNKNOWN;
    for (struct watch *w; (w = watches_take(s->port, &s->changed));)
        wake(s, (struct session_entry *)(void *)((char *)w -
                                                 offsetof(struct session_entry, partition.watch)));
    if (TAILQ_EMPTY(&s->due)) return JOINED_NONE;
    list->scattered = s->list;
    for (struct session_entry *e; (e = TAILQ_FIRST(&s->due));) {
        move(e, &s->joined);
        e->fetched = (struct fetched){0};
        e->partition.out = REQUEST_NEW(r, struct kafka_fetched_partition);
        partitions_name(r, &e->partition, ACL_READ);
        s->list[list->n++] = &e->partition;
        r->c->work_bytes += sizeof *e;
    }
    return joined;
}

/* Returns true if the answer leaves the consumer with nothing to do. */
static bool is_quiet(const struct kafka_fetched_partition *answer) {
    return !answer->error_code && answer->preferred_read_replica < 0 &&
           answer->records.size_bytes == 0;
}

void fetch_session_reply(struct request *r) {
    const struct fetch *x = r->state;
    struct kafka_fetch_reply *out = r->out;
    struct kafka_fetched_partition *next = kafka_allocate(&r->arena, x->list.n, sizeof *next);
    struct kafka_fetched_topic *topic = NULL;
    const struct partition *last = NULL; /* in the reply */
    if (!next || !KAFKA_FILL(&r->arena, out->responses, x->list.n)) return;
    review(x->session, r);
    out->session_id = x->session->id;
    out->responses.n = 0;
    for (struct session_entry *e = TAILQ_FIRST(&x->session->joined); e; e = TAILQ_NEXT(e, link)) {
        const struct kafka_fetched_partition *answer = e->partition.out;
        bool has_moved = answer->log_start_offset != e->sent_start ||
                         answer->high_watermark != e->sent_end ||
                         answer->last_stable_offset != e->sent_stable;
        if (is_quiet(answer) && !has_moved) continue;
        e->sent_start = answer->log_start_offset;
        e->sent_end = answer->high_watermark;
        e->sent_stable = answer->last_stable_offset;
        if (!topic || compare_topics(last, &e->partition) != 0) {
            last = &e->partition;
            topic = &out->responses.items[out->responses.n++];
            *topic = (struct kafka_fetched_topic){last->topic, last->topic_id, {next, 0}};
        }
        topic->partitions.n++;
        *next = *answer;
        next++->partition_index = e->in.partition_index;
    }
}

void fetch_session_settle(struct fetch_session *s) {
    for (struct session_entry *e = TAILQ_FIRST(&s->joined), *next; e; e = next) {
        const struct kafka_fetched_partition *answer = e->partition.out;
        next = TAILQ_NEXT(e, link);
        if (!answer || answer->records.size_bytes > 0) continue;
        bool is_at_end = is_quiet(answer) && e->in.fetch_offset == answer->high_watermark;
        move(e, is_at_end && !atomic_load(&e->partition.watch.has_changed) ? &s->idle : &s->due);
    }
    while (!TAILQ_EMPTY(&s->joined)) move(TAILQ_FIRST(&s->joined), &s->due);
}
