/* replica.h: one member of a cluster: the log, the store that is built from it, the protocol core,
 * the workers, and the streams to the other members. replogd, the simulator, the fuzzers and the
 * tests run the same replica. Only the modules below it differ (io.h, base/clock.h, base/thread.h,
 * rpc/rpc.h).
 *
 * Order of calls: replica_open, replica_load, replica_run, replica_drain, replica_stop.
 * replica_free may follow any of them. Functions are thread-safe unless their comment excludes
 * it. */
#ifndef REPLICA_REPLICA_H
#define REPLICA_REPLICA_H

#include "replica/view/fitness.h"
#include "runs/holes.h"
#include "replica/workers/streams.h"
#include "replica/workers/inbox.h"
#include "replica/workers/io.h"
#include "replica/workers/read_workers.h"
#include "replica/fetch/sources.h"
#include "replica/workers/stats.h"
#include "replog/wal.h"
#include "rpc/rpc.h"
#include "state/entries/continuity.h"

struct archive_link;
struct cold_cache;
struct job_figures;
struct log_figures;
struct replica;

struct replica_options {
    const char *dir;          /* holds the log in wal/ and the store in store/; borrowed */
    struct core_options core; /* if `seed` is 0, a random one is used */
    uint32_t segment_bytes, pool_segments;
    replog_sync_mode sync;
    uint64_t reserve_bytes; /* appends are rejected if less disk space is free */
    /* Sizes of two files that keep disk space back for truncating the log on a full disk: for the
     * log itself, and for a flush of the store. 0: none. */
    uint64_t log_reserve_bytes, store_reserve_bytes;
    /* The replica has to be opened again if its store still fails after there was enough space for
     * this time. 0: 10 seconds. */
    uint64_t store_recovery_ms;
    uint64_t inbox_bytes; /* limit of queued events; then requests are rejected; 0 means 16 MiB */
    size_t run_buffer_bytes; /* see runs/runs.h */
    size_t apply_bytes;      /* size of log that one step applies to the store; 0 means 1 MiB */
    size_t max_sessions;     /* 0: the default of session.h */
    bool fills_ahead;        /* a separate worker fills spare segments, not the writer */
    bool scrub;              /* a worker reads the log periodically to find damage */
    uint64_t scrub_start_ms; /* delay of the first of these checks after the start */
    uint64_t copy_rate;      /* bytes a second that it fetches for its store; 0: no limit */
    uint64_t round_bytes;    /* a copy begins with Peer.History if it lacks more; 0 means 64 MiB */
    uint64_t unreadable_ms;  /* for which earlier starts have failed with CAUSE_UNREADABLE */
    struct rpc_tls *tls;     /* for connections to other members; borrowed; NULL: no TLS */
    bool tls_is_optional;    /* connects without TLS to members that do not use it */
};

/* Callbacks, called within a turn of the loop. They must not block. They may call a function of the
 * replica only if its comment allows it. */
struct replica_owner {
    void *user;
    /* Reports a fatal error, for example a failed write. The replica acknowledges no further
     * appends. replogd exits here. If the callback returns, the replica stays inactive until it is
     * freed. */
    void (*fatal)(void *user, const char *text);
    /* Called after new records have become readable, or after role, term or leader have changed. */
    void (*progress)(void *user);
    /* Called after the result of replica_lacks may have changed. Unlike the others, it is called by
     * the watchdog, also while the loop is stuck. */
    void (*fitness)(void *user);
    /* Called about once a second. */
    void (*idle)(void *user);
    /* Called at least every 20 ms or so. May be NULL. */
    void (*tick)(void *user);
    /* Called after the store has changed or deleted the named log with that id. Unlike the others,
     * it is called by the applier's thread. May be NULL. */
    void (*log_changed)(void *user, uint64_t id);
};

/* Receives all events and effects of the protocol core, for the checks of the simulator. */
struct replica_observer {
    void *user;
    void (*event)(void *user, const struct core_event *ev);   /* before the core's step */
    void (*effect)(void *user, const struct core_effect *fx); /* before it is carried out */
    void (*turned)(void *user);                               /* after each turn */
};

/* ---- Starting and stopping. Not thread-safe. */

/* Locks the directory and opens the log in it. Starts no workers yet. Borrows `io` and `observer`
 * (NULL: none). If this function or the next fails with CAUSE_UNREADABLE, free the replica, and try
 * again after a pause. */
