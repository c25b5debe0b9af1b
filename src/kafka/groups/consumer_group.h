/* consumer_group.h: the members of one group, in the protocol of KIP-848. A state machine without
 * I/O.
 *
 * A change of members, subscriptions or partitions raises the group's epoch. An assignment then
 * gives each partition a target. Members approach their targets with their own heartbeats:
 *
 *   1. A member is asked to give up its partitions that have another target.
 *   2. When it has confirmed that, it takes the epoch of the assignment.
 *   3. It gets each partition of its target as soon as that has no owner.
 *
 * Members of the classic protocol can have seats, too (mixed_group.h).
 *
 * After each call, the caller stores the dirty seats and then the group, and sends no reply before
 * they are committed. Every prefix of these records can be loaded. */
#ifndef KAFKA_GROUPS_CONSUMER_GROUP_H
#define KAFKA_GROUPS_CONSUMER_GROUP_H

#include "kafka/groups/assignor.h"
#include "kafka/errors.h"

enum {
    CONSUMER_SESSION_MS = 45000,
    CONSUMER_MAX_TOPICS = 4096,        /* of one subscription, so that one record has room */
    CONSUMER_MAX_NAMES_BYTES = 200000, /* likewise; includes the `protocols` of a classic member */
    CONSUMER_GROUP_MAX_BYTES = 8 << 20 /* of all members, without their partitions */
};
enum { EPOCH_JOINS = 0, EPOCH_LEAVES = -1, EPOCH_PAUSES = -2 /* a static member will return */ };

struct group_consumer {
    struct kafka_stored_consumer stored; /* without topics; its slices point into `bytes` */
    uint8_t *bytes;                      /* NULL: the seat is free */
    struct claim {
        struct group_topic *topic;
        size_t index;
    } * claims; /* sorted; at least the partitions with this member as owner or target */
    size_t n_claims, capacity;
    uint64_t session_end_ms, revocation_end_ms; /* the latter is 0 without a pending revocation */
    uint64_t request_end_ms;  /* a classic member owes a JoinGroup or SyncGroup; 0: it does not */
    uint64_t matched_version; /* for the caller: identifies the source of `matches` */
    bool is_dirty;
    bool is_informed; /* this coordinator has sent the member its present assignment */
};

/* Begins as zeros. A pointer to a member is valid until the group changes. */
struct consumer_group {
    struct kafka_stored_consumer_group stored; /* epoch 0: no member has ever joined */
    struct group_consumer *seats;              /* seat 1 is the first */
    size_t n_seats, seats_capacity, n_members, n_classic;
    struct group_topic **topics; /* sorted by their names */
    size_t n_topics, topics_capacity, n_partitions;
    size_t members_bytes, topics_bytes;
    uint64_t catalog_version, next_assignment_ms;
    bool is_reviewed; /* `topics` agrees with catalog_version */
    bool is_dirty;
    bool failed; /* out of memory: store nothing, and free the group */
};
void consumer_group_free(struct consumer_group *g);

/* The topics of the cluster. */
struct topic_catalog {
    /* Returns the number of partitions, or 0 for no topic. Sets the log id of partition 0. */
    size_t (*find)(const void *user, struct slice name, uint64_t *log_id);
    const void *user;
    uint64_t version; /* rises with each change */
    bool is_full;     /* the group may take no further partitions */
};

struct consumer_heartbeat {
    /* A null slice, a rebalance_ms of -1 and ASSIGNOR_NONE mean "unchanged". */
    struct kafka_stored_consumer member;
    const uint64_t *owned; /* sorted results of consumer_partition_key; NULL: unchanged */
    size_t n_owned;
};
static inline uint64_t consumer_partition_key(uint64_t log_id, uint64_t index) {
    return log_id << 16 | (uint16_t)index;
}
/* Lets a member join, go on or leave. Sets *member if it succeeds; NULL: the member has left. */
enum kafka_error consumer_group_heartbeat(struct consumer_group *g,
                                          const struct consumer_heartbeat *heartbeat,
                                          const struct topic_catalog *catalog, uint64_t now_ms,
                                          struct group_consumer **member);
void consumer_group_remove(struct consumer_group *g, struct group_consumer *m);
/* Follows the catalog without a heartbeat. is_reviewed stays false if that is not due yet. */
void consumer_group_review(struct consumer_group *g, const struct topic_catalog *catalog,
                           uint64_t now_ms);
void consumer_group_renew(struct group_consumer *m, uint64_t now_ms);
/* Removes the members whose session, or time for a revocation or a request, is over. */
void consumer_group_tick(struct consumer_group *g, uint64_t now_ms);

/* Finds a member, by `instance` unless that is empty. Returns UNKNOWN_MEMBER_ID, or else
 * FENCED_INSTANCE_ID if *member has another id. */
enum kafka_error consumer_group_find(const struct consumer_group *g, struct slice id,
                                     struct slice instance, struct group_consumer **member);
/* Returns the member after `m`, or the first one for NULL; NULL at the end. */
struct group_consumer *consumer_group_next(const struct consumer_group *g,
                                           const struct group_consumer *m);
/* Returns true if `epoch` is the member's, or if it has owned the partition since then. */
bool consumer_group_may_commit(const struct consumer_group *g, const struct group_consumer *m,
                               int64_t epoch, struct slice topic, uint64_t index);
/* Returns true if the members still have a deleted topic with this name, instead of log_id. */
bool consumer_group_has_predecessor(const struct consumer_group *g, struct slice topic,
                                    uint64_t log_id);
bool consumer_group_subscribes(const struct consumer_group *g, struct slice topic);
/* Returns true if the member's next heartbeat would give it a partition, or take one. */
bool consumer_group_has_news(const struct consumer_group *g, const struct group_consumer *m);
/* Returns the log id by which the group knows a topic, or 0. */
uint64_t consumer_group_topic_id(const struct consumer_group *g, struct slice topic);
enum group_state consumer_group_state(const struct consumer_group *g);
/* Returns the assignor that most members ask for. */
enum assignor consumer_group_assignor(const struct consumer_group *g);

/* The next two fill a new group. A heartbeat that joins must follow. */
enum kafka_error consumer_group_adopt(struct consumer_group *g, struct kafka_stored_consumer member,
                                      uint64_t now_ms);
/* Makes a member the owner and the target of the partitions that have no owner. Returns their
 * number, or -1 at a limit. */
int64_t consumer_group_give(struct consumer_group *g, const struct group_consumer *m,
                            const struct kafka_numbered_topic *topic,
                            const struct topic_catalog *catalog);

/* Returns the stored form of a member. Its arrays are in the arena, which may fail. */
struct kafka_stored_consumer consumer_group_describe(const struct consumer_group *g,
                                                     const struct group_consumer *m,
                                                     struct kafka_arena *arena);
/* Takes the next stored record, and begins its timers again. Returns false if it has removed the
 * member instead, because the member has joined in another cluster. */
bool consumer_group_load(struct consumer_group *g, const struct group_record *record,
                         uint64_t cluster_id, uint64_t now_ms);

#endif
