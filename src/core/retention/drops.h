/* drops.h: what a leader does for each kind of log when records go: it logs the reason, and gives
 * up consumers that hold back too much. */
#ifndef CORE_RETENTION_DROPS_H
#define CORE_RETENTION_DROPS_H

#include "core/common/state.h"

/* Logs that the records up to `upto` go, unless a recent line about that log has the same reason
 * and settings. */
void drops_report(struct core *c, struct named_log *log, uint64_t upto,
                  enum retention_reason reason, struct retention_settings settings);
/* Gives up a consumer if held_bytes exceed its limit, and returns true in that case. An empty name
 * means the default log. */
bool drops_give_up(struct core *c, const char *log, const struct consumer *consumer,
                   uint64_t held_bytes, struct core_effects *fx);

#endif
