/* newest_keys.h: the newest offset of each key in a range of a compacted log that has no key-value
 * view. A key is known by a hash of 128 bits with a random seed, so its size does not matter.
 *
 * The table takes only visible and cleanable records (compaction.h). It may lack any of them: a
 * replaced record then stays longer. Not thread-safe. */
#ifndef STATE_COMPACTION_NEWEST_KEYS_H
#define STATE_COMPACTION_NEWEST_KEYS_H

#include "record/block.h"

/* Begins as zeros, without room for a key. */
struct newest_keys {
    struct key_slot *slots;
    size_t n, n_slots;
    uint64_t seed;
    uint64_t last_seq; /* the highest seq that it has taken */
};

/* Returns false if a record has no key, not even the empty one. */
static inline bool record_has_key(const replog_record *r) {
    return r->key_bytes > 0 || (block_extras_of(r).flags & EXTRA_EMPTY_KEY);
}

size_t newest_keys_bytes(const struct newest_keys *t);
/* Counts the keys whose newest record lies at first_offset or later. */
size_t newest_keys_count(const struct newest_keys *t, uint64_t first_offset);
/* Keeps only these keys, in a new table with room for n_keys, or else of max_bytes. Changes nothing
 * and returns false if that would have no room for a further key, or if out of memory. */
bool newest_keys_resize(struct newest_keys *t, uint64_t first_offset, uint64_t n_keys,
                        uint64_t max_bytes);
/* Takes a record, unless it has no key. Returns false if the table has no room for its key. */
bool newest_keys_note(struct newest_keys *t, const replog_record *r, uint64_t offset);
/* Returns true if the table has a record with that key after that offset. */
bool newest_keys_replace(const struct newest_keys *t, struct slice key, uint64_t offset);
/* Sets *t to zeros. */
void newest_keys_free(struct newest_keys *t);

#endif
