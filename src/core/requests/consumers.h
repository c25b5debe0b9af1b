/* consumers.h: requests that create, move, change or delete a consumer. */
#ifndef CORE_REQUESTS_CONSUMERS_H
#define CORE_REQUESTS_CONSUMERS_H

#include "core/common/state.h"

void consumers_request(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Keeps the result of a committed CONSUMER record for the request that waits for it. */
void consumers_committed(struct core *c, uint64_t seq, enum consumer_verdict verdict,
                         const struct consumer *result);
/* Answers the moves without a record that have waited for this read index. */
void consumers_confirmed(struct core *c, uint64_t context, struct core_effects *fx);
/* Answers the requests whose records are committed. */
void consumers_answer(struct core *c, struct core_effects *fx);

#endif
