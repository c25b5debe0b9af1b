/* client_state.h: internal declarations of the client library. client/README.md describes the life
 * of an append.
 *
 * Locking: client->mu guards all fields below unless a comment excludes them. The caller of a
 * function whose name ends in _locked must hold it. If such a function releases it temporarily, the
 * comment mentions that. Callbacks of rpc.h run on threads that must not block: they take the lock,
 * store what has arrived, and wake the worker. The library calls rpc_start without the lock, but
 * rpc_send with it, which keeps appends in order.
 *
 * Lanes: a lane is a queue of appends with its own session. Positions in it only increase.
 *
 *     head ......... reply ......... cursor ......... tail
 *       answered,      sent on the     not sent on the
 *       callback due   current call    current call
 *
 * The first lane sends over an AppendStream. The second one is for REPLOG_ACK_ALL and makes Append
 * calls with a deadline, one at a time: an absent member does not delay other appends, and the
 * server can report which members lack the batch. A client with a session name has one session for
 * both, and uses only the first lane.
 *
 * Numbers: an append of a session gets its number when it is sent. If the call ends without a
 * definite result, the append may be in the log (outcome_unknown). It then keeps its position and
 * number until the outcome is known, even if its caller has already received DEADLINE_EXCEEDED. In
 * a lane, such appends always come before all other numbered ones.
 *
 * Handles: the `replog_client *` of a public function may point to a mere client_scope. Use
 * client_of and client_log_of, or pass it to a function that accepts a handle. */
#ifndef CLIENT_LIB_CLIENT_STATE_H
#define CLIENT_LIB_CLIENT_STATE_H

#include <stdatomic.h>
#include <sys/types.h>

#include "base/address.h"
#include "base/bytes.h"
#include "base/cause.h"
#include "base/clock.h"
#include "base/thread.h"
#include "replog/records.h"
#include "rpc/rpc.h"
#include "wire/append.h"
#include "wire/consumer.h"

enum {
    CLIENT_MAX_ENDPOINTS = 15, /* limit of those that the application names */
    CLIENT_MAX_KNOWN = 64,     /* the same with those that members name, also before they moved */
    CLIENT_MAX_ADDRESS = ADDRESS_MAX_BYTES,
    CLIENT_WINDOW = 256,
    CLIENT_WINDOW_BYTES = 16 * 1024 * 1024,
    CLIENT_READ_AHEAD_BYTES = 8 << 20,         /* fills a long link */
    CLIENT_WORK_WINDOW_BYTES = 128 << 20,      /* 16 windows hold a job for each worker */
    CLIENT_SEND_QUEUE_BYTES = 4 * 1024 * 1024, /* limit of the send queue of one call */
    CLIENT_KEEPALIVE_MS = 1000,                /* a dead member is detected after twice this time */
    CLIENT_READ_SILENCE_MS = 2500, /* a member sends a waiting reader something every 2 s */
    CLIENT_CONNECT_MS = 1000,
    CLIENT_FAR_CONNECT_MS = 4000,
    /* Time for which other endpoints are preferred to an unreachable one. It doubles with each
     * failure, because the member may have moved for good. */
    CLIENT_AVOID_MS = 1000,
    CLIENT_AVOID_MAX_MS = 8000,
    CLIENT_KEEP_FAILURE_MS = 5000, /* time for which a failure hides those of a lesser cause */
    CLIENT_BACKOFF_MIN_MS = 20,
    CLIENT_BACKOFF_MAX_MS = 500,
    CLIENT_LAST_MOMENT_MS = 100, /* an append refused for lack of space is not retried this close to
                                    its deadline */
    /* If members name a leader that was unreachable for CLIENT_UNREACHABLE_MS, they forward the
     * client's calls for CLIENT_FORWARD_MS. An election takes less time. */
    CLIENT_UNREACHABLE_MS = 3000,
    CLIENT_FORWARD_MS = 30000,
    CLIENT_MAX_REDIRECTS = 3,     /* limit of redirects that are followed without a pause */
    CLIENT_MAX_LOST_SESSIONS = 3, /* limit of successive lost sessions before an append fails */
    CLIENT_OPEN_MS = 5000,        /* timeout of one OpenSession or Status call */
    CLIENT_OPEN_MAX_MS = 40000    /* limit for OpenSession, whose timeout doubles until one is in
                                     time: slow disks need longer */
};

