/* logs.h: figures and copies of named logs, for the command line. Not a public interface. */
#ifndef CLIENT_LIB_LOGS_H
#define CLIENT_LIB_LOGS_H

#include "wire/logs.h"

/* Calls CreateLog or SetLog, according to the record. `created` may be NULL. */
replog_status client_change_log(replog_client *client, const char *name,
                                const struct log_record *record, uint32_t timeout_ms,
                                struct listed_log *log, bool *created, replog_error *err);
/* Returns what a LOG_SET would drop. */
replog_status client_preview_set_log(replog_client *client, const char *name,
                                     const struct log_record *record, uint32_t timeout_ms,
                                     struct log_preview *preview, replog_error *err);
/* Does the same as replog_list_logs, and also returns the timers of each log. */
replog_status client_list_logs(replog_client *client, const char *prefix, uint32_t timeout_ms,
                               struct listed_log **logs, size_t *n, replog_error *err);
/* Returns one log of that list. It is all zeros if the log does not exist, or the caller has no
 * grant for it. */
replog_status client_find_log(replog_client *client, const char *name, uint32_t timeout_ms,
                              struct listed_log *log, replog_error *err);
/* Does the same as replog_delete_log, but only to the log with that id. */
replog_status client_delete_log(replog_client *client, const char *name, uint64_t id, bool force,
                                uint32_t timeout_ms, replog_error *err);
/* Does the same as replog_create_log, with the settings of a topic, which may all be 0. */
replog_status client_create_copy(replog_client *client, const char *name,
                                 const replog_log_settings *settings, const uint64_t *topic,
                                 uint64_t first_offset, struct listed_log *log, bool *created,
                                 replog_error *err);
/* Appends the given settings of a log (record/given.h) to `given`. */
replog_status client_find_given(replog_client *client, const char *name, struct buffer *given,
                                replog_error *err);
/* Raises TOPIC_LAST_PARTITION and TOPIC_START_OFFSET of a log to those in `topic`, and adds
 * given settings. */
replog_status client_set_partition(replog_client *client, const replog_log_info *log,
                                   const uint64_t *topic, struct slice given, replog_error *err);

/* Some kept records of a compacted log. Begins as zeros; release `message` at the end. */
struct kept_page {
    struct log_record record; /* a valid LOG_IMPORT without an id, which points into `message` */
    struct blob *message;
    uint64_t max_bytes;  /* of the next page; 0: KEPT_PAGE_BYTES */
    bool marks_replaced; /* in the next page, a PUT that compaction may remove has the seq 0 */
};
/* Replaces *page by the one that begins at its end, which is record.mark.records. The new page has
 * no offsets if the log's blocks begin there. */
replog_status client_export_kept(replog_client *client, const replog_log_info *log,
                                 struct kept_page *page, replog_error *err);
replog_status client_import_kept(replog_client *client, const char *name,
                                 const struct log_record *record, replog_error *err);

#endif