replog_status replica_open(const struct replica_options *options, const struct replica_io *io,
                           const struct replica_owner *owner,
                           const struct replica_observer *observer, struct replica **replica,
                           replog_error *err);
/* Opens the store and the protocol core, and may replace the log (repair/opening.h). From then
 * on requests are accepted, and wait until replica_run. */
replog_status replica_load(struct replica *r, replog_error *err);
/* Starts the workers, and connects to the other members. */
replog_status replica_run(struct replica *r, replog_error *err);
/* Marks this member as stopping. If it leads, transfers leadership, and waits up to timeout_ms
 * until the new leader is known: clients are forwarded or sent there. */
void replica_hand_over(struct replica *r, uint64_t timeout_ms);
/* Calls replica_hand_over. Then rejects new requests, and ends the streams of other members. */
void replica_drain(struct replica *r, uint64_t timeout_ms);
/* Ends the workers after the queued work, syncs the log, flushes the store and closes it. Returns
 * false if a part did not end in time. The next start then has to apply more records. */
bool replica_stop(struct replica *r, uint64_t timeout_ms, uint64_t flush_ms);
/* Fails waiting requests with UNAVAILABLE and frees all memory. Writes no files: without an earlier
 * replica_stop, the directory is left as after a crash. No worker may be running. If replica_stop
 * or replica_run has failed and workers are threads, do not call this function, but end the
 * process. */
void replica_free(struct replica *r);

/* ---- Requests */

/* The first member of the caller's own request object, which must exist until `done`. */
struct replica_request {
    /* Called exactly once, within a turn. */
    void (*done)(struct replica_request *request, const struct replica_reply *reply);
    struct event event; /* this member and the following ones are used by the replica */
    struct replica_request *next, **at;
    uint64_t taken_ns; /* start of the turn that has taken it from the queue */
};
/* Queues a client request: an event of type CORE_EV_APPEND or a later type. Sets its token and
 * deadline. `deadline_ms` is a time of clock_mono_ms(); for 0, see struct core_event. Returns
 * RESOURCE_EXHAUSTED or UNAVAILABLE if the request was not queued; `done` is then not called. An
 * append does not wake the loop: call replica_help afterwards. */
replog_status replica_ask(struct replica *r, struct replica_request *request,
                          const struct core_event *question, uint64_t deadline_ms,
                          replog_error *err);
/* Runs the loop on the calling thread unless another thread does. `replica` is a struct replica *,
 * so that the function can be used as rpc_server_options.delivered. The caller must not hold a lock
 * that `done` or the owner's callbacks take. */
void replica_help(void *replica);
/* Has this leader append a CHECKPOINT, at which all members take a snapshot of their stores. Calls
 * done(user, seq) once, on any thread. `seq` is that of the committed record, or 0. */
void replica_mark(struct replica *r, void (*done)(void *user, uint64_t seq), void *user);
/* Transfers leadership to a member; 0: to the most suitable one. */
void replica_transfer(struct replica *r, uint64_t to);

/* Changes settings of the running member. 0 is the default for the limits; not for
 * reserve_bytes. */
void replica_set_limits(struct replica *r, const struct core_limits *limits,
                        uint64_t reserve_bytes);
void replica_set_copy_rate(struct replica *r, uint64_t copy_rate);

/* Moves a hold (CORE_EV_HOLD): its reader needs the log from `seq` on. */
void replica_move_hold(struct replica *r, uint64_t id, uint64_t seq);
/* Ends a hold. If the reader may continue at another member, keeps it for a while. */
void replica_end_hold(struct replica *r, uint64_t id, bool may_continue);
/* Returns true if a hold was revoked, because it would have filled a disk. Its reader must still
 * end it. */
bool replica_has_lost_hold(struct replica *r, uint64_t id);

/* Reports how far the backup in the archive reaches (CORE_EV_UPLOADED). */
void replica_uploaded(struct replica *r, uint64_t term, uint64_t seq);
/* Has the default log carried up to `seq`, at which a block ends (CORE_EV_STALE_WAL). */
void replica_note_stale_wal(struct replica *r, uint64_t seq);

/* ---- State */