/* ---- Endpoints (endpoints.c) */

/* Work has a connection of its own. Else a renewal would wait for the large appends before it, such
 * as the results of its own job. */
enum client_path { PATH_MAIN, PATH_WORK, CLIENT_PATHS };

struct client_endpoint {
    char address[CLIENT_MAX_ADDRESS + 1];
    struct rpc_channel *channels[CLIENT_PATHS]; /* opened at first use, closed with the client */
    struct rpc_channel *channel;                /* that of the latest call; NULL: none */
    uint32_t avoid_ms;
    uint64_t avoid_until_ms;
    uint64_t down_since_ms; /* time of the first failed connection since the last reply; 0: none */
    uint64_t far_until_ms;  /* see scouts.c */
    bool is_far;            /* until then, others are preferred unless they fail */
    bool is_silent;         /* its last connection was not established in time */
    bool is_foreign;        /* it belongs to another cluster */
    bool is_refused; /* this member and this client do not accept each other's certificates */
};

/* Causes of a failed attempt. Error texts prefer the later ones, which explain more. */
enum client_cause {
    CAUSE_UNREACHABLE,
    CAUSE_REPLY,
    CAUSE_OLD_MEMBERS, /* the feature level is too low; see features.h */
    CAUSE_FOREIGN,
    CAUSE_TLS,
    CAUSE_NO_SPACE
};

struct client_backoff {
    uint32_t ms; /* 0: no failure yet */
};

/* ---- One call (call.c) */

enum client_call_kind {
    CALL_UNARY,    /* made by a thread of the application, which waits */
    CALL_WORK,     /* the same for Work */
    CALL_OPEN,     /* a lane's OpenSession */
    CALL_DISCOVER, /* a lane's Status, to find the leader */
    CALL_PROBE,    /* a lane's CloseSession, to prove the feature level (features.h) */
    CALL_STREAM,   /* a lane's AppendStream */
    CALL_APPEND,   /* a lane's Append */
    CALL_SCOUT,    /* a health check of the worker (scouts.c) */
    CALL_COMMIT,   /* CommitPosition, made by the worker */
    CALL_RENEW     /* Work, made by the worker for a lease (renewal.c) */
};
struct client_lane;
/* A thread that waits for the end of its call. */
struct client_waiter {
    struct cond cond;
    struct client_waiter *next, **at;
};
struct client_call {
    replog_client *client;
    struct client_lane *lane; /* NULL for CALL_UNARY and CALL_WORK */
    enum client_call_kind kind;
    unsigned refs; /* one for the owner, one for rpc/ until it has called `closed` */
    int endpoint;
    struct rpc_call *rpc;
    struct client_waiter *waiter; /* for those two; NULL: no thread waits yet */
    bool blocked;                 /* the send queue is full */
    bool forwards;                /* members may forward it to the leader */
    bool is_checked;              /* its replies come from the client's cluster */
    bool is_used;                 /* an append was sent */
    bool is_of_logs;              /* it appends through the service Logs */
    bool is_answered;             /* an append of the stream has its reply */
    bool closed;
    struct blob *reply; /* the last message, except for CALL_STREAM */
    bool no_memory;     /* a reply was dropped for lack of memory */
    replog_status status;
    struct cause cause;
    char text[400];
    char leader[300]; /* "ID HOST:PORT" from the trailers; empty if absent */
    bool is_applied;  /* the trailers say that the append is committed all the same */
    /* The call was not processed, or a member's trailers report that it changed nothing. In a
     * stream, this refers to the first append without a reply. A status alone proves nothing: a
     * proxy may have made it. */
    bool is_not_applied;
    bool is_foreign;     /* the member belongs to another cluster, or to none */
    bool is_unreached;   /* no member has seen the call */
    bool has_outcome;    /* a member has ended the call, and reported any outcome */
    uint64_t actual_seq; /* from the trailers, if a condition did not hold */
};

/* ---- Looking for a nearer member (scouts.c) */

