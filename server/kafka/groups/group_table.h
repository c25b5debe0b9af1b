/* group_table.h: all groups and their offsets, as of the end of a leader's log. Each change is also
 * queued as a record for GROUP_LOG. Not thread-safe. */
#ifndef SERVER_KAFKA_GROUPS_GROUP_TABLE_H
#define SERVER_KAFKA_GROUPS_GROUP_TABLE_H

#include "kafka/group.h"
#include "server/kafka/topics/topics.h"

enum {
    GROUPS_MAX = 16384,
    GROUPS_MAX_BYTES = 64 << 20,
    GROUPS_OFFSETS_BYTES = 48 << 20,   /* above it, only members are added, so that groups go on */
    GROUPS_MAX_METADATA_LENGTH = 4096, /* of an offset, in characters */
    GROUPS_MAX_IDLE_HOURS = 7 * 24,
    GROUPS_GUARD_MS = 45000 /* the usual session of a member */
};
#define GROUPS_ARE_FULL                                                                            \
    "the cluster has 16384 groups, or 48 MiB of their members and offsets: delete unused groups"

struct group_offset {
    struct slice log; /* followed by a NUL */
    struct kafka_stored_offset is;
};
/* The values of the table's committed_bytes from which the records of a group are committed. */
struct group_marks {
    uint64_t members_bytes, offsets_bytes;
};
struct named_group {
    struct slice name; /* must be the first field, like `log` of an offset */
    struct kafka_group group;
    struct group_offset **offsets; /* sorted by their logs */
    size_t n_offsets, capacity;
    size_t counted_bytes; /* of its members */
    uint64_t used_ms;     /* or the end of its last idle hour */
    /* Until this time or the next join, only members may commit. Some clients that lose their
     * membership commit their positions as outsiders, even those from before a restore. */
    uint64_t guarded_ms;
    struct group_marks marks;
};

/* Begins as zeros, except for cluster_id. */
struct group_table {
    uint64_t cluster_id;
    struct named_group **groups; /* sorted by their names */
    size_t n, capacity, size_bytes;
    struct buffer queue;      /* of the records that are not committed; `failed`: drop the table */
    uint64_t committed_bytes; /* of all records that have left the queue */
    struct group_marks deleted; /* the highest marks of all deleted groups */
    bool needs_review;          /* a static member has resumed */
};
/* Frees the groups, and wakes their waiters. */
void group_table_free(struct group_table *t);
/* Fills an empty table from the store, without the members that have joined in another cluster.
 * Waits for the disk. */
replog_status group_table_load(struct group_table *t, struct store *store, uint64_t now_ms,
                               replog_error *err);

/* Both return NULL if there is none. */
struct named_group *group_table_find(const struct group_table *t, struct slice name);
const struct group_offset *group_table_offset(const struct named_group *g, struct slice log);
/* Finds or adds a group with a valid name. Returns NULL at a limit, or if out of memory. */
struct named_group *group_table_add(struct group_table *t, struct slice name, uint64_t now_ms);
/* Returns true if a request names a member from another cluster, and then guards its group. */
bool group_table_guard(struct group_table *t, struct slice name, struct slice member,
                       uint64_t now_ms);
/* Follows each change of a group's members. */
void group_table_note(struct group_table *t, struct named_group *g);
/* Commits an offset. Returns false at the limit, or if out of memory. */
bool group_table_commit(struct group_table *t, struct named_group *g, struct slice log,
                        const struct kafka_stored_offset *offset, uint64_t now_ms);
/* Deletes an offset, if it exists. */
void group_table_forget(struct group_table *t, struct named_group *g, struct slice log);
void group_table_delete(struct group_table *t, struct named_group *g);

/* Checks the timers of all groups, and deletes those that have been empty for too long. */
void group_table_tick(struct group_table *t, uint64_t now_ms);
/* Deletes the offsets of deleted logs. `topics` has the logs as of `seq`, so the offsets of logs
 * that were created after `seq` stay. */
void group_table_prune(struct group_table *t, const struct topics *topics, uint64_t seq);

/* Calls kafka_group_review for all groups, and clears needs_review. */
void group_table_review(struct group_table *t, const struct topics *topics, uint64_t now_ms);

/* Returns the marks of a group, which need not exist. */
struct group_marks group_table_marks(const struct group_table *t, struct slice name);
/* Returns true if the queue is full, so that requests have to wait. */
bool group_table_is_behind(const struct group_table *t);
/* Adds the first queued records to a block, and returns their size in the queue. */
size_t group_table_fill(const struct group_table *t, struct block_builder *b);
/* Removes them after their commit. */
void group_table_committed(struct group_table *t, size_t size_bytes);

#endif
