/* default_log.h: applies the retention policy (state/tables/retention.h) to the default log. */
#ifndef CORE_CHECKPOINT_DEFAULT_LOG_H
#define CORE_CHECKPOINT_DEFAULT_LOG_H

#include "core/common/state.h"

/* Drops what may go now. Call it also after each change of the settings. */
void default_log_tick(struct core *c, struct core_effects *fx);

#endif
