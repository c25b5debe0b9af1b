#include "kafka/groups/member_id.h"

#include <inttypes.h>
#include <stdio.h>

#include "record/config.h"

#define CLUSTER_FORMAT "@%016" PRIx64

struct member_id member_id_make(struct slice name, uint64_t random, uint64_t cluster_id) {
    struct member_id id;
    size_t n = 0, most = min_u64(name.size_bytes, MEMBER_ID_NAME_BYTES);
    for (; n < most && name.data[n] >= ' ' && name.data[n] <= '~'; n++)
        id.text[n] = (char)name.data[n];
    (void)snprintf(id.text + n, sizeof id.text - n, "-%016" PRIx64 CLUSTER_FORMAT, random,
                   cluster_id);
    return id;
}

/* An id without a cluster is from version 0.6. Only later versions mark an adoption, so such an id
 * precedes the adoption of a marked cluster. */
bool member_id_is_foreign(struct slice id, uint64_t cluster_id) {
    char own[MEMBER_ID_NUMBER_BYTES + 1];
    if (id.size_bytes < MEMBER_ID_NUMBER_BYTES) return false;
    const uint8_t *last = id.data + id.size_bytes - MEMBER_ID_NUMBER_BYTES;
    if (*last != '@') return config_has_adopted(cluster_id);
    (void)snprintf(own, sizeof own, CLUSTER_FORMAT, cluster_id);
    return memcmp(last, own, MEMBER_ID_NUMBER_BYTES) != 0;
}
