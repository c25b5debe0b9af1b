/* replog/limits.h: limits of requests, and the operations of records. A request that exceeds a
 * limit fails with INVALID_ARGUMENT, and the error text contains the limit. */
#ifndef REPLOG_LIMITS_H
#define REPLOG_LIMITS_H

#define REPLOG_MAX_KEY_BYTES     65536u   /* 64 KiB */
#define REPLOG_MAX_VALUE_BYTES   1048576u /* 1 MiB */
#define REPLOG_MAX_BATCH_RECORDS 65535u   /* without the COMMIT record */
/* 3 MiB: keys, values, and 8 bytes for each record. The request of an append then stays below
 * 4 MiB, which is the usual limit of a gRPC message. */
#define REPLOG_MAX_BATCH_BYTES 3145728u
/* The limits in named logs for programs that call replog_client_take_large and
 * replog_batch_take_large. A large value also needs replog_set_log_max_message_bytes. */
#define REPLOG_MAX_LARGE_VALUE_BYTES   10485760u /* 10 MiB */
#define REPLOG_MAX_LARGE_BATCH_BYTES   12582912u /* 12 MiB */
#define REPLOG_MAX_LARGE_BATCH_RECORDS 262143u

#define REPLOG_MAX_INFLIGHT   1024u /* appends of one session that have no reply yet */
#define REPLOG_MAX_CONDITIONS 64u   /* of one append */
#define REPLOG_MAX_NAME_BYTES 128u  /* of a log, a consumer or a session */
#define REPLOG_MAX_NAMES      1024u /* consumers of one log, and sessions with a name */

#define REPLOG_MAX_CLIENT_ID_BYTES 255u

#define REPLOG_MAX_GET_KEYS  10000u                 /* of one get of many keys */
#define REPLOG_MAX_GET_BYTES REPLOG_MAX_BATCH_BYTES /* of its keys, and likewise of its values */

#define REPLOG_MAX_HEADERS           1024u /* of one record */
#define REPLOG_MAX_HEADER_NAME_BYTES 1024u
#define REPLOG_MAX_HEADERS_BYTES     65536u /* of one record: names, values, and 6 bytes for each */
#define REPLOG_MAX_PARTS             64u    /* different pairs of a log and a time in one batch */

#define REPLOG_MAX_DELAY_MS     316224000000ull    /* 3,660 days; also the limit of a TTL */
#define REPLOG_MAX_DUE_MS       253402300799999ull /* the end of the year 9999 */
#define REPLOG_MAX_TIMERS       100000000u         /* of one log; then RESOURCE_EXHAUSTED */
#define REPLOG_MAX_JOB_DELAY_MS 43200000u          /* 12 hours */

#define REPLOG_MAX_LOGS          16384u /* named logs of a cluster */
#define REPLOG_MAX_LOG_CONSUMERS 32768u /* of all named logs together */

#define REPLOG_MAX_SHARED_CONSUMERS 1024u  /* of all logs together */
#define REPLOG_MAX_OPEN_JOBS        1024u  /* leased jobs of a consumer; further records wait */
#define REPLOG_MAX_PARKED_JOBS      16384u /* of a consumer; likewise */
#define REPLOG_MIN_LEASE_MS         100u
#define REPLOG_MAX_LEASE_MS         43200000u /* 12 hours */
#define REPLOG_MAX_ATTEMPTS         1000000u

#define REPLOG_MAX_CONSUMER_JOBS 262144u  /* open and parked ones; further records wait */
#define REPLOG_MAX_CLUSTER_JOBS  1048576u /* likewise; then each consumer opens only 1,024 */
#define REPLOG_MAX_SKIPPED_JOBS  16384u   /* of a consumer, among the records that still wait */
#define REPLOG_MAX_BACKOFF_STEPS 16u
#define REPLOG_MAX_BACKOFF_MS    604800000u /* 7 days */
#define REPLOG_MAX_TIME_LIMIT_MS 604800000u /* the lowest one is REPLOG_MIN_LEASE_MS */
#define REPLOG_MAX_REASON_BYTES  256u       /* a longer reason of a failure is cut */
#define REPLOG_MAX_WORKER_BYTES  64u        /* of the name of a worker's process */

/* The type of a record. PUT and DELETE are written by users, all others are control records of
 * replog. The numbers are part of the formats on disk and on the wire. */
typedef enum replog_op {
    REPLOG_OP_PUT = 1,
    REPLOG_OP_DELETE = 2,
    REPLOG_OP_COMMIT = 16,     /* ends a batch */
    REPLOG_OP_CHECKPOINT = 17, /* every member's store is durable up to safe_seq; the log may be
                                  dropped up to min(safe_seq, drop_upto) */
    REPLOG_OP_TERM = 18,       /* the first record of a new leader */
    REPLOG_OP_CONFIG = 19,     /* the members of the cluster */
    REPLOG_OP_SESSION = 20,    /* opens a client's session, whose id is the record's seq; or closes
                                  one */
    REPLOG_OP_CONSUMER = 21,   /* creates, moves or deletes a consumer */
    REPLOG_OP_REJECTED = 22,   /* takes the place of an append whose condition did not hold */
    REPLOG_OP_LOG = 23,    /* creates, changes, trims or deletes a named log; no read returns it */
    REPLOG_OP_CARRY = 24,  /* moves old records of the default log into the store; likewise */
    REPLOG_OP_WORK = 25,   /* leases, ends or parks jobs of a shared consumer; likewise */
    REPLOG_OP_ARCHIVE = 26 /* enables the archive, or adds or removes its objects; likewise */
} replog_op;

/* Returns the name of an operation: "PUT", "DELETE", "COMMIT", ...; "?" for any other number. */
const char *replog_op_name(replog_op op);

#endif
