/* group_table.h: the coordinator's table of all groups and their offsets. Not thread-safe. */
#ifndef SERVER_KAFKA_GROUPS_GROUP_TABLE_H
#define SERVER_KAFKA_GROUPS_GROUP_TABLE_H

#include "kafka/groups/mixed_group.h"
#include "server/kafka/groups/table_type.h"

enum { GROUPS_GUARD_MS = 45000 }; /* the usual session of a member */
#define GROUPS_ARE_FULL                                                                            \
    "the cluster has 16384 groups, or 48 MiB of their members and offsets: delete unused groups"

struct group_offset {
    struct slice log; /* followed by a NUL */
    struct kafka_stored_offset stored;
};
/* Returns true if an offset needs more room than `old`, which may be NULL. */
static inline bool group_offset_grows(const struct group_offset *old,
                                      const struct kafka_stored_offset *offset) {
    return !old || offset->metadata.size_bytes > old->stored.metadata.size_bytes;
}

/* The values of the journal's committed_bytes from which the records of a group are committed. */
struct group_marks {
    uint64_t members_bytes, offsets_bytes;
};
struct named_group {
    struct slice name; /* must be the first field, like `log` of an offset */
    struct kafka_group group;
    struct consumer_group consumers; /* at most one of the two has members */
    struct group_offset **offsets;   /* sorted by their logs */
    size_t n_offsets, capacity;
    struct group_hold **holds; /* the logs with offsets in open transactions; sorted likewise */
    size_t n_holds, holds_capacity;
    size_t counted_bytes; /* of its members */
    uint64_t used_ms;     /* the group's last use, or the end of its last idle hour */
    /* Until this time or the next join, only members may commit. Some clients that lose their
     * membership commit their positions as outsiders, even those from before a restore. */
    uint64_t guarded_ms;
    struct group_marks marks;
};

static inline bool group_is_classic(const struct named_group *g) {
    return g->consumers.stored.epoch == 0;
}
static inline bool group_is_empty(const struct named_group *g) {
    return g->group.state == GROUP_EMPTY && g->consumers.n_members == 0;
}
static inline enum group_state group_state_of(const struct named_group *g) {
    return group_is_classic(g) ? g->group.state : consumer_group_state(&g->consumers);
}

struct group_table {
    struct journal *journal;
    uint64_t cluster_id;
    uint64_t retention_ms;       /* of an idle group with offsets; set by the owner */
    struct named_group **groups; /* sorted by their names */
    size_t n, capacity, size_bytes;
    struct group_marks deleted; /* the highest marks of all deleted groups */
    bool needs_review;          /* a static member has resumed, or a mixed group needs one */
};
extern const struct table_type group_table_type;

/* Both return NULL if the group or the offset does not exist. */
struct named_group *group_table_find(const struct group_table *t, struct slice name);
const struct group_offset *group_table_offset(const struct named_group *g, struct slice log);
/* Finds or adds a group with a valid name. Returns NULL at a limit, or if out of memory. */
struct named_group *group_table_add(struct group_table *t, struct slice name, uint64_t now_ms);
/* Sets guarded_ms of a group, which it adds if necessary. */
void group_table_begin_guard(struct group_table *t, struct slice name, uint64_t now_ms);
/* Returns true if a request names a member from another cluster, and then guards its group. */
bool group_table_guard(struct group_table *t, struct slice name, struct slice member,
                       uint64_t now_ms);
/* Queues the changed records of a group, and counts its size. Call it after changing members. */
void group_table_note(struct group_table *t, struct named_group *g);
/* Calls group_table_note, after it has made a group classic if only such members remain. */
void group_table_note_consumers(struct group_table *t, struct named_group *g, uint64_t now_ms);
/* Returns the catalog for the groups of KIP-848. It borrows `topics`. */
struct topic_catalog group_table_catalog(const struct group_table *t, const struct topics *topics);
/* Ends the guard after a join, and gives the group the protocol of its members. Call it before
 * group_table_note. */
void group_table_note_join(struct group_table *t, struct named_group *g, uint64_t now_ms);
/* Commits an offset. Returns false at the limit, or if out of memory. */
bool group_table_commit(struct group_table *t, struct named_group *g, struct slice log,
                        const struct kafka_stored_offset *offset, uint64_t now_ms);
/* Deletes an offset, if it exists. */
void group_table_forget(struct group_table *t, struct named_group *g, struct slice log);
void group_table_delete(struct group_table *t, struct named_group *g);

/* Returns the marks of a group, which need not exist. */
struct group_marks group_table_marks(const struct group_table *t, struct slice name);

/* ---- Offsets in open transactions. Each keeps its group, and counts towards the table's size. */

/* Notes a pending offset. Returns false at the limit of groups, or if out of memory. */
bool group_table_hold(struct group_table *t, const struct kafka_pending_offset *o, uint64_t now_ms);
/* Undoes group_table_hold. With `commits`, stores the offset, unless a later one is stored. */
void group_table_release(struct group_table *t, const struct kafka_pending_offset *o, bool commits);
/* Deletes the pending offsets for a log. Returns true if any existed: txn_table_drop_deleted must
 * then follow, as after the deletion of a group with pending offsets. */
bool group_table_forget_pending(struct named_group *g, struct slice log);
/* Returns true if an open transaction may change the offset. `g` may be NULL. */
bool group_table_is_held(const struct named_group *g, struct slice log);
/* Returns the rank (stored.def) for a plain commit; a pending offset adds 1. `g` may be NULL. */
int64_t group_table_last_rank(const struct named_group *g, struct slice log);
/* Returns an upper bound for the size of a pending offset, in memory and in a record. */
size_t group_table_pending_bytes(const struct kafka_pending_offset *o);

#endif