struct client_scouts {
    uint64_t due_ms; /* the connection to `endpoint` should be open by then; 0: none is watched */
    int endpoint;
    bool are_out;
    struct client_call *calls[CLIENT_MAX_ENDPOINTS];
};
/* Does the worker's part. Returns the time of the next step, unless the worker is woken. */
uint64_t client_scouts_step_locked(replog_client *c, uint64_t now_ms);
void client_scouts_stop_locked(replog_client *c);

/* ---- Appends (lane.c, stream.c) */

/* A thread that waits in replog_append. */
struct client_wait {
    struct cond cond;
    const uint64_t *outage_until_ms; /* see client_append */
    bool done;
    replog_status status;
    replog_append_result result;
    replog_error error;
};

struct client_append {
    replog_append_fn fn; /* NULL if `wait` is set */
    void *user;
    struct client_wait *wait;
    struct blob *records; /* the encoded `records` fields of an AppendRequest */
    char *text;           /* error text if it failed; owned */
    uint64_t deadline_ms, number;
    uint32_t timeout_ms;
    uint32_t sent_bytes; /* size of the message in the last attempt */
    replog_ack ack;
    replog_status status;
    replog_outcome outcome; /* if it failed */
    replog_cause cause;     /* likewise */
    uint64_t actual_seq;    /* if a condition did not hold */
    bool batch;
    bool has_conditions;  /* for the default log, so that it needs the feature level */
    bool has_log;         /* `records` includes the name of a log, or a job: it needs Logs */
    bool has_extras;      /* `records` includes a field of replog/records.h */
    bool is_patient;      /* no timeout was set: it starts again with each reply of the lane */
    bool numbered;        /* belongs to the session: may be repeated */
    bool done;            /* `status`, and `reply` or `text`, are set */
    bool reported;        /* the caller has received its outcome */
    bool outcome_unknown; /* may be in the log */
    bool no_space;        /* the last attempt failed with RESOURCE_EXHAUSTED */
    bool is_too_large;    /* a member has refused it, but earlier appends need their replies */
    bool dropped;         /* failed before it was sent, and has no number */
    struct append_reply reply;
};

struct client_lane {
    replog_client *client;
    bool unary;
    struct client_append *ring;         /* grows up to the size of the window */
    uint32_t capacity;                  /* of the ring: 0, or a power of two */
    uint64_t head, reply, cursor, tail; /* positions, see "Lanes" above */
    uint64_t session;                   /* 0: none */
    uint64_t cluster_id;                /* of the session */
    uint64_t acked_below;               /* all appends with a lower number are completed */
    uint64_t next_number;
    uint64_t answered_ms;     /* time of the last reply */
    struct client_call *call; /* NULL: none */
    /* Receives the messages of a CALL_STREAM from call.c, which is below stream.c. Constant. */
    void (*on_message_locked)(struct client_call *call, const uint8_t *bytes, size_t size_bytes);
    struct client_backoff backoff;
    uint64_t retry_at_ms;
    unsigned redirects, lost_sessions; /* number of each since the last successful reply */
    uint32_t open_ms;                  /* timeout of the next OpenSession */
    uint64_t last_sequence, last_seq;  /* of the previous owner of the session's name */
    uint64_t tried; /* a bit for each endpoint that has failed since an older member replied */
};

/* See backlog.h. */
struct client_backlog {
    struct backlog_item *first, **end;
    uint32_t n_announced; /* items in the list, and those that will be added */
    uint64_t due_ms;      /* no item expires before this time */
    bool has_had_turn;    /* the next space in the window is for a waiting append of the program */
};

/* ---- Positions of consumers (position.c) */

/* The position that a reader has committed last. Sent by the worker. */
struct client_position {
    struct client_position *next, **at; /* at NULL: not in client->positions */
    char name[REPLOG_MAX_NAME_BYTES + 1];
    const char *log; /* owned by the reader; empty: the default log */
    uint64_t next_seq, sent_seq, confirmed_seq;
    uint64_t wanted_seq;     /* of the application; next_seq may also have passed skipped records */
    uint64_t reported_seq;   /* the application knows that this one is not stored */
    bool is_owed;            /* it is counted in exit.c */
    unsigned n_failed;       /* calls since the last success */
    uint64_t hurry_until_ms; /* a thread waits for it until then */
    struct position_origin origin; /* of next_seq */
    uint64_t due_ms;               /* not sent before this time */
    struct client_call *call;
    replog_error refusal; /* not OK: the cluster refuses the position for good */
};

