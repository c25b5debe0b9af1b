#include "kafka/groups/assignment.h"

#include <stdlib.h>

#include "base/array.h"
#include "record/topic_names.h"

static bool take_number(struct cursor *c, struct kafka_int32 *number) {
    return kafka_decode(&kafka_int32_type, 0, c, NULL, number);
}

static bool add_topic(struct assignments *all, struct cursor *c) {
    struct kafka_name topic;
    struct kafka_int32 left, index;
    if (!kafka_decode(&kafka_name_type, 0, c, NULL, &topic) || !take_number(c, &left)) return false;
    bool is_topic = topics_is_name(topic.name);
    while (left.value-- > 0) {
        all->failed |= !ARRAY_GROW(all->items, all->n, all->capacity);
        if (all->failed || !take_number(c, &index)) return false;
        if (is_topic && index.value >= 0 && index.value < REPLOG_MAX_LOGS)
            all->items[all->n++] =
                (struct assigned_partition){.topic = topic.name, .index = (uint64_t)index.value};
    }
    return true;
}

/* An assignment begins with a version, and an array of topics with their partitions. */
bool assignments_add(struct assignments *all, struct slice assignment) {
    struct cursor c = {.data = assignment.data, .size_bytes = assignment.size_bytes};
    struct kafka_int32 left = {0};
    size_t n = all->n;
    bool is_valid = cursor_bytes(&c, 2) && take_number(&c, &left);
    while (is_valid && left.value-- > 0) is_valid = add_topic(all, &c);
    if (!is_valid) all->n = n;
    return is_valid;
}

static int compare(const void *left, const void *right) {
    const struct assigned_partition *a = left, *b = right;
    int order = slice_compare(a->topic, b->topic);
    return order ? order : (a->index > b->index) - (a->index < b->index);
}

void assignments_sort(struct assignments *all) {
    if (all->n == 0) return;
    qsort(all->items, all->n, sizeof *all->items, compare);
    size_t n = 1;
    for (size_t i = 1; i < all->n; i++)
        if (compare(&all->items[n - 1], &all->items[i]) != 0) all->items[n++] = all->items[i];
    all->n = n;
}

const struct assigned_partition *assignments_find(const struct assignments *all,
                                                  struct assigned_partition wanted) {
    return all->n ? bsearch(&wanted, all->items, all->n, sizeof wanted, compare) : NULL;
}

/* ---- Members of KIP-848. Both forms have version 0, an array, and no data of an assignor. */

static void put_number(struct buffer *out, size_t number) {
    kafka_encode(&kafka_int32_type, 0, &(struct kafka_int32){(int64_t)number}, out);
}

void assignment_encode(const struct kafka_stored_consumer *m, enum partition_role role,
                       struct buffer *out) {
    size_t count_at = out->size_bytes + 2;
    int64_t n_topics = 0;
    buffer_append(out, (uint8_t[6]){0}, 6);
    for (size_t i = 0; i < m->topics.n; i++) {
        const struct kafka_stored_topic *t = &m->topics.items[i];
        const struct kafka_stored_partition *p = t->partitions.items;
        size_t n = 0;
        for (size_t k = 0; k < t->partitions.n; k++) n += (p[k].roles & role) != 0;
        if (n == 0) continue;
        n_topics++;
        kafka_encode(&kafka_name_type, 0, &(struct kafka_name){t->name}, out);
        put_number(out, n);
        for (size_t k = 0; k < t->partitions.n; k++)
            if (p[k].roles & role) put_number(out, (size_t)p[k].index);
    }
    put_number(out, 0);
    if (!out->failed) kafka_put(out->data + count_at, 4, n_topics);
}

void subscription_encode(const struct kafka_stored_consumer *m, struct buffer *out) {
    struct slice names = m->names, matches = m->matches;
    struct kafka_name topic;
    buffer_append(out, (uint8_t[2]){0}, 2);
    put_number(out, group_count_names(names) + group_count_names(matches));
    while (group_next_name(&names, &topic.name) || group_next_name(&matches, &topic.name))
        kafka_encode(&kafka_name_type, 0, &topic, out);
    put_number(out, 0);
}

/* ---- Members of the classic protocol */

/* Later versions only append fields. */
bool classic_decode(const struct kafka_type *type, struct slice bytes, struct kafka_arena *arena,
                    void *message) {
    struct cursor c = {.data = bytes.data, .size_bytes = bytes.size_bytes};
    const uint8_t *head = cursor_bytes(&c, 2);
    int64_t version = head ? kafka_get(head, 2) : -1;
    return version >= 0 &&
           kafka_decode(type, (int)min_u64((uint64_t)version, INT8_MAX - 1), &c, arena, message);
}

static int compare_names(const void *a, const void *b) {
    return slice_compare(((const struct kafka_name *)a)->name,
                         ((const struct kafka_name *)b)->name);
}

struct slice subscription_names(struct kafka_name *topics, size_t n, struct kafka_arena *arena) {
    size_t size_bytes = n;
    if (n > 0) qsort(topics, n, sizeof *topics, compare_names);
    for (size_t i = 0; i < n; i++)
        size_bytes += min_u64(topics[i].name.size_bytes, TOPICS_MAX_NAME_BYTES);
    uint8_t *bytes = kafka_allocate(arena, size_bytes, 1);
    struct slice names = {bytes, 0};
    for (size_t i = 0; bytes && i < n; i++) {
        const struct slice name = topics[i].name;
        if (!topics_is_name(name) || (i > 0 && !compare_names(&topics[i - 1], &topics[i])))
            continue;
        memcpy(bytes + names.size_bytes, name.data, name.size_bytes);
        names.size_bytes += name.size_bytes + 1;
    }
    return names;
}

bool classic_is_usual_assignor(struct slice protocol) {
    return slice_is(protocol, "range") || slice_is(protocol, "roundrobin") ||
           slice_is(protocol, "sticky") || slice_is(protocol, "cooperative-sticky");
}

/* ---- Filters */

static bool skip_partitions(struct cursor *c) {
    struct kafka_int32 n;
    return take_number(c, &n) && n.value >= 0 && cursor_bytes(c, 4 * (size_t)n.value);
}

bool assignment_filter(struct slice bytes, bool is_subscription, struct topic_filter filter,
                       struct buffer *out) {
    struct cursor c = {.data = bytes.data, .size_bytes = bytes.size_bytes};
    struct kafka_int32 left;
    struct kafka_name topic;
    size_t count_at = out->size_bytes + 2;
    int64_t n_kept = 0, n = 0;
    if (!cursor_bytes(&c, 2) || !take_number(&c, &left)) return false;
    buffer_append(out, (uint8_t[6]){0}, 6);
    for (; n < left.value; n++) {
        size_t from = c.offset;
        if (!kafka_decode(&kafka_name_type, 0, &c, NULL, &topic) ||
            (!is_subscription && !skip_partitions(&c)))
            break;
        if (!filter.keeps(filter.user, topic.name)) continue;
        buffer_append(out, bytes.data + from, c.offset - from);
        n_kept++;
    }
    put_number(out, 0);
    if (!out->failed) kafka_put(out->data + count_at, 4, n_kept);
    return n_kept < n;
}
