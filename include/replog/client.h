/* replog/client.h: the client library.
 *
 * A client connects to any of its endpoints, finds the leader, and finds the new one after a
 * change. Appends are exactly-once: the client opens a session with the cluster and numbers its
 * appends. An append that it repeats after a lost connection or a change of leader is not appended
 * twice.
 *
 *     replog_client *c;
 *     replog_error err;
 *     if (replog_client_open("127.0.0.1:7401,127.0.0.1:7402", NULL, &c, &err)) die(err.text);
 *     replog_batch *b = replog_batch_new();
 *     replog_batch_put(b, "k", 1, "v", 1, NULL);
 *     replog_append_result r;
 *     replog_append(c, b, NULL, &r, &err);
 *     replog_batch_free(b);
 *     replog_client_close(c);
 *
 * A client uses the default log of the cluster. replog_client_log returns a handle for a named log.
 *
 * Threads: any number of threads may use a client at the same time. A batch, a reader and a scan
 * may be used by one thread at a time. A client starts one thread. In addition, the first client
 * starts the threads of the transport, which all clients of the process share.
 *
 * Processes: a client belongs to the process that opened it, and so do its handles, readers and
 * scans. In a child of fork(), their functions return FAILED_PRECONDITION at once, or have no
 * effect if they return no status. They never affect the parent, and closing them frees nothing.
 * The child may open new clients. If a callback calls fork(), its thread ends in the child when it
 * returns.
 *
 * Exit: the library does not wait for appends when the process ends. Call replog_flush first. If
 * appends are in flight after exit() or the end of main, one line on standard error reports that
 * they may be lost. It follows the application's exit handlers, and calls no callback. A child of
 * fork() reports only its own appends. Until the process has ended, a reply still runs its
 * callback: close the client before the data of callbacks become invalid. Such a line also reports
 * committed positions that are not stored: close their readers, or the client, first.
 *
 * Order: the appends of one thread enter the log in the order of its calls. There are two
 * exceptions. Appends with REPLOG_ACK_ALL are sent separately, one at a time, so that an absent
 * member does not delay other appends. They are only ordered relative to each other. The client
 * retries an append without a session that the cluster rejected for lack of space. Such an append
 * may enter the log after later appends of the same thread.
 *
 * Callbacks run on threads of the library: one at a time for each client, in the order of the
 * appends. Exception: if the deadline of an append passes, its callback does not wait for those of
 * earlier appends. A callback must not block, because the client processes no other replies until
 * the callback returns. It may call replog_append_async, which then returns RESOURCE_EXHAUSTED
 * instead of waiting for space in the window. Functions that wait for the cluster return
 * FAILED_PRECONDITION in a callback.
 *
 * Deadlines: every call has one. It is computed from the timeout_ms of the call, or from that of
 * the client if the call has none (0). Until the deadline, the client tries to find a member that
 * can process the call, and pauses for 20 to 500 ms between attempts. If neither has a timeout_ms,
 * the default one of an append or a flush starts again whenever an earlier append is answered. So a
 * long queue does not fail while the cluster slows its writers down.
 *
 * Failed appends: "unknown" means that the records may or may not be in the log.
 *
 *     DEADLINE_EXCEEDED      unknown
 *     UNAVAILABLE            unknown; only without a session (REPLOG_ACK_LEADER, no_session)
 *     FAILED_PRECONDITION    unknown if the cluster, which stores a limited number of sessions,
 *                            evicted the client's session after the append was sent, or if the
 *                            session has ended because of another append
 *     CANCELLED              unknown: the client was closed
 *     ALREADY_EXISTS         the log has other records with this number of the session. Later
 *                            appends use a new session, or fail if the session has a name
 *     all others             nothing was appended, if a member refused the first attempt
 *
 * Only the field `outcome` of replog_error has the answer for each append. A proxy can cause any
 * status after the records were appended, and version 0.1 does not report outcomes. An append that
 * was sent stays in the window after its deadline, until its outcome is known, because later
 * appends depend on its number.
 *
 * A refused append never blocks later ones. If an earlier attempt of it may be in the log, its
 * session ends, and later appends that were already sent fail with an unknown outcome. The others
 * use a new session. If the session has a name, they fail with FAILED_PRECONDITION instead. Such a
 * session outlasts refusals that would stop any append, such as PERMISSION_DENIED. If the client
 * appends to named logs, it does so only until the deadline of the refused append.
 *
 * Upgrades: while a member is too old for conditions or for session_name, appends with them wait
 * until their timeout. If the endpoints have version 0.1, they fail with FAILED_PRECONDITION.
 * Nothing is appended.
 *
 * A new client has a new session, and cannot complete the appends of another client. With the
 * option session_name, it continues the session of the last client with that name, whose appends
 * all fail from then on: two processes never append at the same time. replog_get_session
 * returns to a restarted process what its predecessor has appended last.
 *
 * Clusters: a client stays with the cluster that has replied first, and skips endpoints of other
 * ones. If all endpoints belong to others, for example after a restore, calls fail with
 * FAILED_PRECONDITION. Open a new client then.
 *
 * Positions: a seq is valid in one cluster only. Save the cluster's id with it (replog_position),
 * and a restored or new cluster refuses it instead of returning other records. */
#ifndef REPLOG_CLIENT_H
#define REPLOG_CLIENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "replog/limits.h"
#include "replog/status.h"

