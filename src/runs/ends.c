/* Keeps the ends in a hash table with open addressing. */
#include "runs/ends.h"

#include "base/check.h"
#include "base/hash.h"
#include "state/entries/history.h"

enum { FIRST_SLOTS = 16 };

/* The number of slots in the blob is a power of two. The blob's size_bytes is the size of the slots
 * that have a key. */
struct end_slot {
    uint16_t value_bytes;
    uint8_t key_bytes, seq[8];
    uint8_t bytes[1 + REPLOG_MAX_NAME_BYTES + HISTORY_MAX_STATE_BYTES];
};

_Static_assert(HISTORY_MAX_STATE_BYTES <= UINT16_MAX, "for value_bytes");

static size_t count_slots(const struct blob *ends) {
    return ends ? ends->capacity / sizeof(struct end_slot) : 0;
}

static struct end_slot *slot_at(const struct blob *ends, size_t i) {
    return (struct end_slot *)(void *)ends->data + (i & (count_slots(ends) - 1));
}

static struct slice key_of(const struct end_slot *slot) {
    return (struct slice){slot->bytes, slot->key_bytes};
}

static struct slice value_of(const struct end_slot *slot) {
    return (struct slice){slot->bytes + slot->key_bytes, slot->value_bytes};
}

/* Returns the slot with that key, or the free slot where the key belongs. */
static struct end_slot *find(const struct blob *ends, struct slice key) {
    for (size_t i = hash64(key.data, key.size_bytes);; i++) {
        struct end_slot *slot = slot_at(ends, i);
        if (slot->key_bytes == 0 || slice_compare(key_of(slot), key) == 0) return slot;
    }
}

static void put(struct blob *ends, struct slice key, uint64_t seq, struct slice value) {
    struct end_slot *slot = find(ends, key);
    CHECK(key.size_bytes + value.size_bytes <= sizeof slot->bytes);
    if (slot->key_bytes == 0) ends->size_bytes += sizeof *slot;
    slot->key_bytes = (uint8_t)key.size_bytes;
    slot->value_bytes = (uint16_t)value.size_bytes;
    put_u64(slot->seq, seq);
    memcpy(slot->bytes, key.data, key.size_bytes);
    if (value.size_bytes) memcpy(slot->bytes + key.size_bytes, value.data, value.size_bytes);
}

static void rebuild(struct blob **ends, size_t n_slots) {
    struct blob *old = *ends;
    *ends = blob_new(n_slots * sizeof(struct end_slot));
    CHECK_MEMORY(*ends);
    memset((*ends)->data, 0, (*ends)->capacity);
    (*ends)->size_bytes = 0;
    for (size_t i = 0; i < count_slots(old); i++)
        if (slot_at(old, i)->value_bytes)
            put(*ends, key_of(slot_at(old, i)), get_u64(slot_at(old, i)->seq),
                value_of(slot_at(old, i)));
    blob_unref(old);
}

bool run_ends_is_key(struct slice key) {
    return key.size_bytes > 1 && key.data[0] == HISTORY_CATALOG &&
           !memchr(key.data, 0, key.size_bytes);
}

void run_ends_set(struct blob **ends, struct slice key, uint64_t seq, struct slice value) {
    if (value.size_bytes == 0 && !run_ends_get(*ends, key, &seq, &(struct slice){0})) return;
    if (!*ends || (*ends)->size_bytes > (*ends)->capacity / 4 * 3)
        rebuild(ends, *ends ? 2 * count_slots(*ends) : FIRST_SLOTS);
    else if (!blob_is_ours(*ends))
        rebuild(ends, count_slots(*ends));
    put(*ends, key, seq, value);
}

bool run_ends_get(const struct blob *ends, struct slice key, uint64_t *seq, struct slice *value) {
    const struct end_slot *slot = ends && run_ends_is_key(key) ? find(ends, key) : NULL;
    if (!slot || slot->value_bytes == 0) return false;
    *seq = get_u64(slot->seq);
    *value = value_of(slot);
    return true;
}

void run_ends_put_all(const struct blob *ends, struct store_batch *batch) {
    for (size_t i = 0; i < count_slots(ends); i++) {
        const struct end_slot *slot = slot_at(ends, i);
        if (slot->value_bytes)
            store_batch_add(batch, STORE_LOG_PUT, get_u64(slot->seq), key_of(slot), value_of(slot));
    }
}
