/* replog/reader.h: reading the records of a log.
 *
 * It is a part of replog/client.h, which has the rules for threads, deadlines and failures. */
#ifndef REPLOG_READER_H
#define REPLOG_READER_H

#include "replog/connection.h"

#ifdef __cplusplus
extern "C" {
#endif

/* ---- Reading the log */

typedef struct replog_reader replog_reader;

/* The settings of a shared consumer (see consumers.h). All zero: it is not shared. */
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
typedef struct replog_settings replog_settings;
typedef struct replog_consumer {
    char name[REPLOG_MAX_NAME_BYTES + 1];
    uint64_t next_seq; /* the first record that it has not processed */
    bool hold;
    uint64_t hold_limit_bytes;
    bool lost;
    bool deleted; /* only in a record of the log */
    /* Only in a list: the number of seqs from next_seq up to the last PUT or DELETE; 0: it has
     * processed everything. In a named log: the number of records. */
    uint64_t lag;
    replog_sharing sharing; /* not in a record of the log */
    replog_job_counts jobs; /* only in a list */
    /* Only for replog_create_consumer: makes it shared, with the settings of jobs.h. Their lease
     * and attempts replace those of `sharing`. NULL: none. */
    const replog_settings *settings;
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
    /* Begins at the position of this consumer (see consumers.h). replog_reader_commit moves it. It
     * also moves over skipped records, once all earlier ones are committed. Copied. */
    const char *consumer;
    uint64_t cluster_id;    /* of the cluster from which from_seq comes; 0: no check */
    uint64_t since_us;      /* begins with the first batch that was appended at this time or later,
                               in microseconds since 1970; 0: no limit */
    bool from_end;          /* returns only records that are appended from now on; with `follow` */
    const void *key_prefix; /* returns only records whose keys begin with these bytes. Copied */
    size_t key_prefix_bytes;
    uint64_t count; /* ends after this number of records, also within a batch; 0: no limit */
    /* Begins at from_offset of a named log (see records.h). replog_reader_next returns OUT_OF_RANGE
     * if that record was dropped, or if the offset is above that of the next record. */
    bool has_from_offset;
    uint64_t from_offset;
    bool omits_kept; /* omits the kept records of a compacted partition (see records.h) */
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
 * INVALID_ARGUMENT: from_seq is greater than to_seq, more than one of from_seq, since_us,
 * from_end, consumer and has_from_offset is set, or a name or an address is malformed. Also if
 * only_endpoint is set with a consumer, or has_from_offset for the default log.
 * RESOURCE_EXHAUSTED: the client has REPLOG_MAX_READERS. Readers never make other calls wait for a
 * connection: the client opens further ones while it needs them.
 *
 * Only with from_end it waits for a member, so that the reader gets all records that are appended
 * after this call. If none answers within the client's timeout, or in a callback, it still returns
 * OK. next_seq of replog_reader_position is then 0, and the reader begins at a later end. */
replog_status replog_reader_open(replog_client *client, const replog_read_options *options,
                                 replog_reader **reader, replog_error *err);
/* Returns the next record. Its pointers are valid until the next call for this reader. Each record
 * is returned once and in order, even if the reader changes to another member. Only a seek of its
 * consumer makes it begin again. The reader stays usable after these errors:
 *
 *     DEADLINE_EXCEEDED   no new record within timeout_ms (0: the client's, which starts again
 *                         with each reply unless the reader follows the log)
 *     UNAVAILABLE         no member could be reached in time, or the cluster has no leader
 *
 * They have REPLOG_CAUSE_TOO_MANY_READERS while members refuse the reader (max_readers).
 * REPLOG_CAUSE_OPEN_TRANSACTION: a read without `follow` waits for a transaction of the Kafka port.
 * All other errors end the read:
 *
 *     NOT_FOUND           the end of a bounded read
 *     OUT_OF_RANGE        the record was truncated; the text names the first seq in the log
 *     DATA_LOSS           the record is damaged on every member that was tried
 *     FAILED_PRECONDITION no such log or consumer, or a position of another cluster: see
 *                         replog_error_cause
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
 * error, prints a warning to standard error. Unless the consumer was moved or deleted, the exit
 * status 0 then becomes 1. Ignores NULL. */
void replog_reader_close(replog_reader *reader);

/* Returns in *seq the last seq that is committed now, at some time during the call. A state that
 * has applied all records up to there contains everything that was acknowledged before the call. */
replog_status replog_committed(replog_client *client, uint32_t timeout_ms, uint64_t *seq,
                               replog_error *err);

#ifdef __cplusplus
}
#endif
#endif
