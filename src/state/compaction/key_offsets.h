/* key_offsets.h: a map from keys to offsets, for compaction. It compares whole keys, because a
 * collision of hashes would remove a record. Begins as zeros. Not thread-safe. */
#ifndef STATE_COMPACTION_KEY_OFFSETS_H
#define STATE_COMPACTION_KEY_OFFSETS_H

#include "base/bytes.h"

struct key_offsets {
    void *root;
    size_t size_bytes; /* an estimate of its memory; 0: the map is empty */
};
/* Returns the offset of a key, which the caller may change; NULL: the map lacks the key. */
uint64_t *key_offsets_find(const struct key_offsets *map, struct slice key);
/* Adds or changes a key. Returns false if out of memory. */
bool key_offsets_set(struct key_offsets *map, struct slice key, uint64_t offset);
/* Frees all keys, and leaves an empty map. */
void key_offsets_clear(struct key_offsets *map);

#endif
