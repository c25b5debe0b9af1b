/* group_record.h: the keys of the log that has Kafka's groups. The values are those of
 * messages.def.
 *
 *   GROUP 0       stored_group. `protocols` of a member has its named_bytes, without their count
 *   GROUP 0 LOG   stored_offset. It counts only while that log has this id
 *
 * A group that has only offsets is empty. */
#ifndef KAFKA_GROUP_RECORD_H
#define KAFKA_GROUP_RECORD_H

#include "kafka/messages.h"

#define GROUP_LOG "#kafka" /* no topic can have this name */

enum {
    GROUP_MAX_NAME_BYTES = 255, /* also of an instance, a protocol and its type */
    GROUP_MAX_MEMBERS = 2048,
    GROUP_MAX_BYTES = 1000000 /* of all members, so that one record has room for them */
};
enum group_state { GROUP_EMPTY, GROUP_PREPARING, GROUP_COMPLETING, GROUP_STABLE };
/* Returns Kafka's name for a state. */
const char *group_state_name(enum group_state state);
bool group_is_name(struct slice name);
/* Returns true if the members of a group with this type subscribe to topics. */
bool group_has_consumers(struct slice type);

struct group_record {
    struct slice name, log; /* with an empty log, `group` is valid; otherwise `offset` */
    struct kafka_stored_group group;
    struct kafka_stored_offset offset;
};
void group_record_put_key(struct buffer *out, struct slice name, struct slice log);
/* Decodes an entry. The results point into its bytes, and into the arena, which it frees first.
 * Returns false if the entry is malformed, or the arena has failed. */
bool group_record_decode(struct slice key, struct slice value, struct kafka_arena *arena,
                         struct group_record *record);

#endif
