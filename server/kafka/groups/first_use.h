/* first_use.h: raises the feature level for the first request that needs it. */
#ifndef SERVER_KAFKA_GROUPS_FIRST_USE_H
#define SERVER_KAFKA_GROUPS_FIRST_USE_H

#include "server/kafka/connections/state.h"

/* Refuses a request. `reason` may be NULL. */
typedef enum step explain_fn(struct request *r, enum kafka_error error, const char *reason);

/* Continues with coordinator_resume once the level is in force, or else with `explain`. `feature`
 * is a constant text, as for upgrade_gate. For `serve`. */
enum step first_use_raise(struct request *r, uint32_t level, const char *feature,
                          explain_fn *explain);

#endif
