/* drops.h: what a leader does for each kind of log when records go: it logs the reason, and gives
 * up consumers that hold back too much. */
#ifndef CORE_CHECKPOINT_DROPS_H
#define CORE_CHECKPOINT_DROPS_H

#include "core/common/state.h"

/* Logs that the records up to `upto` go, unless a recent line about that log has the same reason
 * and settings. */
void drops_report(struct core *c, struct named_log *log, uint64_t upto,
                  enum retention_reason reason, struct retention_settings settings);
/* Returns the lowest hold_limit_bytes of the consumers that hold records up to `upto`, or
 * UINT64_MAX if none of them has a limit. */
uint64_t drops_least_hold_limit(const struct named_log *log, uint64_t upto);
/* Gives up each consumer that holds records up to `upto`, if they have more bytes than its
 * hold_limit_bytes. Returns true if any consumer exceeds its limit. Also moves a consumer of the
 * default log past `upto` if it holds only control records. */
bool drops_limit_holders(struct core *c, const struct named_log *log, uint64_t upto,
                         struct core_effects *fx);

#endif