/* The beginning of a client, and all of a handle. Constant. */
struct client_scope {
    replog_client *owner;                /* NULL: this is the client itself */
    char log[REPLOG_MAX_NAME_BYTES + 1]; /* empty: the default log */
};

struct replog_client {
    struct client_scope scope; /* must be the first field */
    atomic_uint refs;    /* one until it is closed, and one for each object that may outlive it */
    pid_t pid;           /* of the process that opened it; constant */
    unsigned generation; /* thread_generation() of that process; constant */
    struct mutex mu;
    struct cond work;    /* wakes the worker */
    struct cond room;    /* there is space in the window */
    struct cond changed; /* the session has changed, no append is pending, or the client closes */
    struct client_waiter *waiters;
    struct thread worker;
    bool woken;      /* new work has arrived since the worker last checked */
    bool is_closing; /* readers return nothing, so that their last positions can be stored */
    bool stopping;
    bool delivering;   /* the thread `deliverer` runs callbacks, without the lock */
    bool worker_waits; /* the worker waits until `delivering` is false */
    struct thread deliverer;
    unsigned callers; /* threads inside functions of the library */
    unsigned room_waiters;

    uint32_t timeout_ms, window;
    uint64_t window_bytes;
    bool has_timeout, no_session, fixed_endpoints; /* has_timeout: the application has set it */
    bool skips_refusing;                           /* see probe.h */
    struct rpc_tls *tls;                           /* NULL: no TLS */
    char *token;                                   /* NULL: none */

    uint64_t cluster_id; /* 0: not known yet. Set once, with its text */
    char cluster_text[17];

    struct client_endpoint endpoints[CLIENT_MAX_KNOWN];
    struct client_scouts scouts;
    int n_endpoints, next_endpoint;
    int n_given;               /* the first ones, which the application has named */
    uint64_t forward_until_ms; /* until then, members forward calls to the leader */
    int leader;                /* the endpoint that probably leads; -1: unknown */
    bool leader_confirmed; /* this endpoint has replied as the leader, and no later call to it has
                              failed */
    uint64_t rng;
    replog_status last_failure_status; /* OK: none, or the last member only named the leader */
    char last_failure[480]; /* address, status and text of the last failed call, for later error
                               texts */
    enum client_cause last_failure_cause;
    replog_cause last_failure_code;
    int last_failure_endpoint;
    uint64_t keep_failure_until_ms; /* until then, a lesser cause does not replace last_failure */

    char session_name[REPLOG_MAX_NAME_BYTES + 1]; /* empty: none */
    bool is_fenced;                               /* the session with that name has ended */
    bool has_given_up;                            /* the cause is a refused append, no takeover */
    bool wants_session;                           /* open a session even if there is no append */
    bool halts_at_failure, is_halted;             /* see halt.h */
    bool has_level;           /* all members support conditions and names; see features.h */
    replog_error unsupported; /* why that was not proved, after a reply of an older cluster */
    bool has_logs; /* a stream has answered a named append, so all members have the service Logs */
    bool has_extras;                   /* an append with such fields has succeeded */
    struct client_position *positions; /* those that have to be sent, or await a reply */
    uint64_t positions_due_ms;         /* none of them needs a step before this time */
    uint32_t n_receivers;
    const struct client_position
        *busy_position; /* the worker uses it without the lock; NULL: none */
    struct replog_worker *job_workers;
    const struct replog_worker *busy_worker; /* like busy_position */
    uint32_t n_job_workers;
    uint64_t renewals_due_ms;   /* no lease needs a step before this time */
    uint64_t old_work_until_ms; /* until then, Work omits the fields that version 0.5 refuses */

