/* probe.h: further functions for the command line. Not a public interface. */
#ifndef CLIENT_LIB_CALLS_PROBE_H
#define CLIENT_LIB_CALLS_PROBE_H

#include "replog/worker.h"
#include "wire/logs.h"
#include "wire/admin/erase.h"
#include "wire/admin/gap.h"
#include "wire/admin/status.h"
#include "wire/admin/upgrade.h"
#include "wire/admin/verify.h"

enum { CLIENT_TIMEOUT_MS = 10000 }; /* the default of timeout_ms */

/* Makes unary calls fail at once if they reach no member. Call it before the first call. */
void client_skip_refusing(replog_client *c);
/* Makes the client itself work like a handle of that log. The name must be valid. Call it before
 * the first call. */
void client_use_log(replog_client *c, const char *name);
/* Lets the name of a topic mean its partition 0, as in a list of logs, at any feature level.
 * It is for commands that know the partitions. Call it before the first append. */
void client_use_stored_names(replog_client *c);
/* Does the same as replog_flush, but no quota extends the timeout. */
replog_status client_flush_within(replog_client *client, uint32_t timeout_ms);
/* Lets a reader that a quota holds time out as soon as the function returns true. */
void client_watch_interrupts(replog_client *client, bool (*is_interrupted)(void));
/* Returns true if a quota holds appends, or has done so within that time. */
bool client_was_throttled(replog_client *client, uint32_t within_ms);
/* Does the same as replog_get, and sets *expires_us as replog_values_expiries does. */
replog_status client_get(replog_client *client, const void *key, size_t key_bytes, bool stale,
                         uint32_t timeout_ms, void **value, size_t *value_bytes, uint64_t *seq,
                         uint64_t *expires_us, replog_error *err);
/* Does the same as replog_get_status, but returns all fields of the reply. */
replog_status client_get_status(replog_client *client, uint32_t timeout_ms,
                                struct status_reply *status, replog_error *err);
enum { CLIENT_VERIFY_PATIENCE_MS = 30000 };
/* Calls Admin.Verify. If timeout_ms is 0, waits as long as the leader works, and for a leader up to
 * CLIENT_VERIFY_PATIENCE_MS. After OK, the caller frees the `place` of the result. */
replog_status client_verify(replog_client *client, const struct verify_request *request,
                            uint32_t timeout_ms, struct verify_reply *result, replog_error *err);
/* Calls Admin.Upgrade. */
replog_status client_upgrade(replog_client *client, struct upgrade_request request,
                             uint32_t timeout_ms, struct upgrade_reply *result, replog_error *err);
/* Calls Admin.AlignTime. */
replog_status client_align_time(replog_client *client, struct align_time_request request,
                                uint32_t timeout_ms, struct align_time_reply *result,
                                replog_error *err);
/* Calls Admin.AcceptGap. */
replog_status client_accept_gap(replog_client *client, const struct gap_request *request,
                                uint32_t timeout_ms, bool *has_gap, replog_error *err);
/* Calls Admin.Erase. */
replog_status client_erase(replog_client *client, uint64_t seq, uint32_t timeout_ms,
                           struct erase_reply *result, replog_error *err);
/* Calls Admin.Archive. */
replog_status client_archive(replog_client *client, const struct archive_request *request,
                             uint32_t timeout_ms, struct archive_status *result, replog_error *err);
/* Does the same for ARCHIVE_LISTS_LOGS. */
replog_status client_archived_logs(replog_client *client, const char *after, uint32_t timeout_ms,
                                   struct archived_logs *page, replog_error *err);
/* Does the same as replog_worker_release for a job that was not begun. It returns at once, and
 * keeps its attempts. */
replog_status client_worker_return_unused(replog_worker *worker, replog_error *err);
/* Makes replog_worker_done return UNAVAILABLE in an outage, even if no timeout is set. */
void client_worker_report_outages(replog_worker *worker);

#endif
