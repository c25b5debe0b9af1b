/* group_record.h: the keys of the log that has Kafka's groups. The values are those of stored.def.
 *
 *   GROUP 0              stored_group. `protocols` of a member has its named_bytes, without a count
 *   GROUP 0 LOG          stored_offset. It counts only while that log has this id
 *   0 'g' GROUP 0        stored_consumer_group (KIP-848). The group also has an empty stored_group
 *   0 'g' GROUP 0 SEAT   stored_consumer. SEAT has two bytes, the high one first
 *   0 's' GROUP 0        stored_share_group
 *   0 's' GROUP 0 'm' ID stored_share_member
 *   0 's' GROUP 0 'p' ID stored_share. The id of its log has eight bytes, the high one first
 *
 * If a stored_group has members, the keys of KIP-848 are void: a change of the protocol was stored
 * in part. A group that has only offsets is empty. In keys that begin with NUL, the second byte is
 * a type, and their values begin with one byte for a version. */
#ifndef KAFKA_GROUPS_GROUP_RECORD_H
#define KAFKA_GROUPS_GROUP_RECORD_H

#include "kafka/messages.h"
#include "record/topic_names.h"

enum {
    GROUP_MAX_NAME_BYTES = 255, /* also of an instance, a protocol and its type */
    GROUP_MAX_MEMBERS = 2048,
    GROUP_MAX_BYTES = 1000000 /* of all members, so that one record has room for them */
};
/* The limits of all groups of a cluster. */
enum {
    GROUPS_MAX = 16384,
    GROUPS_MAX_BYTES = 64 << 20,
    GROUPS_OFFSETS_BYTES = 48 << 20,  /* above it, offsets cannot grow, but members can join */
    GROUPS_MAX_METADATA_LENGTH = 4096 /* of an offset, in characters */
};
enum group_state {
    GROUP_EMPTY,
    GROUP_PREPARING,
    GROUP_COMPLETING,
    GROUP_STABLE,
    GROUP_RECONCILING, /* this state and the next belong to KIP-848 */
    GROUP_ASSIGNING
};
enum assignor { ASSIGNOR_NONE, ASSIGNOR_UNIFORM, ASSIGNOR_RANGE };
enum partition_role {
    PARTITION_TARGET = 1,
    PARTITION_ASSIGNED = 2,
    PARTITION_REVOKED = 4, /* the member has not confirmed the revocation yet */
    PARTITION_OWNED = PARTITION_ASSIGNED | PARTITION_REVOKED
};

/* Returns the state of a consumer group after one more member. Begin with GROUP_EMPTY. */
enum group_state group_state_with(enum group_state state,
                                  const struct kafka_stored_consumer_group *group,
                                  const struct kafka_stored_consumer *member);
static inline bool slice_equals(struct slice a, struct slice b) {
    return slice_compare(a, b) == 0;
}
/* Returns true if a member of a group of KIP-848 uses the classic protocol. */
static inline bool consumer_is_classic(const struct kafka_stored_consumer *member) {
    return member->session_ms > 0;
}
/* Returns Kafka's name for a state. */
const char *group_state_name(enum group_state state);
bool group_is_name(struct slice name);
/* Returns true if the members of a group with this type subscribe to topics. */
bool group_has_consumers(struct slice type);

/* Takes the first name from `names` or `matches` of a consumer. Returns false at the end. */
bool group_next_name(struct slice *names, struct slice *name);
size_t group_count_names(struct slice names);

enum group_record_kind {
    RECORD_GROUP,
    RECORD_OFFSET,
    RECORD_CONSUMER_GROUP,
    RECORD_CONSUMER,
    RECORD_SHARE_GROUP,
    RECORD_SHARE_MEMBER,
    RECORD_SHARE
};
struct group_record {
    enum group_record_kind kind; /* names the valid one of the values */
    struct slice name, log;      /* only an offset has a log */
    size_t seat;                 /* only a consumer has one */
    struct kafka_stored_group group;
    struct kafka_stored_offset offset;
    struct kafka_stored_consumer_group consumer_group;
    struct kafka_stored_consumer consumer;
    struct slice id; /* of a share_member */
    uint64_t log_id; /* of a share */
    int version;     /* likewise */
    struct kafka_stored_share_group share_group;
    struct kafka_stored_share_member share_member;
    struct kafka_stored_share share;
};
/* Returns false if the key has a type that does not belong to groups. */
bool group_record_has_key(struct slice key);
/* Returns true for the keys of share groups among these. */
bool group_record_is_shared(struct slice key);
void group_record_put_key(struct buffer *out, const struct group_record *record);
void group_record_put_value(struct buffer *out, const struct group_record *record);
/* Decodes an entry. The results point into its bytes, and into the arena, which it frees first.
 * Returns false if the entry is malformed, or the arena has failed. */
bool group_record_decode(struct slice key, struct slice value, struct kafka_arena *arena,
                         struct group_record *record);

#endif
