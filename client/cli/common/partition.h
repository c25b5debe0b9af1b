/* partition.h: finds the topic of the log in a command for one log. */
#ifndef CLIENT_CLI_COMMON_PARTITION_H
#define CLIENT_CLI_COMMON_PARTITION_H

#include "record/topic_names.h"
#include "replog/client.h"

/* The place of a log in its topic. */
struct partition {
    struct log_name topic;
    uint64_t index, n_partitions; /* n_partitions 0: the log is no partition */
    bool is_compacted;
};
/* Finds the place from partition 0, for which the caller needs a grant. The log itself need not
 * exist. After an error, the log counts as no partition. */
replog_status partition_find(replog_client *client, const char *log, uint32_t timeout_ms,
                             struct partition *p, replog_error *err);
/* Replaces a name such as orders#0 with the stored one, and lets the client use that. Fails with
 * REPLOG_CAUSE_WHOLE_TOPIC for a topic with several partitions, and recommends that verb of
 * `replog topic`. Unlike the members, it does both at any feature level. */
replog_status partition_take_name(replog_client *client, const char *verb, uint32_t timeout_ms,
                                  struct log_name *name, replog_error *err);

#endif
