/* default_log.h: applies the retention policy (state/tables/retention.h) to the default log. */
#ifndef CORE_CHECKPOINT_DEFAULT_LOG_H
#define CORE_CHECKPOINT_DEFAULT_LOG_H

#include "core/common/state.h"

/* Returns the last seq of the WAL that counts for retain_bytes. Named logs cause CHECKPOINT records
 * even while the default log is idle, and these must not push out its data. So the segments after
 * its last PUT or DELETE do not count, as long as it still has such a record. */
uint64_t default_log_counted_seq(const struct core *c);
/* Drops what may go now. Call it also after each change of the settings. */
void default_log_tick(struct core *c, struct core_effects *fx);

#endif