    struct client_backlog backlog;
    struct client_lane lanes[2];
    uint32_t in_flight; /* number of appends in the window */
    uint32_t pending;   /* appends and announced items whose callback has not returned */
    uint64_t in_flight_bytes;
    uint64_t refused_above_bytes; /* max_message_bytes, from the last refusal; 0: unknown */
    uint64_t next_expiry_ms;      /* no append expires before this time */
    struct buffer header;         /* of the AppendRequest that is being sent */
};

/* ---- handle.c */

/* Returns the client of a handle, or the client itself. */
static inline replog_client *client_of(replog_client *handle) {
    const struct client_scope *scope = (const void *)handle;
    return scope->owner ? scope->owner : handle;
}
/* Returns the name of the log of a handle or a client; "" for the default log. */
static inline const char *client_log_of(const replog_client *handle) {
    return ((const struct client_scope *)(const void *)handle)->log;
}
/* Returns INVALID_ARGUMENT unless a log may have that name. */
replog_status client_check_log_name(const char *name, replog_error *err);
/* Returns an error if the client was inherited or closed. Must be called without the lock. */
replog_status client_check_open(replog_client *c, replog_error *err);
/* Returns the status of a failed call of the service Logs. Adds the name of a missing log, or the
 * advice for an older member, to its text. */
replog_status client_explain_log(replog_error *err, struct slice log, replog_status status,
                                 replog_cause cause, const char *text);
/* Does the same for a refused append, whose records and conditions may name further logs. */
replog_status client_explain_append(replog_error *err, const struct blob *request,
                                    replog_status status, replog_cause cause, const char *text);

/* ---- inherited.c: each public function checks for a fork() before it takes the lock */

static inline bool client_is_inherited(const replog_client *c) {
    return c->generation != thread_generation();
}
/* Returns FAILED_PRECONDITION, with a text for a client that was inherited. */
replog_status client_inherited_error(const replog_client *c, replog_error *err);
/* Returns true if the client was inherited. `handle`, which is the client or belongs to it, must
 * then not be freed. It is kept in a list, so that leak checkers find it. */
bool client_keep_inherited(const replog_client *c, void *handle);

/* ---- identity.c */

enum { CLIENT_FOREIGN_BYTES = 100 };
/* Chooses the cluster, unless that was done, or the id is 0. */
void client_set_cluster_locked(replog_client *c, uint64_t cluster_id);
/* Writes the header that names the cluster. Returns the number of headers: 0 if it is unknown. */
size_t client_cluster_header_locked(const replog_client *c, struct rpc_header *header);
/* Notes the cluster of a reply. Returns false, and the reason, if another one has replied first. */
bool client_accepts_reply_locked(replog_client *c, const struct rpc_call *call,
                                 char text[CLIENT_FOREIGN_BYTES]);
/* Returns true if a call was refused because it is meant for another cluster. */
bool client_is_foreign(replog_cause cause);

/* ---- exit.c */

/* Changes the number of appends of this process whose callers have no outcome yet. Any thread. */
void client_exit_count(int change);
/* Does the same for committed positions that are neither stored nor reported. */
void client_exit_count_positions(int change);
/* Does the same for producers with a failure that no function has returned. */
void client_exit_count_failures(int change);

/* ---- halt.c */

/* Halts the client if an append of the lane has failed. If the client is halted, fails the appends
 * of the lane that cannot be in the log. */
void client_halt_lane_locked(struct client_lane *lane);

/* ---- endpoints.c */

/* Adds the addresses of a list to c->endpoints. Returns INVALID_ARGUMENT if one is malformed. */
replog_status client_endpoints_parse(replog_client *c, const char *list, replog_error *err);
/* Returns true for HOST:PORT and [IPV6]:PORT with at most CLIENT_MAX_ADDRESS bytes. */
bool client_address_valid(const char *address);
/* Returns the index of an address, which is added if there is space, or -1. */
int client_endpoint_find_locked(replog_client *c, const char *address);
/* Returns the endpoint for the next attempt: the leader if it is known, otherwise the next one in
 * turn. */
int client_endpoint_pick_locked(replog_client *c);
/* Returns the next endpoint in turn. Prefers endpoints that have not failed recently. Returns
 * `except` only if there is no other one. */
