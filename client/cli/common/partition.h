/* partition.h: warns when a command for one log reaches only a part of a topic. */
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
/* Warns if the topic has further partitions. `advice` is the next step; NULL: none. */
void partition_warn(const struct partition *p, const char *advice);

#endif