/* Copies the last published state, which is at most 200 ms old. */
void replica_view(struct replica *r, struct replica_view *view);
/* Returns the reason why this member cannot meet a need, or AILMENT_NONE. Takes no lock. */
enum ailment replica_lacks(const struct replica *r, enum need need);
/* Returns the last seq that is committed and durable here. Takes no lock. */
uint64_t replica_readable_seq(const struct replica *r);
bool replica_is_draining(const struct replica *r);
/* Returns the lags of the stores. Only for the owner's callback `tick`. */
struct store_lags replica_store_lags(const struct replica *r);
/* Returns core_quorum_bytes, with the same restriction. */
uint64_t replica_quorum_bytes(const struct replica *r);
/* Returns true if damage was found in the log or the store, and is not repaired yet. */
bool replica_is_damaged(const struct replica *r);
/* Returns true after a fatal error that a new start solves: the cluster has dropped records that
 * this member lacks, and its log begins again, a repair has to move a directory, its store does
 * not recover from a full disk, or it has entered a promoted cluster. */
bool replica_must_reopen(const struct replica *r);
/* Reports damage that a reader of the log found. */
void replica_report_damage(struct replica *r, const char *text);
/* Does the same for the store (damage.h). */
void replica_report_store_damage(struct replica *r, const replog_error *err);
/* Does the same for a scan of everything. Returns true if the scan should try the same entry again
 * shortly. Set *since_ms to 0 whenever the scan has advanced. Without `err`, returns true for a
 * short time while holes are being repaired. A scan that passes gaps waits for that before it
 * begins, and before it tries again. */
bool replica_awaits_repair(struct replica *r, const replog_error *err, uint64_t *since_ms);
/* Implements continuity.passes_gap for a gap whose blocks this member has searched for in vain.
 * `replica` is a struct replica *. */
bool replica_lacks_blocks(void *replica, const struct missing_blocks *m);
/* Returns the holes in the history. */
struct holes *replica_holes(struct replica *r);
/* Reports the block at `seq` of a named log, whose batch is invalid (workers/invalid_batches.h).
 * Returns false if too many reports wait. */
bool replica_report_invalid_batch(struct replica *r, uint64_t log_id, uint64_t seq);
/* Writes the address at which clients reach a member: the one that it advertises, or else the one
 * that the members use. Returns false if the member is unknown, or has not sent yet whether it
 * advertises one. A `size` of CONFIG_MAX_ADDRESS + 1 is always sufficient. */
bool replica_client_address(struct replica *r, uint64_t member, char *address, size_t size);
/* Lists the addresses that a member advertises to Kafka's clients. Returns false, with an empty
 * list, if they are not known. */
bool replica_kafka_listeners(struct replica *r, uint64_t incarnation, struct listeners *out);
/* Returns the site that a member has announced; all zero if it is not known. */
struct site replica_site(struct replica *r, uint64_t incarnation);
/* Sets read_offer (peer.proto) for the messages of this member. Takes no lock. */
void replica_offer_reads(struct replica *r, uint32_t offer);
/* Returns that part of the view. */
struct topics_view replica_topics(struct replica *r);
struct compressed_logs *replica_compressed_logs(struct replica *r);
struct topic_widths *replica_topic_widths(struct replica *r);
const struct replica_stats *replica_stats(const struct replica *r);
size_t replica_inbox_bytes(struct replica *r);       /* size of the events that wait for the loop */
size_t replica_write_queue_bytes(struct replica *r); /* size of the blocks that wait for the
                                                        writer */
uint64_t replica_store_memory_bytes(const struct replica *r);
/* Returns the bytes that this member has of the store with which it is being filled, including the
 * history that it has kept. Sets *total_bytes to the estimated final value; 0: unknown. */
uint64_t replica_seeded_bytes(struct replica *r, uint64_t *total_bytes);
/* Sets the expiry that this member reports, in seconds since 1970. The owner supplies it, because
 * rpc_tls_expiry may wait for a disk. */
void replica_set_certificate_expiry(struct replica *r, uint64_t expires_s);
/* Sets whether this member reports that its Kafka port has failed to open again. */
void replica_set_kafka_failure(struct replica *r, bool has_failed);
/* Sets whether this member reports that it could not read its access file again. */
void replica_set_access_file_invalid(struct replica *r, bool is_invalid);

/* ---- Reading */

