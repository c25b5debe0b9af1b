/* configs.h: the settings of topics (kafka/settings.h) in requests and plans. */
#ifndef SERVER_KAFKA_ADMIN_CONFIGS_H
#define SERVER_KAFKA_ADMIN_CONFIGS_H

#include "kafka/settings.h"
#include "server/kafka/topics/plans.h"

#define CONFIGS_NO_VALUE "%s has no value: give one, or remove the setting"

/* Returns the defaults for the present members, in the arena; NULL if the arena has failed. */
const struct settings *configs_default(struct request *r);
/* Returns partition 0 of a topic like plan_find, and adds the topic's partitions to *n_partitions.
 * That bounds the work of a request that names a wide topic again and again. */
const struct topic_log *configs_find(struct request *r, struct plan *plan, struct slice name,
                                     enum acl_operation operation, size_t *n_partitions);
/* Turns the defaults in *s into the settings of the topic whose partition 0 is `first`. */
void configs_read(struct request *r, const struct topic_log *first, struct settings *s);
/* Prepares a reply about n_topics, and returns the set of the defaults that it has room for. */
uint64_t configs_make_room(struct request *r, size_t n_topics);
/* Returns the origin of a value, as in DescribeConfigs. */
int64_t configs_source(const struct settings *s, enum setting i);
/* Returns the default that a topic reports instead of the member's, or 0. min.insync.replicas is at
 * most its replication factor, or tools would find too few of its replicas in sync. The limit of a
 * record follows that of a large value. */
size_t configs_own_default(const struct settings *s, enum setting i, size_t factor);
/* Returns the text of a setting, which lives as long as the request and `usual`. */
struct slice configs_text(struct request *r, const struct settings *s, const struct settings *usual,
                          enum setting i, size_t factor);

/* Adds the given settings to a complete plan. Warns of their caveats, unless is_quiet. */
void configs_plan(struct request *r, struct plan *plan, const struct settings *s, bool is_quiet);
/* Logs that a setting of the plan's topic promises more than replog does. */
void configs_warn(const struct request *r, const struct plan *plan, const char *name,
                  const char *caveat);

#endif
