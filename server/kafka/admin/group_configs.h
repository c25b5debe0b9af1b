/* group_configs.h: changes the settings of share groups, at any member. */
#ifndef SERVER_KAFKA_ADMIN_GROUP_CONFIGS_H
#define SERVER_KAFKA_ADMIN_GROUP_CONFIGS_H

#include "server/kafka/topics/plans.h"

struct group_edits {
    const struct kafka_incremental_alter_configs_request *in;
    struct plan *plans; /* one for each resource. Those of groups get their results */
    bool replaces_all;
    step_fn *next;
    void *state; /* of the request, which `next` has again */
};
/* Carries out the edits of the request's groups, unless their plans have errors. */
enum step group_configs_alter(struct request *r, struct group_edits *edits);

#endif
