/* copy_groups.h: gives the copy of a topic or a log the offsets of the source's groups. The
 * functions use the clients of `c`, and leave their errors in c->err. */
#ifndef CLIENT_CLI_TOPICS_COPY_GROUPS_H
#define CLIENT_CLI_TOPICS_COPY_GROUPS_H

#include "client/cli/copy/copy_state.h"
#include "client/cli/topics/positions.h"

/* Adds the positions in a topic. Call it before the records, so that the copy has all that a group
 * has read. */
replog_status copy_groups_fetch(struct copy *c, struct positions *all, const char *topic);
/* Refuses groups that have members in the target. */
replog_status copy_groups_check(struct copy *c, const struct positions *all);
/* Converts the positions in a partition to offsets of its copy, which `c` has made. */
void copy_groups_fit(const struct copy *c, struct positions *all, uint64_t partition);
/* Does the same for a copy that has the offsets of the source up to end_offset. */
void copy_groups_limit(struct positions *all, uint64_t partition, uint64_t end_offset);
replog_status copy_groups_commit(struct copy *c, struct positions *all, const char *topic);

#endif
