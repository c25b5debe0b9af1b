/* replog/logs.h: the timers, the compression and the size limit of a named log. The other
 * functions for named logs are in replog/named_logs.h.
 *
 *     uint64_t timers, late_ms;
 *     if (replog_count_timers(client, "mail", 0, &timers, NULL, &late_ms, &err)) die(err.text);
 *     if (late_ms > 60000) puts("the timers of mail are late"); */
#ifndef REPLOG_LOGS_H
#define REPLOG_LOGS_H

#include "replog/client.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Returns the number of timers that wait in a log, their size in addition to the log's `bytes`, and
 * for how long the first one has been due. Each of the three pointers may be NULL.
 *
 *     NOT_FOUND  there is no such log, or the caller has no grant for it */
replog_status replog_count_timers(replog_client *client, const char *name, uint32_t timeout_ms,
                                  uint64_t *timers, uint64_t *timer_bytes, uint64_t *timer_late_ms,
                                  replog_error *err);

/* Changes the compression of a log for its later batches. Returns the log in *info (may be NULL).
 * INVALID_ARGUMENT: the compression is unknown. */
replog_status replog_set_log_compression(replog_client *client, const char *name,
                                         replog_compression compression, uint32_t timeout_ms,
                                         replog_log_info *info, replog_error *err);
/* Returns the compression of a log in *compression.
 *
 *     NOT_FOUND  there is no such log, or the caller has no grant for it */
replog_status replog_get_log_compression(replog_client *client, const char *name,
                                         uint32_t timeout_ms, replog_compression *compression,
                                         replog_error *err);

/* Sets the limit of a batch from Kafka's clients. Above 1048588, it is also the limit of a value,
 * up to REPLOG_MAX_LARGE_VALUE_BYTES. Returns the log in *info (may be NULL). */
replog_status replog_set_log_max_message_bytes(replog_client *client, const char *name,
                                               uint32_t max_message_bytes, uint32_t timeout_ms,
                                               replog_log_info *info, replog_error *err);
/* Returns the limit of a value in a log. Has the errors of replog_get_log_compression. */
replog_status replog_get_log_max_value_bytes(replog_client *client, const char *name,
                                             uint32_t timeout_ms, uint32_t *max_value_bytes,
                                             replog_error *err);

#ifdef __cplusplus
}
#endif
#endif
