/* share_table.h: the coordinator's table of share groups, with their members, sessions and queues.
 * Sessions and leases end with the leader; the rest is stored. Running out of memory ends the
 * process, as for all jobs. Not thread-safe. */
#ifndef SERVER_KAFKA_GROUPS_SHARE_TABLE_H
#define SERVER_KAFKA_GROUPS_SHARE_TABLE_H

#include "core/jobs/job_shares.h"
#include "kafka/groups/group_record.h"
#include "kafka/groups/share_settings.h"
#include "server/kafka/groups/table_type.h"

enum { SHARES_MAX_BYTES = 64 << 20 }; /* without their jobs */
#define SHARES_ARE_FULL                                                                             \
    "the cluster has 16384 share groups, or 64 MiB of their members and partitions: delete unused " \
    "groups"

/* The jobs of one group in one partition. */
struct share_pair {
    struct share_group *group;
    uint64_t log_id;
    struct share_queue queue;
    int64_t n_partitions;      /* see stored_share */
    uint64_t settings_version; /* of the queue's policy */
    /* The journal's committed_bytes from which its first, and its last record is committed. */
    uint64_t placed_bytes, saved_bytes;
    uint64_t reader;     /* the request that reads for it now; 0: none */
    uint64_t retry_ms;   /* no dead letter is written before this time */
    unsigned n_refusals; /* of its next dead letter */
    bool is_wanted;      /* requests have to look again after that read, or the next change */
    bool is_busy;        /* it has memory for jobs */
    TAILQ_ENTRY(share_pair) of_busy;
    char log[];
};

struct share_member {
    struct slice id; /* must be the first field */
    struct kafka_stored_share_member stored;
    uint64_t end_ms; /* of its membership, without a further heartbeat */
    size_t size_bytes;
};

/* A partition, as the requests of sessions name it. */
struct share_place {
    struct kafka_uuid topic_id;
    int64_t index;
};
struct share_session {
    struct slice member; /* must be the first field */
    uint64_t token;      /* of its leases */
    uint64_t connection; /* its number; the session ends with it */
    int64_t epoch;       /* of its next request */
    struct share_place *places;
    size_t n_places;
    size_t turn; /* the place at which the next fetch begins */
};

/* A request that waits for jobs of a group. */
struct share_wait {
    LIST_ENTRY(share_wait) link;
    struct connection *c; /* NULL: it does not wait */
};

#define SHARE_ARRAY(type)                                                                          \
    struct {                                                                                       \
        struct type **items;                                                                       \
        size_t n, capacity;                                                                        \
    }
struct share_group {
    struct slice name; /* must be the first field */
    int64_t epoch;
    struct share_settings settings;
    SHARE_ARRAY(share_member) members;
    SHARE_ARRAY(share_session) sessions;
    SHARE_ARRAY(share_pair) pairs; /* sorted by the ids of their logs */
    LIST_HEAD(, share_wait) waits;
};

struct share_table {
    struct journal *journal;
    atomic_bool *has_letters; /* set by the owner; raised when a job is parked. May be NULL */
    SHARE_ARRAY(share_group) groups;
    TAILQ_HEAD(, share_pair) busy;
    size_t size_bytes, n_jobs;
    uint64_t last_token;
    uint64_t second_ms; /* when the work of each second was last done */
};
extern const struct table_type share_table_type;

struct job_time share_time(uint64_t now_ms);
static inline bool share_table_has_room(const struct share_table *t, size_t more_bytes) {
    return t->size_bytes + more_bytes <= SHARES_MAX_BYTES;
}

/* ---- Groups and members. Functions that find or add return NULL if they cannot. */

struct share_group *share_table_find(const struct share_table *t, struct slice name);
struct share_group *share_table_add(struct share_table *t, struct slice name);
void share_table_delete(struct share_table *t, struct share_group *g);
/* Takes the settings, unless the group has later ones. */
void share_group_configure(struct share_group *g, const struct share_settings *s);
static inline enum group_state share_group_state(const struct share_group *g) {
    return g->members.n ? GROUP_STABLE : GROUP_EMPTY;
}

struct share_member *share_table_member(const struct share_group *g, struct slice id);
/* Adds or replaces a member. `stored` may point into the old one. */
struct share_member *share_table_put_member(struct share_table *t, struct share_group *g,
                                            struct slice id,
                                            const struct kafka_stored_share_member *stored);
void share_table_remove_member(struct share_table *t, struct share_group *g, struct slice id);
/* Raises the epoch of a group, and returns it. */
int64_t share_table_next_epoch(struct share_table *t, struct share_group *g);

/* ---- Queues */

/* Gives the queue the settings of its group, if these are known. */
struct share_pair *share_table_pair(const struct share_group *g, uint64_t log_id);
/* Adds or replaces a queue, which begins at that offset. */
struct share_pair *share_table_place(struct share_table *t, struct share_group *g, const char *log,
                                     uint64_t log_id, uint64_t offset, int64_t n_partitions);
/* Returns true if the group had a queue of the topic before that got this partition. first_id is
 * the log id of its first partition. */
bool share_group_precedes(const struct share_group *g, uint64_t first_id, const char *log,
                          uint64_t log_id);
/* Returns false if the group has no queue for that log. */
bool share_table_forget(struct share_table *t, struct share_group *g, uint64_t log_id);
/* Stores the changes of a queue, and wakes the requests that need them. Must follow each use. */
void share_table_note(struct share_table *t, struct share_pair *pair);

/* ---- Sessions */

struct share_session *share_table_session(const struct share_group *g, struct slice member);
struct share_session *share_table_open(struct share_table *t, struct share_group *g,
                                       struct slice member, uint64_t connection);
/* Replaces the places of a session by a copy. Returns false at the limit. */
bool share_table_set_places(struct share_table *t, struct share_session *s,
                            const struct share_place *places, size_t n);
/* Ends the session of a member, if it has one, and releases its records: with SHARE_RETURN if the
 * member has closed it, or else with SHARE_RELEASE. */
void share_table_close(struct share_table *t, struct share_group *g, struct slice member,
                       enum share_use use, uint64_t now_ms);
void share_table_disconnect(struct share_table *t, uint64_t connection, uint64_t now_ms);

void share_group_wait(struct share_group *g, struct share_wait *wait, struct connection *c);
void share_wait_end(struct share_wait *wait);

#endif
