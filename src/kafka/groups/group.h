/* group.h: the members of one group, in Kafka's classic protocol. A state machine without I/O.
 *
 *   EMPTY        -> PREPARING   a member joins
 *   PREPARING    -> COMPLETING  all members have joined again, or their time is over: a generation
 *                               begins, and its leader computes the assignments
 *   COMPLETING   -> STABLE      the leader has sent them
 *   any          -> PREPARING   a member joins, leaves, falls silent, or changes its subscription
 *
 * The owner stores the group whenever it is dirty, and sends no reply before that is committed. */
#ifndef KAFKA_GROUPS_GROUP_H
#define KAFKA_GROUPS_GROUP_H

#include "kafka/errors.h"
#include "kafka/groups/group_record.h"

enum { GROUP_MAX_PROTOCOLS = 16, GROUP_LEAST_SESSION_MS = 1000, GROUP_MOST_SESSION_MS = 1800000 };

/* A JoinGroup or SyncGroup that waits. `wake` is called when its result may have changed. */
struct group_waiter {
    void (*wake)(struct group_waiter *waiter);
};

struct group_member {
    struct kafka_stored_member stored; /* its slices point into `bytes` */
    uint8_t *bytes;
    size_t size_bytes;
    uint64_t deadline_ms;        /* of its session, which does not end while it has a waiter */
    struct group_waiter *waiter; /* NULL: none */
    bool is_joining;
    bool owes_sync; /* no SyncGroup in this generation yet; the owner clears it for followers */
    bool is_new;    /* the client does not know its member id yet */
};

struct group_text {
    uint8_t size_bytes, data[GROUP_MAX_NAME_BYTES];
};
static inline struct slice group_text_slice(const struct group_text *text) {
    return (struct slice){text->data, text->size_bytes};
}

/* Begins as zeros. A pointer to a member is valid until the group changes. */
struct kafka_group {
    enum group_state state;
    int32_t generation;
    struct group_text type, protocol;
    struct group_member *members; /* the first one leads */
    size_t n, capacity, size_bytes;
    uint64_t earliest_ms, deadline_ms; /* for the end of PREPARING, or for each SyncGroup */
    uint16_t idle_hours;               /* the owner counts them; a join resets them */
    bool is_dirty;
    /* A static leader that resumes may not learn that it leads, and then does not watch the topics.
     * This is not stored: after a load, it is assumed for each static leader. */
    bool is_unwatched;
    bool has_resumed; /* a static member has resumed since the last kafka_group_review */
};
/* Frees the members, and wakes their waiters. */
void kafka_group_free(struct kafka_group *g);

/* Appends the stored form, and clears is_dirty. */
void kafka_group_encode(struct kafka_group *g, struct buffer *out);
/* Fills an empty group, and begins all its timers again. Returns false if out of memory. */
bool kafka_group_load(struct kafka_group *g, const struct kafka_stored_group *stored,
                      uint64_t now_ms);

/* Removes the members that have joined in another cluster. Returns true if there were any. */
bool kafka_group_drop_foreign(struct kafka_group *g, uint64_t cluster_id, uint64_t now_ms);

/* Finds a member. `instance` may be null. Returns UNKNOWN_MEMBER_ID or FENCED_INSTANCE_ID. */
enum kafka_error kafka_group_find(struct kafka_group *g, struct slice id, struct slice instance,
                                  struct group_member **member);
/* Calls kafka_group_find for a member of this generation, and renews its session. Also returns
 * ILLEGAL_GENERATION. */
enum kafka_error kafka_group_hear(struct kafka_group *g, struct slice id, struct slice instance,
                                  int64_t generation, uint64_t now_ms,
                                  struct group_member **member);

struct group_join {
    struct kafka_stored_member member; /* without an assignment */
    bool is_id_new;                    /* the owner has generated the member's id */
    struct slice type;
    struct group_waiter *waiter;
    bool skips_delay; /* an empty group does not wait for further members */
};
/* Adds or changes a member, which gets the waiter. Its result is ready when is_joining is false. */
enum kafka_error kafka_group_join(struct kafka_group *g, const struct group_join *join,
                                  uint64_t now_ms);
/* Takes the assignments from the leader of a group that is COMPLETING. */
enum kafka_error kafka_group_assign(struct kafka_group *g,
                                    const struct kafka_named_bytes *assignments, size_t n,
                                    uint64_t now_ms);
/* Gives a member a waiter, or none. A new waiter wakes the one that it replaces. */
void kafka_group_set_waiter(struct group_member *m, struct group_waiter *waiter, uint64_t now_ms);
/* Ends the wait of a member whose request has ended. Removes a member with is_new. */
void kafka_group_abandon(struct kafka_group *g, struct group_member *m, uint64_t now_ms);
/* Removes a member, which `instance` names if `id` is empty. Fails like kafka_group_find. */
enum kafka_error kafka_group_leave(struct kafka_group *g, struct slice id, struct slice instance,
                                   uint64_t now_ms);
/* Returns the number of partitions of a topic; 0: it does not exist. */
typedef size_t count_partitions_fn(const void *user, struct slice topic);
/* Begins a rebalance if a subscribed topic has grown or appeared, and the leader would not notice.
 * Call it after a load, after a change of the topics, and when has_resumed is set. */
void kafka_group_review(struct kafka_group *g, count_partitions_fn *count, const void *user,
                        uint64_t now_ms);
/* Checks the timers. */
void kafka_group_tick(struct kafka_group *g, uint64_t now_ms);

/* Both read the `protocols` of a member. The first returns a NULL pointer for a missing name. */
struct slice kafka_find_protocol(struct slice protocols, struct slice name);
struct kafka_named_bytes kafka_first_protocol(struct slice protocols);
/* Returns what a member has sent for the protocol of the group; a NULL pointer if it lacks that. */
struct slice kafka_group_metadata(const struct kafka_group *g, const struct group_member *m);
/* Returns true unless it is certain that no member has subscribed to the topic. */
bool kafka_group_may_read(const struct kafka_group *g, struct slice topic);

#endif
