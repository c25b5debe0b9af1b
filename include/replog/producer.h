/* replog/producer.h: producers, which append a stream of independent records.
 *
 *     replog_producer *p;
 *     if (replog_producer_open(log, NULL, &p, &err)) die(err.text);
 *     while (fgets(line, sizeof line, stdin))
 *         if (replog_producer_send(p, NULL, 0, line, strlen(line), NULL, NULL, &err))
 *             die(err.text);
 *     if (replog_producer_close(p, &err)) die(err.text);
 *
 * Batches: a record is sent at once if the producer has nothing in flight. Otherwise records gather
 * until a reply arrives or their batch is full. Each batch is one append of the client, with
 * REPLOG_ACK_QUORUM. Its records share one outcome: see "Failed appends" in client.h. Records that
 * are in the log are there once, in the order of the sends. Other appends may overtake them.
 *
 * Failures: the producer continues after a failed batch. A record's callback receives the error.
 * For records without one, the next send, flush or close returns it, once. That error has the
 * status and cause of the first failure. Its outcome is NOT_APPLIED only if that holds for all of
 * these records. If no function has returned it at the exit of the process, a warning is printed,
 * and the exit status 0 becomes 1.
 *
 * The client: replog_flush also waits for the records of its producers. replog_client_close fails
 * them with CANCELLED. The producers still have to be closed.
 *
 * Threads: any number of threads may use a producer, until replog_producer_close begins. The rules
 * of client.h for callbacks, for fork() and for the exit apply. */
#ifndef REPLOG_PRODUCER_H
#define REPLOG_PRODUCER_H

#include "replog/client.h"

#ifdef __cplusplus
extern "C" {
#endif

typedef struct replog_producer replog_producer;

typedef struct replog_producer_options {
    /* Limits the records without a result: keys, values, extras, and 64 bytes for each. One larger
     * record passes alone. 0 means 16 MiB. */
    uint64_t max_bytes;
    /* Limits the wait for space, and the time from the first record of a batch to its result. 0
     * means 120000. */
    uint32_t timeout_ms;
    /* Limits a batch of several records, as replog_batch_bytes counts. Keep it somewhat below
     * max_message_bytes of the members. At most REPLOG_MAX_BATCH_BYTES; 0 means 256 KiB. */
    uint32_t batch_bytes;
} replog_producer_options;

/* Creates a producer; replog_producer_close frees it. Does not ask the cluster. `client` may be the
 * handle of a log, which may be closed before the producer. `options` may be NULL.
 * INVALID_ARGUMENT: batch_bytes is too large, or the client has no_session. */
replog_status replog_producer_open(replog_client *client, const replog_producer_options *options,
                                   replog_producer **producer, replog_error *err);

typedef struct replog_send_result {
    uint64_t seq; /* of the record */
} replog_send_result;
/* Receives the outcome of a record. `result` is NULL unless status is OK; `error` is never NULL.
 * Both are valid during the call only. */
typedef void (*replog_send_fn)(void *user, replog_status status, const replog_send_result *result,
                               const replog_error *error);

/* Sends a copy of a PUT record without waiting for the result. With key_bytes 0, it has no key. If
 * this returns OK, `fn` (may be NULL) is called exactly once, in the order of the sends. After any
 * error, the record was not taken.
 *
 *     INVALID_ARGUMENT    the record exceeds a limit of limits.h
 *     RESOURCE_EXHAUSTED  the producer stayed full for its timeout, or is full in a callback
 *     CANCELLED           the producer is closing, or its client was closed
 *     any status          earlier records without a callback have failed */
replog_status replog_producer_send(replog_producer *producer, const void *key, size_t key_bytes,
                                   const void *value, size_t value_bytes, replog_send_fn fn,
                                   void *user, replog_error *err);
/* Sends a DELETE record, which needs a key. Otherwise like replog_producer_send. */
replog_status replog_producer_delete(replog_producer *producer, const void *key, size_t key_bytes,
                                     replog_send_fn fn, void *user, replog_error *err);
/* Waits until all earlier records have their results, and their callbacks have returned. The
 * timeout of the producer limits that. Returns the error of records without a callback. */
replog_status replog_producer_flush(replog_producer *producer, replog_error *err);
/* Returns the number of failed records that sends and flushes have reported so far. A failed send
 * that has not raised it concerns only its own record. 0 in a child of fork(). */
uint64_t replog_producer_failures(replog_producer *producer);
/* Flushes a producer and frees it, also after an error. In a callback, it only returns
 * FAILED_PRECONDITION. Ignores NULL. */
replog_status replog_producer_close(replog_producer *producer, replog_error *err);

#ifdef __cplusplus
}
#endif
#endif
