/* Keeps the recent keys in two hash tables with open addressing. New keys enter the young table.
 * When that is full and the old table is no longer needed, the young table replaces the old
 * table. */
#include "core/requests/recent_keys.h"

#include <stdlib.h>
#include <string.h>

#include "base/hash.h"

enum { FIRST_SLOTS = 1024 };
#define DELETED UINT64_MAX

struct key_slot {
    struct hash128 key;
    uint64_t seq;        /* 0: free */
    uint64_t expires_us; /* DELETED for a DELETE */
};

struct table {
    struct key_slot *slots;
    size_t n, n_slots; /* n_slots is a power of two, or 0 */
    size_t n_records;
};

struct recent_keys {
    struct table young, old;
    size_t table_records; /* from this size on, the young table may replace the old table */
    uint64_t seed, begin_seq, end_seq;
    uint64_t young_seq; /* the young table has the keys of all records after this seq */
};

static struct key_slot *find(const struct table *t, struct hash128 key) {
    size_t at = (size_t)key.low & (t->n_slots - 1);
    while (t->slots[at].seq &&
           (t->slots[at].key.low != key.low || t->slots[at].key.high != key.high))
        at = (at + 1) & (t->n_slots - 1);
    return &t->slots[at];
}

static bool grow(struct table *t) {
    struct table bigger = *t;
    bigger.n_slots = t->n_slots ? 2 * t->n_slots : FIRST_SLOTS;
    bigger.slots = calloc(bigger.n_slots, sizeof *bigger.slots);
    if (!bigger.slots) return false;
    for (size_t i = 0; i < t->n_slots; i++)
        if (t->slots[i].seq) *find(&bigger, t->slots[i].key) = t->slots[i];
    free(t->slots);
    *t = bigger;
    return true;
}

struct recent_keys *recent_keys_new(uint64_t begin_seq, size_t table_records, uint64_t seed) {
    struct recent_keys *r = calloc(1, sizeof *r);
    if (!r) return NULL;
    r->table_records = table_records;
    r->seed = seed;
    r->begin_seq = r->end_seq = r->young_seq = begin_seq;
    return r;
}

void recent_keys_free(struct recent_keys *r) {
    if (!r) return;
    free(r->young.slots);
    free(r->old.slots);
    free(r);
}

uint64_t recent_keys_begin_seq(const struct recent_keys *r) {
    return r->begin_seq;
}

uint64_t recent_keys_end_seq(const struct recent_keys *r) {
    return r->end_seq;
}

bool recent_keys_add(struct recent_keys *r, uint64_t log, const replog_record *record,
                     uint64_t expires_us) {
    struct table *t = &r->young;
    if (record->key_bytes == 0) return true;
    if (t->n_records + r->old.n_records >= RECENT_KEYS_TABLES * r->table_records) return false;
    if (2 * (t->n + 1) > t->n_slots && !grow(t)) return false;
    struct hash128 key = hash128(record->key, record->key_bytes, r->seed ^ log);
    struct key_slot *slot = find(t, key);
    if (!slot->seq) t->n++;
    t->n_records++;
    *slot =
        (struct key_slot){key, record->seq, record->op == REPLOG_OP_DELETE ? DELETED : expires_us};
    return true;
}

void recent_keys_cover(struct recent_keys *r, uint64_t seq) {
    r->end_seq = seq;
}

bool recent_keys_find(const struct recent_keys *r, uint64_t log, struct slice key,
                      struct key_version *found) {
    const struct table *tables[] = {&r->young, &r->old};
    struct hash128 hash = hash128(key.data, key.size_bytes, r->seed ^ log);
    for (int i = 0; i < 2; i++) {
        const struct key_slot *slot = tables[i]->n_slots ? find(tables[i], hash) : NULL;
        if (!slot || !slot->seq) continue;
        *found = slot->expires_us == DELETED ? (struct key_version){0}
                                             : (struct key_version){slot->seq, slot->expires_us};
        return true;
    }
    return false;
}

void recent_keys_release(struct recent_keys *r, uint64_t seq) {
    if (r->young.n_records < r->table_records || r->young_seq > seq) return;
    free(r->old.slots);
    r->old = r->young;
    r->young = (struct table){0};
    r->begin_seq = r->young_seq;
    r->young_seq = r->end_seq;
}