/* Returns the log. Use it only for readers and queries. */
struct wal *replica_log(struct replica *r);
/* Returns the member's directory, and sets *disk to its disk. */
const char *replica_dir(const struct replica *r, const struct disk **disk);
/* Reads one key of a log from this member's store. An empty name means the default log. Returns
 * NOT_FOUND if the log or the key does not exist, FAILED_PRECONDITION if the log keeps no keys, and
 * UNAVAILABLE after replica_stop. */
replog_status replica_get(struct replica *r, struct slice log, uint64_t now_us, struct slice key,
                          struct buffer *value, struct key_version *found, replog_error *err);
/* Returns the cluster's time as far as this member knows it, for a read without a read index. */
uint64_t replica_time_us(struct replica *r);
/* Returns the present standby_lag of view->peers[i]. The view may be old, as after a pause. */
uint64_t replica_standby_lag(const struct replica_view *view, unsigned i);
/* Counts records of a named log like history_count_from, with the errors of replica_get. A damaged
 * log gets the highest possible number, because its repair needs the lists that show it. */
replog_status replica_count_from(struct replica *r, const struct log_state *log, uint64_t seq,
                                 uint64_t *n, replog_error *err);
/* Measures the file system of the store. Returns false if that fails. May wait for the disk. */
bool replica_store_space(struct replica *r, uint64_t *free_bytes, uint64_t *total_bytes);
/* Estimates the disk space of the keys of a named log; 0: unknown. May wait for the disk. */
uint64_t replica_key_bytes(struct replica *r, uint64_t log_id);
/* Calls trim_point_find, and returns the status of the cut. */
replog_status replica_find_trim_point(struct replica *r, struct trim_point *point);
/* Returns the store for reading. UNAVAILABLE: after replica_stop, or while it is being filled. */
replog_status replica_find_store(struct replica *r, struct store **store, replog_error *err);
/* Returns where the default log begins. */
struct log_bounds replica_default_bounds(struct replica *r);
/* Adds 1 or -1 to the number of clients that wait for new records of named logs. While there are
 * any, the store applies such records at once. */
void replica_follow_logs(struct replica *r, int change);
/* Returns the store for reading; NULL after replica_stop, or while it is being filled. */
struct store *replica_store(struct replica *r);
struct read_workers *replica_read_workers(struct replica *r, enum read_kind kind);
struct archive_link *replica_archive(struct replica *r);
struct cold_cache *replica_cold_cache(struct replica *r);
struct snapshots *replica_snapshots(struct replica *r);
struct seed_shelf *replica_seeds(struct replica *r);
struct logger *replica_logger(const struct replica *r);

/* ---- Other members */

/* Returns the channel for calls to the member with that directory. Returns NULL for this member and
 * for unknown ones. */
struct rpc_channel *replica_channel(struct replica *r, uint64_t incarnation);
/* Lists the members that this one can fetch from. `replica` is a struct replica *. */
void replica_sources(void *replica, struct sources *out);
/* Does the same as replica_channel for calls that this member forwards for clients. */
struct rpc_channel *replica_forward_channel(struct replica *r, uint64_t incarnation,
                                            enum forward_kind kind);
/* Lists the directories that wait to be taken into the cluster, and returns their number. */
unsigned replica_waiting(struct replica *r, struct replica_waiting out[REPLICA_MAX_WAITING]);
/* Lists consumers for which truncation has to wait, and returns their number. */
unsigned replica_holding(struct replica *r, struct replica_holding out[REPLICA_MAX_HOLDING]);
/* Copies the lags of the consumers, which are about a second old. */
void replica_consumer_lags(struct replica *r, struct replica_lags *out);
/* Copies the figures of the named logs (log_figures.h), which are about a second old. */
void replica_log_figures(struct replica *r, struct log_figures *out);
/* Calls core_find_producers. Only within a turn, as in the callback of a read index. */
bool replica_find_producers(struct replica *r, const struct producer_table **table);
/* Does the same for the shared consumers, like job_meter_read (job_figures.h). */
bool replica_job_figures(struct replica *r, size_t limit, struct job_figures *out);
/* Returns core_rights. Only within a turn, as in the owner's callback `tick`. */
struct rights *replica_rights(struct replica *r);
bool replica_has_tls(const struct replica *r);
/* Returns the user of the handlers of Peer.Exchange. */
struct streams *replica_streams(struct replica *r);
/* The handlers of Peer.Introduce; their user is the replica. */
extern const struct rpc_handlers replica_introduce_handlers;

#endif
