/* upgrade.h: the feature level of the cluster. */
#ifndef CORE_CLUSTER_UPGRADE_H
#define CORE_CLUSTER_UPGRADE_H

#include "core/common/state.h"

/* Returns true if the feature level is in force. Ask this before you write a record or send a
 * message that needs a level (record/levels.h). */
bool upgrade_has_level(const struct core *c, uint32_t level);
/* Returns `leader_level` of struct replica_view. */
uint32_t upgrade_leader_level(const struct core *c);
void upgrade_load(struct core *c);
/* Saves the level that the leader needs, and sends hellos after changes. */
void upgrade_tick(struct core *c, struct core_effects *fx);
void upgrade_saved(struct core *c, uint32_t level, struct core_effects *fx);
/* Permits records up to that level in this directory, unless they are permitted already. */
void upgrade_save(struct core *c, uint32_t level, struct core_effects *fx);
/* Pledges the highest level that all these members support, and permits the records of a new
 * cluster. Called before they create it. */
void upgrade_save_common(struct core *c, const struct config *members, struct core_effects *fx);
/* Returns the feature level for the first CONFIG of a new cluster: the highest level that all
 * `members` permit. */
uint32_t upgrade_first_level(const struct core *c, const struct config *members);
/* Returns a connected member whose version knows no changes of the members, or NULL. */
const struct core_peer *upgrade_find_old(struct core *c);

/* Starts raising the cluster to a level that is on demand, if that is possible with all members.
 * Returns true while that is under way. Use it for a feature that can do without the level.
 * From LEVEL_PLEDGES on, this leader must have pledged it, so an upgraded cluster can go back. */
bool upgrade_invite(struct core *c, uint32_t level);

enum upgrade_gate { GATE_OPEN, GATE_WAIT, GATE_REFUSED };
/* Decides about a request that needs a level, and has the level raised if it is on demand.
 * GATE_REFUSED: it has failed the request. `feature` names the need in that error: "conditions", or
 * "the first named log" for a level on demand.
 *
 * A request with a wait `w` gets GATE_WAIT while the members prepare, and for some seconds while a
 * member without a pledge is absent: ask again at the next tick. If `w` is NULL, the request fails
 * with UNAVAILABLE in these cases, and its client retries. */
enum upgrade_gate upgrade_gate(struct core *c, uint32_t level, const char *feature, uint64_t token,
                               const struct wait *w, struct core_effects *fx);

/* Returns true if all members support a level, according to their last hellos or to a pledge. */
bool upgrade_is_supported(const struct core *c, uint32_t level);
/* Returns true if all members support packed blocks, and only `replog upgrade` can permit them. */
bool upgrade_is_due(const struct core *c);
/* Does the same as upgrade_invite, for packed blocks. */
bool upgrade_invite_packs(struct core *c);
/* Does the same as upgrade_gate, for a log with a compression. */
enum upgrade_gate upgrade_gate_packs(struct core *c, const struct wait *w, struct core_effects *fx);
/* Works like upgrade_gate, for `large` in the CONFIG. */
enum upgrade_gate upgrade_gate_large(struct core *c, uint64_t token, const struct wait *w,
                                     struct core_effects *fx);

/* Carries out CORE_EV_UPGRADE. */
void upgrade_request(struct core *c, const struct core_event *event, struct core_effects *fx);

/* Raises the level in `next` if all members are ready for it. Otherwise returns false, and
 * prepares them if possible. Also returns true if the CONFIG has to be written again. */
bool upgrade_raise(struct core *c, struct config *next);
/* Returns the lowest feature level that every member's directory must permit; 0 means 1. */
uint32_t upgrade_needed(const struct core *c);
/* Returns true, and the reason in `text`, if a member does not support the level in force. */
bool upgrade_is_too_old(const struct core *c, const struct peer_hello *h, char *text, size_t size);

#endif
