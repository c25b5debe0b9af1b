/* positions.h: carries the committed offsets of groups from one topic to its copy. Another source
 * than replog can fill the list with positions_add. */
#ifndef CLIENT_CLI_TOPICS_POSITIONS_H
#define CLIENT_CLI_TOPICS_POSITIONS_H

#include "client/cli/topics/shares.h"

#define POSITIONS_OTHER_TYPE                                                                       \
    "it is a share group on one side only: delete it in the target with 'replog group delete'"

struct position {
    struct slice group, metadata;
    uint64_t partition, offset;
    bool is_shared; /* the offset is the start of a share group, and `metadata` has its settings */
};

/* The positions in one topic. Those of a group are neighbours. Begins as zeros. */
struct positions {
    struct position *items;
    size_t n, capacity;
    struct kafka_arena texts;
    /* The results of positions_commit */
    uint64_t n_groups; /* that have all their positions */
    uint64_t n_ahead;  /* positions that were further on in the target, and have stayed */
};
void positions_free(struct positions *all);

/* Adds a copy of a position. RESOURCE_EXHAUSTED: out of memory, or too many positions. */
replog_status positions_add(struct positions *all, struct position p, replog_error *err);
/* Returns the settings of a share group as the metadata of its positions. Null: no memory. */
struct slice positions_pack(const struct share_values *values, struct kafka_arena *arena);
/* Adds the positions in a topic of all groups that the client may read. */
replog_status positions_fetch(struct positions *all, replog_client *client, uint32_t timeout_ms,
                              const char *topic, replog_error *err);
/* Commits the positions without leader epochs, and reads them back. Moves no group backwards, so it
 * can be repeated. Likewise, a share group keeps the settings that it has in the target. Goes on
 * after a group that has members or lacks a grant, and then returns the first such error. */
replog_status positions_commit(struct positions *all, replog_client *client, uint32_t timeout_ms,
                               const char *topic, replog_error *err);

#endif
