/* group_list.h: all groups of Kafka, of any type, and the topics that their members read. */
#ifndef CLIENT_KAFKA_IMPORT_GROUP_LIST_H
#define CLIENT_KAFKA_IMPORT_GROUP_LIST_H

#include "client/kafka_import/import.h"

struct source_group {
    const struct kafka_listed_group *listed;
    struct import_name name;
    int64_t coordinator;
};
typedef replog_status group_visit(void *user, const struct source_group *group, replog_error *err);
/* Visits each group, or refuses a user from whom Kafka could hide some. That user also needs
 * sight.sees_cluster. UNAVAILABLE: some groups are offline, or have changed their coordinator. */
replog_status group_list_each(struct import *im, group_visit *visit, void *user, replog_error *err);

/* Asks for all positions of a group: for a share group, its start offsets. The caller checks the
 * error codes of the reply, and frees the answer. */
replog_status group_list_positions(struct import *im, const struct source_group *group,
                                   bool requires_stable, struct broker_answer *answer,
                                   struct kafka_offset_fetch_reply *reply, replog_error *err);

struct group_use {
    bool is_running; /* it has members */
    bool is_known;   /* Kafka has shown their topics, which it omits during a rebalance */
    bool is_foreign; /* replog lacks this type of group, and could not take its positions */
    const struct import_topic *topic; /* an unfinished one that it reads, or NULL */
};
replog_status group_list_describe(struct import *im, const struct source_group *group,
                                  struct group_use *use, replog_error *err);

#endif
