/* members.h: the members, as the CONFIG records in the log list them. */
#ifndef CORE_COMMON_MEMBERS_H
#define CORE_COMMON_MEMBERS_H

#include "core/common/state.h"

/* Converts a CONFIG for the raft core, which knows members by their incarnations. The result may be
 * invalid (raft_members_are_valid). */
void members_to_raft(const struct config *config, struct raft_members *out);
/* Notes the CONFIG in a block that was added to the end of the log, and ends at seq. */
void members_added(struct core *c, uint64_t seq, const struct config *config);
/* Does the same for the members in the manifest, which no truncation undoes. */
void members_load(struct core *c, uint64_t seq, const struct config *config);
void members_truncate_tail(struct core *c, uint64_t keep_seq);
/* Replaces the address in the current CONFIG with the address that the member has announced. The
 * leader then writes a new CONFIG, so that members which start later find the address. */
void members_set_address(struct core *c, uint64_t incarnation, const char *address);
/* Returns the newest CONFIG that is certainly committed. */
const struct config_at *members_committed(const struct core *c);
/* Returns the number of a member, for people; 0 if it is unknown. */
uint64_t members_number(const struct core *c, uint64_t incarnation);
/* Writes the numbers of some members, such as "2, 3". `set` has a bit for each index in the current
 * CONFIG. */
void members_list(const struct core *c, uint32_t set, char *text, size_t size);
/* Returns true if such a set of members can elect a leader and commit records. */
bool members_are_quorum(const struct core *c, uint32_t set);
bool members_is_standby(const struct core *c, uint64_t incarnation);
/* Returns true if truncation has to wait for the checkpoint of this member. */
bool members_counts(const struct config_member *member);
/* Returns the last seq up to which the log may be trimmed while some members are being filled;
 * UINT64_MAX: no limit. */
uint64_t members_needed_limit(const struct core *c);

#endif
