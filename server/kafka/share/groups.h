/* groups.h: finds the share group of a request. For `serve` of a handler. */
#ifndef SERVER_KAFKA_SHARE_GROUPS_H
#define SERVER_KAFKA_SHARE_GROUPS_H

#include "server/kafka/groups/coordinator.h"

struct share_refusal {
    enum kafka_error error;
    const char *text; /* may be NULL */
};
/* Sets *g, or returns why there is no such group. With `creates`, it adds a missing one. */
struct share_refusal share_groups_find(struct request *r, struct tables *all, struct slice name,
                                       bool creates, struct share_group **g);
/* Logs the text of a refusal, and returns it for the reply. */
struct slice share_groups_explain(const struct request *r, struct share_refusal refusal);

#endif