int client_endpoint_other_locked(replog_client *c, int except);
/* Returns a channel of an endpoint for a new call, or NULL if out of memory. */
struct rpc_channel *client_channel_locked(replog_client *c, int endpoint, enum client_path path);
/* Records whether an endpoint was reachable when a call to it failed. */
void client_endpoint_noted_locked(struct client_endpoint *endpoint, bool reachable);
/* Records that a call has failed: whether the endpoint was reachable, and the reason for later
 * error texts. */
void client_note_failure_locked(replog_client *c, int endpoint, replog_status status,
                                replog_cause code, const char *text);
/* Does the same, and records the leader if the reply names one. Returns true if the leader is
 * another member, which the caller should try at once. */
bool client_endpoint_failed_locked(replog_client *c, const struct client_call *call);
/* Returns the failure that explains why appends are late, or "". A leader that is connected has not
 * failed: it holds appends back while its links or its disk are full. */
const char *client_delay_text_locked(const replog_client *c);
/* Returns the cause for a timeout that names the last failure. */
replog_cause client_delay_cause_locked(const replog_client *c);
/* Returns the status with which a call has ended for this library. If a member and this client do
 * not accept each other's certificates, another member may be fine. That is therefore UNAVAILABLE,
 * until all endpoints have refused this client, or were refused by it. The same holds for
 * members of another cluster. */
replog_status client_call_status_locked(replog_client *c, int endpoint, const struct rpc_call *call,
                                        replog_status status, replog_cause cause);
/* Records that an endpoint has replied as the leader, or has reached it. */
void client_leader_found_locked(replog_client *c, int endpoint);
/* Returns true if members have to forward new calls, because this client does not connect to the
 * leader. */
bool client_forwards_locked(const replog_client *c);
/* Returns the delay before the next attempt. */
uint32_t client_backoff_locked(replog_client *c, struct client_backoff *b);

/* ---- call.c */

/* Starts a call. If `request` is set, sends it as the only message. Must be called without the
 * lock. Returns NULL if out of memory. Release the call with client_call_release_locked. */
struct client_call *client_call_start(replog_client *c, struct client_lane *lane,
                                      enum client_call_kind kind, int endpoint, const char *method,
                                      uint32_t timeout_ms, const struct buffer *request);
void client_call_release_locked(struct client_call *call);
/* Returns true if the repetition of a call that has ended with this status can succeed. */
bool client_may_repeat(replog_status status);
/* Returns the time at which a function that makes several calls must end. Accepts a handle. */
uint64_t client_deadline_ms(replog_client *client, uint32_t timeout_ms);
/* Returns the timeout for the next of these calls; at least 1. */
uint32_t client_left_ms(uint64_t deadline_ms);
struct client_reply {
    struct blob *message; /* one reference, which the caller must release */
    const char *address;  /* address of the member that sent the reply; valid as long as the
                             client */
    bool is_in_doubt;     /* set after an error: an earlier attempt may have taken effect */
    bool is_not_applied;  /* set after a refusal: no attempt has taken effect */
};
/* Makes a unary call on a thread of the application, and retries it until the deadline. `anywhere`:
 * any member can process the call, not only the leader. Accepts a handle, and ignores its log. */
replog_status client_unary(replog_client *client, const char *method, const struct buffer *request,
                           uint32_t timeout_ms, bool anywhere, struct client_reply *reply,
                           replog_error *err);
/* Does the same for a recent method that any member can process. Returns UNIMPLEMENTED only if all
 * endpoints lack it or are unreachable. */
replog_status client_unary_recent(replog_client *client, const char *method,
                                  const struct buffer *request, uint32_t timeout_ms,
                                  struct client_reply *reply, replog_error *err);
/* Calls client_unary for a method that concerns `log`; "" is the default log. Adds the name to the
 * request, and chooses the service. */
replog_status client_unary_in(replog_client *client, const char *log, const char *method,
                              struct buffer *request, uint32_t timeout_ms, bool anywhere,
                              struct client_reply *reply, replog_error *err);
/* Releases a reply. Returns INTERNAL if `valid` is false, which means that the reply was
 * malformed. */
replog_status client_finish_reply(const struct client_reply *reply, const char *method, bool valid,
                                  replog_error *err);
