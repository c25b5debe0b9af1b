/* replog/records.h: headers, times and offsets of records, and one batch over several logs.
 *
 *     replog_extras *x = replog_extras_new();
 *     if (!x || replog_extras_add_header(x, "trace", 5, id, id_bytes, &err) ||
 *         replog_extras_set_log(x, "reminders", &err) || replog_extras_set_delay(x, 60000, &err) ||
 *         replog_batch_put_with(batch, "k", 1, "v", 1, x, &err)) die("cannot add the record");
 *     replog_extras_free(x);
 *
 * All of this needs named logs.
 *
 * Threads: any number of threads may use extras at the same time, while none changes them. */
#ifndef REPLOG_RECORDS_H
#define REPLOG_RECORDS_H

#include "replog/producer.h"
#include "replog/worker.h"

#ifdef __cplusplus
extern "C" {
#endif

/* ---- Extras: the fields of a record other than its key and value
 *
 * One object may serve many records. Setters copy their arguments, and change nothing if they fail.
 * INVALID_ARGUMENT: a limit of limits.h is exceeded. RESOURCE_EXHAUSTED: out of memory. Constant
 * extras may be NULL, which means empty ones. */

typedef struct replog_extras replog_extras;

/* Creates empty extras; replog_extras_free frees them. Returns NULL if out of memory. */
replog_extras *replog_extras_new(void);
/* Frees extras. Ignores NULL. */
void replog_extras_free(replog_extras *extras);
/* Removes all fields and keeps the memory. */
void replog_extras_clear(replog_extras *extras);
/* Replaces all fields with those of `from`. After an error, the extras are empty. */
replog_status replog_extras_copy(replog_extras *extras, const replog_extras *from,
                                 replog_error *err);

/* Adds a header after the earlier ones. The name is UTF-8, and may be empty or repeat. A `value`
 * that is NULL, with value_bytes 0, differs from an empty one. */
replog_status replog_extras_add_header(replog_extras *extras, const char *name, size_t name_bytes,
                                       const void *value, size_t value_bytes, replog_error *err);
/* Sets the producer's time, since 1970. It is only stored and returned. */
void replog_extras_set_event_time(replog_extras *extras, int64_t time_ms);
/* Lets the key of a PUT expire: a DELETE follows after ttl_ms, unless the key was written again. 0
 * is INVALID_ARGUMENT. */
replog_status replog_extras_set_ttl(replog_extras *extras, uint64_t ttl_ms, replog_error *err);
/* Removes the TTL. */
void replog_extras_clear_ttl(replog_extras *extras);
/* Lets the record enter its log delay_ms after the append, with a new seq; 0: no delay.
 * INVALID_ARGUMENT: it has a due time. */
replog_status replog_extras_set_delay(replog_extras *extras, uint64_t delay_ms, replog_error *err);
/* Lets the record enter its log at this time since 1970, with a new seq. A past time means at once.
 * INVALID_ARGUMENT: it has a delay, or at_ms is a future time in seconds, with 10 digits. */
replog_status replog_extras_set_due(replog_extras *extras, int64_t at_ms, replog_error *err);
/* Names the log of the record; NULL: the log to which its batch is appended. */
replog_status replog_extras_set_log(replog_extras *extras, const char *log, replog_error *err);
/* Marks the key of a PUT without a key as empty instead of missing, as Kafka can. */
void replog_extras_set_empty_key(replog_extras *extras, bool is_empty);
/* Marks the value of a PUT without key and value as missing instead of empty, as Kafka can. */
void replog_extras_set_null_value(replog_extras *extras, bool is_null);

/* Its pointers are valid until the extras change. */
typedef struct replog_header {
    const char *name; /* not terminated */
    size_t name_bytes;
    const void *value; /* NULL: it has none */
    size_t value_bytes;
} replog_header;
/* Returns the next header, or false after the last one. Set *cursor to 0 before the first call. */
bool replog_extras_next_header(const replog_extras *extras, size_t *cursor, replog_header *header);
/* Returns the last header with this name, or false. */
bool replog_extras_find_header(const replog_extras *extras, const char *name, size_t name_bytes,
                               replog_header *header);
/* Returns the producer's time in *time_ms, or false if the record has none. */
bool replog_extras_event_time(const replog_extras *extras, int64_t *time_ms);
/* Returns the TTL in milliseconds; 0: none. */
uint64_t replog_extras_ttl(const replog_extras *extras);
/* Returns true if the key is empty instead of missing. */
bool replog_extras_empty_key(const replog_extras *extras);
/* Returns true if the value is missing instead of empty. */
bool replog_extras_null_value(const replog_extras *extras);
/* Returns the most that the extras add to replog_batch_bytes for one record. */
size_t replog_extras_bytes(const replog_extras *extras);

/* ---- Writing
 *
 * Append such a batch through the handle of a log. If all its records and conditions name their
 * logs, the client itself also takes it. Otherwise that is INVALID_ARGUMENT.
 *
 * Records with the same log, delay and due time form a part. A batch has up to REPLOG_MAX_PARTS.
 * They get their seqs in the order of their first records, and each has its own COMMIT.
 * replog_batch_bytes includes extras, parts and conditions. */

/* Does the same as replog_batch_put, and copies the extras. INVALID_ARGUMENT: they do not suit the
 * record, such as a TTL without a key. */
replog_status replog_batch_put_with(replog_batch *batch, const void *key, size_t key_bytes,
                                    const void *value, size_t value_bytes,
                                    const replog_extras *extras, replog_error *err);
/* Does the same as replog_batch_delete, and copies the extras. They must have no TTL. */
replog_status replog_batch_delete_with(replog_batch *batch, const void *key, size_t key_bytes,
                                       const replog_extras *extras, replog_error *err);
/* Adds a copy of a condition on a named log; NULL: the log to which the batch is appended. These
 * conditions precede those of replog_append_options, and share their limits. replog_batch_clear
 * removes them. */
replog_status replog_batch_add_condition(replog_batch *batch, const char *log,
                                         const replog_condition *condition, replog_error *err);
/* Does the same as replog_producer_send, and copies the extras. INVALID_ARGUMENT: they have a log,
 * a delay or a due time, or the producer has the default log. */
replog_status replog_producer_send_with(replog_producer *producer, const void *key,
                                        size_t key_bytes, const void *value, size_t value_bytes,
                                        const replog_extras *extras, replog_send_fn fn, void *user,
                                        replog_error *err);
/* Sends a DELETE record, which needs a key. Otherwise like replog_producer_send_with. */
replog_status replog_producer_delete_with(replog_producer *producer, const void *key,
                                          size_t key_bytes, const replog_extras *extras,
                                          replog_send_fn fn, void *user, replog_error *err);

/* ---- Reading
 *
 * The offset of a PUT or DELETE is the number of such records that its log has ever had before it.
 * Markers and the default log have no offsets. replog_read_options can begin at one.
 *
 * A reader also returns the kept records of a compacted partition: the last record of each key
 * before its first seq. They have the seq 0, and each ends a batch. One with an event time may have
 * the time_us 0. A position may repeat them. A read with to_seq or markers fails with
 * OUT_OF_RANGE where it would need them, unless it has the option omits_kept. */

/* Checks that a new reader returns kept records, before replog_reader_next. INVALID_ARGUMENT: the
 * reader is of the default log, has begun, or has consumer, to_seq, markers or omits_kept. */
replog_status replog_reader_include_kept(replog_reader *reader, replog_error *err);
/* Returns the offset before which a reader with a consumer or omits_kept omits kept records, if it
 * has begun at the first seq; otherwise 0. Call it after a record or NOT_FOUND. */
uint64_t replog_reader_omitted_before_offset(const replog_reader *reader);
/* Returns the offset of the record that replog_reader_next has just returned, or false. */
bool replog_reader_offset(const replog_reader *reader, uint64_t *offset);
/* Returns the extras of the record that replog_reader_next has just returned; NULL: it has none.
 * They are valid as long as its key, and can be passed to a batch or a producer. */
const replog_extras *replog_reader_extras(const replog_reader *reader);
/* Returns the offset of a job of the present batch, or false. A single job has the index 0. */
bool replog_worker_offset(const replog_worker *worker, size_t index, uint64_t *offset);
/* Returns the extras of a job of the present batch. Otherwise like replog_reader_extras. */
const replog_extras *replog_worker_extras(const replog_worker *worker, size_t index);

#ifdef __cplusplus
}
#endif
#endif
