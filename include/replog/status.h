/* replog/status.h: the result of a call, in the library and on the wire.
 *
 * The values are gRPC's canonical status codes, so clients in any language receive the same status.
 * Every function that can fail returns a replog_status. Most of them also take a `replog_error *`,
 * which may be NULL: on failure they store the status and a text with the cause, the limit and the
 * next step. On success the error is unchanged. */
#ifndef REPLOG_STATUS_H
#define REPLOG_STATUS_H

#ifdef __cplusplus
extern "C" {
#endif

/* Name, gRPC code, meaning in replog. */
#define REPLOG_STATUS_TABLE(X)                                                                     \
    X(OK, 0, "done")                                                                               \
    X(CANCELLED, 1, "the caller gave up")                                                          \
    X(UNKNOWN, 2, "an error without a code")                                                       \
    X(INVALID_ARGUMENT, 3, "the request can never succeed as it is")                               \
    X(DEADLINE_EXCEEDED, 4, "no answer in time; the outcome may be unknown")                       \
    X(NOT_FOUND, 5, "no such key or file")                                                         \
    X(ALREADY_EXISTS, 6, "it is there already")                                                    \
    X(PERMISSION_DENIED, 7, "not allowed")                                                         \
    X(RESOURCE_EXHAUSTED, 8, "a limit, a queue or the disk is full; try again later")              \
    X(FAILED_PRECONDITION, 9, "the state forbids it; change the state first")                      \
    X(ABORTED, 10, "overtaken by a concurrent change; start over")                                 \
    X(OUT_OF_RANGE, 11, "outside what the log holds")                                              \
    X(UNIMPLEMENTED, 12, "no such method")                                                         \
    X(INTERNAL, 13, "an invariant is broken; a bug")                                               \
    X(UNAVAILABLE, 14, "not possible at this moment; retry")                                       \
    X(DATA_LOSS, 15, "stored bytes are damaged")                                                   \
    X(UNAUTHENTICATED, 16, "no valid credentials")

typedef enum replog_status {
#define REPLOG_STATUS_ENUM(name, code, text) REPLOG_##name = code,
    REPLOG_STATUS_TABLE(REPLOG_STATUS_ENUM)
#undef REPLOG_STATUS_ENUM
} replog_status;

/* Separates errors that have the same status. Name, code, text in the trailer replog-cause.
 * replog.proto explains each one. */
#define REPLOG_CAUSE_TABLE(X)                                                                      \
    X(NONE, 0, "")                                                                                 \
    X(NO_LOG, 1, "no-log")                                                                         \
    X(NO_CONSUMER, 2, "no-consumer")                                                               \
    X(NO_KEY, 3, "no-key")                                                                         \
    X(NO_JOB, 4, "no-job")                                                                         \
    X(NO_KV, 5, "no-kv")                                                                           \
    X(NOT_PARKED, 6, "not-parked")                                                                 \
    X(CONDITION_FAILED, 7, "condition-failed")                                                     \
    X(LEASE_LOST, 8, "lease-lost")                                                                 \
    X(CONSUMER_MOVED, 9, "consumer-moved")                                                         \
    X(NO_CLUSTER, 10, "no-cluster")                                                                \
    X(OTHER_CLUSTER, 11, "other-cluster")                                                          \
    X(FOREIGN_POSITION, 12, "foreign-position")                                                    \
    X(SESSION_ENDED, 13, "session-ended")                                                          \
    X(SEQUENCE_GAP, 14, "sequence-gap")                                                            \
    X(MESSAGE_TOO_LARGE, 15, "message-too-large")                                                  \
    X(TOO_MANY_READERS, 16, "too-many-readers")                                                    \
    X(UNKNOWN_FIELD, 17, "unknown-field")                                                          \
    X(OLD_MEMBERS, 18, "old-members")                                                              \
    X(MEMBER_REMOVED, 19, "member-removed")                                                        \
    X(TRUNCATED, 20, "truncated")                                                                  \
    X(NO_TIMER, 21, "no-timer")                                                                    \
    X(OPEN_TRANSACTION, 22, "open-transaction")                                                    \
    X(LARGE_VALUE, 23, "large-value")                                                              \
    X(WHOLE_TOPIC, 24, "whole-topic")                                                              \
    X(LATER_TOMBSTONE, 25, "later-tombstone")

typedef enum replog_cause {
#define REPLOG_CAUSE_ENUM(name, code, text) REPLOG_CAUSE_##name = code,
    REPLOG_CAUSE_TABLE(REPLOG_CAUSE_ENUM)
#undef REPLOG_CAUSE_ENUM
} replog_cause;

/* What became of an append that failed. */
typedef enum replog_outcome {
    REPLOG_OUTCOME_UNKNOWN = 0,     /* the records may be in the log, or may still enter it */
    REPLOG_OUTCOME_NOT_APPLIED = 1, /* nothing was appended, and nothing will be */
    REPLOG_OUTCOME_APPLIED = 2      /* the records are committed, but not as durable as requested */
} replog_outcome;

/* `text` is a readable message: UTF-8, with a NUL at the end, and truncated if it is too long. Only
 * appends of replog/client.h set `outcome`. If a condition did not hold (ABORTED), actual_seq is
 * the seq that it would have needed. */
typedef struct replog_error {
    replog_status status;
    char text[508];
    replog_outcome outcome;
    unsigned long long actual_seq;
} replog_error;

/* Returns the name of a status, such as "UNAVAILABLE"; "UNKNOWN" for any other number. */
const char *replog_status_name(replog_status status);

/* Returns the meaning of a status, as a short phrase. */
const char *replog_status_text(replog_status status);

/* Returns the cause of an error of the client library. Many errors have none, and neither has
 * NULL. The cause is stored after the NUL of `text`: copy the whole struct. */
replog_cause replog_error_cause(const replog_error *err);

/* Returns the text of a cause, such as "no-log"; "" for any other number. */
const char *replog_cause_name(replog_cause cause);

#ifdef __cplusplus
}
#endif
#endif
