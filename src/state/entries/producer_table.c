/* Stores the producers, and finds them in memory by id and by last use.
 *
 * The slots are an array. A link is the number of a slot plus 1, and 0 ends a list. */
#include "state/entries/producer_table.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/clock.h"
#include "base/error.h"

enum { KIND = 'p', KEY_BYTES = 5, BUCKETS = PRODUCER_SLOTS / 4 };

struct producer_entry {
    struct known_producer known;
    uint32_t next_in_bucket, older, newer;
};

struct producer_table {
    struct producer_entry *slots;
    size_t n, capacity;
    uint64_t seed;
    uint32_t oldest, newest;
    uint32_t buckets[BUCKETS];
};

void producer_table_store(struct store_batch *b, const uint8_t producer[PRODUCER_BYTES],
                          uint64_t seq) {
    uint8_t key[KEY_BYTES] = {KIND};
    put_u32(key + 1, __builtin_bswap32(producer_slot(producer)));
    store_batch_add(b, STORE_LOG_PUT, seq, (struct slice){key, sizeof key},
                    (struct slice){producer, PRODUCER_BYTES});
}

/* ---- The table in memory */

static size_t bucket_of(const struct producer_table *t, uint64_t id, uint64_t log_id) {
    uint64_t state = t->seed ^ id;
    state = rng_next(&state) ^ log_id;
    return rng_next(&state) % BUCKETS;
}

static void link_slot(struct producer_table *t, uint32_t link) {
    struct producer_entry *s = &t->slots[link - 1];
    uint32_t *first = &t->buckets[bucket_of(t, s->known.state.id, s->known.state.log_id)];
    s->next_in_bucket = *first;
    *first = link;
    s->older = t->newest;
    s->newer = 0;
    *(t->newest ? &t->slots[t->newest - 1].newer : &t->oldest) = link;
    t->newest = link;
}

static void unlink_slot(struct producer_table *t, uint32_t link) {
    const struct producer_entry *s = &t->slots[link - 1];
    uint32_t *at = &t->buckets[bucket_of(t, s->known.state.id, s->known.state.log_id)];
    while (*at != link) at = &t->slots[*at - 1].next_in_bucket;
    *at = s->next_in_bucket;
    *(s->older ? &t->slots[s->older - 1].newer : &t->oldest) = s->newer;
    *(s->newer ? &t->slots[s->newer - 1].older : &t->newest) = s->older;
}

void producer_table_free(struct producer_table *t) {
    if (t) free(t->slots);
    free(t);
}

size_t producer_table_count(const struct producer_table *t) {
    return t->n;
}

const struct known_producer *producer_table_at(const struct producer_table *t, size_t slot) {
    return &t->slots[slot].known;
}

const struct known_producer *producer_table_find(const struct producer_table *t, uint64_t id,
                                                 uint64_t log_id) {
    for (uint32_t link = t->buckets[bucket_of(t, id, log_id)]; link;) {
        const struct producer_entry *s = &t->slots[link - 1];
        if (s->known.state.id == id && s->known.state.log_id == log_id) return &s->known;
        link = s->next_in_bucket;
    }
    return NULL;
}

const struct known_producer *producer_table_oldest(const struct producer_table *t) {
    return producer_table_at(t, t->oldest - 1);
}

bool producer_table_put(struct producer_table *t, const struct known_producer *producer) {
    uint32_t slot = producer->state.slot;
    if (slot < t->n)
        unlink_slot(t, slot + 1);
    else if (ARRAY_GROW(t->slots, t->n, t->capacity))
        t->n++;
    else
        return false;
    t->slots[slot].known = *producer;
    link_slot(t, slot + 1);
    return true;
}

/* ---- Loading */

static replog_status add_entry(struct producer_table *t, const struct store_op *entry,
                               replog_error *err) {
    if (entry->value.size_bytes != PRODUCER_BYTES || producer_slot(entry->value.data) != t->n)
        return error_set(err, REPLOG_DATA_LOSS, "the store lacks the producer in slot %zu", t->n);
    if (!ARRAY_GROW(t->slots, t->n, t->capacity)) return error_no_memory(err, "the producers");
    t->slots[t->n++].known =
        (struct known_producer){producer_decode(entry->value.data), entry->seq};
    return REPLOG_OK;
}

struct use {
    uint64_t seq;
    uint32_t link;
};

static int compare_uses(const void *a, const void *b) {
    uint64_t x = ((const struct use *)a)->seq, y = ((const struct use *)b)->seq;
    return (x > y) - (x < y);
}

static replog_status link_all(struct producer_table *t, replog_error *err) {
    struct use *uses = calloc(t->n + 1, sizeof *uses);
    if (!uses) return error_no_memory(err, "the producers");
    for (uint32_t i = 0; i < t->n; i++) uses[i] = (struct use){t->slots[i].known.seq, i + 1};
    qsort(uses, t->n, sizeof *uses, compare_uses);
    for (size_t i = 0; i < t->n; i++) link_slot(t, uses[i].link);
    free(uses);
    return REPLOG_OK;
}

static replog_status fill(struct producer_table *t, struct store *store, replog_error *err) {
    static const uint8_t bounds[] = {KIND, KIND + 1};
    const struct store_range range = {
        .from = {bounds, 1}, .to = {bounds + 1, 1}, .is_of_logs = true};
    struct store_scan *scan;
    struct store_op entry;
    uint64_t applied_seq;
    replog_status status = store->ops->scan_open(store, &range, &scan, &applied_seq, err);
    if (status != REPLOG_OK) return status;
    while (status == REPLOG_OK && (status = store->ops->scan_next(scan, &entry, err)) == REPLOG_OK)
        status = add_entry(t, &entry, err);
    store->ops->scan_close(scan);
    return status == REPLOG_NOT_FOUND ? link_all(t, err) : status;
}

void producer_table_load(struct store *store, struct producer_load *load) {
    struct producer_table *t = calloc(1, sizeof *t);
    if (t) t->seed = load->seed;
    load->error.status =
        t ? fill(t, store, &load->error) : error_no_memory(&load->error, "the producers");
    load->table = load->error.status == REPLOG_OK ? t : NULL;
    if (!load->table) producer_table_free(t);
}
