/* replay.h: passes committed blocks to the store, and measures the store's lag. */
#ifndef CORE_LOG_REPLAY_H
#define CORE_LOG_REPLAY_H

#include "core/common/state.h"

void replay_load(struct core *c, uint64_t applied_seq);
void replay_committed(struct core *c, uint64_t bytes);
void replay_applied(struct core *c, uint64_t seq);
/* Updates the lag of the store, and logs it if it is large. */
void replay_tick(struct core *c, bool has_followers);
/* Returns follower_ms of struct store_lags. */
uint64_t replay_follower_lag_ms(const struct core *c);
/* Adds APPLY effects up to safe_seq, if they are due. */
void replay_pump(struct core *c, uint64_t safe_seq, struct core_effects *fx);

#endif
