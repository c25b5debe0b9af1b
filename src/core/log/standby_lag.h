/* standby_lag.h: measures the acknowledged records that a standby may lack, as a time. */
#ifndef CORE_LOG_STANDBY_LAG_H
#define CORE_LOG_STANDBY_LAG_H

#include "core/common/state.h"

/* Takes a message of the leader that has its time. */
void standby_lag_follow(struct core *c, const struct peer_msg *msg);
void standby_lag_tick(struct core *c);
/* Returns the lag of a standby in ms, or UINT64_MAX if it is unknown or its store is being filled.
 * Only the leader and the standby itself know it. */
uint64_t standby_lag_ms(const struct core *c, uint64_t incarnation);

#endif
