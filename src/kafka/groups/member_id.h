/* member_id.h: the ids of the members of groups. An id names the cluster that has issued it:
 *
 *   NAME-RANDOM@CLUSTER   both numbers have 16 hexadecimal digits
 *   NAME-RANDOM           from version 0.6
 *
 * So every leader recognises the members from before a restore or a recovery. Their positions may
 * lie in records that were undone, and whose offsets are used again. */
#ifndef KAFKA_GROUPS_MEMBER_ID_H
#define KAFKA_GROUPS_MEMBER_ID_H

#include "base/bytes.h"

enum { MEMBER_ID_NAME_BYTES = 128, MEMBER_ID_NUMBER_BYTES = 17 /* with its separator */ };

struct member_id {
    char text[MEMBER_ID_NAME_BYTES + 2 * MEMBER_ID_NUMBER_BYTES + 1];
};
/* Returns a new id. Keeps the name up to its first character that is not printable ASCII. */
struct member_id member_id_make(struct slice name, uint64_t random, uint64_t cluster_id);
/* Returns true if another cluster has issued the id. */
bool member_id_is_foreign(struct slice id, uint64_t cluster_id);

#endif
