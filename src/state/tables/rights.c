#include "state/tables/rights.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/array.h"

struct rights *rights_new(size_t n) {
    struct rights *t = malloc(sizeof *t + n * sizeof(void *));
    if (t) *t = (struct rights){.refs = 1};
    return t;
}

struct rights *rights_ref(struct rights *t) {
    if (t) (void)atomic_fetch_add(&t->refs, 1);
    return t;
}

void rights_unref(struct rights *t) {
    if (!t || atomic_fetch_sub(&t->refs, 1) > 1) return;
    for (size_t i = 0; i < t->n; i++)
        if (atomic_fetch_sub(&t->items[i]->refs, 1) == 1) free(t->items[i]);
    free(t);
}

/* ---- Changes */

static bool is_of_same_user(const struct right *a, const struct right *b) {
    return a->key.size_bytes == b->key.size_bytes &&
           memcmp(a->key.data, b->key.data, a->key.size_bytes - 1) == 0;
}

static void share(struct rights *t, struct right *entry) {
    (void)atomic_fetch_add(&entry->refs, 1);
    if (entry->key.data[0] == RIGHT_CREDENTIAL) {
        bool is_first = t->n_names == 0 || !is_of_same_user(t->items[t->n - 1], entry);
        t->n_names += is_first;
        t->n_users += !right_is_mark(entry) && (is_first || right_is_mark(t->items[t->n - 1]));
    } else if (right_is_quota(entry)) {
        t->n_quotas++;
    } else if (entry->key.data[0] == RIGHT_GROUP_SETTING) {
        t->n_settings++;
    } else {
        t->n_acls++;
    }
    t->n_unconfirmed += right_is_unconfirmed(t, entry);
    t->items[t->n++] = entry;
}

bool rights_add(struct rights *t, const struct right *entry) {
    const struct slice key = entry->key, value = entry->value;
    struct right *copy = malloc(sizeof *copy + key.size_bytes + value.size_bytes);
    if (!copy) return false;
    *copy = (struct right){.is_anonymous = entry->is_anonymous,
                           .seq = entry->seq,
                           .since_seq = entry->since_seq,
                           .key = {copy->bytes, key.size_bytes},
                           .value = {copy->bytes + key.size_bytes, value.size_bytes}};
    memcpy(copy->bytes, key.data, key.size_bytes);
    memcpy(copy->bytes + key.size_bytes, value.data, value.size_bytes);
    share(t, copy);
    return true;
}

struct rights *rights_apply(const struct rights *t, uint64_t seq, const struct log_record *record) {
    struct right change = {.is_anonymous = record->flags & LOG_ANONYMOUS, .seq = seq};
    size_t n = rights_count(t), n_changes = 0, at = 0;
    for (struct slice rest = record->kept; access_change_next(&rest, &change.key, &change.value);)
        n_changes++;
    struct rights *next = rights_new(n + n_changes);
    if (!next) return NULL;
    next->seq = seq;
    next->confirmed_seq = max_u64(t ? t->confirmed_seq : 0, change.is_anonymous ? 0 : record->seq);
    for (struct slice rest = record->kept; access_change_next(&rest, &change.key, &change.value);) {
        int order = 1;
        while (at < n && (order = slice_compare(t->items[at]->key, change.key)) < 0)
            share(next, t->items[at++]);
        change.since_seq = order == 0 ? t->items[at++]->since_seq : seq;
        if (change.value.size_bytes == 0 || rights_add(next, &change)) continue;
        rights_unref(next);
        return NULL;
    }
    while (at < n) share(next, t->items[at++]);
    return next;
}

/* ---- Searches */

/* Compares only as much of a key as `more` has. */
static int compare_part(const struct right *entry, size_t skip_bytes, struct slice more) {
    size_t size_bytes = min_u64(entry->key.size_bytes - skip_bytes, more.size_bytes);
    return slice_compare((struct slice){entry->key.data + skip_bytes, size_bytes}, more);
}

struct right_range rights_narrow(const struct rights *t, struct right_range range,
                                 struct slice more) {
    size_t first = range.first;
    ARRAY_SKIP_WHILE(first, range.end, compare_part(t->items[first], range.skip_bytes, more) < 0);
    size_t end = first;
    if (first < range.end && compare_part(t->items[first], range.skip_bytes, more) == 0)
        ARRAY_SKIP_WHILE(end, range.end, compare_part(t->items[end], range.skip_bytes, more) == 0);
    return (struct right_range){first, end, range.skip_bytes + more.size_bytes};
}

struct right *rights_find(const struct rights *t, struct slice key) {
    const struct right_range found = rights_narrow(t, rights_all(t), key);
    struct right *entry = found.first < found.end ? t->items[found.first] : NULL;
    return entry && entry->key.size_bytes == key.size_bytes ? entry : NULL;
}
