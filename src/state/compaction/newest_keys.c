#include "state/compaction/newest_keys.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/hash.h"

struct key_slot {
    struct hash128 hash;
    uint64_t end_offset; /* after the key's newest record; 0: the slot is free */
};

/* A quarter of the slots stays free, so that searches are short, and end. */
static size_t room_of(size_t n_slots) {
    return n_slots * 3 / 4;
}

static struct key_slot *slot_of(const struct newest_keys *t, struct hash128 hash) {
    for (size_t i = hash.low % t->n_slots;; i = i + 1 < t->n_slots ? i + 1 : 0) {
        struct key_slot *s = &t->slots[i];
        if (!s->end_offset || (s->hash.low == hash.low && s->hash.high == hash.high)) return s;
    }
}

size_t newest_keys_bytes(const struct newest_keys *t) {
    return t->n_slots * sizeof *t->slots;
}

size_t newest_keys_count(const struct newest_keys *t, uint64_t first_offset) {
    size_t n = 0;
    for (size_t i = 0; i < t->n_slots; i++) n += t->slots[i].end_offset > first_offset;
    return n;
}

bool newest_keys_resize(struct newest_keys *t, uint64_t first_offset, uint64_t n_keys,
                        uint64_t max_bytes) {
    struct newest_keys next = {.n = newest_keys_count(t, first_offset),
                               .n_slots =
                                   min_u64(n_keys + n_keys / 3 + 2, max_bytes / sizeof *t->slots),
                               .seed = t->slots ? t->seed : random_u64(),
                               .last_seq = t->last_seq};
    if (next.n >= room_of(next.n_slots)) return false;
    next.slots = calloc(next.n_slots, sizeof *next.slots);
    if (!next.slots) return false;
    for (size_t i = 0; t->slots && i < t->n_slots; i++)
        if (t->slots[i].end_offset > first_offset) *slot_of(&next, t->slots[i].hash) = t->slots[i];
    free(t->slots);
    *t = next;
    return true;
}

bool newest_keys_note(struct newest_keys *t, const replog_record *r, uint64_t offset) {
    if (!record_has_key(r)) return true;
    if (!t->slots) return false;
    const struct hash128 hash = hash128(r->key, r->key_bytes, t->seed);
    struct key_slot *s = slot_of(t, hash);
    if (!s->end_offset && t->n == room_of(t->n_slots)) return false;
    t->n += !s->end_offset;
    *s = (struct key_slot){hash, max_u64(s->end_offset, offset + 1)};
    t->last_seq = max_u64(t->last_seq, r->seq);
    return true;
}

bool newest_keys_replace(const struct newest_keys *t, struct slice key, uint64_t offset) {
    return t->n && slot_of(t, hash128(key.data, key.size_bytes, t->seed))->end_offset > offset + 1;
}

void newest_keys_free(struct newest_keys *t) {
    free(t->slots);
    *t = (struct newest_keys){0};
}
