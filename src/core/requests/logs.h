/* logs.h: requests that create, change, truncate or delete a named log. */
#ifndef CORE_REQUESTS_LOGS_H
#define CORE_REQUESTS_LOGS_H

#include "core/common/state.h"

void logs_request(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Keeps the result of a committed LOG record for the request that waits for it. */
void logs_committed(struct core *c, uint64_t seq, enum log_verdict verdict);
/* Answers the requests that are done or late. */
void logs_answer(struct core *c, struct core_effects *fx);
/* Answers the requests without a record, whose read index up to `context` is confirmed. */
void logs_confirmed(struct core *c, uint64_t context, struct core_effects *fx);

#endif
