/* partitions.h: the partitions that a request names, and their state as of a read index. That state
 * includes all that was acknowledged before the request, also on a member that no longer leads. */
#ifndef SERVER_KAFKA_TOPICS_PARTITIONS_H
#define SERVER_KAFKA_TOPICS_PARTITIONS_H

#include "server/kafka/topics/topics.h"

struct partition {
    struct slice topic;         /* null: the request has an id that no topic has */
    struct kafka_uuid topic_id; /* zero: the request has only the name */
    uint64_t index;
    const char *log;        /* may be NULL after an error */
    const void *in;         /* its items in the request and in the reply */
    void *out;              /* its partition_index is set already */
    enum kafka_error error; /* the first error of the partition */
    /* The rest is set by a read index, unless there is an error. */
    uint64_t log_id, start_offset, end_offset;
    uint64_t stable_offset;   /* of the stable place, or else the end at that time */
    uint64_t end_seq;         /* a seq from which the next record has end_offset */
    uint64_t archived_offset; /* the records before it have moved to the archive */
    uint64_t size_bytes;      /* of its blocks and keys on this member */
    int64_t leader_epoch;     /* -1: none */
    bool is_held;             /* a named consumer keeps the log from being deleted */
    bool only_compacts;
    struct watch watch;
};
struct partitions {
    struct partition *items;
    size_t n;
    struct partition **scattered; /* replaces `items` for the partitions of a fetch session */
};
static inline struct partition *partitions_at(struct partitions list, size_t i) {
    return list.scattered ? list.scattered[i] : &list.items[i];
}

/* Returns the offset up to which a consumer can read: with read_committed, the last stable one. */
static inline uint64_t partitions_readable_end(const struct partition *p, bool reads_committed) {
    return reads_committed ? min_u64(max_u64(p->stable_offset, p->start_offset), p->end_offset)
                           : p->end_offset;
}

/* Where a TOPIC of messages.def has its fields, in bytes. */
struct topic_layout {
    size_t topic_bytes, name_at, partitions_at, partition_bytes, index_at;
};
#define TOPIC_LAYOUT(t)                                                                            \
    ((struct topic_layout){sizeof *(t), offsetof(__typeof__(*(t)), name),                          \
                           offsetof(__typeof__(*(t)), partitions), sizeof *(t)->partitions.items,  \
                           offsetof(__typeof__(*(t)->partitions.items), partition_index)})
/* Lists the partitions in the TOPIC array `from` of a request, and fills the array `to` of its
 * reply. Sets the error of each one whose name is invalid, or for which the client lacks the right.
 * Evaluates to false if the request has failed. */
#define PARTITIONS_LIST(r, from, to, operation, list)                                              \
    (KAFKA_FILL(&(r)->arena, to, (from).n) &&                                                      \
     partitions_list(r, (from).n, (from).items, TOPIC_LAYOUT((from).items), (to).items,            \
                     TOPIC_LAYOUT((to).items), operation, list))
bool partitions_list(struct request *r, size_t n_topics, const void *from, struct topic_layout in,
                     void *to, struct topic_layout out, enum acl_operation operation,
                     struct partitions *list);
/* Sets the log and the error of a partition with a topic and an index, as PARTITIONS_LIST does. */
void partitions_name(struct request *r, struct partition *p, enum acl_operation operation);
/* Returns true if the request's `topics` has the log, and sets log_id. Otherwise sets the error. */
bool partitions_find_log(const struct request *r, struct partition *p);
/* Sets the error of all partitions that have none. */
void partitions_fail(struct partitions list, enum kafka_error error);
/* Sets the error of a partition after its read index, if the client has sent another epoch. */
void partitions_check_epoch(struct partition *p, int64_t current_leader_epoch);
/* Returns true if the client has that right to the log. Otherwise logs a refusal. */
bool partitions_permit(struct request *r, const char *log, enum acl_operation operation);
/* Checks DESCRIBE for a log that the request has not named. A refusal reaches no client. */
bool partitions_may_know(struct request *r, const char *log);

enum index_flag {
    INDEX_TOPICS = 1,   /* sets `topics` of the request */
    INDEX_APPLIED = 2,  /* waits until the store has all records up to the index */
    INDEX_HOLDERS = 4,  /* sets is_held */
    INDEX_WATCHES = 8,  /* begins the watch of each partition. The handler must end them */
    INDEX_BRIEFLY = 16, /* fails before a member that is cut off closes its port */
    INDEX_RECENT =
        32 /* may omit the round, and then sets has_recent_index (core/requests/reads.h) */
};
/* Continues with `next` after a read index. If that fails, the request has its `refusal`, and the
 * partitions have NOT_LEADER. A partition without a log has UNKNOWN_TOPIC. */
enum step partitions_index(struct request *r, struct partitions list, unsigned flags,
                           step_fn *next);
/* Continues with `next` after a read index that sets `topics`. Retries for the time of an election,
 * and then continues without `topics`. */
enum step partitions_await_topics(struct request *r, step_fn *next);
/* Works like partitions_await_topics, but retries longer, and then closes the connection, so that
 * its client asks another member. An unfit member closes it much earlier (entrance.h). */
enum step partitions_index_topics(struct request *r, step_fn *next);

#endif
