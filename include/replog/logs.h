/* replog/logs.h: the timers, the first offset and the compression of a named log. The other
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
 * for how long the first one has been due. Each of the three pointers may be NULL. Members before
 * version 0.6 have no timers, and report 0.
 *
 *     NOT_FOUND  there is no such log, or the caller has no grant for it */
replog_status replog_count_timers(replog_client *client, const char *name, uint32_t timeout_ms,
                                  uint64_t *timers, uint64_t *timer_bytes, uint64_t *timer_late_ms,
                                  replog_error *err);

#define REPLOG_MAX_FIRST_OFFSET 4611686018427387903ull /* below 2 to the power of 62 */

/* Does the same as replog_create_log, but the first record of a new log gets the offset
 * first_offset. A copy of another log can thus keep its offsets. An existing log does not change.
 * In both cases, info->appended_records is the offset of the next record.
 *
 * The first use of an offset above 0 may need all members, and versions before 0.6 cannot take part
 * afterwards.
 *
 *     INVALID_ARGUMENT     first_offset exceeds REPLOG_MAX_FIRST_OFFSET; or, with the cause
 *                          REPLOG_CAUSE_UNKNOWN_FIELD, the member that was asked is too old
 *     FAILED_PRECONDITION  this is the first use, and a member is absent or too old */
replog_status replog_create_log_at(replog_client *client, const char *name,
                                   const replog_log_settings *settings, uint64_t first_offset,
                                   uint32_t timeout_ms, replog_log_info *info, bool *created,
                                   replog_error *err);

/* How the leader stores the new batches of a log. Readers always get plain records. */
typedef enum replog_compression {
    REPLOG_COMPRESSION_NONE = 0, /* as they arrive: those of Kafka's producers stay compressed */
    REPLOG_COMPRESSION_UNCOMPRESSED = 1, /* it also decompresses those */
    REPLOG_COMPRESSION_LZ4 = 2,
    REPLOG_COMPRESSION_ZSTD = 3
} replog_compression;

/* Does the same as replog_create_log_at, with a compression. An existing log must have that
 * compression, whereas the other functions that create a log accept any.
 *
 * The first compression in a cluster may need all members. Versions before 0.7 cannot take part or
 * make backups afterwards.
 *
 *     INVALID_ARGUMENT     the compression is unknown; or, with the cause
 *                          REPLOG_CAUSE_UNKNOWN_FIELD, the member that was asked is too old
 *     FAILED_PRECONDITION  this is the first use, and a member is absent or too old, or the
 *                          cluster needs `replog upgrade` */
replog_status replog_create_compressed_log(replog_client *client, const char *name,
                                           const replog_log_settings *settings,
                                           uint64_t first_offset, replog_compression compression,
                                           uint32_t timeout_ms, replog_log_info *info,
                                           bool *created, replog_error *err);
/* Changes the compression of a log for its later batches. Returns the log in *info (may be NULL).
 * Has the errors of replog_create_compressed_log. */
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
 * up to REPLOG_MAX_LARGE_VALUE_BYTES. Returns the log in *info (may be NULL). Versions before 0.8
 * cannot take part or make backups after the first large value. Has the errors of
 * replog_create_compressed_log. */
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
