/* space.h: decides who leads and which appends are accepted while disks are full. */
#ifndef CORE_CHECKPOINT_SPACE_H
#define CORE_CHECKPOINT_SPACE_H

#include "core/common/state.h"

enum {
    SPACE_LEAST_BYTES = 4 << 20,      /* of the reserve, which stay for truncations and deletions */
    SPACE_OVERDRAFT_BYTES = 256 << 10 /* that each user of the reserve may write even below that */
};

void space_changed(struct core *c, const struct core_event *event, struct core_effects *fx);
void space_tick(struct core *c, struct core_effects *fx);
/* Returns true if this member and a majority can still write `bytes`, if they use their
 * reserve_bytes. */
bool space_suffices(struct core *c, uint64_t bytes);
/* Returns the free space above the reserve, on the fullest disk of the members that are online. */
uint64_t space_least_spare_bytes(const struct core *c, bool with_standbys);

#endif
