#include "server/inventory/document.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/json.h"

/* A position with the figures of its log. */
struct inventory_offset {
    struct inventory_row row; /* with the id and the name of the log */
    const char *topic, *client;
    uint64_t topic_id, partition, offset, start_offset, end_offset, member, open, failing;
};

// clang-format off
#define FIELD(type, kind, name) {#name, LISTING_##kind, offsetof(struct inventory_##type, name)}
#define JOBS(kind, name) {#name, LISTING_##kind, offsetof(struct inventory_queue, jobs.name)}
#define AMOUNT(type, kind, name) \
    {#name, LISTING_##kind, offsetof(struct inventory_##type, amounts.name)}
#define AMOUNTS(type) AMOUNT(type, SUM, records), AMOUNT(type, SUM, bytes), \
    AMOUNT(type, SUM, key_bytes), AMOUNT(type, RATE, records_per_s), \
    AMOUNT(type, RATE, bytes_per_s), AMOUNT(type, SUM, timers), AMOUNT(type, SUM, timer_bytes), \
    AMOUNT(type, MAX, timer_late_ms)
#define FLOW(flow, kind, name, field) \
    {#flow "_" name, LISTING_##kind, offsetof(struct inventory_caller, flow.field)}
#define FLOWS(flow) FLOW(flow, RATE, "per_s", bytes_per_s), FLOW(flow, NUMBER, "quota", quota), \
    FLOW(flow, TEXT, "scope", scope)
#define LISTING(name, fields, rows, n) ((struct listing){name, fields, rows, n, sizeof *(rows), 0})

static const struct listing_field topic_fields[] = {
    AMOUNTS(topic), FIELD(topic, SUM, partitions), FIELD(topic, NUMBER, missing),
    FIELD(topic, NUMBER, groups), FIELD(topic, NUMBER, consumers), FIELD(topic, TEXT, policy),
    FIELD(topic, NUMBER, retain_ms), FIELD(topic, NUMBER, retain_bytes), {0}};
static const struct listing_field log_fields[] = {
    AMOUNTS(log), FIELD(log, NUMBER, partition), FIELD(log, NUMBER, start_offset),
    FIELD(log, NUMBER, end_offset), FIELD(log, NAME, consumer), FIELD(log, NUMBER, consumer_lag),
    {0}};
static const struct listing_field group_fields[] = {
    FIELD(group, TEXT, state), FIELD(group, TEXT, protocol), FIELD(group, SUM, members),
    FIELD(group, SUM, partitions), FIELD(group, NUMBER, topics), FIELD(group, NUMBER, open),
    FIELD(group, NUMBER, failing), {0}};
static const struct listing_field offset_fields[] = {
    FIELD(offset, TEXT, topic), FIELD(offset, NUMBER, topic_id), FIELD(offset, NUMBER, partition),
    FIELD(offset, NUMBER, offset), FIELD(offset, NUMBER, start_offset),
    FIELD(offset, NUMBER, end_offset), FIELD(offset, NUMBER, member), FIELD(offset, NAME, client),
    FIELD(offset, NUMBER, open), FIELD(offset, NUMBER, failing), {0}};
static const struct listing_field queue_fields[] = {
    FIELD(queue, NAME, log), FIELD(queue, NUMBER, log_id), FIELD(queue, NUMBER, topic_id),
    JOBS(SUM, waiting), JOBS(SUM, open), JOBS(SUM, parked), JOBS(MAX, oldest_ms),
    FIELD(queue, SUM, failing), FIELD(queue, NUMBER, unchecked),
    FIELD(queue, SUM, dead_letters), FIELD(queue, NUMBER, lease_ms), FIELD(queue, NUMBER, attempts),
    FIELD(queue, FLAG, at_limit), FIELD(queue, FLAG, paused), FIELD(queue, FLAG, ordered), {0}};
static const struct listing_field txn_fields[] = {
    FIELD(txn, NAME, topic), FIELD(txn, NUMBER, topic_id), FIELD(txn, NUMBER, partitions),
    FIELD(txn, MAX, age_ms), {0}};
static const struct listing_field caller_fields[] = {
    FIELD(caller, NAME, client), FLOWS(produce), FLOWS(consume),
    FIELD(caller, RATE, requests_per_s), FIELD(caller, MAX, throttled_percent), {0}};
// clang-format on

static struct listing list_of(const struct inventory *v, enum inventory_list list) {
    const struct listing all[INVENTORY_LISTS] = {
        LISTING("topics", topic_fields, v->topics.items, v->topics.n),
        LISTING("groups", group_fields, v->groups.items, v->groups.n),
        LISTING("queues", queue_fields, v->queues.items, v->queues.n)};
    return all[list];
}

void inventory_document_renew(struct inventory_document *d, struct inventory *v) {
    for (enum inventory_list i = 0; i < INVENTORY_LISTS; i++) {
        const struct listing l = list_of(v, i);
        lag_history_add(&d->histories[i], l.rows, l.n, l.row_bytes, v->measured_ms);
    }
    inventory_free(d->inventory);
    d->inventory = v;
}

/* Appends a list like `l`, but with the rows in a buffer, which it frees. */
static void put_rows(struct buffer *out, struct listing l, struct buffer *rows,
                     const struct listing_query *q) {
    l.rows = rows->data;
    l.n = rows->size_bytes / l.row_bytes;
    out->failed |= rows->failed;
    listing_put(out, &l, q);
    buffer_free(rows);
}

/* Its groups have only their partitions and their lag in this topic. */
static void put_topic(struct buffer *out, const struct inventory *v,
                      const struct inventory_topic *t, const struct listing_query *q) {
    struct buffer logs = {0}, groups = {0}, queues = {0};
    size_t topic = (size_t)(t - v->topics.items);
    for (size_t i = 0; i < v->logs.n; i++)
        if (v->logs.items[i].topic == topic)
            buffer_append(&logs, &v->logs.items[i], sizeof *v->logs.items);
    for (size_t i = 0; i < v->groups.n; i++) {
        struct inventory_group g = v->groups.items[i];
        g.row.lag = g.partitions = 0;
        if (g.open != UINT64_MAX) g.open = g.failing = 0;
        for (size_t k = g.first_position; k < g.end_position; k++) {
            if (v->logs.items[v->positions.items[k].log].topic != topic) continue;
            g.row.lag += v->positions.items[k].lag;
            g.open += v->positions.items[k].n_open;
            g.failing += v->positions.items[k].n_failing;
            g.partitions++;
        }
        if (g.partitions) buffer_append(&groups, &g, sizeof g);
    }
    for (size_t i = 0; i < v->queues.n; i++)
        if (v->queues.items[i].topic_id == t->row.id)
            buffer_append(&queues, &v->queues.items[i], sizeof *v->queues.items);
    put_rows(out, LISTING("partitions", log_fields, v->logs.items, 0), &logs, q);
    put_rows(out, list_of(v, INVENTORY_GROUPS), &groups, q);
    put_rows(out, list_of(v, INVENTORY_QUEUES), &queues, q);
}

static void put_group(struct buffer *out, const struct inventory *v,
                      const struct inventory_group *g, const struct listing_query *q) {
    struct buffer rows = {0};
    for (size_t k = g->first_position; k < g->end_position; k++) {
        const struct inventory_position *p = &v->positions.items[k];
        const struct inventory_log *log = &v->logs.items[p->log];
        const struct inventory_offset row = {
            .row = {.id = log->row.id, .name = log->row.name, .lag = p->lag},
            .topic = v->topics.items[log->topic].row.name,
            .topic_id = v->topics.items[log->topic].row.id,
            .partition = log->partition,
            .offset = p->offset < 0 ? UINT64_MAX : (uint64_t)p->offset,
            .start_offset = log->start_offset,
            .end_offset = log->end_offset,
            .member = p->member,
            .open = g->open == UINT64_MAX ? UINT64_MAX : p->n_open,
            .failing = g->open == UINT64_MAX ? UINT64_MAX : p->n_failing,
            .client = p->client};
        buffer_append(&rows, &row, sizeof row);
    }
    put_rows(
        out,
        (struct listing){"offsets", offset_fields, .row_bytes = sizeof(struct inventory_offset)},
        &rows, q);
}

/* Returns false if the query names no single row. */
static bool put_details(struct buffer *out, const struct inventory_document *d,
                        const struct listing_query *q) {
    static const char *const parameters[INVENTORY_LISTS] = {"topic", "group", "queue"};
    enum inventory_list i = 0;
    while (i < INVENTORY_LISTS && !q->get(q->user, parameters[i])) i++;
    if (i == INVENTORY_LISTS) return false;
    const struct listing l = list_of(d->inventory, i);
    const void *row = listing_find(&l, q->get(q->user, parameters[i]));
    if (!row) return true;
    json_open_object(out, "item");
    listing_put_row(out, &l, row);
    json_close_object(out);
    lag_history_json(&d->histories[i], ((const struct inventory_row *)row)->id,
                     d->inventory->measured_ms, "history", out);
    if (i == INVENTORY_TOPICS) put_topic(out, d->inventory, row, q);
    if (i == INVENTORY_GROUPS) put_group(out, d->inventory, row, q);
    return true;
}

/* Returns the id of the topic that has a log with this id or name, or 0. Alerts name logs. */
static uint64_t find_topic_of(const struct inventory *v, const char *search) {
    uint64_t id = listing_number(search, 0);
    for (size_t i = 0; search && i < v->logs.n; i++) {
        const struct inventory_log *log = &v->logs.items[i];
        if (log->row.id == id || (log->row.name && strcmp(log->row.name, search) == 0))
            return v->topics.items[log->topic].row.id;
    }
    return 0;
}

void inventory_document_put(const struct inventory_document *d, const struct listing_query *query,
                            struct buffer *out) {
    const struct inventory *v = d->inventory;
    json_open_object(out, NULL);
    if (v) json_number_member(out, "age_ms", clock_mono_ms() - v->measured_ms);
    if (v && !put_details(out, d, query)) {
        for (enum inventory_list i = 0; i < INVENTORY_LISTS; i++) {
            struct listing l = list_of(v, i);
            if (i == INVENTORY_TOPICS)
                l.found_id = find_topic_of(v, query->get(query->user, "search"));
            listing_put(out, &l, query);
        }
        if (v->txns.n)
            listing_put(out, &LISTING("transactions", txn_fields, v->txns.items, v->txns.n), query);
        listing_put(out, &LISTING("callers", caller_fields, v->callers.items, v->callers.n), query);
    }
    if (v) json_bool_member(out, "catches_up", !v->is_current);
    if (v) json_bool_member(out, "hides_names", !v->with_names);
    json_close_object(out);
    buffer_u8(out, '\n');
}
