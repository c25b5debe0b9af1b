/* partitions.h: the partitions that a request names, and their state as of a read index. That state
 * includes all that was acknowledged before the request, also on a member that no longer leads. */
#ifndef SERVER_KAFKA_PARTITIONS_H
#define SERVER_KAFKA_PARTITIONS_H

#include "server/kafka/topics.h"

struct partition {
    struct slice topic;
    uint64_t index;
    const char *log;        /* may be NULL after an error */
    const void *in;         /* its items in the request and in the reply */
    void *out;              /* has its index already */
    enum kafka_error error; /* the first one */
    /* The rest is set by a read index, unless there is an error. */
    uint64_t log_id, start_offset, end_offset;
    uint64_t end_seq; /* a seq from which the next record has end_offset */
    bool is_held;     /* a consumer keeps it from being deleted */
    bool compacts;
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

/* Lists the partitions in the TOPIC array `from` of a request (messages.def), and fills the array
 * `to` of its reply. Sets the error of each one whose name is invalid, or for which the client
 * lacks `role`. Evaluates to false if the request has failed. */
#define PARTITIONS_LIST(r, from, to, role, list)                                                   \
    partitions_list(r, (struct kafka_array *)(void *)&(from),                                      \
                    sizeof *(from).items->partitions.items, (struct kafka_array *)(void *)&(to),   \
                    sizeof *(to).items->partitions.items, role, list)
bool partitions_list(struct request *r, const struct kafka_array *from, size_t in_bytes,
                     struct kafka_array *to, size_t out_bytes, enum role role,
                     struct partitions *list);
/* Sets the log and the error of a partition with a topic and an index, as PARTITIONS_LIST does. */
void partitions_name(struct request *r, struct partition *p, enum role role);
/* Sets the error of all partitions that have none. */
void partitions_fail(struct partitions list, enum kafka_error error);
/* Returns true if the client has that role for the log. Logs it otherwise. */
bool partitions_permit(struct request *r, const char *log, enum role role);

enum index_flag {
    INDEX_TOPICS = 1,  /* sets `topics` of the request */
    INDEX_APPLIED = 2, /* waits until the store has all records up to the index */
    INDEX_HOLDERS = 4, /* sets is_held */
    INDEX_WATCHES = 8, /* begins the watch of each partition. The handler must end them */
    INDEX_BRIEFLY = 16 /* fails before a member that is cut off closes its port */
};
/* Continues with `next` after a read index. If that fails, the request has its `refusal`, and the
 * partitions have NOT_LEADER. A partition without a log has UNKNOWN_TOPIC. */
enum step partitions_index(struct request *r, struct partitions list, unsigned flags,
                           step_fn *next);
/* Does the same for a request that only needs `topics`. Outlasts an election. */
enum step partitions_await_topics(struct request *r, step_fn *next);
/* Likewise, but waits longer, and then closes the connection, so that its client asks another
 * member. A member that knows that it cannot serve closes it much earlier (entrance.h). */
enum step partitions_index_topics(struct request *r, step_fn *next);

#endif
