/* member_list.h: the values of the options `cluster` and `join`. Both functions ignore spaces
 * around entries, and empty entries. After INVALID_ARGUMENT, the list is unchanged. */
#ifndef SERVER_CONFIG_MEMBER_LIST_H
#define SERVER_CONFIG_MEMBER_LIST_H

#include "record/config.h"
#include "replog/status.h"

/* Parses "1=HOST:PORT,2=HOST:PORT" and adds the members in order of their ids. */
replog_status options_parse_cluster(const char *text, struct config *cluster, replog_error *err);
/* Parses "HOST:PORT,HOST:PORT" and adds the addresses. */
replog_status options_parse_join(const char *text, struct config *join, replog_error *err);

#endif