#ifdef __cplusplus
extern "C" {
#endif

typedef struct replog_client replog_client;
typedef struct replog_batch replog_batch;
typedef struct replog_reader replog_reader;
typedef struct replog_scan replog_scan;

typedef enum replog_ack {
    REPLOG_ACK_QUORUM = 0, /* durable on a majority and committed */
    REPLOG_ACK_LEADER = 1, /* durable on the leader only; lost if the leader is lost; not
                              exactly-once */
    REPLOG_ACK_ALL = 2     /* durable on every voter that was not released */
} replog_ack;

/* `window` and `window_bytes` limit the appends that have no reply yet. */
typedef struct replog_client_options {
    uint32_t timeout_ms;   /* default limit of a call, including its retries; 0 means 10000 */
    uint32_t window;       /* number of appends, at most REPLOG_MAX_INFLIGHT; 0 means 256 */
    uint64_t window_bytes; /* their total size; 0 means 16 MiB */
    bool no_session;       /* appends are not deduplicated, and not repeated if their outcome is
                              unknown */
    /* Continues the session of the last client with that name, and ends it (see "Failed appends").
     * The first append does that, or replog_get_session. 1 to REPLOG_MAX_NAME_BYTES letters,
     * digits, and .-_:/@+=#; NULL: none. Copied. Appends with REPLOG_ACK_ALL then share the
     * session and its order, so one that waits for an absent member delays the later ones. Appends
     * with REPLOG_ACK_LEADER have no session: they can still succeed after another client has taken
     * over the name. */
    const char *session_name;
    bool fixed_endpoints; /* uses only the given endpoints, for example a load balancer, and lets
                              members forward its calls. Otherwise the client connects to the leader,
                              which is faster, at the address that the members name */
    /* TLS is used if tls_ca or tls_cert is given. These are names of PEM files: the authorities
     * that have signed the members' certificates (NULL: those that the system trusts), and the
     * client's own certificate with its private key (NULL: none). They are read again when they
     * change. */
    const char *tls_ca, *tls_cert, *tls_key;
    const char *token; /* a bearer token, for clients without a certificate; needs TLS. Copied */
} replog_client_options;

/* Creates a client; replog_client_close frees it. `endpoints` is "HOST:PORT,HOST:PORT,...", with
 * any members of the cluster. List several, so that the client can connect while one is down. Does
 * not wait for a connection. Ignores spaces around endpoints, and empty entries. `options` may be
 * NULL. INVALID_ARGUMENT: malformed endpoints or options, or a certificate that cannot be used;
 * RESOURCE_EXHAUSTED: out of memory. */
replog_status replog_client_open(const char *endpoints, const replog_client_options *options,
                                 replog_client **client, replog_error *err);
/* All fields that are zero keep the behaviour of replog_client_open. */
typedef struct replog_client_options_v2 {
    replog_client_options base;
    uint64_t cluster_id; /* uses only this cluster; 0: the first one that replies */
} replog_client_options_v2;
/* Does the same as replog_client_open, with further options. */
replog_status replog_client_open_v2(const char *endpoints, const replog_client_options_v2 *options,
                                    replog_client **client, replog_error *err);
/* Returns the id of the client's cluster; 0 before the first reply. */
uint64_t replog_client_cluster_id(replog_client *client);
/* Ends all appends in flight with CANCELLED, waits for callbacks and for calls of other threads,
 * and frees the client. Before that, call replog_flush to complete the appends. Must not be called
 * in a callback. Ignores NULL. For the handle of a log, it only frees that handle.
 *
 * It first stores the committed positions of open readers, within the timeout of the client. Open
 * readers, scans and workers then return CANCELLED, and still have to be closed. The jobs of such
 * workers only return after their leases. */
void replog_client_close(replog_client *client);

/* ---- Batches: records that are appended together, all or none */

/* Creates an empty batch; replog_batch_free frees it. Returns NULL if out of memory. */
replog_batch *replog_batch_new(void);
/* Frees a batch. */
void replog_batch_free(replog_batch *batch);
/* Removes all records and keeps the memory. */
void replog_batch_clear(replog_batch *batch);
/* Adds a record, and copies key and value. A record without a key is only in the log, not in the
 * store; a DELETE needs a key. INVALID_ARGUMENT: a limit of limits.h is exceeded, which the error
 * text names; RESOURCE_EXHAUSTED: out of memory. The batch is unchanged in both cases. */
replog_status replog_batch_put(replog_batch *batch, const void *key, size_t key_bytes,
                               const void *value, size_t value_bytes, replog_error *err);
/* Adds a DELETE record, and copies the key. Returns the errors of replog_batch_put. */
replog_status replog_batch_delete(replog_batch *batch, const void *key, size_t key_bytes,
                                  replog_error *err);
/* Returns the number of records in a batch. */
size_t replog_batch_count(const replog_batch *batch);
/* Returns the size that counts towards REPLOG_MAX_BATCH_BYTES. */
size_t replog_batch_bytes(const replog_batch *batch);

/* ---- Appending */

/* "The last record that wrote this key has this seq" (0: the key does not exist). Without a key:
 * "the last PUT or DELETE in the log has this seq". */
typedef struct replog_condition {
    const void *key;
    size_t key_bytes;
    uint64_t seq;
} replog_condition;

typedef struct replog_append_options {
    replog_ack ack;
    uint32_t timeout_ms; /* 0: the timeout of the client */
    bool single;         /* writes no COMMIT record; the batch must have exactly one record */
    /* Appends the batch only if all of these hold, at most REPLOG_MAX_CONDITIONS. Otherwise fails
     * with ABORTED, and `actual_seq` of the error has the seq of the first one that did not hold.
     * They are copied. Not with REPLOG_ACK_LEADER. */
    const replog_condition *conditions;
    uint32_t n_conditions;
} replog_append_options;

typedef struct replog_append_result {
    uint64_t first_seq, last_seq; /* last_seq is that of the COMMIT record, unless `single` */
    uint64_t term;
    uint64_t durable_on[16]; /* ids of the members that had the batch on disk when the leader
                                replied */
    uint32_t n_durable_on;
} replog_append_result;

/* Appends a batch and waits for the result. `options` and `result` may be NULL. The caller keeps
 * the batch. INVALID_ARGUMENT: the batch is empty or exceeds a limit; RESOURCE_EXHAUSTED: the disk,
 * a queue or the window stayed full until the deadline, and nothing was appended. For other errors,
 * see "Failed appends" in the overview of client.h. If a member is absent during an append with
 * REPLOG_ACK_ALL, the text of DEADLINE_EXCEEDED contains the seq of the committed batch and the
 * members that lack it. */
replog_status replog_append(replog_client *client, const replog_batch *batch,
                            const replog_append_options *options, replog_append_result *result,
                            replog_error *err);

/* Receives the outcome of an append. `result` is NULL unless status is OK; `error` is never NULL.
 * Both are valid during the call only. */
typedef void (*replog_append_fn)(void *user, replog_status status,
                                 const replog_append_result *result, const replog_error *error);
/* Appends a copy of the batch without waiting for the result. If it returns OK, `fn` is called
 * exactly once, otherwise never. Waits up to timeout_ms for space in the window, then returns
 * RESOURCE_EXHAUSTED. */
replog_status replog_append_async(replog_client *client, const replog_batch *batch,
                                  const replog_append_options *options, replog_append_fn fn,
                                  void *user, replog_error *err);
/* Waits until all appends are completed and their callbacks have returned. An append that has
 * failed with DEADLINE_EXCEEDED is completed, but may still enter the log later. Returns
 * DEADLINE_EXCEEDED after timeout_ms (0: the client's); the appends continue. */
replog_status replog_flush(replog_client *client, uint32_t timeout_ms, replog_error *err);

/* ---- Reading the store */

/* Returns the value of a key in *value, which the caller frees with free(), and the seq of the
 * record that wrote it in *seq (may be NULL). On OK *value is never NULL. The read is linearizable,
 * unless `stale` is set: then any member replies from its own store, which may lag. NOT_FOUND: no
 * such key. */
replog_status replog_get(replog_client *client, const void *key, size_t key_bytes, bool stale,
                         uint32_t timeout_ms, void **value, size_t *value_bytes, uint64_t *seq,
                         replog_error *err);

/* All fields may be 0, which selects the whole store. The keys are copied. */
typedef struct replog_scan_options {
    const void *prefix; /* returns only keys that begin with these bytes */
    size_t prefix_bytes;
    const void *from_key; /* begins with this key, or the next one after it */
    size_t from_key_bytes;
    const void *to_key; /* ends before this key */
    size_t to_key_bytes;
    bool stale;          /* any member replies from its own store, which may lag */
    uint32_t timeout_ms; /* limit of each replog_scan_next; 0: the timeout of the client */
} replog_scan_options;
typedef struct replog_pair {
    const void *key;
    size_t key_bytes;
    const void *value;
    size_t value_bytes;
    uint64_t seq; /* of the record that wrote the value */
} replog_pair;

/* Creates a scan of the store; replog_scan_close frees it. `options` may be NULL. Does not wait for
 * a connection. A scan is used by one thread at a time. INVALID_ARGUMENT: from_key lies after
 * to_key, or a key is too long. */
replog_status replog_scan_open(replog_client *client, const replog_scan_options *options,
                               replog_scan **scan, replog_error *err);
/* All fields that are zero keep the behaviour of replog_scan_open. */
typedef struct replog_scan_options_v2 {
    replog_scan_options base;
    uint64_t limit; /* ends after this number of keys; 0: no limit */
    bool reverse;   /* returns the same keys from the last to the first. Members of version 0.3
                       cannot: if there is no other, the scan fails with FAILED_PRECONDITION */
} replog_scan_options_v2;
/* Does the same as replog_scan_open, with further options. */
replog_status replog_scan_open_v2(replog_client *client, const replog_scan_options_v2 *options,
                                  replog_scan **scan, replog_error *err);
/* Returns the next key with its value, in the order of the keys. All of them are as of one seq, and
 * include everything that was acknowledged before the scan began, unless `stale` is set. The
 * pointers are valid until the next call for this scan.
 *
 *     NOT_FOUND           there are no more keys
 *     DEADLINE_EXCEEDED   nothing arrived in time; can be called again
 *     UNAVAILABLE         no member could be reached, or the member failed during the scan. Another
 *                         one would continue from a different state: start a new scan
 *
 * A member ends a scan if the application reads nothing for a minute, because an open scan holds
 * disk space. */
replog_status replog_scan_next(replog_scan *scan, replog_pair *pair, replog_error *err);
/* Returns the seq as of which the scan shows the store. Call it after replog_scan_next has returned
 * OK or NOT_FOUND. A reader with from_seq = this seq + 1 returns all later changes. The log is kept
 * for that until 10 seconds after the scan. */
uint64_t replog_scan_as_of(const replog_scan *scan);
/* Ends a scan and frees it. Ignores NULL. */
void replog_scan_close(replog_scan *scan);

/* ---- Reading the log */

typedef struct replog_consumer {
    char name[REPLOG_MAX_NAME_BYTES + 1];
    uint64_t next_seq; /* the first record that it has not processed */
    bool hold;
    uint64_t hold_limit_bytes;
    bool lost;
    bool deleted; /* only in a record of the log */
} replog_consumer;

typedef struct replog_read_options {
    uint64_t from_seq; /* 0: the first record in the log */
    uint64_t to_seq;   /* 0: the last record that is committed now; with `follow`: no end */
    bool follow;       /* waits for new records. If the member loses contact with the cluster, the
                          reader continues at another one after some seconds */
    bool markers; /* returns the control records too, such as COMMIT, TERM and SESSION. Consumers do
                     not hold them: a position at a dropped one fails with OUT_OF_RANGE */
    const char *only_endpoint; /* reads only from this member, up to its own commit seq. NULL: reads
                                  from any member, and continues at another one if it fails */
    /* Begins at the position of this consumer (see "Consumers"). replog_reader_commit moves it. It
     * also moves over skipped records, once all earlier ones are committed. Copied. */
    const char *consumer;
    uint64_t cluster_id;    /* of the cluster from which from_seq comes; 0: no check */
    uint64_t since_us;      /* begins with the first batch that was appended at this time or later,
                               in microseconds since 1970; 0: no limit */
    bool from_end;          /* returns only records that are appended from now on; with `follow` */
    const void *key_prefix; /* returns only records whose keys begin with these bytes. Copied */
    size_t key_prefix_bytes;
} replog_read_options;

typedef struct replog_entry {
    uint64_t seq, term;
    replog_op op;
    const void *key;
    size_t key_bytes;
    const void *value;
    size_t value_bytes;
    uint64_t safe_seq, drop_upto; /* of a CHECKPOINT record, see limits.h */
    uint64_t session;             /* of a SESSION record: the id of the session */
    const char *session_name;     /* of a SESSION record: not terminated; NULL: none */
    size_t session_name_bytes;
    const replog_consumer *consumer; /* of a CONSUMER record; else NULL */
    uint64_t actual_seq;             /* of a REJECTED record: as in replog_error */
    const char *members;             /* of a CONFIG record: a JSON array
                                     [{"id":1,"address":"..."}]; else NULL */
    uint64_t time_us; /* of the append, in microseconds since 1970; never decreases */
    bool ends_batch;  /* the reader returns no further record of this batch: a position after it has
                         the complete effect of all batches */
} replog_entry;

#define REPLOG_MAX_READERS 16384u /* open readers and scans of one client */

/* Creates a reader; replog_reader_close frees it. `options` may be NULL (all zero).
 * INVALID_ARGUMENT: from_seq is greater than to_seq, more than one of from_seq, since_us, from_end
 * and consumer is set, only_endpoint is set with a consumer, or a name or an address is malformed.
 * RESOURCE_EXHAUSTED: the client has REPLOG_MAX_READERS. Readers never make other calls wait for a
 * connection: the client opens further ones while it needs them.
 *
 * Only with from_end it waits for a member, so that the reader gets all records that are appended
 * after this call. If none answers within the client's timeout, or in a callback, it still returns
 * OK. next_seq of replog_reader_position is then 0, and the reader begins at a later end. */
replog_status replog_reader_open(replog_client *client, const replog_read_options *options,
                                 replog_reader **reader, replog_error *err);
/* All fields that are zero keep the behaviour of replog_reader_open. */
typedef struct replog_read_options_v2 {
    replog_read_options base;
    uint64_t count; /* ends after this number of records, also within a batch; 0: no limit */
} replog_read_options_v2;
/* Does the same as replog_reader_open, with further options. */
replog_status replog_reader_open_v2(replog_client *client, const replog_read_options_v2 *options,
                                    replog_reader **reader, replog_error *err);
/* Returns the next record. Its pointers are valid until the next call for this reader. Each record
 * is returned once and in order, even if the reader changes to another member. Only a seek of its
 * consumer makes it begin again. The reader stays usable after these errors:
 *
 *     DEADLINE_EXCEEDED   no new record within timeout_ms (0: the client's)
 *     UNAVAILABLE         no member could be reached in time, or the cluster has no leader
 *
 * They have REPLOG_CAUSE_TOO_MANY_READERS while members refuse the reader (max_readers).
 * All other errors end the read:
 *
 *     NOT_FOUND           the end of a bounded read
 *     OUT_OF_RANGE        the record was truncated; the text names the first seq in the log
 *     DATA_LOSS           the record is damaged on every member that was tried
 *     FAILED_PRECONDITION no such log or consumer, a position of another cluster, or members that
 *                         are too old for an option: see replog_error_cause
 *     PERMISSION_DENIED   the caller may not read, or not commit
 *
 * If the application stops reading, the reader buffers up to 10 MiB and then applies
 * back-pressure to the member. */
replog_status replog_reader_next(replog_reader *reader, uint32_t timeout_ms, replog_entry *entry,
                                 replog_error *err);
/* A position in the log of one cluster. */
typedef struct replog_position {
    uint64_t cluster_id; /* 0: unknown, because no member has answered yet */
    uint64_t next_seq;   /* the first record that was not returned; 0: the beginning of the log */
} replog_position;
#define REPLOG_POSITION_BYTES 38 /* of the longest text of a position, with its NUL */
/* Writes the text form of a position, which all clients read, and returns `text`. It has the
 * cluster's id in 16 hexadecimal digits, a colon, and the seq: "00c0ffee00c0ffee:42". */
char *replog_position_format(replog_position position, char text[REPLOG_POSITION_BYTES]);
/* Reads that form. INVALID_ARGUMENT: the text has any other one; *position is unchanged then. */
replog_status replog_position_parse(const char *text, replog_position *position, replog_error *err);
/* Returns the position after the last record that replog_reader_next has returned or skipped, for
 * from_seq and cluster_id of a later reader. Take it after a record with ends_batch, so that no
 * batch is divided. It stays valid when the log is truncated up to it. */
replog_position replog_reader_position(const replog_reader *reader);
/* Returns a warning for a reader with since_us, after replog_reader_next has returned a record or
 * NOT_FOUND. Not 0: the log was truncated, and begins at this later time. Records between the two
 * times may be missing. */
uint64_t replog_reader_truncated_before_us(const replog_reader *reader);
/* Returns how often the reader has begun again because a seek has moved its consumer. It notices
 * that with its next commit, which has no effect, and continues there after the present batch. */
uint64_t replog_reader_seeks(const replog_reader *reader);
/* Makes replog_reader_next return CANCELLED once: the call that waits now, or else the next one.
 * The reader stays usable. May be called by any thread, until replog_reader_close begins. */
void replog_reader_wake(replog_reader *reader);
/* Notes that the application has processed all records before next_seq. Only for a reader with a
 * consumer. Does not wait: the library sends the newest position at most once a second, and when
 * the reader is closed. */
void replog_reader_commit(replog_reader *reader, uint64_t next_seq);
/* Sends the position of the last replog_reader_commit at once, and waits until it is stored. Also
 * works after the end of a read. Returns OK if nothing was committed since the reader began, or
 * began again after a seek. After an error, the consumer may read those records again.
 *
 *     UNAVAILABLE          not stored within timeout_ms (0: the client's); the library keeps trying
 *     ABORTED              a seek has moved the consumer
 *     FAILED_PRECONDITION  the consumer or its log was deleted */
replog_status replog_reader_flush(replog_reader *reader, uint32_t timeout_ms, replog_error *err);
/* Frees a reader. Sends the last position of the consumer, and waits for the reply up to the
 * timeout of the client. If a committed position is not stored, and no function has returned that
 * error, prints a warning to standard error. Ignores NULL. */
void replog_reader_close(replog_reader *reader);

/* Returns in *seq the last seq that is committed now, at some time during the call. A state that
 * has applied all records up to there contains everything that was acknowledged before the call. */
replog_status replog_committed(replog_client *client, uint32_t timeout_ms, uint64_t *seq,
                               replog_error *err);

/* ---- Consumers: named positions in the log. UNAVAILABLE: no leader replied in time
 *
 * Truncation waits for a consumer with `hold`, until it holds back more than hold_limit_bytes of
 * the log (0: no limit). A consumer without `hold`, or beyond its limit, may lose records that it
 * has not processed. It is then `lost`: reading from its position fails with OUT_OF_RANGE, until it
 * is moved with `seek`. There can be REPLOG_MAX_NAMES consumers. */

/* Creates a consumer at wanted->next_seq; 0 means the first record in the log. If there is one with
 * that name, it is left as it is. Returns it in *result (may be NULL). OUT_OF_RANGE: next_seq was
 * truncated, or is not in the log yet. INVALID_ARGUMENT: the name is not valid. */
replog_status replog_create_consumer(replog_client *client, const replog_consumer *wanted,
                                     uint32_t timeout_ms, replog_consumer *result,
                                     replog_error *err);
/* Moves a consumer: it has processed all records before next_seq. Only moves it forward, unless
 * `seek` is set. Costs a record in the log: call it about once a second. NOT_FOUND: there is no
 * such consumer. Otherwise like replog_create_consumer. With members from version 0.5 on, a seek
 * takes effect at most once. *result may already show later moves. */
replog_status replog_commit_position(replog_client *client, const char *name, uint64_t next_seq,
                                     bool seek, uint32_t timeout_ms, replog_consumer *result,
                                     replog_error *err);
/* Returns the consumers in the order of their names, in an array that the caller frees with
 * free(). */
replog_status replog_list_consumers(replog_client *client, uint32_t timeout_ms,
                                    replog_consumer **consumers, size_t *n, replog_error *err);
typedef struct replog_consumer_v2 {
    replog_consumer base;
    uint64_t lag; /* number of seqs from next_seq up to the last PUT or DELETE; 0: it has processed
                     everything, or the member has version 0.3. In a named log: number of records */
} replog_consumer_v2;
/* Does the same as replog_list_consumers, with further results. */
replog_status replog_list_consumers_v2(replog_client *client, uint32_t timeout_ms,
                                       replog_consumer_v2 **consumers, size_t *n,
                                       replog_error *err);
/* The settings of a shared consumer (see "Jobs"). All zero: it is not shared. */
typedef struct replog_sharing {
    bool shared;
    bool ordered;      /* a job waits until all earlier ones with its key are finished */
    uint32_t lease_ms; /* a job returns if its worker is silent for this time; 0 means 30000 */
    uint32_t attempts; /* a job is parked after this number of failures; 0 means 5 */
} replog_sharing;
typedef struct replog_job_counts {
    uint64_t waiting;   /* records that have not become open jobs yet */
    uint64_t open;      /* jobs that are leased, or wait for their delay or their key */
    uint64_t parked;    /* jobs that have had their last attempt */
    uint64_t oldest_ms; /* age of the oldest job that is waiting or open; 0: there is none */
} replog_job_counts;
typedef struct replog_consumer_v3 {
    replog_consumer base;
    uint64_t lag; /* as in replog_consumer_v2 */
    replog_sharing sharing;
    replog_job_counts jobs; /* only in a list */
} replog_consumer_v3;
/* Does the same as replog_list_consumers_v2, with further results. */
replog_status replog_list_consumers_v3(replog_client *client, uint32_t timeout_ms,
                                       replog_consumer_v3 **consumers, size_t *n,
                                       replog_error *err);
/* Does the same as replog_create_consumer, with further settings. Ignores `lag` and `jobs`. A
 * shared consumer always has `hold`, without a limit.
 *
 *     ALREADY_EXISTS       it exists, and `shared` or a setting that is not zero differs
 *     FAILED_PRECONDITION  this is the first shared consumer, and a member is absent or too old
 *     INVALID_ARGUMENT     also if it is shared, and the leader has version 0.4 */
replog_status replog_create_consumer_v3(replog_client *client, const replog_consumer_v3 *wanted,
                                        uint32_t timeout_ms, replog_consumer_v3 *result,
                                        replog_error *err);
/* Deletes a consumer, so that it no longer holds back truncation. FAILED_PRECONDITION: during this
 * call, it was created again or had a seek; it stays. */
replog_status replog_delete_consumer(replog_client *client, const char *name, uint32_t timeout_ms,
                                     replog_error *err);

/* ---- Jobs: the records of a shared consumer. replog/worker.h has the workers that process them
 *
 * NOT_FOUND: there is no such consumer. FAILED_PRECONDITION: it is not shared. UNIMPLEMENTED: a
 * member is too old for jobs. replog/jobs.h has further settings, and the details of jobs. */

typedef struct replog_job {
    replog_entry entry; /* a PUT or DELETE */
    uint32_t attempt;   /* 1 for its first lease; rises with each failure */
    uint64_t token;     /* identifies the lease, and rises with each one of this job */
} replog_job;
#define REPLOG_JOB_ID_BYTES 42 /* of the longest id of a job, with its NUL */
/* Writes the id of a job, and returns `text`. It is an idempotency key for other systems, the same
 * in each attempt and each client. After a restore, a new job may have the seq of a lost one, but
 * has another id. It consists of digits and a hyphen: "4711-1798724497123456". */
char *replog_job_id(const replog_job *job, char text[REPLOG_JOB_ID_BYTES]);

typedef enum replog_job_state {
    REPLOG_JOB_PENDING = 1, /* it waits for a worker, its delay, or an earlier job of its key */
    REPLOG_JOB_LEASED = 2,
    REPLOG_JOB_PARKED = 3
} replog_job_state;
typedef struct replog_job_info {
    uint64_t seq;
    uint64_t time_us; /* of its append, in microseconds since 1970 */
    replog_job_state state;
    uint32_t attempts; /* its failures, and a running lease */
} replog_job_info;

/* Returns the open and parked jobs in the order of their seqs, in an array that the caller frees
 * with free(). */
replog_status replog_list_jobs(replog_client *client, const char *consumer, uint32_t timeout_ms,
                               replog_job_info **jobs, size_t *n, replog_error *err);
/* Lets a parked job begin again with its first attempt; all parked jobs if `seq` is 0. Returns
 * their number in *n_retried (may be NULL). That can be too low if the library had to repeat the
 * call. NOT_FOUND: there is no such job. FAILED_PRECONDITION: it is not parked. */
replog_status replog_retry_jobs(replog_client *client, const char *consumer, uint64_t seq,
                                uint32_t timeout_ms, uint64_t *n_retried, replog_error *err);
/* Ends a job without a worker. It is open or parked; in a named log, it may also still wait, from
 * version 0.6 on. NOT_FOUND: there is no such job. */
replog_status replog_skip_job(replog_client *client, const char *consumer, uint64_t seq,
                              uint32_t timeout_ms, replog_error *err);

/* ---- Named logs: each has its own records, keys, consumers and retention
 *
 * Seqs are those of the cluster, so the seqs of a log have gaps. A name has 1 to
 * REPLOG_MAX_NAME_BYTES letters, digits, and .-_:/@+=#; other ones are INVALID_ARGUMENT.
 * UNIMPLEMENTED: a member is older than version 0.4.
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

/* Records are dropped when they are older than retain_ms, or when retain_bytes of newer ones follow
 * them. Their keys stay. */
typedef struct replog_log_settings {
    uint64_t retain_ms, retain_bytes; /* 0: no limit */
    bool no_kv; /* the log keeps no keys: gets, scans and conditions with a key fail */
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
} replog_log_info;

/* Creates a log, unless one with that name and the same settings exists. Returns it in *info. Sets
 * *created to false if it existed, or if the library had to repeat the call after it took effect.
 * `settings` (all zero), `info` and `created` may be NULL.
 *
 *     ALREADY_EXISTS       the log exists with other settings
 *     RESOURCE_EXHAUSTED   it is new, and there are REPLOG_MAX_LOGS logs or the disk is full
 *     FAILED_PRECONDITION  this is the first log of the cluster, and a member is absent, is too
 *                          old, or lacks disk space. The error message gives the cause */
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
/* Members before version 0.5 report 0 for the added fields. Of each 1,000 logs, held_bytes is set
 * for the 32 that may have most. */
typedef struct replog_log_info_v2 {
    replog_log_info base;
    uint64_t key_bytes;      /* estimated disk space of its keys and values, in addition to bytes */
    uint64_t held_bytes;     /* of bytes: consumers hold them back from retention or truncation */
    uint64_t archived_bytes; /* of bytes: they are in the archive, and not on the disks */
} replog_log_info_v2;
/* Does the same as replog_list_logs, and also returns the space that each log takes. */
replog_status replog_list_logs_v2(replog_client *client, const char *prefix, uint32_t timeout_ms,
                                  replog_log_info_v2 **logs, size_t *n, replog_error *err);

/* ---- Sessions with a name */

typedef struct replog_session {
    char name[REPLOG_MAX_NAME_BYTES + 1];
    uint64_t session;       /* the seq of the record that opened it */
    uint64_t last_sequence; /* number of appends under this name */
    uint64_t last_seq;      /* end of the last one in the log; 0: there is none */
} replog_session;
/* Opens the session of this client, unless it is open, and returns the state in which its
 * predecessor has left the name. FAILED_PRECONDITION: the client has no session_name, another
 * one has taken over the name, or a member is too old for names. */
replog_status replog_get_session(replog_client *client, uint32_t timeout_ms,
                                 replog_session *session, replog_error *err);
/* Returns all sessions with a name, in an array that the caller frees with free(). */
replog_status replog_list_sessions(replog_client *client, uint32_t timeout_ms,
                                   replog_session **sessions, size_t *n, replog_error *err);
/* Frees a name. Appends of its owner fail from then on. NOT_FOUND: there is no such session. */
replog_status replog_delete_session(replog_client *client, const char *name, uint32_t timeout_ms,
                                    replog_error *err);

/* ---- Administration. UNAVAILABLE: no leader replied in time (replog_get_status: no member) */

/* Makes all reachable members flush their stores, and appends a CHECKPOINT record. Returns the
 * record's seq in *seq, and in *safe_seq the seq up to which the store of every member is durable.
 * Both pointers may be NULL. */
replog_status replog_checkpoint(replog_client *client, uint32_t timeout_ms, uint64_t *seq,
                                uint64_t *safe_seq, replog_error *err);

/* A member for which truncation has to wait, because its store is only durable up to
 * checkpoint_seq; or a consumer that has processed the log up to there. */
typedef struct replog_holder {
    uint64_t id, checkpoint_seq;
    char consumer[REPLOG_MAX_NAME_BYTES + 1]; /* its name, if `id` is 0 */
} replog_holder;
typedef struct replog_truncate_result {
    uint64_t requested, first_seq; /* first_seq: the first record that is still in the log */
    replog_holder held_by[32];     /* members first, then consumers */
    uint32_t n_held_by;
} replog_truncate_result;
/* Requests that the log be dropped up to and including `upto`. The request persists. Each record is
 * dropped once the store of every member contains it durably, and no consumer holds it. held_by
 * lists the members and consumers for which truncation has to wait. `result` may be NULL. */
replog_status replog_truncate(replog_client *client, uint64_t upto, uint32_t timeout_ms,
                              replog_truncate_result *result, replog_error *err);

/* Measurements of a member; all 0 if it is absent, or of an older version. Counters begin at 0 when
 * its process starts. The buckets count appends and syncs by latency, and are not cumulative. */
typedef struct replog_member_figures {
    char version[32];
    char disk[8]; /* "ok", "low" or "full" */
    uint64_t disk_free_bytes, disk_total_bytes;
    uint64_t certificate_expires_s; /* since 1970; 0: no TLS */
    uint64_t appended_bytes;
    uint64_t append_buckets[24], sync_buckets[24];
    uint32_t n_append_buckets, n_sync_buckets;
} replog_member_figures;
/* The health of a cluster; all 0 in the reply of an older version. */
typedef struct replog_cluster_health {
    char state[24];                  /* "healthy", or the worst finding, such as "member_away" */
    char level[16];                  /* "ok", "info", "warning" or "critical" */
    char sentence[256], advice[256]; /* for people; the advice may be empty */
    uint32_t available;              /* number of members that work fully */
    uint32_t can_lose;               /* appends survive the loss of this number of members */
} replog_cluster_health;
/* The state of a member.
 *
 *     address           where clients reach it
 *     role              "voter" or "learner"
 *     state             "leader", "follower", "candidate", "damaged" or "unreachable"
 *     online            the member replied to this request
 *     match_seq         its log is durable and equal to the leader's up to here
 *     commit_seq        last seq that it knows to be committed
 *     applied_seq       its store contains all records up to here
 *     checkpoint_seq    its store is durable up to here
 *     lag_bytes         size of the part of the leader's log that it does not have yet
 *     chain_seq, chain  hash of its log up to chain_seq; the same on all members
 *     incarnation       identifies its directory
 *     first_seq         the first record of its log
 *     seeded_bytes      while it is being filled, the size of log and store that it has
 *     seeding_bytes     the size of all that it will get, as far as that is known; 0: complete
 *
 * While members change, `role` may also be "joining" (a learner that becomes a voter once it has
 * caught up) or "leaving". */
typedef struct replog_member_status {
    uint64_t id;
    char address[256], role[16], state[16];
    bool online;
    uint64_t match_seq, commit_seq, applied_seq, checkpoint_seq, lag_bytes, chain_seq, chain;
    uint64_t incarnation, first_seq, seeded_bytes, seeding_bytes;
    char problem[256];        /* why the member does not serve, accepts no records, or lags */
    char member_address[256]; /* where the other members reach it; empty: at `address` */
    replog_member_figures figures;
} replog_member_status;
/* An empty directory that wants to become member `id`. */
typedef struct replog_waiting {
    uint64_t id, incarnation;
    char address[256];
} replog_waiting;
/* The state of the cluster. first_seq, commit_seq and last_seq describe the leader's log. The store
 * of every member is durable up to safe_seq. Users have requested truncation up to drop_upto, and
 * held_by lists the members and consumers for which it has to wait. */
typedef struct replog_cluster_status {
    uint64_t leader, term, first_seq, commit_seq, last_seq, cluster_id;
    replog_member_status members[16];
    uint32_t n_members;
    uint64_t safe_seq, drop_upto;
    replog_holder held_by[32];
    uint32_t n_held_by;
    uint64_t config_seq; /* identifies this list of members, for replog_change_member */
    replog_waiting waiting[16];
    uint32_t n_waiting;
    replog_cluster_health health;
    uint64_t latency_bounds_us[24]; /* upper bounds of the buckets; the last bucket has none */
    uint32_t n_latency_bounds;
} replog_cluster_status;
/* Returns the state of the cluster, as reported by one member. `leader` is 0 if that member does
 * not know the leader. */
replog_status replog_get_status(replog_client *client, uint32_t timeout_ms,
                                replog_cluster_status *status, replog_error *err);

/* Unites all members that the option --cluster of replogd names into a new cluster, or creates
 * nothing. Returns its id in *cluster_id (may be NULL), or the id of the existing cluster if there
 * is one. Waits for missing members. FAILED_PRECONDITION: some are still missing; the text lists
 * them. */
replog_status replog_init_cluster(replog_client *client, uint32_t timeout_ms, uint64_t *cluster_id,
                                  replog_error *err);

typedef enum replog_member_change {
    REPLOG_MEMBER_ADD = 1,     /* take in the directory that waits as this member */
    REPLOG_MEMBER_REPLACE = 2, /* do the same, and remove the member's old directory */
    REPLOG_MEMBER_REMOVE = 3,
    REPLOG_MEMBER_PROMOTE = 4, /* make a learner a voter */
    REPLOG_MEMBER_RELEASE = 5  /* do not wait for an absent member any more */
} replog_member_change;
/* Names a change of one member. All fields but `change` and `id` may be 0. If `incarnation` is set,
 * the call can be repeated safely. */
typedef struct replog_change {
    replog_member_change change;
    uint64_t id;
    uint64_t incarnation; /* the directory that is meant */
    uint64_t config_seq;  /* of the list on which the decision is based: fail if it has changed */
    bool learner;         /* REPLOG_MEMBER_ADD: keep the member as a learner */
} replog_change;
/* Changes the members of the cluster. Returns once the change has begun for good, with its seq in
 * *config_seq (may be NULL). A new member becomes a voter later, when it has caught up: see
 * replog_get_status. Other errors than those below: nothing has changed, unless the text reports an
 * earlier attempt, or the error comes from a proxy.
 *
 *     FAILED_PRECONDITION  the members do not allow this change; the text says why
 *     NOT_FOUND            there is no such member
 *     UNAVAILABLE, DEADLINE_EXCEEDED   the change may have begun */
replog_status replog_change_member(replog_client *client, const replog_change *change,
                                   uint32_t timeout_ms, uint64_t *config_seq, replog_error *err);

/* Lets a voter lead, and returns once it does. Appends wait for some milliseconds meanwhile. Only
 * those without a session can fail, if several are in flight.
 *
 *     FAILED_PRECONDITION  that member cannot lead now; the text has the reason
 *     NOT_FOUND            there is no such member
 *     UNIMPLEMENTED        a member is older than version 0.4 */
replog_status replog_move_leader(replog_client *client, uint64_t id, uint32_t timeout_ms,
                                 replog_error *err);

/* What one member has at the compared seq. Members whose logs or stores are equal have the same
 * hashes. `error` says why there are none; empty: there are. */
typedef struct replog_member_hash {
    uint64_t id, chain, store; /* hashes of the log and of the store; store 0: not compared */
    char error[200];
} replog_member_hash;
typedef struct replog_verify_result {
    uint64_t seq;
    replog_member_hash members[16];
    uint32_t n_members;
} replog_verify_result;
/* Compares the logs and the stores of all members as of one seq. Each member reads its whole store,
 * which takes a while: choose timeout_ms accordingly. If `seq` is 0, compares the present state;
 * otherwise the first state from `seq` on, or only the logs if they are longer already. */
replog_status replog_verify(replog_client *client, uint64_t seq, uint32_t timeout_ms,
                            replog_verify_result *result, replog_error *err);

#ifdef __cplusplus
}
#endif
#endif
