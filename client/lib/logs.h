/* logs.h: all figures of the named logs, for the command line. Not a public interface. */
#ifndef CLIENT_LIB_LOGS_H
#define CLIENT_LIB_LOGS_H

#include "wire/logs.h"

/* Does the same as replog_list_logs_v2, and also returns the timers of each log. */
replog_status client_list_logs(replog_client *client, const char *prefix, uint32_t timeout_ms,
                               struct listed_log **logs, size_t *n, replog_error *err);
/* Returns one log of that list. It is all zeros if the log does not exist, or the caller has no
 * grant for it. */
replog_status client_find_log(replog_client *client, const char *name, uint32_t timeout_ms,
                              struct listed_log *log, replog_error *err);
/* Does the same as replog_create_log_at, with the settings of a topic, which may all be 0. */
replog_status client_create_copy(replog_client *client, const char *name,
                                 const replog_log_settings *settings, const uint64_t *topic,
                                 uint64_t first_offset, bool *created, replog_error *err);

#endif
