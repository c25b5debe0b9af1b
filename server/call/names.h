/* names.h: the meaning of a log's name in a request, from LEVEL_TOPIC_NAMES on.
 *
 *   orders#0  partition 0 of the topic, which is stored as `orders` (record/topic_names.h)
 *   orders    that log, too, but it is refused if the topic has several partitions
 *   orders#*  the whole topic, for the methods with METHOD_OF_TOPICS
 *
 * The WAL, the store and the Kafka port have only stored names. `replog upgrade` refuses while a
 * log is stored as `orders#0`. If a restore brings one back, it keeps that name.
 *
 * Thread-safe. The results are as of this member's commit seq. So they are certain only on a
 * leader, or after a read index. */
#ifndef SERVER_CALL_NAMES_H
#define SERVER_CALL_NAMES_H

#include "server/call/state.h"

/* Returns the stored name for a log. Returns any other text unchanged. */
struct slice names_stored(struct server *s, struct slice log);
/* Returns FAILED_PRECONDITION if the cluster lacks the level, and UNAVAILABLE if this member
 * cannot know that yet. */
replog_status names_need_level(struct server *s, replog_error *err);
/* Fails like that unless this member knows which logs a name means, and so which rights. */
replog_status names_admit(struct server *s, struct slice log, replog_error *err);
/* Returns INVALID_ARGUMENT for the bare name of a topic with several partitions, unless the call
 * has the metadata replog-stored-names. */
replog_status names_check_log(struct server *s, const struct rpc_call *call, struct slice log,
                              replog_error *err);
/* Sets *n to the number of a topic's partitions; to 1 if it does not exist. Fails with
 * INVALID_ARGUMENT if it is an unfinished copy, and sets *n nevertheless. */
replog_status names_count_partitions(struct server *s, struct slice topic, uint32_t *n,
                                     replog_error *err);

#endif
