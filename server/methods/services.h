/* services.h: the gRPC services for clients. Handlers run on rpc's threads and never block: appends
 * are queued to the replica, and work that reads from the disk is queued to its read workers. */
#ifndef SERVER_METHODS_SERVICES_H
#define SERVER_METHODS_SERVICES_H

#include "replica/peer/methods.h"
#include "server/rules/method.h"
#include "server/call/state.h"

enum { N_SERVICES = 4 };

/* The services Log, Logs, Admin and Peer, for an rpc server. They point into the two arrays. */
struct service_list {
    struct rpc_service services[N_SERVICES];
    struct rpc_method methods[METHODS_MAX], peer_methods[REPLICA_PEER_METHODS];
};
/* Fills in the list from the table of methods (table.h). Called once, after forwards_start
 * (forward.h). INTERNAL: a method for clients has no row with handlers. */
replog_status services_list(struct server *s, struct service_list *list, replog_error *err);
/* Ends the open calls that the present rights no longer permit. Not within a handler or a turn. */
void services_review_calls(struct server *s);
/* Frees the objects of the functions ..._start below, for tests. No call may be open. */
void services_free(struct server *s);

/* ---- get_many_service.c */

extern const struct rpc_handlers get_many_handlers;
extern const struct rpc_handlers export_kept_handlers, import_kept_handlers;

/* ---- basic_service.c, append.c, append_limits.c */

replog_status appends_start(struct server *s, replog_error *err);
/* Derives the limits of appends in flight from the options, also while appends run. */
void appends_set_limit(struct server *s);
/* Lets parked appends enter the log as the stores allow. Called in each tick of the replica. */
void appends_tick(struct server *s);
/* Refuses the parked appends that cannot wait. appends_tick does that, too. */
void appends_sweep(struct server *s);
/* Frees the appends, including parked ones, for services_free. */
void appends_free(struct server *s);
/* Ends every append stream once its requests in flight are answered. */
void appends_drain(struct server *s);
uint64_t appends_inflight_bytes(struct server *s);
/* Return the limits that appends share with the batches of the Kafka port. */
struct gate *appends_gate(struct server *s, bool is_oversized);
struct pace *appends_pace(struct server *s);
struct pace_entry;
struct pace_flow;
/* Parks an append like pace_park. */
bool appends_park(struct server *s, struct pace_flow *flow, struct pace_entry *entry);
extern const struct rpc_handlers append_handlers, append_stream_handlers;
extern const struct rpc_handlers open_session_handlers, get_handlers, checkpoint_handlers,
    truncate_handlers, init_cluster_handlers, change_member_handlers, move_leader_handlers,
    align_time_handlers;

/* ---- upgrade_service.c */

extern const struct rpc_handlers upgrade_handlers;

/* ---- promote_service.c */

extern const struct rpc_handlers promote_handlers;

/* ---- gap_service.c */

extern const struct rpc_handlers accept_gap_handlers;
extern const struct rpc_handlers erase_handlers;

/* ---- kafka_service.c */

extern const struct rpc_handlers kafka_handlers, create_topic_handlers;

/* ---- consumer_service.c */

extern const struct rpc_handlers create_consumer_handlers, set_consumer_handlers,
    commit_position_handlers, delete_consumer_handlers, list_consumers_handlers,
    close_session_handlers, list_sessions_handlers;
/* Returns true if records that a consumer of the default log has not processed were dropped or
 * given up. */
bool consumer_is_lost(struct log_bounds bounds, const struct consumer *consumer);

/* ---- named_logs_service.c */

extern const struct rpc_handlers create_log_handlers, set_log_handlers, preview_set_log_handlers,
    delete_log_handlers, list_logs_handlers;
struct unary;
/* Returns FAILED_PRECONDITION if this member lacks the disk space for the first named log or shared
 * consumer. `what` names it. */
replog_status logs_check_space(struct server *s, const char *what, replog_error *err);
/* Does the same for a call. Returns true if it has ended the call. */
bool logs_lack_space(struct unary *u, const char *what);

/* ---- work_service.c */

extern const struct rpc_handlers work_handlers, list_jobs_handlers, retry_jobs_handlers,
    retry_delayed_handlers, retry_letters_handlers, skip_job_handlers;

/* ---- timer_service.c */

extern const struct rpc_handlers list_timers_handlers, cancel_timer_handlers;

/* ---- read_service.c */

replog_status reads_start(struct server *s, replog_error *err);
void reads_end(struct server *s);
/* Applies the option max_readers. Open reads beyond it continue. */
void reads_set_limit(struct server *s);
/* Wakes streams that wait for new records, or for a change of the leader. Called within a turn of
 * the replica's loop. */
void reads_wake(struct server *s);
/* Wakes the streams of a named log that has changed in the store. Called by the applier. */
void reads_log_changed(struct server *s, uint64_t id);
/* Sends waiting streams their position, and closes files that they hold open. Called about once a
 * second. */
void reads_idle(struct server *s);
/* Lets each stream check that it may go on: at a stop, or after a change of the topics. */
void reads_wake_all(struct server *s);
/* Lets the leader continue the streams that wait, if this member has fallen behind. */
void reads_review(struct server *s);
extern const struct rpc_handlers read_handlers;

/* ---- scan_service.c */

replog_status scans_start(struct server *s, replog_error *err);
/* Ends scans that have lost their holds, or whose clients have stopped reading. Called about once a
 * second. */
void scans_idle(struct server *s);
extern const struct rpc_handlers scan_handlers;

/* ---- archive_service.c */

extern const struct rpc_handlers archive_handlers;

/* ---- backup_service.c */

replog_status backups_start(struct server *s, replog_error *err);
/* Ends backups that have lost their holds. Called about once a second. */
void backups_idle(struct server *s);
extern const struct rpc_handlers backup_handlers;

/* ---- callers_service.c */

extern const struct rpc_handlers list_callers_handlers;

/* ---- log_level_service.c */

extern const struct rpc_handlers log_level_handlers;

/* ---- verify_service.c */

extern const struct rpc_handlers verify_handlers;

/* ---- status_service.c */

extern const struct rpc_handlers status_handlers;

/* The question before a read of keys. The view of the log then has all acknowledged writes. */
#define KEYS_INDEX(log)                                                                            \
    (&(struct core_event){                                                                         \
        .type = CORE_EV_READ_INDEX,                                                                \
        .read_index = {.wait_applied = true, .log_hash = log_name_hash(slice_of_text(log))}})

#endif
