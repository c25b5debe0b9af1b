/* position.h: decides whether the offset of a commit still means a record of its partition. */
#ifndef SERVER_KAFKA_GROUPS_POSITION_H
#define SERVER_KAFKA_GROUPS_POSITION_H

#include "kafka/messages.h"
#include "state/tables/epochs.h"

/* Returns true if the offset may count records that a break has removed. `epochs` are those of the
 * partition. With has_predecessor, the group still owns a deleted topic of that name. Only the
 * leader epoch can then show that the offset belongs to the new one. */
bool position_is_void(const struct kafka_commit_partition *given, const struct epochs *epochs,
                      bool has_predecessor);

#endif
