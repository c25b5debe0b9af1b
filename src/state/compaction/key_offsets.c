#include "state/compaction/key_offsets.h"

#include <search.h>
#include <stdlib.h>

enum { NODE_BYTES = 48 }; /* that the tree and malloc add to an entry */

struct key_offset {
    struct slice key; /* must be the first field. Its bytes follow the entry */
    uint64_t offset;
};

static int compare(const void *a, const void *b) {
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

uint64_t *key_offsets_find(const struct key_offsets *map, struct slice key) {
    struct key_offset **found = tfind(&key, &map->root, compare);
    return found ? &(*found)->offset : NULL;
}

bool key_offsets_set(struct key_offsets *map, struct slice key, uint64_t offset) {
    struct key_offset *entry = malloc(sizeof *entry + key.size_bytes);
    if (!entry) return false;
    entry->key = (struct slice){memcpy(entry + 1, key.data, key.size_bytes), key.size_bytes};
    struct key_offset **found = tsearch(entry, &map->root, compare);
    if (found) (*found)->offset = offset;
    if (found && *found == entry)
        map->size_bytes += NODE_BYTES + sizeof *entry + key.size_bytes;
    else
        free(entry);
    return found != NULL;
}

void key_offsets_clear(struct key_offsets *map) {
    tdestroy(map->root, free);
    *map = (struct key_offsets){0};
}