/* Begins and ends the life of a waiter that replog_client_close wakes. */
void client_waiter_add_locked(replog_client *c, struct client_waiter *w);
void client_waiter_remove_locked(struct client_waiter *w);
/* Decrements `callers`. Called when a thread of the application leaves the library. */
void client_leave_locked(replog_client *c);

/* ---- position.c */

/* Notes a new position. `is_wanted`: the application has committed it. */
void client_position_commit(replog_client *c, struct client_position *p, uint64_t next_seq,
                            struct position_origin origin, bool is_wanted);
/* Implements replog_reader_flush. */
replog_status client_position_flush(replog_client *c, struct client_position *p,
                                    uint32_t timeout_ms, replog_error *err);
/* Returns the status with which the cluster refuses the position for good, and the reason in *err.
 * ABORTED: a seek has moved the consumer. */
replog_status client_position_status(replog_client *c, struct client_position *p,
                                     replog_error *err);
/* Forgets a position that was refused. */
void client_position_reset(replog_client *c, struct client_position *p);
/* Removes the position, after it was sent. Prints a warning if that fails. */
void client_position_end(replog_client *c, struct client_position *p);
/* Sends the positions that are due, and processes replies. May release the lock. Returns the time
 * at which it must be called again. */
uint64_t client_positions_step_locked(replog_client *c, uint64_t now_ms);
/* Waits until all positions are stored, up to the timeout of the client. */
void client_positions_flush_locked(replog_client *c);
/* Ends the calls. The last action of the worker. */
void client_positions_stop_locked(replog_client *c);

/* ---- jobs.c, renewal.c */

/* Returns INVALID_ARGUMENT unless a consumer may have that name. */
replog_status client_check_consumer_name(const char *name, replog_error *err);
/* Does the same as client_explain_log for a call about jobs. */
replog_status client_explain_jobs(replog_error *err, const char *log, replog_status status,
                                  replog_cause cause, const char *text);
/* Calls a method of the service Logs, also for the default log. Adds the log of the handle to the
 * request, and frees that. */
replog_status client_unary_of_jobs(replog_client *client, const char *method,
                                   struct buffer *request, uint32_t timeout_ms,
                                   struct client_reply *reply, replog_error *err);
/* Does the same as client_unary_of_jobs for a request that needs version 0.6. `what` names its
 * purpose in the error for an older member. */
replog_status client_unary_of_new_jobs(replog_client *client, const char *method, const char *what,
                                       struct buffer *request, uint32_t timeout_ms,
                                       struct client_reply *reply, replog_error *err);
/* Renews the leases that are due, and processes replies. May release the lock. Returns the time at
 * which it must be called again. */
uint64_t client_renewals_step_locked(replog_client *c, uint64_t now_ms);

/* ---- batch.c */

/* Returns INVALID_ARGUMENT unless a batch may have this record. */
replog_status client_check_record(replog_op op, struct slice key, struct slice value,
                                  replog_error *err);
/* Returns true if a batch stays within limit_bytes with one more record of this size. */
bool client_batch_fits(const replog_batch *b, size_t size_bytes, size_t limit_bytes);
/* Implements replog_batch_put_with and replog_batch_delete_with. */
replog_status client_batch_add(replog_batch *b, replog_op op, struct slice key, struct slice value,
                               const replog_extras *extras, replog_error *err);
/* Returns true if a record has extras, or a condition names its log. */
bool client_batch_has_extras(const replog_batch *b);
/* Checks an append of a batch through a handle with the name *log; "": the client itself. Sets *log
 * to the log of the request, and *n_conditions. `options` may be NULL. */
replog_status client_batch_check(const replog_batch *b, const replog_append_options *options,
                                 const char **log, uint64_t *n_conditions, replog_error *err);
/* Returns the encoded records, with the name of the log ("": none), the conditions of the options
 * and the job (both may be NULL). Returns NULL if out of memory. */
struct blob *client_batch_encode(const replog_batch *batch, const char *log,
                                 const replog_append_options *options, const struct block_job *job);

/* ---- lane.c: the queue of appends, independent of how they are sent */

