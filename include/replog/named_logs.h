/* replog/named_logs.h: creating, using, listing and deleting named logs.
 *
 * It is a part of replog/client.h, which has the rules for threads, deadlines and failures. */
#ifndef REPLOG_NAMED_LOGS_H
#define REPLOG_NAMED_LOGS_H

#include "replog/connection.h"

#ifdef __cplusplus
extern "C" {
#endif

/* ---- Named logs: each has its own records, keys, consumers and retention
 *
 * Seqs are those of the cluster, so the seqs of a log have gaps. A name has 1 to
 * REPLOG_MAX_NAME_BYTES letters, digits, and .-_:/@+=#; other ones are INVALID_ARGUMENT.
 *
 * If a log does not exist, replog_error_cause returns REPLOG_CAUSE_NO_LOG. The status is
 * NOT_FOUND, but FAILED_PRECONDITION where NOT_FOUND is a normal result: from replog_get,
 * replog_reader_next and replog_scan_next. Such an append fails alone, and later ones go on. */

/* Returns in *handle a client for one log; replog_client_close frees it. Does not ask the cluster
 * whether the log exists. All functions accept a handle. Appends, gets, scans, readers, consumers,
 * replog_committed and replog_truncate then use its log. The others, such as replog_flush, act on
 * the whole client.
 *
 * Handles are small. They share the connections, thread, window and session of the client, and the
 * appends of one thread keep their order across logs. A handle may be closed in a callback, and
 * before its appends, readers and scans have ended. After the client was closed, requests with its
 * handles fail with CANCELLED. `client` may itself be a handle. */
replog_status replog_client_log(replog_client *client, const char *name, replog_client **handle,
                                replog_error *err);

#define REPLOG_MAX_FIRST_OFFSET 4611686018427387903ull /* below 2 to the power of 62 */

/* How the leader stores the new batches of a log. Readers always get plain records. */
typedef enum replog_compression {
    REPLOG_COMPRESSION_NONE = 0, /* as they arrive: those of Kafka's producers stay compressed */
    REPLOG_COMPRESSION_UNCOMPRESSED = 1, /* it also decompresses those */
    REPLOG_COMPRESSION_LZ4 = 2,
    REPLOG_COMPRESSION_ZSTD = 3
} replog_compression;

/* Records are dropped when they are older than retain_ms, or when retain_bytes of newer ones follow
 * them. Their keys stay. */
typedef struct replog_log_settings {
    uint64_t retain_ms, retain_bytes; /* 0: no limit */
    bool no_kv; /* the log keeps no keys: gets, scans and conditions with a key fail */
    /* The others are only for replog_create_log, and 0 in a replog_log_info. */
    uint64_t first_offset; /* of the first record of a new log, so that a copy keeps its offsets */
    replog_compression compression; /* an existing log must have it; NONE accepts any */
    bool has_compression;           /* an existing log must have it even if it is NONE */
} replog_log_settings;
typedef struct replog_log_info {
    char name[REPLOG_MAX_NAME_BYTES + 1];
    uint64_t id; /* the seq at which it was created; no other log ever has it */
    replog_log_settings settings;
    uint64_t first_seq; /* it has no record before this seq */
    uint64_t last_seq;  /* of its last PUT or DELETE, even if that was dropped; 0: there was none */
    uint64_t records;   /* the number of PUT and DELETE records that it has */
    uint64_t bytes;     /* their size with headers */
    uint64_t appended_records, appended_bytes; /* since its creation */
    uint64_t records_per_s, bytes_per_s;       /* in the last 5 to 10 seconds, rounded up */
    uint32_t consumers, lost_consumers;        /* the second ones are among the first */
    uint64_t lag; /* only in a list: the records that its slowest consumer has not processed */
    /* Also only in a list. Of each 1,000 logs, held_bytes is set for the 32 that may have most. */
    uint64_t key_bytes;      /* estimated disk space of its keys and values, in addition to bytes */
    uint64_t held_bytes;     /* of bytes: consumers hold them back from retention or truncation */
    uint64_t archived_bytes; /* of bytes: they are in the archive, and not on the disks */
} replog_log_info;

/* Creates a log, unless one with that name and the same settings exists. Returns it in *info. Sets
 * *created to false if it existed, or if the library had to repeat the call after it took effect.
 * `settings` (all zero), `info` and `created` may be NULL. info->appended_records is the offset of
 * the next record.
 *
 *     INVALID_ARGUMENT     first_offset exceeds REPLOG_MAX_FIRST_OFFSET, or the compression is
 *                          unknown
 *     ALREADY_EXISTS       the log exists with other settings
 *     RESOURCE_EXHAUSTED   it is new, and there are REPLOG_MAX_LOGS logs or the disk is full
 *     FAILED_PRECONDITION  this is the first log of the cluster, and a member lacks disk space */
replog_status replog_create_log(replog_client *client, const char *name,
                                const replog_log_settings *settings, uint32_t timeout_ms,
                                replog_log_info *info, bool *created, replog_error *err);
/* Changes the retention of a log. A limit that is NULL keeps its value, and 0 removes it. Returns
 * the log in *info (may be NULL). */
replog_status replog_set_log(replog_client *client, const char *name, const uint64_t *retain_ms,
                             const uint64_t *retain_bytes, uint32_t timeout_ms,
                             replog_log_info *info, replog_error *err);
/* Deletes a log with its records, keys and consumers. The library's retries never delete a newer
 * log with that name. FAILED_PRECONDITION: a consumer holds the log, and `force` is not set. */
replog_status replog_delete_log(replog_client *client, const char *name, bool force,
                                uint32_t timeout_ms, replog_error *err);
/* Returns the logs whose names begin with `prefix` (NULL: all) in the order of their names, in an
 * array that the caller frees with free(). */
replog_status replog_list_logs(replog_client *client, const char *prefix, uint32_t timeout_ms,
                               replog_log_info **logs, size_t *n, replog_error *err);

#ifdef __cplusplus
}
#endif
#endif
