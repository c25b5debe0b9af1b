#include "server/kafka/topics/topics.h"

#include <stdlib.h>

#include "base/array.h"

void topics_release(struct topics *t) {
    if (!t || atomic_fetch_sub(&t->refs, 1) != 1) return;
    for (size_t i = 0; i < t->n; i++) blob_unref(t->logs[i].given);
    free(t);
}

struct topics *topics_acquire(struct kafka_port *port, uint64_t version) {
    mutex_lock(&port->lock);
    struct topics *t = port->topics && port->topics->version >= version ? port->topics : NULL;
    if (t) (void)atomic_fetch_add(&t->refs, 1);
    mutex_unlock(&port->lock);
    return t;
}

static int compare_ids(const void *a, const void *b) {
    uint64_t x = (*(const struct topic_log *const *)a)->id,
             y = (*(const struct topic_log *const *)b)->id;
    return (x > y) - (x < y);
}

/* One allocation has the logs, then by_id, and then the names. */
static struct topics *make_copy(const struct log_table *table) {
    size_t n = log_table_count(table), names_bytes = 0;
    for (size_t i = 0; i < n; i++) names_bytes += strlen(log_table_at(table, i)->state.name) + 1;
    struct topics *t = malloc(sizeof *t + n * (sizeof *t->logs + sizeof(void *)) + names_bytes);
    if (!t) return NULL;
    t->n = n;
    t->by_id = (const struct topic_log **)(void *)&t->logs[n];
    char *name = (char *)&t->by_id[n];
    for (size_t i = 0; i < n; i++) {
        const struct log_state *s = &log_table_at(table, i)->state;
        t->logs[i] =
            (struct topic_log){name,
                               s->id,
                               s->retain_ms,
                               s->retain_bytes,
                               {0},
                               s->no_kv,
                               log_table_at(table, i)->epochs,
                               blob_ref(log_table_at(table, i)->given),
                               large_limit_bytes(given_list(log_table_at(table, i)->given)),
                               settings_limits(given_list(log_table_at(table, i)->given))};
        t->by_id[i] = &t->logs[i];
        memcpy(t->logs[i].topic, s->topic, sizeof s->topic);
        name = stpcpy(name, s->name) + 1;
    }
    qsort((void *)t->by_id, n, sizeof(void *), compare_ids);
    return t;
}

struct topics *topics_copy(struct kafka_port *port, const struct log_table *table,
                           uint64_t version) {
    struct topics *t = topics_acquire(port, version);
    if (t || !(t = make_copy(table))) return t;
    t->refs = 2;
    t->version = version;
    mutex_lock(&port->lock);
    struct topics *old = port->topics;
    port->topics = t;
    mutex_unlock(&port->lock);
    topics_release(old);
    return t;
}

static int compare(const void *name, const void *log) {
    return slice_compare(*(const struct slice *)name,
                         slice_of_text(((const struct topic_log *)log)->name));
}

const struct topic_log *topics_find(const struct topics *t, struct slice name) {
    return bsearch(&name, t->logs, t->n, sizeof *t->logs, compare);
}

const struct topic_log *topics_find_id(const struct topics *t, struct kafka_uuid id) {
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, t->n, t->by_id[i]->id < (uint64_t)id.low);
    if (i == t->n || !kafka_uuid_equals(topics_id(t->by_id[i]), id)) return NULL;
    return topics_is_name(slice_of_text(t->by_id[i]->name)) ? t->by_id[i] : NULL;
}

const struct topic_log *topics_partition(const struct topics *t, const struct topic_log *first,
                                         size_t index) {
    return topics_find(t, slice_of_text(topics_log_name(slice_of_text(first->name), index).text));
}

bool topics_is_copying(const struct topics *t, struct slice topic) {
    const struct topic_log *mark =
        topics_find(t, slice_of_text(topics_log_name(topic, TOPICS_COPY_MARK).text));
    return mark && mark->topic[TOPIC_LAST_PARTITION] > 0;
}