static inline struct client_append *client_slot(const struct client_lane *lane, uint64_t position) {
    return &lane->ring[position & (lane->capacity - 1)];
}
/* Moves the passed deadline of an append with outage_until_ms, unless it is being refused. */
void client_append_outlast_locked(const replog_client *c, struct client_append *a);
/* Returns the deadline of an append, after moving it if the append is patient. */
static inline uint64_t client_append_deadline_ms(const struct client_lane *lane,
                                                 struct client_append *a) {
    if (a->is_patient && a->deadline_ms < lane->answered_ms + a->timeout_ms)
        a->deadline_ms = lane->answered_ms + a->timeout_ms;
    if (a->wait && a->wait->outage_until_ms) client_append_outlast_locked(lane->client, a);
    return a->deadline_ms;
}
static inline bool client_settled(const struct client_append *a) {
    return a->done || a->dropped;
}
/* Adds a slot at the tail, and may move the others. Returns NULL if out of memory. */
struct client_append *client_lane_push_locked(struct client_lane *lane);
/* Marks an append as failed. Its callback runs later, when the outcome is delivered. */
void client_append_fail(struct client_append *a, replog_status status, replog_outcome outcome,
                        const char *format, ...) __attribute__((format(printf, 4, 5)));
/* Wakes threads in replog_append whose appends are completed and at the head of the lane. */
void client_lane_pop_waits_locked(struct client_lane *lane);
/* Both functions release the lock while callbacks run. The first delivers the outcomes of completed
 * appends, the second fails expired ones. Only the worker calls them. They return true if a
 * callback ran, because the worker must then check for new work. If another thread is running
 * callbacks, they return false, and that thread wakes the worker afterwards. */
bool client_deliver_locked(replog_client *c);
bool client_expire_locked(replog_client *c, uint64_t now_ms);
/* Delivers the outcomes of completed appends on the calling thread of rpc/, unless another thread
 * is doing so. That saves a thread switch for each append. */
void client_deliver_here_locked(replog_client *c);
/* Runs the callback of an append that has entered no lane. Releases the lock meanwhile. Only for
 * the worker, while `delivering` is false. */
void client_report_unsent_locked(replog_client *c, replog_append_fn fn, void *user,
                                 const replog_error *why);
/* Returns FAILED_PRECONDITION if called in a callback of this client. A callback must not wait,
 * because it may run on the thread that has to receive the awaited reply. */
replog_status client_may_wait_locked(replog_client *c, const char *what, replog_error *err);
/* Ends all appends with CANCELLED. The last action of the worker. */
void client_cancel_all_locked(replog_client *c);

/* ---- stream.c: sending */

/* Sends as many appends as the lane's open stream accepts. */
void client_lane_send_locked(struct client_lane *lane);
/* Does the next step of a lane: ends a call, starts one, or sends. May release the lock. Returns
 * the time at which it must be called again; UINT64_MAX: after the next event. */
uint64_t client_lane_step_locked(struct client_lane *lane, uint64_t now_ms);
/* Processes a message of a lane's stream. */
void client_stream_message_locked(struct client_call *call, const uint8_t *bytes,
                                  size_t size_bytes);

/* ---- client.c */

/* Returns true if the window has space for an append of this size. */
bool client_has_room_locked(const replog_client *c, size_t size_bytes);
/* Adds an append to the window, and takes over its records. Fails only if out of memory. */
replog_status client_push_locked(replog_client *c, const struct client_append *model,
                                 replog_error *err);
/* Does the same as replog_append, and finishes `job` unless that is NULL. Waits through an outage
 * until *outage_until_ms, which may change under the lock; NULL: only for its timeout. */
replog_status client_append(replog_client *client, const replog_batch *batch,
                            const replog_append_options *options, const struct block_job *job,
                            const uint64_t *outage_until_ms, replog_append_result *result,
                            replog_error *err);

/* Returns FAILED_PRECONDITION, with a text for a client whose named session has ended. */
replog_status client_fenced_locked(const replog_client *c, replog_error *err);

/* Makes the worker check for new work. */
static inline void client_wake_locked(replog_client *c) {
    if (c->woken) return;
    c->woken = true;
    cond_signal(&c->work);
}
/* Releases one of `refs`. Must be called without the lock. */
void client_unref(replog_client *c);

#endif
